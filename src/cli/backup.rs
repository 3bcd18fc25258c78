//! `kraftd backup`: writes the committed metadata of a running quorum to a file.

use std::path::PathBuf;

use kraftd::{
    client::remote_log::RemoteLog,
    console::{complain, say},
    failure::{Outcome, fail},
    inspect::{self, Start},
    protocol::ErrorCode,
    words::counted,
};
use serde_json::json;

use super::{node_file::with_hint_for_root, progress::Bar, target};

#[derive(clap::Args)]
pub struct Arguments {
    /// The file to write. An older backup of this cluster is replaced, but no other file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Fail unless the cluster has this id. The backup then has the id even if Java's controllers do not tell it.
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: Option<String>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let (cluster, file) = (arguments.target.cluster("backup")?, &arguments.file);
    let mut replica = cluster.read::<()>(Start::Newest)?;
    let cluster_id = cluster_id(arguments, &cluster, &mut replica.leader)?;
    if cluster_id.is_none() {
        complain!(
            "The cluster id is unknown, because these controllers tell it only from \
             metadata.version 3.7 on, and only to users with the permission ALTER. A backup \
             without it neither replaces another one, nor can be replaced. Add --cluster-id with \
             the id in a node's meta.properties."
        );
    }
    let bar = Bar::new("Writing and verifying");
    let written = inspect::backup::write(file, &replica.content, cluster_id.clone(), &|part| {
        bar.set(part)
    });
    drop(bar);
    let (bytes, id) = (written.map_err(with_hint_for_root)?, replica.content.id);
    let totals = replica.state().totals(&cluster.options());
    if arguments.json {
        let written = json!({
            "file": file.display().to_string(),
            "bytes": bytes,
            "clusterId": cluster_id,
            "endOffset": id.offset,
            "epoch": id.epoch,
            "topics": totals.topics,
            "partitions": totals.partitions,
        });
        say!("{written}");
        return Ok(());
    }
    say!(
        "Wrote and verified {} ({}): the metadata{} up to offset {}, with {} and {}.\n\
         It has no messages and no offsets of consumer groups. `kraftd recover` restores it.",
        file.display(),
        counted(bytes, "byte"),
        cluster_id
            .as_ref()
            .map_or(String::new(), |id| format!(" of cluster {id}")),
        id.offset,
        counted(totals.topics, "topic"),
        counted(totals.partitions, "partition"),
    );
    Ok(())
}

/// Returns the id that the leader tells, or one that it confirms.
fn cluster_id(
    arguments: &Arguments,
    cluster: &target::Cluster,
    leader: &mut RemoteLog,
) -> Outcome<Option<String>> {
    if let Some(id) = &arguments.cluster_id {
        return match leader.is_in_cluster(id)? {
            true => Ok(Some(id.clone())),
            false => fail!(
                "No backup was written, because the controllers are not of cluster {id}. Check \
                 their addresses, and --cluster-id."
            ),
        };
    }
    let untold = [
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::UNSUPPORTED_VERSION,
    ];
    match leader.cluster_id() {
        Err(error) if untold.contains(&error.code) => {}
        told => return Ok(Some(told?)),
    }
    Ok(cluster.target.cluster_id.clone())
}
