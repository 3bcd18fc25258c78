//! Recovery of voters that have lost data: their disk was replaced, or corruption cut off the end of their log.
//!
//! Raft is safe because each voter keeps three promises. It keeps the records that it has acknowledged, it
//! votes once in an epoch, and it accepts nothing from the leaders of earlier epochs. A voter that has lost its
//! disk has forgotten what it promised. But the others still count its acknowledgements and votes, and its old
//! messages may still be in flight. Java's controllers let such a voter continue as if nothing had happened,
//! and lose acknowledged records because of it.
//!
//! # What such a voter does
//!
//! While its [`Standing`] is amnesiac, a voter does not vote and does not stand for election. It copies the
//! leader's log.
//!
//! - It *acknowledges* what it copies (`may_acknowledge`) once every other voter has answered a question since
//!   this process started. The question is a pre-vote request that names its receiver (`ask_for_epochs`), so no
//!   voter can answer for another. So a leader whose other followers are down can continue meanwhile.
//! - It is *sound* again and may vote (`recover_from_amnesia`) once it also has on its disk everything that the
//!   leader's log held when this voter asked for its end (`ask_for_leader_end`).
//!
//! # Why that is enough
//!
//! Let F be the voter, and E its epoch when the last of the other voters has answered. The loss is the moment
//! of F's restart. No step depends on clocks.
//!
//! 1. *Before the loss, F took part in no epoch after E.* F voted for candidates and acknowledged records to
//!    leaders. Each of these voters had saved its epoch before it sent a message (`SaveQuorumState` is durable
//!    before the next effect). Each of them has answered since. An answer without error is given in the epoch
//!    of the question, because `decide_vote` adopts a later epoch and refuses an earlier one. So E is not
//!    before the epoch of any of them. If F itself was the candidate or leader, the voters that accepted its
//!    messages know the epoch. If there were none, that epoch had no effect. A candidate that has lost its own
//!    disk since may have forgotten its epoch, but then the process that would count F's vote is gone.
//! 2. *F votes only once in an epoch.* It votes again only after it has followed a leader in E or later, and a
//!    follower does not vote in its epoch (`grants_vote`). Epochs never decrease.
//! 3. *A forgotten vote does no harm, however late it is counted.* A candidate may still win its epoch with
//!    this vote, as in any quorum with a slow response. But that epoch is not after E, and F acknowledges
//!    nothing to the leader of an epoch before E. This also holds for a Java voter that was suspended and finds
//!    the vote in its socket when it resumes.
//! 4. *F has recovered every record that its acknowledgement may help to commit.* Suppose that F acknowledged
//!    record r to the leader of epoch e, which counts the acknowledgement now or later. F asks a leader L for
//!    the end of its log. The epoch of L is not before E, so it is not before e. If L leads e, it had r in its
//!    log before the loss, and a leader does not truncate its log. If L leads a later epoch and r is ever
//!    committed, then a majority acknowledged r in e before it voted for L or for a leader between e and L. If
//!    F gave such a vote, it did so before the loss and with r in its log. So Raft's own argument holds, and L
//!    has had r since its election. Therefore r is below the end that L reports, whether or not it is committed
//!    yet. A late Fetch of F's former process changes nothing: F does not vote before it has recovered the
//!    records that this Fetch acknowledges.
//! 5. *The voter becomes sound only because of records that are on disk.* `recover_from_amnesia` compares with
//!    `durable_end`, and the effect that saves the new standing comes later. F's log may also hold records of a
//!    deposed leader. So the present leader must have found the end of F's log in its own log
//!    (`Follower::leader_has_our_log`). What a leader has answered is part of the role, so F asks each new leader
//!    again.
//!
//! # Quorums of five and more
//!
//! In a larger quorum, a voter may be down for long or may never have been started, and the others must be able
//! to do without it. So answers from a majority of the others are enough if F then follows a leader of a
//! *later* epoch than these answers named. A majority knows every epoch in which F acknowledged records, so at
//! least one of the voters that answered knows it. If F voted for a candidate, a majority knows at least the
//! epoch before the candidate's, because it granted the pre-vote in that epoch. So the later epoch is not
//! before that candidate's, and steps 1 to 5 hold with the later epoch as E. A healthy leader does not change
//! its epoch, so F opens a new epoch itself once it has copied the log (`open_epoch_without_silent_voters`).
//!
//! Kafka 3.9 does not support pre-votes, so this argument does not hold for its voters. If one of them answers,
//! F waits for all voters. F cannot know whether a silent voter runs Kafka 3.9. So in a mixed quorum of five,
//! at least one voter of Kafka 3.9 must answer.
//!
//! # Quorums of two
//!
//! In a quorum of two, an amnesiac voter does vote for the other voter, because no leader could be elected
//! without its vote. Every committed record was on both disks, so the other voter has them all. It also knows
//! every epoch that F won, because it voted for F.
//!
//! # Blank disks
//!
//! A blank disk may belong to a new quorum, or may have replaced another disk. A blank voter votes only for
//! voters with an empty log. Such a vote founds the quorum and makes the voter sound. If the blank voter finds
//! a leader that was elected without it, or a voter with records, it concludes that it has lost its disk, and
//! becomes amnesiac.
//!
//! A blank voter holds no election if any voter refuses its pre-vote in a later epoch than 0, and it gives every voter
//! some time to refuse. Otherwise two voters with replaced disks could found a new quorum while the third still has the
//! old records. So when a blank voter becomes a candidate, a majority has confirmed that the quorum is new. It is
//! therefore sound even if another voter wins that election.
//!
//! An empty log does not prove that nothing was ever written. A leader may have truncated the only record of a
//! voter. That voter is sound, and a blank voter would elect it. So do not replace a disk before every voter
//! has a committed record.
//!
//! A vote request from the first election would also make a blank voter sound if it arrived after the disk was
//! replaced. A voter gives up a request after `controller.quorum.request.timeout.ms` (2 s), and the request may first
//! wait as long for an earlier one to the same voter. So do not replace a disk within twice this time after the first
//! election either.
//!
//! A blank node that neither its file nor its format names as a voter is a *newcomer*. That proves nothing about its
//! past: it may replace a static voter, which leaders count by its node id alone. So it stays blank on disk, does not
//! vote, and fetches without an id. It is sound once its log shows committed voters (`welcome_newcomer`). It follows no
//! earlier leader from then on, and the later ones tell it from its predecessor by its new directory id. If it restarts
//! with a list of voters before that, it is a blank voter like any other.
//!
//! # Quorums whose voters change
//!
//! In a dynamic quorum ([`super::voters`]), nodes that are no voters now may hold promises of F: a candidate that was
//! removed since, or one that is being added. F cannot ask them all. So a voter that finds a loss does not recover. It
//! takes a new directory id, and is another replica from then on.
//!
//! 1. *The old replica never speaks again.* The new id is on disk before the log is truncated
//!    (`EngineLog::take_new_directory_id`). To the others, the old replica is a voter that is down, and keeps all
//!    promises by its silence. Raft is safe with voters that are down, also while voters change one at a time.
//! 2. *The new replica has promised nothing.* No candidate has its vote, and no leader has counted its acknowledgement,
//!    because both name a directory id. `decide_vote` refuses a request for the old replica, and the leader counts a
//!    Fetch only for the replica that sent it (`Progress::voter_mut`), however late it arrives. A candidate that has
//!    missed the change from static voters names no directory id. It gets no vote of the new replica, which knows by
//!    the voters in the log that it is one (`is_replaced`), or has a configuration without voters.
//! 3. *It becomes a voter like any other node*: an administrator removes the old replica, and adds the new one when it
//!    has reached the end of the leader's log. Each of these is a change of one voter. The next one begins when the
//!    previous one is committed, and when the leader has committed a record of its own epoch. So a majority of the
//!    voters before the change and a majority of those after it have a voter in common. That voter has kept its
//!    promises.
//!
//! The damaged part of the log may have named the newest voters, so the quorum state holds them, too (`save_voters`).
//! With them, the start decides how the node continues (`log/loss.rs`). A quorum of one or two voters could not replace
//! the damaged one, so that node does not start, and leaves its log as it is.
//!
//! There is one exception. One of the first voters may start late, when the others have a leader. `format
//! --initial-controllers` has set its directory id, and it is blank. It follows the rules for static quorums as long as
//! the voters are the same replicas as at the beginning, but acknowledges nothing before it is sound. After any change
//! it takes a new id. If its disk was replaced and formatted in the same way, it looks the same, and one case is not
//! covered: the voters have changed and changed back, and a candidate that was a voter in between still has the
//! forgotten vote. So format a replaced disk with `--no-initial-controllers`.
//!
//! A template may also format each new node as one of the first voters. If such a node has all that is committed, and
//! the voters do not name it, it is sound without a new id (`is_founder_in_vain`): no candidate that counts it can be
//! elected.
//!
//! When a static quorum becomes dynamic, the log gets the directory ids of its voters. A voter that loses records then
//! does not know whether this is committed. Until a leader confirms the commit, it follows the static rules, except the
//! rule for two voters. Then it stops, and takes a new id at its next start (`stop_for_new_directory_id`).
//!
//! All of this requires that the other voters keep their data. If a majority has lost data, elections cannot
//! repair the quorum, and no leader is elected.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{Hash, Hasher},
};

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{Epoch, NodeId, Offset, OffsetAndEpoch};
use serde::{Deserialize, Serialize};

