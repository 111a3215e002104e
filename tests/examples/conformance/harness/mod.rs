//! Runs a model or its real system under an elementary fault, and compares the two.
//!
//! The example `conformance` and the test module of the same name share this code.

pub(crate) mod comparison;
mod faults;
mod history;
mod loss;
mod observation;
mod operations;
mod service;
mod system;

pub(crate) use faults::Fault;
pub(crate) use observation::Observation;
pub(crate) use system::{Runner, Side, System};
