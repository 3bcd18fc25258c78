//! The operator's shell on the host of a node. Each host is the folder of its node, and has kraftd and Kafka's tools.

use std::{env, fs, iter, os::unix::fs::symlink, path::PathBuf};

use kraftd::words::shell_word;
use testing::{
    cluster::{Cluster, Place, SMALL_JVM, java},
    kafka::{RELEASE, main_class},
    limit::RunInTime,
    process::new_command,
    programs::write_program,
};

const TOOLS: [&str; 2] = ["kafka-cluster", "kafka-storage"];

/// All hosts share one file system, so this drops the host of each path.
const SCP: &str = "#!/bin/sh\nfor word; do words=\"$words ${word#*:}\"; done\nexec cp $words\n";

#[derive(Clone)]
pub struct Shell {
    folder: PathBuf,
    place: fn(i32) -> Place,
    /// The variables in the profile of every host.
    pub profile: Vec<(&'static str, String)>,
}

pub struct Said {
    pub has_succeeded: bool,
    pub stdout: String,
    pub stderr: String,
}

impl Shell {
    pub fn install(cluster: &Cluster, place: fn(i32) -> Place) -> Shell {
        let bin = cluster.folder().join("bin");
        fs::create_dir(&bin).expect("creates");
        symlink(testing::kraftd(), bin.join("kraftd")).expect("links");
        write_program(&bin.join("scp"), SCP);
        for name in TOOLS {
            let tool = java(RELEASE, SMALL_JVM, main_class(name, RELEASE));
            let words = Vec::from_iter(tool.get_args().map(|it| shell_word(it.display())));
            write_program(
                &bin.join(format!("{name}.sh")),
                &format!("#!/bin/sh\nexec java {} \"$@\"\n", words.join(" ")),
            );
        }
        // Among several running nodes, a command without a file chooses the one of this path.
        for node in &cluster.controllers {
            fs::create_dir(node.folder.join("config")).expect("creates");
            symlink(
                node.properties(),
                node.folder.join("config/controller.properties"),
            )
            .expect("links");
        }
        Shell {
            folder: cluster.folder().to_owned(),
            place,
            profile: Vec::new(),
        }
    }

    pub fn run(&self, host: i32, line: &str) -> Said {
        let path = env::var_os("PATH").unwrap_or_default();
        let path =
            env::join_paths(iter::once(self.folder.join("bin")).chain(env::split_paths(&path)));
        let mut shell = (self.place)(host).enter(new_command("sh"));
        // Kafka's tools are in `PATH` here.
        shell
            .args(["-c", &line.replace("KAFKA/bin/", "")])
            .env("PATH", path.expect("paths"));
        shell.envs(self.profile.clone());
        let output = shell
            .current_dir(self.folder.join(format!("node-{host}")))
            .output_in_time();
        let output = output.expect("sh runs");
        Said {
            has_succeeded: output.status.success(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}
