//! Moves a stopped cluster from ZooKeeper to kraftd. docs/ZOOKEEPER.md has the steps for operators.
//!
//! [`read()`] copies Kafka's znodes, and [`convert()`] turns them into metadata, which is written as a backup.
//! [`NewFiles`] has the configuration of the nodes, and [`prepare`] gives each node the backup. All of them report
//! their obstacles and warnings as [`Findings`].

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
