//! The command line from end to end, in process: arguments in, streams and exit code out.
//!
//! No snapshot holds a digest or a wall time; `UPDATE_EXPECT=1` writes them anew.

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
