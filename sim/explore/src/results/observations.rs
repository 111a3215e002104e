//! Adds up the [`Observations`] of runs.
//!
//! Invariant: the totals are bounded, and do not depend on the order of the runs.

use serde::{Deserialize, Serialize};
use squall_engine::sim::{Observations, RouteStats, Stats};
use std::cmp::Ordering;

/// Maximum number of rows per list for a set of runs. The rows with the smallest keys are kept.
const MAX_ROWS: usize = 256;

/// The numbers of requests by their result, as defined in [`RouteStats`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCounts {
    pub sent: u64,
    pub succeeded: u64,
    pub rejected: u64,
    pub failed: u64,
    pub open: u64,
}

impl RequestCounts {
    fn of(route: &RouteStats) -> RequestCounts {
        let RouteStats { sent, succeeded, rejected, failed, open, .. } = *route;
        RequestCounts { sent, succeeded, rejected, failed, open }
    }

    fn plus(self, more: RequestCounts) -> RequestCounts {
        RequestCounts {
            sent: self.sent.saturating_add(more.sent),
            succeeded: self.succeeded.saturating_add(more.succeeded),
            rejected: self.rejected.saturating_add(more.rejected),
            failed: self.failed.saturating_add(more.failed),
            open: self.open.saturating_add(more.open),
        }
    }
}

/// The observations of one or more runs.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservationTotals {
    /// The merged rows. Merging drops a route's median latency and last success.
    pub rows: Observations,
    /// All requests of drivers and built-in clients, including those of omitted rows.
    pub load: RequestCounts,
    /// All other requests.
    pub between_services: RequestCounts,
    /// Whether any rows were dropped from `rows` because of the size limit.
    pub is_truncated: bool,
}

impl ObservationTotals {
    /// Returns all observations of a single run.
    #[must_use]
    pub fn of_run(stats: &Stats) -> ObservationTotals {
        let rows = stats.observations();
        let [load, between_services] = [true, false].map(|is_load| {
            let routes = rows.requests.iter().filter(|route| route.is_load == is_load);
            routes.map(RequestCounts::of).fold(RequestCounts::default(), RequestCounts::plus)
        });
        ObservationTotals { rows, load, between_services, is_truncated: false }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == Observations::default()
    }

    pub(crate) fn merge(&mut self, other: &ObservationTotals) {
        self.load = self.load.plus(other.load);
        self.between_services = self.between_services.plus(other.between_services);
        let (own, more) = (&mut self.rows, &other.rows);
        self.is_truncated |= other.is_truncated;
        self.is_truncated |= merge_rows(
            &mut own.requests,
            &more.requests,
            |a, b| route_key(a).cmp(&route_key(b)),
            merge_route,
        );
        for route in &mut own.requests {
            (route.latency_p50, route.last_success) = (None, None);
        }
        self.is_truncated |= merge_rows(
            &mut own.ended_processes,
            &more.ended_processes,
            |a, b| (&a.node, &a.command, &a.status).cmp(&(&b.node, &b.command, &b.status)),
            |sum, row| {
                sum.count = sum.count.saturating_add(row.count);
                sum.last_at = sum.last_at.max(row.last_at);
            },
        );
        self.is_truncated |= merge_rows(
            &mut own.repeated_lines,
            &more.repeated_lines,
            |a, b| (&a.node, &a.line).cmp(&(&b.node, &b.line)),
            |sum, row| {
                sum.count = sum.count.saturating_add(row.count);
                sum.last_at = sum.last_at.max(row.last_at);
            },
        );
        self.is_truncated |= merge_rows(
            &mut own.unresolved_names,
            &more.unresolved_names,
            |a, b| (&a.node, &a.name).cmp(&(&b.node, &b.name)),
            |sum, row| sum.count = sum.count.saturating_add(row.count),
        );
        self.is_truncated |= merge_rows(
            &mut own.failures,
            &more.failures,
            |a, b| (&a.property, &a.cause).cmp(&(&b.property, &b.cause)),
            |sum, row| {
                sum.runs = sum.runs.saturating_add(row.runs);
                sum.is_allowed &= row.is_allowed;
                if row.sentence < sum.sentence {
                    sum.sentence.clone_from(&row.sentence);
                }
            },
        );
        self.merge_services(more);
    }

