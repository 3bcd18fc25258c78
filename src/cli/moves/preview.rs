//! Shows a plan. Scripts read its JSON, so the serialized names must not change.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use kraftd::{
    failure::Outcome,
    metadata::{
        State,
        moves::{
            plan::{Plan, UnmovableReason, space::Usage},
            planned_move::Move,
        },
        topics::TopicIdPartition,
    },
    protocol::NodeId,
    status::text::span,
    words::{bytes, counted, escaped, joined},
};
use serde::Serialize;
use serde_json::json;

use crate::cli::output::{self, MAX_ROWS};

pub struct Preview<'a> {
    state: &'a State,
    plan: &'a Plan,
    has_sizes: bool,
    is_space_checked: bool,
    brokers: BTreeMap<NodeId, BrokerRow>,
    /// The partitions by the numbers of their replicas in each rack, the largest first.
    spreads: BTreeMap<Vec<usize>, Counts>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct BrokerRow {
    id: NodeId,
    rack: Option<String>,
    replicas: Counts,
    preferred_leaders: Counts,
    /// What it copies, what it deletes, and its free space. `None` unless the brokers were asked.
    incoming_bytes: Option<u64>,
    outgoing_bytes: Option<u64>,
    free_bytes: Option<u64>,
    /// The use of all its disks, and the most that one of them can reach during the moves.
    disk_percent: Option<Counts>,
    peak_disk_percent: Option<i64>,
}

#[derive(Default, Serialize)]
struct Counts {
    before: i64,
    after: i64,
}

#[derive(Serialize)]
struct MoveRow<'a> {
    topic: &'a str,
    partition: i32,
    from: &'a [NodeId],
    to: &'a [NodeId],
    bytes: Option<u64>,
}

