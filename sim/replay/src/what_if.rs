//! The interface for actions that need the protocol's code: what-if runs, violation analysis and
//! saving plans.
//!
//! This crate cannot execute a plan. The caller provides a [`Runner`], except when only a trace
//! file was opened.

use crate::findings::Findings;
use crate::recording::Recording;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::units::Span;

/// A change to apply at one event in a what-if run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WhatIfChange {
    /// Drops the event's message.
    Drop,
    /// Delays the event's message by the given duration. A lost message is delivered after that
    /// duration instead.
    Delay(Span),
    /// Crashes the given node immediately after the event.
    Crash(NodeId),
    /// Reseeds all random choices after the event.
    Anew,
}

/// The result of rerunning a plan with a what-if change.
#[derive(Debug)]
pub struct WhatIfRun {
    /// The recording of the modified run.
    pub recording: Recording,
    /// A description of the change.
    pub what: String,
    /// If several seeds were tried, the number of runs with the same violation and the total number
    /// of runs.
    pub share: Option<(u32, u32)>,
}

/// Executes protocol code on behalf of the replay viewer.
pub trait Runner {
    /// Reruns the recorded plan with `change` applied at event `at`.
    ///
    /// # Errors
    /// Returns an error message if the change cannot be applied.
    fn what_if(
        &mut self,
        recording: &Recording,
        at: EventId,
        change: &WhatIfChange,
    ) -> Result<WhatIfRun, String>;

    /// Determines which parts of the run are necessary for its violation.
    ///
    /// # Errors
    /// Returns an error message if the analysis cannot be completed.
    fn findings(&mut self, recording: &Recording) -> Result<Findings, String>;

    /// Reruns the recorded plan up to event `at`, and runs a shell command on `node`. An empty
    /// `command` dumps `node` instead, or all nodes if that is `None`. Returns the lines to show.
    ///
    /// # Errors
    /// Returns an error message if the nodes cannot be inspected.
    fn inspect(
        &mut self,
        recording: &Recording,
        at: EventId,
        node: Option<NodeId>,
        command: &str,
    ) -> Result<Vec<String>, String> {
        let _ = (recording, at, node, command);
        Err("only real programs can be inspected".to_string())
    }

    /// Writes the run's plan to a new file, and returns the file's path and the command that
    /// replays it.
    ///
    /// # Errors
    /// Returns an error message if the file cannot be written.
    fn save(&mut self, recording: &Recording, at: EventId) -> Result<SavedPlan, String>;
}

/// A plan that has been saved to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedPlan {
    /// The path of the saved file.
    pub path: String,
    /// The shell command that replays the saved plan.
    pub command: String,
}

/// Returns the what-if changes available at an event, as pairs of key and label.
pub(crate) fn available_changes(recording: &Recording, at: EventId) -> Vec<(char, String)> {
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
    if let Some(node) = crash_target(recording, at) {
        choices.push(('c', format!("crash {}", recording.name(node))));
    }
    choices.push(('r', "randomize what follows".to_string()));
    choices
}

/// Returns the node that a what-if crash would target: the event's node, or the sender if the
/// message was addressed to a client.
pub(crate) fn crash_target(recording: &Recording, at: EventId) -> Option<NodeId> {
    let event = recording.event(at)?;
    let from = match event.kind {
        EventKind::Deliver { from, .. } | EventKind::Lost { from, .. } => Some(from),
        _ => None,
    };
    let is_node = |id: &NodeId| !id.is_client() && id.index() < recording.header.nodes.len();
    event.place.filter(is_node).or(from.filter(is_node))
}

/// Formats the message shown when an action needs protocol code but only a trace is open. `command`
/// opens the same run with the protocol available.
pub(crate) fn format_no_runner_message(
    recording: &Recording,
    command: Option<&str>,
    at: EventId,
) -> String {
    let header = &recording.header;
    let suggestion = match command {
        Some(command) => format!("{command} --at {}", at.0),
        None => "replay its repro or scenario".to_string(),
    };
    let (version, protocol) = (&header.squall, &header.plan.scenario.protocol);
    format!("a trace cannot run code; with squall {version} and protocol {protocol}: {suggestion}")
}
