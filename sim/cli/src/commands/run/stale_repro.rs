//! Handles stale repros. A repro is stale if it passes but no longer matches the recorded failing
//! run. Such a pass does not show that the bug is fixed. The verdict then comes from the original
//! run that the repro was created from.

use super::multi_run::verdict_label;
use crate::host::exit::{CliError, Exit};
use crate::ops::repro_file;
use crate::output::json;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_explore::repro::Repro;
use squall_explore::{Executor, FinishedRun};

/// A repro that passes but no longer matches its recorded run.
pub(super) struct StaleRepro<'a> {
    repro: &'a Repro,
    /// The run that the repro was created from, if its plan can be regenerated.
    original: Option<FinishedRun>,
}

impl<'a> StaleRepro<'a> {
    /// If `run` shows that the repro is stale, calls `on_start` with the original plan and then
    /// runs that plan. Otherwise returns `None`.
    pub(super) fn detect(
        executor: &mut Executor<'_>,
        repro: &'a Repro,
        run: &FinishedRun,
        on_start: &mut dyn FnMut(&Plan) -> Result<(), CliError>,
    ) -> Result<Option<StaleRepro<'a>>, CliError> {
        if !repro_file::is_stale(repro, &run.report.outcome) {
            return Ok(None);
        }
        let Some(plan) = repro_file::original_plan(executor.subject(), repro) else {
            return Ok(Some(StaleRepro { repro, original: None }));
        };
        on_start(&plan)?;
        let original = Some(executor.run(plan, None)?);
        Ok(Some(StaleRepro { repro, original }))
    }

    /// Like [`StaleRepro::detect`], but does not run the original plan.
    pub(super) fn detect_without_running(
        repro: &'a Repro,
        run: &FinishedRun,
    ) -> Option<StaleRepro<'a>> {
        let is_stale = repro_file::is_stale(repro, &run.report.outcome);
        is_stale.then_some(StaleRepro { repro, original: None })
    }

    /// Returns the run that the repro was created from, if its plan could be regenerated.
    pub(super) fn original_run(&self) -> Option<&FinishedRun> {
        self.original.as_ref()
    }

    /// Returns the run that determines the verdict: the original run if available, otherwise
    /// `repro_run`.
    pub(super) fn deciding_run<'b>(&'b self, repro_run: &'b FinishedRun) -> &'b FinishedRun {
        self.original.as_ref().unwrap_or(repro_run)
    }

    /// Returns the note printed with the verdict, which explains how the repro's run relates to the
    /// original run.
    pub(super) fn verdict_note(&self, name: &str, repro_run: &FinishedRun) -> String {
        match &self.original {
            None => "This run has changed since it was recorded, so this does not show that the \
                     bug is gone."
                .to_string(),
            Some(run) if matches!(run.report.outcome.ending, Ending::Passed) => {
                format!("The violation no longer occurs: not in the original run, nor in {name}.")
            }
            Some(_) => {
                let (label, _) = verdict_label(repro_run.judgement);
                format!("({label}: the run in {name}, which has changed since it was recorded)")
            }
        }
    }

    /// Returns the text that precedes the verdict in a list of repros.
    pub(super) fn verdict_prefix(&self) -> &'static str {
        match &self.original {
            None => "no longer the run that failed: ",
            Some(_) => "original run ",
        }
    }

    /// Adds the original run and its exit code to the JSON object of the repro's run.
    pub(super) fn add_to_json(&self, object: &mut Value) {
        object["original"] = Value::Null;
        if let Some(run) = &self.original {
            let rerun_command = object["again"].as_str().unwrap_or_default();
            object["original"] = json::run_to_json(&self.repro.origin.scenario, run, rerun_command);
            object["exit"] = Exit::from(run.judgement).code().into();
        }
    }
}
