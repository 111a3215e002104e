//! Compares a real program with its own sequential runs, and its replicas with each other. This
//! crate is internal to squall, and has no stable API.
//!
//! [`Search`] lists the experiments of a scenario. [`run_script`] performs one inside a run, and
//! returns a [`Trial`]. [`judge`] compares that with references, which are trials of other runs.

#![allow(missing_docs, reason = "the items are public only for the other crates of squall")]

mod calls;
mod differences;
mod experiment;
mod judge;
mod masks;
mod operations;
mod references;
mod replicas;
mod requests;
mod resource;
mod schedules;
mod script;
mod search;
mod system;
#[cfg(test)]
mod tests;
pub mod traffic;
mod trial;
mod verdict;

pub use experiment::{Experiment, Point};
pub use judge::judge;
pub use masks::Masks;
pub use references::Runner;
pub use replicas::learn_replica_fields;
pub use script::{Task, run_script};
pub use search::{REPLACED_SETTINGS, Search, Summary, vary};
pub use system::{Call, CallRecord, Step, System, Watch};
pub use trial::{Class, Reply, Trial};
pub use verdict::{Failure, Verdict};