    fn merge_services(&mut self, more: &Observations) {
        self.rows.succeeded_operations.extend(more.succeeded_operations.iter().cloned());
        for row in &more.rollout_requests {
            let rows = &mut self.rows.rollout_requests;
            match rows.binary_search_by(|it| (&it.0, &it.1).cmp(&(&row.0, &row.1))) {
                Ok(index) => rows[index].2 += row.2,
                Err(index) => rows.insert(index, row.clone()),
            }
        }
        self.rows.masked_fields.extend(more.masked_fields.iter().cloned());
        let counts = self.rows.effective_experiments.into_iter().chain(more.effective_experiments);
        self.rows.effective_experiments = counts.reduce(u64::saturating_add);
        let counts = self.rows.checked_writes.into_iter().chain(more.checked_writes);
        self.rows.checked_writes = counts.reduce(u64::saturating_add);
        self.is_truncated |= merge_rows(
            &mut self.rows.reached_services,
            &more.reached_services,
            |a, b| a.0.cmp(&b.0),
            |sum, row| sum.1 |= row.1,
        );
        self.is_truncated |= merge_rows(
            &mut self.rows.stuck_links,
            &more.stuck_links,
            |a, b| (&a.client, &a.server).cmp(&(&b.client, &b.server)),
            |sum, row| {
                sum.runs = sum.runs.saturating_add(row.runs);
                if (row.seed, &row.sentence) < (sum.seed, &sum.sentence) {
                    (sum.seed, sum.sentence) = (row.seed, row.sentence.clone());
                }
            },
        );
    }
}

/// Sorts the routes of drivers and built-in clients first, so that truncation drops them last.
fn route_key(route: &RouteStats) -> impl Ord {
    (!route.is_load, &route.client, &route.server, route.port, &route.route)
}

fn merge_route(sum: &mut RouteStats, route: &RouteStats) {
    let RequestCounts { sent, succeeded, rejected, failed, open } =
        RequestCounts::of(sum).plus(RequestCounts::of(route));
    *sum = RouteStats { sent, succeeded, rejected, failed, open, ..std::mem::take(sum) };
    sum.errors.merge(&route.errors);
    sum.latency_max = sum.latency_max.max(route.latency_max);
    if let Some((sum, more)) = sum.availability.as_mut().zip(route.availability.as_ref()) {
        sum.observed += more.observed;
        sum.unavailable += more.unavailable;
        sum.longest_outage = sum.longest_outage.take().max(more.longest_outage.clone());
    }
    if route.last_error > sum.last_error {
        sum.last_error.clone_from(&route.last_error);
    }
}

/// Merges `more` into the sorted `rows`. Returns true if that omits a row.
fn merge_rows<T: Clone>(
    rows: &mut Vec<T>,
    more: &[T],
    compare: fn(&T, &T) -> Ordering,
    merge: fn(&mut T, &T),
) -> bool {
    for row in more {
        match rows.binary_search_by(|other| compare(other, row)) {
            Ok(index) => merge(&mut rows[index], row),
            Err(index) => rows.insert(index, row.clone()),
        }
    }
    let is_truncated = rows.len() > MAX_ROWS;
    rows.truncate(MAX_ROWS);
    is_truncated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_are_bounded_and_independent_of_order() {
        let merge = |first_ports: [u16; 3]| {
            let mut totals = ObservationTotals::default();
            for first in first_ports {
                let last_error = Some(first.to_string());
                let route = RouteStats { sent: 1, failed: 1, last_error, ..RouteStats::default() };
                let routes = (first..first + 200).map(|port| RouteStats { port, ..route.clone() });
                let (mut stats, requests) = (Stats::default(), routes.collect());
                stats.set_observations(&Observations { requests, ..Observations::default() });
                totals.merge(&ObservationTotals::of_run(&stats));
            }
            totals
        };
        let totals = merge([0, 100, 200]);
        assert_eq!(totals, merge([200, 100, 0]));
        assert_eq!((totals.rows.requests.len(), totals.is_truncated), (MAX_ROWS, true));
        assert_eq!((totals.between_services.failed, totals.rows.requests[255].failed), (600, 2));
    }
}
