//! A recorded run as data: events with their causes and text, what nodes showed at rest, the
//! clients' history and the outcome. It can be read without the protocol's code.

use crate::digest::Digest;
use crate::event::{Event, EventKind};
use crate::ids::{EventId, NodeId};
use crate::misuse::blame_protocol;
use crate::plan::Plan;
use crate::run::Outcome;
use crate::scenario::roster::Roster;
use crate::view::View;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_check::format::Datum;
use squall_check::txn::TxnOp;

/// The version of the trace format.
pub const TRACE_VERSION: u32 = 2;

/// One line of a trace file, `{"event": {…}}`. The header comes first, the outcome last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// What was run.
    Header(Box<Header>),
    /// Something happened.
    Event(Event),
    /// A node came to rest and shows something new.
    View(Shown),
    /// Cuts have begun, turned or ended.
    Sides(Sides),
    /// An operation of a client.
    Operation(Recorded),
    /// How the run ended.
    Outcome(Box<Outcome>),
}

/// What was run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// [`TRACE_VERSION`].
    pub version: u32,
    /// The version of squall that recorded it.
    pub squall: String,
    /// The plan.
    pub plan: Plan,
    /// The names of all nodes, in order.
    pub nodes: Vec<String>,
    /// The names of all clients, in order.
    pub clients: Vec<String>,
}

impl Header {
    /// The header of a run of `plan`, whose protocol has these kinds of node.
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

/// What a node showed after an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// The event after which it was at rest.
    pub event: EventId,
    /// The node.
    pub node: NodeId,
    /// What it showed.
    pub view: View,
}

/// Who is on which side of the cuts in force, from an event on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sides {
    /// The event.
    pub event: EventId,
    /// The letters of all that are on a side; the others are on none.
    pub sides: Vec<(NodeId, String)>,
}

/// An operation of a client, as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// The process that asked, `c1` or `c1.2`.
    pub process: String,
    /// What it asked.
    pub operation: String,
    /// The event with which it began.
    pub invoked: EventId,
    /// The event with which it ended, if it is known to have.
    pub completed: Option<EventId>,
    /// `ok`, `failed` or `unknown`.
    pub ended: String,
    /// What it was told, if it took effect.
    pub answer: Option<String>,
    /// What it asked, in the model's own form.
    pub call: Plain,
    /// What it was told, in the model's own form.
    pub told: Option<Plain>,
    /// What it did as a transaction, if it was one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transaction: Vec<TxnOp<Datum>>,
}

/// Plain data as JSON. It is held as text: as a tree it would take more memory than all else of a
/// long run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub struct Plain(Box<str>);

impl Plain {
    /// An operation or an answer.
    pub(crate) fn of(data: &impl Serialize) -> Plain {
        let text = serde_json::to_string(data);
        let text = blame_protocol(|| text.expect("operations and answers are plain data"));
        Plain(text.into_boxed_str())
    }

    /// The data as a tree.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).expect("what was written as JSON can be read")
    }
}

impl From<Value> for Plain {
    fn from(value: Value) -> Plain {
        Plain(value.to_string().into_boxed_str())
    }
}

impl From<Plain> for Value {
    fn from(plain: Plain) -> Value {
        plain.value()
    }
}

/// What can be seen of a run between two steps, whatever the protocol.
pub trait Scene {
    /// What a participant is called.
    fn name(&self, id: NodeId) -> String;
    /// Writes over a view with what a node shows, if it is up and at rest; whether it is.
    fn show(&self, node: NodeId, view: &mut View) -> bool;
    /// What a node that is up and at rest shows.
    fn view(&self, node: NodeId) -> Option<View> {
        let mut view = View::default();
        self.show(node, &mut view).then_some(view)
    }
    /// The letters of the sides on which the cuts in force put a participant.
    fn sides(&self, id: NodeId) -> String;
    /// All nodes and clients.
    fn everybody(&self) -> Vec<NodeId>;
    /// The digest of everything that has happened.
    fn digest(&self) -> Digest;
}

/// Reads the events of a run, whatever the protocol.
pub trait Reader {
    /// Whether events carry text, which takes time to make.
    fn wants_text(&self) -> bool {
        self.words()
    }

    /// The former name of [`Reader::wants_text`], which asks it.
    #[doc(hidden)]
    fn words(&self) -> bool {
        true
    }

    /// An event happened; the run stands between two steps.
    fn event(&mut self, event: &Event, scene: &dyn Scene);
}

/// Records events and views, up to a limit.
#[derive(Debug)]
pub struct Recorder {
    /// The lines so far: events and views.
    pub lines: Vec<Line>,
    shown: Vec<Option<View>>,
    sides: Vec<(NodeId, String)>,
    limit: usize,
}

impl Recorder {
    /// A recorder that stops after `limit` lines.
    #[must_use]
    pub fn new(limit: usize) -> Recorder {
        Recorder { lines: Vec::new(), shown: Vec::new(), sides: Vec::new(), limit }
    }
}

impl Reader for Recorder {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        if self.lines.len() >= self.limit {
            return;
        }
        self.lines.push(Line::Event(event.clone()));
        self.sides(event, scene);
        let Some(node) = event.place.filter(|place| !place.is_client()) else { return };
        if self.shown.len() <= node.index() {
            self.shown.resize(node.index() + 1, None);
        }
        let view = scene.view(node);
        if let Some(view) = view
            && self.shown[node.index()].as_ref() != Some(&view)
        {
            self.shown[node.index()] = Some(view.clone());
            self.lines.push(Line::View(Shown { event: event.id, node, view }));
        }
    }
}

impl Recorder {
    /// Records the sides alone: a fault that began, turned or ended may have changed them.
    pub fn sides(&mut self, event: &Event, scene: &dyn Scene) {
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
        let sides = scene.everybody().into_iter().map(|id| (id, scene.sides(id)));
        let sides: Vec<_> = sides.filter(|(_, letters)| !letters.is_empty()).collect();
        if sides != self.sides {
            self.sides.clone_from(&sides);
            self.lines.push(Line::Sides(Sides { event: event.id, sides }));
        }
    }
}
