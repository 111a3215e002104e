//! How an experiment sends its requests, as plans store that.

use super::{Group, Outage};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_config::programs::is_default;
use squall_engine::units::Span;

pub(crate) const BURST_REQUESTS: usize = 32;

/// The clients whose requests a sequential run sends, in order.
pub(crate) type Order = Vec<u32>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Schedule {
    /// One request, to find its steps and the reads that it changes.
    Survey,
    /// One request, to find its calls and those of its background work.
    Background,
    /// One request after the reads that it changes, to find caches and its steps with warm ones.
    Warming,
    /// One request, to find the locks that it passes.
    Locks,
    /// One request that has crashed a program in the API trial.
    Crash,
    /// Requests one at a time, so that experiments can be compared with them.
    Reference(Variation),
    Simultaneous,
    Hold(Hold),
    Fault(Fault),
    Rejection,
    Stall(Stall),
    Burst(Burst),
    Idle(Idle),
    Screen(Screen),
    /// Rounds of requests, to learn how new work settles. Only controls have this.
    Profile(Profiling),
    /// No requests. The result is who calls whom in the run of the profile.
    Dependencies(Profiling),
    Outage(Outage),
}

impl Schedule {
    /// Returns how many requests the experiment has, besides those of [`Schedule::groups`].
    pub(crate) fn request_count(&self) -> Option<u32> {
        match self {
            Schedule::Reference(_) | Schedule::Profile(_) => None,
            Schedule::Burst(_)
            | Schedule::Idle(_)
            | Schedule::Screen(_)
            | Schedule::Dependencies(_)
            | Schedule::Outage(_) => Some(0),
            Schedule::Fault(Fault { disruption: Disruption::PauseAndSend, .. }) => Some(2),
            Schedule::Survey
            | Schedule::Background
            | Schedule::Warming
            | Schedule::Locks
            | Schedule::Crash
            | Schedule::Fault(_) => Some(1),
            Schedule::Simultaneous
            | Schedule::Hold(_)
            | Schedule::Rejection
            | Schedule::Stall(_) => Some(2),
        }
    }

    /// Returns the point that the first request must reach, or else the experiment is vacuous.
    pub(crate) fn point(&self) -> Option<&Point> {
        match self {
            Schedule::Hold(Hold(point)) | Schedule::Stall(Stall(point)) => Some(point),
            Schedule::Fault(fault) => Some(&fault.at),
            _ => None,
        }
    }

    /// Returns the requests that the schedule itself has, each with the number of clients it needs.
    pub(crate) fn groups(&self) -> Vec<(&Group, usize)> {
        match self {
            Schedule::Burst(Burst { group, later, .. }) => {
                later.iter().map(|single| (single, 1)).chain([(group, BURST_REQUESTS)]).collect()
            }
            Schedule::Idle(idle) => idle.groups.iter().map(|single| (single, 1)).collect(),
            Schedule::Screen(screen) => screen.pairs.iter().map(|pair| (pair, 2)).collect(),
            _ => Vec::new(),
        }
    }
}

/// A point in the processing of a request. Indices start at 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub enum Point {
    /// A send from any node to another.
    Call(u32),
    /// A call with a [shape](crate::traffic::Call::shape). It may follow the reply.
    Shape {
        shape: String,
        index: u32,
    },
    File {
        node: String,
        index: u32,
    },
    Reply {
        node: String,
    },
}

