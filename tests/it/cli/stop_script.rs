//! Tests `kafka-server-stop.sh`: which nodes it stops, and what it says of the others.

use std::{
    fs,
    os::unix::process::{CommandExt, ExitStatusExt},
    process::Stdio,
};

use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    process::Signal,
};
use testing::{
    isolate,
    limit::{RunInTime, WaitInTime},
    needs,
    process::{Process, new_command, tail, wait_for_text},
    users::{NOBODY, copy_kraftd, give_to_plain_user},
};

use crate::cli::{
    home::{JavaServer, START, STOP, TIMEOUT, text},
    start_script::{FILE, controller, foreground, formatted, send},
};

#[test]
fn stop_ends_only_the_selected_nodes() {
    isolate!();
    let (site, other) = (formatted(18), formatted(19));
    let (mut running, mut others) = (foreground(&site), foreground(&other));
    let nobody = 99.to_string();
    for words in [
        &["--node-id", &nobody][..],
        &["--process-role", "broker"],
        &["--process-role=broker,controller"],
    ] {
        let output = site.typed(&[&[STOP], words].concat());
        assert_eq!(
            text(&output.stdout),
            "No kafka server to stop\n",
            "{words:?}: {output:?}"
        );
        assert_eq!(output.status.code(), Some(1));
    }
    let unknown = site.typed(&[STOP, "--node", "1"]);
    assert!(text(&unknown.stderr).contains("--node"), "{unknown:?}");
    let no_id = site.typed(&[STOP, "--node-id", "abc"]);
    let said = text(&no_id.stderr);
    assert!(
        said.contains("'abc'") && said.contains("not a node.id: expected a number of 0 or more"),
        "{said}"
    );
    assert_eq!(no_id.status.code(), Some(1));
    assert_eq!(unknown.status.code(), Some(1));
    assert!(site.serves() && other.serves());

    let id = site.id.to_string();
    let both = site.typed(&[STOP, "--process-role=broker", "--node-id", &id]);
    assert_eq!(
        text(&both.stdout),
        "When both node-id and process-role are provided, the value for node-id will take precedence\n"
    );
    assert_eq!(both.status.code(), Some(0));
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    assert_eq!(site.stop().status.code(), Some(1), "there is none any more");
    assert!(other.serves());

    let signalled = |signal: &str| {
        let words = [STOP, "--node-id", &other.id.to_string()];
        let mut command = other.command(&words);
        command
            .env("SIGNAL", signal)
            .output_in_time()
            .expect("runs")
    };
    let wrong = signalled("LOUD");
    assert_eq!(
        text(&wrong.stderr),
        "SIGNAL=LOUD: expected one of TERM, INT, KILL, HUP, QUIT, ABRT\n"
    );
    assert_eq!(wrong.status.code(), Some(1));
    assert!(other.serves());
    assert_eq!(signalled("sigkill").status.code(), Some(0));
    assert_eq!(others.wait_in_time().expect("ends").signal(), Some(9));
}

/// The file now has the id of a node that is to be started next.
#[test]
fn stop_finds_a_node_whose_file_has_changed() {
    let site = formatted(73);
    let mut running = foreground(&site);
    let file = site.home().join(FILE);
    let text = fs::read_to_string(&file).expect("a file");
    let (own, next) = (site.id, 98);
    let edited = text
        .replace(&format!("node.id={own}"), &format!("node.id={next}"))
        .replace(&format!("{own}@"), &format!("{next}@"));
    fs::write(&file, edited).expect("writes");
    let stop = |id: usize| site.stop_with(&[&format!("--node-id={id}")]);
    assert_eq!(stop(next).status.code(), Some(1), "it does not run");
    assert!(site.serves());
    assert_eq!(stop(own).status.code(), Some(0));
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
}

