//! Tests disks that cannot be written: read-only, full, or owned by another user. Only the processes of a test
//! see its mounts.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Instant,
};

use super::site::{CLUSTER_ID, Listing, Site, TIMEOUT, assert_same, exit_code_and_output, listing};
use testing::{
    client::Client,
    namespaces, needs,
    process::{free_port, new_command, wait_for},
    requests,
    users::{as_plain_user, copy_kraftd},
};

/// Like [`mounting`], with variables for the files of a node.
pub fn with_mounts(site: &Site, script: &str) -> Command {
    let mut command = mounting(script);
    command
        .env("KRAFTD_LOG", "off")
        .env("DATA", site.data())
        .env("FILE", site.file())
        .env("CLUSTER_ID", CLUSTER_ID);
    command
}

/// Returns a command that runs a script in its own mount namespace.
pub fn mounting(script: &str) -> Command {
    let mut command = namespaces::as_root(&["--mount"]);
    command.args(["sh", "-ec", script, "sh"]);
    command.env("KRAFTD", env!("CARGO_BIN_EXE_kraftd"));
    command
}

/// Returns a command that runs a script in which names resolve only by this text, in the format of /etc/hosts.
pub fn with_hosts(folder: &Path, hosts: &str, script: &str) -> Command {
    fs::write(folder.join("hosts"), hosts).expect("writes");
    fs::write(folder.join("nsswitch.conf"), "hosts: files\n").expect("writes");
    let mounts = "mount --bind \"$NAMES/hosts\" /etc/hosts; \
                  mount --bind \"$NAMES/nsswitch.conf\" /etc/nsswitch.conf";
    let mut command = mounting(&format!("{mounts}; {script}"));
    command.env("NAMES", folder);
    command
}

/// The other voters are missing, so the node writes nothing, and no write can fail.
#[test]
fn a_node_whose_directory_is_moved_away_stops_with_an_error() {
    let voters = [free_port(), free_port(), free_port()].map(|port| ("127.0.0.1", port));
    let site = Site::of(1, &voters);
    site.format(CLUSTER_ID);
    let mut running = site.start();
    fs::rename(site.data(), site.folder().join("aside")).expect("takes away");
    assert_eq!(running.wait_for_end(TIMEOUT).code(), Some(1));
    let said = site.lines("kraftd stops: ");
    let expected = format!(
        "kraftd stops: files in {} were deleted, moved or replaced while this node was running. It stops because",
        site.metadata().display()
    );
    assert!(
        matches!(&said[..], [line] if line.starts_with(&expected)),
        "{said:?}"
    );
}

#[test]
fn a_read_only_disk_is_rejected() {
    needs!(Namespaces);
    let site = Site::formatted();
    let script = "mount --bind \"$DATA\" \"$DATA\"; mount -o remount,ro,bind \"$DATA\"; \
                  exec \"$KRAFTD\" server \"$FILE\"";
    site.assert_command_refused(
        "read-only",
        with_mounts(&site, script),
        "cannot write to {dir}: Read-only file system (os error 30). Mount the file system read-write. The kernel \
         may have made it read-only after a disk error: see the system log",
    );
    let site = Site::new();
    fs::create_dir(site.data()).expect("creates");
    let script = "mount --bind \"$DATA\" \"$DATA\"; mount -o remount,ro,bind \"$DATA\"; \
                  exec \"$KRAFTD\" storage format -t \"$CLUSTER_ID\" -c \"$FILE\" 2>&1 >/dev/null";
    site.assert_command_refused(
        "read-only",
        with_mounts(&site, script),
        "Error while writing meta.properties file {dir}: cannot write {dir}/bootstrap.checkpoint.part: Read-only \
         file system (os error 30). Mount the file system read-write. The kernel may have made it read-only after a \
         disk error: see the system log",
    );
}

