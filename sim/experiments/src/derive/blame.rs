//! Finds the earlier write that has caused a delayed failure of a program.
//!
//! The operation that is in progress gets the blame at first. The next boot repeats the earlier
//! writes without it. Only if a program fails again does a further boot test them one at a time.

use super::calls::TrialCaller;
use super::progress::Task;
use super::trial::{ApiTrial, Stop};
use squall_engine::units::Span;

/// How many of the latest writes are suspected.
const SUSPECTS_MAX: usize = 16;
/// How long a failure is awaited after all suspects.
const GROUP_WAIT: Span = Span::secs(10);
/// The same after a single suspect. In the group, the later suspects' requests add to its time.
const SINGLE_WAIT: Span = Span::secs(20);

impl ApiTrial<'_> {
    pub(super) fn remember_write(&mut self, task: &Task) {
        if let Some(name) = task.operation()
            && self.progress.working.get(name).is_some_and(|operation| !operation.reads())
        {
            self.recent_writes.retain(|write| write != name);
            self.recent_writes.insert(0, name.to_string());
            self.recent_writes.truncate(SUSPECTS_MAX);
        }
    }

    /// If a program has failed during a task, plans the test of the earlier writes.
    pub(super) fn suspect_earlier_writes(
        &mut self,
        caller: &TrialCaller<'_>,
        task: &Task,
    ) -> Result<(), Stop> {
        let before_omission = self.before_omission.take();
        let is_blaming = matches!(task, Task::RepeatSuspects(_) | Task::TestSuspect(_));
        if caller.system.failure().is_none() || is_blaming || !self.progress.has_begun {
            return Ok(());
        }
        let mut suspects = std::mem::take(&mut self.recent_writes);
        suspects.retain(|name| Some(name.as_str()) != task.operation());
        if suspects.is_empty() {
            return Ok(());
        }
        let mut rollback = before_omission.unwrap_or_else(|| self.progress.clone());
        rollback.repeat(task);
        self.progress.rollback = Some(rollback.into());
        self.progress.tasks.push_front(Task::RepeatSuspects(suspects));
        Err(Stop::Reboot)
    }

    /// Sends a suspect twice, as the trial has done.
    fn send_suspect(&self, caller: &mut TrialCaller<'_>, name: &str) {
        let Some(request) = self.progress.working.get(name) else { return };
        if self.check_session(caller).is_err() {
            // The previous suspect may be a logout.
            _ = self.log_in(caller, false);
        }
        self.call(caller, request);
        self.call(caller, request);
    }

    pub(super) fn repeat_suspects(
        &mut self,
        caller: &mut TrialCaller<'_>,
        suspects: &[String],
    ) -> Result<(), Stop> {
        for name in suspects.iter().rev() {
            self.send_suspect(caller, name);
        }
        caller.wait(GROUP_WAIT);
        if caller.system.failure().is_none() {
            self.progress.rollback = None;
            return self.restore(caller);
        }
        // The oldest comes first, since a later write may have it in its setup.
        for name in suspects {
            self.progress.tasks.push_front(Task::TestSuspect(name.clone()));
        }
        Err(Stop::Reboot)
    }

    /// Moves the blame to a suspect if a program fails after it.
    pub(super) fn test_suspect(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
    ) -> Result<(), Stop> {
        self.send_suspect(caller, name);
        caller.wait(SINGLE_WAIT);
        if caller.system.failure().is_some()
            && let Some(request) = self.progress.working.get(name).cloned()
            && let Some(mut rollback) = self.progress.rollback.take()
        {
            rollback.finished_tasks = self.progress.finished_tasks;
            self.progress = *rollback;
            return self.check_health(caller, name, &request, true);
        }
        if !matches!(self.progress.tasks.front(), Some(Task::TestSuspect(_))) {
            self.progress.rollback = None;
        }
        self.restore(caller)
    }
}
