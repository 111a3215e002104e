//! The consistency models that client histories are checked against, and the read-only phases that
//! the convergence check needs at the end of a run. These phases are part of the plan, so checking
//! against a different consistency model does not change the run.

use crate::base::units::Span;
use crate::config::plan::Plan;
use crate::config::scenario::protocol_info::PropertyKind;
use crate::config::scenario::protocol_info::{PropertyInfo, ProtocolInfo};
use crate::config::scenario::tables::{Consistency, Phase, Scenario, ScenarioHeader};
use squall_check::{
    Budget, Guarantee, History, Model, Verdict, check_causal, check_convergence,
    check_convergence_since, check_pram, check_session_guarantee, linearizable, sequential,
};
use std::collections::BTreeMap;

impl Consistency {
    /// All consistency models that a history can be checked against, from strongest to weakest.
    pub const ALL: [Consistency; 9] = [
        Consistency::Linearizable,
        Consistency::Sequential,
        Consistency::Causal,
        Consistency::Pram,
        Consistency::ReadYourWrites,
        Consistency::MonotonicReads,
        Consistency::MonotonicWrites,
        Consistency::WritesFollowReads,
        Consistency::Convergent,
    ];

    /// Returns the name used in scenarios and verdicts.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Consistency::Linearizable => "linearizable",
            Consistency::Sequential => "sequential",
            Consistency::Causal => "causal",
            Consistency::Pram => "pram",
            Consistency::ReadYourWrites => "read-your-writes",
            Consistency::MonotonicReads => "monotonic-reads",
            Consistency::MonotonicWrites => "monotonic-writes",
            Consistency::WritesFollowReads => "writes-follow-reads",
            Consistency::Convergent => "convergent",
            Consistency::None => "none",
        }
    }

    /// Returns the checkable consistency model with the given name, if there is one.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Consistency> {
        Consistency::ALL.into_iter().find(|model| model.name() == name)
    }

    /// Returns the property that checks this consistency model, or `None` for `Consistency::None`.
    #[must_use]
    pub const fn property(self) -> Option<PropertyInfo> {
        let about = match self {
            Consistency::Linearizable => {
                "every operation takes effect at one instant between its call and its return"
            }
            Consistency::Sequential => {
                "all operations fit one total order that respects each process's order"
            }
            Consistency::Causal => {
                "a process that sees a write also sees everything that happened before it"
            }
            Consistency::Pram => {
                "every process sees each other process's writes in the order issued"
            }
            Consistency::ReadYourWrites => "a read sees all earlier writes of the same process",
            Consistency::MonotonicReads => {
                "a read sees all writes that the process's earlier reads saw"
            }
            Consistency::MonotonicWrites => {
                "a process that sees a write also sees the writer's earlier writes"
            }
            Consistency::WritesFollowReads => {
                "a process that sees a write also sees the writes that the writer had read"
            }
            Consistency::Convergent => {
                "once writes have stopped, all readers agree and see every acknowledged write \
                 that was not overwritten"
            }
            Consistency::None => return None,
        };
        Some(PropertyInfo { name: self.name(), form: PropertyKind::Always, about })
    }

    /// Returns true if a data model with the given capabilities can be checked against this
    /// consistency model.
    pub(crate) const fn is_applicable(self, holds_values: bool, can_converge: bool) -> bool {
        match self {
            Consistency::Linearizable | Consistency::Sequential | Consistency::None => true,
            Consistency::Causal
            | Consistency::Pram
            | Consistency::ReadYourWrites
            | Consistency::MonotonicReads
            | Consistency::MonotonicWrites
            | Consistency::WritesFollowReads => holds_values,
            Consistency::Convergent => can_converge,
        }
    }

    /// Checks `history` against this consistency model. For convergence, `settled` is the position
    /// in the history from which all reads must agree.
    pub(crate) fn check_history<M: Model>(
        self,
        history: &History<M::Operation, M::Answer>,
        budget: Budget,
        settled: Option<u64>,
    ) -> Option<Verdict> {
        let check_guarantee = |guarantee| {
            check_within_budget(history, budget, |history| {
                check_session_guarantee::<M>(history, guarantee)
            })
        };
        Some(match self {
            Consistency::Linearizable => linearizable::<M>(history, budget),
            Consistency::Sequential => sequential::<M>(history, budget),
            Consistency::Causal => check_within_budget(history, budget, check_causal::<M>),
            Consistency::Pram => check_within_budget(history, budget, check_pram::<M>),
            Consistency::ReadYourWrites => check_guarantee(Guarantee::ReadYourWrites),
            Consistency::MonotonicReads => check_guarantee(Guarantee::MonotonicReads),
            Consistency::MonotonicWrites => check_guarantee(Guarantee::MonotonicWrites),
            Consistency::WritesFollowReads => check_guarantee(Guarantee::WritesFollowReads),
            Consistency::Convergent => match settled {
                Some(settled) => check_convergence_since::<M>(history, settled),
                None => check_convergence::<M>(history),
            },
            Consistency::None => return None,
        })
    }
}

