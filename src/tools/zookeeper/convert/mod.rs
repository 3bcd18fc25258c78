//! Turns Kafka's znodes into metadata (`ZkMigrationClient` of Kafka 3.9).
//!
//! The conversion is pure, so equal znodes give an equal file, including the ids that ZooKeeper lacks. Each step takes
//! the znodes that it understands out of the tree. Any that is left with data is an obstacle.

mod access;
mod password;
mod settings;
mod topics;

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use kraftd_base::words::escaped;
use kraftd_controller::LoadedSnapshot;
use kraftd_metadata::{State, activation::feature_records};
use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
    features::{METADATA_VERSION, MetadataVersion},
    records::{BrokerFeature, MetadataRecord, ProducerIdsRecord, RegisterBrokerRecord},
};
use kraftd_security::Secret;
use serde::{Deserialize, de::DeserializeOwned};

use super::{Findings, Kind, Tree, Znode, tree::is_of_other_application};

/// Kafka's own migration ends at this version, too. Brokers of Kafka 3.9 and 4 support it.
const VERSION: MetadataVersion = MetadataVersion::V3_9_IV0;
/// Far more than a partition with a thousand replicas needs.
const MAX_RECORD_BYTES: usize = 1 << 20;

#[derive(Default)]
pub struct Options {
    /// The values of `password.encoder.secret` that the brokers may have.
    pub secrets: Vec<Secret>,
    /// Whether the brokers will run Kafka 3.9.
    pub keeps_kafka_3: bool,
}

/// The result of a conversion. It is incomplete if the findings have an obstacle.
#[derive(Default)]
pub struct Import {
    pub cluster_id: String,
    /// Its offset is ZooKeeper's newest transaction. So of two imports, the later one is the longer log.
    pub content: LoadedSnapshot,
    pub running_brokers: BTreeSet<NodeId>,
    /// What each of them advertises, as `NAME://HOST:PORT`.
    pub endpoints: BTreeMap<NodeId, Vec<String>>,
    /// The number of records of each type.
    pub counts: BTreeMap<&'static str, usize>,
    pub findings: Findings,
}

pub fn convert(tree: Tree, options: &Options) -> Import {
    let mut import = Import::default();
    import.content.last_contained_log_timestamp = tree.changed_ms;
    import.content.id = OffsetAndEpoch {
        offset: Offset(tree.zxid.max(1)),
        epoch: Epoch(1),
    };
    import.content.state.postpone_indexes();
    let mut converter = Converter {
        tree,
        options,
        import,
    };
    for record in feature_records([(METADATA_VERSION, VERSION.0)]) {
        converter
            .write(record)
            .expect("an empty state takes any version");
    }
    converter.cluster();
    let brokers = converter.topics();
    converter.register(brokers);
    converter.settings();
    converter.quotas_and_users();
    converter.acls();
    converter.tokens();
    converter.producer_ids();
    let Converter {
        tree, mut import, ..
    } = converter;
    for (path, znode) in &tree.znodes {
        if is_of_other_application(path) {
            import.findings.add(Kind::OtherApplications, escaped(path));
        } else if !znode.data.is_empty() {
            import.findings.add(Kind::Unknown, escaped(path));
        }
    }
    import
}

/// Why a znode cannot be converted. It shows no value of a setting.
type Flaw = String;

struct Converter<'a> {
    tree: Tree,
    options: &'a Options,
    import: Import,
}