use super::{
    LogStatus, Purpose, Raft,
    role::{LeaderEnd, Role},
};
use crate::stored::{QuorumState, Standing};

/// A voter that has not answered after this many election timeouts is considered down.
const SILENT_AFTER: u64 = 4;

/// What an amnesiac voter has learned from the other voters since its process started.
#[derive(Clone, Debug)]
pub(super) struct PeerEpochs {
    /// The epoch in which each voter first answered.
    told: BTreeMap<NodeId, Epoch>,
    /// Voters that do not support pre-votes (Kafka 3.9).
    without_pre_vote: BTreeSet<NodeId>,
    started: Time,
}

impl PeerEpochs {
    pub(crate) fn new(now: Now) -> PeerEpochs {
        PeerEpochs {
            told: BTreeMap::new(),
            without_pre_vote: BTreeSet::new(),
            started: now.time,
        }
    }

    /// Records that the voter does not support pre-votes.
    pub(crate) fn note_no_pre_vote_support(&mut self, voter: NodeId) {
        self.without_pre_vote.insert(voter);
    }

    pub(crate) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (&self.told, &self.without_pre_vote).hash(hasher);
    }
}

/// The progress of an amnesiac voter towards voting again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// Voters that have not told this voter their epoch since its process started.
    pub unheard: Vec<NodeId>,
    pub has_heard_enough: bool,
    /// The highest epoch that another voter has named.
    pub newest_epoch: Option<Epoch>,
    /// Whether this voter follows a leader of that epoch or a later one.
    pub follows_newest_epoch: bool,
    /// Whether everything that this leader had when it was asked is on this voter's disk.
    pub is_caught_up: bool,
}

