//! What needs the protocol's code: runs with something otherwise, the story that explain finds, and
//! plans that are kept in a file.
//!
//! Replay knows no way to run anything; whoever opens a run hands one over, and who opens a bare
//! trace has none.

use crate::findings::Findings;
use crate::recording::Recording;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::units::Span;

/// What is to be otherwise at an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Its message is lost.
    Drop,
    /// Its message arrives so much later; one that was lost arrives after this time.
    Delay(Span),
    /// This node crashes right after it.
    Crash(NodeId),
    /// Everything after it is drawn anew.
    Anew,
}

/// A run with something otherwise.
#[derive(Debug)]
pub struct Tried {
    /// The run.
    pub recording: Recording,
    /// What is otherwise, in words.
    pub what: String,
    /// Of how many draws how many broke the same promise in the same way, if several were drawn.
    pub share: Option<(u32, u32)>,
}

/// Runs the protocol's code for whoever looks at a run.
pub trait Runner {
    /// The run of a plan with something otherwise at an event.
    ///
    /// # Errors
    /// It cannot be otherwise: why not.
    fn what_if(
        &mut self,
        recording: &Recording,
        at: EventId,
        change: &Change,
    ) -> Result<Tried, String>;

    /// What was needed for the violation of a run.
    ///
    /// # Errors
    /// It cannot be found out: why not.
    fn findings(&mut self, recording: &Recording) -> Result<Findings, String>;

    /// Writes the plan of a run to a file that was not there, and returns the words of a command
    /// that open it again.
    ///
    /// # Errors
    /// It cannot be written: why not.
    fn save(&mut self, recording: &Recording, at: EventId) -> Result<Saved, String>;
}

/// A plan that was kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// The file.
    pub path: String,
    /// The command that opens it.
    pub command: String,
}

/// What can be otherwise at an event: the key, and what it does.
pub(crate) fn choices(recording: &Recording, at: EventId) -> Vec<(char, String)> {
    let Some(event) = recording.event(at) else { return Vec::new() };
    let mut choices = Vec::new();
    match event.kind {
        EventKind::Deliver { .. } => {
            choices.push(('d', "drop it".to_string()));
            choices.push(('l', "delay it".to_string()));
        }
        EventKind::Lost { .. } => choices.push(('l', "let it arrive".to_string())),
        _ => {}
    }
    if let Some(node) = node(recording, at) {
        choices.push(('c', format!("crash {}", recording.name(node))));
    }
    choices.push(('r', "randomize what follows".to_string()));
    choices
}

/// The node that would crash: that of the event, or the sender of what a client got.
pub(crate) fn node(recording: &Recording, at: EventId) -> Option<NodeId> {
    let event = recording.event(at)?;
    let from = match event.kind {
        EventKind::Deliver { from, .. } | EventKind::Lost { from, .. } => Some(from),
        _ => None,
    };
    let is_node = |id: &NodeId| !id.is_client() && id.index() < recording.header.nodes.len();
    event.place.filter(is_node).or(from.filter(is_node))
}

/// What to say of a bare trace. `command` opens the same run with its code.
pub(crate) fn needs_binary(recording: &Recording, command: Option<&str>, at: EventId) -> String {
    let header = &recording.header;
    let what = match command {
        Some(command) => format!("{command} --at {}", at.0),
        None => "replay its repro or scenario".to_string(),
    };
    let (version, protocol) = (&header.squall, &header.plan.scenario.protocol);
    format!("a trace cannot run code; with squall {version} and protocol {protocol}: {what}")
}
