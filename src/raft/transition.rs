//! Transitions between roles. No other code changes the epoch, the vote or the role.
//!
//! # Why a restart breaks no promise
//!
//! The epoch, the vote and the known leader form the [`QuorumState`]. [`Raft::transition`] checks three rules for it,
//! on which [`super::vote`] and [`super::fetch`] rely:
//!
//! 1. *The epoch never decreases.* Otherwise a voter could help a deposed leader to commit.
//! 2. *Within an epoch, a vote never changes.* Otherwise two candidates could each count it.
//! 3. *Within an epoch, the leader never changes.* So an epoch and an offset identify a record.
//!
//! A transition queues the save of a new epoch or vote before any message that depends on it. The caller performs no
//! later effect until that save is durable. So no other node has seen a state that a crash can take back.
//!
//! A leader that restarts does not lead its epoch again ([`Raft::begin`]). It may have sent records that were not on
//! its own disk yet, and would write different ones at the same offsets.

use kraftd_base::time::Now;
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, ReplicaKey,
    control_records::{ControlRecord, LeaderChangeMessage, LeaderChangeVoter},
    record_batch::RecordBatch,
};

use super::{
    DiskJob, Effect, Raft,
    progress::Progress,
    role::{
        Ballots, Candidate, Follower, Leader, LeaderEnd, LeaderLoss, Prospective, Resigned, Role,
        Unattached,
    },
    voters::default_refusal,
};
use crate::stored::{QuorumState, Standing};

/// A voter that starts without a leader asks for pre-votes after the election timeout divided by this.
const FIRST_ELECTION_DIVISOR: u64 = 20;

impl Raft {
    /// Puts a restored voter into its first role (`QuorumState.initialize`).
    pub(super) fn begin(&mut self, now: Now, state: QuorumState, saved: QuorumState) {
        let own = self.options.node_id;
        match state.leader {
            // A leader does not lead its epoch again after a restart, and an epoch has no second leader.
            Some(leader) if leader == own => {
                self.state = state;
                // An epoch that it has led alone is not that of the other voters.
                let unacked = self
                    .others()
                    .into_iter()
                    .filter(|_| !self.has_run_alone())
                    .collect();
                self.role = Role::Resigned(Resigned {
                    election_at: self.election_deadline(now),
                    unacked,
                    successors: Progress::new(self.voters(), self.own_key(), now).successors(),
                    has_restarted: true,
                });
            }
            Some(leader) => {
                self.become_follower(
                    now,
                    state.epoch,
                    leader,
                    "it followed this leader before the restart",
                );
            }
            // Ask for pre-votes soon. They do not disturb a leader, and find it if there is one.
            None => {
                let election_at = now
                    .time
                    .plus_ms(self.options.election_timeout_ms / FIRST_ELECTION_DIVISOR);
                self.role = Role::Unattached(Unattached { election_at });
            }
        }

        // The transition above may have queued a save of the restored state. Save it only if it differs from
        // the disk.
        self.effects.retain(|effect| {
            !matches!(
                effect,
                Effect::Disk(DiskJob::SaveQuorumState(_) | DiskJob::NoteLeader(_))
            )
        });
        if self.state != saved {
            let save = DiskJob::SaveQuorumState(self.state.clone());
            self.effects.push_front(Effect::Disk(save));
        }

        if self.voters().size() == 0 && self.log.end > Offset(0) {
            tracing::warn!(
                "neither the log nor the configuration names the voters, so this node cannot take part in elections. If the \
                 quorum has kraft.version 0, set controller.quorum.voters again"
            );
        }

        // These may change what the node knows of its quorum, so they come before any election.
        self.begin_own_history_if_alone();
        self.give_up_founding_if_late();
        self.begin_to_look_for_original(now);

        // After a loss, the log may lack newer voters than those that were saved.
        let only_voter = self.is_only_voter() && self.state.voters.len() <= 1;
        let only_voter = only_voter && !self.has_given_up_founding();
        if let (true, Some(why)) = (only_voter, self.amnesia()) {
            self.fail(format!(
                "this is the only voter, and it has lost records: {why}. Keep its directory, and \
                 run `kraftd recover FILE` with copies of the brokers' logs or a backup"
            ));
        } else if self.looks_for_older_quorum() {
            self.postpone_election(now.time.plus_ms(self.options.election_timeout_ms));
        } else if only_voter && self.state.leader != Some(own) {
            // A former leader stays resigned until its first step. It could not return from a round of pre-votes.
            self.become_prospective(now, "it is the only voter");
        }

        // The records before the start exist only in a snapshot. Without one, the metadata would be incomplete.
        if self.log.start.offset > Offset(0) && self.latest_snapshot().is_none() {
            let start = self.log.start.offset;
            self.fail(format!(
                "the log starts at offset {start}, but there is no snapshot to start from"
            ));
        }
    }

