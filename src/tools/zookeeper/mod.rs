//! Moves a stopped cluster from ZooKeeper to kraftd. docs/ZOOKEEPER.md has the steps for operators.
//!
//! [`read()`] copies Kafka's znodes, and [`convert()`] turns them into metadata, which is written as a backup.
//! [`NewFiles`] has the configuration of the nodes, and [`prepare`] gives each node the backup. All of them report
//! their obstacles and warnings as [`Findings`].
//!
//! The offset of the backup is ZooKeeper's newest transaction, and each broker gets it as its first snapshot. So no
//! broker can follow a quorum that has an older import, or none.
//!
//! The import registers each broker without an incarnation id, and with a directory id that only `--prepare` writes
//! into `meta.properties`. Until the broker has registered with that id, its fetches get no records. Otherwise an
//! unprepared broker would set folders aside as soon as it read the metadata, and could lead with empty logs. If a
//! registration has no directory id, the controllers accept any directories.
//!
//! # Differences from Kafka's migration
//!
//! For the same ZooKeeper, the records equal those of Kafka 3.9's migration code, except for these:
//!
//! - No partition has a leader, because no broker runs.
//! - The brokers that have replicas are registered as fenced. In Kafka, brokers register before the migration.
//! - The id of an ACL follows from its content, so a repeated import gives the same file. Kafka's ids are random.
//! - A topic without an id gets one in the same way. Kafka fails.
//! - Unfinished moves and deletions are refused. Kafka carries the moves over, and drops the topics.
//! - A missing or unknown znode is refused. Kafka takes defaults, or ignores it.
//! - Other applications' znodes in `/config` are named, but not read. Kafka ignores them.

mod addresses;
mod connection;
mod convert;
mod deleted_records;
mod findings;
pub mod folders;
mod login;
mod new_files;
pub mod prepare;
mod read;
mod stamp;
mod tree;

pub use self::{
    convert::{Import, Options, convert},
    findings::{Findings, Kind},
    new_files::{NewFile, NewFiles, Running},
    read::read,
    tree::{Tree, Znode},
};
