//! Interprets finished runs: verdicts, failure grouping, coverage and the events behind a
//! violation.

#[doc(hidden)]
pub mod advice;
#[doc(hidden)]
pub mod annex;
pub mod bound_chart;
pub(crate) mod bounded;
#[doc(hidden)]
pub mod captured_values;
pub mod causal_history;
pub mod coverage;
pub(crate) mod crash_coverage;
pub mod fingerprint;
pub mod log_line;
pub(crate) mod observations;
pub mod story;
pub mod symptom;
pub(crate) mod tally;
pub mod vacuity;
pub mod verdict;
