//! The file of `--export`, in the format of `kafka-reassign-partitions.sh`.

use std::{fs, path::Path};

use kraftd_base::words::shell_word;
use kraftd_metadata::{State, moves::planned_move::Move};
use serde_json::json;

use crate::failure::Outcome;

/// Writes each move on a line of its own. Returns a message that says how to make them.
pub fn write(path: &Path, state: &State, moves: &[Move]) -> Outcome<String> {
    let line = |it: &Move| {
        let topic = state.topics.name(it.key.topic_id).map_or("", |name| name);
        json!({"topic": topic, "partition": it.key.partition_id, "replicas": it.to[..]}).to_string()
    };
    let (lines, name) = (
        Vec::from_iter(moves.iter().map(line)),
        shell_word(path.display()),
    );
    let text = format!(
        "{{\"version\":1,\"partitions\":[\n{}\n]}}\n",
        lines.join(",\n")
    );
    fs::write(path, text).map_err(|error| format!("Cannot write the plan to {name}: {error}"))?;
    Ok(match moves {
        [] => format!("{name} has no moves. Kafka's tool refuses such a file."),
        [..] => format!(
            "The plan is exported. Kafka's tool begins all moves at once, so give it a throttle:\n\
             kafka-reassign-partitions.sh --bootstrap-server HOST:PORT --reassignment-json-file {name} --execute --throttle 50000000\n\
             When the moves have ended, run it with --verify instead of --execute. That removes the throttle."
        ),
    })
}
