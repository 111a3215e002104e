//! Checks the client history at the end of a run for consistency and, if its operations are
//! transactions, for isolation.

use super::Sim;
use super::cause::{Cause, Undecided};
use super::clients::Call;
use super::core::Core;
use crate::consistency::settled;
use crate::decider::Decider;
use crate::host::Host;
use crate::ids::{EventId, Time};
use crate::monitor::Breach;
use crate::protocol::Protocol;
use crate::scenario::facts::ISOLATION;
use crate::scenario::tables::{Consistency, Isolation};
use squall_check::txn::{
    Anomaly, Assume, Level, LevelVerdict, Transactions, ambiguity, judge, of_history,
};
use squall_check::{Budget, Evidence, Model, Moment, Verdict};
use std::cell::RefCell;

/// Maximum number of conflicting operations to report as witnesses.
const NAMED_MAX: usize = 4;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Checks the client history. Returns the first check that was undecided, if any.
    pub(super) fn judge_history(&mut self) -> Option<Undecided> {
        let checks = &self.core.plan.checks;
        let consistency = checks.consistency.unwrap_or(P::CONSISTENCY);
        let isolation = checks.isolation.unwrap_or(P::ISOLATION);
        let budget = Budget(self.core.plan.limits.check);
        let settled = self.core.settled();
        let verdict = consistency.judge::<P::Model>(self.history(), budget, settled);
        let undecided = self.core.judged_consistency(consistency, verdict, budget);
        let undecided = match self.core.violation {
            None => {
                undecided.or(self.judge_past().map(|sentence| Undecided { sentence, cause: None }))
            }
            Some(_) => undecided,
        };
        if !<P::Model as Model>::TRANSACTIONS || self.core.violation.is_some() {
            return undecided;
        }
        let Isolation::At(level) = isolation else { return undecided };
        let history = of_history::<P::Model>(self.history());
        undecided.or(self.core.judge_isolation(&history, level, budget))
    }
}

impl Core {
    /// Returns the history position from which reads must agree, if the plan checks convergence.
    fn settled(&self) -> Option<u64> {
        settled(&self.plan).map(|from| self.clients.position_at(Time::ZERO + from))
    }

    fn judged_consistency(
        &mut self,
        consistency: Consistency,
        verdict: Option<Verdict>,
        budget: Budget,
    ) -> Option<Undecided> {
        match verdict? {
            Verdict::Ok(_) => None,
            Verdict::Undecided => {
                let sentence =
                    format!("the history could not be checked within {} checker steps", budget.0);
                Some(Undecided { sentence, cause: Some(Cause::Consistency) })
            }
            Verdict::Violated(evidence) => {
                self.inconsistent(consistency, &evidence);
                None
            }
        }
    }

    fn judge_isolation(
        &mut self,
        history: &Transactions,
        level: Level,
        budget: Budget,
    ) -> Option<Undecided> {
        let judgement = judge(history, level, Assume::default(), budget);
        match (judgement.verdict, judgement.against.first()) {
            (LevelVerdict::Violated, Some(anomaly)) => {
                let sentence = shown(anomaly);
                self.not_isolated(level, anomaly, &sentence);
                None
            }
            (LevelVerdict::Ok, _) => None,
            (LevelVerdict::Undecided | LevelVerdict::Violated, _) => {
                let reason = ambiguity(history).map_or(String::new(), |why| format!(": {why}"));
                let sentence = format!(
                    "could not decide within {} checker steps whether the history is {level}{reason}",
                    budget.0
                );
                Some(Undecided { sentence, cause: Some(Cause::Isolation(level)) })
            }
        }
    }

    fn inconsistent(&mut self, consistency: Consistency, evidence: &Evidence) {
        let mut witnesses = self.named(evidence);
        if witnesses.is_empty() {
            witnesses = self.contradicting(evidence);
        }
        let &Call { called, settled, ended_at, .. } = self.call(evidence.unexplained.get());
        witnesses.retain(|witness| *witness != called);
        witnesses.push(called);
        let breach = Breach::new(evidence.reason, evidence.sentence()).witnessed(witnesses);
        self.violated_at(consistency.name(), breach, settled, ended_at);
    }

    /// Returns the events of the other operations that the violation message mentions, limited to
    /// events before the unexplained operation completed.
    fn named(&self, evidence: &Evidence) -> Vec<EventId> {
        let moments = RefCell::new(Vec::new());
        let _ = evidence.sentence_with(&|moment| {
            moments.borrow_mut().push(moment);
            String::new()
        });
        let others = moments.into_inner().into_iter();
        let others = others.filter(|moment| moment.operation != evidence.unexplained);
        let event = |moment: Moment| {
            let call = self.call(moment.operation.get());
            if moment.is_end { call.settled } else { call.called }
        };
        let shown = self.call(evidence.unexplained.get()).settled;
        others.map(event).filter(|event| *event < shown).collect()
    }

    /// Returns the invocation and completion events of the operations that conflict with the
    /// unexplained operation, limited to events before that operation completed.
    fn contradicting(&self, evidence: &Evidence) -> Vec<EventId> {
        let unexplained = evidence.unexplained.get();
        let places = evidence.window.iter().map(|operation| operation.get());
        let others = places.filter(|place| *place != unexplained).take(NAMED_MAX);
        let ends = others.flat_map(|place| {
            let call = self.call(place);
            [call.called, call.settled]
        });
        ends.filter(|event| *event < self.call(unexplained).settled).collect()
    }

    /// Records a violation for an anomaly that `level` forbids. The violation is attributed to the
    /// last of the anomaly's transactions to complete.
    fn not_isolated(&mut self, level: Level, anomaly: &Anomaly, shown: &str) {
        let places = || anomaly.txns.iter().map(|txn| *txn as usize);
        let last = places().max_by_key(|place| self.call(*place).settled).unwrap_or(0);
        let mut witnesses = Vec::new();
        for place in places() {
            let call = self.call(place);
            witnesses.push(call.called);
            if place != last {
                witnesses.push(call.settled);
            }
        }
        witnesses.sort_unstable();
        witnesses.dedup();
        let kind = anomaly.kind.name();
        let sentence = format!("{kind}, which {level} forbids: {shown}");
        let &Call { settled, ended_at, .. } = self.call(last);
        let breach = Breach::new(kind, sentence).witnessed(witnesses);
        self.violated_at(ISOLATION.name, breach, settled, ended_at);
    }

    /// Returns the call record of the operation at `index` in the history.
    fn call(&self, place: usize) -> &Call {
        &self.clients.calls()[place]
    }
}

/// Returns an anomaly's description, ending in exactly one full stop.
fn shown(anomaly: &Anomaly) -> String {
    format!("{}.", anomaly.sentence.trim_end_matches('.'))
}
