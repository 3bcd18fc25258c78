//! The SCRAM credentials that a controller finds on its disk at a start. Until it has caught up, it lets other
//! controllers authenticate with these: they could not elect a leader otherwise.

use kraftd_controller::Restored;
use kraftd_metadata::access::scram::Scram;
use kraftd_protocol::{
    record_batch::RecordBatch,
    records::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord},
};

/// The credentials in a whole log, committed or not.
#[derive(Clone, Debug, Default)]
pub struct RestoredAccounts(pub(super) Scram);

impl RestoredAccounts {
    /// `bootstrap` has the first records of a new cluster.
    pub fn of(restored: &Restored, bootstrap: &[MetadataRecord]) -> RestoredAccounts {
        let mut accounts = match &restored.snapshot {
            Some(snapshot) => RestoredAccounts(snapshot.state.scram.clone()),
            None => RestoredAccounts::of_new_cluster(bootstrap),
        };
        restored
            .batches
            .iter()
            .for_each(|it| accounts.replay_batch(it));
        accounts
    }

    /// Returns the credentials in the first records of a cluster.
    pub fn of_new_cluster(bootstrap: &[MetadataRecord]) -> RestoredAccounts {
        let mut accounts = RestoredAccounts::default();
        bootstrap.iter().for_each(|it| accounts.replay(it));
        accounts
    }

    pub fn replay_batch(&mut self, batch: &RecordBatch) {
        let keys = [
            UserScramCredentialRecord::KEY,
            RemoveUserScramCredentialRecord::KEY,
        ];
        if !batch.is_control() && batch.record_keys().any(|key| keys.contains(&key)) {
            // The controller reports records that it cannot read when it replays the log.
            let records = batch.each_metadata_record().flatten();
            records.for_each(|(_, record)| self.replay(&record));
        }
    }

    fn replay(&mut self, record: &MetadataRecord) {
        // Removing a credential fails if it is not there.
        let _removed = match record {
            MetadataRecord::UserScramCredential(record) => self.0.replay(record),
            MetadataRecord::RemoveUserScramCredential(record) => self.0.replay_remove(record),
            _ => Ok(()),
        };
    }
}
