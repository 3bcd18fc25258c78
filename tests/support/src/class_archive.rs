//! Archives of Kafka's classes, with which the JVMs of tests start in less than half the time (class data sharing).

use std::{fs, net::TcpStream, path::Path};

use crate::{
    cluster::{SMALL_JVM, START_TIMEOUT},
    kafka::{jvm, lock, main_class, target_dir},
    process::{Process, free_port, run_to_end, tail, wait_for},
};

/// Returns the JVM option for the archive of a release. The first call creates it, which takes ten seconds. `None` if
/// this JVM cannot write archives.
pub fn option(release: &str) -> Option<String> {
    let archive = target_dir().join(format!("kafka/{release}.jsa"));
    let _lock = lock("kafka-classes");
    if !archive.exists() {
        create(release, &archive);
    }
    let size = fs::metadata(&archive).map_or(0, |file| file.len());
    (size > 0).then(|| format!("-XX:SharedArchiveFile={}", archive.display()))
}

/// Starts a node with both roles and stops it. The JVM then writes the classes that it has loaded.
fn create(release: &str, archive: &Path) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let [controller, broker] = [free_port(), free_port()];
    let file = folder.path().join("server.properties");
    let properties = format!(
        "process.roles=broker,controller\n\
         node.id=1\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=CONTROLLER://127.0.0.1:{controller},PLAINTEXT://127.0.0.1:{broker}\n\
         log.dirs={}\n",
        folder.path().join("data").display()
    );
    fs::write(&file, properties).expect("writes");
    let mut format = jvm(release, SMALL_JVM, main_class("kafka-storage", release));
    format.args(["format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c"]);
    format.arg(&file);
    run_to_end("Kafka's StorageTool", format);
    let partial = archive.with_extension("partial");
    let option = format!("-XX:ArchiveClassesAtExit={}", partial.display());
    let options = [SMALL_JVM, &[&option]].concat();
    let mut command = jvm(release, &options, "kafka.Kafka");
    command.arg(&file);
    let log = folder.path().join("log");
    let mut node = Process::start("kafka", command, &log);
    wait_for("a connection to the broker", START_TIMEOUT, || {
        let connected = TcpStream::connect(("127.0.0.1", broker));
        connected
            .map(drop)
            .map_err(|error| format!("{error}\n{}", tail(&log)))
    });
    node.terminate(START_TIMEOUT);
    if fs::rename(&partial, archive).is_err() {
        fs::write(archive, "").expect("notes that there is none");
    }
}
