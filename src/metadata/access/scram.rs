//! SCRAM credentials (`ScramControlManager`, `ScramImage`; metadata.version 3.5-IV2 and later).

use imbl::OrdMap;
use kraftd_protocol::records::{
    MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};

/// Every credential, by mechanism (1 SCRAM-SHA-256, 2 SCRAM-SHA-512) and user.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scram {
    credentials: OrdMap<(i8, String), UserScramCredentialRecord>,
}

impl Scram {
    pub fn replay(&mut self, record: &UserScramCredentialRecord) -> Result<(), String> {
        let key = (record.mechanism, record.name.clone());
        self.credentials.insert(key, record.clone());
        Ok(())
    }

    pub fn replay_remove(
        &mut self,
        record: &RemoveUserScramCredentialRecord,
    ) -> Result<(), String> {
        let removed = self
            .credentials
            .remove(&(record.mechanism, record.name.clone()));
        removed.map(drop).ok_or_else(|| {
            format!(
                "user {} has no credential of mechanism {}",
                record.name, record.mechanism
            )
        })
    }

    pub(super) fn has(&self, mechanism: i8, user: &str) -> bool {
        self.get(mechanism, user).is_some()
    }

    pub fn get(&self, mechanism: i8, user: &str) -> Option<&UserScramCredentialRecord> {
        self.credentials.get(&(mechanism, user.to_owned()))
    }

    /// Returns the records that recreate these credentials.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let credentials = self.credentials.clone().into_iter();
        credentials.map(|(_, credential)| MetadataRecord::UserScramCredential(credential))
    }
}
