//! Shows a plan. Scripts read its JSON, so the serialized names must not change.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use indicatif::DecimalBytes;
use kraftd::{
    client::sizes::Sizes,
    metadata::{
        State,
        moves::plan::{Move, Obstacle, Plan},
        topics::TopicIdPartition,
    },
    protocol::NodeId,
    status::text::{columns, span},
    words::{counted, escaped, joined},
};
use serde::Serialize;
use serde_json::json;

use crate::cli::output::{self, Done, MAX_ROWS};

pub struct Preview<'a> {
    state: &'a State,
    plan: &'a Plan,
    sizes: Option<&'a Sizes>,
    brokers: BTreeMap<NodeId, BrokerRow>,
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
    pub fn new(state: &'a State, plan: &'a Plan, sizes: Option<&'a Sizes>) -> Preview<'a> {
        let mut preview = Preview {
            state,
            plan,
            sizes,
            brokers: BTreeMap::new(),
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
            let Some(bytes) = preview.row(it).bytes else {
                continue;
            };
            let add = |sum: &mut Option<u64>| *sum = sum.map(|sum| sum.saturating_add(bytes));
            it.new_brokers()
                .for_each(|id| add(&mut preview.broker(id).incoming_bytes));
            let leaving = it.from.iter().filter(|id| !it.to.contains(id));
            leaving.for_each(|id| add(&mut preview.broker(*id).outgoing_bytes));
        }
        preview
    }

    fn broker(&mut self, id: NodeId) -> &mut BrokerRow {
        self.brokers.entry(id).or_insert_with(|| BrokerRow {
            id,
            rack: self.state.brokers.get(id).and_then(|it| it.rack.clone()),
            incoming_bytes: self.sizes.map(|_| 0),
            outgoing_bytes: self.sizes.map(|_| 0),
            free_bytes: self.sizes.and_then(|it| it.free.get(&id).copied()),
            ..BrokerRow::default()
        })
    }

    fn count(&mut self, replicas: impl Iterator<Item = NodeId>, before: i64, after: i64) {
        for (place, id) in replicas.enumerate() {
            let row = self.broker(id);
            let leaders = (place == 0).then_some(&mut row.preferred_leaders);
            for counts in leaders.into_iter().chain([&mut row.replicas]) {
                counts.before += before;
                counts.after += after;
            }
        }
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
            bytes: self.sizes.and_then(|sizes| sizes.of(topic, partition)),
        }
    }

    /// Says which broker has too little space, if one has.
    pub fn lack_of_space(&self) -> Option<String> {
        self.brokers.values().find_map(|row| {
            let (incoming, free) = (row.incoming_bytes?, row.free_bytes?);
            (incoming > free).then(|| {
                format!(
                    "Broker {} would copy {}, but has only {} free.",
                    row.id,
                    DecimalBytes(incoming),
                    DecimalBytes(free)
                )
            })
        })
    }

    pub fn print_json(&self) -> Done {
        let obstacle = |(key, obstacle): &(TopicIdPartition, Obstacle)| json!({"topic": self.topic(*key), "partition": key.partition_id, "reason": obstacle});
        let head = json!({
            "brokers": Vec::from_iter(self.brokers.values()),
            "obstacles": Vec::from_iter(self.plan.obstacles.iter().map(obstacle)),
        });
        output::print_json(head, "moves", self.plan.moves.iter().map(|it| self.row(it)))
    }

    pub fn write(&self, out: &mut dyn Write, throttle: Option<u64>) -> io::Result<()> {
        if !self.plan.obstacles.is_empty() {
            return self.write_obstacles(out);
        }
        if self.plan.moves.is_empty() {
            return self.write_brokers(out);
        }
        let mut table =
            vec![["TOPIC", "PARTITION", "FROM", "TO", self.with_sizes("SIZE")].map(str::to_owned)];
        for it in self.plan.moves.iter().take(MAX_ROWS).map(|it| self.row(it)) {
            table.push([
                it.topic.to_owned(),
                it.partition.to_string(),
                joined(it.from),
                joined(it.to),
                bytes(it.bytes),
            ]);
        }
        output::write_first_rows(out, &table, self.plan.moves.len())?;
        writeln!(out)?;
        self.write_brokers(out)?;
        let copies: usize = self
            .plan
            .moves
            .iter()
            .map(|it| it.new_brokers().count())
            .sum();
        let reordered = self
            .plan
            .moves
            .iter()
            .filter(|it| it.new_brokers().next().is_none())
            .count();
        write!(out, "The plan copies {}", counted(copies, "replica"))?;
        let incoming = || self.brokers.values().filter_map(|it| it.incoming_bytes);
        if let Some(total) = incoming().reduce(u64::saturating_add) {
            write!(out, " ({})", DecimalBytes(total))?;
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
        write!(
            out,
            ". The throttle is {}/s for each broker",
            DecimalBytes(rate)
        )?;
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
        let [incoming, outgoing, free] =
            ["COPIES", "DELETES", "FREE"].map(|title| self.with_sizes(title));
        let mut table = vec![
            [
                "BROKER",
                "RACK",
                "REPLICAS",
                "PREFERRED LEADERS",
                incoming,
                outgoing,
                free,
            ]
            .map(str::to_owned),
        ];
        let change = |Counts { before, after }: &Counts| match before == after {
            true => before.to_string(),
            false => format!("{before} -> {after}"),
        };
        table.extend(self.brokers.values().map(|row| {
            [
                row.id.to_string(),
                row.rack.as_deref().map_or("-".to_owned(), escaped),
                change(&row.replicas),
                change(&row.preferred_leaders),
                bytes(row.incoming_bytes),
                bytes(row.outgoing_bytes),
                bytes(row.free_bytes),
            ]
        }));
        writeln!(out, "{}", columns(&table))
    }

    fn write_obstacles(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = vec![["TOPIC", "PARTITION", "REPLICAS", "REASON"].map(str::to_owned)];
        for (key, obstacle) in self.plan.obstacles.iter().take(MAX_ROWS) {
            let replicas = self
                .state
                .topics
                .partition(*key)
                .map(|it| joined(it.target()));
            let reason = match obstacle {
                Obstacle::TooFewBrokers => "fewer brokers than replicas would remain",
                Obstacle::TooFewRacks => "its replicas would be in fewer racks",
                Obstacle::MinIsrAboveReplicationFactor => {
                    "min.insync.replicas is above its replication factor, so a move would stop producers"
                }
            };
            table.push([
                self.topic(*key).to_owned(),
                key.partition_id.to_string(),
                replicas.unwrap_or_default(),
                reason.to_owned(),
            ]);
        }
        output::write_first_rows(out, &table, self.plan.obstacles.len())?;
        writeln!(out)
    }

    fn with_sizes(&self, title: &'static str) -> &'static str {
        self.sizes.map_or("", |_| title)
    }
}

fn bytes(bytes: Option<u64>) -> String {
    bytes.map_or(String::new(), |it| DecimalBytes(it).to_string())
}
