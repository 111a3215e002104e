//! Counts the failures of a ready program's child processes, such as the workers of a master.

use super::{Moment, Timeline, allow_hint};
use crate::process::{describe_exit, is_failure, is_wrapper};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall_tracer::ipc::ProcessExit;

/// Workers that fail this often without a fault, over at least [`SERVICE_TIME`], get a warning.
const LOOP_FAILURES: usize = 3;
/// Another executable than its parent's that ends sooner may be a tool, whose status is a result.
const SERVICE_TIME: Span = Span::secs(1);

struct Failure {
    node: NodeId,
    moment: Moment,
    command: u64,
    /// The process's name and status.
    text: String,
    is_worker: bool,
}

#[derive(Default)]
pub(crate) struct Workers(Vec<Failure>);

impl Workers {
    pub(crate) fn record_exit(&mut self, node: NodeId, process: &ProcessExit) {
        let ProcessExit { name, parent, status, command, lifetime, .. } = process;
        if is_wrapper(name) {
            return;
        }
        if is_failure(status) {
            let is_worker = parent.as_ref() == Some(name) || *lifetime >= SERVICE_TIME.as_nanos();
            let text = format!("`{name}` {}", describe_exit(status));
            self.0.push(Failure {
                node,
                moment: Moment::now(),
                command: *command,
                text,
                is_worker,
            });
        } else {
            self.0.retain(|it| it.is_worker || (it.node, it.command) != (node, *command));
        }
    }

    /// Returns a warning if the workers of `node` keep failing, or else a note about any failure.
    pub(super) fn report(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let own = self.0.iter().filter(|it| it.node == node);
        let (workers, tools): (Vec<_>, Vec<_>) = own
            .filter(|it| !timeline.is_disturbed(it.moment.at, it.moment.at))
            .partition(|it| it.is_worker);
        let Failure { moment, text, .. } = workers.first().or(tools.first())?;
        let (name, count, hint) =
            (roster.name(node), workers.len(), allow_hint(Waiver::UnexpectedExit));
        if count >= LOOP_FAILURES && moment.at + SERVICE_TIME <= workers[count - 1].moment.at {
            let sentence = format!(
                "{name} had {count} worker processes that failed without a fault: the first time, \
                 {text}; if that is intended, {hint}"
            );
            return Some(moment.warning(Waiver::UnexpectedExit.name(), sentence, count));
        }
        let sentence =
            format!("whether it matters that {text} on {name} without a fault; if not, {hint}");
        Some(moment.warning("failed-processes", sentence, count + tools.len()))
    }
}
