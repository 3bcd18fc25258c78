//! The queues in front of a controller. There are four lanes, so that a flood of administrative requests delays
//! neither the quorum nor the brokers' sessions. A lane that has waited gets a share of the time, so none starves.

use std::{collections::VecDeque, time::Duration};

use kraftd_base::time::Time;
use kraftd_protocol::api::Request;

/// An input that has waited this long may overtake the inputs of more urgent lanes.
const PATIENCE_MS: u64 = 20;
/// If an input has kept others waiting, its lane does not overtake for this many times as long. So it gets up to a
/// quarter of the time.
const PAUSE_FACTOR: u32 = 3;
/// Pauses add up, and count only beyond this time. So many short inputs can overtake in a row.
const CREDIT: Duration = Duration::from_millis(3);
/// Enough time for the fetches of all voters and brokers.
const MAX_PROTECTION: Duration = Duration::from_millis(50);

/// A queue. The first one is the most urgent. `apis.rs` says which lane a request waits in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The quorum itself, and the requests that keep brokers alive.
    Quorum,
    /// Other requests of brokers. The removal of a broker keeps its place among them, once it is out of its envelope.
    Broker,
    /// The results of probes. When a rack dies, hundreds of them wait, and each fences a broker.
    Probes,
    /// Requests of people and their tools.
    Admin,
}

impl Lane {
    /// The lane of [`Effect::Resume`](super::Effect::Resume). Voters and brokers begin each connection with
    /// ApiVersions, which waits in this lane, too. So they can connect during a large operation.
    pub const OF_RESUME: Lane = Lane::Broker;

    /// Returns the lane of a write that has reached the active controller. There the requests of brokers keep their
    /// order, and need not wait for those of administrators.
    pub(super) fn of_write(request: &Request) -> Lane {
        match Lane::of_request(request.api_key()) {
            Lane::Quorum | Lane::Broker | Lane::Probes => Lane::Broker,
            Lane::Admin => Lane::Admin,
        }
    }
}

/// The waiting inputs, by lane.
pub struct Lanes<T> {
    /// Each input with the time of its arrival.
    queues: [VecDeque<(Time, T)>; 4],
    /// Until when each lane does not overtake.
    paused_until: [Time; 4],
    /// Until when no lane overtakes the quorum. So the quorum never waits for two long inputs of others in a row.
    protected_until: Time,
    /// The lane of the last input, and when it was taken.
    last: Option<(usize, Time)>,
}

impl<T> Default for Lanes<T> {
    fn default() -> Lanes<T> {
        Lanes {
            queues: Default::default(),
            paused_until: Default::default(),
            protected_until: Time(0),
            last: None,
        }
    }
}

impl<T> Lanes<T> {
    pub fn push(&mut self, now: Time, lane: Lane, input: T) {
        self.queues[lane as usize].push_back((now, input));
    }

    /// Removes and returns the next input. The previous one must be finished.
    pub fn pop(&mut self, now: Time) -> Option<T> {
        const QUORUM: usize = Lane::Quorum as usize;
        let mut waiting = self
            .queues
            .iter()
            .enumerate()
            .filter_map(|(lane, it)| Some((lane, it.front()?.0)));
        let oldest = waiting.clone().map(|(_, since)| since).min();
        if let Some(((lane, taken), oldest)) = self.last.take().zip(oldest)
            && lane != QUORUM
        {
            let delay = now - taken.max(oldest);
            self.paused_until[lane] =
                self.paused_until[lane].clamp(now, now + CREDIT) + delay * PAUSE_FACTOR;
            self.protected_until = now + delay.min(MAX_PROTECTION);
        }
        let (most_urgent, _) = waiting.next()?;
        let overdue = waiting.filter(|(lane, since)| {
            now.ms_since(*since) >= PATIENCE_MS && self.paused_until[*lane] < now + CREDIT
        });
        let overtaking = overdue
            .min_by_key(|(lane, _)| self.paused_until[*lane])
            .filter(|_| most_urgent != QUORUM || self.protected_until < now);
        let lane = overtaking.map_or(most_urgent, |(lane, _)| lane);
        self.last = Some((lane, now));
        self.queues[lane].pop_front().map(|(_, input)| input)
    }

