//! Classifies a violation to determine what shrinking may remove.
//!
//! A candidate can produce the right symptom for the wrong reason. Given too little time or load,
//! even a correct protocol violates a liveness property or a bound, and such a repro would keep
//! failing after the bug is fixed.

use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::scenario::bound::Bound;
use squall_engine::scenario::protocol_info::{ISOLATION, PANIC, ProtocolInfo, ROLES, SERVICE};
use squall_engine::scenario::tables::{Bounds, Consistency};
use squall_engine::sim::Violation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ViolationClass {
    /// A violation that no later event can undo. The run may be truncated at the violation.
    Safety,
    /// A required event did not happen in time. Shrinking must not reduce the time allowed for it.
    Liveness,
    /// A rate, ratio or latency is out of bounds. Shrinking must preserve the run's duration and
    /// workload.
    Load,
}

impl ViolationClass {
    /// Classifies a violation. `simulated` is the simulated time at which the run ended.
    pub(super) fn classify(
        violation: &Violation,
        simulated: Time,
        plan: &Plan,
        facts: &ProtocolInfo,
    ) -> ViolationClass {
        let property = violation.property.as_str();
        if let Some(bounds) = plan.measures.get(property) {
            let is_load = depends_on_load(property, bounds, facts);
            return if is_load { ViolationClass::Load } else { ViolationClass::Safety };
        }
        match Consistency::from_name(property) {
            Some(Consistency::Convergent) => return ViolationClass::Liveness,
            Some(_) => return ViolationClass::Safety,
            None => {}
        }
        if property == ISOLATION.name || property == PANIC.name {
            return ViolationClass::Safety;
        }
        // With only one active client, a single lost message stalls service for the full client
        // timeout. If that timeout reaches `served_within`, removing the other operations would
        // cause a violation even in a correct protocol.
        let is_tight =
            plan.checks.served_within.is_some_and(|limit| limit <= plan.workload.timeout);
        if property == SERVICE.name && is_tight {
            return ViolationClass::Load;
        }
        if property == SERVICE.name || property == ROLES.name {
            return ViolationClass::Liveness;
        }
        // A monitor violation stops the run early. Other checks run at the end and may be liveness
        // checks, such as "every record was delivered".
        if simulated < Time::ZERO + plan.scenario.duration {
            ViolationClass::Safety
        } else {
            ViolationClass::Liveness
        }
    }
}

/// Returns true if reducing the load or the run's duration could violate these bounds. This is true
/// of all bounds except an upper bound on a raw count or number.
pub(super) fn depends_on_load(name: &str, bounds: &Bounds, facts: &ProtocolInfo) -> bool {
    let Bounds { min, max, p50, p90, p99, p999, .. } = bounds;
    let is_derived =
        facts.all_measures().iter().any(|measure| measure.name == name && measure.derived);
    let has_other = [min, p50, p90, p99, p999].into_iter().any(Option::is_some);
    match max {
        None => has_other,
        Some(Bound::Number(_)) => has_other || is_derived,
        Some(_) => true,
    }
}