impl Converter<'_> {
    fn cluster(&mut self) {
        #[derive(Deserialize)]
        struct ClusterId {
            id: String,
        }
        #[derive(Deserialize)]
        struct Registration {
            endpoints: Vec<String>,
        }
        self.require("/cluster/id", |this, znode| {
            let ClusterId { id } = json(znode)?;
            let is_plain = !id.is_empty() && id.bytes().all(|it| it.is_ascii_graphic());
            this.import.cluster_id = is_plain.then_some(id).ok_or("the id is not one word")?;
            Ok(())
        });
        for name in self.tree.children("/brokers/ids") {
            self.take(&format!("/brokers/ids/{name}"), |this, znode| {
                let id = broker_id(&name)?;
                this.import.running_brokers.insert(id);
                let endpoints = json(znode).map(|it: Registration| it.endpoints);
                this.import
                    .endpoints
                    .insert(id, endpoints.unwrap_or_default());
                Ok(())
            });
        }
        // Kafka's tool for the ACLs of znodes creates an empty one.
        let migration = self.tree.znodes.remove("/migration").unwrap_or_default();
        match String::from_utf8_lossy(&migration.data).trim() {
            "" => {}
            text if text.contains("\"kraft_controller_id\"") => {
                self.find(Kind::Migration, "/migration")
            }
            _ => self.find(Kind::OtherApplications, "/migration"),
        }
        for group in self.tree.children("/consumers") {
            self.find(Kind::OldConsumers, escaped(&group));
        }
    }

    /// Registers the brokers as fenced. The controller would take the disks of a broker that it does not know for new
    /// ones. Each has a directory id that only a preparation with this import writes, and is refused without it.
    fn register(&mut self, brokers: BTreeSet<NodeId>) {
        let number = self.import.content.id.offset;
        for broker_id in brokers {
            let record = RegisterBrokerRecord {
                broker_id,
                incarnation_id: Uuid::ZERO,
                features: vec![BrokerFeature {
                    name: METADATA_VERSION.to_owned(),
                    min_supported_version: VERSION.0,
                    max_supported_version: VERSION.0,
                    ..Default::default()
                }],
                rack: None,
                log_dirs: vec![self.derived_id(&format!("broker {broker_id} of import {number}"))],
                ..Default::default()
            };
            self.write(record).expect("each broker is new");
        }
    }

    fn producer_ids(&mut self) {
        #[derive(Deserialize)]
        struct Block {
            version: u32,
            broker: i32,
            block_end: String,
        }
        self.require("/latest_producer_id_block", |this, znode| {
            // It is empty until a broker needs ids.
            if znode.data.is_empty() {
                return Ok(());
            }
            let block: Block = json(znode)?;
            check_version(block.version, 1)?;
            let end = block.block_end.parse::<i64>().ok();
            let next = end.and_then(|it| it.checked_add(1)).filter(|it| *it > 0);
            this.write(ProducerIdsRecord {
                broker_id: NodeId(block.broker),
                next_producer_id: next.ok_or("block_end is not a producer id")?,
                ..Default::default()
            })
        });
    }

    /// Takes a znode out of the tree, and converts it. Returns whether it exists.
    fn take(
        &mut self,
        path: &str,
        convert: impl FnOnce(&mut Self, &Znode) -> Result<(), Flaw>,
    ) -> bool {
        let Some(znode) = self.tree.znodes.remove(path) else {
            return false;
        };
        if let Err(flaw) = convert(self, &znode) {
            self.find(
                Kind::Broken,
                format!("{}: {}", escaped(path), flaw.escape_debug()),
            );
        }
        true
    }

    fn require(&mut self, path: &str, convert: impl FnOnce(&mut Self, &Znode) -> Result<(), Flaw>) {
        if !self.take(path, convert) {
            self.find(Kind::Missing, path);
        }
    }

    /// Adds a record, unless a node could not read or replay it.
    fn write(&mut self, record: impl Into<MetadataRecord>) -> Result<(), Flaw> {
        let record = record.into();
        let state: &mut State = &mut self.import.content.state;
        let encoded = record.encode(state.record_version(&record));
        if !encoded.is_ok_and(|it| it.len() <= MAX_RECORD_BYTES) {
            return Err(
                "it is too large for KRaft, in which a name or value has at most 32,767 bytes"
                    .to_owned(),
            );
        }
        state.replay(Offset(0), &record).map_err(|it| it.reason)?;
        *self.import.counts.entry(record.name()).or_default() += 1;
        Ok(())
    }

    fn find(&mut self, kind: Kind, subject: impl Into<String>) {
        self.import.findings.add(kind, subject);
    }

    /// Returns an id that depends only on the cluster and on `seed`.
    fn derived_id(&self, seed: &str) -> Uuid {
        let mut input = format!("{} {seed}", self.import.cluster_id);
        Uuid::random(|bytes| {
            input.push(' ');
            bytes.copy_from_slice(&digest(&SHA256, input.as_bytes()).as_ref()[..16]);
        })
    }
}

fn json<T: DeserializeOwned>(znode: &Znode) -> Result<T, Flaw> {
    const MAX_CHARS: usize = 200;
    if znode.data.is_empty() {
        return Err("it is empty".to_owned());
    }
    serde_json::from_slice(&znode.data)
        .map_err(|error| error.to_string().chars().take(MAX_CHARS).collect())
}

fn check_version(version: u32, newest: u32) -> Result<(), Flaw> {
    match (1..=newest).contains(&version) {
        true => Ok(()),
        false => Err(format!("it has the unknown version {version}")),
    }
}

fn broker_id(name: &str) -> Result<NodeId, Flaw> {
    let id = name.parse().ok().and_then(|it| NodeId(it).known());
    id.ok_or_else(|| "its name is not the id of a broker".to_owned())
}
