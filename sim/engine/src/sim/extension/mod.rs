//! Extends a run beyond `scenario.duration` for checks that need extra time.
//!
//! All faults end and the workload stops. The run then waits for nodes that are starting, lets
//! pending operations finish, issues the final reads, and probes whether the cluster has recovered.
//! These extra operations are derived from the history, so a plan never lists them. Statistics and
//! measures cover only the planned duration.

mod final_reads;
mod readiness;
mod recovery;
mod retries;
mod script;

use super::core::Core;
use super::stats::{Stats, StatsAggregator};
use super::{Progress, PropertyStatus, Sim, Violation};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::{PropertyFailure, PropertyKind};
use crate::api::protocol::Protocol;
use crate::base::ids::{NodeId, Time};
use crate::config::scenario::protocol_info::FINAL_READS;

/// The state of a run's extension.
#[derive(Default)]
pub(super) struct Extension {
    active: bool,
    /// The statistics at the planned end of the run. The extension updates scratch copies instead.
    frozen: Option<Box<(Stats, StatsAggregator)>>,
    /// The result of the final reads, if there were any.
    final_reads: Option<Progress>,
    /// A failure found during the extension. It is reported only if the history check finds no
    /// violation, because such a violation is more informative.
    failure: Option<Violation>,
}

/// A callback that runs after every step to forward the step's events.
type StepObserver<'a, S> = &'a mut dyn FnMut(&mut S);

impl Extension {
    /// Returns true if the run has continued beyond its planned duration.
    pub(super) fn is_active(&self) -> bool {
        self.active
    }

    pub(super) fn final_reads_status(&self) -> Option<PropertyStatus> {
        let progress = self.final_reads?;
        Some(PropertyStatus {
            name: FINAL_READS.name.to_string(),
            form: PropertyKind::Always,
            progress,
        })
    }
}

impl Core {
    fn begin_extension(&mut self) {
        self.now = Time::ZERO + self.plan.scenario.duration;
        let scratch = StatsAggregator::new(&self.plan, &self.roster, &self.stats, &self.declared);
        let ledger = std::mem::replace(&mut self.ledger, scratch);
        self.extension.frozen = Some(Box::new((self.stats.clone(), ledger)));
        self.extension.active = true;
        self.clients.stop_workload();
        self.progress.stop_recording();
    }

    /// Prepares the run for the progress check's probes, after its outcome has been built. Faults
    /// that last through the calm stay active.
    pub(super) fn begin_probes(&mut self) {
        let now = self.now;
        self.begin_extension();
        self.now = self.now.max(now);
        self.renew_event_limit();
    }

    /// Restores the statistics that were saved at the planned end of the run.
    pub(super) fn restore_statistics(&mut self) {
        if let Some(frozen) = self.extension.frozen.take() {
            (self.stats, self.ledger) = *frozen;
        }
    }

    /// Reports a failure of the final reads or of recovery, unless a violation is already recorded.
    pub(super) fn report_extension_failure(&mut self) {
        if self.violation.is_none() {
            self.violation = self.extension.failure.take();
        }
    }

    /// Stores a failure for [`Core::report_extension_failure`], replacing any earlier failure.
    fn set_extension_failure(&mut self, property: &str, failure: PropertyFailure) {
        self.extension.failure = Some(Violation {
            property: property.to_string(),
            reason: failure.reason.to_string(),
            sentence: failure.sentence,
            event: self.last_event,
            at: self.now,
            witnesses: failure.witnesses,
        });
    }

    /// Returns true if at least half of the servers of some kind are permanently down. No cluster
    /// is expected to be available in that case.
    fn has_lost_quorum(&self) -> bool {
        (0..self.roster.kinds().count()).any(|kind| {
            let lost = self.roster.members(kind).filter(|node| self.is_permanently_down(*node));
            let lost = lost.filter(|node| !self.roster.is_client_program(*node)).count();
            lost > 0 && 2 * lost >= self.roster.members(kind).len()
        })
    }

    fn is_permanently_down(&self, node: NodeId) -> bool {
        self.nodes.get(node.index()).is_some_and(|state| state.lost)
    }

    /// Returns a message suffix such as `; permanently down: n1, n2`, or an empty string if no node
    /// is permanently down.
    fn format_lost_nodes(&self) -> String {
        let lost = self.roster.nodes().filter(|node| self.is_permanently_down(*node));
        let names: Vec<String> = lost.map(|node| self.roster.name(node)).collect();
        if names.is_empty() {
            return String::new();
        }
        format!("; permanently down: {}", names.join(", "))
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Continues a run past its planned end if any of its checks require that.
    #[cold]
    pub(crate) fn extend_run(&mut self, observe: StepObserver<'_, Self>) {
        self.record_last_crash_points();
        let plan = &self.core.plan;
        if !plan.checks.may_extend_run() {
            return;
        }
        let final_reads = plan.checks.final_reads.and_then(|limit| limit.span(&plan.workload));
        let recovery = plan.checks.recovers_within.and_then(|limit| limit.span(&plan.workload));

        // If a node never becomes ready, that explains any lack of progress. The readiness failure
        // is then reported instead of a progress failure.
        self.check_calm();
        if !self.core.can_continue() && self.starting_nodes().is_empty() {
            return;
        }
        let no_progress = self.core.violation.take();
        self.core.begin_extension();
        self.with_storm(|storm, sim| storm.end_all(sim));
        observe(self);
        self.wait_for_ready(observe);
        if self.core.violation.is_none() {
            self.core.violation = no_progress;
        }

        if let Some(limit) = final_reads.max(recovery) {
            self.finish_operations(limit, observe);
        }
        if let Some(limit) = final_reads {
            self.run_final_reads(limit, observe);
        }
        // Probes run after the final reads, because a probe could overwrite and hide a lost write.
        if let Some(limit) = recovery {
            self.check_recovery(limit, observe);
        }
        if Self::HAS_MACHINES && self.can_continue() {
            self.run_script(observe);
        }
    }

    /// Runs one step if one is due by `until`. Otherwise advances the time to `until` and returns
    /// false.
    fn step_or_wait(&mut self, until: Time, observe: StepObserver<'_, Self>) -> bool {
        let stepped = self.advance(until);
        if stepped {
            observe(self);
        } else if until < Time::MAX {
            self.core.now = self.core.now.max(until);
        }
        stepped
    }
}
