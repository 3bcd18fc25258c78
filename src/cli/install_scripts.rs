//! `kraftd install-scripts DIR`: replaces scripts in a Kafka installation, so that Kafka's own commands format,
//! start and stop controllers with kraftd. Kafka's original scripts are kept beside ours. They run the commands for
//! brokers, and start controllers through the launcher (`launcher/installed.rs`). Only stop does without them.
//!
//! Kafka's stop script would stop a broker under its supervisor, would not wait, and would miss nodes that were started
//! from another folder. The price: changes that an operator has made to that script have no effect.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{ErrorKind, Write},
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Outcome, fail},
    files, installation,
    machine::running_servers::{self, Kind},
    supervisor::{
        as_owner,
        stored_node::{NodeKind, StoredNode},
    },
    words::shell_word,
};
use rustix::process::geteuid;

use super::launcher::installed;

/// Marks the scripts that this command has installed. It replaces and removes no others, except for Kafka's,
/// which it keeps.
const MARK: &str = "# Put here by `kraftd install-scripts`";

/// Suffix of Kafka's original scripts after they were replaced.
const KEPT: &str = ".kafka-original";

/// The directory of the binary. `kraftd.sh` looks for it there.
const LIBEXEC: &str = "libexec";
/// The link in that folder through which the installed program finds the manual.
const MANUAL: &str = "docs";

/// The script through which the other scripts find the binary. Kafka has no files with these names.
const FINDER: &str = include_str!("../../bin/kraftd.sh");
const FINDER_NAMES: [&str; 2] = ["kraftd.sh", "kraftd"];

const OWN_KAFKA: &str = r#"# The Kafka of this folder runs the brokers, whatever KAFKA_HOME says.
KAFKA_HOME=$(dirname "$(dirname "$(readlink -f "$0")")")
export KAFKA_HOME
"#;

/// Kafka's commands. For each: its name, our script, and the lines that are added at the top of the script in a
/// Kafka installation.
const COMMANDS: &[(&str, &str, &[&str])] = &[
    (
        "kafka-server-start",
        include_str!("../../bin/kafka-server-start.sh"),
        &[BROKERS_TO_KAFKA, START_THROUGH_KAFKA],
    ),
    (
        "kafka-server-stop",
        include_str!("../../bin/kafka-server-stop.sh"),
        &[STOP_BROKERS_TOO],
    ),
    (
        "kafka-storage",
        include_str!("../../bin/kafka-storage.sh"),
        &[BROKERS_TO_KAFKA],
    ),
];

/// If the configuration file is for a broker only, Kafka's own script runs (`serves.rs`).
const BROKERS_TO_KAFKA: &str = r#"# If the command concerns only a broker, Kafka's original script runs it.
bin=$(dirname "$(readlink -f "$0")")
case $("$bin/kraftd.sh" serves COMMAND -- "$@") in
kafka) exec "$bin/ORIGINAL" "$@" ;;
kraftd) ;;
*) exit 1 ;;
esac
"#;

const START_THROUGH_KAFKA: &str = r#"# That script starts controllers, too, so options for Java belong there. kraftd runs it with its launcher
# in place of Java.
export KRAFTD_START_SCRIPT="$bin/ORIGINAL"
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
    for name in FINDER_NAMES {
        scripts.push(Script::new(bin.join(name), FINDER, OWN_KAFKA)?);
    }
    for (command, text, first) in COMMANDS {
        let names = [format!("{command}.sh"), (*command).to_owned()];
        let paths = names.map(|name| bin.join(name));
        let is_of_kafka = |path: &&PathBuf| {
            kept(path).exists() || owner(path).is_ok_and(|owner| owner == Owner::Kafka)
        };
        let original = paths.iter().find(is_of_kafka).ok_or_else(|| {
            format!(
                "{} is not a Kafka installation: {} does not exist. Specify the folder that \
                 contains Kafka's bin/.",
                bin.parent().unwrap_or(bin).display(),
                paths[0].display()
            )
        })?;
        let original = kept(Path::new(original.file_name().unwrap_or_default()));
        let first = first.concat().replace("COMMAND", command);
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
        if FINDER_NAMES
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
    refuse_own_java(&dir.join("bin"))?;
    let libexec = dir.join(LIBEXEC);
    let binary = env::current_exe().and_then(fs::read);
    let binary = binary.map_err(|error| format!("cannot read the binary of kraftd: {error}"))?;
    fs::create_dir_all(&libexec)
        .map_err(|error| format!("cannot create {}: {error}", libexec.display()))?;
    put(&libexec.join("kraftd"), &binary)?;
    let java = dir.join(installed::FOLDER).join("bin/java");
    if !java.is_symlink() {
        let created = fs::create_dir_all(java.with_file_name(""))
            .and_then(|()| symlink("../../kraftd", &java));
        created.map_err(|error| format!("cannot create {}: {error}", java.display()))?;
    }
    link_manual(&libexec.join(MANUAL))?;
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
        "From their next start, controllers run on kraftd. Brokers still run on Kafka. To revert this, restart each \
         controller with KRAFTD=off, and then run `{} install-scripts --undo {shown}`.",
        installation::program()
    );
    warn_about_java_nodes(dir);
    Ok(())
}

