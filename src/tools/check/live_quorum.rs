//! `kraftd check --cluster HOST:PORT`: whether kraftd can replace the controllers of a running quorum. Copies the
//! committed metadata as an observer does, which changes nothing, and replays all of it.

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

use kraftd_base::words::counted;
use kraftd_metadata::{State, brokers::registration::PREVIEW};
use kraftd_node::{
    client::{
        connection::{Connector, RequestError},
        quorum,
        remote_log::RemoteLog,
        target::Target,
    },
    transport::PeerError,
};
use kraftd_protocol::{
    ErrorCode, Offset, OffsetAndEpoch,
    features::{METADATA_VERSION, VersionRange},
};

use super::live_nodes::{self, LiveNodes, unsupported_levels};
use crate::{
    failure::{Outcome, fail},
    inspect::{ReadError, Replica, Start, first_difference},
};

/// How often `--follow` looks for new records.
const POLL: Duration = Duration::from_secs(1);

/// How long `--follow` waits for a leader that can be reached.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// For how many batches `--follow` keeps the state. The leader offers a snapshot only when it has written all of it,
/// and the log has grown by then.
const KEPT_STATES: usize = 2_000;

pub struct Examination {
    /// `None` if one of the errors has ended the replay.
    pub copy: Option<Copy>,
    /// What works differently with kraftd, or could not be checked.
    pub warnings: Vec<String>,
    /// What keeps kraftd from replacing the controllers.
    pub errors: Vec<String>,
}

impl Examination {
    pub fn of(target: &Target) -> Outcome<Examination> {
        let nodes = first_that_answers(target, |address, connector| {
            RemoteLog::open(address, connector)?;
            Ok(LiveNodes::ask(address, connector))
        })?;
        let (mut warnings, mut errors) = (Vec::new(), nodes.errors());
        let copy = match Replica::read(target, Start::Newest, &|_| ()) {
            Ok(replica) => Some(Copy {
                replica,
                recent: BTreeMap::new(),
            }),
            Err(error) if errors.is_empty() => return Err(error.into()),
            Err(_) => None,
        };
        if let Some(copy) = &copy {
            errors.extend(Vec::from_iter(
                copy.errors().into_iter().filter(|it| !errors.contains(it)),
            ));
            warnings.extend(nodes.both_roles(copy.state()));
            warnings.extend([nodes.warnings(), copy.warnings()].concat());
        }
        Ok(Examination {
            copy,
            warnings,
            errors,
        })
    }
}

/// Calls `open` for all addresses at once. The error tells what each of them said.
fn first_that_answers<T: Send + 'static>(
    target: &Target,
    open: impl Fn((&str, u16), &Connector) -> Result<T, RequestError> + Clone + Send + 'static,
) -> Outcome<T> {
    let opened = target.first(move |address, connector| {
        let opened = open(address, connector);
        let has_answered = opened
            .as_ref()
            .err()
            .is_none_or(|it| it.code != ErrorCode::NONE || is_refusal(it));
        let too_old = has_answered.then(|| too_old(address, connector));
        let reason = match (too_old.flatten(), opened) {
            (Some(reason), _) => reason,
            (None, Err(error)) if is_refusal(&error) => format!(
                "{error}. If this listener uses TLS or SASL, add --command-config FILE, or the file of one of its controllers"
            ),
            (None, opened) => return opened,
        };
        Err(RequestError::new(PeerError::Other, reason))
    });
    Ok(opened?)
}

fn is_refusal(error: &RequestError) -> bool {
    matches!(error.kind, PeerError::NotKafka | PeerError::Closed)
}

/// Returns a sentence if this controller or its leader cannot share a quorum with kraftd.
fn too_old(address: (&str, u16), connector: &Connector) -> Option<String> {
    if let Some(reason) = live_nodes::too_old(address, connector) {
        return Some(format!("This controller {reason}"));
    }
    let leader = quorum::leader(address, connector)?;
    let reason = live_nodes::too_old((&leader.host, leader.port), connector)?;
    Some(format!("Its leader, controller {}, {reason}", leader.id))
}

