//! Reports what shrinking achieved, and why it could not make a run smaller.

use super::candidate::Candidate;
use super::{PlanList, ShrinkResult, Shrinker, Size, StopReason};
use squall_check::markup::{format_count, format_number};
use squall_engine::scenario::protocol_info::ASSERTIONS;
use squall_engine::units::Span;
use squall_engine::violation_class::ViolationClass;
use std::fmt;

/// The result of shrinking a plan, with the reasons why it is not smaller.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShrinkOutcome {
    /// The smallest plan that was found, and its size.
    pub result: ShrinkResult,
    /// The reasons why the plan is not smaller, the most important first.
    pub obstacles: Vec<Obstacle>,
}

/// A reason why shrinking could not make a run smaller.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Obstacle {
    /// A second run of the same plan did not fail in the same way.
    NotRepeatable,
    /// The `stop` callback interrupted the search.
    Stopped,
    /// The search reached its limit on runs or events.
    SearchLimit,
    /// The property depends on the load, so the operations and the duration were not reduced.
    WorkloadKept {
        /// The violated property.
        property: String,
    },
    /// The property needs time to become true, so the calm was not shortened.
    CalmKept {
        /// The violated property.
        property: String,
    },
    /// The plan is invalid without any one of these faults, for example because a bound names it.
    FaultsRequired {
        /// The names of the faults.
        names: Vec<String>,
    },
    /// Faults were removed one at a time, and each removal lost the failure.
    FaultsNeeded {
        /// The number of such faults.
        count: u64,
    },
    /// No single operation can be removed.
    OperationsNeeded {
        /// The number of operations in the plan.
        count: u64,
    },
    /// The failure was lost when the generated operations were replaced with an explicit list.
    OperationsNotPinned,
    /// The plan has neither faults nor operations.
    NothingToRemove,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::NotRepeatable => {
                f.write_str("the failure does not repeat: the protocol is not deterministic")
            }
            Obstacle::Stopped => {
                f.write_str("the search was stopped, so the run may not be minimal")
            }
            Obstacle::SearchLimit => f.write_str(
                "the search reached its limit on runs or events, so the run may not be minimal",
            ),
            Obstacle::WorkloadKept { property } => write!(
                f,
                "`{property}` depends on the load over the whole run, so the operations and the \
                 duration were kept"
            ),
            Obstacle::CalmKept { property } => {
                write!(f, "the calm was kept, because `{property}` may need that time to hold")
            }
            Obstacle::FaultsRequired { names } => {
                let noun = if names.len() == 1 { "fault" } else { "faults" };
                write!(f, "the scenario is invalid without the {noun} `{}`", names.join("`, `"))
            }
            Obstacle::FaultsNeeded { count } => write_needed(f, *count, "fault"),
            Obstacle::OperationsNeeded { count } => write_needed(f, *count, "operation"),
            Obstacle::OperationsNotPinned => f.write_str(
                "the failure does not repeat with a fixed list of operations, so none was removed",
            ),
            Obstacle::NothingToRemove => {
                f.write_str("there are no faults or operations left to remove")
            }
        }
    }
}

fn write_needed(f: &mut fmt::Formatter<'_>, count: u64, noun: &str) -> fmt::Result {
    if count == 1 {
        return write!(f, "1 {noun} is needed: removing it loses the failure");
    }
    write!(f, "{} are needed: removing any one loses the failure", format_count(count, noun))
}

impl ShrinkOutcome {
    /// Returns true if the run is smaller than the original.
    #[must_use]
    pub fn is_smaller(&self) -> bool {
        self.result.after.is_smaller_than(&self.result.before)
    }

    /// Returns the obstacles that a short summary should give: all of them if the run is not
    /// smaller, and otherwise only one that left the whole workload in place.
    #[must_use]
    pub fn notable_obstacles(&self) -> Vec<Obstacle> {
        let is_notable = |obstacle: &&Obstacle| {
            !self.is_smaller()
                || matches!(obstacle, Obstacle::WorkloadKept { .. } | Obstacle::OperationsNotPinned)
        };
        self.obstacles.iter().filter(is_notable).cloned().collect()
    }
}

impl Size {
    /// Returns true if `self` is smaller than `original` in some dimension and larger in none.
    #[must_use]
    pub fn is_smaller_than(&self, original: &Size) -> bool {
        // A gain in time of less than 1% would not show in the rounded figures.
        let simulated_ns = self.simulated_ns.saturating_add(original.simulated_ns / 100);
        let rounded = Size { simulated_ns, ..*self };
        !self.exceeds(original) && (original.exceeds(&rounded) || self.messages < original.messages)
    }

