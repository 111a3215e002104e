//! The service check: while clients are waiting, some client must get a response within a time
//! limit. It applies to the whole run, including the fault phase.

use super::progress::BlockedNodes;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::{PropertyFailure, PropertyKind};
use crate::api::protocol::Protocol;
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::SERVICE;
use crate::sim::core::Core;
use crate::sim::{Progress, PropertyStatus, Scheduled, Sim};

/// State of the service check.
#[derive(Debug, Default)]
pub(in crate::sim) struct ServiceCheck {
    /// Maximum time that clients may wait without any response, or `None` if the check is disabled.
    within: Option<Span>,
    /// Number of outstanding operations.
    outstanding: u64,
    /// Start of the current period in which clients have been waiting without any response.
    since: Option<Time>,
    /// The time at which the last outstanding operation was abandoned.
    abandoned_at: Option<Time>,
    /// Whether a deadline check is already scheduled.
    check_scheduled: bool,
    responses: u64,
    failed: bool,
}

impl ServiceCheck {
    pub(in crate::sim) fn new(within: Option<Span>) -> ServiceCheck {
        ServiceCheck { within, ..ServiceCheck::default() }
    }

    /// Returns the status of the service property, or `None` if the check is disabled.
    pub(in crate::sim) fn status(&self) -> Option<PropertyStatus> {
        self.within?;
        let progress = if self.failed { Progress::Failed } else { Progress::Held(self.responses) };
        Some(PropertyStatus {
            name: SERVICE.name.to_string(),
            form: PropertyKind::Always,
            progress,
        })
    }
}

impl Core {
    /// Records the start of a client operation for the service check.
    pub(in crate::sim) fn on_operation_started(&mut self) {
        let now = self.now;
        let service = &mut self.service;
        let Some(within) = service.within else { return };
        service.outstanding += 1;
        // A client that abandons an operation and immediately starts another counts as waiting
        // continuously.
        if service.abandoned_at.take().is_some_and(|at| at < now) {
            service.since = None;
        }
        let since = *service.since.get_or_insert(now);
        if !std::mem::replace(&mut service.check_scheduled, true) {
            self.schedule(since + within, Scheduled::ServiceCheck);
        }
    }

    /// Records that an operation got a response or was abandoned.
    pub(in crate::sim) fn on_operation_ended(&mut self, got_response: bool) {
        let service = &mut self.service;
        if service.within.is_none() {
            return;
        }
        service.outstanding -= 1;
        let idle = service.outstanding == 0;
        if got_response {
            service.responses += 1;
            service.since = (!idle).then_some(self.now);
        } else if idle {
            service.abandoned_at = Some(self.now);
        }
    }

    /// If clients have waited too long for a response, returns the start of the wait and the time
    /// limit. Otherwise schedules the next check, if one is needed.
    fn poll_service_deadline(&mut self) -> Option<(Time, Span)> {
        if self.extension.is_active() {
            return None;
        }
        let service = &mut self.service;
        service.check_scheduled = false;
        let (within, since) = (service.within?, service.since.filter(|_| service.outstanding > 0)?);
        if since + within > self.now {
            service.check_scheduled = true;
            self.schedule(since + within, Scheduled::ServiceCheck);
            return None;
        }
        service.failed = true;
        Some((since, within))
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Records a violation if clients have waited too long without any response.
    #[cold]
    pub(in crate::sim) fn check_service(&mut self) {
        let Some((since, within)) = self.core.poll_service_deadline() else { return };
        let index = self.core.clients.oldest_pending().expect("an operation is outstanding");
        let call = &self.core.clients.calls()[index];
        let operation = &self.operations.history.operations[index].operation;
        let (process, called_at, called) = (call.process, call.called_at, call.called);
        let detail = if called_at > since {
            "their earlier operations were abandoned".to_string()
        } else {
            format!("the {operation} of {process}, called at {called_at} ms, has waited longest")
        };
        let mut message = format!(
            "no client got a response from {since} ms to {} ms ({within}): {detail}",
            self.core.now
        );
        let mut witnesses = vec![called];
        if let Some(BlockedNodes { nodes, events }) = self.core.blocked_nodes(since + within / 2) {
            message = format!("{message}; {nodes}");
            witnesses.extend(events);
        }
        let event = self.core.last_event;
        let failure = PropertyFailure::new("unserved", message).with_witnesses(witnesses);
        self.core.record_violation(SERVICE.name, failure, event);
    }
}