/// How a reference differs from the others of its order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Variation {
    Plain,
    /// A pause precedes the requests, which changes timestamps.
    Later,
    /// The experiment is repeated with new data, which changes sequential ids.
    Twice,
    /// The same without long waits. If the first data aged meanwhile, its state would be masked.
    TwiceSoon,
    /// This node is killed before the setup, which changes terms and instance ids.
    Restarted(String),
    /// This node is killed once the requests have settled, which resets what it has in memory.
    RestartedLater(String),
    /// A pause separates the requests, in which workers can finish.
    Paused,
    /// The run has the delays that an experiment has added, which change durations and ages.
    Delayed(Delays),
    /// The reads come this much later, unless the programs are too busy to wait that long.
    Aged(Span),
    /// Two clients first send each read, in turn or at once. The latter opens more connections.
    DoubleReads {
        at_once: bool,
    },
    /// The boot has another seed and date, which changes random values.
    Reseeded,
    /// The run ends by repeating a write, as experiments do.
    RepeatedWrite,
    /// Every replica is read.
    Replicas,
    /// The run only records the calls that the programs make without requests.
    Idle,
    /// The reads do not wait for the request's background work. They follow the reply, or run while
    /// that work is held at a point: before its call, or if the flag is set, after it.
    Unfinished(Option<(Point, bool)>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Delays {
    pub(crate) holds: Vec<RequestHold>,
    /// How much later than in other references the reads begin.
    pub(crate) reads: Span,
}

/// Where the request of a client is held, although no other request runs meanwhile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RequestHold {
    pub(crate) client: u32,
    pub(crate) point: Point,
    pub(crate) is_lock: bool,
}

/// What a run waits for after its experiment. Only controls have this.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Extension {
    /// The reads are repeated for this long.
    Reads(Span),
    /// The later request with this index is repeated until it succeeds.
    Request(usize),
    /// The rounds of new work are repeated until their violations end.
    Work,
}

/// The point at which the experiment's first request is held.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Hold(pub(crate) Point);

/// The lock at which the experiment's first request stalls. It counts like a file operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stall(pub(crate) Point);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    pub(crate) at: Point,
    #[serde(rename = "cuts", serialize_with = "store", deserialize_with = "load")]
    pub(crate) disruption: Disruption,
    /// Whether the request is sent again after the fault, because it is `idempotent`.
    pub(crate) repeats: bool,
    /// The broker that is killed together with its consumer, while it has their message.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) broker: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Disruption {
    /// The node that has reached the point is killed.
    Kill,
    /// The connections to the server of the call at the point are reset.
    Reset,
    /// The call is not delivered, and its node is killed.
    KillBefore,
    /// The call is not delivered, and its connection is reset. gRPC reports `UNAVAILABLE` for that.
    ResetBefore,
    /// The call is not delivered, and gets the HTTP status 503.
    Refuse,
    /// The call takes effect, but its response is withheld until the caller stops waiting.
    Delay,
    /// The request's client closes its connection.
    HangUp,
    /// The node is paused before the call, while another replica continues.
    Pause,
    /// The same, and the other replica gets a second request.
    PauseAndSend,
}

impl Disruption {
    pub(crate) fn is_kill(self) -> bool {
        matches!(self, Disruption::Kill | Disruption::KillBefore)
    }
}

/// Stores a kill as `false` and a reset as `true`, as release 0.1.5 does.
fn store<S: Serializer>(disruption: &Disruption, serializer: S) -> Result<S::Ok, S::Error> {
    match disruption {
        Disruption::Kill => false.serialize(serializer),
        Disruption::Reset => true.serialize(serializer),
        _ => disruption.serialize(serializer),
    }
}

fn load<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Disruption, D::Error> {
    match serde_json::Value::deserialize(deserializer)? {
        serde_json::Value::Bool(false) => Ok(Disruption::Kill),
        serde_json::Value::Bool(true) => Ok(Disruption::Reset),
        name => Disruption::deserialize(name).map_err(serde::de::Error::custom),
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Burst {
    pub(crate) group: Group,
    /// The writes that are sent once more afterwards.
    pub(crate) later: Vec<Group>,
    pub(crate) sending: BurstOrder,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BurstOrder {
    AtOnce,
    Forwards,
    /// With `Forwards`, this has both orders of any two requests.
    Backwards,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Idle {
    /// The requests that are sent before and after the idle time.
    pub(crate) groups: Vec<Group>,
    pub(crate) length: Span,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Screen {
    pub(crate) pairs: Vec<Group>,
    /// Whether each round sends all reads, and the holds of the second pass are tried too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_thorough: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profiling {
    /// The operations that may be probes. If this is empty, all may.
    pub(crate) operations: Vec<String>,
}
