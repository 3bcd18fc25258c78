//! Finds the configuration file for a command that names none: that of the controller that runs on this machine,
//! whatever the working directory. If none runs, it is the sample in the working directory, or the file of the package
//! or the image. The first two may describe controllers that have never been started.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    config::{
        ConfigError, ENVIRONMENT_OF, Environment, IMAGE_FILE, PROVIDERS, Problem, values::Values,
    },
    failure::{Failure, Outcome, fail},
    machine::running_servers::{self, Kind, Server},
    supervisor::as_owner,
};
use rustix::process::{Pid, geteuid};

use super::quickstart;

const DEFAULT_FILE: &str = "config/controller.properties";
const PACKAGE_FILE: &str = "/etc/kraftd/controller.properties";

/// The configuration file of a node, and the overrides of its properties.
#[derive(Debug, PartialEq, Eq)]
pub struct NodeFile {
    pub path: PathBuf,
    pub overrides: Vec<String>,
    /// Whether nothing but its place speaks for this file, so that its node may never have been set up.
    pub is_guess: bool,
    /// The server that runs from the file, as far as it is known.
    process: Option<Owned>,
}

/// A process and its user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owned {
    pid: Pid,
    user: u32,
}

impl Owned {
    /// Returns `None` if the server has ended.
    fn of(server: &Server) -> Option<Owned> {
        let (pid, user) = (server.pid, as_owner::user(server.pid)?);
        Some(Owned { pid, user })
    }

    fn is_foreign(&self) -> bool {
        self.user != geteuid().as_raw()
    }
}

/// Returns the file that the command line names, or else the one of the running node. If that node belongs to
/// another user, the command is run with that user's rights, and `Err` holds its exit code. `Err` also means
/// that no file was found.
pub fn named_or_found(named: Option<&Path>, command: &str) -> Outcome<NodeFile> {
    if let Some(path) = named {
        return Ok(NodeFile {
            process: own_server(path),
            ..NodeFile::at(path)
        });
    }
    let found = find()?;
    match found.run_as_owner(command) {
        Some(ended) => Err(ended),
        None => Ok(found),
    }
}

/// Explains an error about a file that was typed, if root's command runs as the user of the node.
pub fn with_hint_for_root(error: impl Into<Failure>) -> Failure {
    let error = error.into();
    match env::var_os(ENVIRONMENT_OF) {
        None => error,
        Some(_) => format!(
            "{error}\n\
             The command runs as the user of the node. Use a directory of that user. To run it as \
             root, name the file of the node with -c."
        )
        .into(),
    }
}

impl NodeFile {
    fn at(path: &Path) -> NodeFile {
        NodeFile {
            path: path.to_owned(),
            overrides: Vec::new(),
            is_guess: false,
            process: None,
        }
    }

    /// Reads the file as the process that names it does. If that belongs to another user, neither config providers nor
    /// the environment are used: that user could choose secrets of this one, and the server that they are sent to.
    pub fn values(&self) -> Result<Values, ConfigError> {
        let (path, overrides) = (&self.path, &self.overrides);
        let load = |environment| Values::load_available(path, overrides, &environment);
        let user = match self.process {
            None => return load(Environment::of_process()),
            Some(own) if !own.is_foreign() => {
                return load(Environment::of(own.pid.as_raw_nonzero().get()));
            }
            Some(foreign) => foreign.user,
        };
        let values = Values::read(path, overrides, &Environment::default())?;
        if values.is_set(PROVIDERS) {
            Err(Problem::new(format!(
                "{PROVIDERS}: this file was found through a kraftd server of {0}, so its secrets \
                 are not read. Run the command as {0}, or specify the file",
                as_owner::user_name(user)
            ))
            .into())
        } else {
            Ok(values)
        }
    }

    /// If the file was found through another user's process, runs the command with that user's rights, because
    /// root must not read files that other users name. Returns its exit code.
    fn run_as_owner(&self, command: &str) -> Option<Failure> {
        let foreign = self.process.filter(Owned::is_foreign);
        let owner = foreign.filter(|_| geteuid().is_root())?.pid;
        let mut words: Vec<String> = command.split(' ').map(str::to_owned).collect();
        let typed = env::args().skip(1 + words.len());
        words.extend(["--config".to_owned(), self.path.display().to_string()]);
        for assignment in &self.overrides {
            words.extend(["--override".to_owned(), assignment.clone()]);
        }
        // The options that were typed come last, because the last override of a property wins.
        words.extend(typed);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Some(as_owner::show(owner, &words).map_or_else(Into::into, Failure::exit))
    }
}

