//! The options of `kraftd broker drain` and `kraftd rebalance`.

use std::path::PathBuf;

use kraftd::{
    config::listeners::host_port,
    metadata::moves::{
        command::{Command, EXCLUDED},
        operator_requests::UNLIMITED,
        plan::Goal,
    },
    protocol::NodeId,
    words::{joined, shell_word},
};

use super::session;
use crate::cli::{broker_ids, target};

#[derive(clap::Args)]
pub struct Drain {
    /// The brokers to empty. They may be down.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = broker_ids::parse)]
    pub(super) brokers: Vec<NodeId>,
    /// Let partitions end in fewer racks, or with more replicas in one rack, if there is no other place. For a lost
    /// zone.
    #[arg(long, conflicts_with = "cancel")]
    pub(super) allow_fewer_racks: bool,
    #[command(flatten)]
    pub(super) arguments: Arguments,
}

#[derive(clap::Args)]
pub struct Rebalance {
    /// What to even out. Defaults to count.
    #[arg(long, value_enum, conflicts_with = "cancel")]
    by: Option<Measure>,
    /// Give each partition of the named topics this many replicas, and move no others.
    #[arg(long, value_name = "N", requires = "topics", conflicts_with_all = ["by", "cancel"], value_parser = clap::value_parser!(u8).range(1..=100))]
    replication_factor: Option<u8>,
    #[command(flatten)]
    pub(super) arguments: Arguments,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Measure {
    /// The numbers of replicas, for each topic and in all.
    Count,
    /// The use of disks. Needs --bootstrap-server.
    Size,
}

#[derive(clap::Args)]
#[group(skip)]
pub(super) struct Arguments {
    /// Make the moves. Without this option, the command only prints them.
    #[arg(long)]
    pub execute: bool,
    /// Stop. The moves under way are undone, and those that have ended stay. A drained broker can get replicas again.
    #[arg(long, conflicts_with_all = ["execute", "throttle", "bootstrap_server", "save", "plan", "topics", "excluded", "targets"])]
    pub cancel: bool,
    /// Move only the partitions of these topics. A * stands for any text, as in 'orders-*'.
    #[arg(long = "topic", value_name = "NAME", value_delimiter = ',', value_parser = topic)]
    topics: Vec<String>,
    /// Move no partition of these topics. It takes a * as well.
    #[arg(long = "exclude-topic", value_name = "NAME", value_delimiter = ',', value_parser = topic)]
    excluded: Vec<String>,
    /// Copy replicas only to these brokers.
    #[arg(long = "to", value_name = "ID", value_delimiter = ',', value_parser = broker_ids::parse)]
    pub targets: Vec<NodeId>,
    /// Write the plan to this file, for --plan.
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Write the plan to this file, for kafka-reassign-partitions.sh. That also works with Java's controllers.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["execute", "cancel"])]
    pub export: Option<PathBuf>,
    /// Use the plan that --save has written, instead of a new one. Fails if it is stale.
    #[arg(long, value_name = "FILE", conflicts_with = "save")]
    pub plan: Option<PathBuf>,
    /// Bytes per second that each broker may copy for the moves, such as 200MB, or none. Defaults to 50MB. Run the
    /// command again to change it.
    #[arg(long, value_name = "BYTES", value_parser = rate)]
    pub throttle: Option<Rate>,
    /// The address of a broker. The plan then has sizes and fits the disks, and the progress is in bytes.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = target::address)]
    pub bootstrap_server: Vec<(String, u16)>,
    /// The security settings for that broker, if they differ from those of --command-config.
    #[arg(long, value_name = "FILE", requires = "bootstrap_server")]
    pub broker_config: Option<PathBuf>,
    /// Fill no disk beyond this.
    #[arg(long, value_name = "PERCENT", default_value = "85", requires = "bootstrap_server", value_parser = percent)]
    pub max_disk_use: u8,
    #[command(flatten)]
    pub session: session::Arguments,
}

/// Bytes per second, or no limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Rate(pub Option<u64>);

impl Rebalance {
    pub(super) fn goal(&self) -> Goal {
        match (self.replication_factor, self.by) {
            (Some(factor), _) => Goal::ReplicationFactor(factor.into()),
            (None, Some(Measure::Size)) => Goal::RebalanceBySize,
            (None, Some(Measure::Count) | None) => Goal::Rebalance,
        }
    }
}

impl Arguments {
    pub fn command(&self, goal: Goal) -> Command {
        let excluded = self.excluded.iter().map(|it| format!("{EXCLUDED}{it}"));
        Command {
            goal,
            topics: self.topics.iter().cloned().chain(excluded).collect(),
            targets: self.targets.iter().copied().collect(),
        }
    }