/// The permissions do not allow the node to use its files.
#[test]
fn files_without_access_permission_are_rejected() {
    needs!(PlainUser);
    let site = Site::formatted();
    // A directory that other users can read, with a program that they can run.
    let program = copy_kraftd(site.folder());
    let allow = |path: &Path, mode: u32| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("sets");
    };
    allow(site.folder(), 0o755);
    allow(&site.file(), 0o644);
    allow(&site.meta_properties(), 0o644);
    let as_nobody = || {
        let mut command = new_command(&program);
        command.arg("server").arg(site.file());
        as_plain_user(&mut command);
        command
    };
    allow(&site.data(), 0o555);
    allow(&site.data().join("bootstrap.checkpoint"), 0o644);
    site.assert_command_refused(
        "a directory that cannot be written",
        as_nobody(),
        "cannot write to {dir}: Permission denied (os error 13). The user that runs this node must be able to read \
         and write there. If another user formatted the directory in log.dirs, run chown -R USER DIR as root",
    );
    allow(&site.meta_properties(), 0o000);
    let refused = |what: &str, message: &str| {
        let mut command = as_nobody();
        command.env("KRAFTD_LOG", "off");
        let said = exit_code_and_output(command);
        assert_eq!(said, (Some(1), site.expand(message) + "\n"), "{what}");
    };
    refused(
        "a meta.properties that cannot be read",
        "No readable meta.properties files found. cannot read {dir}/meta.properties: Permission denied (os error \
         13). The user that runs this node must be able to read and write there. If another user formatted the \
         directory in log.dirs, run chown -R USER DIR as root",
    );
    allow(&site.file(), 0o000);
    refused(
        "a file that cannot be read",
        "cannot read {file}: Permission denied (os error 13)",
    );
}

/// This happens after a `chown` without `-R`. The start reports it, and so do the commands that only check,
/// before a process moves to the background.
#[test]
fn a_log_of_another_user_is_rejected_and_unchanged() {
    needs!(PlainUser);
    let site = Site::formatted();
    let program = copy_kraftd(site.folder());
    let mut running = site.start();
    site.wait_until_it_leads();
    running.terminate(TIMEOUT);
    let allow = |path: &Path, mode: u32| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("sets");
    };
    allow(site.folder(), 0o755);
    allow(&site.file(), 0o644);
    allow(&site.data(), 0o777);
    let log = site.metadata().join("00000000000000000000.log");
    let first = log.join("0000000000000001.raftlog");
    let all = listing(&site.data()).into_keys().collect::<Vec<_>>();
    let command = |words: &[&str]| {
        let mut command = new_command(&program);
        command
            .args(words)
            .arg(site.file())
            .env("KRAFTD_LOG", "off");
        as_plain_user(&mut command);
        command
    };
    for (place, what) in [
        (site.data().join(".lock"), "cannot open"),
        (site.metadata(), "cannot write to"),
        (site.metadata().join("voter-state"), "cannot open"),
        (log, "cannot write to"),
        (first, "cannot open"),
    ] {
        for path in &all {
            allow(path, 0o777);
        }
        assert_eq!(
            exit_code_and_output(command(&["server", "--check"])),
            (Some(0), String::new())
        );
        allow(&place, 0o555);
        let message = format!(
            "{what} {}: Permission denied (os error 13). The user that runs this node must be able to read and write \
             there. If another user formatted the directory in log.dirs, run chown -R USER DIR as root",
            place.display()
        );
        for words in [&["server"][..], &["server", "--check"]] {
            site.assert_command_refused(&message, command(words), &message);
        }
        let (code, said) = exit_code_and_output(command(&["check"]));
        assert!(said.contains(&format!(": error: {message}\n")), "{said}");
        assert_eq!(code, Some(1));
    }
}

/// Runs a command on a disk that `fill` has filled up. Copies its content before and after to `data-before` and
/// `data-after`, where the test can read it.
fn on_a_full_disk(site: &Site, size: &str, fill: &str, run: &str) -> (Option<i32>, String) {
    let script = format!(
        "mkdir -p \"$DATA\"; mount -t tmpfs -o size={size} none \"$DATA\"; {fill}; cp -a \"$DATA\" \
         \"$DATA-before\"; code=0; {run} || code=$?; cp -a \"$DATA\" \"$DATA-after\"; exit $code"
    );
    exit_code_and_output(with_mounts(site, &script))
}

const FILL: &str = "dd if=/dev/zero of=\"$DATA/filler\" bs=4k 2>/dev/null || true";

const FREE_SPACE: &str =
    "Free space on this disk and start again: nothing that was acknowledged is lost";

