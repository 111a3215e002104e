//! Decides whether clients were served during a fault, and how long recovery took.

use super::faults::Fault;
use super::history::{History, Operation};
use super::system::Settings;
use serde::{Deserialize, Serialize};
use squall::prelude::Span;
use std::ops::Range;

/// Which operations must succeed for the service to count as available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ServedIf {
    Any,
    Every,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Served {
    No,
    Partly,
    Yes,
}

/// The operations of a run's workload. Times are in nanoseconds.
pub(super) struct Service<'a> {
    operations: Vec<&'a Operation>,
    served_if: ServedIf,
    timeout: u64,
    fault: Range<u64>,
    is_rolling: bool,
    /// Operations that began later may have been cut off by the end of the run.
    horizon: u64,
}

impl<'a> Service<'a> {
    pub(super) fn new(
        history: &'a History,
        settings: &Settings,
        fault: Fault,
    ) -> Result<Service<'a>, String> {
        let timeout = settings.timeout.as_nanos();
        let horizon = history.end.saturating_sub(timeout);
        if history.fault.end >= horizon {
            return Err("the fault lasted until the end of the run; raise `after`".to_string());
        }
        let service = Service {
            operations: history.operations.iter().filter(|it| it.invoked < horizon).collect(),
            served_if: settings.served_if,
            timeout,
            fault: history.fault.clone(),
            is_rolling: fault == Fault::RollingRestart,
            horizon,
        };
        let last_finished = service.fault.start.saturating_sub(timeout);
        let period = timeout.max(2 * settings.pace.as_nanos());
        if service.served_in(last_finished.saturating_sub(period)..last_finished) != Served::Yes {
            return Err("clients were not served before the fault; raise `at`".to_string());
        }
        Ok(service)
    }

    /// Judges the last quarter of the fault, by which failover should be over. Operations that the
    /// end of the fault may have rescued do not count.
    pub(super) fn served(&self) -> Served {
        let quarter = (self.fault.end - self.fault.start) / 4;
        let end = self.fault.end.saturating_sub(self.timeout);
        let start = if self.is_rolling { self.fault.start } else { end.saturating_sub(quarter) };
        self.served_in(start..end)
    }

    /// Returns the longest outage, or if the outage lasted as long as the fault, the time by which
    /// it outlasted the fault. Returns `None` if the run ended first.
    pub(super) fn recovery(&self) -> Option<Span> {
        let mut outages = match self.served_if {
            ServedIf::Any => self.gaps_between_successes(),
            ServedIf::Every => self.bursts_of_failures(),
        };
        outages.retain(|outage| outage.end > self.fault.start && outage.start < self.fault.end);
        let end = outages.last().map_or(0, |outage| outage.end);
        if end + self.burst_gap() >= self.horizon {
            return None;
        }
        let nanos = if self.is_rolling || self.served() == Served::Yes {
            let length = |outage: &Range<u64>| outage.end - outage.start.max(self.fault.start);
            outages.iter().map(length).max().unwrap_or(0)
        } else {
            end.saturating_sub(self.fault.end)
        };
        Some(Span::millis(nanos / Span::millis(1).as_nanos()))
    }

    fn served_in(&self, period: Range<u64>) -> Served {
        let operations = self.operations.iter().filter(|it| period.contains(&it.invoked));
        let (successes, failures): (Vec<&&Operation>, Vec<_>) =
            operations.partition(|operation| operation.acknowledged.is_some());
        if successes.is_empty() {
            Served::No
        } else if failures.is_empty() || self.served_if == ServedIf::Any {
            Served::Yes
        } else {
            Served::Partly
        }
    }

    fn gaps_between_successes(&self) -> Vec<Range<u64>> {
        let mut times: Vec<u64> = self.operations.iter().filter_map(|it| it.acknowledged).collect();
        times.push(self.horizon);
        times.sort_unstable();
        times.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }

    /// A burst lasts from the invocation of its first failed operation until the first success of
    /// an operation that began after its last one.
    fn bursts_of_failures(&self) -> Vec<Range<u64>> {
        let mut bursts: Vec<Range<u64>> = Vec::new();
        for (index, operation) in self.operations.iter().enumerate() {
            if operation.acknowledged.is_some() {
                continue;
            }
            let successes = self.operations[index..].iter().filter_map(|it| it.acknowledged);
            let end = successes.min().unwrap_or(self.horizon);
            match bursts.last_mut() {
                Some(burst) if operation.invoked < burst.end + self.burst_gap() => burst.end = end,
                _ => bursts.push(operation.invoked..end),
            }
        }
        bursts
    }

    /// The time without failures that ends a burst.
    fn burst_gap(&self) -> u64 {
        2 * self.timeout
    }
}
