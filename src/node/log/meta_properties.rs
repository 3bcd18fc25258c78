//! The file `meta.properties`, which says to which node and cluster a log directory belongs. It has Kafka's format
//! (`org.apache.kafka.metadata.properties.MetaProperties`, version 1).

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use kraftd_base::properties;
use kraftd_protocol::{NodeId, Uuid};

use super::{
    LogError,
    durable::{self, EVERYONE},
};
use crate::files;

const FILE_NAME: &str = "meta.properties";

/// The content of the file, which `format` writes into each directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    pub cluster_id: String,
    pub node_id: NodeId,
    /// Missing in directories that were formatted before Kafka 3.7.
    pub directory_id: Option<Uuid>,
}

/// Returns the id of a new cluster or directory.
pub fn random_uuid() -> Uuid {
    Uuid::random(|bytes| *bytes = uuid::Uuid::new_v4().into_bytes())
}

pub fn path(dir: &Path) -> PathBuf {
    dir.join(FILE_NAME)
}

/// Reads the file in a directory, or returns `None` if there is none.
pub fn read(dir: &Path) -> Result<Option<MetaProperties>, LogError> {
    let path = path(dir);
    let bytes = match files::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return refuse_broken_link(dir).map(|()| None);
        }
        read => read.map_err(LogError::io("cannot read", &path))?,
    };
    parse(&bytes)
        .map(Some)
        .map_err(|reason| corrupt(&path, reason))
}

/// Fails if the way to a directory leads through a link without a target. A format could not create it.
fn refuse_broken_link(dir: &Path) -> Result<(), LogError> {
    let mut missing = dir.ancestors().take_while(|it| !it.exists());
    match missing.find_map(|link| Some((link, link.components().as_path().read_link().ok()?))) {
        None => Ok(()),
        Some((link, target)) => Err(LogError::Refused(format!(
            "{} is a link to {}, which does not exist. Mount that disk, or correct the link",
            link.display(),
            target.display()
        ))),
    }
}

/// Parses the content of the file. Version 0 is from the time of ZooKeeper; a file without a
/// version is read as version 0.
pub fn parse(bytes: &[u8]) -> Result<MetaProperties, String> {
    let text = files::properties_text(bytes).map_err(|error| error.to_string())?;
    let properties = properties::parse(&text).map_err(|error| error.to_string())?;
    let value = |key: &str| {
        let value = properties.get(key).map(|value| value.trim());
        value.filter(|value| !value.is_empty())
    };
    let required = |key: &str| value(key).ok_or_else(|| format!("{key} is missing"));
    let id_key = match value("version") {
        None if value("broker.id").is_none() => return Err("version is missing".to_owned()),
        None | Some("0") => "broker.id",
        Some("1") => "node.id",
        Some(other) => return Err(format!("Unknown meta.properties version number {other}")),
    };
    let id = required(id_key)?;
    let node_id = id
        .parse()
        .map_err(|_| format!("{id_key}={id} is not a number"))?;
    let directory_id = value("directory.id").map(str::parse::<Uuid>).transpose();
    Ok(MetaProperties {
        cluster_id: required("cluster.id")?.to_owned(),
        node_id: NodeId(node_id),
        directory_id: directory_id.map_err(|error| format!("directory.id: {error}"))?,
    })
}

fn corrupt(path: &Path, reason: String) -> LogError {
    LogError::Corrupt {
        path: path.to_owned(),
        reason,
        remedy: concat!(
            "Restore the file that `kraftd storage format` wrote (version=1, cluster.id, node.id and directory.id), \
             or move the directory away, ",
            replace_directory!()
        ),
    }
}

/// Writes the file durably.
pub fn write(dir: &Path, properties: &MetaProperties) -> Result<(), LogError> {
    let path = path(dir);
    let temporary = dir.join(format!("{FILE_NAME}.tmp"));
    let MetaProperties {
        cluster_id,
        node_id,
        directory_id,
    } = properties;
    let mut text = format!("#\ncluster.id={}\n", properties::escape(cluster_id));
    if let Some(directory_id) = directory_id {
        text.push_str(&format!("directory.id={directory_id}\n"));
    }
    text.push_str(&format!("node.id={node_id}\nversion=1\n"));
    let written = durable::write(&temporary, &path, EVERYONE, |file| {
        file.write_all(text.as_bytes())
    });
    written.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cluster_id_survives_a_write_and_a_read() {
        let dir = tempfile::tempdir().expect("a folder");
        for cluster_id in [
            "MkU3OEVBNTcwNTJENDM2Qg",
            r"a\b",
            "größe",
            "two words",
            "a\nversion=7",
        ] {
            let properties = MetaProperties {
                cluster_id: cluster_id.to_owned(),
                node_id: NodeId(1),
                directory_id: Some(Uuid([7; 16])),
            };
            write(dir.path(), &properties).expect("writes");
            let read = read(dir.path()).expect("reads").expect("a file");
            assert_eq!(read, properties);
        }
    }
}
