//! What follows from an event of a broker, such as its failure: which partitions change, and when its registration does
//! (the `handleBroker*` methods of `ReplicationControlManager`).
//!
//! A broker leads only while its registration says that it may. So the registration changes after the partitions if the
//! broker loses something, and before them if it gains.

use std::collections::BTreeSet;

use kraftd_protocol::{
    Uuid,
    records::{BrokerRegistrationChangeRecord, FENCE, MetadataRecord, UNFENCE},
};

use super::{
    edits::{Edit, Restart},
    transition::{Part, Transition},
};
use crate::{
    broker_quirks,
    brokers::{Broker, fencing::FencingCause},
    topics::Mark,
};

const IN_CONTROLLED_SHUTDOWN: i8 = 1;
const FEW_LEADERLESS: u64 = 1_000;

/// How the previous process of a broker has ended, as far as the controller can tell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    Orderly,
    /// The broker reports an orderly stop that no registration confirms. So none of its disks is blank, but they may be
    /// old copies. Its replicas count as after a crash.
    Unchecked,
    Crash,
}

impl Transition {
    /// The broker leaves all ISRs, and is fenced. Both belong together: Java's leaders also wait for an unfenced
    /// follower outside the ISR if it was caught up lately (`Partition.maybeIncrementLeaderHW`).
    pub(crate) fn fence(&mut self, cause: FencingCause) {
        self.fenced_for = (!self.broker().fenced).then_some(cause);
        self.then([
            Part::Reread,
            Part::Edit(Mark::InIsr(self.id), Edit::Leave),
            Part::Write(self.registration_change(|it| it.fenced = FENCE)),
            log("handleBrokerFenced"),
        ]);
    }

    /// The broker is unfenced, and leads partitions that have no leader. It must not lead where its disk has just
    /// failed. Kafka elects it there, and nothing would take such a leadership away again.
    pub(crate) fn unfence(&mut self) {
        self.then([
            Part::Reread,
            Part::Write(self.registration_change(|it| it.fenced = UNFENCE)),
        ]);
        self.edit_leaderless(Edit::Join);
        self.then([log("handleBrokerUnfenced")]);
    }

    /// The broker leaves all ISRs, but is not fenced yet.
    pub(crate) fn begin_shutdown(&mut self) {
        self.then([Part::Reread]);
        if !self.broker().in_controlled_shutdown {
            let begin = |it: &mut BrokerRegistrationChangeRecord| {
                it.in_controlled_shutdown = IN_CONTROLLED_SHUTDOWN;
            };
            self.then_write(self.registration_change(begin));
        }
        self.then([
            Part::Edit(Mark::InIsr(self.id), Edit::Leave),
            Part::BeginShutdown,
            Part::Log(format!("enterControlledShutdown[{}]", self.id)),
        ]);
    }

    /// The partitions that have a replica on the broker and no leader get one, if their topics allow that.
    pub(crate) fn elect_missing_leaders(&mut self) {
        self.then([Part::Reread]);
        self.edit_leaderless(Edit::Elect);
    }

    /// A new process replaces the `previous` one. The state of this transition must have the new registration already.
    /// The log gets the number of records between the two texts of `message`.
    ///
    /// The old process leaves all ISRs. If it did not stop in order, the broker may lack acknowledged messages, and
    /// leaves all ELRs too (KIP-966). If its directories only have new ids, its replicas keep their ranks.
    pub(crate) fn restart(
        &mut self,
        previous: Option<&Broker>,
        stop: Stop,
        message: (String, String),
    ) {
        let (id, was_orderly) = (self.id, stop == Stop::Orderly);
        let old = previous.map_or(&[][..], |it| &it.directories);
        let new = &self.broker().directories;
        let gone: Vec<Uuid> = old.iter().copied().filter(|it| !new.contains(it)).collect();
        let is_renamed = was_orderly && broker_quirks::are_renamed(old, new);
        // Nothing is known of the directories of a broker that was unregistered.
        let is_unknown = previous.is_none();
        let has_lost = !is_renamed && (is_unknown && stop == Stop::Crash || !gone.is_empty());
        if is_renamed {
            tracing::warn!(
                "Broker {id} has stopped in order with the directories {}, and now has {}. Its replicas count as intact.",
                list(old),
                list(new)
            );
        }
        let edit = Edit::Restart(Restart {
            was_orderly,
            renamed: if is_renamed { gone } else { Vec::new() },
            has_lost,
        });
        match () {
            () if is_renamed => self.edit([Mark::InIsr(id), Mark::OutOfSync(id)], edit),
            () if has_lost || is_unknown => self.edit_dependent(edit),
            () if was_orderly => self.edit([Mark::InIsr(id)], edit),
            () => self.edit([Mark::InIsr(id), Mark::InElr(id)], edit),
        }
        let context = match was_orderly {
            true => "handleBrokerShutdown",
            false => "handleBrokerUncleanShutdown",
        };
        self.then([Part::LogTwice(context.to_owned(), message)]);
    }

