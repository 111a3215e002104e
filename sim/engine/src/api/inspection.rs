//! Stops a run of real programs at an event, to dump its nodes or to run a command on one.

use crate::api::machine::MachineClock;
use crate::base::digest::Digest;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::units::Span;
use serde::{Deserialize, Serialize};

/// The directory that receives cores and copies of files. It replaces an earlier dump.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DumpTarget {
    /// The directory's path.
    pub directory: String,
    /// The maximum number of bytes to write, not counting holes.
    pub size_limit: u64,
}

impl DumpTarget {
    /// Creates a target from its parts.
    #[must_use]
    pub fn new(directory: String, size_limit: u64) -> DumpTarget {
        DumpTarget { directory, size_limit }
    }
}

/// What to do with the nodes of a stopped run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InspectionAction {
    /// Writes the cores and the files of the nodes, and lists their stacks.
    Dump(DumpTarget),
    /// Continues the run without new faults, until a command on one node has ended.
    Command {
        /// The program and its arguments.
        words: Vec<String>,
        /// How much simulated time the command may take.
        timeout: Span,
    },
}

/// The argument of [`Subject::inspect`](crate::subject::Subject::inspect).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InspectionRequest {
    /// The run stops after the step that includes this event.
    pub event: EventId,
    /// If set, the clocks advance to this time after the stop. It must precede the next event.
    pub time: Option<Time>,
    /// The nodes to inspect. By default, a dump has all nodes, and a command runs on the node of
    /// the event.
    pub nodes: Vec<NodeId>,
    /// What to do with the nodes once the run has stopped.
    pub action: InspectionAction,
}

impl InspectionRequest {
    /// A special value for `event`: stop at the last event at or before `time`, and take no later
    /// step. `time` must be before the end of the scenario's duration.
    pub const LAST_EVENT_BY_TIME: EventId = EventId(u64::MAX);

    /// Creates a request for the default nodes.
    #[must_use]
    pub fn new(event: EventId, action: InspectionAction) -> InspectionRequest {
        InspectionRequest { event, time: None, nodes: Vec::new(), action }
    }
}

/// The result of [`Subject::inspect`](crate::subject::Subject::inspect).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inspection {
    /// The last event before the run stopped.
    pub event: EventId,
    /// The time at which the run stopped.
    pub at: Time,
    /// The digest of the run's events up to the stop.
    pub digest: Digest,
    /// For people: the report of a dump, or what the node's programs printed during a command.
    pub lines: Vec<String>,
    /// The command's standard output.
    pub stdout: Vec<u8>,
    /// The command's standard error.
    pub stderr: Vec<u8>,
    /// The command's exit code as a shell reports it, or why the command has none.
    pub exit_code: Result<u8, String>,
}

impl Inspection {
    /// Creates an inspection without output, for the moment at which `run` is stopped.
    #[must_use]
    pub fn new(run: &dyn StoppedRun) -> Inspection {
        let (lines, stdout, stderr) = Default::default();
        let (event, at, digest) = (run.last_event(), run.now(), run.digest());
        Inspection { event, at, digest, lines, stdout, stderr, exit_code: Ok(0) }
    }
}

/// A run between two steps. It never gets a verdict.
pub trait StoppedRun {
    /// Returns the latest event.
    fn last_event(&self) -> EventId;
    /// Returns the node or client at which the latest step began.
    fn last_place(&self) -> Option<NodeId>;
    /// Returns the simulated time.
    fn now(&self) -> Time;
    /// Returns the digest of the events so far.
    fn digest(&self) -> Digest;
    /// Returns the readings of a node's clocks.
    fn clock(&self, node: NodeId) -> MachineClock;
    /// Returns true if the node is up, even if it is paused.
    fn is_up(&self, node: NodeId) -> bool;
    /// Returns true if the node is paused.
    fn is_paused(&self, node: NodeId) -> bool;
    /// Prevents any further fault from beginning. Active faults end as planned.
    fn stop_faults(&mut self);
    /// Schedules a step of the node's programs for the current time.
    fn wake(&mut self, node: NodeId);
    /// Executes the next step that is due by `until`, even after a violation or the end of the run.
    /// Returns false if there is none.
    fn step(&mut self, until: Time) -> bool;
}
