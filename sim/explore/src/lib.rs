//! Runs plans and evaluates the results: single runs, sweeps, shrinking and failure explanations.
//! This crate does not depend on a terminal.

pub mod campaign;
mod compat;
mod exec;
pub mod explain;
pub mod repro_test;
mod results;
pub mod seeds;
#[doc(hidden)]
pub mod short_names;
pub mod shrink;
mod store;
pub mod sweep;
pub mod text;
#[doc(hidden)]
pub mod verify;
pub mod what_if;

pub use exec::executor::{Executor, Readers, Run};
pub use exec::finished_run::FinishedRun;
pub use exec::log_filter;
#[doc(hidden)]
pub use exec::threads::run_jobs;
pub use exec::worker_pool::WorkerPool;
pub use exec::{breakpoint, capture, determinism, isolated, panics, watchdog, worker};
pub use results::bound_chart;
pub use results::bounded::BoundedCoverage;
pub use results::coverage::{Coverage, MissingCoverage};
pub use results::crash_coverage::{CrashCounts, CrashCoverage};
#[doc(hidden)]
pub use results::log_line;
#[doc(hidden)]
pub use results::observations::{ObservationTotals, RequestCounts};
pub use results::symptom::Symptom;
pub use results::tally::{Failures, Tally};
pub use results::vacuity::Gap;
pub use results::verdict::RunVerdict;
#[doc(hidden)]
pub use results::{advice, annex, captured_values};
pub use results::{causal_history, coverage, fingerprint, story, symptom, vacuity, verdict};
#[doc(hidden)]
pub use squall_engine::subject::handles::{
    RunHandles, code_coverage, console_tap, controls, job, prefix_cache,
};
pub use store::json::pretty;
#[doc(hidden)]
pub use store::legacy_classes;
pub use store::{files, repro, trace_file};

#[doc(hidden)]
pub use crate::compat::{execute, root::*};
