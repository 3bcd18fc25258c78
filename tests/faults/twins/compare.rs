//! Compares what the clients of two twins have felt, and what their controllers have done.

use std::fmt;

use kraftd::{
    chaos::day::{Counts, Felt, TopicFelt},
    status::table,
};

/// kraftd is worse if a figure exceeds Java's by a quarter, and by the margin below.
const TOLERATED_PART: u64 = 4;
/// Two sessions end up to a heartbeat and a check apart, and a follower may back off for a second.
const GAP_MARGIN_MS: u64 = 4_000;
/// With `acks=1`, each change of a leader may lose what its followers have not fetched.
const ACKS_1_MARGIN: u64 = 5;
/// The topic to which the group writes its offsets.
pub const GROUP: &str = "__consumer_offsets";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    WriteGap,
    Stalled,
    ReadGap,
    Lost,
    Offline,
}

/// A figure in which kraftd is worse than Java.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deficit {
    Topic(String, Measure),
    /// In the part of the day with this number.
    Elections(usize),
    Fencings(usize),
}

pub struct Twins {
    pub java: Felt,
    pub kraftd: Felt,
}

impl Measure {
    const ALL: [Measure; 5] = [
        Measure::WriteGap,
        Measure::Stalled,
        Measure::ReadGap,
        Measure::Lost,
        Measure::Offline,
    ];

    fn of(self, felt: &TopicFelt) -> u64 {
        match self {
            Measure::WriteGap => felt.write_gap.length_ms,
            Measure::Stalled => felt.stalled_ms,
            Measure::ReadGap => felt.read_gap.length_ms,
            Measure::Lost => felt.lost,
            Measure::Offline => felt.offline,
        }
    }

    /// Returns the highest figure of kraftd that is not worse than Java's.
    fn limit(self, topic: &str, java: u64) -> u64 {
        let more = java + java / TOLERATED_PART;
        match self {
            Measure::WriteGap | Measure::ReadGap => more + GAP_MARGIN_MS,
            // A day has two episodes.
            Measure::Stalled => more + 2 * GAP_MARGIN_MS,
            Measure::Lost if topic.contains("acks-1") => more + ACKS_1_MARGIN,
            Measure::Lost => more,
            Measure::Offline => java,
        }
    }

    fn text(self, felt: &TopicFelt) -> String {
        match self {
            Measure::WriteGap | Measure::Stalled | Measure::ReadGap => {
                format!("{:.1}", self.of(felt) as f64 / 1e3)
            }
            Measure::Lost | Measure::Offline => self.of(felt).to_string(),
        }
    }
}

impl Deficit {
    /// Returns how often it must show in a row. Under either controller, chance can add 10 s or more to a gap: a
    /// client's request goes to a host that has just vanished, or the client misses the moment between two crashes.
    pub fn attempts(&self) -> u32 {
        match self {
            Deficit::Topic(_, Measure::WriteGap | Measure::Stalled | Measure::ReadGap) => 4,
            Deficit::Topic(_, Measure::Lost | Measure::Offline)
            | Deficit::Elections(_)
            | Deficit::Fencings(_) => 2,
        }
    }
}

impl Twins {
    pub fn deficits(&self) -> Vec<Deficit> {
        let of_row = |(topic, java, kraftd): (String, TopicFelt, TopicFelt)| {
            Measure::ALL.into_iter().filter_map(move |measure| {
                let is_worse = measure.of(&kraftd) > measure.limit(&topic, measure.of(&java));
                is_worse.then(|| Deficit::Topic(topic.clone(), measure))
            })
        };
        let mut deficits = Vec::from_iter(self.rows().flat_map(of_row));
        for (part, (java, kraftd)) in (1..).zip(self.java.parts.iter().zip(&self.kraftd.parts)) {
            if kraftd.elections > java.elections {
                deficits.push(Deficit::Elections(part));
            }
            if kraftd.fenced_live_brokers > java.fenced_live_brokers {
                deficits.push(Deficit::Fencings(part));
            }
        }
        deficits
    }

