//! Integration tests of the `squall` crate, compiled as a single binary.

mod assumptions;
mod backpressure;
mod check;
mod classes;
mod consistency;
mod file_names;
mod harness;
mod isolate;
mod mistakes;
mod once;
mod printing;
mod repro;
#[path = "../../guide/service.rs"]
mod service;
mod stalls;
#[cfg(feature = "proptest")]
mod strategies;
mod task_lifecycle;
mod tasks;
mod ticker;
mod unsynced_sends;
mod vacuity;
