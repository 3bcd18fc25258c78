//! `--bootstrap-server`: measures the replicas and the disks for a plan, and then how far the moves are.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use kraftd::{
    client::{
        connection::Connector,
        remote_log::RemoteLog,
        sizes::{Brokers, Sizes},
    },
    console::complain,
    failure::{Outcome, fail},
    metadata::{
        State,
        moves::{plan::space::Usage, planned_move::Move, progress::Progress},
    },
};

use super::{arguments::Arguments, session::Session};

/// A broker looks at each of its logs before it answers.
const ALL_LOGS_TIMEOUT: Duration = Duration::from_secs(30);
const SOME_LOGS_TIMEOUT: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The speed is the mean of this many samples. Brokers copy in bursts when they are throttled.
const MAX_SAMPLES: usize = 60;
const MIN_SAMPLES: usize = 4;

pub struct Gauge {
    brokers: Brokers,
    patient: Connector,
    quick: Connector,
    /// The new replicas of the moves under way.
    latest: Sizes,
    /// How many bytes were copied at each time.
    samples: VecDeque<(Instant, u64)>,
}

impl Gauge {
    /// Returns `None` without `--bootstrap-server`.
    pub fn open(arguments: &Arguments, leader: &mut RemoteLog) -> Outcome<Option<Gauge>> {
        if arguments.bootstrap_server.is_empty() {
            return Ok(None);
        }
        let connector = |timeout| {
            arguments
                .session
                .target
                .remote
                .connector(arguments.broker_config.as_deref(), timeout)
        };
        let (patient, quick) = (connector(ALL_LOGS_TIMEOUT)?, connector(SOME_LOGS_TIMEOUT)?);
        let ask = |(host, port): &(String, u16)| {
            let answer = Brokers::ask((host, *port), &patient);
            answer
                .inspect_err(|error| complain!("{host}:{port}: {error}"))
                .ok()
        };
        let brokers = arguments.bootstrap_server.iter().find_map(ask).ok_or(
            "Use the address of a broker's listener. If it has TLS or SASL, add --broker-config \
             FILE.",
        )?;
        if !leader.is_in_cluster(&brokers.cluster_id)? {
            return fail!(
                "That broker belongs to another cluster, {}.",
                brokers.cluster_id
            );
        }
        Ok(Some(Gauge {
            brokers,
            patient,
            quick,
            latest: Sizes::default(),
            samples: VecDeque::new(),
        }))
    }

    pub fn min_isr(&self) -> Option<usize> {
        self.brokers.min_isr(&self.quick)
    }

    /// This may take seconds, so it also brings the metadata up to date.
    pub fn usage(&self, session: &mut Session, max_percent: u8) -> Outcome<Usage> {
        let before = session.state().clone();
        let sizes = self.brokers.sizes(&before, None, &self.patient);
        for (id, error) in &sizes.failures {
            complain!("Cannot read the log sizes of broker {id}, so it gets no new moves: {error}");
        }
        session.refresh()?;
        Ok(sizes.usage([&before, session.state()], max_percent))
    }

    /// Returns the bytes of the moves that have ended, and of the copies so far.
    pub fn copied_bytes(&mut self, state: &State, progress: &Progress) -> u64 {
        let moves = state.moves_under_way();
        let is_due = self
            .samples
            .back()
            .is_none_or(|(at, _)| at.elapsed() >= SAMPLE_INTERVAL);
        if is_due {
            self.latest = self.brokers.sizes(state, Some(&moves), &self.quick);
        }
        let part = |it: &Move, id| self.latest.of_replica(it.key, id).min(it.bytes);
        let parts = moves
            .iter()
            .flat_map(|it| it.new_brokers().filter_map(|id| part(it, id)));
        let copied = parts.fold(progress.done_bytes, u64::saturating_add);
        if is_due {
            self.samples.push_back((Instant::now(), copied));
            self.samples
                .drain(..self.samples.len().saturating_sub(MAX_SAMPLES));
        }
        copied
    }

    /// Returns how long these bytes take at the recent speed, if anything was copied.
    pub fn ms_for(&self, bytes: u64) -> Option<i64> {
        let ((began, first), (ended, last)) = (self.samples.front()?, self.samples.back()?);
        let ms = || (*ended - *began).as_millis() as f64 * bytes as f64 / (last - first) as f64;
        (self.samples.len() >= MIN_SAMPLES && last > first).then(|| ms() as i64)
    }
}