impl<'a> Preview<'a> {
    pub fn new(state: &'a State, plan: &'a Plan, usage: Option<&Usage>) -> Preview<'a> {
        let mut preview = Preview {
            state,
            plan,
            has_sizes: usage.is_some() || plan.moves.iter().any(|it| it.bytes.is_some()),
            is_space_checked: usage.is_some(),
            brokers: BTreeMap::new(),
            spreads: BTreeMap::new(),
        };
        state
            .brokers
            .iter()
            .for_each(|(id, _)| _ = preview.broker(id));
        for (_, _, partition) in state.topics.by_name() {
            preview.count(partition.target(), 1, 1);
        }
        for it in &plan.moves {
            preview.count(it.from.iter().copied(), 0, -1);
            preview.count(it.to.iter().copied(), 0, 1);
            let add = |sum: &mut Option<u64>| {
                *sum = sum.map(|sum| sum.saturating_add(it.bytes.unwrap_or(0)))
            };
            it.new_brokers()
                .for_each(|id| add(&mut preview.broker(id).incoming_bytes));
            it.old_brokers()
                .for_each(|id| add(&mut preview.broker(id).outgoing_bytes));
        }
        if let Some(usage) = usage {
            preview.add_disks(usage);
        }
        preview
    }

    fn add_disks(&mut self, usage: &Usage) {
        for (id, room) in usage.rooms_after(&self.plan.moves) {
            let (row, used): (_, f64) = (
                self.broker(id),
                usage.disks[&id].iter().map(|it| it.used_bytes as f64).sum(),
            );
            let [gain, loss] =
                [row.incoming_bytes, row.outgoing_bytes].map(|it| it.unwrap_or(0) as f64);
            let [before, after] = [used, used + gain - loss]
                .map(|it| (100.0 * it / room.capacity()).round().max(0.0) as i64);
            row.free_bytes = Some((room.capacity() - used) as u64);
            row.disk_percent = Some(Counts { before, after });
            row.peak_disk_percent = Some(room.peak_percent().round() as i64);
        }
    }

    fn broker(&mut self, id: NodeId) -> &mut BrokerRow {
        self.brokers.entry(id).or_insert_with(|| BrokerRow {
            id,
            rack: self.state.brokers.get(id).and_then(|it| it.rack.clone()),
            incoming_bytes: self.has_sizes.then_some(0),
            outgoing_bytes: self.has_sizes.then_some(0),
            ..BrokerRow::default()
        })
    }

    fn count(&mut self, replicas: impl Iterator<Item = NodeId>, before: i64, after: i64) {
        let mut racks = Vec::new();
        for (place, id) in replicas.enumerate() {
            racks.extend(self.state.brokers.rack(id));
            let row = self.broker(id);
            row.replicas.add(before, after);
            if place == 0 {
                row.preferred_leaders.add(before, after);
            }
        }
        racks.sort_unstable();
        let mut spread = Vec::from_iter(racks.chunk_by(|a, b| a == b).map(<[_]>::len));
        spread.sort_unstable_by(|a, b| b.cmp(a));
        self.spreads.entry(spread).or_default().add(before, after);
    }

    fn topic(&self, key: TopicIdPartition) -> &'a str {
        self.state.topics.name(key.topic_id).map_or("", |name| name)
    }

    fn row(&self, it: &'a Move) -> MoveRow<'a> {
        let (topic, partition) = (self.topic(it.key), it.key.partition_id);
        MoveRow {
            topic,
            partition,
            from: &it.from,
            to: &it.to,
            bytes: it.bytes,
        }
    }

    pub fn print_json(&self) -> Outcome {
        let unmovable = |(key, reason): &(TopicIdPartition, UnmovableReason)| json!({"topic": self.topic(*key), "partition": key.partition_id, "reason": reason});
        let spread = |(each, partitions)| json!({"replicasInEach": each, "partitions": partitions});
        let head = json!({
            "brokers": Vec::from_iter(self.brokers.values()),
            "obstacles": Vec::from_iter(self.plan.obstacles.iter().map(unmovable)),
            "skipped": Vec::from_iter(self.plan.skipped.iter().map(unmovable)),
            "racks": Vec::from_iter(self.spreads.iter().map(spread)),
            "isSpaceChecked": self.is_space_checked,
        });
        output::print_json(head, "moves", self.plan.moves.iter().map(|it| self.row(it)))
    }

    pub fn write(&self, out: &mut dyn Write, throttle: Option<u64>) -> io::Result<()> {
        if !self.plan.obstacles.is_empty() {
            return self.write_hindered(out, &self.plan.obstacles);
        }
        self.write_moves(out)?;
        self.write_brokers(out)?;
        self.write_racks(out)?;
        if !self.plan.skipped.is_empty() {
            writeln!(
                out,
                "The plan skips {}:",
                counted(self.plan.skipped.len(), "partition")
            )?;
            self.write_hindered(out, &self.plan.skipped)?;
        }
        self.write_summary(out, throttle)
    }

    fn write_moves(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.plan.moves.is_empty() {
            return Ok(());
        }
        let mut table =
            vec![["TOPIC", "PARTITION", "FROM", "TO", self.with_sizes("SIZE")].map(str::to_owned)];
        for it in self.plan.moves.iter().take(MAX_ROWS).map(|it| self.row(it)) {
            table.push([
                it.topic.to_owned(),
                it.partition.to_string(),
                joined(it.from),
                joined(it.to),
                size(it.bytes),
            ]);
        }
        output::write_first_rows(out, &table, self.plan.moves.len())?;
        writeln!(out)
    }

    fn write_summary(&self, out: &mut dyn Write, throttle: Option<u64>) -> io::Result<()> {
        let moves = &self.plan.moves;
        if moves.is_empty() {
            return Ok(());
        }
        let copies = moves.iter().flat_map(Move::new_brokers).count();
        let dropped: usize = moves
            .iter()
            .map(|it| it.from.len().saturating_sub(it.to.len()))
            .sum();
        let reordered = moves.iter().filter(|it| it.only_reorders()).count();
        write!(out, "The plan copies {}", counted(copies, "replica"))?;
        let incoming = || self.brokers.values().filter_map(|it| it.incoming_bytes);
        if let Some(total) = incoming().reduce(u64::saturating_add) {
            write!(out, " ({})", bytes(total))?;
        }
        if dropped > 0 {
            write!(
                out,
                ", and deletes {} without a replacement",
                counted(dropped, "replica")
            )?;
        }
        if reordered > 0 {
            write!(
                out,
                ". It also gives a new preferred leader to {}",
                counted(reordered, "other partition")
            )?;
        }
        let Some(rate) = throttle else {
            return writeln!(out, ". There is no throttle.");
        };
        write!(out, ". The throttle is {}/s for each broker", bytes(rate))?;
        match incoming()
            .max()
            .map(|most| most / rate)
            .filter(|seconds| *seconds > 0)
        {
            Some(seconds) => writeln!(
                out,
                ", so it takes at least {}.",
                span((seconds as i64).saturating_mul(1000))
            ),
            None => writeln!(out, "."),
        }
    }

    fn write_brokers(&self, out: &mut dyn Write) -> io::Result<()> {
        let [incoming, outgoing] = ["COPIES", "DELETES"].map(|title| self.with_sizes(title));
        let [free, used, peak] = ["FREE", "DISK USE", "PEAK"]
            .map(|title| if self.is_space_checked { title } else { "" });
        let mut table = vec![
            [
                "BROKER",
                "RACK",
                "REPLICAS",
                "PREFERRED LEADERS",
                incoming,
                outgoing,
                free,
                used,
                peak,
            ]
            .map(str::to_owned),
        ];
        table.extend(self.brokers.values().map(|row| {
            [
                row.id.to_string(),
                row.rack.as_deref().map_or("-".to_owned(), escaped),
                row.replicas.cell(""),
                row.preferred_leaders.cell(""),
                size(row.incoming_bytes),
                size(row.outgoing_bytes),
                size(row.free_bytes),
                row.disk_percent
                    .as_ref()
                    .map_or(String::new(), |it| it.cell("%")),
                row.peak_disk_percent
                    .map_or(String::new(), |it| format!("{it}%")),
            ]
        }));
        writeln!(out, "{}", output::columns(&table))
    }

    fn write_racks(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.spreads.keys().all(Vec::is_empty) {
            return Ok(());
        }
        let mut table = vec![["RACKS", "REPLICAS IN EACH", "PARTITIONS"].map(str::to_owned)];
        let row = |(each, counts): (&Vec<usize>, &Counts)| {
            [each.len().to_string(), joined(each), counts.cell("")]
        };
        table.extend(self.spreads.iter().map(row));
        table[1..].sort();
        writeln!(out, "{}", output::columns(&table))
    }

    fn write_hindered(
        &self,
        out: &mut dyn Write,
        partitions: &[(TopicIdPartition, UnmovableReason)],
    ) -> io::Result<()> {
        let mut table = vec![["TOPIC", "PARTITION", "REPLICAS", "REASON"].map(str::to_owned)];
        for (key, reason) in partitions.iter().take(MAX_ROWS) {
            let replicas = self
                .state
                .topics
                .partition(*key)
                .map(|it| joined(it.target()));
            let reason = match reason {
                UnmovableReason::TooFewBrokers => "fewer brokers than replicas would remain",
                UnmovableReason::TooFewRacks => {
                    "its replicas would be in fewer racks, or more of them in one"
                }
                UnmovableReason::NoSpace => "no suitable broker has space for it",
                UnmovableReason::UnknownSize => "its leader has not reported its size",
                UnmovableReason::Offline => "it is offline",
                UnmovableReason::MinIsrAboveReplicationFactor => {
                    "min.insync.replicas is above its old or new replication factor, so a move would stop producers"
                }
            };
            table.push([
                self.topic(*key).to_owned(),
                key.partition_id.to_string(),
                replicas.unwrap_or_default(),
                reason.to_owned(),
            ]);
        }
        output::write_first_rows(out, &table, partitions.len())?;
        writeln!(out)
    }

    fn with_sizes(&self, title: &'static str) -> &'static str {
        if self.has_sizes { title } else { "" }
    }
}

impl Counts {
    fn add(&mut self, before: i64, after: i64) {
        self.before += before;
        self.after += after;
    }

    fn cell(&self, unit: &str) -> String {
        match self.before == self.after {
            true => format!("{}{unit}", self.before),
            false => format!("{}{unit} -> {}{unit}", self.before, self.after),
        }
    }
}

fn size(count: Option<u64>) -> String {
    count.map_or(String::new(), bytes)
}