/// Returns the standing of a restored voter.
///
/// A blank voter that has records or knows a leader becomes amnesiac: it was copying the log of an existing
/// quorum onto a new disk. Its epoch alone proves nothing, since it may come from a failed election. If that
/// election did have a winner, the majority that founded the quorum is sound.
///
/// A newcomer stays blank while it copies the log.
pub(super) fn restored_standing(
    state: &QuorumState,
    log: &LogStatus,
    is_founder: bool,
) -> Standing {
    let led = log.end > Offset(0) || state.leader.is_some();
    match &state.standing {
        Standing::Blank if led && is_founder => joined_late(),
        standing @ (Standing::Sound
        | Standing::Blank
        | Standing::Amnesiac(_)
        | Standing::FoundedAgain) => standing.clone(),
    }
}

fn joined_late() -> Standing {
    Standing::Amnesiac("its disk was blank when the quorum already had a leader".to_owned())
}

impl Raft {
    /// Returns why this voter must not vote, or `None` if it may.
    pub fn amnesia(&self) -> Option<&str> {
        self.state.standing.loss()
    }

    /// Returns whether this node has a blank disk, and may take part in the founding of a quorum.
    pub(super) fn is_blank(&self) -> bool {
        self.state.standing == Standing::Blank && !self.is_newcomer()
    }

