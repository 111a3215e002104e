//! The consistencies by which a history of clients is judged, and the quiet phase at the end of a
//! run that convergence needs. The quiet phase is part of the plan: judging by another consistency
//! does not change the run.

use crate::monitor::Form;
use crate::plan::Plan;
use crate::scenario::facts::{Facts, PropertyFact};
use crate::scenario::tables::{Consistency, Heading, Phase, Scenario};
use crate::units::Span;
use squall_check::{
    Budget, Guarantee, History, Model, Verdict, causal, converged, converged_since, keeps,
    linearizable, pram, sequential,
};
use std::collections::BTreeMap;

impl Consistency {
    /// All by which a history can be judged, the stronger before the weaker.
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

    /// What scenarios and verdicts call it.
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

    /// The one by which histories are judged under this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Consistency> {
        Consistency::ALL.into_iter().find(|one| one.name() == name)
    }

    /// The property that the clients' history has it; nothing is promised by `none`.
    #[must_use]
    pub const fn property(self) -> Option<PropertyFact> {
        let about = match self {
            Consistency::Linearizable => {
                "every operation takes effect at one instant between its call and its return"
            }
            Consistency::Sequential => {
                "all operations fit into one order that keeps the order of each process"
            }
            Consistency::Causal => {
                "a process that sees a write also sees everything that happened before it"
            }
            Consistency::Pram => {
                "every process sees the writes of any other process in their order"
            }
            Consistency::ReadYourWrites => "a read sees what its process wrote before",
            Consistency::MonotonicReads => "a read sees what earlier reads of its process saw",
            Consistency::MonotonicWrites => {
                "a process that sees a write also sees what its writer wrote before it"
            }
            Consistency::WritesFollowReads => {
                "a process that sees a write also sees what its writer had read before it"
            }
            Consistency::Convergent => {
                "once writes have stopped, all readers agree, and find every acknowledged write \
                 or what replaced it"
            }
            Consistency::None => return None,
        };
        Some(PropertyFact { name: self.name(), form: Form::Always, about })
    }

    /// Whether a model whose parts hold values, or do not, can be judged by it.
    pub(crate) const fn fits(self, holds_values: bool, has_reads: bool) -> bool {
        match self {
            Consistency::Linearizable | Consistency::Sequential | Consistency::None => true,
            Consistency::Causal
            | Consistency::Pram
            | Consistency::ReadYourWrites
            | Consistency::MonotonicReads
            | Consistency::MonotonicWrites
            | Consistency::WritesFollowReads => holds_values,
            Consistency::Convergent => holds_values && has_reads,
        }
    }

    /// Judges a history; `settled` is the position from which on reads have to agree.
    pub(crate) fn judge<M: Model>(
        self,
        history: &History<M::Operation, M::Answer>,
        budget: Budget,
        settled: Option<u64>,
    ) -> Option<Verdict> {
        let keeps = |guarantee| weak(history, budget, |history| keeps::<M>(history, guarantee));
        Some(match self {
            Consistency::Linearizable => linearizable::<M>(history, budget),
            Consistency::Sequential => sequential::<M>(history, budget),
            Consistency::Causal => weak(history, budget, causal::<M>),
            Consistency::Pram => weak(history, budget, pram::<M>),
            Consistency::ReadYourWrites => keeps(Guarantee::ReadYourWrites),
            Consistency::MonotonicReads => keeps(Guarantee::MonotonicReads),
            Consistency::MonotonicWrites => keeps(Guarantee::MonotonicWrites),
            Consistency::WritesFollowReads => keeps(Guarantee::WritesFollowReads),
            Consistency::Convergent => match settled {
                Some(settled) => converged_since::<M>(history, settled),
                None => converged::<M>(history),
            },
            Consistency::None => return None,
        })
    }
}

/// Judges by an order whose cost grows with the square of the history, if the budget has as much:
/// a step is a few words of a table of who comes before whom.
fn weak<O, A>(
    history: &History<O, A>,
    budget: Budget,
    judge: impl Fn(&History<O, A>) -> Verdict,
) -> Verdict {
    let operations = history.operations.len() as u64;
    match operations.saturating_mul(operations) / 16 > budget.0 {
        true => Verdict::Undecided,
        false => judge(history),
    }
}

/// The phase in which clients only read, and readers come to agree.
const SETTLING: &str = "settling";

/// The phase after it, in which they have to.
const SETTLED: &str = "settled";

/// Lets clients only read in the second half of the calm, if convergence is promised and the
/// author has not said when.
pub(crate) fn quieten(scenario: &mut Scenario, facts: &Facts) {
    let wanted = scenario.checks.consistency.or(facts.consistencies.first().copied());
    let phases = &mut scenario.workload.phases;
    if wanted != Some(Consistency::Convergent) || phases.iter().any(|one| one.name == SETTLED) {
        return;
    }
    let kinds = facts.operations.iter().filter(|kind| facts.reads.contains(&kind.name));
    let weights = kinds.map(|kind| (kind.name.to_string(), kind.weight.max(1)));
    let mix: BTreeMap<String, u32> = weights.collect();
    let (begins, lasts) = (quiet_begins(&scenario.scenario), quarter(scenario.scenario.calm));
    for (name, at) in [(SETTLING, begins), (SETTLED, begins + lasts)] {
        phases.push(Phase { name: name.to_string(), at, lasts, arrivals: None, mix: mix.clone() });
    }
}

/// How long each of the two phases is at the end of a calm.
fn quarter(calm: Span) -> Span {
    Span::nanos(calm.as_nanos() / 4)
}

/// When clients begin only to read.
pub(crate) fn quiet_begins(heading: &Heading) -> Span {
    heading.duration.saturating_sub(quarter(heading.calm) + quarter(heading.calm))
}

impl Plan {
    /// The time from which reads have to agree, in a plan that checks convergence.
    #[must_use]
    pub fn settled_from(&self) -> Option<Span> {
        settled(self)
    }
}

/// From when on readers have to agree, if the plan says it.
pub(crate) fn settled(plan: &Plan) -> Option<Span> {
    plan.workload.phases.iter().find(|phase| phase.name == SETTLED).map(|phase| phase.at)
}
