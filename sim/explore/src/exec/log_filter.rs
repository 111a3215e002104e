//! Chooses the log filter of the runs that an [`Executor`](crate::Executor) starts.

use squall_engine::logs::{LogFilter, LogFilterError, has_libraries};
use std::cell::RefCell;
use std::fmt;
use std::sync::Once;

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
        write!(f, "{}: {}", self.variable, self.error)
    }
}

impl std::error::Error for VariableError {}

/// Parses a filter. A word such as `warning` is rejected as a misspelt level. As the name of a
/// target, it would silently hide every record.
///
/// # Errors
/// Returns an error if the filter is invalid.
pub fn parse(text: &str) -> Result<LogFilter, LogFilterError> {
    for word in text.split(',').map(|word| word.trim().to_ascii_lowercase()) {
        let resembles = |level: &&str| match word.strip_prefix(*level) {
            Some(suffix) => ["s", "ing", "ings"].contains(&suffix),
            None if word.len() == level.len() => level.chars().all(|letter| word.contains(letter)),
            None => word.len() >= 3 && level.starts_with(&word),
        };
        if ["error", "warn", "info", "debug", "trace"].iter().any(resembles) {
            return format!("target={word}").parse();
        }
    }
    text.parse()
}

/// Returns the filter in `SQUALL_LOG`, or else in `RUST_LOG`. An empty variable counts as unset.
/// `RUST_LOG` may be meant for other code, so its invalid directives are skipped with a warning.
///
/// # Errors
/// Returns an error if `SQUALL_LOG` is invalid.
pub fn from_environment(
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<LogFilter>, VariableError> {
    static WARNING: Once = Once::new();
    match parse(&lookup(OWN_VARIABLE).unwrap_or_default()) {
        Ok(filter) => return Ok(Some(filter)),
        Err(LogFilterError::Empty) => {}
        Err(error) => return Err(VariableError { variable: OWN_VARIABLE, error }),
    }
    let shared = lookup(SHARED_VARIABLE).unwrap_or_default();
    let mut valid = Vec::new();
    for directive in shared.split(',') {
        match parse(directive) {
            Ok(_) => valid.push(directive),
            Err(error) if error != LogFilterError::Empty && has_libraries() => {
                WARNING.call_once(|| {
                    eprintln!("squall: part of {SHARED_VARIABLE} is ignored: {error}")
                });
            }
            Err(_) => {}
        }
    }
    Ok(valid.join(",").parse().ok())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_level_is_rejected() {
        for text in ["warning", "wal=debug,inf", "ERR", "debgu"] {
            assert!(parse(text).is_err(), "{text}");
        }
        for text in ["warn", "tracing", "debugger", "warning=info"] {
            assert!(parse(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn invalid_directives_of_rust_log_are_skipped() {
        let lookup = |name: &str| (name == "RUST_LOG").then(|| "a[b]=debug,wal=info".to_string());
        assert_eq!(from_environment(&lookup), Ok("wal=info".parse().ok()));
    }
}
