//! Deadlines, and what happens when they expire. [`Raft::drive`] runs after every input: it acts on expired
//! deadlines and sends every request that can be sent. So the code for an input only updates the state.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::NodeId;
use rand::RngExt;

use super::{
    Raft,
    role::{Candidate, Follower, Leader, LeaderLoss, Prospective, Role},
};

/// A leader resigns if a majority has made no progress for this multiple of the fetch timeout (1.5, as in
/// `LeaderState`).
const CHECK_QUORUM_FACTOR: (u64, u64) = (3, 2);

/// A leader resigns if its disk has not kept up with the followers for this many fetch timeouts.
const SLOW_DISK_FOR: u64 = 5;

/// For this many fetch timeouts, a voter that has stalled as a leader stands for election after the others. Otherwise
/// two broken voters of five could take turns for ever. Smaller quorums need no such delay.
const GOES_LAST_FOR: u64 = 30;

/// The due time of steps that wait for nothing.
const AT_ONCE: Time = Time(0);

/// What a role does next, unless an input changes it before. The texts are the reasons that are logged.
enum Step {
    AskForPreVotes(&'static str),
    StandForElection(&'static str),
    AskRivalsAgain,
    GiveUpPreVote,
    /// The voters that granted their votes.
    Lead(Vec<NodeId>),
    Resign(&'static str),
    OpenEpoch,
    WaitLonger,
}

/// What has failed since this node last led, or heard from a leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Failures {
    /// Rounds of pre-votes that it gave up.
    pub rounds: u32,
    /// Elections of its own that timed out.
    pub elections: u32,
}

impl Failures {
    pub(crate) fn any(self) -> bool {
        self.rounds > 0 || self.elections > 0
    }
}

impl Raft {
    /// Takes note that the disk needed `took_ms` to save the quorum state, or to truncate the log. A timeout that began
    /// before is extended by that time, and by as much again for the disk of the voter that acts next.
    pub fn on_state_saved(&mut self, took_ms: u64) {
        let extra_ms = took_ms + took_ms.min(self.options.election_timeout_ms);
        let until = match &mut self.role {
            Role::Unattached(unattached) => &mut unattached.election_at,
            Role::Candidate(candidate) => &mut candidate.election_at,
            Role::Follower(follower) => &mut follower.leader_times_out_at,
            Role::Prospective(_) | Role::Leader(_) | Role::Resigned(_) => return,
        };
        *until = until.plus_ms(extra_ms);
        self.leader_heard_at = self.leader_heard_at.plus_ms(took_ms);
    }

    /// Returns how much longer than the election timeout a candidate waits. It grows with each failed election, until
    /// the candidate waits as long as its requests do.
    pub(super) fn patience_ms(&self) -> u64 {
        let timeout_ms = self.options.election_timeout_ms;
        let most_ms = self.options.request_timeout_ms.saturating_sub(timeout_ms);
        most_ms.min(u64::from(self.failures.elections) * timeout_ms / 2)
    }

    /// Returns a random time, one to two election timeouts from now, so that voters seldom stand for election
    /// together.
    pub(super) fn election_deadline(&mut self, now: Now) -> Time {
        let timeout_ms = self.options.election_timeout_ms;
        let spread_ms = self.rng.random_range(0..timeout_ms.max(1));
        now.time.plus_ms(timeout_ms + spread_ms)
    }

    fn check_quorum_ms(&self) -> u64 {
        let (times, by) = CHECK_QUORUM_FACTOR;
        self.options.fetch_timeout_ms * times / by
    }

    /// Must be called when a voter answers this leader. If it is stalled all the same, it may be half broken: able to
    /// win elections, but not to replicate.
    pub(super) fn go_last_if_stalled(&mut self, now: Now) {
        let may_fail = self.voters().size() - self.voters().majority();
        let (leader, timeout_ms) = (self.role.as_leader(), self.options.fetch_timeout_ms);
        let stalls_at = leader.and_then(|it| it.progress.quorum_lost_at(timeout_ms / 2));
        if may_fail > 1 && stalls_at.is_some_and(|at| at <= now.time) {
            self.goes_last_until = now.time.plus_ms(GOES_LAST_FOR * timeout_ms);
        }
    }

    /// Returns when a leader resigns because its disk has stalled or stays slow, and the reason. The other voters can
    /// commit records without this disk. But the records that it has not written pile up in memory, and replicas that
    /// need older records wait for it.
    fn disk_lost_at(&self, leader: &Leader) -> [(Option<Time>, &'static str); 2] {
        let is_behind = !self.is_only_voter() && self.durable_end < self.log.end;
        let stalled_at = leader.last_disk_progress.plus_ms(self.check_quorum_ms());
        let slow_at = leader
            .disk_kept_up_at
            .plus_ms(SLOW_DISK_FOR * self.options.fetch_timeout_ms);
        [
            (
                is_behind.then_some(stalled_at),
                "no disk write has completed in time",
            ),
            (
                is_behind.then_some(slow_at),
                "its disk stays much slower than those of its followers",
            ),
        ]
    }

    /// Takes note that a leader's disk has completed a write, or is idle.
    pub(super) fn note_disk_progress(&mut self, now: Now) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        // If the followers have committed later records during this one write, their disks are faster.
        let is_overtaken = self.high_watermark > Some(self.durable_end);
        let took_ms = now.time.ms_since(leader.last_disk_progress);
        if !is_overtaken || took_ms <= self.options.fetch_timeout_ms / 2 {
            leader.disk_kept_up_at = now.time;
        }
        leader.last_disk_progress = now.time;
    }

    pub(super) fn others(&self) -> Vec<NodeId> {
        let own = self.options.node_id;
        self.voters().ids().filter(|id| *id != own).collect()
    }

    /// Acts on every expired deadline, then sends every request that can be sent.
    pub(super) fn drive(&mut self, now: Now) {
        if self.look_for_original(now) {
            return;
        }
        self.give_up_founding_if_late();
        self.name_history_if_due();
        self.welcome_newcomer();
        while !self.failed && self.act_when_due(now) {}
        self.expire_parked_fetches(now);
        self.expire_change(now);
        self.open_epoch_without_silent_voters(now);
        self.ask_for_epochs(now);
        match &self.role {
            Role::Prospective(_) | Role::Candidate(_) => self.ask_for_votes(now),
            Role::Leader(_) => {
                self.announce_epoch(now);
                self.try_own_new_address(now);
            }
            Role::Follower(_) => {
                self.ask_for_membership(now);
                self.fetch_from_leader(now);
            }
            Role::Resigned(_) => self.announce_end(now),
            Role::Unattached(_) => {}
        }
        self.seek_leader(now);
        self.look_for_moved_voters(now);
        self.save_voters();
        self.stop_for_new_directory_id();
    }

    /// Takes the next step of the role if it is due. Returns false if it is not.
    fn act_when_due(&mut self, now: Now) -> bool {
        let (due, step) = match self.next_step() {
            Some(next) => next,
            None => return false,
        };
        if due > now.time {
            return false;
        }

        match step {
            Step::AskForPreVotes(why) => {
                if let Role::Candidate(_) = self.role {
                    self.failures.elections = self.failures.elections.saturating_add(1);
                }
                self.become_prospective(now, why);
            }
            Step::StandForElection(why) => self.become_candidate(now, why),
            Step::AskRivalsAgain => self.ask_rivals_again(),
            Step::GiveUpPreVote => {
                self.failures.rounds = self.failures.rounds.saturating_add(1);
                self.give_up_pre_vote(now);
            }
            Step::Lead(granting) => self.become_leader(now, granting),
            Step::Resign(why) => self.become_resigned(now, why),
            Step::OpenEpoch => {
                if let Some(next) = self.next_epoch() {
                    self.become_unattached(now, next, "no other voter was elected");
                }
            }
            Step::WaitLonger => {
                let until = match &mut self.role {
                    Role::Follower(follower) => {
                        // It grants pre-votes again: the others may have added it as a voter without its knowledge.
                        follower.leader_has_answered = false;
                        now.time.plus_ms(self.options.fetch_timeout_ms)
                    }
                    _ => self.election_deadline(now),
                };
                self.postpone_election(until);
            }
        }
        true
    }

    /// Returns what the role does next without any further input, and when.
    fn next_step(&self) -> Option<(Time, Step)> {
        // Voters that must not stand for election keep waiting for a leader.
        let elects = |step: Step| match self.may_elect() {
            true => step,
            false => Step::WaitLonger,
        };

        Some(match &self.role {
            Role::Unattached(unattached) => (
                unattached.election_at,
                elects(Step::AskForPreVotes("it timed out waiting for a leader")),
            ),
            Role::Prospective(prospective) => self.end_of_pre_vote(prospective),
            Role::Candidate(Candidate { ballots, .. }) if ballots.won() => {
                (AT_ONCE, Step::Lead(ballots.granted().collect()))
            }
            Role::Candidate(candidate) => (
                candidate.election_at,
                elects(Step::AskForPreVotes("the election timed out")),
            ),
            // This voter's own disk delays its Fetch, so the silence is not the leader's fault.
            Role::Follower(follower)
                if follower.early_election_at.is_none() && self.waits_for_disk() =>
            {
                (follower.leader_times_out_at, Step::WaitLonger)
            }
            Role::Follower(follower) => {
                let (at, why) = self.end_of_following(follower);
                (at, elects(Step::AskForPreVotes(why)))
            }
            Role::Leader(leader) => return self.end_of_leadership(leader),
            Role::Resigned(_) if self.is_only_voter() && self.may_elect() => {
                (AT_ONCE, Step::AskForPreVotes("it is the only voter"))
            }
            // An epoch has no second leader, so open a new one (`pollResigned`).
            Role::Resigned(resigned) => (resigned.election_at, elects(Step::OpenEpoch)),
        })
    }

    /// Returns when a follower asks for pre-votes, and why.
    fn end_of_following(&self, follower: &Follower) -> (Time, &'static str) {
        let times_out_at = follower.leader_times_out_at;
        let early_at = follower.early_election_at.unwrap_or(times_out_at);
        let why = match follower.lost {
            Some(_) if early_at <= times_out_at => "the leader disconnected or resigned",
            Some(_) | None => "the leader is not responding",
        };
        let at = early_at.min(times_out_at);
        // The others may be refused until a stalled leader resigns. They then need time for an election.
        let resigns_after_ms = self.check_quorum_ms() - self.options.fetch_timeout_ms;
        let delay_ms = resigns_after_ms + self.options.election_timeout_ms / 2;
        // Nothing may delay the replacement of a leader that has crashed.
        match at < self.goes_last_until && follower.lost != Some(LeaderLoss::Disconnected) {
            true => (at.plus_ms(delay_ms), why),
            false => (at, why),
        }
    }

    fn end_of_pre_vote(&self, prospective: &Prospective) -> (Time, Step) {
        let Prospective {
            ballots,
            election_at: over_at,
            yield_until,
            ..
        } = prospective;
        if ballots.lost() {
            return (AT_ONCE, Step::GiveUpPreVote);
        }

        // A broken connection does not prove that the leader is down. So wait for the fetch timeout before an election.
        if prospective.checks_leader && self.waits_for_disk() {
            return (*over_at, Step::GiveUpPreVote);
        }
        if prospective.checks_leader {
            // The voters that have granted their pre-votes may have reached the leader again since.
            let ask_again = Step::AskForPreVotes("the leader is not responding");
            return (self.leader_silent_at(), ask_again);
        }

        // A new epoch disturbs every voter. So this one stands only if it can win, and after its rivals have had their
        // turn.
        let stand = Step::StandForElection(match ballots.won() {
            true => "it won a majority of pre-votes",
            false => "it may have a majority, counting voters that do not support pre-votes",
        });
        if self.is_blank() && ballots.all_granted() {
            (AT_ONCE, stand)
        } else if !ballots.may_win() || ballots.awaits_any() || yield_until > over_at {
            (*over_at, Step::GiveUpPreVote)
        } else if prospective.rivals.is_empty() {
            (*yield_until, stand)
        } else {
            (*yield_until, Step::AskRivalsAgain)
        }
    }

    fn end_of_leadership(&self, leader: &Leader) -> Option<(Time, Step)> {
        let removed_at = self.leads_as_removed().then_some(AT_ONCE);
        let quorum_lost_at = leader.progress.quorum_lost_at(self.check_quorum_ms());
        let reasons = [
            (removed_at, "it was removed from the voters"),
            (
                quorum_lost_at,
                "it timed out waiting for a majority of the voters to fetch its records",
            ),
        ];
        let ends = reasons.into_iter().chain(self.disk_lost_at(leader));
        let ends = ends.filter_map(|(at, why)| Some((at?, Step::Resign(why))));
        ends.min_by_key(|(at, _)| *at)
    }

    /// Makes the voter wait for a leader until `until` before it stands for election.
    pub(super) fn postpone_election(&mut self, until: Time) {
        match &mut self.role {
            Role::Unattached(unattached) => unattached.election_at = until,
            Role::Prospective(prospective) => prospective.election_at = until,
            Role::Candidate(candidate) => candidate.election_at = until,
            Role::Resigned(resigned) => resigned.election_at = until,
            Role::Follower(follower) => {
                follower.leader_times_out_at = until;
                follower.early_election_at = None;
            }
            Role::Leader(_) => {}
        }
    }

    /// Returns when [`Raft::on_timeout`] must be called at the latest.
    pub fn deadline(&self) -> Option<Time> {
        if let Some(until) = self.awaits_original_until() {
            return Some(until);
        }
        let next_request_at = match &self.role {
            Role::Unattached(_) => None,
            Role::Prospective(Prospective { ballots, .. })
            | Role::Candidate(Candidate { ballots, .. }) => self.next_vote_request_at(ballots),
            Role::Follower(_) => self.next_fetch_at(),
            Role::Leader(leader) => self.next_announcement_at(leader),
            Role::Resigned(resigned) => {
                let unacked = resigned.unacked.iter();
                unacked
                    .filter_map(|peer| self.requests.ready_at(*peer))
                    .min()
            }
        };
        let deadlines = [
            self.next_step().map(|(at, _)| at),
            next_request_at,
            self.parked.deadline(),
            self.change_expires_at(),
            self.next_search_at(),
            self.next_look_for_moved_voters_at(),
            self.next_membership_request_at(),
            self.next_epoch_question_at(),
            self.stops_awaiting_silent_voters_at(),
        ];
        deadlines.into_iter().flatten().min()
    }
}