    /// Moves to `epoch`, or stays in it, without a known leader.
    ///
    /// A voter that waits for its election timeout keeps waiting and does not restart the timeout
    /// (`QuorumState.transitionToUnattached`). Otherwise voters that cannot win could keep opening epochs, and
    /// so keep the one that can win from ever standing for election.
    pub(super) fn become_unattached(&mut self, now: Now, epoch: Epoch, why: &str) {
        let waits_until = match &self.role {
            Role::Unattached(unattached) => Some(unattached.election_at),
            Role::Candidate(candidate) => Some(candidate.election_at),
            Role::Resigned(resigned) => Some(resigned.election_at),
            Role::Prospective(prospective) if !prospective.ballots.lost() => {
                Some(prospective.election_at)
            }
            Role::Prospective(_) | Role::Leader(_) | Role::Follower(_) => None,
        };
        let election_at = waits_until.unwrap_or_else(|| self.election_deadline(now));
        let role = Role::Unattached(Unattached { election_at });
        self.transition(self.state_in(epoch), role, why);
    }

    /// Votes for `candidate` in the current epoch. The voter must be unattached or prospective.
    pub(super) fn give_vote(&mut self, now: Now, candidate: ReplicaKey) {
        let state = QuorumState {
            voted: Some(candidate),
            standing: self.standing_after_election(),
            ..self.state.clone()
        };
        let election_at = self.election_deadline(now);
        let role = match self.role.clone() {
            Role::Prospective(prospective) => Role::Prospective(prospective),
            Role::Unattached(_) => Role::Unattached(Unattached { election_at }),
            bound @ (Role::Candidate(_)
            | Role::Leader(_)
            | Role::Follower(_)
            | Role::Resigned(_)) => {
                panic!("a {} cannot grant a vote", bound.name())
            }
        };
        self.transition(state, role, "it granted its vote");
    }

    /// Starts a round of pre-votes. The quorum state stays as it is.
    pub(super) fn become_prospective(&mut self, now: Now, why: &str) {
        assert!(self.may_elect(), "this node must not start an election");
        let (lost, download) = match &self.role {
            Role::Follower(it) => (it.lost.map(LeaderLoss::after_role_change), it.download),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => (None, None),
            Role::Leader(_) | Role::Resigned(_) => (None, None),
        };
        let is_silent = self.is_leader_silent(now);
        let role = Role::Prospective(Prospective {
            ballots: self.new_ballots(),
            election_at: self.election_deadline(now),
            yield_until: self.await_all_pre_votes_until(now),
            lost,
            download,
            checks_leader: lost == Some(LeaderLoss::Disconnected) && !is_silent,
            rivals: Default::default(),
            strangers: Default::default(),
        });
        self.transition(self.state.clone(), role, why);
    }

    /// Starts an election: opens a new epoch and votes for itself in it.
    pub(super) fn become_candidate(&mut self, now: Now, why: &str) {
        assert!(self.may_elect(), "this node must not start an election");
        let Some(next) = self.next_epoch() else {
            return;
        };
        let state = QuorumState {
            voted: Some(self.own_key()),
            ..self.state_in(next)
        };
        let role = Role::Candidate(Candidate {
            ballots: self.new_ballots(),
            election_at: self.election_deadline(now).plus_ms(self.patience_ms()),
        });
        self.transition(state, role, why);
    }

    fn new_ballots(&self) -> Ballots {
        let own = self.is_voter().then_some(self.options.node_id);
        Ballots::new(own, self.voters().size())
    }

    /// Follows `leader`, which was elected in `epoch`.
    pub(super) fn become_follower(&mut self, now: Now, epoch: Epoch, leader: NodeId, why: &str) {
        assert_ne!(
            leader, self.options.node_id,
            "a node does not follow itself"
        );

        // After a failed pre-vote, a voter follows its old leader again without having heard from it. So keep `lost`,
        // the download and `leader_heard_at`.
        let (lost, download) = match &self.role {
            Role::Prospective(it) if self.state.leader == Some(leader) => {
                (it.lost, it.download.filter(|_| epoch == self.state.epoch))
            }
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => (None, None),
            Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => (None, None),
        };
        if self.leader() != Some((leader, epoch)) {
            self.leader_heard_at = now.time;
        }

        let state = QuorumState {
            leader: Some(leader),
            standing: self.standing_after_finding_leader(epoch),
            ..self.state_in(epoch)
        };
        let role = Role::Follower(Follower {
            leader_times_out_at: now.time.plus_ms(self.options.fetch_timeout_ms),
            early_election_at: None,
            leader_has_answered: false,
            lost,
            told_high_watermark: Offset::NONE,
            leader_has_our_log: false,
            leader_end: LeaderEnd::Unknown,
            download,
            membership_requested_at: now.time,
            next_membership_request_at: now.time.plus_ms(self.options.fetch_timeout_ms),
            told_kraft_versions: None,
        });
        self.transition(state, role, why);
    }

