//! `kraftd backup`: writes the committed metadata of a running quorum to a file.

use std::path::PathBuf;

use kraftd::{
    console::{complain, say},
    failure::Outcome,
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
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let (cluster, file) = (arguments.target.cluster("backup")?, &arguments.file);
    let mut replica = cluster.read::<()>(Start::Newest)?;
    let (cluster_id, condition) = match replica.leader.cluster_id() {
        Err(error) if error.code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            (None, "to users with the permission ALTER")
        }
        Err(error) if error.code == ErrorCode::UNSUPPORTED_VERSION => {
            (None, "from metadata.version 3.7 on")
        }
        answer => (Some(answer?), ""),
    };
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
    if cluster_id.is_none() {
        complain!(
            "The backup lacks the cluster id, which controllers tell only {condition}. Keep a meta.properties with it."
        );
    }
    Ok(())
}
