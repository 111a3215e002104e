//! The trace format. A trace holds a run's events with their causes and text, the views of idle
//! nodes, the client history and the outcome. It can be read without the protocol's code.

use crate::api::event::{Event, EventKind};
use crate::base::class::EventClass;
use crate::base::digest::Digest;
use crate::base::ids::{EventId, NodeId};
use crate::base::misuse::blame_protocol;
use crate::base::view::View;
use crate::config::plan::Plan;
use crate::config::scenario::roster::Roster;
use crate::run::Outcome;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_check::format::Datum;
use squall_check::txn::TxnOp;

pub use crate::api::logs::LogRecord;

#[doc(hidden)]
pub use crate::compat::trace::*;

/// The version of the trace format.
pub const TRACE_VERSION: u32 = 2;

/// One line of a trace file, such as `{"event": {…}}`. The header is the first line and the outcome
/// is the last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// The plan and participants of the run.
    Header(Box<Header>),
    /// An event of the run.
    Event(Event),
    /// A node became idle and its view changed.
    View(ViewRecord),
    /// A network partition started, changed or ended.
    Sides(Sides),
    /// A client operation.
    Operation(OperationRecord),
    /// The outcome of the run.
    Outcome(Box<Outcome>),
}

/// The first line of a trace, which identifies the plan and participants of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The trace format version. See [`TRACE_VERSION`].
    pub version: u32,
    /// The version of squall that recorded the trace.
    pub squall: String,
    /// The plan that was run.
    pub plan: Plan,
    /// The names of all nodes, in order.
    pub nodes: Vec<String>,
    /// The names of all clients, in order.
    pub clients: Vec<String>,
}

impl Header {
    /// Creates the header for a run of `plan`. `kinds` lists the protocol's node kinds.
    #[must_use]
    pub fn new(plan: &Plan, kinds: &[&str]) -> Header {
        let roster = Roster::new(&plan.cluster, kinds);
        Header {
            version: TRACE_VERSION,
            squall: env!("CARGO_PKG_VERSION").to_string(),
            plan: plan.clone(),
            nodes: roster.node_names(),
            clients: roster.clients().map(|id| roster.name(id)).collect(),
        }
    }
}

/// A node's view after an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewRecord {
    /// The event after which the node became idle.
    pub event: EventId,
    /// The node that the view belongs to.
    pub node: NodeId,
    /// The node's view at that point.
    pub view: View,
}

/// Records which side of the active network partitions each participant is on, from a given event
/// onwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sides {
    /// The event at which the assignment changed.
    pub event: EventId,
    /// The side labels of each participant, one character per side. Participants without a label
    /// are omitted.
    pub sides: Vec<(NodeId, String)>,
}

/// A client operation and its result, in text form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationRecord {
    /// The client process that invoked the operation, such as `c1` or `c1.2`.
    pub process: String,
    /// The operation, formatted as text.
    pub operation: String,
    /// The event at which the operation was invoked.
    pub invoked: EventId,
    /// The event at which the operation completed, or `None` if its outcome is unknown.
    pub completed: Option<EventId>,
    /// The completion status: `ok`, `failed` or `unknown`.
    pub ended: String,
    /// The result as text, if the operation succeeded.
    pub answer: Option<String>,
    /// The operation in the model's own JSON representation.
    pub call: RawJson,
    /// The result in the model's own JSON representation.
    pub told: Option<RawJson>,
    /// The operation's reads and writes, if it is a transaction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transaction: Vec<TxnOp<Datum>>,
}

/// A JSON value stored as a string to save memory. In a long run, parsed values would use more
/// memory than the rest of the run's data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub struct RawJson(Box<str>);

impl RawJson {
    /// Serialises an operation or a result.
    pub(crate) fn serialize_from(data: &impl Serialize) -> RawJson {
        let text = serde_json::to_string(data);
        let text =
            blame_protocol(|| text.expect("operations and results must be serializable as JSON"));
        RawJson(text.into_boxed_str())
    }

    /// Parses the stored string into a JSON value.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).expect("the stored string is valid JSON")
    }
}

impl From<Value> for RawJson {
    fn from(value: Value) -> RawJson {
        RawJson(value.to_string().into_boxed_str())
    }
}

impl From<RawJson> for Value {
    fn from(raw: RawJson) -> Value {
        raw.value()
    }
}