    /// Removes and returns the oldest input of one lane.
    pub(super) fn pop_from(&mut self, lane: Lane) -> Option<T> {
        let oldest = self.queues[lane as usize].pop_front();
        oldest.map(|(_, input)| input)
    }

    pub(super) fn has_input(&self, lane: Lane) -> bool {
        !self.queues[lane as usize].is_empty()
    }

    pub(super) fn len_of(&self, lane: Lane) -> usize {
        self.queues[lane as usize].len()
    }

    pub fn is_empty(&self) -> bool {
        self.queues.iter().all(VecDeque::is_empty)
    }

    pub fn len(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }

    /// Drops all inputs for which `fits` returns false.
    pub fn retain(&mut self, mut fits: impl FnMut(&T) -> bool) {
        self.queues
            .iter_mut()
            .for_each(|lane| lane.retain(|(_, input)| fits(input)));
    }

    pub(crate) fn into_inputs(self) -> impl Iterator<Item = T> {
        self.queues.into_iter().flatten().map(|(_, input)| input)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.queues.iter().flatten().map(|(_, input)| input)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [Lane; 4] = [Lane::Quorum, Lane::Broker, Lane::Probes, Lane::Admin];

    #[test]
    fn new_inputs_are_served_by_urgency() {
        let mut lanes = Lanes::default();
        ALL.into_iter()
            .rev()
            .for_each(|lane| lanes.push(Time(0), lane, lane));
        assert_eq!(
            [1, 2, 3, 4].map(|ms| lanes.pop(Time(0).plus_ms(ms))),
            ALL.map(Some)
        );
    }

    #[test]
    fn the_quorum_goes_first_after_a_long_request() {
        let mut lanes = Lanes::default();
        lanes.push(Time(0), Lane::Admin, Lane::Admin);
        lanes.pop(Time(0));
        ALL.into_iter()
            .for_each(|lane| lanes.push(Time(1), lane, lane));
        assert_eq!(lanes.pop(Time(0).plus_ms(1_000)), Some(Lane::Quorum));
    }

    #[test]
    fn short_inputs_get_several_turns_between_two_long_ones() {
        let mut lanes = Lanes::default();
        for lane in [Lane::Broker, Lane::Probes].repeat(1_000) {
            lanes.push(Time(0), lane, lane);
        }
        let every_20_us = (0..).map(|turn| Time(20 * turn).plus_ms(PATIENCE_MS));
        let turns = every_20_us
            .take_while(|now| lanes.pop(*now) == Some(Lane::Probes))
            .count();
        assert!((20..200).contains(&turns), "{turns}");
    }

    #[test]
    fn full_lanes_share_the_time_whatever_their_inputs_cost() {
        for cost_ms in [
            [1, 1, 1, 1],
            [1, 1, 1, 100],
            [1, 100, 1, 1],
            [1, 1, 20, 1],
            [1, 50, 50, 50],
        ] {
            let (mut lanes, mut now, mut used_ms) = (Lanes::default(), Time(0), [0; 4]);
            ALL.repeat(10_000)
                .into_iter()
                .for_each(|lane| lanes.push(now, lane, lane as usize));
            while now < Time(0).plus_ms(10_000) {
                let lane = lanes.pop(now).expect("an input");
                used_ms[lane] += cost_ms[lane];
                now = now.plus_ms(cost_ms[lane]);
            }
            assert!(
                used_ms[0] >= 4_000 && used_ms.iter().all(|ms| *ms >= 400),
                "{used_ms:?}"
            );
        }
    }
}
