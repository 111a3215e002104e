//! Compares a real program with its own sequential runs, and its replicas with each other. This
//! crate is internal to squall, and has no stable API.
//!
//! [`Search`] lists the experiments of a scenario. [`run_script`] performs one inside a run, and
//! returns a [`Trial`]. [`judge`] compares that with references, which are trials of other runs.
//! Each file of `kinds` says how one kind of experiment takes part in those three steps. With the
//! feature `api`, the module `derive` finds the operations for all this in API descriptions.

#![allow(missing_docs, reason = "the items are public only for the other crates of squall")]

mod background;
mod caller;
mod collisions;
mod conflicts;
mod control_plans;
#[cfg(feature = "api")]
pub mod derive;
mod differences;
mod experiment;
mod hangs;
mod history;
mod judge;
mod kinds;
mod locating;
mod lost_setup;
mod masks;
mod operations;
mod pages;
mod pairing;
mod planning;
mod queue;
pub mod recipe;
mod recorded_failure;
mod recovery;
mod references;
mod replicas;
mod reporting;
mod requests;
mod resource;
mod rows;
mod screening;
mod script;
mod search;
mod shapes;
mod sql;
mod steps;
mod summary;
mod survey;
mod system;
mod tables;
#[cfg(test)]
mod tests;
pub mod traffic;
mod trial;
mod variants;
mod verdict;

pub use control_plans::{REPLACED_SETTINGS, without_faults};
pub use experiment::{CLIENTS, Experiment, Point};
pub use history::History;
pub use judge::judge;
pub use masks::Masks;
pub use operations::{is_read, is_write};
pub use recorded_failure::record_failure;
pub use references::Runner;
pub use replicas::learn_replica_fields;
pub use script::{Task, run_script};
pub use search::{Lack, Next, Search, Selection, Ticket};
pub use summary::{Count, Covered, CoveredOperation, Summary};
pub use system::{
    Action, Call, CallRecord, Client, FileUse, GoServer, NO_SESSION, Step, System, Watch,
};
pub use tables::{Row, Table, Tables};
pub use trial::{Class, Reply, Trial};
pub use variants::vary;
pub use verdict::{ExperimentResult, Failure, Reason, Verdict};