    /// Returns the elections, the fenced live brokers and the lost messages, each as `Java / kraftd`.
    pub fn summary(&self) -> [String; 3] {
        let [java, kraftd] = [&self.java, &self.kraftd].map(|felt| {
            let by_part = |count: fn(&Counts) -> u64| {
                Vec::from_iter(felt.parts.iter().map(|it| count(it).to_string())).join("+")
            };
            let lost: u64 = felt.topics.values().map(|it| it.lost).sum();
            [
                by_part(|it| it.elections),
                by_part(|it| it.fenced_live_brokers),
                lost.to_string(),
            ]
        });
        [0, 1, 2].map(|it| format!("{} / {}", java[it], kraftd[it]))
    }

    /// Returns each topic with what Java's and kraftd's clients have felt. The commits of the group count as its
    /// writes.
    fn rows(&self) -> impl Iterator<Item = (String, TopicFelt, TopicFelt)> {
        let group = |felt: &Felt| TopicFelt {
            write_gap: felt.commit_gap,
            ..TopicFelt::default()
        };
        let topics = self.java.topics.iter();
        topics
            .map(|(name, java)| (name.clone(), java.clone(), self.kraftd.topics[name].clone()))
            .chain([(GROUP.to_owned(), group(&self.java), group(&self.kraftd))])
    }
}

impl fmt::Display for Twins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let titles = [
            "  Java / kraftd",
            "WRITE GAP (s)",
            "STALLED (s)",
            "READ GAP (s)",
            "LOST",
            "OFFLINE",
        ];
        let mut table = vec![titles.map(str::to_owned)];
        for (topic, java, kraftd) in self.rows() {
            let [write, stalled, read, lost, offline] =
                Measure::ALL.map(|it| match topic == GROUP && it != Measure::WriteGap {
                    true => String::new(),
                    false => format!("{} / {}", it.text(&java), it.text(&kraftd)),
                });
            table.push([format!("  {topic}"), write, stalled, read, lost, offline]);
        }
        f.write_str(&table::format(&table, None))?;
        let [elections, fenced, _] = self.summary();
        writeln!(f, "  elections {elections}, fenced live brokers {fenced}")
    }
}

impl fmt::Display for Deficit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (topic, measure) = match self {
            Deficit::Topic(topic, measure) => (topic, measure),
            Deficit::Elections(part) => return write!(f, "the elections of part {part}"),
            Deficit::Fencings(part) => return write!(f, "the fenced live brokers of part {part}"),
        };
        let what = match measure {
            Measure::WriteGap => "the write gap",
            Measure::Stalled => "the stalled time",
            Measure::ReadGap => "the read gap",
            Measure::Lost => "lost messages",
            Measure::Offline => "offline partitions",
        };
        write!(f, "{what} of {topic}")
    }
}

#[test]
fn only_figures_beyond_the_tolerance_are_deficits() {
    let felt = |(gap_ms, lost, offline)| {
        let mut topic = TopicFelt {
            lost,
            offline,
            ..TopicFelt::default()
        };
        topic.write_gap.length_ms = gap_ms;
        Felt {
            topics: [("acks-all".to_owned(), topic)].into(),
            ..Felt::default()
        }
    };
    let worse = |java, kraftd| {
        let twins = Twins {
            java: felt(java),
            kraftd: felt(kraftd),
        };
        twins.deficits()
    };
    assert_eq!(worse((8_000, 8, 1), (14_000, 10, 1)), []);
    assert_eq!(
        worse((8_000, 0, 0), (14_001, 1, 1)),
        [Measure::WriteGap, Measure::Lost, Measure::Offline]
            .map(|it| Deficit::Topic("acks-all".to_owned(), it))
    );
}

#[test]
fn one_more_election_or_fencing_in_any_part_is_a_deficit() {
    let [java, kraftd] = [[(0, 1), (3, 0)], [(1, 1), (1, 1)]].map(|parts| Felt {
        parts: parts
            .map(|(elections, fenced_live_brokers)| Counts {
                elections,
                fenced_live_brokers,
            })
            .into(),
        ..Felt::default()
    });
    let twins = Twins { java, kraftd };
    assert_eq!(
        twins.deficits(),
        [Deficit::Elections(1), Deficit::Fencings(2)]
    );
    assert_eq!(twins.summary(), ["0+3 / 1+1", "1+0 / 1+1", "0 / 0"]);
}
