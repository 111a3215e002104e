//! The class of a violation, which decides what shrinking may take away.
//!
//! A candidate can show the right symptom for the wrong reason: with too little time or load, a
//! correct protocol breaks a liveness property or a bound too. Such a repro would go on failing
//! after the bug is fixed.

use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::scenario::bound::Bound;
use squall_engine::scenario::facts::{Facts, ISOLATION, PANIC, ROLES, SERVICE};
use squall_engine::scenario::tables::{Bounds, Consistency};
use squall_engine::sim::Violation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Something happened that no later event can undo. The run may end at the violation.
    Safety,
    /// Something did not happen in time. The run keeps all the time that it was given.
    Liveness,
    /// A rate, ratio or latency is out of bounds. The run keeps its length and its workload.
    Load,
}

impl Class {
    /// `simulated` is when the run ended.
    pub(super) fn of(violation: &Violation, simulated: Time, plan: &Plan, facts: &Facts) -> Class {
        let property = violation.property.as_str();
        if let Some(bounds) = plan.measures.get(property) {
            let is_load = depends_on_load(property, bounds, facts);
            return if is_load { Class::Load } else { Class::Safety };
        }
        match Consistency::named(property) {
            Some(Consistency::Convergent) => return Class::Liveness,
            Some(_) => return Class::Safety,
            None => {}
        }
        if property == ISOLATION.name || property == PANIC.name {
            return Class::Safety;
        }
        // One lost message keeps a lone client waiting for its whole timeout. If that is enough to
        // break `served_within`, only the other operations stand between the run and a violation.
        let is_tight = plan.checks.served_within.is_some_and(|it| it <= plan.workload.timeout);
        if property == SERVICE.name && is_tight {
            return Class::Load;
        }
        if property == SERVICE.name || property == ROLES.name {
            return Class::Liveness;
        }
        // A monitor stops the run. Any other check looks at the end of the run, and may well say
        // that something is missing by then: "every record was delivered".
        if simulated < Time::ZERO + plan.scenario.duration {
            Class::Safety
        } else {
            Class::Liveness
        }
    }
}

/// Whether less load or a shorter run can break these bounds. Only an upper bound on a plain count
/// or number is immune.
pub(super) fn depends_on_load(name: &str, bounds: &Bounds, facts: &Facts) -> bool {
    let Bounds { min, max, p50, p90, p99, p999, .. } = bounds;
    let is_derived = facts.all_measures().iter().any(|fact| fact.name == name && fact.derived);
    let has_other = [min, p50, p90, p99, p999].into_iter().any(Option::is_some);
    match max {
        None => has_other,
        Some(Bound::Number(_)) => has_other || is_derived,
        Some(_) => true,
    }
}
