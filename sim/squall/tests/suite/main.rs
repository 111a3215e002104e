//! Integration tests of the `squall` crate, compiled as a single binary.

mod check;
mod harness;
mod isolate;
mod mistakes;
mod orders;
#[path = "../../guide/service.rs"]
mod service;
#[cfg(feature = "proptest")]
mod strategies;
mod tasks;
mod vacuity;
