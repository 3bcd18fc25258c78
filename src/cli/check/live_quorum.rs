//! `kraftd check --cluster HOST:PORT`: whether kraftd can replace the controllers of a running quorum. Copies the committed
//! metadata as an observer does, which changes nothing, and replays all of it.

use std::{
    collections::BTreeMap,
    path::Path,
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    client::{
        connection::{Connector, RequestError},
        remote_log::{self, RemoteLog},
    },
    console::say,
    controller::{SnapshotLoader, replay},
    inspect::first_difference,
    metadata::{State, brokers::registration::PREVIEW},
    protocol::{
        Offset, OffsetAndEpoch,
        features::{METADATA_VERSION, VersionRange},
    },
    transport::PeerError,
    words::counted,
};

use super::live_nodes::{self, LiveNodes, unsupported_levels};
use crate::cli::fail;

/// How often `--follow` looks for new records.
const POLL: Duration = Duration::from_secs(1);

/// How long `--follow` waits for a leader that can be reached.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// For how many batches `--follow` keeps the state. The leader offers a snapshot only when it has written all of it, and the
/// log has grown by then.
const KEPT_STATES: usize = 2_000;

/// `file` configures a controller of the quorum. It is needed if the quorum uses TLS or SASL.
pub fn run(addresses: &[String], file: Option<&Path>, follow: bool) -> ExitCode {
    match check(addresses, file, follow) {
        Ok(verdict) => verdict,
        Err(error) => fail(error),
    }
}

fn check(addresses: &[String], file: Option<&Path>, follow: bool) -> Result<ExitCode, String> {
    let connector = Connector::of_file(file, remote_log::TIMEOUT);
    let connector = connector.map_err(|error| error.to_string())?;
    let addresses = addresses
        .iter()
        .map(|text| remote_log::address(text).ok_or_else(|| format!("{text} is not HOST:PORT")))
        .collect::<Result<Vec<_>, _>>()?;
    let (nodes, (log, snapshot)) = first_that_answers(&addresses, &connector, |address| {
        let opened = RemoteLog::open(address, &connector)?;
        Ok((LiveNodes::ask(address, &connector), opened))
    })?;
    let mut errors = nodes.errors();
    let mut copy = match Copy::of(log, snapshot) {
        Ok(copy) => copy,
        Err(error) if errors.is_empty() => return Err(error),
        // A level that kraftd does not support also ends the replay.
        Err(_) => return Ok(refuse(&errors)),
    };
    for error in copy.errors() {
        if !errors.contains(&error) {
            errors.push(error);
        }
    }
    say!("{}", copy.summary());
    let warnings = nodes
        .both_roles(&copy.state)
        .into_iter()
        .chain(nodes.warnings());
    for warning in warnings.chain(copy.warnings()) {
        say!("warning: {warning}.");
    }
    if !errors.is_empty() {
        return Ok(refuse(&errors));
    }
    say!("kraftd can replace the controllers of this quorum.");
    if !follow {
        return Ok(ExitCode::SUCCESS);
    }
    loop {
        thread::sleep(POLL);
        copy.follow(&addresses, &connector)?;
    }
}

fn refuse(errors: &[String]) -> ExitCode {
    for error in errors {
        say!("error: {}.", error.trim_end_matches('.'));
    }
    say!("kraftd cannot replace the controllers of this quorum yet.");
    ExitCode::FAILURE
}

/// Calls `open` for one address after the other. The error tells what each of them said.
fn first_that_answers<T>(
    addresses: &[(&str, u16)],
    connector: &Connector,
    open: impl Fn((&str, u16)) -> Result<T, RequestError>,
) -> Result<T, String> {
    let mut errors = Vec::new();
    for (host, port) in addresses {
        match open((host, *port)) {
            Ok(opened) => return Ok(opened),
            Err(error) => {
                let hint = hint((host, *port), error.kind, connector);
                errors.push(format!("{host}:{port}: {error}{hint}"));
            }
        }
    }
    Err(errors.join("\n"))
}

fn hint(address: (&str, u16), kind: PeerError, connector: &Connector) -> String {
    if !matches!(kind, PeerError::NotKafka | PeerError::Closed) {
        return String::new();
    }
    if let Some(reason) = live_nodes::too_old(address, connector) {
        return format!(". This controller {reason}");
    }
    let of_leader = live_nodes::leader(address, connector).and_then(|leader| {
        let reason = live_nodes::too_old((&leader.host, leader.port), connector)?;
        Some(format!(". Its leader, controller {}, {reason}", leader.id))
    });
    of_leader.unwrap_or_else(|| {
        ". If this listener uses TLS or SASL, add the file of one of its controllers to the command"
            .to_owned()
    })
}

/// The metadata of the quorum as kraftd understands it.
struct Copy {
    log: RemoteLog,
    state: State,
    /// The end of what was replayed.
    end: OffsetAndEpoch,
    /// With `--follow`: the state at the ends of the newest batches. It is empty before.
    recent: BTreeMap<Offset, State>,
    /// The end of the newest snapshot that was loaded.
    loaded: Offset,
}

impl Copy {
    /// Reads the snapshot and the log after it, up to the high watermark.
    fn of(mut log: RemoteLog, snapshot: Option<OffsetAndEpoch>) -> Result<Copy, String> {
        let state = snapshot.map(|id| load(&mut log, id)).transpose()?;
        let end = snapshot.unwrap_or_default();
        let mut copy = Copy {
            log,
            state: state.unwrap_or_default(),
            end,
            recent: BTreeMap::new(),
            loaded: end.offset,
        };
        copy.replay_until(None)?
            .map_err(|error| error.to_string())?;
        match copy.state.metadata_version() {
            Some(_) => Ok(copy),
            None => Err(format!(
                "the leader reports no committed {METADATA_VERSION}. If it was elected a moment ago, run the command again"
            )),
        }
    }

