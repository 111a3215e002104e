//! The simulation kernel of squall. It executes one run of a protocol under faults determined by a
//! seed.
//!
//! # Where to start
//!
//! To write a protocol, import `squall::prelude`. It re-exports what you need from [`protocol`],
//! [`node`], [`monitor`], [`disk`], [`view`], [`ids`] and [`units`]; [`harness`] drives a single
//! node in a unit test. To run plans from your own tool, start at [`subject::Subject`].
//!
//! # Layers
//!
//! From the bottom up, each layer builds on those before it:
//!
//! * **Base**: [`ids`], [`units`], [`digest`], [`stream`], [`measure`], [`view`] and
//!   [`handler_tracker`] are the value types that every layer uses.
//! * **Configuration**: [`scenario`] parses and validates scenario files, and [`plan`] holds what a
//!   scenario and a seed determine. [`derived`] defines rates and ratios over counters.
//! * **Environment**: [`network`], [`latency`], [`disk`] and [`clock`] model the hardware.
//! * **Protocol API**: a protocol implements [`protocol`] and [`node`], and declares [`monitor`]s
//!   and [`fault_points`]. The kernel sees it through [`host`], [`effect`] and [`event`], and takes
//!   every random choice from a [`decider`]. [`current`] and [`logs`] serve diagnostics.
//! * **Faults**: [`chaos`] generates faults before a run, and [`storm`] injects them during it.
//! * **Simulation**: [`sim`] is the event loop, together with the checks that it applies.
//! * **Entry points**: [`run`] runs a simulation to its end, [`trace`] records it, and [`subject`]
//!   offers both without the protocol's types.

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
pub mod violation_class;

#[doc(hidden)]
pub use api::{crash_points, embedding, inspection, machine, processes};
pub use api::{current, logs};
pub use api::{decider, effect, event, fault_points, harness, host, monitor, node, protocol};
#[doc(hidden)]
pub use base::class;
#[doc(hidden)]
pub use base::misuse;
#[doc(hidden)]
pub use base::readable::is_for_people;
#[doc(hidden)]
pub use base::sorted;
#[doc(hidden)]
pub use base::teardown;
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

/// Whether the kernel was compiled without optimisation.
#[doc(hidden)]
pub const IS_UNOPTIMISED: bool = cfg!(unoptimised);
