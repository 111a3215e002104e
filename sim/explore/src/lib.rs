//! Runs plans and evaluates the results: single runs, sweeps, shrinking and failure explanations.
//! This crate does not depend on a terminal.

pub mod campaign;
pub mod capture;
mod compat;
pub mod coverage;
mod crew;
mod decimal;
pub mod determinism;
mod executor;
pub mod explain;
pub mod files;
pub mod fingerprint;
pub mod isolated;
mod json;
pub mod judgement;
pub mod panics;
pub mod past;
mod ran;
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
pub mod watch;
pub mod what_if;
pub mod worker;

pub use coverage::{Coverage, MissingCoverage};
pub use crew::WorkerPool;
pub use executor::{Executor, Readers, Run, execute};
pub use json::pretty;
pub use judgement::RunVerdict;
pub use ran::FinishedRun;
pub use symptom::Symptom;
pub use tally::{Failures, Tally};
pub use vacuity::Gap;

#[doc(hidden)]
pub use crate::compat::root::*;