/// Returns the environment in which a file is checked: that of its running node, unless this shell has `KAFKA_OPTS`.
pub fn environment_of(path: &Path) -> Environment {
    let of_shell = Environment::of_process();
    match own_server(path).filter(|_| of_shell.get("KAFKA_OPTS").is_none()) {
        Some(own) => Environment::of(own.pid.as_raw_nonzero().get()),
        None => of_shell,
    }
}

/// Returns the server of this user that runs from a file. Its environment may hold secrets that the file needs.
fn own_server(path: &Path) -> Option<Owned> {
    let path = fs::canonicalize(path).ok()?;
    let runs_it = |server: &Server| fs::canonicalize(&server.file).is_ok_and(|file| file == path);
    let servers = running_servers::servers(Kind::Kraftd)
        .into_iter()
        .filter(runs_it);
    let mut processes = servers.filter_map(|server| Owned::of(&server));
    processes.find(|process| !process.is_foreign())
}

/// Returns when a controller runs on this machine, or after `limit`.
pub fn wait_for_controller(limit: Duration) {
    let began = Instant::now();
    while controllers().is_empty() && began.elapsed() < limit {
        thread::sleep(Duration::from_millis(50));
    }
}

/// Returns the running servers of kraftd, or else Java's controllers.
fn controllers() -> Vec<Server> {
    let mut servers = running_servers::servers(Kind::Kraftd);
    if servers.is_empty() {
        servers = running_servers::servers(Kind::Java);
        servers.retain(|it| {
            it.node()
                .is_ok_and(|node| node.roles.contains("controller"))
        });
    }
    servers
}

fn find() -> Outcome<NodeFile> {
    let (running, hidden): (Vec<_>, Vec<_>) = controllers()
        .into_iter()
        .partition(Server::names_configuration);
    let running = running.into_iter().filter_map(|server| {
        Some(NodeFile {
            process: Some(Owned::of(&server)?),
            path: server.file,
            overrides: server.overrides,
            is_guess: false,
        })
    });
    let running = Vec::from_iter(running);
    if !running.is_empty() {
        return choose(running, Path::new(DEFAULT_FILE));
    }
    let environment = Environment::of_process();
    if environment.is_of_image() && environment.can_replace_file() {
        return Ok(NodeFile::at(IMAGE_FILE.as_ref()));
    }
    let of_image = environment.is_of_image().then_some(IMAGE_FILE);
    let places = Vec::from_iter(
        [DEFAULT_FILE, PACKAGE_FILE]
            .into_iter()
            .chain(of_image)
            .map(Path::new),
    );
    let foreign = hidden.iter().filter_map(Owned::of).find(Owned::is_foreign);
    of_stopped_node(&places, foreign.filter(|_| !geteuid().is_root()))
}

/// Returns the first of these files that exists. `foreign` is a running server whose file this user cannot see.
fn of_stopped_node(places: &[&Path], foreign: Option<Owned>) -> Outcome<NodeFile> {
    const USE_SUDO: &str = "Run the command with sudo";
    if let Some(path) = places.iter().find(|it| it.is_file()) {
        return Ok(NodeFile {
            is_guess: *path != Path::new(IMAGE_FILE),
            ..NodeFile::at(path)
        });
    }
    let is_denied = |path: &&&Path| {
        path.try_exists()
            .is_err_and(|it| it.kind() == io::ErrorKind::PermissionDenied)
    };
    let mut absolute = places.iter().filter(|it| it.is_absolute());
    match (foreign, absolute.find(is_denied)) {
        (Some(Owned { user, .. }), _) => fail!(
            "a controller runs as {}, and you may not read its configuration file. {USE_SUDO}\n{HOW_TO_NAME}",
            as_owner::user_name(user)
        ),
        (None, Some(path)) => fail!(
            "no controller runs on this machine, and you may not read {}. {USE_SUDO}\n{HOW_TO_NAME}",
            path.display()
        ),
        (None, None) => fail!(
            "specify the node's configuration file: no controller runs on this machine, and there is no {}\n{HOW_TO_NAME}",
            Vec::from_iter(places.iter().map(|it| it.display().to_string())).join(" or ")
        ),
    }
}

pub const HOW_TO_NAME: &str = "hint: add -c FILE. Commands that ask a running cluster also take --bootstrap-controller HOST:PORT";