    /// Describes the first dimension in which `self` is smaller than `original`, such as `shrunk
    /// from 329 to 13 events`. If there is none, returns a text such as `not shrunk: 329 events`.
    #[must_use]
    pub fn describe_reduction(&self, original: &Size) -> String {
        if !self.is_smaller_than(original) {
            return format!("not shrunk: {}", format_count(self.events, "event"));
        }
        let counts = [
            ("event", original.events, self.events),
            ("fault", original.faults, self.faults),
            ("operation", original.operations, self.operations),
            ("node", original.nodes, self.nodes),
            ("client", original.clients, self.clients),
            ("message override", original.messages, self.messages),
        ];
        if let Some((noun, before, after)) = counts.into_iter().find(|(_, old, new)| new < old) {
            return format!(
                "shrunk from {} to {}",
                format_number(before),
                format_count(after, noun)
            );
        }
        // Rounds to the largest power of 1,000 that keeps the two times apart, up to milliseconds.
        let unit = 1000_u64
            .pow(original.simulated_ns.abs_diff(self.simulated_ns).max(1).ilog(1000).min(2));
        let [before, after] = [original, self].map(|it| Span::nanos(it.simulated_ns / unit * unit));
        format!("shrunk from {before} to {after} of simulated time")
    }
}

impl Shrinker<'_, '_> {
    /// Lists the reasons why the best plan is not smaller. Runs nothing.
    pub(super) fn list_obstacles(&self) -> Vec<Obstacle> {
        let ended = self.stop_reason();
        let mut obstacles = match ended {
            StopReason::Complete => Vec::new(),
            StopReason::Spent => vec![Obstacle::SearchLimit],
            StopReason::Stopped => vec![Obstacle::Stopped],
        };
        let property = self.violation().map(|it| it.property.clone()).unwrap_or_default();
        let is_assertion =
            self.subject.capabilities().dynamic_properties && property == ASSERTIONS.name;
        match self.class {
            ViolationClass::Load => obstacles.push(Obstacle::WorkloadKept { property }),
            ViolationClass::Liveness if !is_assertion && self.best.scenario.calm > Span::ZERO => {
                obstacles.push(Obstacle::CalmKept { property });
            }
            ViolationClass::Liveness | ViolationClass::Safety => {}
        }
        if ended != StopReason::Complete {
            return obstacles;
        }
        obstacles.extend(self.list_fault_obstacles());
        if self.class != ViolationClass::Load {
            let count = PlanList::Operations.len(&self.best) as u64;
            if count > 0 {
                obstacles.push(Obstacle::OperationsNeeded { count });
            } else if self.best.operations.is_none() && !self.report.history.is_empty() {
                obstacles.push(Obstacle::OperationsNotPinned);
            } else if self.best.faults.is_empty() {
                obstacles.push(Obstacle::NothingToRemove);
            }
        }
        obstacles
    }

    /// Tells the faults whose removal was tried from those whose removal gives an invalid plan.
    fn list_fault_obstacles(&self) -> Vec<Obstacle> {
        let (mut names, mut count) = (Vec::new(), 0);
        for (index, fault) in self.best.faults.iter().enumerate() {
            let plan = PlanList::Faults.without_range(&self.best, index..index + 1);
            if !self.is_valid(&plan) {
                names.push(fault.name.clone());
            } else if self.tried.contains(&Candidate::new(plan).key) {
                count += 1;
            }
        }
        let required = (!names.is_empty()).then_some(Obstacle::FaultsRequired { names });
        required
            .into_iter()
            .chain((count > 0).then_some(Obstacle::FaultsNeeded { count }))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reduction_names_a_dimension_that_fell() {
        let before = Size {
            events: 11_835,
            faults: 2,
            operations: 9,
            nodes: 3,
            clients: 1,
            messages: 0,
            simulated_ns: 8_000_000_000,
        };
        for (after, want) in [
            (before, "not shrunk: 11,835 events"),
            (Size { messages: 2, ..before }, "not shrunk: 11,835 events"),
            (Size { events: 11_900, faults: 1, ..before }, "not shrunk: 11,900 events"),
            (Size { events: 13, faults: 1, ..before }, "shrunk from 11,835 to 13 events"),
            (Size { faults: 1, ..before }, "shrunk from 2 to 1 fault"),
            (
                Size { simulated_ns: 1_000_000_000, ..before },
                "shrunk from 8s to 1s of simulated time",
            ),
        ] {
            assert_eq!(after.describe_reduction(&before), want);
        }
    }
}
