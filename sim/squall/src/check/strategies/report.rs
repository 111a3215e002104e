//! Reports the case at which proptest stops shrinking.
//!
//! proptest has no hook for that case. It formats the final input with `{:#?}`, which therefore
//! builds the report. A case that the test body assembles is not an input, and is reported when
//! proptest drops the value trees.

use super::{Case, settings};
use crate::check::failure::Failure;
use crate::check::{diagnostics, verdict};
use squall_check::markup::format_count;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_explore::repro::Origin;
use std::cell::RefCell;
use std::fmt;
use std::sync::{Arc, Weak};

/// Maximum number of faults, and of operations, that are listed for a case whose properties hold.
const LISTED_MAX: usize = 12;

thread_local! {
    /// The most recent case that failed [`Case::holds`] on this thread.
    static LAST_FAILURE: RefCell<Option<Case>> = const { RefCell::new(None) };
    /// The plan of the case whose report was most recently printed to stderr.
    static PRINTED: RefCell<Option<Plan>> = const { RefCell::new(None) };
    static SHRINKING: RefCell<Weak<Shrinking>> = const { RefCell::new(Weak::new()) };
}

pub(super) fn record_failure(case: &Case) {
    LAST_FAILURE.set(Some(case.clone()));
}

/// Returns true if `plan` is that of the most recent case to fail [`Case::holds`].
pub(super) fn is_last_failure(plan: &Plan) -> bool {
    LAST_FAILURE.with_borrow(|case| case.as_ref().is_some_and(|case| case.plan == *plan))
}

/// A guard that exists while proptest shrinks a failure. The value trees that shrink share it.
#[derive(Debug)]
pub(super) struct Shrinking;

impl Shrinking {
    pub(super) fn join() -> Arc<Shrinking> {
        SHRINKING.with_borrow_mut(|current| {
            let guard = current.upgrade().unwrap_or_else(|| Arc::new(Shrinking));
            *current = Arc::downgrade(&guard);
            guard
        })
    }

    pub(super) fn is_active() -> bool {
        SHRINKING.with_borrow(|current| current.strong_count() > 0)
    }
}

impl Drop for Shrinking {
    fn drop(&mut self) {
        if let Ok(Some(case)) = LAST_FAILURE.try_with(RefCell::take)
            && case.site.is_none()
            && !std::thread::panicking()
        {
            eprintln!("minimal failing case: {case:#?}");
            PRINTED.set(Some(case.plan));
        }
    }
}

impl Case {
    /// Returns the settings of the test, followed by those that `[vary]` chose.
    fn assignments(&self) -> Vec<String> {
        let varied = self.plan.varied.iter().map(|(key, value)| format!("{key}={value}"));
        self.check.settings.iter().cloned().chain(varied).collect()
    }

    /// Runs the case and returns its failure with all diagnostics, or `None` if it passes.
    fn diagnose(&self) -> Option<Failure> {
        let run = self.run().ok().filter(|run| run.report.outcome.ending != Ending::Passed)?;
        let origin = Origin {
            scenario: self.plan.name.clone(),
            seed: self.plan.seed.to_string(),
            sets: self.check.settings.clone(),
            text: self.scenario_text.to_string(),
        };
        let failure = verdict::check_holds(&run, &[]).err()?.without_seed_in_rerun_command();
        let diagnostics = diagnostics::collect_case_diagnostics(self.check.subject, &run, origin);
        Some(failure.with_diagnostics(diagnostics))
    }

    fn list_faults_and_operations(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = self.plan.faults.iter().map(|fault| format!("fault {}", to_json(fault)));
        let mut operations = Vec::new();
        for (client, list) in self.plan.operations.iter().flatten().enumerate() {
            operations.extend(list.iter().map(|it| format!("c{} {}", client + 1, to_json(it))));
        }
        for lines in [faults.collect(), operations] {
            lines.iter().take(LISTED_MAX).try_for_each(|line| write!(f, "\n  {line}"))?;
            if lines.len() > LISTED_MAX {
                write!(f, "\n  and {} more", lines.len() - LISTED_MAX)?;
            }
        }
        Ok(())
    }
}

/// `{:?}` gives a summary on one line. `{:#?}` adds the settings as TOML and runs the case. If the
/// case fails, it adds the report of a failing test, and writes the repro and the trace.
impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { name, seed, faults, operations, .. } = &self.plan;
        write!(f, "{name}, seed {seed}, {}", format_count(faults.len() as u64, "fault"))?;
        if let Some(lists) = operations {
            let count = lists.iter().map(Vec::len).sum::<usize>();
            write!(f, ", {}", format_count(count as u64, "operation"))?;
        }
        let assignments = self.assignments();
        if !f.alternate() {
            return assignments.iter().try_for_each(|assignment| write!(f, ", {assignment}"));
        }
        if !assignments.is_empty() {
            writeln!(f, ", with these settings:")?;
            for line in settings::format_as_toml(&assignments) {
                write!(f, "\n    {line}")?;
            }
        }
        writeln!(f)?;
        if PRINTED.take().is_some_and(|plan| plan == self.plan) {
            return writeln!(f, "\nits report is printed above");
        }
        match self.diagnose() {
            Some(failure) => writeln!(f, "\n{failure}"),
            None => self.list_faults_and_operations(f),
        }
    }
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
