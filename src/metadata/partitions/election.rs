//! Which replica leads a partition, or why none does.
//!
//! The best replica that serves leads. If it may lack acknowledged messages, the others cut their logs to match it. So
//! unless the operator accepts that, it leads only if it had all messages when its broker last ran, and no better
//! replica may return. Among equally good replicas, those on brokers in maintenance come last.

use serde::{Deserialize, Serialize};

use super::standing::{Presence, Rank, Standing, Standings};

/// The kind of an election (`PartitionChangeBuilder.Election`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// Keeps the leader as long as it serves.
    Online,
    /// Elects the preferred leader if no other replica is better.
    Preferred,
    /// Like [`Election::Online`], but does not wait: the operator accepts a loss of messages.
    Unclean,
}

/// What a partition without a leader waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Wait {
    /// A broker that has the messages.
    Broker,
    /// The directories of all replicas are missing. The broker with the best rank needs its disk back, or a
    /// replacement.
    Directory,
    /// The directory with the messages is missing, and another broker has some. Only the operator can tell which has
    /// more.
    Choice,
    /// No replica is known to have had all messages. The operator must accept a loss.
    UncleanElection,
}

impl Standings {
    /// Returns the replica that should lead. If it is not [complete](Standing::is_complete), the election is unclean.
    /// `elects_replacements` is `kraftd.elect.replaced.replicas`.
    pub(super) fn elect(
        &self,
        election: Election,
        elects_replacements: bool,
    ) -> Result<Standing, Wait> {
        let preferred = self
            .iter()
            .next()
            .filter(|_| election == Election::Preferred);
        let is_preferred = |id| preferred.is_some_and(|it| it.id == id);
        // A leader in maintenance stays until `maintenance` replaces it. A new leader would fail the requests of the
        // old one.
        let is_avoided = |it: &Standing| {
            it.is_in_maintenance && (election == Election::Preferred || !it.led_last)
        };
        let serving = self.iter().filter(|it| it.presence == Presence::Serving);
        if let Some(best) = serving.min_by_key(|it| {
            (
                it.order(),
                is_avoided(it),
                !is_preferred(it.id),
                !it.led_last,
            )
        }) && (best.is_complete() || election == Election::Unclean)
        {
            return Ok(best);
        }
        // As in Kafka, a broker that is gone is awaited only while it is in the ISR or the ELR.
        let may_return = self
            .iter()
            .filter(|it| it.presence != Presence::Gone || it.rank <= Rank::Eligible);
        let best = may_return.min_by_key(|it| (it.order(), !it.led_last, it.presence));
        let may_lead = |it: &Standing| {
            it.had_all()
                && it.presence == Presence::Serving
                && (it.missing_directory.is_none() || elects_replacements)
        };
        best.filter(may_lead).ok_or_else(|| self.wait(best))
    }

    /// Returns why the `best` replica that may return does not lead.
    fn wait(&self, best: Option<Standing>) -> Wait {
        let holders = self.iter().filter(Standing::had_all);
        match holders.min_by_key(Standing::order) {
            None => Wait::UncleanElection,
            Some(holder) if holder.missing_directory.is_none() => Wait::Broker,
            Some(_) if best.is_some_and(|it| it.had_all()) => Wait::Directory,
            Some(_) => Wait::Choice,
        }
    }
}