    /// Becomes the leader after a won election. Appends the LeaderChange record: once it is committed, so are
    /// all records that earlier leaders left uncommitted.
    pub(super) fn become_leader(&mut self, now: Now, granting: Vec<NodeId>) {
        // The role begins without the progress of any voter, because logs may have been truncated since the last epoch.
        let own = self.options.node_id;
        self.failures = Default::default();
        let state = QuorumState {
            leader: Some(own),
            standing: self.standing_after_election(),
            ..self.state.clone()
        };
        let role = Role::Leader(Box::new(Leader {
            epoch_start: self.log.end,
            progress: Progress::new(self.voters(), self.own_key(), now),
            announced: false,
            last_disk_progress: now.time,
            disk_kept_up_at: now.time,
            last_begin_ack: Default::default(),
            change: None,
            next_voters: None,
            new_addresses: Default::default(),
            snapshot_floors: Default::default(),
            withheld_from: Default::default(),
            fetchers: Default::default(),
        }));
        self.transition(state, role, "a majority voted for it");

        // Earlier records are committed only when a majority has a record of this epoch (Raft, section 5.4.2). So write
        // one at once.
        let voter = |voter_id| LeaderChangeVoter {
            voter_id,
            ..Default::default()
        };
        let record = ControlRecord::LeaderChange(LeaderChangeMessage {
            leader_id: own,
            voters: self.voters().ids().map(voter).collect(),
            granting_voters: granting.into_iter().map(voter).collect(),
            ..Default::default()
        });
        let mut records = vec![record];
        records.extend(self.first_voter_records());
        let batch = RecordBatch::of_control_records(
            self.log.end,
            self.state.epoch,
            now.wall_clock_ms,
            &records,
        );
        self.append(now, batch.expect("a LeaderChange record has a fixed form"));
    }

    /// Returns the voters for the first batch of a new leader of a dynamic quorum, if the log does not have them yet,
    /// or if they have an old endpoint of this node (`LeaderState.appendStartOfEpochControlRecords`).
    fn first_voter_records(&self) -> Vec<ControlRecord> {
        if self.kraft_version() == 0 {
            return Vec::new();
        }
        let own = self.options.node_id;
        let is_first = self.history.newest_offset().known().is_none();
        let (endpoints, listener_name) = (
            self.own_voter().endpoints,
            &self.options.advertised.listener_name,
        );
        let is_refused = self
            .voters()
            .refuses_address(own, &endpoints, listener_name)
            && !self.is_only_voter();
        let updates = self.is_outdated_voter() && self.kept_endpoint().is_none() && !is_refused;
        if !is_first && !updates {
            return Vec::new();
        }
        let voters = match updates {
            true => self.voters().with(own, self.own_voter()),
            false => self.voters().clone(),
        };
        voters.records(self.kraft_version()).into()
    }

    /// Stops leading, if this node is the leader. The other voters are then asked to elect a new leader at once.
    pub(super) fn become_resigned(&mut self, now: Now, why: &str) {
        let Role::Leader(leader) = &self.role else {
            return;
        };
        let successors = leader.progress.successors();
        let role = Role::Resigned(Resigned {
            election_at: self.election_deadline(now),
            unacked: self.others().into_iter().collect(),
            successors,
            has_restarted: false,
        });
        self.transition(self.state.clone(), role, why);
    }

    /// Changes the standing, because this voter has found that it lost records, or has recovered them. The
    /// epoch, the vote and the role stay as they are.
    pub(super) fn set_standing(&mut self, standing: Standing) {
        self.tell_standing(&standing);
        self.state.standing = standing;
        self.save_state();
    }

    /// Logs when this voter becomes amnesiac, and why.
    fn tell_standing(&self, new: &Standing) {
        if let Some(why) = new.loss()
            && *new != self.state.standing
        {
            tracing::info!(
                why,
                "this voter does not vote until it has caught up with the quorum"
            );
        }
    }

    /// Returns the quorum state for `epoch`: the present one for the current epoch, and one without vote and
    /// leader for a later epoch.
    fn state_in(&self, epoch: Epoch) -> QuorumState {
        match epoch == self.state.epoch {
            true => self.state.clone(),
            false => QuorumState {
                epoch,
                voted: None,
                leader: None,
                ..self.state.clone()
            },
        }
    }

