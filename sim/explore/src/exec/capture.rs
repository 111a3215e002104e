//! Records everything that a `Reader` can observe in a run, so that the run can be replayed to
//! readers later, or in another process, without rerunning the plan.

use serde::{Deserialize, Serialize};
use squall_engine::class::EventClass;
use squall_engine::digest::Digest;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_engine::logs::{LogRecord, LogStore};
use squall_engine::scenario::Roster;
use squall_engine::sorted::VecMap;
use squall_engine::trace::{Reader, RunState};
use squall_engine::view::View;

/// A reader that records every event, along with any changes to node views and partition sides.
#[derive(Debug, Serialize, Deserialize)]
pub struct Capture {
    frames: Vec<Frame>,
    logs: LogStore,
    #[serde(skip)]
    latest: VecMap<NodeId, NodeState>,
    #[serde(skip)]
    omits_text: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Frame {
    event: Event,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    plain_text: Option<String>,
    #[serde(default, skip_serializing_if = "EventClass::is_default")]
    class: EventClass,
    digest: u64,
    views: Vec<(NodeId, Option<View>)>,
    sides: Vec<(NodeId, String)>,
}

#[derive(Debug, Default)]
struct NodeState {
    view: Option<View>,
    sides: String,
}

impl Capture {
    /// Creates an empty capture.
    #[must_use]
    pub fn new() -> Capture {
        let logs = LogStore::default();
        Capture { frames: Vec::new(), logs, latest: VecMap::new(), omits_text: false }
    }

    /// Creates an empty capture for a reader whose [`Reader::wants_text`] returns `wants_text`.
    pub(crate) fn for_reader(wants_text: bool) -> Capture {
        Capture { omits_text: !wants_text, ..Capture::new() }
    }

    /// Replays the captured events to `reader`. `roster` supplies the node names.
    pub fn replay(&self, roster: Roster, reader: &mut dyn Reader) {
        let mut state = CapturedRunState {
            roster,
            logs: &self.logs,
            nodes: VecMap::new(),
            digest: Digest::default(),
            plain_text: None,
            class: EventClass::default(),
        };
        for Frame { event, plain_text, class, digest, views, sides } in &self.frames {
            state.digest = Digest(*digest);
            state.class = *class;
            state.plain_text.clone_from(plain_text);
            for (id, view) in views {
                state.nodes.entry(*id).or_default().view.clone_from(view);
            }
            for (id, sides) in sides {
                state.nodes.entry(*id).or_default().sides.clone_from(sides);
            }
            reader.event(event, &state);
        }
    }
}

impl Default for Capture {
    fn default() -> Capture {
        Capture::new()
    }
}

impl Reader for Capture {
    fn wants_text(&self) -> bool {
        !self.omits_text
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let (mut views, mut sides) = (Vec::new(), Vec::new());
        // Only fault events affect nodes other than the event's own node. Inspecting every node on
        // every event would take quadratic time in a large cluster.
        let is_fault = matches!(
            event.kind,
            EventKind::Begin { .. }
                | EventKind::Turn { .. }
                | EventKind::End { .. }
                | EventKind::Calm
        );
        let affected = if is_fault || self.frames.is_empty() {
            state.everybody()
        } else {
            event.place.into_iter().collect()
        };
        for id in affected {
            let latest = self.latest.entry(id).or_default();
            let now = NodeState {
                view: if id.is_client() { None } else { state.view(id) },
                sides: state.sides(id),
            };
            if latest.view != now.view {
                views.push((id, now.view.clone()));
            }
            if latest.sides != now.sides {
                sides.push((id, now.sides.clone()));
            }
            *latest = now;
        }
        self.logs.append(state.logs(event.id));
        let plain_text = state.plain_text(event.id).map(str::to_string);
        self.frames.push(Frame {
            event: event.clone(),
            plain_text,
            class: state.class(event.id),
            digest: state.digest().0,
            views,
            sides,
        });
    }
}

struct CapturedRunState<'a> {
    logs: &'a LogStore,
    roster: Roster,
    nodes: VecMap<NodeId, NodeState>,
    digest: Digest,
    class: EventClass,
    plain_text: Option<String>,
}

impl RunState for CapturedRunState<'_> {
    fn logs(&self, event: EventId) -> Vec<LogRecord> {
        self.logs.get(event)
    }

    fn name(&self, id: NodeId) -> String {
        self.roster.name(id)
    }

    fn show(&self, node: NodeId, view: &mut View) -> bool {
        let Some(captured) = self.nodes.get(&node).and_then(|state| state.view.as_ref()) else {
            return false;
        };
        view.clone_from(captured);
        true
    }

    fn sides(&self, id: NodeId) -> String {
        self.nodes.get(&id).map(|state| state.sides.clone()).unwrap_or_default()
    }

    fn everybody(&self) -> Vec<NodeId> {
        self.roster.participants().collect()
    }

    fn digest(&self) -> Digest {
        self.digest
    }

    fn class(&self, _: EventId) -> EventClass {
        self.class
    }

    fn plain_text(&self, _: EventId) -> Option<&str> {
        self.plain_text.as_deref()
    }
}
