//! Histories, their file formats, models and checkers. Use them through `squall-check`, which
//! re-exports this crate and adds `squall check`.
//!
//! The two crates are separate so that a protocol's tests can optimise the checkers without
//! spending time on code that only the command line runs.

mod checkers;
mod compat;
pub mod format;
mod generator;
mod hashing;
mod history;
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
pub mod markup;
mod message;
mod model;
mod models;
mod nondeterministic;
pub mod txn;
mod verdict;
mod verify;

pub use checkers::bank_total::check_total_balance;
pub use checkers::delivery::Delivery;
pub use checkers::kafka::{
    Kafka, KafkaAnomaly, KafkaAnswer, KafkaFinding, KafkaOp, KafkaReport, KafkaStep,
    KafkaStepResult, check_kafka_history,
};
pub use checkers::linear::{
    Explanation, Linearizability, explain, is_linearizable, linearizable, linearizable_with_quantum,
};
pub use checkers::sequential::sequential;
pub use checkers::survival::{ElementOutcome, ElementStatus, SurvivalReport, check_survival};
pub use checkers::watch::{WatchChecker, WatchFlaw};
pub use checkers::weaker::{
    Guarantee, check_causal, check_convergence, check_convergence_since, check_pram,
    check_session_guarantee,
};
pub use generator::{HistoryGenerator, InjectedBug, SplitMix64, ValueDistribution};
pub use history::{Completion, History, Operation, Process};
pub use message::HistoryPoint;
pub use model::{
    Access, Content, Generate, Growth, Kind, Model, OperationSource, RemovalOrder, Serve, Transfer,
};
pub use models::*;
pub use nondeterministic::{AnyOf, NondeterministicModel, Plain};
pub use verdict::{
    Budget, Evidence, Link, OperationIndex, Order, OrderReason, PartitionOrder, Verdict,
};
pub use verify::{
    Flaw as ProofFlaw, WeakConsistency, verify_convergence, verify_links, verify_order,
    verify_sequential, verify_sequential_window, verify_weak_consistency, verify_window,
};

#[doc(hidden)]
pub use crate::compat::root::*;
