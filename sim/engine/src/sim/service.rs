//! Service at every moment of a run, the storm included: whether anybody is answered while clients
//! wait.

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

/// What is known of the service that a scenario asks for.
#[derive(Debug, Default)]
pub(super) struct ServiceWatch {
    /// How long clients may wait without any answer; absent: nobody asks.
    within: Option<Span>,
    /// How many operations are under way.
    open: u64,
    /// Since when somebody has waited and nobody had an answer.
    since: Option<Time>,
    /// When the last operation under way was given up.
    given_up: Option<Time>,
    /// Whether a look is scheduled.
    looks: bool,
    answers: u64,
    failed: bool,
}

impl ServiceWatch {
    pub(super) fn new(within: Option<Span>) -> ServiceWatch {
        ServiceWatch { within, ..ServiceWatch::default() }
    }

    /// How service stands, if somebody asks for it.
    pub(super) fn standing(&self) -> Option<Standing> {
        self.within?;
        let progress = if self.failed { Progress::Failed } else { Progress::Held(self.answers) };
        Some(Standing { name: SERVICE.name.to_string(), form: Form::Always, progress })
    }
}

impl Core {
    /// A client has called an operation.
    pub(super) fn service_wanted(&mut self) {
        let now = self.now;
        let service = &mut self.service;
        let Some(within) = service.within else { return };
        service.open += 1;
        // Who gives an operation up and calls the next one at once has waited all the time.
        if service.given_up.take().is_some_and(|at| at < now) {
            service.since = None;
        }
        let since = *service.since.get_or_insert(now);
        if !std::mem::replace(&mut service.looks, true) {
            self.schedule(since + within, What::Service);
        }
    }

    /// An operation has ended, with an answer or given up.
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

    /// How long nobody has been answered while somebody waits, if that is too long; else comes back
    /// when it may be.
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
    /// Looks whether clients have waited too long for any answer.
    #[cold]
    pub(super) fn look_at_service(&mut self) {
        let Some((since, within)) = self.core.look_at_service() else { return };
        let place = self.core.clients.oldest().expect("an operation is under way");
        let call = &self.core.clients.calls()[place];
        let operation = &self.operations.history.operations[place].operation;
        let (process, called_at, called) = (call.process, call.called_at, call.called);
        let waits = if called_at > since {
            "whatever they asked before was given up".to_string()
        } else {
            format!("the {operation} of {process}, called at {called_at} ms, waits longest")
        };
        let mut sentence = format!(
            "no client had an answer from {since} ms to {} ms, which is {within}: {waits}",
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
