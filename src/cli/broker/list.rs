//! `kraftd broker list`

use kraftd::{
    client::quorum,
    console::complain,
    failure::Outcome,
    inspect::{
        Since, Start,
        brokers::{self, BrokerRow},
    },
    machine::now_ms,
    metadata::brokers::detection::Detection,
    protocol::ErrorCode,
    status::text::late_detections,
    words::{counted, escaped},
};
use serde_json::json;

use crate::cli::{
    output::{self},
    target,
};

#[derive(clap::Args)]
pub struct Arguments {
    /// Print one JSON object instead of a table.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let cluster = arguments.target.cluster("broker list")?;
    let mut replica = cluster.read::<Since>(Start::Oldest)?;
    let quorum = replica
        .leader
        .describe_quorum()
        .and_then(quorum::partition_of);
    match &quorum {
        Err(error) if error.code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            complain!(
                "The lag is unknown, because it needs the permission DESCRIBE on the cluster."
            );
        }
        Err(error) => complain!("The lag is unknown: {error}"),
        Ok(_) => {}
    }
    let rows = brokers::list(replica.state(), &replica.hook, quorum.as_ref().ok());
    let (now_ms, snapshot_ms) = (now_ms(), replica.snapshot_ms);
    if arguments.json {
        let head = json!({"nowMs": now_ms, "knownSinceMs": snapshot_ms});
        return output::print_json(head, "brokers", rows.iter());
    }
    let titles = [
        "ID",
        "ADDRESS",
        "RACK",
        "STATE",
        "SINCE",
        "LAG",
        "REPLICAS",
        "OUT OF SYNC",
        "LEADERS",
        "FAILED DISKS",
        "CRASH DETECTION",
    ];
    let mut table = vec![titles.map(str::to_owned)];
    table.extend(
        rows.iter()
            .map(|row| cells(row, output::age(now_ms, row.since_ms, snapshot_ms))),
    );
    let detections = rows
        .iter()
        .filter_map(|it| Some((it.view.id, it.crash_detection?)));
    let topics = rows
        .iter()
        .filter_map(|it| Some((it.view.id, it.lone_replica_topic.clone()?)));
    let obstacles = late_detections(&detections.collect(), &topics.collect());
    output::print(|out| out.write_all(output::columns(&table).as_bytes()))?;
    // Scripts read each line of the output as a broker.
    obstacles.lines().for_each(|line| complain!("{line}"));
    Ok(())
}

fn cells(row: &BrokerRow, since: String) -> [String; 11] {
    let text = |text: &Option<String>| text.as_deref().map_or("-".to_owned(), escaped);
    let failed = match row.failed_directories.len() {
        0 => "0".to_owned(),
        count => format!(
            "{count} ({})",
            counted(row.replicas_in_failed_directories, "replica")
        ),
    };
    [
        row.view.id.to_string(),
        text(&row.view.address),
        text(&row.view.rack),
        format!("{}{}", row.view.state, row.view.remarks()),
        since,
        row.lag.map_or("-".to_owned(), |lag| lag.to_string()),
        row.replicas.to_string(),
        row.replicas_out_of_sync.to_string(),
        row.leaders.to_string(),
        failed,
        match row.crash_detection {
            None => "-".to_owned(),
            Some(it @ Detection::Immediate) => it.name().to_owned(),
            Some(it) => format!("timeout ({})", it.name()),
        },
    ]
}
