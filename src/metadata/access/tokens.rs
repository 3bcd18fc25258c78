//! Delegation tokens (`DelegationTokenControlManager`, `DelegationTokenImage`; metadata.version
//! 3.6-IV2 and later).

use imbl::OrdMap;
use kraftd_protocol::records::{
    DelegationTokenRecord, MetadataRecord, RemoveDelegationTokenRecord,
};

/// Every delegation token, by its id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tokens {
    by_id: OrdMap<String, DelegationTokenRecord>,
}

impl Tokens {
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn get(&self, token_id: &str) -> Option<&DelegationTokenRecord> {
        self.by_id.get(token_id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &DelegationTokenRecord> {
        self.by_id.values()
    }

    pub(crate) fn replay(&mut self, record: &DelegationTokenRecord) -> Result<(), String> {
        self.by_id.insert(record.token_id.clone(), record.clone());
        Ok(())
    }

    /// Removes a token. A missing token is not an error: Kafka's manager only logs these records.
    pub(crate) fn replay_remove(
        &mut self,
        record: &RemoveDelegationTokenRecord,
    ) -> Result<(), String> {
        self.by_id.remove(&record.token_id);
        Ok(())
    }

    /// Returns the records that recreate these tokens.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        self.by_id
            .clone()
            .into_iter()
            .map(|(_, token)| MetadataRecord::DelegationToken(token))
    }
}
