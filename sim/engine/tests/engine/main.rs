//! Integration tests of `squall-engine`, built as a single binary.

#![allow(unreachable_pub, reason = "a test binary exports nothing")]

mod script;
mod service;
mod support;

mod at_end;
mod blocking;
mod budget;
mod chances;
mod clients;
mod clocks;
mod disk;
mod drawn;
mod faults;
mod glances;
mod interface;
mod isolation;
mod laws;
mod links;
mod measures;
mod membership;
mod network;
mod panics;
mod partitions;
mod plans;
mod process;
mod progress;
mod scenario;
mod smoke;
mod streams;
mod triggers;
