//! Reports stale repros. A repro is stale if it passes but no longer matches the recorded failing
//! run. Such a pass does not show that the bug is fixed, so the verdict comes from the reruns of
//! [`Executor::recheck_repro`], as it does in a test.

use super::multi_run::verdict_label;
use crate::host::exit::{CliError, Exit};
use crate::ops::repro_file;
use crate::output::formatting::shell_quote_path;
use crate::output::json;
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_explore::repro::StoredRepro;
use squall_explore::repro_test::ReproReruns;
use squall_explore::{Executor, FinishedRun};

/// A repro that passes but no longer matches its recorded run.
pub(super) struct StaleRepro<'a> {
    repro: &'a StoredRepro,
    reruns: ReproReruns,
}

impl<'a> StaleRepro<'a> {
    /// Reruns the repro if `run` shows that it is stale, and otherwise returns `None`. Calls
    /// `on_original` before the original run starts.
    pub(super) fn detect(
        executor: &mut Executor<'_>,
        repro: &'a StoredRepro,
        run: &FinishedRun,
        on_original: &mut dyn FnMut(&Plan) -> Result<(), CliError>,
    ) -> Result<Option<StaleRepro<'a>>, CliError> {
        let outcome = &run.report.outcome;
        if !repro_file::is_stale(repro, outcome) {
            return Ok(None);
        }
        let mut announced = Ok(());
        let reruns =
            executor.recheck_repro(repro, outcome, &mut |plan| announced = on_original(plan))?;
        announced?;
        Ok(Some(StaleRepro { repro, reruns }))
    }

    /// Like [`StaleRepro::detect`], but runs nothing.
    pub(super) fn detect_without_running(
        repro: &'a StoredRepro,
        run: &FinishedRun,
    ) -> Option<StaleRepro<'a>> {
        let is_stale = repro_file::is_stale(repro, &run.report.outcome);
        is_stale.then(|| StaleRepro { repro, reruns: ReproReruns::default() })
    }

    pub(super) fn is_decided_by_unshrunk_run(&self) -> bool {
        let ReproReruns { original, variants, .. } = &self.reruns;
        if variants.failure.is_some() { !variants.is_shrunk } else { original.is_some() }
    }

    /// Returns the run whose verdict replaces that of the repro's own run, if there is one.
    pub(super) fn deciding_run(&self) -> Option<&FinishedRun> {
        self.reruns.deciding_run()
    }

    /// Returns the note printed with the verdict, which explains how the repro's run relates to the
    /// deciding run.
    pub(super) fn verdict_note(
        &self,
        name: &str,
        repro_run: &FinishedRun,
        program: &str,
    ) -> String {
        if self.reruns.delayed_failure.is_some() {
            return format!(
                "(The run in {name} ends too early for this code: the violation now comes later.)"
            );
        }
        let ReproReruns { original, variants, .. } = &self.reruns;
        if let Some(run) = &variants.failure {
            return format!(
                "(The run in {name} has changed and passes. This is its variant {}, with seed {}.)",
                variants.runs, run.plan.seed
            );
        }
        if original.as_ref().is_some_and(|run| run.report.outcome.ending != Ending::Passed) {
            let (label, _) = verdict_label(repro_run.judgement);
            return format!(
                "({label}: the run in {name}, which has changed since it was recorded)"
            );
        }
        let mut note = "The repro's run has changed since it was recorded, so this does not show \
                        that the bug is gone."
            .to_string();
        if variants.runs > 0 {
            note += &format!(" {}.", variants.describe_with(&self.reruns.reasons));
        }
        format!("{note} For a verdict, run `{program} verify {}`.", shell_quote_path(name))
    }

    /// Returns the text that precedes the verdict in a list of repros.
    pub(super) fn verdict_prefix(&self) -> String {
        let ReproReruns { delayed_failure, original, variants, .. } = &self.reruns;
        let run = if delayed_failure.is_some() {
            "longer run "
        } else if original.is_some() {
            "original run "
        } else {
            "no longer the run that failed: "
        };
        if variants.failure.is_some() {
            format!("variant {} ", variants.runs)
        } else if variants.runs > 0 {
            format!("unverified, {} of {} variants pass; {run}", variants.passed, variants.runs)
        } else {
            run.to_string()
        }
    }

    /// Returns a warning for each part of the plan that the run no longer exercises, even when it
    /// is given more time.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let messages = self.reruns.unexercised.iter();
        messages.map(|message| format!("no longer tests what it recorded: {message}"))
    }

    /// Adds the reruns and the deciding rerun's exit code to `object`, the repro run's JSON.
    pub(super) fn add_to_json(&self, object: &mut Value) {
        let rerun_command = object["again"].as_str().unwrap_or_default().to_string();
        let to_json = |run: &Option<FinishedRun>| match run {
            Some(run) => json::run_to_json(&self.repro.origin.scenario, run, &rerun_command),
            None => Value::Null,
        };
        object["delayed"] = to_json(&self.reruns.delayed_failure);
        object["original"] = to_json(&self.reruns.original);
        let variants = &self.reruns.variants;
        object["variants"] = serde_json::json!({
            "runs": variants.runs,
            "passed": variants.passed,
            "failure": to_json(&variants.failure),
        });
        object["unexercised"] = self.reruns.unexercised.clone().into();
        if let Some(run) = self.deciding_run() {
            object["exit"] = Exit::of_run(run).code().into();
        }
    }
}
