//! Faults that only clients feel: those of the relay, of consumer groups, and of the user's service.

use std::time::Duration;

use super::Nemesis;
use crate::{
    chaos::{
        error::{ChaosError, Result},
        fault::{Action, Fault},
        link::{Link, Order},
        messages::Evictor,
        relay::{Hindrance, Relay},
    },
    protocol::NodeId,
};

/// The means for these faults.
pub struct Reach<'a> {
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

    pub(super) fn hit_service(&mut self, action: Action) -> Result<()> {
        let order = match action {
            Action::Kill => Order::KillService,
            Action::Stop => Order::StopService,
            _ => Order::PauseService,
        };
        self.reach()?.link.ask(order).map(drop)
    }
}

pub(super) fn delay(fault: &Fault) -> Duration {
    Duration::from_millis(100 + fault.dice % 901)
}
