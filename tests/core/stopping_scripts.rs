//! The rules of a graceful shutdown (`src/base/stopping.rs`), as golden scripts in `scripts/stopping`. A script says
//! what one process observes and which signals it receives. Below each command follows what the process does, and how
//! long after its first signal.

use std::time::Duration;

use kraftd::{
    stopping::{self, Cluster, ControllerStop, LOOK_FOR_LEADER_AFTER, Role, Step},
    time::Time,
};

use crate::script::{self, Command};

/// The process under test: a controller, or a supervisor with one child.
#[derive(Default)]
struct World {
    now: Time,
    cluster: Cluster,
    is_dispensable: bool,
    first_signal: Option<Time>,
    controller: Option<ControllerStop>,
    supervised: Option<Role>,
    last_led: Time,
    has_ended: bool,
}

/// Step of the simulated clock, in milliseconds.
const TICK_MS: u64 = 10;

#[test]
fn stopping_scripts() {
    script::check("stopping", World::default, World::play);
}

impl World {
    fn play(&mut self, command: &mut Command) -> Result<String, String> {
        match command.name.as_str() {
            // `sees leader active=2 leaving=1`: there is a leader, and one of two active brokers shuts down.
            // `registered=3`: one more broker is fenced.
            "sees" => {
                let active_brokers = command.value("active")?.unwrap_or(0);
                self.cluster = Cluster {
                    has_leader: command.flag("leader"),
                    has_uncommitted_steps: command.flag("uncommitted-steps"),
                    registered_brokers: command.value("registered")?.unwrap_or(active_brokers),
                    active_brokers,
                    leaving_brokers: command.value("leaving")?.unwrap_or(0),
                };
                Ok(self.advance(0))
            }
            // The other controllers have elected a leader, or never needed this one.
            "dispensable" => {
                self.is_dispensable = true;
                Ok(self.advance(0))
            }
            // `supervises broker`: the process supervises a broker that does not stop by itself during the script.
            "supervises" => {
                self.supervised = Some(match command.word::<String>()?.as_str() {
                    "broker" => Role::Broker,
                    "controller" => Role::Controller,
                    other => return Err(format!("no such role: {other}")),
                });
                Ok(String::new())
            }
            "signal" => {
                let name: String = command.word()?;
                Ok(self.signal(&name))
            }
            // `advance 1500`: lets this many milliseconds pass.
            "advance" => {
                let ms = command.word()?;
                Ok(self.advance(ms))
            }
            other => Err(format!("no such command: {other}")),
        }
    }

    fn signal(&mut self, name: &str) -> String {
        let Some(first) = self.first_signal else {
            self.first_signal = Some(self.now);
            self.last_led = self.now + LOOK_FOR_LEADER_AFTER;
            if self.supervised.is_none() {
                self.controller = Some(ControllerStop::begin(self.now, self.cluster));
            }
            return format!("begins to stop\n{}", self.advance(0));
        };
        match stopping::forces_exit(name == "SIGINT", self.now - first) {
            true => self.end("ends at once"),
            false => "changes nothing\n".to_owned(),
        }
    }

    fn advance(&mut self, ms: u64) -> String {
        let (end, mut told) = (self.now.plus_ms(ms), String::new());
        loop {
            told += &self.look();
            if self.now >= end {
                return told;
            }
            self.now = self.now.plus_ms(TICK_MS);
        }
    }

    /// Returns what the process does at this time.
    fn look(&mut self) -> String {
        let Some(first) = self.first_signal.filter(|_| !self.has_ended) else {
            return String::new();
        };
        if let Some(role) = self.supervised {
            if self.cluster.has_leader {
                self.last_led = self.last_led.max(self.now);
            }
            let without_leader = match self.now > self.last_led {
                true => self.now - self.last_led,
                false => Duration::ZERO,
            };
            return match stopping::must_kill(role, self.now - first, without_leader) {
                true => self.end("kills it"),
                false => String::new(),
            };
        }
        let Some(stop) = &mut self.controller else {
            return String::new();
        };
        match stop.next(self.now, self.cluster, self.is_dispensable) {
            Step::ServeUntil(_) => String::new(),
            Step::HandOver => {
                let handed_over = self.outcome_line("hands over");
                handed_over + &self.look()
            }
            Step::End => self.end("ends"),
        }
    }

    fn end(&mut self, what: &str) -> String {
        self.has_ended = true;
        self.outcome_line(what)
    }

    fn outcome_line(&self, what: &str) -> String {
        let since = self.now - self.first_signal.unwrap_or_default();
        format!("{what} after {} ms\n", since.as_millis())
    }
}

/// A controller always exits within its time limit, whatever it observes. It never hands over while brokers are
/// shutting down and there is a leader, unless the time for brokers is over.
#[test]
fn a_controller_always_stops_within_its_time_limit() {
    let clusters = |number: u32| Cluster {
        has_leader: number & 1 != 0,
        has_uncommitted_steps: number == 3,
        registered_brokers: (number >> 1) as usize,
        active_brokers: (number >> 1) as usize,
        leaving_brokers: (number >> 2) as usize,
    };
    // The cluster that the controller observes in each of four periods, in every combination.
    const STRETCHES: u32 = 4;
    for stretch_ms in [40, 400, 3_000] {
        for script in 0..8_u32.pow(STRETCHES) {
            let seen = |ms: u64| clusters(script >> (3 * (ms / stretch_ms).min(3)));
            let mut stop = ControllerStop::begin(Time::default(), seen(0));
            let mut handed_over = None;
            let end = (0..).step_by(20).find(|ms| {
                let now = Time::default().plus_ms(*ms);
                let step = stop.next(now, seen(*ms), false);
                if step == Step::HandOver {
                    handed_over = Some(*ms);
                }
                step == Step::End
            });
            let (end, left) = (end.expect("an end"), handed_over.expect("it hands over"));
            assert!(end <= 10_520 && left + 500 <= end, "{script:o}: {end}");
            let cluster = seen(left);
            let leaves_broker = cluster.leaving_brokers > 0 && cluster.has_leader;
            assert!(!leaves_broker || left >= 10_000, "{script:o}: {left}");
        }
    }
}
