//! Runs the Percolator scenarios: the correct implementation provides snapshot isolation but not
//! serializability, and every planted bug is found.

use crate::trial::{check_bug, count_reached, scenario};
use squall_protocols::percolator::Percolator;

#[test]
fn nothing_goes_wrong_when_nothing_goes_wrong() {
    scenario::<Percolator>("steady").seeds(0..10).holds();
    scenario::<Percolator>("steady").set("config.commit=async").seeds(0..10).holds();
}

/// A live transaction may be slow to write or release its locks. Other transactions must wait
/// instead of rolling it back.
#[test]
fn no_living_transaction_is_ended_by_another() {
    let slow = scenario::<Percolator>("steady").set("network.latency=1ms..20ms").seeds(0..10);
    assert_eq!(count_reached(&slow, "rolled-back"), 0);
}

#[test]
fn it_survives_crashes() {
    scenario::<Percolator>("crash-restart").seeds(0..20).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Percolator>("everything").seeds(0..40).holds();
}

/// Percolator guarantees only strong session snapshot isolation, which permits write skew.
#[test]
fn its_write_skew_is_shown() {
    scenario::<Percolator>("write-skew").seeds(0..3).finds("isolation/G2-item");
    let less = "checks.isolation=strong-session-snapshot-isolation";
    scenario::<Percolator>("write-skew").set(less).seeds(0..20).holds();
}

#[test]
fn finds_no_primary_check() {
    check_bug::<Percolator>("no-primary-check", 1, "atomicity/split-decision");
}

#[test]
fn finds_async_commit_ignores_reads() {
    check_bug::<Percolator>("async-commit-ignores-reads", 0, "isolation");
}