/// The metadata of the quorum as kraftd understands it.
pub struct Copy {
    replica: Replica<()>,
    /// The state at the ends of the newest batches, after the last snapshot that was compared.
    recent: BTreeMap<Offset, State>,
}

impl Copy {
    /// Follows the log until the leader has a new snapshot. Fails if that differs from the replay.
    pub fn compare_next_snapshot(&mut self, target: &Target) -> Outcome<OffsetAndEpoch> {
        let mut last_success = Instant::now();
        let (id, snapshot) = loop {
            thread::sleep(POLL);
            let polled = self.poll();
            if let Some(error) = self.errors().first() {
                return fail!("{error}. This changed while kraftd was following the log");
            }
            match polled {
                Ok(Some(found)) => break found,
                Ok(None) => last_success = Instant::now(),
                Err(error @ ReadError::Unreadable(_)) => return Err(error.into()),
                Err(error) => {
                    let found = self.find_leader(target);
                    if last_success.elapsed() > LEADER_TIMEOUT {
                        return found.and(Err(error.into()));
                    }
                }
            }
        };
        if let Some(record) = first_difference(&snapshot, &self.recent[&id.offset]) {
            return fail!(
                "snapshot {id} differs from the metadata that kraftd has replayed up to that offset. The first \
                 difference is in a {record} record. Keep the Java controllers, and report this with the output of \
                 kraftd dump for the snapshot and the log"
            );
        }
        self.recent.retain(|offset, _| *offset > id.offset);
        Ok(id)
    }

    /// Replays what is new. Returns the newest snapshot, if the state at its end is known.
    fn poll(&mut self) -> Result<Option<(OffsetAndEpoch, State)>, ReadError> {
        let newest = self.replica.leader.newest_snapshot()?;
        self.replica.refresh_with(&mut |content| {
            self.recent
                .insert(content.id.offset, content.state.stable().clone());
            let oldest = self
                .recent
                .keys()
                .find(|it| newest.is_none_or(|id| id.offset != **it));
            if let Some(&oldest) = oldest.filter(|_| self.recent.len() > KEPT_STATES) {
                self.recent.remove(&oldest);
            }
        })?;
        let known = newest.filter(|id| self.recent.contains_key(&id.offset));
        known
            .map(|id| Ok((id, self.replica.snapshot(id)?)))
            .transpose()
    }

    /// Connects to the next leader, to read on from where the copy ends.
    fn find_leader(&mut self, target: &Target) -> Outcome {
        let end = self.replica.content.id;
        let open = move |address: (&str, u16), connector: &Connector| {
            RemoteLog::open_at(address, end, connector)
        };
        first_that_answers(target, open).map(|leader| self.replica.leader = leader)
    }

    fn state(&self) -> &State {
        self.replica.state()
    }

    pub fn summary(&self) -> String {
        let topics = self.state().topics.iter();
        let partitions = topics.map(|(_, id)| self.state().topics.partition_count(id) as usize);
        let version = self.state().metadata_version().and_then(|it| it.name());
        format!(
            "Metadata up to offset {}, metadata.version {}: {}, {}, {}.",
            self.replica.content.id.offset,
            version.unwrap_or("unknown"),
            counted(self.state().brokers.iter().count(), "broker"),
            counted(self.state().topics.iter().count(), "topic"),
            counted(partitions.sum::<usize>(), "partition"),
        )
    }

    /// Returns what keeps kraftd from replacing the controllers.
    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let offers = self.state().brokers.supported(METADATA_VERSION);
        let previews = offers.filter(|(_, range)| *range == VersionRange::DISABLED);
        errors.extend(previews.map(|(id, _)| format!("broker {id} is not supported: {PREVIEW}")));
        errors.extend(unsupported_levels(&self.state().features.finalized()));
        errors
    }

    /// Returns what works differently with kraftd.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.state().acls.is_empty() {
            warnings.push(format!(
                "the metadata has {}. Configure kraftd with the authorizer.class.name and \
                 super.users of these controllers",
                counted(self.state().acls.len(), "ACL")
            ));
        }
        if !self.state().tokens.is_empty() {
            warnings.push(
                "the metadata has delegation tokens. Configure kraftd with the delegation.token.secret.key of these \
                 controllers"
                    .to_owned(),
            );
        }
        warnings
    }
}
