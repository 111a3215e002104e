//! Compares a real program with its own sequential runs, and its replicas with each other. This
//! crate is internal to squall, and has no stable API.
//!
//! [`Search`] lists the experiments of a scenario. [`run_script`] performs one inside a run, and
//! returns a [`Trial`]. [`judge`] compares that with references, which are trials of other runs.
//! With the feature `api`, the module `derive` finds the operations for this in API descriptions.
//!
//! The layers are `data`, `run`, `compare`, `explain`, `kinds` and `search`. Each uses only those
//! before it.

#![allow(missing_docs, reason = "the items are public only for the other crates of squall")]

mod compare;
mod data;
#[cfg(feature = "api")]
pub mod derive;
mod explain;
mod kinds;
pub mod recipe;
mod run;
mod search;
#[cfg(test)]
mod tests;

pub use compare::masks::Masks;
pub use compare::recorded_failure::record_failure;
pub use data::labels::label_operation;
pub use data::{
    CLIENTS, Call, CallRecord, Class, Delivery, Dependency, Experiment, ExperimentResult, Failure,
    FileUse, FindingKey, GoServer, Impact, Link, Member, NO_SESSION, Panic, Point, Reason, Remark,
    Reply, Row, Step, Table, Tables, Trial, TrialCrash, Verdict, WorkProfile, is_read, is_write,
    traffic,
};
pub use kinds::caption::write_caption;
pub use kinds::crash::{
    describe_requests, list_calls_before_crash, plan_crash, without_disturbance,
};
pub use kinds::deciding::judge;
pub use kinds::new_work::rounds::CONFIRMATION;
pub use kinds::new_work::rules::judge_seed;
pub use kinds::new_work::{learn_profile, seed_checks_work};
pub use kinds::planning::{Outages, Selection};
pub use kinds::replicas::learn_replica_fields;
pub use kinds::running::{Task, run_script};
pub use kinds::variants::vary;
pub use run::control_plans::{REPLACED_SETTINGS, with_long_waits, without_faults};
pub use run::references::Runner;
pub use run::system::{Action, Client, System, Watch};
pub use search::history::{History, Unconfirmed};
pub use search::shares::TimeLimit;
pub use search::summary::{Count, Covered, CoveredOperation, CoveredPass, Summary};
pub use search::{Lack, Next, Search, Ticket};
