//! Tracks a program's exited processes until a new process with the same executable replaces them.

use super::deadline::Deadline;
use squall_tracer::ipc::{ProcessEvent, ProcessExit};

pub(super) struct EndedProcess {
    pub(super) process: ProcessExit,
    /// The deadline for replacing a crashed process. `None` if the process exited without crashing,
    /// in which case a missing replacement only causes a warning.
    pub(super) deadline: Option<Deadline>,
}

#[derive(Default)]
pub(super) struct Replacements {
    /// The processes without a replacement, oldest first.
    pub(super) awaited: Vec<EndedProcess>,
}

impl Replacements {
    /// Stops waiting for the exited processes that `event` replaces. Call this before `add`.
    pub(super) fn observe(&mut self, event: &ProcessEvent) {
        let executable = match event {
            ProcessEvent::Started(process) => process.executable,
            // A process that starts and exits in the same instant has no `Started` event.
            ProcessEvent::Exited(process)
                if !process.was_started && !super::server::is_crash(&process.status) =>
            {
                process.executable
            }
            // A new server has bound a port, so stop waiting for all but crashed processes.
            ProcessEvent::Bound(_) => {
                return self.awaited.retain(|it| it.deadline.is_some());
            }
            _ => return,
        };
        self.awaited.retain(|it| it.process.executable != executable || it.deadline.is_some());
        if let Some(index) = self.awaited.iter().position(|it| it.process.executable == executable)
        {
            self.awaited.remove(index);
        }
    }

    pub(super) fn add(&mut self, process: &ProcessExit, deadline: Option<Deadline>) {
        // A replacement that crashes as it starts leaves the earlier deadline in force.
        let is_failed_replacement = self
            .crashed()
            .any(|it| it.process.executable == process.executable && !process.was_started);
        if !is_failed_replacement {
            self.awaited.push(EndedProcess { process: process.clone(), deadline });
        }
    }

    pub(super) fn crashed(&self) -> impl Iterator<Item = &EndedProcess> {
        self.awaited.iter().filter(|it| it.deadline.is_some())
    }
}
