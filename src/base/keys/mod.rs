//! Tables of Kafka's configuration keys: those of `server.properties`, and those that can be set for
//! topics, groups and client metrics in the metadata log.

pub mod broker_key_table;
pub mod broker_keys;
pub mod config_defs;
pub mod kafka_3;
pub mod own_keys;