/// Type-erased, read-only access to the state of a run between two steps.
pub trait RunState {
    /// Returns the name of a participant.
    fn name(&self, id: NodeId) -> String;
    /// Overwrites `view` with the node's view and returns true if the node is up and idle.
    /// Otherwise returns false.
    fn show(&self, node: NodeId, view: &mut View) -> bool;
    /// Returns the node's view if the node is up and idle.
    fn view(&self, node: NodeId) -> Option<View> {
        let mut view = View::default();
        self.show(node, &mut view).then_some(view)
    }
    /// Returns the labels of the sides that a participant is on in the active partitions, one
    /// character per side.
    fn sides(&self, id: NodeId) -> String;
    /// Returns the ids of all nodes and clients.
    fn everybody(&self) -> Vec<NodeId>;
    /// Returns the digest of the run so far.
    fn digest(&self) -> Digest;
    /// Returns the text of the current event as protocol code would format it (`n3` rather than
    /// `broker2`), if that may differ from [`Event::text`]. Fingerprints are derived from it.
    fn plain_text(&self, event: EventId) -> Option<&str> {
        let _ = event;
        None
    }
    /// Returns the class of the current event, if the reader wants text.
    #[doc(hidden)]
    fn class(&self, event: EventId) -> EventClass {
        let _ = event;
        EventClass::default()
    }
    /// Returns the log records of the event that is being passed to [`Reader::event`], in order.
    fn logs(&self, event: EventId) -> Vec<LogRecord> {
        let _ = event;
        Vec::new()
    }
}

/// A type-erased observer of a run's events.
pub trait Reader {
    /// Returns true if events should include descriptive text, which is slow to format. Views
    /// then show node names and rounded durations too.
    fn wants_text(&self) -> bool {
        self.words()
    }

    /// The former name of [`Reader::wants_text`]. By default, `wants_text` calls this method.
    #[doc(hidden)]
    fn words(&self) -> bool {
        true
    }

    /// Returns true if the reader uses [`RunState::logs`]. Otherwise no record is formatted.
    fn wants_logs(&self) -> bool {
        true
    }

    /// Called after each event, while the run is between two steps.
    fn event(&mut self, event: &Event, state: &dyn RunState);

    /// Called whenever a node of real programs has run before time 0. `elapsed` counts from the
    /// first boot. `lines` are the node's new output, which its first event also has as logs.
    #[doc(hidden)]
    fn boot_step(&mut self, elapsed: crate::base::units::Span, node: &str, lines: &[String]) {
        let _ = (elapsed, node, lines);
    }
}

/// A [`Reader`] that records events and views as trace lines, up to a limit.
#[derive(Debug)]
pub struct Recorder {
    /// The trace lines recorded so far.
    pub lines: Vec<Line>,
    last_views: Vec<Option<View>>,
    sides: Vec<(NodeId, String)>,
    limit: usize,
}

impl Recorder {
    /// Creates a recorder that stops recording after `limit` lines.
    #[must_use]
    pub fn new(limit: usize) -> Recorder {
        Recorder { lines: Vec::new(), last_views: Vec::new(), sides: Vec::new(), limit }
    }
}

impl Reader for Recorder {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        if self.lines.len() >= self.limit {
            return;
        }
        self.lines.push(Line::Event(event.clone()));
        self.record_sides(event, state);
        let Some(node) = event.place.filter(|participant| !participant.is_client()) else { return };
        if self.last_views.len() <= node.index() {
            self.last_views.resize(node.index() + 1, None);
        }
        let view = state.view(node);
        if let Some(view) = view
            && self.last_views[node.index()].as_ref() != Some(&view)
        {
            self.last_views[node.index()] = Some(view.clone());
            self.lines.push(Line::View(ViewRecord { event: event.id, node, view }));
        }
    }
}

impl Recorder {
    /// Records the partition sides, but not the event or any views. Does nothing unless `event`
    /// started, changed or ended a fault and the sides have changed.
    pub fn record_sides(&mut self, event: &Event, state: &dyn RunState) {
        let changes = matches!(
            event.kind,
            EventKind::Begin { .. }
                | EventKind::Turn { .. }
                | EventKind::End { .. }
                | EventKind::Calm
        );
        if !changes {
            return;
        }
        let sides = state.everybody().into_iter().map(|id| (id, state.sides(id)));
        let sides: Vec<_> = sides.filter(|(_, labels)| !labels.is_empty()).collect();
        if sides != self.sides {
            self.sides.clone_from(&sides);
            self.lines.push(Line::Sides(Sides { event: event.id, sides }));
        }
    }
}