    pub(super) fn transition(&mut self, state: QuorumState, role: Role, why: &str) {
        let was_leader = matches!(self.role, Role::Leader(_));
        self.assert_legal(&state, &role);
        // The new voters may still be committed, but this node will not learn it in time.
        self.finish_change(Err(default_refusal(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
        tracing::info!(
            epoch = state.epoch.0,
            leader = state.leader.unwrap_or(NodeId::NONE).0,
            end_offset = self.log.end.0,
            why,
            "Completed transition to {} from {}",
            role.state_name(),
            self.role.state_name()
        );
        self.tell_standing(&state.standing);
        self.change_state(state);
        self.role = role;
        self.requests.forget();
        let leader = self.state.leader.filter(|id| *id != self.options.node_id);
        self.tell_leader(leader);
        if was_leader {
            self.refuse_parked_fetches();
        }
    }

    /// Replaces the quorum state, and saves it.
    ///
    /// A voter that has saved its vote need not wait until the winner's id is durable, too. If a crash takes that id
    /// away, the saved vote still keeps the voter from electing another node in this epoch. And the winner cannot lead
    /// the epoch a second time, because each candidacy opens a new one.
    fn change_state(&mut self, state: QuorumState) {
        if state == self.state {
            return;
        }
        self.state.leader = state.leader;
        if state == self.state && state.voted.is_some() {
            self.effects
                .push_back(Effect::Disk(DiskJob::NoteLeader(state)));
        } else {
            self.state = state;
            self.save_state();
        }
    }

    /// Reports the leader to the caller if it has changed.
    pub(super) fn tell_leader(&mut self, leader: Option<NodeId>) {
        let epoch = self.state.epoch;
        if self.told_leader != (leader, epoch) {
            self.told_leader = (leader, epoch);
            self.effects
                .push_back(Effect::LeaderChanged { leader, epoch });
        }
    }

    fn assert_legal(&self, state: &QuorumState, role: &Role) {
        let (from, to) = (self.role.name(), role.name());
        assert!(state.epoch >= self.state.epoch, "epochs never go back");

        // A node opens an epoch as a candidate, or learns of it from a peer. It never enters one as its leader.
        if state.epoch > self.state.epoch {
            let learned = matches!(
                role,
                Role::Unattached(_) | Role::Follower(_) | Role::Candidate(_)
            );
            assert!(learned, "from {from} to {to} with a new epoch");
            return;
        }

        // A second vote could give a second candidate a majority.
        let vote_kept = self.state.voted.is_none() || state.voted == self.state.voted;
        assert!(vote_kept, "a vote is given once in an epoch");
        let leader_kept = self.state.leader.is_none() || state.leader == self.state.leader;
        assert!(leader_kept, "an epoch has one leader");

        // All pairs are listed, so a new role does not compile without a decision.
        let legal = match (&self.role, role) {
            (
                Role::Unattached(_),
                Role::Unattached(_) | Role::Prospective(_) | Role::Follower(_),
            ) => true,
            (
                Role::Prospective(_),
                Role::Unattached(_) | Role::Prospective(_) | Role::Follower(_),
            ) => true,
            (Role::Candidate(_), Role::Prospective(_) | Role::Follower(_) | Role::Leader(_)) => {
                true
            }
            (Role::Follower(_), Role::Prospective(_)) => true,
            (Role::Leader(_), Role::Resigned(_)) => true,
            // The only voter of a quorum stands for election again right after it resigned.
            (Role::Resigned(_), Role::Prospective(_)) => self.is_only_voter(),
            (Role::Unattached(_), Role::Candidate(_) | Role::Leader(_) | Role::Resigned(_)) => {
                false
            }
            (Role::Prospective(_), Role::Candidate(_) | Role::Leader(_) | Role::Resigned(_)) => {
                false
            }
            (Role::Candidate(_), Role::Unattached(_) | Role::Candidate(_) | Role::Resigned(_)) => {
                false
            }
            (Role::Follower(_), Role::Unattached(_) | Role::Candidate(_) | Role::Follower(_)) => {
                false
            }
            (Role::Follower(_), Role::Leader(_) | Role::Resigned(_)) => false,
            (Role::Leader(_), Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_)) => {
                false
            }
            (Role::Leader(_), Role::Leader(_) | Role::Follower(_)) => false,
            (Role::Resigned(_), Role::Unattached(_) | Role::Candidate(_) | Role::Leader(_)) => {
                false
            }
            (Role::Resigned(_), Role::Follower(_) | Role::Resigned(_)) => false,
        };
        assert!(legal, "from {from} to {to} within an epoch");
    }
}
