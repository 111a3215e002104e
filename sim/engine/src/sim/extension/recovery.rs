//! `checks.recovers_within`: after the faults end, each class of operation in the workload (reads,
//! writes) must succeed again.
//!
//! The workload usually demonstrates recovery during the fault-free final phase. If that phase was
//! too short, the workload had already ended or its last operations failed, probe operations are
//! issued instead.

use super::StepObserver;
use super::retries::Batch;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::PropertyFailure;
use crate::api::processes::{REFUSABLE_CLASS, RecoveryProbes, TryContext};
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, Time};
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::SERVES;
use crate::config::scenario::tables::Consistency;
use crate::sim::Sim;
use crate::sim::clients::CallRecord;
use crate::sim::core::Core;
use squall_check::Generate;

/// Minimum number of failed operations that counts as an outage. Fewer failures may be due to
/// chance, regardless of their duration.
const FAILURES_MIN: usize = 5;

/// A success does not prove recovery if a later operation has failed, or if this many later
/// operations are still pending when the workload ends.
const RELAPSE_MIN: usize = 3;

/// The first value that probes use. It is larger than any value that a workload generates, and fits
/// in an `i32`.
const FIRST_PROBE_VALUE: u64 = 1_000_000_000;

/// A summary of the history for one class of operations.
#[derive(Default)]
struct OperationClassSummary {
    /// History index of the operation that probes imitate: the last successful operation, or the
    /// last operation if none succeeded.
    template: usize,
    ever_succeeded: bool,
    /// Whether a workload operation succeeded after the faults ended.
    workload_succeeded: bool,
    final_read_succeeded: bool,
    /// History indices of the workload operations since the last success. Only operations invoked
    /// after the faults ended are included.
    failures: Vec<usize>,
}

impl OperationClassSummary {
    fn record_operation(
        &mut self,
        index: usize,
        succeeded: bool,
        after_faults: bool,
        is_workload: bool,
    ) {
        if succeeded || !self.ever_succeeded {
            self.template = index;
        }
        self.ever_succeeded |= succeeded;
        if !is_workload {
            self.final_read_succeeded |= succeeded;
        } else if after_faults && succeeded {
            self.workload_succeeded = true;
            self.failures.clear();
        } else if after_faults {
            self.failures.push(index);
        }
    }

    fn is_served(&self, calls: &[CallRecord]) -> bool {
        let has_ended = |index: &usize| calls[*index].has_ended;
        let has_relapsed =
            self.failures.len() >= RELAPSE_MIN || self.failures.iter().any(has_ended);
        self.final_read_succeeded || self.workload_succeeded && !has_relapsed
    }

