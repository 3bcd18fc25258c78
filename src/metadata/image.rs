//! Writes a state as the records of a snapshot (`MetadataImage.write`), and loads it from them.

use std::{mem, sync::Arc};

use kraftd_protocol::{
    Offset,
    records::{ConfigRecord, MetadataRecord},
};

use super::{
    access::acls::{self, Entry},
    state::{ReplayError, State},
};

impl State {
    /// Returns the records that recreate the [stable](State::stable) state from an empty one. They come in Kafka's
    /// order: metadata.version first, and every object before the records that refer to it.
    ///
    /// The iterator works on a clone of the state, so another thread can write the snapshot while this state changes.
    pub fn snapshot_records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let state = self.stable();
        let version = state
            .metadata_version()
            .unwrap_or(kraftd_protocol::features::MetadataVersion::MINIMUM);
        state
            .features
            .records()
            .chain(state.brokers.records(version))
            .chain(state.controllers.records())
            .chain(state.topics.records(version))
            .chain(state.configs.records())
            .chain(state.quotas.records())
            .chain(state.producer_ids.records())
            .chain(state.acls.records())
            .chain(state.scram.records())
            .chain(state.tokens.records())
    }
}

/// Builds a state from the records of a snapshot. The result is that of [`State::replay`], but consecutive ACLs, and
/// consecutive settings of one resource, are stored in one step.
#[derive(Debug, Default)]
pub struct StateLoader {
    state: State,
    acls: Vec<Entry>,
    settings: Vec<ConfigRecord>,
}

impl StateLoader {
    /// See [`State::postpone_indexes`].
    pub fn postpone_indexes(&mut self) {
        self.state.postpone_indexes();
    }

    pub fn add(&mut self, offset: Offset, record: MetadataRecord) -> Result<(), ReplayError> {
        match record {
            MetadataRecord::AccessControlEntry(record) => {
                let id = record.id;
                self.acls.push((Arc::new(acls::entry(record)), id));
            }
            MetadataRecord::Config(record) => {
                let is_of_other = |it: &ConfigRecord| {
                    it.resource_type != record.resource_type
                        || it.resource_name != record.resource_name
                };
                if self.settings.last().is_some_and(is_of_other) {
                    self.store_settings();
                }
                self.settings.push(record);
            }
            other => {
                self.store();
                self.state.replay(offset, &other)?;
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> State {
        self.store();
        self.state
    }

    fn store(&mut self) {
        self.store_settings();
        if !self.acls.is_empty() {
            self.state.acls.load(mem::take(&mut self.acls));
        }
    }

    fn store_settings(&mut self) {
        self.state.replay_settings(&self.settings);
        self.settings.clear();
    }
}