    /// Returns whether this node began with a blank disk, and is not one of the first voters.
    fn is_newcomer(&self) -> bool {
        self.state.standing == Standing::Blank && !self.history.base().voters.has(self.own_key())
    }

    /// Makes a newcomer sound once its log shows that leaders count voters by their directory ids.
    pub(super) fn welcome_newcomer(&mut self) {
        let has_voters_in_log = self.history.newest_offset().known().is_some();
        if self.is_newcomer() && has_voters_in_log && self.are_voters_committed() {
            self.set_standing(Standing::Sound);
        }
    }

    /// Stops a newcomer that `leader` has addressed as a static voter. Without the list of voters, it could never ask
    /// them what it has promised, so it would never count.
    pub(super) fn stop_if_voters_are_missing(&mut self, leader: NodeId) {
        if self.is_newcomer() && self.voters().size() == 0 {
            self.fail(format!(
                "leader {leader} counts this node as a static voter (kraft.version 0), but this \
                 node does not know the voters. Copy controller.quorum.voters from the file of \
                 node {leader} into this node's file, and start it again"
            ));
        }
    }

    /// Returns until when a prospective voter waits for the pre-votes of all voters, and not only of a
    /// majority. Only a blank voter does so.
    pub(super) fn await_all_pre_votes_until(&self, now: Now) -> Time {
        match self.is_blank() {
            true => now.time.plus_ms(self.options.election_timeout_ms),
            false => Time::default(),
        }
    }

    /// Makes a blank voter amnesiac because the voter `other` has records, or refused its pre-vote in a later epoch
    /// than
    /// 0. Only a voter that has or had a leader does that, so the quorum is not new.
    pub(super) fn become_amnesiac(&mut self, other: NodeId) {
        let why =
            format!("its disk is blank, but voter {other} belongs to a quorum that is not new");
        self.set_standing(Standing::Amnesiac(why));
    }

    pub(super) fn may_vote(&self) -> bool {
        self.amnesia().is_none() && !self.is_newcomer()
    }

    /// Returns whether a leader may count this voter's fetches as acknowledgements.
    ///
    /// An amnesiac voter of a dynamic quorum acknowledges nothing. A leader would otherwise count on it for a change of
    /// voters, after which it cannot recover.
    pub(super) fn may_acknowledge(&self) -> bool {
        if self.would_pass_for_static_voter() {
            return false;
        }
        self.may_vote() || (self.has_static_voters() && self.may_recover())
    }

    /// Returns whether this node is a new replica whose log lacks the move of the voters into it. Nodes with such logs
    /// count by node id, and would take this one for the voter that has lost records.
    pub(super) fn would_pass_for_static_voter(&self) -> bool {
        self.kraft_version() == 0 && self.is_replaced()
    }

    /// Returns whether this voter can take part again in the present epoch, as far as its forgotten promises matter.
    fn may_recover(&self) -> bool {
        let recovery = self.recovery();
        recovery.has_heard_enough && recovery.follows_newest_epoch
    }

    /// Returns whether this voter may vote for a candidate whose log ends at `end`.
    pub(super) fn may_vote_for(&self, end: OffsetAndEpoch) -> bool {
        match &self.state.standing {
            Standing::Sound => self.awaits_original_until().is_none(),
            Standing::Blank => self.is_blank() && end.offset == Offset(0),
            Standing::FoundedAgain => false,
            // The other of two voters has every committed record: see "Quorums of two" above.
            Standing::Amnesiac(_) => {
                let is_static = self.has_static_voters() && self.state.voters.is_empty();
                is_static && self.voters().size() == 2
            }
        }
    }

