//! The service check: while clients are waiting, some client must get a response within a time
//! limit. It applies to the whole run, including the storm.

use super::core::Core;
use super::progress::HeldUp;
use super::{Progress, Sim, Standing, What};
use crate::decider::Decider;
use crate::host::Host;
use crate::ids::Time;
use crate::monitor::{Breach, Form};
use crate::protocol::Protocol;
use crate::scenario::facts::SERVICE;
use crate::units::Span;

/// State of the service check.
#[derive(Debug, Default)]
pub(super) struct ServiceWatch {
    /// Maximum time that clients may wait without any response, or `None` if the check is disabled.
    within: Option<Span>,
    /// Number of outstanding operations.
    open: u64,
    /// Start of the current period in which clients have been waiting without any response.
    since: Option<Time>,
    /// The time at which the last outstanding operation was abandoned.
    given_up: Option<Time>,
    /// Whether a deadline check is already scheduled.
    looks: bool,
    answers: u64,
    failed: bool,
}

impl ServiceWatch {
    pub(super) fn new(within: Option<Span>) -> ServiceWatch {
        ServiceWatch { within, ..ServiceWatch::default() }
    }

    /// Returns the status of the service property, or `None` if the check is disabled.
    pub(super) fn standing(&self) -> Option<Standing> {
        self.within?;
        let progress = if self.failed { Progress::Failed } else { Progress::Held(self.answers) };
        Some(Standing { name: SERVICE.name.to_string(), form: Form::Always, progress })
    }
}

impl Core {
    /// Records the start of a client operation for the service check.
    pub(super) fn service_wanted(&mut self) {
        let now = self.now;
        let service = &mut self.service;
        let Some(within) = service.within else { return };
        service.open += 1;
        // A client that abandons an operation and immediately starts another counts as waiting
        // continuously.
        if service.given_up.take().is_some_and(|at| at < now) {
            service.since = None;
        }
        let since = *service.since.get_or_insert(now);
        if !std::mem::replace(&mut service.looks, true) {
            self.schedule(since + within, What::Service);
        }
    }

    /// Records that an operation got a response or was abandoned.
    pub(super) fn service_ended(&mut self, answered: bool) {
        let service = &mut self.service;
        if service.within.is_none() {
            return;
        }
        service.open -= 1;
        let idle = service.open == 0;
        if answered {
            service.answers += 1;
            service.since = (!idle).then_some(self.now);
        } else if idle {
            service.given_up = Some(self.now);
        }
    }

    /// If clients have waited too long for a response, returns the start of the wait and the time
    /// limit. Otherwise schedules the next check, if one is needed.
    fn look_at_service(&mut self) -> Option<(Time, Span)> {
        if self.extension.is_active() {
            return None;
        }
        let service = &mut self.service;
        service.looks = false;
        let (within, since) = (service.within?, service.since.filter(|_| service.open > 0)?);
        if since + within > self.now {
            service.looks = true;
            self.schedule(since + within, What::Service);
            return None;
        }
        service.failed = true;
        Some((since, within))
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Records a violation if clients have waited too long without any response.
    #[cold]
    pub(super) fn look_at_service(&mut self) {
        let Some((since, within)) = self.core.look_at_service() else { return };
        let place = self.core.clients.oldest().expect("an operation is outstanding");
        let call = &self.core.clients.calls()[place];
        let operation = &self.operations.history.operations[place].operation;
        let (process, called_at, called) = (call.process, call.called_at, call.called);
        let waits = if called_at > since {
            "their earlier operations were abandoned".to_string()
        } else {
            format!("the {operation} of {process}, called at {called_at} ms, has waited longest")
        };
        let mut sentence = format!(
            "no client got a response from {since} ms to {} ms ({within}): {waits}",
            self.core.now
        );
        let mut witnesses = vec![called];
        if let Some(HeldUp { nodes, events }) = self.core.held_up(since + within / 2) {
            sentence = format!("{sentence}; {nodes}");
            witnesses.extend(events);
        }
        let event = self.core.last;
        let breach = Breach::new("unserved", sentence).witnessed(witnesses);
        self.core.violated(SERVICE.name, breach, event);
    }
}