    /// Returns the options that a saved plan does not contain, as they are typed.
    pub fn options_beside_plan(&self) -> String {
        let throttle = self
            .throttle
            .map(|Rate(bytes)| bytes.map_or(UNLIMITED.to_owned(), |it| it.to_string()));
        let has_sizes = !self.bootstrap_server.is_empty();
        let target = &self.session.target;
        let path = |file: &Option<PathBuf>| file.as_ref().map(|it| it.display().to_string());
        let addresses = |all: &[(String, u16)]| {
            (!all.is_empty()).then(|| joined(all.iter().map(|(host, port)| host_port(host, *port))))
        };
        // An --override is left out, because it may hold a password.
        let options = [
            (
                "bootstrap-controller",
                addresses(&target.remote.bootstrap_controller),
            ),
            ("command-config", path(&target.remote.command_config)),
            ("config", path(&target.config)),
            ("bootstrap-server", addresses(&self.bootstrap_server)),
            ("broker-config", path(&self.broker_config)),
            (
                "max-disk-use",
                has_sizes.then(|| self.max_disk_use.to_string()),
            ),
            ("throttle", throttle),
        ];
        let typed = |(name, value): (&str, Option<String>)| {
            Some(format!(" --{name} {}", shell_word(value?)))
        };
        options.into_iter().filter_map(typed).collect()
    }
}

fn topic(text: &str) -> Result<String, &'static str> {
    match text.starts_with(EXCLUDED) {
        true => Err("no topic begins with that sign. To leave one out, use --exclude-topic"),
        false => Ok(text.to_owned()),
    }
}

fn percent(text: &str) -> Result<u8, &'static str> {
    let number = text.trim_end_matches('%').trim().parse().ok();
    number
        .filter(|it| (1..=100).contains(it))
        .ok_or("expected a whole percentage from 1 to 100")
}

/// Parses the value of `--throttle`. A plain number is bytes, as in Kafka's tool.
fn rate(text: &str) -> Result<Rate, &'static str> {
    let text = text.trim().to_lowercase();
    if text == UNLIMITED {
        return Ok(Rate(None));
    }
    let text = text.trim_end_matches("/s").trim_end_matches('b');
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let units = [
        ("", 1.0),
        ("k", 1e3),
        ("m", 1e6),
        ("g", 1e9),
        ("ki", 1024.0),
        ("mi", 1_048_576.0),
        ("gi", 1_073_741_824.0),
    ];
    let factor = units.iter().find(|(name, _)| *name == unit);
    let bytes = number
        .trim()
        .parse::<f64>()
        .ok()
        .zip(factor)
        .map(|(number, (_, factor))| number * factor);
    match bytes {
        Some(bytes @ 1e3..1e15) => Ok(Rate(Some(bytes as u64))),
        _ => Err(
            "expected bytes per second, such as 200MB, and at least 1kB. For no limit, use none",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttle_is_bytes_or_has_a_unit() {
        for text in ["50000000", "50MB", "50 MB/s", "50m", "0.05GB"] {
            assert_eq!(rate(text), Ok(Rate(Some(50_000_000))), "{text}");
        }
        assert_eq!(rate("1MiB"), Ok(Rate(Some(1 << 20))));
        assert_eq!(rate("None"), Ok(Rate(None)));
        // 50 is probably meant as megabytes.
        for text in ["50", "0", "-1", "", "1e99", "NaN", "5 Mbit"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