    /// Returns the first failed operation if the workload kept failing for `limit` and never
    /// succeeded.
    fn sustained_failure<'c>(
        &self,
        calls: &'c [CallRecord],
        limit: Span,
    ) -> Option<&'c CallRecord> {
        if self.workload_succeeded || self.failures.len() < FAILURES_MIN {
            return None;
        }
        let (first, last) = (&calls[*self.failures.first()?], &calls[*self.failures.last()?]);
        (last.called_at.since(first.called_at) >= limit).then_some(first)
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    pub(super) fn check_recovery(&mut self, limit: Span, observe: StepObserver<'_, Self>) {
        let Some(probes) = P::PROCESSES.and_then(|processes| processes.probes) else { return };
        let since = self.fault_free_since();
        let calm_limit = self.core.plan.checks.progress_within.map_or(limit, |it| it.min(limit));
        // The workload's clients may have been stuck on a permanently failed node. Probes try other
        // nodes.
        let any_lost = self.core.nodes.iter().any(|node| node.lost);
        // Tries need a whole cluster that answers, and their writes would void a convergence check.
        let has_tries = self.host.judges_recovery()
            && !any_lost
            && self.core.extension.failure.is_none()
            && self.core.plan.checks.consistency != Some(Consistency::Convergent);
        for (name, class) in self.summarise_operation_classes(&probes, since) {
            if !self.can_continue() {
                return;
            }
            if has_tries && class.ever_succeeded {
                continue;
            }
            let first_failure = class.sustained_failure(self.core.clients.calls(), calm_limit);
            let needs_probe = any_lost || name == REFUSABLE_CLASS;
            let outage = if let (Some(first), false) = (first_failure, needs_probe) {
                let message = format!("all {} failed or timed out", class.failures.len());
                Some(Outage { message, witness: Some(first.called), is_warning: false })
            } else if class.is_served(self.core.clients.calls()) {
                None
            } else {
                self.probe_recovery(&probes, class.template, limit, observe)
            };
            if let Some(outage) = outage {
                self.core.report_outage((name, &class), since, outage, self.host.last_error());
                if self.core.extension.failure.as_ref().is_some_and(|it| it.property == SERVES) {
                    return;
                }
            }
        }
        if has_tries {
            self.run_tries(since, limit, observe);
        }
    }

    /// Invokes the operations that the host asks for, one at a time. After a failure the next
    /// client takes over, because a client may be pinned to a node that no longer serves.
    fn run_tries(&mut self, since: Time, limit: Span, observe: StepObserver<'_, Self>) {
        let first_after_faults =
            self.core.clients.calls().partition_point(|it| it.called_at < since);
        let (deadline, clients, mut client) = (since + limit, self.core.clients.count() as u32, 0);
        while self.can_continue() && client < clients {
            let context =
                TryContext { now: self.core.now, deadline, first_after_faults, client: client + 1 };
            let Some((at, operation)) = self.host.next_try(&self.operations.history, context)
            else {
                return;
            };
            while self.can_continue() && self.step_or_wait(at, observe) {}
            if !self.can_continue() {
                return;
            }
            let event = self.issue_operation(client, 0, operation);
            self.core.annotate(event, "recovery probe");
            observe(self);
            self.finish_operations(limit, observe);
            if self.operations.history.operations.last().is_some_and(|it| it.answer().is_none()) {
                self.core.clients.clear_preferred_node(client as usize);
                client = (client + 1) % clients;
            }
        }
    }

    /// Returns the start of the fault-free final phase or the end of the last fault, whichever is
    /// later.
    fn fault_free_since(&self) -> Time {
        let has_calm = self.core.plan.scenario.calm > Span::ZERO;
        let calm = if has_calm { self.core.storm_end() } else { Time::ZERO };
        let faults = self.storm.injections().iter().filter(|fault| fault.skipped.is_none());
        faults.map(|fault| fault.until.unwrap_or(fault.at)).fold(calm, Time::max)
    }

    fn summarise_operation_classes(
        &self,
        probes: &RecoveryProbes<P>,
        since: Time,
    ) -> VecMap<&'static str, OperationClassSummary> {
        let workload = self.core.clients.workload_call_count();
        let mut classes: VecMap<&'static str, OperationClassSummary> = VecMap::new();
        let entries = self.operations.history.operations.iter().zip(self.core.clients.calls());
        for (index, (entry, call)) in entries.enumerate() {
            let (name, is_workload) = ((probes.class)(&entry.operation), index < workload);
            if is_workload || classes.contains_key(name) {
                let (succeeded, after_faults) = (entry.answer().is_some(), call.called_at >= since);
                classes.entry(name).or_default().record_operation(
                    index,
                    succeeded,
                    after_faults,
                    is_workload,
                );
            }
        }
        if classes.len() > 1 {
            classes.retain(|name, _| *name != REFUSABLE_CLASS);
        }
        classes
    }

    /// Issues operations modelled on the one at history index `template` until one succeeds.
    /// Returns the outage if none does.
    fn probe_recovery(
        &mut self,
        probes: &RecoveryProbes<P>,
        template: usize,
        limit: Span,
        observe: StepObserver<'_, Self>,
    ) -> Option<Outage> {
        let template = self.operations.history.operations[template].operation.clone();
        // The convergence check uses only the reads that follow the last write. A probe that writes
        // would exclude the existing reads from that check.
        let converges = self.core.plan.checks.consistency == Some(Consistency::Convergent);
        if converges && !P::Model::final_reads(&template).is_empty() {
            let message = "no probe is sent after the reads that `convergent` checks".to_string();
            return Some(Outage { message, witness: None, is_warning: true });
        }
        let batch = Batch::<P> {
            label: "recovery probe",
            tasks: 1,
            operation: &|_, client, index| {
                (probes.probe)(&template, client, FIRST_PROBE_VALUE + index as u64)
            },
            should_repeat: &mut |_| false,
            timeout: limit,
        };
        let timed_out = self.run_batch(batch, observe)?;
        let message = format!("clients retried for {limit} at the end of the run");
        Some(Outage { message, witness: timed_out.witness, is_warning: timed_out.is_excused })
    }
}

/// The evidence that a class of operations did not recover.
struct Outage {
    message: String,
    witness: Option<EventId>,
    /// Whether the outage is reported as a warning rather than a violation.
    is_warning: bool,
}

impl Core {
    fn report_outage(
        &mut self,
        (name, class): (&str, &OperationClassSummary),
        since: Time,
        outage: Outage,
        error: Option<String>,
    ) {
        let (when, since) = match class.failures.first() {
            Some(first) if class.workload_succeeded => {
                ("any more", self.clients.calls()[*first].called_at)
            }
            _ => ("after the faults", since),
        };
        let message = format!(
            "no {name} succeeded {when}, from {since} ms on: {}{}{}",
            outage.message,
            error.map(|error| format!("; the last error: {error}")).unwrap_or_default(),
            self.format_lost_nodes()
        );
        if outage.is_warning {
            return self.warn("recovery-unchecked", message);
        }
        self.watch.mark_failed(SERVES);
        let message = format!("{message}; `checks.recovers_within = false` turns this check off");
        // The two failures have distinct reason codes. Otherwise shrinking could remove the faults
        // and turn `not-recovered` into `never-served`.
        let reason = if class.ever_succeeded { "not-recovered" } else { "never-served" };
        let failure = PropertyFailure::new(reason, message).with_witnesses(outage.witness);
        self.set_extension_failure(SERVES, failure);
    }
}