#[test]
fn a_full_disk_is_reported() {
    needs!(Namespaces);
    let site = Site::new();
    let format = "\"$KRAFTD\" storage format -t \"$CLUSTER_ID\" -c \"$FILE\"";
    let (code, said) = on_a_full_disk(&site, "64k", FILL, &format!("{format} 2>&1 >/dev/null"));
    let message = site.expand(
        "Error while writing meta.properties file {dir}: cannot write \
         {dir}/bootstrap.checkpoint.part: No space left on device (os error 28). ",
    );
    assert_eq!((code, said), (Some(1), format!("{message}{FREE_SPACE}\n")));
    // Formatted, but with less free space than the log needs.
    let site = Site::new();
    let fill = format!("{format} >/dev/null; {FILL}");
    let (code, said) = on_a_full_disk(&site, "1m", &fill, "\"$KRAFTD\" server \"$FILE\"");
    assert_eq!(code, Some(1), "{said}");
    assert_eq!(
        said,
        site.expand(
            "cannot open {dir}/__cluster_metadata-0/00000000000000000000.log: No space left on device (os \
             error 28). "
        ) + FREE_SPACE
            + "\n"
    );
    let before = listing(&site.folder().join("data-before"));
    let after = listing(&site.folder().join("data-after"));
    let kept = |listing: &Listing, folder: &str| {
        let folder = site.folder().join(folder);
        let named = listing.iter().map(|(path, found)| {
            let path = path.strip_prefix(&folder).expect("below it");
            (path.to_owned(), found.clone())
        });
        named
            .filter(|(path, _)| {
                !path.starts_with("__cluster_metadata-0") && !path.ends_with(".lock")
            })
            .collect()
    };
    assert_same(
        "a start on a full disk",
        &kept(&before, "data-before"),
        &kept(&after, "data-after"),
    );
}

/// Fills the log of a node with large records.
fn write_until_it_ends(port: u16) {
    let writes = ["x", "y"].map(|letter| {
        let value = letter.repeat(30_000);
        let change = ("a.large.one", requests::SET, Some(&value[..]));
        requests::alter((requests::BROKER, ""), &[change], false)
    });
    let mut client = Client::connect(port).expect("it still serves");
    let deadline = Instant::now() + 4 * TIMEOUT;
    for write in writes.iter().cycle() {
        if client.exchange(1, write).is_err() {
            return;
        }
        assert!(Instant::now() < deadline, "the node still accepts writes");
    }
}

/// The disk fills up while the node runs. The node goes on without new snapshots as long as its log has room. Then it
/// must exit with the reason, and start again when there is space.
#[test]
fn a_disk_that_fills_up_stops_the_node_and_loses_nothing() {
    needs!(Namespaces);
    let site = Site::new();
    site.set("metadata.max.idle.interval.ms", "1");
    site.set("metadata.log.max.snapshot.interval.ms", "100");
    let script = "mkdir -p \"$DATA\"; mount -t tmpfs -o size=4m none \"$DATA\"; \
                  \"$KRAFTD\" storage format -t \"$CLUSTER_ID\" -c \"$FILE\" >/dev/null; \
                  KRAFTD_LOG=info \"$KRAFTD\" server \"$FILE\" >\"$FILE.out\" & node=$!; \
                  until grep -qs 'Kafka Server started' \"$FILE.out\"; do sleep 0.1; done; \
                  dd if=/dev/zero of=\"$DATA/filler\" bs=4k 2>/dev/null || true; code=0; wait $node || code=$?; \
                  rm \"$DATA/filler\"; cp -a \"$DATA\" \"$DATA-after\"; exit $code";
    let log = PathBuf::from(site.expand("{file}.out"));
    let log_text = || fs::read_to_string(&log).unwrap_or_default();
    let (code, said) = thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("a snapshot without room", TIMEOUT, || {
                let has_failed = log_text().contains("cannot write snapshot");
                has_failed.then_some(()).ok_or_else(log_text)
            });
            write_until_it_ends(site.port);
        });
        exit_code_and_output(with_mounts(&site, script))
    });
    assert_eq!(code, Some(1), "{said}");
    assert!(
        said.starts_with("kraftd stops: cannot ") && said.ends_with(&format!(". {FREE_SPACE}\n")),
        "{said}"
    );
    fs::rename(site.folder().join("data-after"), site.data()).expect("the disk again");
    let _running = site.start();
    site.wait_until_it_leads();
    assert!(site.lines("this voter has lost").is_empty());
}
