//! The mounts of a container, and whether a metadata directory in them outlasts it. A node that loses its directory
//! with each new container would silently found an empty cluster.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use kraftd_node::{
    files,
    log::{directory, meta_properties},
};
use kraftd_protocol::NodeId;

/// How many folders below a mount a node's directory is looked for.
const SEARCH_DEPTH: usize = 2;
/// These hold no data.
const OF_KERNEL: [&str; 3] = ["/proc", "/sys", "/dev"];

/// The mounts of a container, except its root.
pub struct Mounts(Vec<Mount>);

struct Mount {
    point: PathBuf,
    /// Whether it ends with the container or its pod.
    is_temporary: bool,
}

/// Where a directory is.
#[derive(Debug, PartialEq, Eq)]
pub enum Place<'a> {
    /// In a mount that outlasts the container.
    Mounted,
    /// In the container, which has no mount for data.
    Temporary,
    /// In the container, although this mount seems to be meant for it.
    Misses(&'a Path),
}

impl Mounts {
    pub fn of_process() -> io::Result<Mounts> {
        let table = fs::read("/proc/self/mountinfo")?;
        Ok(Mounts::parse(&String::from_utf8_lossy(&table)))
    }

    /// Parses lines in the format of proc_pid_mountinfo(5).
    fn parse(table: &str) -> Mounts {
        let mounts = table.lines().filter_map(|line| {
            let mut fields = line.split(' ').skip(3);
            let (source, point) = (fields.next()?, fields.next()?);
            Some(Mount {
                point: point.replace(r"\040", " ").into(),
                is_temporary: is_anonymous(source)
                    || source.contains("/kubernetes.io~empty-dir/")
                    || line.contains(" - tmpfs "),
            })
        });
        let may_hold_data = |it: &Mount| {
            it.point != Path::new("/") && !OF_KERNEL.iter().any(|dir| it.point.starts_with(dir))
        };
        Mounts(mounts.filter(may_hold_data).collect())
    }

    /// Returns where `dir` is. `usual` is the directory at which the image expects a volume.
    pub fn place_of(&self, dir: &Path, usual: &Path) -> Place<'_> {
        let above = self.0.iter().filter(|it| dir.starts_with(&it.point));
        let nearest = above.max_by_key(|it| it.point.components().count());
        if nearest.is_some_and(|it| !it.is_temporary) {
            return Place::Mounted;
        }
        let given = self.0.iter().filter(|it| !it.is_temporary);
        let mut points = given.map(|it| it.point.as_path());
        let meant = points.rfind(|it| usual.starts_with(it) || it.starts_with(usual));
        meant.map_or(Place::Temporary, Place::Misses)
    }

    /// Returns the directories in these mounts that have a metadata log of this node.
    pub fn logs_of(&self, id: NodeId) -> Vec<PathBuf> {
        let mut dirs = Vec::from_iter(self.0.iter().map(|it| it.point.clone()));
        let mut level = dirs.clone();
        for _ in 0..SEARCH_DEPTH {
            level = level.iter().flat_map(|it| files::list(it)).collect();
            level.retain(|it| it.is_dir());
            dirs.extend_from_slice(&level);
        }
        dirs.retain(|it| it.join(directory::NAME).is_dir());
        dirs.retain(
            |it| matches!(meta_properties::read(it), Ok(Some(found)) if found.node_id == id),
        );
        dirs
    }
}

/// An engine makes an anonymous volume where the image declares one. Docker, Podman, containerd and CRI-O name it with
/// 64 hexadecimal digits. `source` is its folder on the host.
fn is_anonymous(source: &str) -> bool {
    let mut names = source.trim_end_matches("/_data").rsplit('/');
    let is_random = |name: &str| name.len() == 64 && name.bytes().all(|it| it.is_ascii_hexdigit());
    names.next().is_some_and(is_random) && matches!(names.next(), Some("volumes" | "mounts"))
}

