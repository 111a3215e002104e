//! Reports bugs in squall itself. Internal errors propagate by unwinding, so that callers cannot
//! mistake them for the result of a run.

use super::{LAST_PANIC_OUTSIDE_RUN, install_panic_hook};
use serde::{Deserialize, Serialize};
use squall_engine::plan::Plan;
use std::cell::Cell;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

thread_local! {
    /// Whether [`catch_internal`] is on the stack.
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The most recent run started on this thread.
    static LAST_RUN: Cell<Option<RunName>> = const { Cell::new(None) };
}

/// A panic in squall's own code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InternalError {
    run: Option<RunName>,
    location: String,
    message: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RunName {
    scenario: String,
    seed: u64,
}

impl RunName {
    fn from_plan(plan: &Plan) -> RunName {
        RunName { scenario: plan.name.clone(), seed: plan.seed }
    }
}

impl InternalError {
    pub(super) fn new(plan: &Plan, location: String, message: String) -> InternalError {
        InternalError { run: Some(RunName::from_plan(plan)), location, message }
    }

    /// Unwinds to the nearest [`catch_internal`].
    ///
    /// # Panics
    /// Panics with this error as the message if there is no enclosing [`catch_internal`], as in
    /// tests.
    pub fn raise(self) -> ! {
        if CATCHING.get() {
            resume_unwind(Box::new(self));
        }
        panic!("{self}");
    }
}

impl fmt::Display for InternalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("internal error")?;
        if let Some(RunName { scenario, seed }) = &self.run {
            write!(f, " in {scenario}, seed {seed}")?;
        }
        let InternalError { location, message, .. } = self;
        write!(f, ": {message}, at {location}; this is a bug in squall, not in your protocol")
    }
}

impl std::error::Error for InternalError {}

/// Records the current run, so that a later panic (for example while printing the result) can be
/// attributed to it.
pub(super) fn set_last_run(plan: &Plan) {
    LAST_RUN.set(Some(RunName::from_plan(plan)));
}

/// Returns the scenario and seed of the most recent run on this thread, and forgets them.
pub(super) fn take_last_run() -> Option<String> {
    LAST_RUN.take().map(|RunName { scenario, seed }| format!("{scenario}, seed {seed}"))
}

/// Runs `work` and catches panics that originate in squall. Other panics continue to unwind.
///
/// # Errors
/// Returns an error if squall's own code panicked.
pub fn catch_internal<T>(work: impl FnOnce() -> T) -> Result<T, InternalError> {
    install_panic_hook();
    LAST_PANIC_OUTSIDE_RUN.set(None);
    let outer = CATCHING.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    CATCHING.set(outer);
    let payload = match done.map_err(|payload| payload.downcast::<InternalError>()) {
        Ok(value) => return Ok(value),
        Err(Ok(error)) => return Err(*error),
        Err(Err(payload)) => payload,
    };
    match LAST_PANIC_OUTSIDE_RUN.take() {
        Some(record) if record.is_internal => {
            let run = if record.includes_run_name { None } else { LAST_RUN.take() };
            Err(InternalError { run, location: record.panic.place, message: record.panic.words })
        }
        other => {
            LAST_PANIC_OUTSIDE_RUN.set(other);
            resume_unwind(payload)
        }
    }
}

/// Runs `work`, attributing any internal error to the scenario and seed of `plan`. Use this when
/// `work` derives other runs from `plan`. The error then names a run that the user can reproduce.
pub fn with_context<T>(plan: &Plan, work: impl FnOnce() -> T) -> T {
    catch_internal(work).unwrap_or_else(|error| {
        InternalError { run: Some(RunName::from_plan(plan)), ..error }.raise()
    })
}
