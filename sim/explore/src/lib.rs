//! Runs plans and evaluates the results: single runs, sweeps, shrinking and failure explanations.
//! This crate does not depend on a terminal.

pub mod campaign;
pub mod capture;
pub mod causal_history;
mod compat;
pub mod coverage;
mod decimal;
pub mod determinism;
mod executor;
pub mod explain;
pub mod files;
pub mod fingerprint;
mod finished_run;
pub mod isolated;
mod json;
pub mod panics;
pub mod repro;
pub mod seeds;
pub mod shrink;
pub mod story;
pub mod sweep;
pub mod symptom;
mod tally;
pub mod text;
mod threads;
pub mod trace_file;
pub mod vacuity;
pub mod verdict;
pub mod watchdog;
pub mod what_if;
pub mod worker;
mod worker_pool;

pub use coverage::{Coverage, MissingCoverage};
pub use executor::{Executor, Readers, Run, execute};
pub use finished_run::FinishedRun;
pub use json::pretty;
pub use symptom::Symptom;
pub use tally::{Failures, Tally};
pub use vacuity::Gap;
pub use verdict::RunVerdict;
pub use worker_pool::WorkerPool;

#[doc(hidden)]
pub use crate::compat::root::*;
