//! Runs the Percolator scenarios: the correct implementation provides snapshot isolation but not
//! serializability, and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall_protocols::percolator::Percolator;

#[test]
fn properties_hold_without_faults() {
    scenario::<Percolator>("steady").seeds(0..10).holds();
    scenario::<Percolator>("steady").set("config.commit=async").seeds(0..10).holds();
}

/// A live transaction may be slow to write or release its locks. Other transactions must wait
/// instead of rolling it back.
#[test]
fn live_transactions_are_not_rolled_back() {
    let slow = scenario::<Percolator>("steady").set("network.latency=1ms..20ms").seeds(0..10);
    assert_eq!(count_runs_reaching(&slow, "rolled-back"), 0);
}

#[test]
fn properties_hold_under_crashes() {
    scenario::<Percolator>("crash-restart").seeds(0..20).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Percolator>("everything").seeds(0..40).holds();
}

/// Percolator guarantees only strong session snapshot isolation, which permits write skew.
#[test]
fn write_skew_violates_serializability_but_not_snapshot_isolation() {
    scenario::<Percolator>("write-skew").seeds(0..3).finds("isolation/G2-item");
    let weaker_level = "checks.isolation=strong-session-snapshot-isolation";
    scenario::<Percolator>("write-skew").set(weaker_level).seeds(0..20).holds();
}

#[test]
fn finds_missing_primary_lock_check() {
    assert_finds_bug::<Percolator>("no-primary-check", 1, "atomicity/split-decision");
}

#[test]
fn finds_async_commit_ignoring_reads() {
    assert_finds_bug::<Percolator>("async-commit-ignores-reads", 0, "isolation");
}
