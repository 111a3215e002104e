//! Handles stale repros. A repro is stale if it passes but no longer matches the recorded failing
//! run, so the pass does not show that the bug is fixed. The verdict then comes from the original
//! run that the repro was created from.

use crate::exit::{Exit, Stop};
use crate::many::verdict;
use crate::{json, repro_file};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_explore::repro::Repro;
use squall_explore::{Executor, Ran};

/// A repro that passes but no longer matches its recorded run.
pub(crate) struct Strayed<'a> {
    repro: &'a Repro,
    /// The run that the repro was created from, if its plan can be regenerated.
    original: Option<Ran>,
}

impl<'a> Strayed<'a> {
    /// Returns `None` unless `run` shows that the repro is stale. For a stale repro, calls
    /// `on_start` with the original plan and then runs that plan.
    pub(crate) fn of(
        executor: &mut Executor<'_>,
        repro: &'a Repro,
        ran: &Ran,
        begin: &mut dyn FnMut(&Plan) -> Result<(), Stop>,
    ) -> Result<Option<Strayed<'a>>, Stop> {
        if !repro_file::has_strayed(repro, &ran.report.outcome) {
            return Ok(None);
        }
        let Some(plan) = repro_file::original(executor.subject(), repro) else {
            return Ok(Some(Strayed { repro, original: None }));
        };
        begin(&plan)?;
        let original = Some(executor.run(plan, None)?);
        Ok(Some(Strayed { repro, original }))
    }

    /// Returns the run that the repro was created from, if its plan could be regenerated.
    pub(crate) fn original(&self) -> Option<&Ran> {
        self.original.as_ref()
    }

    /// Returns the run that determines the verdict: the original run if available, otherwise
    /// `repro_run`.
    pub(crate) fn decides<'b>(&'b self, own: &'b Ran) -> &'b Ran {
        self.original.as_ref().unwrap_or(own)
    }

    /// Returns the note printed with the verdict, which explains how the repro's run relates to the
    /// original run.
    pub(crate) fn note(&self, called: &str, own: &Ran) -> String {
        match &self.original {
            None => "This run has changed since it was recorded, so this does not show that the \
                     bug is gone."
                .to_string(),
            Some(ran) if matches!(ran.report.outcome.ending, Ending::Passed) => {
                format!("The violation no longer occurs: not in the original run, nor in {called}.")
            }
            Some(_) => {
                let (told, _) = verdict(own.judgement);
                format!("({told}: the run in {called}, which has changed since it was recorded)")
            }
        }
    }

    /// Returns the text that precedes the verdict in a list of repros.
    pub(crate) fn mark(&self) -> &'static str {
        match &self.original {
            None => "no longer the run that failed: ",
            Some(_) => "original run ",
        }
    }

    /// Adds the original run and its exit code to the JSON object of the repro's run.
    pub(crate) fn add_to(&self, object: &mut Value) {
        object["original"] = Value::Null;
        if let Some(ran) = &self.original {
            let again = object["again"].as_str().unwrap_or_default();
            object["original"] = json::run(&self.repro.origin.scenario, ran, again);
            object["exit"] = Exit::from(ran.judgement).code().into();
        }
    }
}