    /// The broker is unregistered. The state of this transition must not have it any more.
    pub(crate) fn unregister(&mut self) {
        self.edit_dependent(Edit::Leave);
        self.then([log("handleBrokerUnregistered")]);
    }

    /// The broker reports the replicas that it has not reported yet.
    pub(crate) fn ask_for_unreported(&mut self) {
        self.edit([Mark::Unreported(self.id)], Edit::AskForDirectory);
    }

    /// The running broker registers again, with these directories. Its replicas in any other one leave the ISR.
    pub(crate) fn keep_only(&mut self, directories: &[Uuid]) {
        let (id, topics, before) = (self.id, &self.state.topics, self.broker());
        // The usual case must not examine all partitions of the broker.
        if before.directories == directories {
            return;
        }
        let after = Broker {
            directories: directories.to_vec(),
            ..before.clone()
        };
        let in_sync = topics.marked_from(Mark::InIsr(id), Default::default());
        let used = in_sync.filter_map(|(_, partition)| partition.directory(id));
        let gone =
            BTreeSet::from_iter(used.filter(|it| before.has_online(*it) && !after.has_online(*it)));
        self.leave_directories(gone);
    }

    fn leave_directories(&mut self, directories: impl IntoIterator<Item = Uuid>) {
        let id = self.id;
        for directory in directories {
            self.then([
                Part::Edit(Mark::InIsr(id), Edit::LeaveDirectory(directory)),
                Part::Log(format!("handleDirectoriesOffline[{id}:{directory}]")),
            ]);
        }
    }

    /// Directories of the broker have failed. Its replicas there leave the ISR, and its registration loses the
    /// directories. Replicas whose directory was never reported may have been there, and count as lost. The broker then
    /// reports those that it still has.
    pub(crate) fn fail_directories(&mut self, offline: &[Uuid]) {
        let (id, directories) = (self.id, self.broker().directories.iter());
        let (newly_offline, online): (Vec<Uuid>, Vec<Uuid>) =
            directories.partition(|directory| offline.contains(directory));
        if newly_offline.is_empty() {
            return;
        }
        tracing::warn!(
            "Directories {} in broker {id} marked offline, remaining directories: {}",
            list(&newly_offline),
            list(&online)
        );
        self.leave_directories(newly_offline);
        let log = Part::Log(format!("handleDirectoriesOffline[{id}]"));
        self.then([
            Part::Edit(Mark::Unreported(id), Edit::Lose),
            log.clone(),
            Part::Write(self.registration_change(|it| it.log_dirs = online)),
        ]);
        // A replacement may have waited for a replica on these disks.
        if !self.notes.replacements.is_empty() {
            self.then([Part::Reread]);
            self.edit_leaderless(Edit::ElectReplacement);
            self.then([log]);
        }
    }

    /// Edits the partitions whose leader may depend on the broker: those in which it is complete, and those that it may
    /// have kept waiting.
    fn edit_dependent(&mut self, edit: Edit) {
        self.edit([Mark::InIsr(self.id), Mark::InElr(self.id)], edit.clone());
        self.edit_leaderless(Edit::IfIncomplete(edit.into()));
    }

    /// Kafka examines all partitions without a leader. If they are many, this examines only those of the broker.
    /// Otherwise the start of a cluster would cost the product of its brokers and its partitions.
    fn edit_leaderless(&mut self, edit: Edit) {
        match self.state.topics.counts().offline {
            ..=FEW_LEADERLESS => self.edit([Mark::Leaderless], edit),
            _ => self.edit([Mark::LeaderlessOn(self.id)], edit),
        }
    }

    fn edit<const N: usize>(&mut self, marks: [Mark; N], edit: Edit) {
        self.then(marks.map(|mark| Part::Edit(mark, edit.clone())));
    }

    fn broker(&self) -> &Broker {
        let broker = self.state.brokers.get(self.id);
        broker.expect("only a registered broker has this event")
    }

    pub(crate) fn registration_change(
        &self,
        set: impl FnOnce(&mut BrokerRegistrationChangeRecord),
    ) -> MetadataRecord {
        let mut change = BrokerRegistrationChangeRecord {
            broker_id: self.id,
            broker_epoch: self.broker().epoch,
            ..Default::default()
        };
        set(&mut change);
        change.into()
    }
}

fn log(context: &str) -> Part {
    Part::Log(context.to_owned())
}

fn list(directories: &[Uuid]) -> String {
    let directories: Vec<String> = directories.iter().map(Uuid::to_string).collect();
    format!("[{}]", directories.join(", "))
}