    /// Returns whether this voter may vote again under its present directory id. In a dynamic quorum this requires that
    /// it was formatted as one of the first voters, and that these are still the voters.
    fn recovers_in_place(&self) -> bool {
        let founders = &self.history.base().voters;
        let are_unchanged = || self.is_voter() && self.voters().keys().eq(founders.keys());
        self.has_static_voters() || (are_unchanged() && !self.has_given_up_founding())
    }

    /// Saves the voters in the log if they are new and committed. A voter that is amnesiac or behind its leader keeps
    /// those that it has saved, because its log may lack newer ones.
    pub(super) fn save_voters(&mut self) {
        // This runs after each input, so it compares without a copy.
        let is_saved = || {
            let saved = self.state.voters.iter().copied();
            self.history.newest().in_log().eq(saved)
        };
        // Voters never become static again. But a deposed leader may not know that they have moved.
        let is_current = || {
            self.state.voters.is_empty() || (self.has_all_committed() && self.kraft_version() > 0)
        };
        if self.are_voters_committed() && self.may_vote() && !is_saved() && is_current() {
            self.save_newest_voters();
        }
    }

    /// Returns whether the newest voters are known to be committed. While a snapshot replaces the log, they are still
    /// those of the old log, which may never have been committed.
    fn are_voters_committed(&self) -> bool {
        self.installing.is_none() && self.history.newest_offset() < self.committed_end()
    }

    fn save_newest_voters(&mut self) {
        self.state.voters = self.history.newest().in_log().collect();
        self.save_state();
    }

    /// Stops an amnesiac node that needs a new directory id. The next start gives it one, because the saved quorum
    /// state has voters. Until these are committed, the quorum may turn out to be static. Until the node has all that
    /// is committed, the voters may have changed again: a start without a new directory id is right for one of two
    /// voters.
    pub(super) fn stop_for_new_directory_id(&mut self) {
        let is_dynamic = self.kraft_version() > 0 && self.are_voters_committed();
        let needs_new_id = is_dynamic && !self.recovers_in_place() && self.has_all_committed();
        if self.amnesia().is_some() && needs_new_id && self.is_founder_in_vain() {
            self.set_standing(Standing::Sound);
        } else if let (Some(why), true) = (self.amnesia(), needs_new_id) {
            let reason = format!(
                "this node has lost records ({why}), and the voters are now in the log (kraft.version 1). Restart it \
                 to give it a new directory id. Then remove the voter with the old directory id, and add the node \
                 again"
            );
            self.save_newest_voters();
            self.fail(reason);
        }
    }

    /// Returns whether this node was formatted as one of the first voters of a quorum that does not count it.
    fn is_founder_in_vain(&self) -> bool {
        let (base, own) = (self.history.base(), self.own_key());
        let is_founder = base.kraft_version > 0 && base.voters.has(own);
        is_founder && !self.history.may_need(own, self.committed_end())
    }

    /// Returns whether this node has all records that the leader has called committed.
    fn has_all_committed(&self) -> bool {
        match &self.role {
            Role::Leader(_) => true,
            Role::Follower(follower) => {
                let told = follower.told_high_watermark.known();
                told.is_some_and(|committed| committed <= self.durable_end)
            }
            // After a restart, a leader's log may lack what the others have committed.
            Role::Resigned(_) => self.high_watermark.is_some(),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => false,
        }
    }

    /// Returns how far a candidate's log must reach at least to get this voter's vote.
    pub(super) fn min_candidate_end(&self) -> OffsetAndEpoch {
        match self.may_vote() {
            true => self.log.end_id(),
            false => OffsetAndEpoch::default(),
        }
    }

    /// Returns the standing of this voter after it has voted or was elected. A blank voter becomes sound: its
    /// quorum is new, so there are no records that it could have lost.
    pub(super) fn standing_after_election(&self) -> Standing {
        match &self.state.standing {
            Standing::Blank => Standing::Sound,
            standing @ (Standing::Sound | Standing::Amnesiac(_) | Standing::FoundedAgain) => {
                standing.clone()
            }
        }
    }

