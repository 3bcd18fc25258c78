//! Writes a state as the records of a snapshot (`MetadataImage.write`).

use kraftd_protocol::records::MetadataRecord;

use super::state::State;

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
