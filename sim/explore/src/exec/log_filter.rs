//! Chooses the log filter of the runs that an [`Executor`](crate::Executor) starts.

use squall_engine::logs::{LogFilter, LogFilterError, has_libraries};
use std::cell::RefCell;
use std::fmt;

const OWN_VARIABLE: &str = "SQUALL_LOG";
const SHARED_VARIABLE: &str = "RUST_LOG";

/// An environment variable whose value is not a valid filter.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VariableError {
    /// The name of the variable.
    pub variable: &'static str,
    /// What is wrong with its value.
    pub error: LogFilterError,
}

impl fmt::Display for VariableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.variable, self.error)?;
        if self.variable == SHARED_VARIABLE {
            write!(f, " ({OWN_VARIABLE} takes precedence over {SHARED_VARIABLE})")?;
        }
        Ok(())
    }
}

impl std::error::Error for VariableError {}

/// Returns the filter in `SQUALL_LOG`, or else in `RUST_LOG`. An empty variable counts as unset.
///
/// # Errors
/// Returns an error if the filter is invalid. In a program without the `tracing` and `log`
/// features, an invalid `RUST_LOG` is meant for other code, and is ignored.
pub fn from_environment(
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<LogFilter>, VariableError> {
    for variable in [OWN_VARIABLE, SHARED_VARIABLE] {
        match lookup(variable).unwrap_or_default().parse() {
            Ok(filter) => return Ok(Some(filter)),
            Err(LogFilterError::Empty) => {}
            Err(_) if variable == SHARED_VARIABLE && !has_libraries() => {}
            Err(error) => return Err(VariableError { variable, error }),
        }
    }
    Ok(None)
}

enum Choice {
    ProcessEnvironment,
    Given(Option<LogFilter>),
}

thread_local! {
    static CHOICE: RefCell<Choice> = const { RefCell::new(Choice::ProcessEnvironment) };
}

/// Runs `work` with `filter` as this thread's filter. `None` selects each protocol's default.
pub fn with_filter<T>(filter: Option<LogFilter>, work: impl FnOnce() -> T) -> T {
    struct Restore(Choice);
    impl Drop for Restore {
        fn drop(&mut self) {
            CHOICE.with_borrow_mut(|choice| std::mem::swap(choice, &mut self.0));
        }
    }
    let _restore = Restore(CHOICE.replace(Choice::Given(filter)));
    work()
}

/// Returns the filter that [`with_filter`] has set on this thread, or else the one in the process's
/// environment. Commands and tests report an invalid variable before they start a run.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "a log filter does not affect a run")]
pub fn active() -> Option<LogFilter> {
    CHOICE.with_borrow(|choice| match choice {
        Choice::Given(filter) => filter.clone(),
        Choice::ProcessEnvironment => from_environment(&|name| std::env::var(name).ok()).ok()?,
    })
}
