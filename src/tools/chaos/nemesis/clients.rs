//! Faults that only clients feel: those of the relay, of consumer groups, and of the user's service.

use std::time::Duration;

use kraftd_protocol::NodeId;

use super::Nemesis;
use crate::chaos::{
    error::{ChaosError, Result, wait_for},
    fault::{Action, Fault},
    link::{Link, Order},
    messages::Evictor,
    relay::{Hindrance, Relay},
};

/// As in Kubernetes.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The means for these faults.
pub(crate) struct Reach<'a> {
    pub link: &'a Link,
    pub relay: Relay,
    pub evictor: Evictor,
}

impl<'a> Nemesis<'a> {
    pub(super) fn reach(&mut self) -> Result<&mut Reach<'a>> {
        self.reach
            .as_mut()
            .ok_or_else(|| ChaosError::Impossible("this run has no relay".to_owned()))
    }

    pub(super) fn hinder(&mut self, broker: NodeId, fault: &Fault) -> Result<()> {
        let hindrance = match fault.kind.action {
            Action::LoseResponses => Hindrance::LostResponses,
            Action::Delay => Hindrance::Delay(delay(fault)),
            _ => Hindrance::Blackout,
        };
        self.reach().map(|it| it.relay.begin(broker, hindrance))
    }

    /// Returns whether the service runs, or has exited, within this time.
    pub(super) fn await_service(&mut self, runs: bool, timeout: Duration) -> Result<bool> {
        let link = self.reach()?.link;
        let look = || Ok((link.ask(Order::Look)?.service_runs == runs).then_some(()));
        Ok(wait_for("the service", timeout, look).is_ok())
    }

    pub(super) fn hit_service(&mut self, action: Action) -> Result<()> {
        let link = self.reach()?.link;
        link.ask(match action {
            Action::Kill => Order::KillService,
            Action::Stop => Order::StopService,
            _ => Order::PauseService,
        })?;
        if action == Action::Stop && !self.await_service(false, STOP_TIMEOUT)? {
            let text = format!("your service did not exit within {STOP_TIMEOUT:?}, and is killed");
            self.cluster.shared.history.tell(&text);
            link.ask(Order::KillService)?;
        }
        Ok(())
    }
}

pub(super) fn delay(fault: &Fault) -> Duration {
    Duration::from_millis(100 + fault.dice % 901)
}
