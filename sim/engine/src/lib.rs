//! The simulation kernel of squall. It executes one run of a protocol under faults determined by a
//! seed.

pub mod chance;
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
mod faults;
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
pub mod plan;
mod prefetch;
#[doc(hidden)]
pub mod processes;
pub mod protocol;
pub mod pulse;
mod reused;
pub mod run;
pub mod scenario;
mod seat;
pub mod sim;
mod slab;
pub mod storm;
pub mod stream;
pub mod subject;
pub mod trace;
pub mod units;
pub mod view;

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