#[cfg(test)]
mod tests {
    use kraftd_node::log::meta_properties::MetaProperties;

    use super::*;

    const USUAL: &str = "/var/lib/kafka/data";

    /// `ID` in a source stands for 64 digits.
    fn mounts(sources_and_points: &[(&str, &str)]) -> Mounts {
        let always = [
            ("/", "/"),
            ("/", "/dev/shm"),
            ("/containers/ID/hosts", "/etc/hosts"),
        ];
        let line = |(source, point): &(&str, &str)| {
            let source = source.replace("ID", &"0f".repeat(32));
            let kind = if source == "tmpfs" { "tmpfs" } else { "ext4" };
            format!("7 6 8:1 {source} {point} rw,relatime master:1 - {kind} /dev/sda1 rw\n")
        };
        Mounts::parse(&String::from_iter(
            always.iter().chain(sources_and_points).map(line),
        ))
    }

    #[test]
    fn a_directory_must_not_miss_the_mount_that_is_meant_for_it() {
        let of_engines = [
            "/var/lib/docker/volumes/ID/_data",
            "/var/lib/containerd/io.containerd.grpc.v1.cri/containers/ID/volumes/ID",
            "/containers/storage/overlay-containers/ID/userdata/mounts/ID",
            "/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/data",
            "tmpfs",
        ];
        let named = "/var/lib/docker/volumes/controller-1/_data";
        for temporary in of_engines.map(|source| (source, USUAL)) {
            let check = |given: &[(&str, &str)], dir: &str, expected: Place| {
                let mounts = mounts(given);
                assert_eq!(
                    mounts.place_of(dir.as_ref(), USUAL.as_ref()),
                    expected,
                    "{dir} in {given:?}"
                );
            };
            let misses = |point| Place::Misses(Path::new(point));
            check(&[temporary], USUAL, Place::Temporary);
            check(
                &[temporary, (named, "/logs")],
                "/tmp/kraft",
                Place::Temporary,
            );
            check(&[(named, USUAL)], USUAL, Place::Mounted);
            check(&[("/", USUAL)], "/var/lib/kafka/data/one", Place::Mounted);
            check(
                &[temporary, (named, r"/my\040data")],
                "/my data/one",
                Place::Mounted,
            );
            check(&[(named, USUAL)], "/tmp/kraft", misses(USUAL));
            check(&[(named, USUAL)], "/var/lib/kafka/data2", misses(USUAL));
            let scratch = (temporary.0, "/tmp");
            check(&[(named, USUAL), scratch], "/tmp/kraft", misses(USUAL));

            let above = [("/", "/var/lib/kafka"), temporary];
            check(&above, USUAL, misses("/var/lib/kafka"));
            check(&above, "/var/lib/kafka/data/one", misses("/var/lib/kafka"));
            check(&above, "/var/lib/kafka/metadata", Place::Mounted);
            let below = [temporary, (named, "/var/lib/kafka/data/one")];
            check(&below, USUAL, misses("/var/lib/kafka/data/one"));
        }
    }

    #[test]
    fn only_the_logs_of_this_node_are_found() {
        let mount = tempfile::tempdir().expect("a folder");
        for (name, id) in [("kafka/empty", 1), ("kafka/one", 1), ("kafka/two", 2)] {
            let dir = mount.path().join(name);
            fs::create_dir_all(&dir).expect("a folder");
            let properties = MetaProperties {
                cluster_id: "cluster".to_owned(),
                node_id: NodeId(id),
                directory_id: None,
            };
            meta_properties::write(&dir, &properties).expect("writes");
        }
        for name in ["kafka/one", "kafka/two"] {
            fs::create_dir(mount.path().join(name).join(directory::NAME)).expect("a log");
        }
        let point = mount.path().to_owned();
        let mounts = Mounts(vec![Mount {
            point,
            is_temporary: false,
        }]);
        assert_eq!(mounts.logs_of(NodeId(1)), [mount.path().join("kafka/one")]);
    }
}
