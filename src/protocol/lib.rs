//! Encodes and decodes Kafka's protocol and records. Has no state and does no I/O.
//!
//! Reading order:
//! - [`wire`] and [`types`]: primitives
//! - [`schema`]: messages, each declared as a table of fields
//! - [`messages`]: one file for each API
//! - [`api`]: all of them as [`api::Request`] and [`api::Response`]
//! - [`quorum_answer`]: what the responses of the quorum APIs have in common
//! - [`records`] and [`record_batch`]: the content of the metadata log
//!
//! A message is declared once for all its versions: the range of versions, the first flexible one, and
//! one line for each field with its type, its default, and the versions that have it. This table
//! generates the struct, its default values, the encoder and the decoder. It also generates a
//! description, which tests/java compares with the schemas and serializers of four Kafka releases. A new
//! version of an API needs a line in its file in [`messages`]. A new API needs a file there, and a line
//! in [`api`]. A new record needs a table and a line in [`records`].

#![warn(unreachable_pub)]

pub mod api;
pub mod control_records;
pub mod error_code;
pub mod features;
pub mod frame;
pub mod header;
pub mod hosts;
pub mod ids;
pub mod json;
pub mod messages;
pub mod node_remarks;
pub mod own_tags;
pub mod program;
pub mod quorum_answer;
pub mod record_batch;
pub mod records;
pub mod schema;
pub mod types;
pub mod wire;

pub use error_code::ErrorCode;
pub use ids::{
    BrokerEpoch, Epoch, METADATA_TOPIC, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
};
