//! End-to-end tests of the command line. Each test runs a command in-process and checks its output
//! and exit code.
//!
//! Snapshots contain no digests or wall-clock times. Set `UPDATE_EXPECT=1` to regenerate them.

mod check;
mod damaged;
pub(crate) mod desk;
mod explain;
mod export;
mod fragile;
mod internal_errors;
mod many;
mod mirror;
mod mutator;
mod new;
pub(crate) mod office;
mod one;
mod phases;
mod pin;
mod promised;
mod released;
mod repro;
mod same_failure;
mod screen;
mod shown;
mod shrink;
mod strayed;
mod sweep;
mod trace;
mod wrong;