/// Fails if one of Kafka's scripts may choose Java by itself. A start would then miss the launcher.
fn refuse_own_java(bin: &Path) -> Outcome {
    let names = [
        "kafka-server-start.sh",
        "kafka-server-start",
        "kafka-run-class.sh",
        "kafka-run-class",
    ];
    let mut lines = Vec::new();
    for path in names.map(|name| bin.join(name)) {
        let path = if owner(&path)? == Owner::Kraftd {
            kept(&path)
        } else {
            path
        };
        let text = files::read(&path).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let found = (1..)
            .zip(text.lines())
            .filter(|(_, line)| may_choose_java(line));
        lines.extend(
            found.map(|(number, line)| format!("  {}:{number}: {}", path.display(), line.trim())),
        );
    }
    if lines.is_empty() {
        return Ok(());
    }
    fail!(
        "Nothing was changed. These lines may choose another Java, so that kraftd would not run:\n{}\nMove them into the \
         environment of the node, for example into its service, or into the script that calls these.",
        lines.join("\n")
    )
}

fn may_choose_java(line: &str) -> bool {
    let code = line.split('#').next().unwrap_or_default();
    code.split([';', '&', '|']).any(|command| {
        let mut words = command
            .split_whitespace()
            .skip_while(|it| ["export", "then", "else"].contains(it));
        match words
            .next()
            .map(|it| it.split_once('=').unwrap_or((it, "")))
        {
            Some(("JAVA", value)) => {
                !["java", "$JAVA_HOME/bin/java"].contains(&value.trim_matches('"'))
            }
            Some(("JAVA_HOME", value)) => !value.is_empty(),
            Some(("source" | ".", _)) => true,
            _ => false,
        }
    })
}

/// Says how Java's nodes with both roles will switch: those that run on this machine, and those of Kafka's usual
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
            && StoredNode::of(&node).is_ok_and(|it| it.kind == NodeKind::Java)
        {
            let rule = match node.voters.is_empty() {
                true => "Restart one node at a time",
                false => "If the voters are static, stop all of them, and then start all",
            };
            complain!(
                "warning: the next start adopts the node of {}, whose controller then gets another id. {rule}. To rehearse \
                 that, start it with KRAFTD=check.",
                file.display()
            );
        }
    }
}

fn link_manual(link: &Path) -> Outcome {
    // The installed program may run this command, too. Its manual is then behind that link.
    let manual = installation::folders().and_then(|it| it.manual.canonicalize().ok());
    // Anything else at that place is the operator's.
    if let Some(manual) = manual
        && (link.is_symlink() || !link.exists())
    {
        remove(link)?;
        symlink(manual, link)
            .map_err(|error| format!("cannot create {}: {error}", link.display()))?;
    }
    Ok(())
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
    if libexec.join(MANUAL).is_symlink() {
        remove(&libexec.join(MANUAL))?;
    }
    let launcher = dir.join(installed::FOLDER);
    remove(&launcher.join("bin/java"))?;
    for folder in [launcher.join("bin"), launcher, libexec] {
        // This fails if the folder holds other files, which then stay.
        let _stays = fs::remove_dir(folder);
    }
    say!("{LIBEXEC}/kraftd: removed");
    say!(
        "Java cannot start a controller that kraftd has not given back. If you have one, install the scripts again, and \
         start it once with KRAFTD=off."
    );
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
