//! Checks the client history at the end of a run for consistency and, if its operations are
//! transactions, for isolation.

use super::cause::{Cause, UndecidedCheck};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::PropertyFailure;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, Time};
use crate::base::warning_codes::Waiver;
use crate::config::consistency::settled_phase_start;
use crate::config::scenario::protocol_info::ISOLATION;
use crate::config::scenario::tables::{Consistency, Isolation};
use crate::faults::storm::Injection;
use crate::sim::Sim;
use crate::sim::clients::CallRecord;
use crate::sim::core::Core;
use squall_check::internal::{UnconfirmedWrites, find_unconfirmed_writes};
use squall_check::markup::format_count;
use squall_check::txn::{
    Anomaly, Assumptions, Level, LevelVerdict, Transactions, check_level, describe_ambiguity,
    from_history,
};
use squall_check::{Access, Budget, Evidence, HistoryPoint, Model, Operation, Verdict};
use std::cell::RefCell;

/// Maximum number of conflicting operations to report as witnesses.
const MAX_WITNESS_OPERATIONS: usize = 4;

/// The conventional name of a measure in which a protocol counts the writes that it lost.
const LOST_WRITES: &str = "lost-acknowledged-writes";

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Checks the client history. Returns the first check that was undecided, if any.
    pub(in crate::sim) fn check_history(&mut self) -> Option<UndecidedCheck> {
        let checks = &self.core.plan.checks;
        let consistency = checks.consistency.unwrap_or(P::CONSISTENCY);
        let isolation = checks.isolation.unwrap_or(P::ISOLATION);
        let budget = Budget(self.core.plan.limits.check);
        let converged_from = self.core.convergence_position();
        let verdict = consistency.check_history::<P::Model>(self.history(), budget, converged_from);
        if consistency == Consistency::Convergent && matches!(verdict, Some(Verdict::Ok(_))) {
            let writes =
                find_unconfirmed_writes::<P::Model>(self.history(), converged_from.unwrap_or(0));
            self.core.warn_of_unconfirmed_writes(&writes, self.storm.injections());
        }
        let undecided = self.core.record_consistency_verdict(consistency, verdict, budget);
        if let Some(violation) = &mut self.core.violation
            && violation.property == consistency.name()
            && let Some(text) =
                self.operations.history.operations.iter().find_map(bad_swap::<P::Model>)
        {
            violation.sentence = text;
        }
        let undecided = match self.core.violation {
            None => undecided.or(self
                .check_history_properties()
                .map(|sentence| UndecidedCheck { message: sentence, cause: None })),
            Some(_) => undecided,
        };
        if !<P::Model as Model>::TRANSACTIONS || self.core.violation.is_some() {
            return undecided;
        }
        let Isolation::At(level) = isolation else { return undecided };
        let history = from_history::<P::Model>(self.history());
        undecided.or(self.core.check_isolation(&history, level, budget))
    }
}

impl Core {
    /// Returns the history position from which reads must agree, if the plan checks convergence.
    fn convergence_position(&self) -> Option<u64> {
        settled_phase_start(&self.plan)
            .map(|from| self.clients.history_position_at(Time::ZERO + from))
    }

    /// Warns if `convergent` held although a write was lost. Also warns if the run had faults and
    /// the last write of a key was never read back.
    fn warn_of_unconfirmed_writes(&mut self, writes: &UnconfirmedWrites, faults: &[Injection]) {
        let bounds = self.plan.measures.get(LOST_WRITES);
        let is_bounded = bounds.is_some_and(|bounds| bounds.min.or(bounds.max).is_some());
        let measured = self.stats.measures.iter().find(|measure| measure.name == LOST_WRITES);
        let had_faults = faults.iter().any(|it| it.skipped.is_none() && it.no_effect.is_none());
        let finding = match (measured.map_or(0, |measure| measure.count), writes.lost) {
            _ if is_bounded => return,
            (count @ 1.., _) => format!("`{LOST_WRITES}` is {count}"),
            (0, Some((write, read))) => format!(
                "the write at {} was lost: the read at {} returned an older value",
                self.call_at(write).called,
                self.call_at(read).called
            ),
            (0, None) if had_faults && !writes.unread.is_empty() => format!(
                "it never read back the last write of {}, such as that at {}",
                format_count(writes.unread.len() as u64, "key"),
                self.call_at(writes.unread[0]).called
            ),
            (0, None) => return,
        };
        let remedy = if writes.unread.is_empty() {
            "it accepts any written value that all readers agree on, even with `checks.final_reads`"
        } else {
            "set `checks.final_reads = true` to read every key at the end"
        };
        self.warn(
            Waiver::UnconfirmedWrites.name(),
            format!("`convergent` held, but {finding}; {remedy}"),
        );
    }

    fn record_consistency_verdict(
        &mut self,
        consistency: Consistency,
        verdict: Option<Verdict>,
        budget: Budget,
    ) -> Option<UndecidedCheck> {
        match verdict? {
            Verdict::Ok(_) => None,
            Verdict::Undecided if consistency == Consistency::Convergent => {
                let message = "`convergent` needs unique written values, and for a set or a \
                               counter a read that succeeds late in the calm";
                Some(UndecidedCheck { message: message.into(), cause: Some(Cause::Consistency) })
            }
            Verdict::Undecided => {
                let sentence =
                    format!("the history could not be checked within {} checker steps", budget.0);
                Some(UndecidedCheck { message: sentence, cause: Some(Cause::Consistency) })
            }
            Verdict::Violated(evidence) => {
                self.report_consistency_violation(consistency, &evidence);
                None
            }
        }
    }

