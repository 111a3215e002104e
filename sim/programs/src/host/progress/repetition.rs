//! Decides how long drivers that set `every` keep repeating: until the calm, and then for as long
//! as `checks.responds_within` needs their requests.

use super::{AssignedCommand, ClusterProgress, NodeProgress, Status};
use crate::health::Demand;
use squall::prelude::*;

impl ClusterProgress {
    /// Returns the latest time at which any node became ready after a boot, on the run's clock.
    pub(crate) fn last_boot(&self) -> Time {
        let latest = self.members.iter().filter_map(|it| it.booted_at).max().unwrap_or_default();
        self.time_at(latest)
    }

    /// Records when the total fault time last grew, to detect faults that last into the calm.
    pub(crate) fn record_fault_time(&mut self, total: Span) {
        if self.fault_time.0 < total {
            self.fault_time = (total, self.time());
        }
    }

    /// Returns the current estimate of when all faults and boots are over.
    pub(crate) fn quiet_since(&self) -> Time {
        let booted =
            if self.has_booting_node() { self.time() + Span::secs(1) } else { self.last_boot() };
        booted.max(Time::ZERO + self.storm).max(self.fault_time.1)
    }

    /// Returns true if a node is down, or is a spare that has not joined.
    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        matches!(self.members[node.index()].status, Status::Absent | Status::Down)
    }

    /// Returns true if half or more of the nodes of a kind are down for good.
    pub(crate) fn has_lost_quorum(&self) -> bool {
        self.members.iter().filter(|it| it.status == Status::Down).any(|lost| {
            let is_peer = |it: &&NodeProgress| it.kind == lost.kind && it.status != Status::Absent;
            let peers = self.members.iter().filter(is_peer);
            2 * peers.clone().filter(|it| self.is_permanently_down(it)).count() >= peers.count()
        })
    }

    /// Returns true if the calm has begun and a driver that sets `every` has not finished.
    pub(crate) fn is_repeating_drivers(&self) -> bool {
        self.is_calm()
            && self.assignments.iter().any(|it| it.every.is_some() && !self.has_finished(it))
    }

    /// Returns true if a node is still booting, in which case the faults do not count as ended.
    fn has_booting_node(&self) -> bool {
        self.members.iter().any(|it| it.booted_at.is_none() && !self.is_ready_or_absent(it))
    }

    pub(crate) fn set_demand(&mut self, demand: Demand) {
        // Each driver must start again after the faults, so that all of its routes are retried.
        let faults_end = self.origin.unwrap_or_default() + self.faults_end();
        let is_early = |it: &AssignedCommand| it.every.is_some() && it.last_start < faults_end;
        let is_partial = self.has_booting_node() || self.assignments.iter().any(is_early);
        self.demand = if is_partial { demand.max(Demand::Request) } else { demand };
    }

    fn faults_end(&self) -> Span {
        self.storm.max(self.last_boot().since(Time::ZERO))
    }

    /// Returns the cutoff for repeating drivers. A driver stops repeating once it has made a start
    /// at or after the cutoff.
    fn last_start_due(&self) -> Option<Span> {
        let faults_end = self.faults_end();
        let due = match self.demand {
            Demand::None => return None,
            Demand::Request => faults_end.max(self.storm + self.calm),
            Demand::Recovery => faults_end + self.recovery.max(self.calm),
        };
        Some(self.origin? + due)
    }

    pub(super) fn will_repeat(&self, driver: &AssignedCommand) -> bool {
        if let Some(suite) = &driver.suite {
            return !self.has_verdict(suite) && !self.has_lost_quorum();
        }
        let is_needed = || {
            let is_early = |due| driver.last_start < due || self.has_booting_node();
            self.last_start_due().is_some_and(is_early) && !self.has_lost_quorum()
        };
        driver.every.is_some() && (!self.is_calm() || is_needed())
    }

    pub(super) fn next_repetition(&self, driver: &AssignedCommand) -> Option<Span> {
        if driver.is_ordinary_test() {
            return self.next_test_start(driver.exited_at?, driver.every?);
        }
        let next = driver.exited_at? + driver.every?;
        Some(
            self.last_start_due()
                .filter(|due| driver.last_start < *due)
                .map_or(next, |due| due.min(next)),
        )
    }
}
