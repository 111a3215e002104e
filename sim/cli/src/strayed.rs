//! Repros whose run passes only because it has changed: it is no longer the run that failed, which
//! says nothing about the bug. The run that the repro was made from decides.

use crate::exit::{Exit, Stop};
use crate::many::verdict;
use crate::{json, repro_file};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_explore::repro::Repro;
use squall_explore::{Executor, Ran};

/// A repro whose run has strayed.
pub(crate) struct Strayed<'a> {
    repro: &'a Repro,
    /// The run that it was made from, if that can still be drawn.
    original: Option<Ran>,
}

impl<'a> Strayed<'a> {
    /// Looks at what came of a repro. If its run has strayed, runs the original one; `begin` is
    /// told of it before.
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

    /// The run that the repro was made from, if that can still be drawn.
    pub(crate) fn original(&self) -> Option<&Ran> {
        self.original.as_ref()
    }

    /// The run that decides: the original one, or else the repro's own.
    pub(crate) fn decides<'b>(&'b self, own: &'b Ran) -> &'b Ran {
        self.original.as_ref().unwrap_or(own)
    }

    /// What a verdict is worth, and what came of the run that did not count.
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

    /// What stands before a verdict in a list.
    pub(crate) fn mark(&self) -> &'static str {
        match &self.original {
            None => "no longer the run that failed: ",
            Some(_) => "original run ",
        }
    }

    /// Adds the run that decides to the object of the repro's own.
    pub(crate) fn add_to(&self, object: &mut Value) {
        object["original"] = Value::Null;
        if let Some(ran) = &self.original {
            let again = object["again"].as_str().unwrap_or_default();
            object["original"] = json::run(&self.repro.origin.scenario, ran, again);
            object["exit"] = Exit::from(ran.judgement).code().into();
        }
    }
}