    /// Returns the standing of this voter after it has found the leader of `epoch`. A blank voter becomes
    /// amnesiac, because the leader was elected without it. But if it was a candidate in the same election, it
    /// becomes sound.
    pub(super) fn standing_after_finding_leader(&self, epoch: Epoch) -> Standing {
        let stood = matches!(self.role, Role::Candidate(_)) && epoch == self.state.epoch;
        match &self.state.standing {
            Standing::Blank if self.is_newcomer() => Standing::Blank,
            Standing::Blank if stood => Standing::Sound,
            Standing::Blank => joined_late(),
            standing @ (Standing::Sound | Standing::Amnesiac(_) | Standing::FoundedAgain) => {
                standing.clone()
            }
        }
    }

    /// Asks every voter that has not answered yet for its epoch, if this voter is amnesiac.
    pub(super) fn ask_for_epochs(&mut self, now: Now) {
        for peer in self.silent_voters() {
            if self.requests.ready(peer, now.time) {
                // Without pre-votes this is a real vote request. It names an empty log, so that no voter with
                // records grants it.
                let is_unable = self.peer_epochs.without_pre_vote.contains(&peer);
                let (pre_vote, end) = match is_unable {
                    true => (false, OffsetAndEpoch::default()),
                    false => (true, self.log.end_id()),
                };
                let question = self.vote_request(peer, pre_vote, end);
                self.send(peer, Purpose::AskEpoch, question);
            }
        }
    }

    pub(super) fn next_epoch_question_at(&self) -> Option<Time> {
        let silent = self.silent_voters().into_iter();
        silent.filter_map(|peer| self.requests.ready_at(peer)).min()
    }

    /// Returns the voters to ask for their epochs. After a request to the leader has failed, the leader gets a Fetch
    /// before the next question. It refuses the questions if its voters have changed, and this voter learns the new
    /// ones only from the leader's log.
    fn silent_voters(&self) -> Vec<NodeId> {
        if self.may_vote() || !self.recovers_in_place() {
            return Vec::new();
        }
        let failing = self.state.leader.filter(|id| self.requests.is_failing(*id));
        let mut silent = self.recovery().unheard;
        silent.retain(|peer| Some(*peer) != failing);
        silent
    }

    /// Records that the voter `from` has answered a request that names it, in the current epoch.
    pub(super) fn note_epoch(&mut self, from: NodeId) {
        if !self.may_vote() {
            let epoch = self.state.epoch;
            self.peer_epochs.told.entry(from).or_insert(epoch);
        }
    }

    /// Returns whether the next Fetch must ask for the end of the leader's log.
    pub(super) fn needs_leader_end(&self) -> bool {
        match &self.role {
            Role::Follower(follower) => {
                !self.may_vote()
                    && self.may_recover()
                    && !matches!(follower.leader_end, LeaderEnd::Known(_))
            }
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => false,
            Role::Leader(_) | Role::Resigned(_) => false,
        }
    }

    /// Asks for the end of the leader's log by a Fetch from beyond the end of any log. Every leader answers
    /// that with the end of its own log.
    pub(super) fn ask_for_leader_end(&mut self, leader: NodeId) {
        let beyond = OffsetAndEpoch {
            offset: Offset(i64::MAX),
            epoch: self.state.epoch,
        };
        let question = self.fetch_request(NodeId::NONE, beyond, 0);
        self.send(leader, Purpose::Replicate, question);
        self.set_leader_end(LeaderEnd::Asked);
    }

    /// Returns whether the next response of the leader answers [`Raft::ask_for_leader_end`].
    pub(super) fn awaits_leader_end(&self) -> bool {
        matches!(&self.role, Role::Follower(follower) if follower.leader_end == LeaderEnd::Asked)
    }

    /// Stores the end of the leader's log. Returns false if `end` is not a valid answer.
    pub(super) fn learn_leader_end(&mut self, end: OffsetAndEpoch) -> bool {
        let is_end = end.epoch == self.state.epoch && end.offset.known().is_some();
        self.set_leader_end(match is_end {
            true => LeaderEnd::Known(end.offset),
            false => LeaderEnd::Unknown,
        });
        is_end
    }