/// Runs a check whose cost is quadratic in the history length. Returns `Undecided` instead if that
/// cost exceeds `budget`. One unit of budget corresponds to a few machine words of the
/// happens-before matrix.
fn check_within_budget<O, A>(
    history: &History<O, A>,
    budget: Budget,
    check: impl Fn(&History<O, A>) -> Verdict,
) -> Verdict {
    let operations = history.operations.len() as u64;
    match operations.saturating_mul(operations) / 16 > budget.0 {
        true => Verdict::Undecided,
        false => check(history),
    }
}

/// The name of the read-only phase in which replicas may still be converging.
const SETTLING: &str = "settling";

/// The name of the final read-only phase, in which all reads must agree.
const SETTLED: &str = "settled";

/// Makes the workload read-only in the second half of the fault-free final phase. Applies only if
/// convergence is checked and the scenario has no `settled` phase of its own.
pub(crate) fn add_read_only_phases(scenario: &mut Scenario, info: &ProtocolInfo) {
    let wanted = scenario.checks.consistency.or(info.consistencies.first().copied());
    let phases = &mut scenario.workload.phases;
    if wanted != Some(Consistency::Convergent) || phases.iter().any(|phase| phase.name == SETTLED) {
        return;
    }
    let kinds = info.operations.iter().filter(|kind| info.reads.contains(&kind.name));
    let weights = kinds.map(|kind| (kind.name.to_string(), kind.weight.max(1)));
    let mix: BTreeMap<String, u32> = weights.collect();
    let (begins, lasts) =
        (read_only_start(&scenario.scenario), read_only_phase_duration(scenario.scenario.calm));
    for (name, at) in [(SETTLING, begins), (SETTLED, begins + lasts)] {
        phases.push(Phase { name: name.to_string(), at, lasts, arrivals: None, mix: mix.clone() });
    }
}

/// Returns the duration of each of the two read-only phases, which is a quarter of the fault-free
/// final phase.
fn read_only_phase_duration(calm: Span) -> Span {
    Span::nanos(calm.as_nanos() / 4)
}

/// Returns the time at which the workload becomes read-only.
pub(crate) fn read_only_start(heading: &ScenarioHeader) -> Span {
    heading.duration.saturating_sub(
        read_only_phase_duration(heading.calm) + read_only_phase_duration(heading.calm),
    )
}

impl Plan {
    /// Returns the time from which all reads must agree, if the plan checks convergence.
    #[must_use]
    pub fn settled_from(&self) -> Option<Span> {
        settled_phase_start(self)
    }
}

/// Returns the start time of the `settled` phase, if the plan has one.
pub(crate) fn settled_phase_start(plan: &Plan) -> Option<Span> {
    plan.workload.phases.iter().find(|phase| phase.name == SETTLED).map(|phase| phase.at)
}
