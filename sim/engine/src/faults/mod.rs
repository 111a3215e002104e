//! Fault injection, in three stages. `kinds` defines each kind of fault, `chaos` generates random
//! faults before a run, and `storm` injects the faults of a plan while the run executes.

pub mod chaos;
pub(crate) mod kinds;
pub mod storm;
