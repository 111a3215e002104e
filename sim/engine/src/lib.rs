//! The simulation kernel of squall. It executes one run of a protocol under faults determined by a
//! seed.

mod api;
mod base;
mod compat;
mod config;
mod env;
mod faults;
mod planner;
pub mod run;
pub mod sim;
pub mod subject;
pub mod trace;

#[doc(hidden)]
pub use api::processes;
pub use api::{decider, effect, event, fault_points, harness, host, monitor, node, protocol};
#[doc(hidden)]
pub use base::misuse;
pub use base::{digest, handler_tracker, ids, measure, stream, units, view};
pub use config::{derived, plan, scenario};
pub use env::{clock, disk, latency, network};
pub use faults::{chaos, storm};

#[doc(hidden)]
pub use crate::compat::root::*;

/// Returns a proptest config with a fixed seed, so that every machine generates the same cases.
#[cfg(test)]
fn proptest_config(cases: u32) -> proptest::test_runner::Config {
    proptest::test_runner::Config {
        cases,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..Default::default()
    }
}
