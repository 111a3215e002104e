//! Integration tests of `squall-check`, built as a single binary.

mod anomalies;
mod append_only;
mod brute_force;
mod commit_orders;
mod completions;
mod containers;
mod dialects;
mod differential;
mod exports;
mod history_files;
mod initial_state;
mod isolation_proofs;
mod linearizability;
mod repeated_values;
mod txn_models;
mod weak_consistency;

/// Returns the number of histories to compare with brute force: `minimum`, or the value of the
/// environment variable `SQUALL_HISTORIES` if that is larger.
#[expect(clippy::disallowed_methods, reason = "the variable requests a longer test run")]
fn history_count(minimum: u64) -> u64 {
    let requested = std::env::var("SQUALL_HISTORIES").ok().and_then(|text| text.parse().ok());
    requested.map_or(minimum, |requested: u64| requested.max(minimum))
}