    /// Replays the log up to `end`, or up to the high watermark. The inner error says that the leader has stopped sending
    /// the log.
    fn replay_until(
        &mut self,
        end: Option<OffsetAndEpoch>,
    ) -> Result<Result<(), RequestError>, String> {
        while end.is_none_or(|end| self.end.offset < end.offset)
            && let Some(batch) = self.log.next()
        {
            let batch = match batch {
                Ok(batch) => batch,
                Err(error) => return Ok(Err(error)),
            };
            replay(&mut self.state, &batch)?;
            self.end = OffsetAndEpoch {
                offset: batch.end_offset(),
                epoch: batch.epoch(),
            };
            if !self.recent.is_empty() {
                self.keep_state();
            }
        }
        Ok(Ok(()))
    }

    fn keep_state(&mut self) {
        let state = self.state.stable().clone();
        self.recent.insert(self.end.offset, state);
        if self.recent.len() > KEPT_STATES {
            self.recent.pop_first();
        }
    }

    /// Replays what is new, and compares the state with a new snapshot, if there is one.
    fn follow(&mut self, addresses: &[(&str, u16)], connector: &Connector) -> Result<(), String> {
        self.keep_state();
        let snapshots = self.log.newest_snapshot();
        let snapshots = snapshots.and_then(|newest| Ok((newest, self.log.extend()?)));
        let Ok((newest, instead_of_records)) = snapshots else {
            return self.find_leader(addresses, connector);
        };
        if instead_of_records.is_some() {
            return Err(format!(
                "the leader deleted the records from offset {} on before kraftd could read them. Run the command again",
                self.end.offset
            ));
        }
        if let Some(id) = newest.filter(|id| id.offset > self.loaded) {
            if self.replay_until(Some(id))?.is_err() {
                return self.find_leader(addresses, connector);
            }
            self.compare(id)?;
        }
        if self.replay_until(None)?.is_err() {
            return self.find_leader(addresses, connector);
        }
        match self.errors().first() {
            Some(error) => Err(format!(
                "{error}. This changed while kraftd was following the log"
            )),
            None => Ok(()),
        }
    }

    /// Compares a snapshot with the state at its end. Does nothing if the replay has not reached this offset: a new leader
    /// reports no high watermark at first.
    fn compare(&mut self, id: OffsetAndEpoch) -> Result<(), String> {
        let Some(replayed) = self.recent.get(&id.offset) else {
            return Ok(());
        };
        // The leader may have deleted the snapshot, or resigned.
        let Ok(loaded) = SnapshotLoader::new(id)
            .postpone_indexes()
            .try_load(self.log.snapshot(id))
        else {
            return Ok(());
        };
        let state = loaded.map_err(|error| error.to_string())?.state;
        if let Some(record) = first_difference(&state, replayed) {
            return Err(format!(
                "snapshot {id} differs from the metadata that kraftd has replayed up to that offset. The first \
                 difference is in a {record} record. Keep the Java controllers, and report this with the output of \
                 kraftd dump for the snapshot and the log"
            ));
        }
        say!("Snapshot {id} matches the metadata that kraftd has replayed.");
        self.loaded = id.offset;
        Ok(())
    }

    /// Connects to the next leader, to read on from where the copy ends.
    fn find_leader(
        &mut self,
        addresses: &[(&str, u16)],
        connector: &Connector,
    ) -> Result<(), String> {
        let lost = Instant::now();
        loop {
            let open = |address: (&str, u16)| RemoteLog::open_at(address, self.end, connector);
            match first_that_answers(addresses, connector, open) {
                Ok(log) => {
                    self.log = log;
                    return Ok(());
                }
                Err(error) if lost.elapsed() > LEADER_TIMEOUT => return Err(error),
                Err(_) => thread::sleep(POLL),
            }
        }
    }

    fn summary(&self) -> String {
        let topics = self.state.topics.iter();
        let partitions = topics.map(|(_, id)| self.state.topics.partition_count(id) as usize);
        let version = self.state.metadata_version().and_then(|it| it.name());
        format!(
            "Metadata up to offset {}, metadata.version {}: {}, {}, {}.",
            self.end.offset,
            version.unwrap_or("unknown"),
            counted(self.state.brokers.iter().count(), "broker"),
            counted(self.state.topics.iter().count(), "topic"),
            counted(partitions.sum::<usize>(), "partition"),
        )
    }

    /// Returns what keeps kraftd from replacing the controllers.
    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let offers = self.state.brokers.supported(METADATA_VERSION);
        let previews = offers.filter(|(_, range)| *range == VersionRange::DISABLED);
        errors.extend(previews.map(|(id, _)| format!("broker {id} is not supported: {PREVIEW}")));
        errors.extend(unsupported_levels(&self.state.features.finalized()));
        errors
    }

    /// Returns what works differently with kraftd.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.state.acls.is_empty() {
            warnings.push(format!(
                "the metadata has {}. Configure kraftd with the authorizer.class.name and super.users of these \
                 controllers",
                counted(self.state.acls.len(), "ACL")
            ));
        }
        if !self.state.tokens.is_empty() {
            warnings.push(
                "the metadata has delegation tokens. Configure kraftd with the delegation.token.secret.key of these \
                 controllers"
                    .to_owned(),
            );
        }
        warnings
    }
}

fn load(log: &mut RemoteLog, id: OffsetAndEpoch) -> Result<State, String> {
    match SnapshotLoader::new(id)
        .postpone_indexes()
        .try_load(log.snapshot(id))
    {
        Err(error) => Err(error.to_string()),
        Ok(loaded) => loaded
            .map(|loaded| loaded.state)
            .map_err(|error| error.to_string()),
    }
}
