//! The SCRAM credentials that a controller finds on its disk at a start. Until it knows which records are committed, it
//! lets other controllers authenticate with these: they could not elect a leader otherwise.

use kraftd_controller::Restored;
use kraftd_metadata::access::scram::Scram;
use kraftd_protocol::{
    Offset,
    record_batch::RecordBatch,
    records::{MetadataRecord, UserScramCredentialRecord},
};

#[derive(Debug)]
pub struct RestoredAccounts {
    scram: Scram,
    /// The end of the log at the start, or of the records with which a new cluster begins.
    end: Offset,
}

impl RestoredAccounts {
    /// Replays the credentials of the whole log, committed or not. `bootstrap` has the first records of a new cluster.
    pub fn of(restored: &Restored, bootstrap: &[MetadataRecord]) -> RestoredAccounts {
        let mut scram = match &restored.snapshot {
            Some(snapshot) => snapshot.state.scram.clone(),
            None => RestoredAccounts::of_new_cluster(bootstrap).scram,
        };
        let batches = restored.batches.iter().filter(|batch| !batch.is_control());
        // The controller reports records that it cannot read when it replays the log.
        let records = batches
            .flat_map(RecordBatch::each_metadata_record)
            .flatten();
        records.for_each(|(_, record)| replay(&mut scram, &record));
        RestoredAccounts {
            scram,
            end: restored.recovered.end.max(Offset(bootstrap.len() as i64)),
        }
    }

    /// Returns the credentials in the first records of a cluster.
    pub fn of_new_cluster(bootstrap: &[MetadataRecord]) -> RestoredAccounts {
        let mut scram = Scram::default();
        bootstrap
            .iter()
            .for_each(|record| replay(&mut scram, record));
        let end = Offset(bootstrap.len() as i64);
        RestoredAccounts { scram, end }
    }

    pub fn credential(&self, mechanism: i8, user: &str) -> Option<&UserScramCredentialRecord> {
        self.scram.get(mechanism, user)
    }

    /// Returns whether the state of the controller, which has all records below `stable_end`, has newer credentials.
    pub(crate) fn are_outdated(&self, stable_end: Offset) -> bool {
        stable_end > self.end
    }
}

fn replay(scram: &mut Scram, record: &MetadataRecord) {
    // Removing a credential fails if it is not there.
    let _removed = match record {
        MetadataRecord::UserScramCredential(record) => scram.replay(record),
        MetadataRecord::RemoveUserScramCredential(record) => scram.replay_remove(record),
        _ => Ok(()),
    };
}
