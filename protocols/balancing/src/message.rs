//! Messages and timers of clients, balancers and backends. A ticket includes the balancer's boot
//! count, so a late response from before a crash never matches a newer request.

use super::pages::{PageOp, Pages};
use squall::prelude::*;

/// The id that a balancer assigns to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    /// The number of times the balancer had restarted.
    pub boot: u32,
    /// The request's sequence number within that boot.
    pub number: u64,
}

/// The number of an attempt at a request, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attempt(pub u32);

/// The outcome of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AttemptOutcome {
    /// The request succeeded.
    Done,
    /// The request failed immediately and had no effect.
    Error,
    /// The backend's queue was full, so the request had no effect. Contains the requested retry
    /// delay, if any.
    Busy(Option<Span>),
    /// The deadline expired while the request was queued, so it had no effect.
    Late,
    /// The request may have taken effect: a gateway could not determine the outcome, or the backend
    /// stopped while handling it.
    Unknown,
    /// The backend refused the connection, so the request had no effect.
    Refused,
}

/// A message of the balancing protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client request.
    Ask(Request<Pages>),
    /// The response to a client request.
    Tell(Reply<Pages>),
    /// A request forwarded to a backend or gateway.
    Job(Ticket, Attempt, Job),
    /// The outcome of a forwarded request.
    Ended(Ticket, Attempt, AttemptOutcome),
    /// Cancels an attempt whose result is no longer needed.
    Cancel(Ticket, Attempt),
    /// A health check probe, with its sequence number.
    Probe(u64),
    /// The response to a health check probe.
    Alive(u64),
    /// A message to or from a registry.
    Registry(RegistryMessage),
}

/// The version number of a plan, which is a snapshot of the backend list.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Plan(pub u64);

/// A message to or from a registry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegistryMessage {
    /// A backend's status report: it is either serving or about to stop.
    Serves {
        /// The report's sequence number. The report with the higher number wins.
        number: u64,
        /// Whether the backend is serving.
        serves: bool,
    },
    /// A balancer's request for the backend list. If `known` is set, the registry responds only
    /// when a different plan is active.
    Fetch {
        /// The request's sequence number.
        number: u64,
        /// The plan that the balancer already has.
        known: Option<Plan>,
    },
    /// A registry's response with the backend list.
    List {
        /// The sequence number of the corresponding `Fetch`.
        number: u64,
        /// The plan that the list was taken from.
        plan: Plan,
        /// The registered backends.
        backends: Vec<NodeId>,
    },
    /// Requests that an enactor activate this plan.
    Enact(Plan),
    /// An enactor's instruction to the registry to activate this plan.
    Enacted(Plan),
}

/// The payload of a forwarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Job {
    /// The client's operation.
    pub operation: PageOp,
    /// The time remaining until the deadline, if deadline propagation is enabled.
    pub left: Option<Span>,
}

/// The timers of all node kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A request's deadline expires.
    Deadline(Ticket),
    /// A single attempt times out.
    Attempt(Ticket, Attempt),
    /// The backoff ends and the request is retried.
    Retry(Ticket),
    /// A hedged attempt starts in addition to the attempts in flight.
    Hedge(Ticket),
    /// A queued request exceeds `queue_timeout`.
    Queue(Ticket),
    /// The next health check of the backend with this index is due.
    Check(u32),
    /// The health check of the backend with this index times out.
    CheckOver(u32),
    /// Outlier detection runs.
    Outliers,
    /// The worker with this index finishes its job.
    Worker(u32),
    /// A backend enters the next stage of its rolling update.
    Stage,
    /// A backend sends a heartbeat to the registries.
    Heartbeat,
    /// A balancer requests the backend list again.
    Fetch,
    /// A registry removes backends whose heartbeats have expired.
    Expire,
    /// The given registry's plan is due to be activated.
    Enact(NodeId, Plan),
}
