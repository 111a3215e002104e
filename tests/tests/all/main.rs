//! End-to-end tests, built as one binary with one module per topic.

#![allow(
    clippy::disallowed_methods,
    reason = "these tests use the host to show that it cannot affect a run"
)]

mod allocations;
mod architecture;
mod cli;
mod conformance;
mod dependencies;
mod determinism;
mod exhaustive;
mod golden;
mod guided;
mod lane_labels;
mod logs;
mod readable;
mod regressions;
mod released_api;
mod shrink_time;
mod tidy;