/// Chooses among the running nodes. There must be at least one.
fn choose(mut running: Vec<NodeFile>, default: &Path) -> Outcome<NodeFile> {
    let canonical = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let is_default = |it: &NodeFile| canonical(&it.path) == canonical(default);
    // A new process of a node waits beside the old one until that has stopped.
    let node = |it: &NodeFile| (canonical(&it.path), it.overrides.clone());
    running.sort_by_key(node);
    running.dedup_by_key(|it| node(it));
    let of_default = running.iter().position(is_default);
    match (running.len(), of_default) {
        (1, _) => Ok(running.remove(0)),
        (_, Some(at)) => Ok(running.remove(at)),
        // They form one quorum, so any of them will do.
        _ if quickstart::are_controllers(running.iter().map(|it| it.path.as_path())) => {
            Ok(running.remove(0))
        }
        _ => {
            let files = running.iter().map(|it| it.path.display().to_string());
            let files: Vec<String> = files.collect();
            fail!(
                "several controllers are running on this machine; specify the file of one with -c: {}",
                files.join(", ")
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(path: &Path, overrides: &[&str]) -> NodeFile {
        NodeFile {
            overrides: overrides.iter().map(|it| it.to_string()).collect(),
            ..NodeFile::at(path)
        }
    }

    #[test]
    fn two_processes_with_one_file_and_equal_overrides_are_one_node() {
        let (file, default) = (Path::new("node.properties"), Path::new("other.properties"));
        assert!(choose(vec![node(file, &[]), node(file, &[])], default).is_ok());
        assert!(choose(vec![node(file, &[]), node(file, &["node.id=2"])], default).is_err());
    }

    #[test]
    fn a_file_that_another_users_process_names_reads_no_secrets() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("controller.properties");
        fs::write(dir.path().join("secrets"), "password=open-sesame\n").expect("writes");
        let secret = format!("${{file:{}/secrets:password}}", dir.path().display());
        let provider = "org.apache.kafka.common.config.provider.FileConfigProvider";
        let text = format!(
            "config.providers=file\nconfig.providers.file.class={provider}\nssl.key.password={secret}\n"
        );
        fs::write(&path, text).expect("writes");
        let own = geteuid().as_raw();
        let password = |user: Option<u32>| {
            let pid = rustix::process::getpid();
            let process = user.map(|user| Owned { pid, user });
            let file = NodeFile {
                process,
                ..NodeFile::at(&path)
            };
            let values = file.values().map_err(|error| error.to_string())?;
            Ok(values.text("ssl.key.password").map(str::to_owned))
        };
        for trusted in [None, Some(own)] {
            assert_eq!(password(trusted), Ok(Some("open-sesame".to_owned())));
        }
        let refused: String = password(Some(own + 1)).expect_err("a provider");
        assert!(refused.contains("or specify the file"), "{refused}");
    }

    #[test]
    fn the_file_of_a_running_node_is_preferred_to_the_sample() {
        let dir = tempfile::tempdir().expect("a folder");
        let file = |name: &str| {
            let path = dir.path().join(name);
            fs::write(&path, "").expect("writes");
            path
        };
        let (one, two, sample) = (file("one"), file("two"), file("sample"));
        let missing = dir.path().join("missing");
        let run = || node(&one, &["node.id=7"]);
        assert_eq!(choose(vec![run()], &sample), Ok(run()));
        assert_eq!(
            of_stopped_node(&[&missing, &sample, &one], None),
            Ok(NodeFile {
                is_guess: true,
                ..node(&sample, &[])
            })
        );
        let said = |foreign| {
            of_stopped_node(&[&missing], foreign)
                .expect_err("no file")
                .to_string()
        };
        assert!(said(None).starts_with("specify the node's configuration file: "));
        let of_root = Owned {
            pid: Pid::INIT,
            user: 0,
        };
        assert!(said(Some(of_root)).starts_with("a controller runs as root, and you may not read"));
        let both = || vec![run(), node(&two, &[])];
        let said = choose(both(), &sample).expect_err("two").to_string();
        let files = format!("{}, {}", one.display(), two.display());
        assert!(said.ends_with(&files), "{said}");
        assert_eq!(choose(both(), &two), Ok(node(&two, &[])));
        assert!(choose(both(), &missing).is_err());
        let at = |path: &str| node(Path::new(path), &[]);
        let first = || at("/a/controller-1.properties");
        let of_quickstart = vec![at("/a/controller-3.properties"), first()];
        assert_eq!(choose(of_quickstart, &sample), Ok(first()));
        assert!(choose(vec![at("/b/controller-3.properties"), first()], &sample).is_err());
    }
}
