//! Applies `SQUALL_ONCE` to a proptest test. The requested run takes the place of all cases.

use crate::check::once::SingleRun;
use crate::check::{Check, environment};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The name of a test and the type of its protocol.
type Key = (Option<String>, &'static str);

thread_local! {
    static VERDICTS: RefCell<BTreeMap<Key, Result<(), String>>> =
        const { RefCell::new(BTreeMap::new()) };
}

/// Returns the verdict of the single run, or `None` if none is requested. Only the test's first
/// call executes the run.
pub(super) fn verdict(check: &Check) -> Option<Result<(), String>> {
    let single = SingleRun::from_environment().transpose()?;
    let key = (environment::test_name(), check.type_name);
    if let Some(verdict) = VERDICTS.with_borrow(|verdicts| verdicts.get(&key).cloned()) {
        return Some(verdict);
    }
    let verdict = single.and_then(|single| single.assert(check, None));
    let verdict = verdict.map(drop).map_err(|failure| failure.to_string());
    VERDICTS.with_borrow_mut(|verdicts| verdicts.insert(key, verdict.clone()));
    Some(verdict)
}
