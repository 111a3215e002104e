//! Classifies violations for failure excerpts, fingerprints and shrinking. A new built-in property
//! is added to the lists here.

use crate::base::ids::Time;
use crate::config::plan::Plan;
use crate::config::scenario::bound::Bound;
use crate::config::scenario::protocol_info::{
    FINAL_READS, ISOLATION, PANIC, PROGRESS, ProtocolInfo, ROLES, SERVES, SERVICE,
};
use crate::config::scenario::tables::{Bounds, Consistency};
use crate::sim::Violation;

/// The built-in properties that are checked at a deadline.
const DEADLINE_PROPERTIES: [&str; 5] =
    [PROGRESS.name, SERVICE.name, ROLES.name, FINAL_READS.name, SERVES];
/// The reason codes for a violated `eventually` property and for a measure that is out of bounds.
const END_OF_RUN_REASONS: [&str; 2] = ["never", "out-of-bounds"];
/// The properties that fingerprints treat as deadlines. This list is frozen: baselines store
/// fingerprints, so adding or removing a name would turn known failures into new ones.
const FINGERPRINT_DEADLINES: [&str; 3] = [PROGRESS.name, SERVICE.name, ROLES.name];

/// Returns true if a built-in check detects this violation at a deadline or at the end of the run.
pub(crate) fn is_detected_late(violation: &Violation) -> bool {
    END_OF_RUN_REASONS.contains(&violation.reason.as_str())
        || DEADLINE_PROPERTIES.contains(&violation.property.as_str())
}

/// Returns true if fingerprints treat this violation as a missed deadline. Its fingerprint then
/// omits the run's last step, which is unrelated to the failure. The answer for a given violation
/// never changes between releases.
#[must_use]
pub fn is_missed_deadline(violation: &Violation) -> bool {
    FINGERPRINT_DEADLINES.contains(&violation.property.as_str())
}

/// What shrinking must preserve of a failing run.
///
/// A smaller plan can produce the right symptom for the wrong reason. Given too little time or
/// load, even a correct protocol violates a liveness property or a bound, and such a repro would
/// keep failing after the bug is fixed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViolationClass {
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
    #[must_use]
    pub fn classify(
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
#[must_use]
pub fn depends_on_load(name: &str, bounds: &Bounds, facts: &ProtocolInfo) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_deadlines_are_frozen() {
        assert_eq!(FINGERPRINT_DEADLINES, ["progress", "service", "roles"]);
    }
}