    fn check_isolation(
        &mut self,
        history: &Transactions,
        level: Level,
        budget: Budget,
    ) -> Option<UndecidedCheck> {
        let result = check_level(history, level, Assumptions::default(), budget);
        match (result.verdict, result.against.first()) {
            (LevelVerdict::Violated, Some(anomaly)) => {
                let description = describe_anomaly(anomaly);
                self.report_isolation_violation(level, anomaly, &description);
                None
            }
            (LevelVerdict::Ok, _) => None,
            (LevelVerdict::Undecided | LevelVerdict::Violated, _) => {
                let reason =
                    describe_ambiguity(history).map_or(String::new(), |cause| format!(": {cause}"));
                let sentence = format!(
                    "could not decide within {} checker steps whether the history is \
                     {level}{reason}",
                    budget.0
                );
                Some(UndecidedCheck { message: sentence, cause: Some(Cause::Isolation(level)) })
            }
        }
    }

    fn report_consistency_violation(&mut self, consistency: Consistency, evidence: &Evidence) {
        let mut witnesses = self.mentioned_events(evidence);
        if witnesses.is_empty() {
            witnesses = self.conflicting_events(evidence);
        }
        let &CallRecord { called, settled, ended_at, .. } =
            self.call_at(evidence.unexplained.get());
        witnesses.retain(|witness| *witness != called);
        witnesses.push(called);
        let failure =
            PropertyFailure::new(evidence.reason, evidence.message()).with_witnesses(witnesses);
        self.record_violation_at(consistency.name(), failure, settled, ended_at);
    }

    /// Returns the events of the other operations that the violation message mentions. Omits events
    /// that occurred after the violating operation completed.
    fn mentioned_events(&self, evidence: &Evidence) -> Vec<EventId> {
        let moments = RefCell::new(Vec::new());
        let _ = evidence.message_with(&|moment| {
            moments.borrow_mut().push(moment);
            String::new()
        });
        let others = moments.into_inner().into_iter();
        let others = others.filter(|moment| moment.operation != evidence.unexplained);
        let event = |moment: HistoryPoint| {
            let call = self.call_at(moment.operation.get());
            if moment.is_end { call.settled } else { call.called }
        };
        let completed = self.call_at(evidence.unexplained.get()).settled;
        others.map(event).filter(|event| *event < completed).collect()
    }

    /// Returns the invocation and completion events of the operations that conflict with the
    /// violating operation. Omits events that occurred after the violating operation completed.
    fn conflicting_events(&self, evidence: &Evidence) -> Vec<EventId> {
        let unexplained = evidence.unexplained.get();
        let indices = evidence.window.iter().map(|operation| operation.get());
        let others = indices.filter(|index| *index != unexplained).take(MAX_WITNESS_OPERATIONS);
        let ends = others.flat_map(|index| {
            let call = self.call_at(index);
            [call.called, call.settled]
        });
        ends.filter(|event| *event < self.call_at(unexplained).settled).collect()
    }

    /// Records a violation for an anomaly that `level` forbids. The violation is attributed to the
    /// last of the anomaly's transactions to complete.
    fn report_isolation_violation(&mut self, level: Level, anomaly: &Anomaly, description: &str) {
        let indices = || anomaly.txns.iter().map(|txn| *txn as usize);
        let last = indices().max_by_key(|index| self.call_at(*index).settled).unwrap_or(0);
        let mut witnesses = Vec::new();
        for index in indices() {
            let call = self.call_at(index);
            witnesses.push(call.called);
            if index != last {
                witnesses.push(call.settled);
            }
        }
        witnesses.sort_unstable();
        witnesses.dedup();
        let kind = anomaly.kind.name();
        let message = format!("{kind}, which {level} forbids: {description}");
        let &CallRecord { settled, ended_at, .. } = self.call_at(last);
        let failure = PropertyFailure::new(kind, message).with_witnesses(witnesses);
        self.record_violation_at(ISOLATION.name, failure, settled, ended_at);
    }

    /// Returns the call record of the operation at `index` in the history.
    fn call_at(&self, index: usize) -> &CallRecord {
        &self.clients.calls()[index]
    }
}

/// Describes a compare-and-set whose answer is neither success nor failure. The checkers take that
/// for a failure, and would blame a later read of the new value.
fn bad_swap<M: Model>(call: &Operation<M::Operation, M::Answer>) -> Option<String> {
    let (cas, answer, at) = (&call.operation, call.answer()?, EventId(call.invoked));
    let (Access::Swap { .. }, Access::Look) = (M::access(cas, None), M::access(cas, Some(answer)))
    else {
        return None;
    };
    // A failure is valid in one of these states.
    let states = [M::initial(), M::step(&M::initial(), cas, None)?];
    let is_valid = M::read_only(cas, answer) || states.iter().any(|it| M::allows(it, cas, answer));
    (!is_valid).then(|| format!("`{cas}` ({at}) got `{answer:?}`, not whether it swapped."))
}

/// Returns an anomaly's description, ending in exactly one full stop.
fn describe_anomaly(anomaly: &Anomaly) -> String {
    format!("{}.", anomaly.sentence.trim_end_matches('.'))
}
