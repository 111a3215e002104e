//! Replays a finished run's events, which are needed to print the verdict and for `--pin`.

use crate::output::program_logs::ProgramLogs;
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::capture::Capture;
use squall_explore::repro::{Origin, Repro};
use squall_explore::story::{Story, StoryBuilder};
use squall_explore::{Executor, FinishedRun};

/// A finished run whose events can be replayed. For real programs the events are captured, so the
/// programs need not be started again, and likewise with `--once`. Otherwise Rust nodes are rerun,
/// which is cheaper than capturing.
#[derive(Clone, Copy)]
pub(super) struct ReplayableRun<'a> {
    pub(super) run: &'a FinishedRun,
    pub(super) capture: Option<&'a Capture>,
}

impl<'a> ReplayableRun<'a> {
    /// Feeds the run's events to `reader`, from the capture or by rerunning the plan.
    pub(super) fn replay_events(
        self,
        executor: &mut Executor<'_>,
        reader: &mut dyn Reader,
    ) -> Result<Report, PlanError> {
        let plan = &self.run.plan;
        let Some(capture) = self.capture else {
            return Ok(executor.run_without_history(plan.clone(), Some(reader))?.report);
        };
        capture.replay(Roster::new(&plan.cluster, &executor.subject().facts().kinds), reader);
        Ok(self.run.report.clone())
    }

    /// Creates a repro of the run. Each fault is pinned to the time and targets that it had in this
    /// run.
    pub(super) fn to_pinned_repro(
        self,
        executor: &mut Executor<'_>,
        origin: Origin,
    ) -> Result<Repro, PlanError> {
        let plan = self.run.plan.pinned(self.run.report.faults.clone());
        if self.capture.is_none() {
            return executor.record_repro(plan, origin);
        }
        // Pinning the faults does not change the run, so the captured events are also valid for the
        // pinned plan.
        Repro::record(plan, origin, &mut |_, reader| self.replay_events(executor, reader))
    }

    /// Returns what the verdict shows of the logs of real programs.
    pub(super) fn summarize_logs(self, subject: &dyn Subject) -> Option<ProgramLogs<'a>> {
        if !subject.capabilities().external_processes {
            return None;
        }
        let capture = self.capture?;
        let mut logs = ProgramLogs::new(self.run.report.outcome.violation());
        capture.replay(Roster::new(&self.run.plan.cluster, &subject.facts().kinds), &mut logs);
        Some(logs)
    }

    /// Returns the failure excerpt, or `None` if no property was violated.
    pub(super) fn build_story(
        self,
        executor: &mut Executor<'_>,
        is_shrunk: bool,
    ) -> Result<Option<Story>, PlanError> {
        let report = &self.run.report;
        let Ending::Violated(violation) = &report.outcome.ending else { return Ok(None) };
        let mut builder = StoryBuilder::new(violation);
        if is_shrunk {
            builder = builder.detailed();
        }
        let second = self.replay_events(executor, &mut builder)?;
        Ok(Some(builder.build(report, &second)))
    }
}
