//! Integration tests of the `squall` crate, compiled as a single binary.

mod check;
mod consistency;
mod harness;
mod isolate;
mod mistakes;
#[path = "../../guide/service.rs"]
mod service;
#[cfg(feature = "proptest")]
mod strategies;
mod tasks;
mod vacuity;
