//! `checks.recovers_within`: after the faults end, each class of operation in the workload (reads,
//! writes) must succeed again.
//!
//! The workload usually demonstrates recovery during the calm. If the calm was too short or the
//! workload had already ended, probe operations are issued instead.

use super::Observe;
use super::retries::Batch;
use crate::decider::Decider;
use crate::host::Host;
use crate::ids::{EventId, Time};
use crate::monitor::Breach;
use crate::processes::Probes;
use crate::protocol::Protocol;
use crate::scenario::tables::Consistency;
use crate::sim::Sim;
use crate::sim::clients::Call;
use crate::sim::core::Core;
use crate::units::Span;
use squall_check::Generate;
use std::collections::BTreeMap;

/// Name of the property that a cluster of real programs violates if it does not recover.
const SERVES: &str = "serves";

/// Minimum number of failed operations that counts as an outage. Fewer failures may be due to
/// chance, regardless of their duration.
const FAILURES_MIN: usize = 5;

/// The first value that probes use. It is larger than any value that a workload generates, and fits
/// in an `i32`.
const VALUES_FROM: u64 = 1_000_000_000;

/// A summary of the history for one class of operations.
#[derive(Default)]
struct Class {
    /// History index of the operation that probes imitate: the last successful operation, or the
    /// last operation if none succeeded.
    template: usize,
    ever_succeeded: bool,
    /// Whether a workload operation succeeded after the faults ended.
    workload_succeeded: bool,
    final_read_succeeded: bool,
    /// History indices of the workload operations that were invoked after the faults ended and did
    /// not succeed.
    failures: Vec<usize>,
}

impl Class {
    fn add(&mut self, index: usize, succeeded: bool, after_faults: bool, is_workload: bool) {
        if succeeded || !self.ever_succeeded {
            self.template = index;
        }
        self.ever_succeeded |= succeeded;
        if !is_workload {
            self.final_read_succeeded |= succeeded;
        } else if after_faults && succeeded {
            self.workload_succeeded = true;
        } else if after_faults {
            self.failures.push(index);
        }
    }

    /// Returns the first failed operation if the workload kept failing for `limit` and never
    /// succeeded.
    fn kept_failing<'c>(&self, calls: &'c [Call], limit: Span) -> Option<&'c Call> {
        if self.workload_succeeded || self.failures.len() < FAILURES_MIN {
            return None;
        }
        let (first, last) = (&calls[*self.failures.first()?], &calls[*self.failures.last()?]);
        (last.called_at.since(first.called_at) >= limit).then_some(first)
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    pub(super) fn check_recovery(&mut self, limit: Span, observe: Observe<'_, Self>) {
        let Some(probes) = P::PROCESSES.and_then(|processes| processes.probes) else { return };
        let since = self.faults_ended();
        let calm_limit = self.core.plan.checks.progress_within.map_or(limit, |it| it.min(limit));
        // The workload's clients may have been stuck on a permanently failed node. Probes try other
        // nodes.
        let any_lost = self.core.nodes.iter().any(|node| node.lost);
        for (name, class) in self.classes(&probes, since) {
            if !self.may_go_on() {
                return;
            }
            let kept_failing = class.kept_failing(self.core.clients.calls(), calm_limit);
            let outage = if let (Some(first), false) = (kept_failing, any_lost) {
                let sentence = format!("all {} failed or timed out", class.failures.len());
                Some(Outage { sentence, witness: Some(first.called), is_excused: false })
            } else if class.workload_succeeded || class.final_read_succeeded {
                None
            } else {
                self.probe(&probes, class.template, limit, observe)
            };
            if let Some(outage) = outage {
                self.core.not_recovered((name, &class), since, outage, (probes.last_error)());
                if self.core.extension.failure.as_ref().is_some_and(|it| it.property == SERVES) {
                    return;
                }
            }
        }
    }

    /// Returns the start of the calm or the end of the last fault, whichever is later.
    fn faults_ended(&self) -> Time {
        let has_calm = self.core.plan.scenario.calm > Span::ZERO;
        let calm = if has_calm { self.core.storm_end() } else { Time::ZERO };
        let faults = self.storm.strikes().iter().filter(|fault| fault.skipped.is_none());
        faults.map(|fault| fault.until.unwrap_or(fault.at)).fold(calm, Time::max)
    }

    fn classes(&self, probes: &Probes<P>, since: Time) -> BTreeMap<&'static str, Class> {
        let workload = self.core.clients.workload_calls();
        let mut classes: BTreeMap<&'static str, Class> = BTreeMap::new();
        let entries = self.operations.history.operations.iter().zip(self.core.clients.calls());
        for (index, (entry, call)) in entries.enumerate() {
            let (name, is_workload) = ((probes.class)(&entry.operation), index < workload);
            if is_workload || classes.contains_key(name) {
                let (succeeded, after_faults) = (entry.answer().is_some(), call.called_at >= since);
                classes.entry(name).or_default().add(index, succeeded, after_faults, is_workload);
            }
        }
        classes
    }

    /// Issues operations modelled on the one at history index `template` until one succeeds.
    /// Returns the outage if none does.
    fn probe(
        &mut self,
        probes: &Probes<P>,
        template: usize,
        limit: Span,
        observe: Observe<'_, Self>,
    ) -> Option<Outage> {
        let template = self.operations.history.operations[template].operation.clone();
        // Convergence is checked on the reads that follow the last write, so another write would
        // hide those reads.
        let converges = self.core.plan.checks.consistency == Some(Consistency::Convergent);
        if converges && !P::Model::final_reads(&template).is_empty() {
            let sentence = "no probe is sent after the reads that `convergent` checks".to_string();
            return Some(Outage { sentence, witness: None, is_excused: true });
        }
        let batch = Batch::<P> {
            label: "recovery probe",
            tasks: 1,
            operation: &|_, client, index| {
                (probes.probe)(&template, client, VALUES_FROM + index as u64)
            },
            repeats: &mut |_| false,
            limit,
        };
        let timed_out = self.run_batch(batch, observe)?;
        let sentence = format!("clients retried for {limit} at the end of the run");
        Some(Outage { sentence, witness: timed_out.witness, is_excused: timed_out.is_excused })
    }
}

/// The evidence that a class of operations did not recover.
struct Outage {
    sentence: String,
    witness: Option<EventId>,
    /// Whether the outage is reported as a warning rather than a violation.
    is_excused: bool,
}

impl Core {
    fn not_recovered(
        &mut self,
        (name, class): (&str, &Class),
        since: Time,
        outage: Outage,
        error: Option<String>,
    ) {
        let sentence = format!(
            "no {name} succeeded after the faults, from {since} ms on: {}{}{}",
            outage.sentence,
            error.map(|error| format!("; the last error: {error}")).unwrap_or_default(),
            self.lost_nodes()
        );
        if outage.is_excused {
            return self.warn("recovery-unchecked", sentence);
        }
        self.watch.mark_failed(SERVES);
        let sentence = format!("{sentence}; `checks.recovers_within = false` turns this check off");
        // Distinct reason codes prevent shrinking from turning one failure into the other by
        // removing the faults.
        let reason = if class.ever_succeeded { "not-recovered" } else { "never-served" };
        let breach = Breach::new(reason, sentence).witnessed(outage.witness);
        self.fail_extension(SERVES, breach);
    }
}
