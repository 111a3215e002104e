//! The simulation kernel of squall. It executes one run of a protocol under faults determined by a
//! seed.

pub mod chaos;
pub mod clock;
mod compat;
mod consistency;
pub mod decider;
pub mod derived;
pub mod digest;
pub mod disk;
pub mod effect;
pub mod event;
pub mod fault_points;
mod faults;
pub mod handler_tracker;
pub mod harness;
pub mod host;
pub mod ids;
pub mod latency;
pub mod measure;
#[doc(hidden)]
pub mod misuse;
pub mod monitor;
pub mod network;
pub mod node;
mod node_env;
pub mod plan;
mod prefetch;
#[doc(hidden)]
pub mod processes;
pub mod protocol;
mod reused;
pub mod run;
pub mod scenario;
pub mod sim;
mod slab;
pub mod storm;
pub mod stream;
pub mod subject;
pub mod trace;
pub mod units;
pub mod view;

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
