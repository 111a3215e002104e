//! Reports the exits of a ready program's child processes.
//!
//! A worker runs a command that the program had started by the time it was ready. Any other child
//! may be a tool, whose exit status is a result.

use super::{Moment, Timeline, allow_hint};
use crate::process::{describe_exit, is_failure, is_wrapper};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::VecSet;
use squall_tracer::ipc::ProcessExit;

/// Workers that fail this often without a fault, over at least [`SERVICE_TIME`], get a warning.
const LOOP_FAILURES: usize = 3;
/// A process that ends sooner needs no replacement.
const SERVICE_TIME: Span = Span::secs(1);
/// A master may bind its port just before it starts its workers.
const STARTUP_MARGIN: Span = Span::millis(100);
/// A copy of a worker that ends sooner may have been forked to reject one connection.
const WORKER_TIME: Span = Span::millis(10);

struct ChildExit {
    node: NodeId,
    moment: Moment,
    command: u64,
    /// The process's name and status.
    text: String,
    is_worker: bool,
    has_failed: bool,
    /// Whether the process had run for long, and its command has not been started again.
    is_missing: bool,
    /// Whether the process had run since the program's startup.
    is_original: bool,
}

#[derive(Default)]
pub(crate) struct Workers {
    commands: VecSet<(NodeId, u64)>,
    exits: Vec<ChildExit>,
}

impl Workers {
    pub(super) fn record_restart(&mut self, node: NodeId) {
        self.exits.iter_mut().filter(|it| it.node == node).for_each(|it| it.is_missing = false);
    }

    /// `uptime` is the time since the program became ready.
    pub(crate) fn record_start(&mut self, node: NodeId, command: u64, uptime: Span) {
        if uptime <= STARTUP_MARGIN {
            self.commands.insert((node, command));
        }
        let mut missing = self.exits.iter_mut().filter(|it| it.is_missing);
        if let Some(exit) = missing.find(|it| (it.node, it.command) == (node, command)) {
            exit.is_missing = false;
        }
    }

    pub(crate) fn record_exit(&mut self, node: NodeId, process: &ProcessExit, uptime: Span) {
        let ProcessExit { name, parent, status, command, .. } = process;
        let (lifetime, has_failed) = (Span::nanos(process.lifetime), is_failure(status));
        if !has_failed && parent.as_deref().is_some_and(is_wrapper) {
            // A script has retried the command until it succeeded.
            self.exits.retain(|it| (it.node, it.command) != (node, *command));
        }
        let is_missing = lifetime.min(uptime) >= SERVICE_TIME;
        let is_original = uptime <= lifetime + STARTUP_MARGIN;
        if !is_wrapper(name) && (has_failed || is_missing && is_original) {
            self.exits.push(ChildExit {
                node,
                moment: Moment::now(),
                command: *command,
                text: format!("`{name}` (pid {}) {}", process.pid, describe_exit(status)),
                is_worker: self.commands.contains(&(node, *command)) && lifetime >= WORKER_TIME,
                has_failed,
                is_missing,
                is_original,
            });
        }
    }

    /// Returns a warning if the workers of `node` keep failing, or if one has failed for good.
    /// Other failures without a fault, and other missing processes, get a note.
    pub(super) fn report(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let own = || self.exits.iter().filter(|it| it.node == node);
        let unexplained = || {
            own().filter(|it| it.has_failed && !timeline.is_disturbed(it.moment.at, it.moment.at))
        };
        let missing =
            || own().filter(|it| it.is_missing && it.moment.at + SERVICE_TIME <= timeline.end);
        let (name, hint) = (roster.name(node), allow_hint(Waiver::UnexpectedExit));
        let workers: Vec<_> = unexplained().filter(|it| it.is_worker).collect();
        let count = workers.len();
        if count >= LOOP_FAILURES
            && workers[0].moment.at + SERVICE_TIME <= workers[count - 1].moment.at
        {
            let ChildExit { moment, text, .. } = workers[0];
            let sentence = format!(
                "{name} had {count} worker processes that failed without a fault: the first time, \
                 {text}; if that is intended, {hint}"
            );
            return Some(moment.warning(Waiver::UnexpectedExit.name(), sentence, count));
        }
        if let Some(ChildExit { moment, text, .. }) =
            missing().find(|it| it.has_failed && it.is_original)
        {
            let sentence = format!(
                "{name} ran a process from its start: {text} and was not replaced; if it is no \
                 longer needed, {hint}"
            );
            return Some(moment.warning(super::exits::AMBIGUOUS_EXIT, sentence, 1));
        }
        let ChildExit { moment, text, .. } = missing().chain(unexplained()).next()?;
        let sentence = format!("whether it matters that {text} on {name}; if not, {hint}");
        Some(moment.warning("ended-processes", sentence, 1))
    }
}
