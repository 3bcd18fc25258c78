//! Moves the voters of a static quorum into the log (kraft.version 1, KIP-853).
//!
//! The log gets the directory ids with which the voters fetch. A voter that has lost records does not name its id, so
//! the quorum stays static until it has recovered. It also stays static while a voter is down, which may come back with
//! a loss. The caller must know that all voters support kraft.version 1.

use kraftd_base::time::Now;
use kraftd_protocol::{NodeId, Uuid, record_batch::RecordBatch};

use super::{KRAFT_VERSIONS, Voter, VoterSet};
use crate::{Raft, progress::Replica};

impl Raft {
    /// Returns the voters for the log, or the reason why this node cannot move them there now.
    pub fn voters_for_log(&self, now: Now) -> Result<VoterSet, String> {
        let leader = self.role.as_leader();
        let leader = leader.filter(|leader| leader.announced && self.has_static_voters());
        let leader = leader.ok_or("the voters are not static, or this node is not the leader")?;
        if self.voters().size() == 2 {
            return Err(
                "a quorum of two voters could not replace a voter that has lost records".to_owned(),
            );
        }

        // The log ties each voter to one directory. Only a recent Fetch shows which one has the voter's records.
        let is_there = |replica: &Replica| replica.has_kept_up(now, self.options.fetch_timeout_ms);
        let known = |id: NodeId| {
            let mut replicas = leader.progress.voters();
            let replica = replicas.find(|(other, replica)| *other == id && is_there(replica));
            let directory_id = replica.map(|(_, replica)| replica.directory_id);
            directory_id.filter(|id| *id != Uuid::ZERO)
        };

        let voters = self.voters().iter().map(|(id, voter)| {
            // The configuration has one endpoint of each voter. The others add theirs later (`join.rs`).
            if id == self.options.node_id {
                return Ok((id, self.own_voter()));
            }
            let directory_id = known(id).ok_or_else(|| {
                format!(
                    "voter {id} does not fetch from this leader, or has lost records and is still \
                     copying them"
                )
            })?;
            let voter = Voter {
                directory_id,
                endpoints: voter.endpoints.clone(),
                kraft_versions: KRAFT_VERSIONS,
            };
            Ok((id, voter))
        });
        let voters: Vec<(NodeId, Voter)> = voters.collect::<Result<_, String>>()?;
        Ok(VoterSet::of(voters))
    }

    /// Appends the voters to the log, which keeps them from now on.
    pub fn move_voters_into_log(&mut self, now: Now, voters: &VoterSet) {
        let records = voters.records(1);
        let (base, epoch) = (self.log.end, self.state.epoch);
        let batch = RecordBatch::of_control_records(base, epoch, now.wall_clock_ms, &records);
        tracing::info!(
            offset = base.0,
            "the voters are now stored in the log (kraft.version 1)"
        );
        self.append(now, batch.expect("a voter set has a fixed form"));
    }
}
