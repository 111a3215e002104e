//! Checks histories of client operations against a model, by searching for a valid execution that
//! explains the observed results.
//!
//! This crate does not depend on the simulator, so it can check histories from any source. A
//! checker that cannot decide within its budget always returns [`Verdict::Undecided`].

mod codec;
pub mod command;
mod delivery;
mod final_read;
mod fixed;
pub mod format;
mod history;
mod kafka;
mod linear;
#[doc(hidden)]
pub mod markup;
mod model;
mod models;
mod nondeterministic;
mod page;
mod recipe;
mod said;
mod sentence;
mod sequential;
mod survival;
mod text;
mod totals;
pub mod txn;
mod verdict;
mod verify;
mod watched;
mod weaker;

pub use codec::{
    Codec, CodecError, Decoded, Encoded, FailMeans, Written, decode, encode, encode_json,
};
pub use delivery::Delivery;
pub use history::{Completion, History, Operation, Process};
pub use kafka::{
    Kafka, KafkaAnomaly, KafkaAnswer, KafkaFinding, KafkaOp, KafkaReport, KafkaStep, KafkaTold,
    kafka,
};
pub use linear::{
    Explanation, Linearizability, explain, is_linearizable, linearizable, linearizable_in_turns,
};
pub use model::{Access, Content, Draws, Generate, Growth, Kind, Model, Serve, Shelf, Transfer};
pub use models::*;
pub use nondeterministic::{AnyOf, NondeterministicModel, Plain};
pub use page::page;
pub use recipe::{Flaw, Recipe, Values, Words};
pub use sentence::Moment;
pub use sequential::sequential;
pub use survival::{Fate, Outcome, Survival, survival};
pub use totals::same_total;
pub use verdict::{Budget, Evidence, Link, OperationIndex, Order, PartOrder, Verdict, Why};
pub use verify::{
    Flaw as ProofFlaw, Weaker, verify_converged, verify_links, verify_order, verify_sequential,
    verify_sequential_window, verify_weaker, verify_window,
};
pub use watched::{WatchFlaw, Watched};
pub use weaker::{Guarantee, causal, converged, converged_since, keeps, pram};

/// Runs the README's Rust examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
