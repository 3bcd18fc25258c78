//! `kraftd install-scripts DIR`: replaces scripts in a Kafka installation, so that Kafka's own commands format,
//! start and stop controllers with kraftd. Commands for brokers still go to Kafka's original scripts, which are
//! kept beside ours. The exception is stop, which concerns all running servers.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{ErrorKind, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Outcome, fail},
    files,
    machine::running_servers::{self, Kind},
    supervisor::{as_owner, combined, layout::Layout},
    words::shell_word,
};
use rustix::process::geteuid;

/// Marks the scripts that this command has installed. It replaces and removes no others, except for Kafka's,
/// which it keeps.
const MARK: &str = "# Put here by `kraftd install-scripts`";

/// Suffix of Kafka's original scripts after they were replaced.
const KEPT: &str = ".kafka-original";

/// The directory of the binary. `kraftd.sh` looks for it there.
const LIBEXEC: &str = "libexec";

/// The script through which the other scripts find the binary. Kafka has no files with these names.
const LAUNCHER: &str = include_str!("../../bin/kraftd.sh");
const LAUNCHER_NAMES: [&str; 2] = ["kraftd.sh", "kraftd"];

/// Kafka's commands. For each: its name, our script, and the lines that are added at the top of the script in a
/// Kafka installation.
const COMMANDS: &[(&str, &str, &str)] = &[
    (
        "kafka-server-start",
        include_str!("../../bin/kafka-server-start.sh"),
        BROKERS_TO_KAFKA,
    ),
    (
        "kafka-server-stop",
        include_str!("../../bin/kafka-server-stop.sh"),
        STOP_BROKERS_TOO,
    ),
    (
        "kafka-storage",
        include_str!("../../bin/kafka-storage.sh"),
        BROKERS_TO_KAFKA,
    ),
];

/// If the configuration file is for a broker only, Kafka's own script runs (`serves.rs`). If it is for both
/// roles, the broker is that of this installation.
const BROKERS_TO_KAFKA: &str = r#"# If the command concerns only a broker, Kafka's original script runs it.
bin=$(dirname "$(readlink -f "$0")")
case $("$bin/kraftd.sh" serves COMMAND -- "$@") in
kafka) exec "$bin/ORIGINAL" "$@" ;;
kraftd) export KAFKA_HOME="${KAFKA_HOME:-$(dirname "$bin")}" ;;
*) exit 1 ;;
esac
"#;

/// Kafka's stop script does not know kraftd: it would stop the broker of a node with both roles without its
/// controller, and does not wait for processes. Our script therefore stops Java's servers as well.
const STOP_BROKERS_TOO: &str = r#"# It stops Java's servers, too, as Kafka's own script does.
set -- --java-too "$@"
"#;

#[derive(clap::Args)]
pub struct Arguments {
    /// The Kafka installation: the folder that contains bin/.
    dir: PathBuf,
    /// Restore Kafka's original scripts and remove kraftd.
    #[arg(long)]
    undo: bool,
}

pub fn run(arguments: &Arguments) -> Outcome {
    if arguments.undo {
        undo(&arguments.dir)
    } else {
        install(&arguments.dir)
    }
}

/// A file for Kafka's `bin` directory.
struct Script {
    path: PathBuf,
    text: String,
    owner: Owner,
}

/// The owner of the existing file with the name of a script.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Missing,
    Kraftd,
    Kafka,
}

impl Script {
    fn new(path: PathBuf, text: &str, first: &str) -> Outcome<Script> {
        // Insert after the first line, which names the interpreter.
        let text = text.replacen('\n', &format!("\n{MARK}.\n{first}"), 1);
        let owner = owner(&path)?;
        Ok(Script { path, text, owner })
    }