/// A process looks like a server, but its configuration file is a pipe without an end. `stop` must not read it.
#[test]
fn stop_does_not_read_an_endless_configuration_file() {
    isolate!();
    let site = formatted(71);
    let pipe = site.home().join("pipe");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    fs::write(site.home().join("server"), "read nothing\n").expect("writes");
    let mut impostor = new_command("sh");
    impostor.arg0("kraftd").arg("server").arg(&pipe);
    let mut impostor = impostor
        .current_dir(site.home())
        .stdin(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut running = foreground(&site);
    site.typed(&[STOP, "--node-id", &site.id.to_string()]);
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    impostor.kill().expect("our child");
    impostor.wait_in_time().expect("ends");
}

#[test]
fn stop_skips_a_node_with_an_unknown_id() {
    isolate!();
    let site = formatted(20);
    let mut running = foreground(&site);
    let file = site.home().join(FILE);
    fs::remove_file(&file).expect("removes");
    let output = site.typed(&[STOP, &format!("--node-id={}", site.id)]);
    let pid = running.id();
    let said = text(&output.stderr);
    assert!(
        said.contains(&format!(
            "process {pid} was not stopped, because its node id is unknown: "
        )),
        "{said}"
    );
    assert_eq!(
        (text(&output.stdout).as_str(), output.status.code()),
        ("No kafka server to stop\n", Some(1))
    );
    send(&running, Signal::TERM);
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
}

/// Many users name the configuration file, as they do at the start.
#[test]
fn stop_ignores_extra_arguments_as_kafkas_does() {
    let site = formatted(28);
    let mut running = foreground(&site);
    let id = format!("--node-id={}", site.id);
    let output = site.stop_with(&[FILE, &id, "--wait", FILE]);
    assert_eq!(
        text(&output.stderr),
        format!("ignoring {FILE} {FILE}. To stop a single node, use --node-id=N\n")
    );
    assert_eq!(output.status.code(), Some(0));
    let ended = running.try_wait().expect("our child");
    assert_eq!(ended.and_then(|status| status.code()), Some(0));
}

/// `stop` continues with the other nodes after an error, like `kill`. Only root can start a node that this user
/// may not stop.
#[test]
fn stop_continues_after_a_node_of_another_user() {
    needs!(Root);
    isolate!();
    let (of_root, site) = (formatted(26), formatted(27));
    let mut roots = foreground(&of_root);
    fs::remove_file(site.home().join("libexec/kraftd")).expect("a link");
    copy_kraftd(&site.home().join("libexec"));
    give_to_plain_user(site.home());
    let mut start = site.command(&[START, FILE]);
    let mut running = start
        .uid(NOBODY)
        .stdout(Stdio::null())
        .spawn()
        .expect("starts");
    site.wait_until("serves", || site.serves());
    let output = site
        .command(&[STOP, "--wait"])
        .uid(NOBODY)
        .output_in_time()
        .expect("runs");
    let said = text(&output.stderr);
    let reason = format!(
        "cannot stop process {} of root ({FILE}): Operation not permitted",
        roots.id()
    );
    assert!(said.contains(&reason), "{said}");
    assert_eq!(output.status.code(), Some(1));
    let ended = running.try_wait().expect("our child");
    assert_eq!(ended.and_then(|status| status.code()), Some(0));
    assert!(of_root.serves());
    assert_eq!(of_root.stop().status.code(), Some(0));
    roots.wait_in_time().expect("ends");
}

/// Both nodes were started with the same relative name, and this user cannot see the directory of root's.
#[test]
fn stop_does_not_guess_the_file_of_a_node() {
    needs!(Root);
    isolate!();
    let (of_root, site) = (formatted(7_502), formatted(7_503));
    let mut roots = foreground(&of_root);
    fs::remove_file(site.home().join("libexec/kraftd")).expect("a link");
    copy_kraftd(&site.home().join("libexec"));
    give_to_plain_user(site.home());
    let output = site
        .command(&["bin/kraftd", "stop", FILE])
        .uid(NOBODY)
        .output_in_time()
        .expect("runs");
    let said = text(&output.stderr);
    assert!(
        said.contains("may not see its working directory") && !said.contains("cannot stop"),
        "{said}"
    );
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(of_root.stop().status.code(), Some(0));
    roots.wait_in_time().expect("ends");
}

/// A process that has exited has no working directory, so the name of its file no longer says which file that is.
#[test]
fn stop_ignores_a_node_of_another_folder_that_exits_meanwhile() {
    needs!(Strace);
    let (here, other) = (controller(7_500), formatted(7_501));
    let mut running = foreground(&other);
    let directory = format!("/proc/{}/cwd", running.id());
    let mut stop = needs::strace();
    stop.args(["-P", &directory, "--trace=/readlink"])
        .arg("--inject=/readlink:delay_enter=1000000")
        .args(["libexec/kraftd", "stop", FILE])
        .current_dir(here.home());
    let log = here.home().join("stop.log");
    let mut stop = Process::start("kraftd stop", stop, &log);
    wait_for_text(&log, "readlink", TIMEOUT);
    running.kill().expect("kills");
    running.wait_in_time().expect("ends");
    assert_eq!(stop.wait_for_end(TIMEOUT).code(), Some(1), "{}", tail(&log));
    wait_for_text(&log, "No kafka server to stop", TIMEOUT);
}

#[test]
fn java_servers_are_stopped_only_with_the_option() {
    let site = controller(29);
    let java = JavaServer::start(site.home(), FILE);
    java.hang();
    assert_eq!(text(&site.stop().stdout), "No kafka server to stop\n");
    let id = format!("--node-id={}", site.id);
    let output = site.stop_with(&["--java-too", &id, "--wait", "0"]);
    let file = site.home().canonicalize().expect("exists").join(FILE);
    let node = format!("(node {}, {})", site.id, file.display());
    let said = text(&output.stderr);
    assert!(
        said.starts_with(&format!("process {} of ", java.id()))
            && said.contains(&format!(" {node} still runs after 0 s. ")),
        "{said}"
    );
    assert_eq!(output.status.code(), Some(1));
    drop(java);

    let mut java = JavaServer::start(site.home(), FILE);
    let output = site.stop_with(&["--java-too", &id, "--wait"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(java.exit_code(), Some(143));
}
