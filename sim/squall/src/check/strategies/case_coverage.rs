//! Checks whether the cases of a proptest test, taken together, are vacuous.
//!
//! proptest has no hook that runs after the last case, so cases are counted as they are generated.
//! The counts are keyed by the source location that created the strategy, because `prop_flat_map`
//! creates a new strategy for every case.

use crate::check::failure::Failure;
use crate::check::vacuity;
use squall_check::markup::format_count;
use squall_explore::Coverage;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::Location;

/// The source location at which a test calls [`Check::plans`](crate::Check::plans).
pub(super) type CallSite = &'static Location<'static>;

thread_local! {
    static STATS_BY_SITE: RefCell<BTreeMap<CallSite, CaseStats>> =
        const { RefCell::new(BTreeMap::new()) };
}

#[derive(Default)]
struct CaseStats {
    coverage: Coverage,
    /// Whether the test calls `holds`. A test that only inspects outcomes is not checked for
    /// vacuity.
    is_asserted: bool,
    /// Whether a test case failed. If so, the vacuity check is skipped: the failure matters more,
    /// and proptest generates extra cases while shrinking.
    has_failed: bool,
}

/// Records the result of calling `holds` on a test case.
pub(super) fn record_assertion(site: CallSite, holds: bool) {
    STATS_BY_SITE.with_borrow_mut(|all| {
        if let Some(stats) = all.get_mut(site) {
            stats.is_asserted = true;
            stats.has_failed |= !holds;
        }
    });
}

/// Discards the counts of a test that has failed. The cases that proptest generates while it
/// shrinks are not counted, since they may well be vacuous.
pub(super) fn forget_cases(site: CallSite) {
    STATS_BY_SITE.with_borrow_mut(|all| all.remove(site));
}

/// Adds the coverage of a generated test case. Once all `cases` have been generated, returns an
/// error if together they are vacuous.
pub(super) fn record_case(
    site: CallSite,
    scenario: &str,
    (coverage, passed): (&Coverage, bool),
    cases: u32,
) -> Result<(), Failure> {
    let complete = STATS_BY_SITE.with_borrow_mut(|all| {
        let stats = all.entry(site).or_default();
        stats.coverage.merge(coverage);
        stats.has_failed |= !passed;
        if stats.coverage.runs >= u64::from(cases) { all.remove(site) } else { None }
    });
    let Some(CaseStats { coverage, is_asserted: true, has_failed: false }) = complete else {
        return Ok(());
    };
    let gaps = vacuity::check_vacuity(scenario, &coverage);
    if gaps.is_empty() {
        return Ok(());
    }
    Err(Failure::vacuous(scenario, &format_count(coverage.runs, "case"), &gaps))
}
