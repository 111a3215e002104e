//! Judges whether the cases of a proptest test are vacuous together.
//!
//! proptest has no hook that runs after the last case, so the cases are counted as they are drawn.
//! They are counted by the place where the strategy was made, because `prop_flat_map` makes a new
//! strategy for every case.

use crate::check::failure::Failure;
use crate::check::vacuity;
use squall_explore::Coverage;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::Location;

/// Where a test calls [`Check::plans`](crate::Check::plans).
pub(super) type Site = &'static Location<'static>;

thread_local! {
    static CENSUSES: RefCell<BTreeMap<Site, Census>> = const { RefCell::new(BTreeMap::new()) };
}

#[derive(Default)]
struct Census {
    coverage: Coverage,
    /// Whether the test asserts `holds`. One that only looks at outcomes is not judged.
    is_asserted: bool,
    /// Whether a case failed. proptest then draws more to shrink it, and that failure counts.
    has_failed: bool,
}

/// Notes the result of `holds` on a case.
pub(super) fn asserted(site: Site, holds: bool) {
    CENSUSES.with_borrow_mut(|all| {
        if let Some(census) = all.get_mut(site) {
            census.is_asserted = true;
            census.has_failed |= !holds;
        }
    });
}

/// Adds the coverage of a case that was drawn, and judges all of them if it is the last of `cases`.
pub(super) fn drawn(
    site: Site,
    scenario: &str,
    (coverage, passed): (&Coverage, bool),
    cases: u32,
) -> Result<(), Failure> {
    let complete = CENSUSES.with_borrow_mut(|all| {
        let census = all.entry(site).or_default();
        census.coverage.merge(coverage);
        census.has_failed |= !passed;
        if census.coverage.runs >= u64::from(cases) { all.remove(site) } else { None }
    });
    let Some(Census { coverage, is_asserted: true, has_failed: false }) = complete else {
        return Ok(());
    };
    let gaps = vacuity::judge(scenario, &coverage);
    if gaps.is_empty() {
        return Ok(());
    }
    Err(Failure::vacuous(scenario, &format!("{} cases", coverage.runs), &gaps))
}
