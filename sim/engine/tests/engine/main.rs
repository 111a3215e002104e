//! Integration tests of `squall-engine`, built as a single binary.

#![allow(unreachable_pub, reason = "a test binary exports nothing")]

mod script;
mod service;
mod support;

mod at_end;
mod blocking;
mod budget;
mod clients;
mod clocks;
mod disk;
mod fault_conditions;
mod fault_points;
mod faults;
mod harness;
mod in_flight;
mod isolation;
mod laws;
mod lifecycle;
mod links;
mod measures;
mod membership;
mod monitor_filter;
mod network;
mod panics;
mod partitions;
mod plans;
mod process;
mod progress;
mod random_scenarios;
mod scenario;
mod sim_api;
mod smoke;
mod streams;
mod triggers;