    fn name(&self) -> std::path::Display<'_> {
        Path::new(self.path.file_name().unwrap_or_default()).display()
    }

    fn kept(&self) -> PathBuf {
        kept(&self.path)
    }

    /// Whether the file was installed by kraftd. Also true if it is missing because an installation was
    /// interrupted after it had put Kafka's script aside.
    fn is_ours(&self) -> bool {
        let was_kafkas = || fs::symlink_metadata(self.kept()).is_ok();
        match self.owner {
            Owner::Kraftd => true,
            Owner::Missing => was_kafkas(),
            Owner::Kafka => false,
        }
    }
}

/// Whether the start script of a Kafka installation is ours.
pub fn are_installed(dir: &Path) -> bool {
    owner(&dir.join("bin/kafka-server-start.sh")) == Ok(Owner::Kraftd)
}

fn kept(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(KEPT);
    name.into()
}

fn owner(path: &Path) -> Outcome<Owner> {
    let failed = |error| format!("cannot read {}: {error}", path.display());
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Owner::Missing),
        Err(error) => Err(failed(error).into()),
        // kraftd installs only regular files.
        Ok(found) if !found.is_file() => Ok(Owner::Kafka),
        Ok(_) => {
            let text = files::read(path).map_err(failed)?;
            if String::from_utf8_lossy(&text).contains(MARK) {
                Ok(Owner::Kraftd)
            } else {
                Ok(Owner::Kafka)
            }
        }
    }
}

/// Returns all scripts for `bin`, each under both of its names.
fn scripts(bin: &Path) -> Outcome<Vec<Script>> {
    let mut scripts = Vec::new();
    for name in LAUNCHER_NAMES {
        scripts.push(Script::new(bin.join(name), LAUNCHER, "")?);
    }
    for (command, text, first) in COMMANDS {
        let names = [format!("{command}.sh"), (*command).to_owned()];
        let paths = names.map(|name| bin.join(name));
        let is_of_kafka = |path: &&PathBuf| {
            kept(path).exists() || owner(path).is_ok_and(|owner| owner == Owner::Kafka)
        };
        let original = paths.iter().find(is_of_kafka).ok_or_else(|| {
            format!(
                "{} is not a Kafka installation: {} does not exist. Specify the folder that contains Kafka's bin/.",
                bin.parent().unwrap_or(bin).display(),
                paths[0].display()
            )
        })?;
        let original = kept(Path::new(original.file_name().unwrap_or_default()));
        let first = first.replace("COMMAND", command);
        let first = first.replace("ORIGINAL", &original.display().to_string());
        for path in paths {
            scripts.push(Script::new(path, text, &first)?);
        }
    }
    Ok(scripts)
}

fn install(dir: &Path) -> Outcome {
    let scripts = scripts(&dir.join("bin"))?;
    // Check everything before changing anything.
    for script in scripts.iter().filter(|script| script.owner == Owner::Kafka) {
        let (path, kept) = (script.path.display(), script.kept());
        if LAUNCHER_NAMES
            .map(|name| dir.join("bin").join(name))
            .contains(&script.path)
        {
            return fail!(
                "{path} already exists and was not installed by this command. Move it away first."
            );
        }
        if fs::symlink_metadata(&kept).is_ok() {
            let kept = kept.display();
            return fail!(
                "{path} is not kraftd's script, although {kept} exists. Kafka was probably unpacked over this \
                 installation. If {kept} is the older of the two, delete it and run the command again."
            );
        }
    }
    let libexec = dir.join(LIBEXEC);
    let binary = env::current_exe().and_then(fs::read);
    let binary = binary.map_err(|error| format!("cannot read the binary of kraftd: {error}"))?;
    fs::create_dir_all(&libexec)
        .map_err(|error| format!("cannot create {}: {error}", libexec.display()))?;
    put(&libexec.join("kraftd"), &binary)?;
    say!("{LIBEXEC}/kraftd: kraftd {}", env!("CARGO_PKG_VERSION"));
    for script in &scripts {
        let name = script.name();
        let mut kept = String::new();
        if script.owner == Owner::Kafka {
            rename(&script.path, &script.kept())?;
            kept = format!("; Kafka's original is now {name}{KEPT}");
        }
        put(&script.path, script.text.as_bytes())?;
        say!("bin/{name}: installed{kept}");
    }
    let shown = shell_word(dir.display());
    say!(
        "From their next start, controllers run on kraftd. Brokers still run on Kafka. To revert this, run `kraftd \
         install-scripts --undo {shown}`."
    );
    warn_about_java_nodes(dir);
    Ok(())
}