    fn set_leader_end(&mut self, leader_end: LeaderEnd) {
        if let Role::Follower(follower) = &mut self.role {
            follower.leader_end = leader_end;
        }
    }

    /// Makes an amnesiac voter sound again once no record can be missing.
    pub(super) fn recover_from_amnesia(&mut self) {
        let Some(why) = self.amnesia() else {
            return;
        };
        let recovery = self.recovery();
        if recovery.has_heard_enough && recovery.follows_newest_epoch && recovery.is_caught_up {
            let end = self.durable_end.0;
            tracing::info!(
                why,
                end,
                "caught up with the quorum: this voter votes again"
            );
            self.set_standing(Standing::Sound);
        }
    }

    /// Returns how far the recovery of an amnesiac voter has come.
    pub(super) fn recovery(&self) -> Recovery {
        let told = &self.peer_epochs.told;
        let others = self.others().into_iter();
        let unheard: Vec<NodeId> = others.filter(|peer| !told.contains_key(peer)).collect();
        Recovery {
            has_heard_enough: self.recovers_in_place()
                && (unheard.is_empty() || self.is_past_a_majority()),
            unheard,
            newest_epoch: told.values().max().copied(),
            follows_newest_epoch: matches!(self.role, Role::Follower(_)),
            is_caught_up: self.has_leader_log(),
        }
    }

    /// Returns whether this voter's disk has everything that the leader had when it was asked, and nothing
    /// else.
    fn has_leader_log(&self) -> bool {
        let Role::Follower(follower) = &self.role else {
            return false;
        };
        match follower.leader_end {
            LeaderEnd::Known(end) => {
                follower.leader_has_our_log && self.installing.is_none() && end <= self.durable_end
            }
            LeaderEnd::Unknown | LeaderEnd::Asked => false,
        }
    }

    /// Returns whether the current epoch is later than the epochs that a majority of the others has named.
    fn is_past_a_majority(&self) -> bool {
        let told = self.peer_epochs.told.values();
        let earlier = told.filter(|epoch| **epoch < self.state.epoch).count();
        earlier >= self.voters().majority() && self.peer_epochs.without_pre_vote.is_empty()
    }

    /// Returns whether a majority of the others has answered, and all of these support pre-votes.
    fn has_heard_majority(&self) -> bool {
        self.peer_epochs.told.len() >= self.voters().majority()
            && self.peer_epochs.without_pre_vote.is_empty()
    }

    /// Returns when an amnesiac voter that has copied the log stops waiting for the answers of silent voters.
    pub(super) fn stops_awaiting_silent_voters_at(&self) -> Option<Time> {
        let Role::Follower(follower) = &self.role else {
            return None;
        };
        let has_copied = follower.leader_has_answered
            && self.durable_end == self.log.end
            && follower.told_high_watermark.known()? <= self.durable_end;
        let lacks_epoch = !self.may_vote() && !self.recovery().has_heard_enough;
        let timeout_ms = self.options.election_timeout_ms * SILENT_AFTER;
        (has_copied && lacks_epoch && self.has_heard_majority() && self.recovers_in_place())
            .then(|| self.peer_epochs.started.plus_ms(timeout_ms))
    }

    /// Opens a new epoch and tells the leader. The epoch is later than any in which a silent voter may hold
    /// this voter's vote.
    pub(super) fn open_epoch_without_silent_voters(&mut self, now: Now) {
        let is_due = self
            .stops_awaiting_silent_voters_at()
            .is_some_and(|at| at <= now.time);
        if let (true, Some(leader)) = (is_due, self.state.leader)
            && let Some(next) = self.next_epoch()
        {
            self.become_unattached(
                now,
                next,
                "it continues its recovery without the voters that do not respond",
            );
            let question = self.vote_request(leader, true, self.log.end_id());
            self.send(leader, Purpose::AskEpoch, question);
        }
    }
}
