//! End-to-end tests of the command line. Each test runs a command in-process and checks its output
//! and exit code.
//!
//! Snapshots contain no digests or wall-clock times. Set `UPDATE_EXPECT=1` to regenerate them.

mod bench;
mod bounds;
mod check;
mod check_screen;
mod damaged;
mod delays;
mod diagnostics;
mod diverged_repro;
mod excerpt;
mod exhaustive;
mod explain;
mod export;
mod failure_classification;
pub(crate) mod fixture_protocol;
pub(crate) mod harness;
mod help;
mod info_commands;
mod internal_errors;
mod invalid_input;
mod merged_signatures;
mod mirror_protocol;
mod multiple_runs;
mod mutator;
mod new;
mod old_file_names;
mod once;
mod phases;
mod pin;
mod released;
mod repro;
mod screen;
mod shrink;
mod shrink_fidelity;
mod shrunk_flag;
mod single_run;
mod summaries;
mod sweep;
mod sweep_report;
mod trace;
mod trigger_counts;
mod warnings;