/// Warns about nodes whose next start would be refused: those that run on this machine, and those of Kafka's usual
/// files.
fn warn_about_java_nodes(dir: &Path) {
    let usual = ["config/server.properties", "config/kraft/server.properties"]
        .map(|name| (dir.join(name), Vec::new()));
    let running = running_servers::all()
        .into_iter()
        .filter(|it| as_owner::user(it.pid) == Some(geteuid().as_raw()));
    let running = running
        .filter_map(|it| it.server)
        .filter(|it| it.kind == Kind::Java && it.file.is_file());
    let files = running.map(|it| (it.file, it.overrides)).chain(usual);
    let files: BTreeMap<PathBuf, Vec<String>> = files
        .filter_map(|(file, overrides)| Some((file.canonicalize().ok()?, overrides)))
        .rev()
        .collect();
    for (file, overrides) in files {
        if let Ok(node) = Identity::load(&file, &overrides)
            && node.is_broker
            && node.is_controller
            && let Ok(Layout::New { .. }) = Layout::read(&node)
            && let Some(partition) = node
                .log_dirs
                .iter()
                .find_map(|dir| combined::partition_of_java(dir))
        {
            complain!(
                "warning: {}",
                combined::of_java(&partition, &file, &node.metadata_log_dir)
            );
        }
    }
}

fn undo(dir: &Path) -> Outcome {
    let scripts = scripts(&dir.join("bin"))?;
    let (ours, others): (Vec<&Script>, Vec<&Script>) =
        scripts.iter().partition(|script| script.is_ours());
    if ours.is_empty() {
        let bin = dir.join("bin");
        return fail!("no kraftd scripts are installed in {}", bin.display());
    }
    for script in ours {
        let kept = script.kept();
        if fs::symlink_metadata(&kept).is_ok() {
            rename(&kept, &script.path)?;
            say!("bin/{}: restored Kafka's original", script.name());
        } else {
            remove(&script.path)?;
            say!("bin/{}: removed", script.name());
        }
    }
    for script in others.iter().filter(|script| script.kept().exists()) {
        let name = script.name();
        say!("bin/{name}: not installed by kraftd; kept it and {name}{KEPT}");
    }
    let libexec = dir.join(LIBEXEC);
    remove(&libexec.join("kraftd"))?;
    // This fails if the directory holds other files, which then stay.
    let _stays = fs::remove_dir(&libexec);
    say!("{LIBEXEC}/kraftd: removed");
    Ok(())
}

/// Writes an executable file by replacing the old one. A process that runs the old file is not affected.
fn put(path: &Path, bytes: &[u8]) -> Outcome {
    let folder = path.parent().unwrap_or(Path::new("."));
    let written = tempfile::NamedTempFile::new_in(folder).and_then(|mut file| {
        file.write_all(bytes)?;
        fs::set_permissions(file.path(), fs::Permissions::from_mode(0o755))?;
        Ok(file.persist(path)?)
    });
    written
        .map(drop)
        .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

fn rename(from: &Path, to: &Path) -> Outcome {
    fs::rename(from, to).map_err(|error| {
        let (from, to) = (from.display(), to.display());
        format!("cannot rename {from} to {to}: {error}").into()
    })
}

/// Removes a file. Succeeds if the file does not exist.
fn remove(path: &Path) -> Outcome {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            fail!("cannot remove {}: {error}", path.display())
        }
        _ => Ok(()),
    }
}
