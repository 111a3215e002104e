//! Takes snapshots of a run's counters at predetermined times: at the end of each window and phase,
//! and when a bound starts to apply. Between snapshots, counting costs a single addition.

use super::phases::PhaseRecorder;
use super::time_series::TimeSeriesBuilder;
use super::windows::{BoundWindow, BoundWindows};
use super::{BoundRecorder, DerivedValue, Stamp, Stats, Totals};
use crate::api::protocol::{Measure, ProtocolConstants};
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::misuse::blame_protocol;
use crate::config::derived::{DerivedMeasure, Formula, Quantity, built_in_measures};
use crate::config::plan::Plan;
use crate::config::scenario::roster::Roster;

/// Aggregates a run's statistics by time window, by phase and by bound.
#[derive(Debug)]
pub(crate) struct StatsAggregator {
    windows: BoundWindows,
    /// One recorder for each measure that is checked.
    recorders: Vec<BoundRecorder>,
    phases: PhaseRecorder,
    time_series: TimeSeriesBuilder,
    /// The latest snapshot. Its allocation is reused.
    totals: Totals,
    /// Time of the next snapshot.
    next: Time,
    declared: &'static [Measure],
    derived: Vec<DerivedMeasure>,
    /// Number of initial cluster members.
    nodes: u32,
    /// Whether the run is over, so that only end-of-run monitors report data.
    pub(in crate::sim) has_ended: bool,
}

impl StatsAggregator {
    pub(in crate::sim) fn new(
        plan: &Plan,
        roster: &Roster,
        stats: &Stats,
        &ProtocolConstants { measures: declared, derived, .. }: &ProtocolConstants,
    ) -> StatsAggregator {
        let totals = Totals::from_stats(stats);
        let own = |name: &str| derived.iter().any(|measure| measure.name == name);
        let rest = built_in_measures(plan.cluster.clients > 0).filter(|built_in| {
            !own(built_in.name) && declared.iter().all(|measure| measure.name != built_in.name)
        });
        let mut aggregator = StatsAggregator {
            windows: BoundWindows::new(plan),
            recorders: Vec::new(),
            phases: PhaseRecorder::new(plan, &totals),
            time_series: TimeSeriesBuilder::new(plan.scenario.duration, stats, &totals),
            totals,
            next: Time::ZERO,
            declared,
            derived: derived.iter().copied().chain(rest).collect(),
            nodes: roster.initial_member_count(),
            has_ended: false,
        };
        for (name, bounds) in plan.measures.iter().filter(|(_, bounds)| !bounds.report) {
            let (formula, duration) = (aggregator.formula(name), plan.scenario.duration);
            let recorder = BoundRecorder::new((name, bounds), formula, declared, roster, duration);
            aggregator.recorders.push(recorder);
        }
        aggregator.take_snapshot(Time::ZERO, stats, EventId::BEGINNING);
        aggregator
    }

    /// Returns true if a snapshot must be taken before the next event runs.
    #[inline]
    pub(in crate::sim) fn is_due(&self, now: Time) -> bool {
        now >= self.next
    }

    /// Takes a snapshot, and opens or closes the windows and phases that are due.
    #[cold]
    pub(in crate::sim) fn take_snapshot(&mut self, now: Time, stats: &Stats, last_event: EventId) {
        self.totals.update_from(stats);
        self.windows.open_due_windows(now, &self.totals);
        for recorder in &mut self.recorders {
            let opens = self.windows.for_measure(&recorder.measure).and_then(|window| window.opens);
            recorder.advance_to(now, opens, &self.totals, last_event);
        }
        self.phases.advance_to(now, &self.totals);
        self.time_series.advance_to(now, &self.totals);
        self.update_next_snapshot_time();
    }

    fn update_next_snapshot_time(&mut self) {
        let next = [self.windows.next_opening(), self.phases.next_start(), self.time_series.next];
        let intervals = self.recorders.iter().map(|recorder| recorder.next);
        self.next = next.into_iter().chain(intervals).flatten().min().unwrap_or(Time::MAX);
    }

    /// Schedules the start of the time windows for metric bounds that apply only after `fault`
    /// ends.
    pub(in crate::sim) fn on_fault_ended(&mut self, fault: &str, now: Time) {
        self.windows.on_fault_ended(fault, now);
        self.update_next_snapshot_time();
    }

    pub(in crate::sim) fn record_count(
        &mut self,
        node: Option<NodeId>,
        measure: &str,
        by: u64,
        stamp: Stamp,
    ) {
        self.windows.record_count(node, measure, by);
        for recorder in &mut self.recorders {
            recorder.record_count(node, measure, by, stamp);
        }
    }

    /// Records a client's `retries`, or an operation that ended as `failed` or `unknown`.
    pub(in crate::sim) fn record_client_setback(&mut self, counter: &str, stamp: Stamp) {
        for recorder in &mut self.recorders {
            recorder.record_client_setback(counter, stamp);
        }
    }

    /// Records a sample of the declared metric at `index`.
    pub(in crate::sim) fn record_sample(
        &mut self,
        node: Option<NodeId>,
        index: usize,
        value: u64,
        stamp: Stamp,
    ) {
        self.windows.record_sample(node, self.declared[index].name, value);
        for recorder in &mut self.recorders {
            recorder.record_sample(node, self.declared[index].name, value, stamp);
        }
        self.time_series.sample(index, value);
        if let Some(phase) = self.phases.current() {
            phase.samples[index].add(value);
        }
    }

    /// Records the latency of a successful operation.
    pub(in crate::sim) fn record_latency(&mut self, nanos: u64, stamp: Stamp) {
        self.windows.record_sample(None, "latency", nanos);
        for recorder in &mut self.recorders {
            recorder.record_sample(None, "latency", nanos, stamp);
        }
        self.time_series.record_latency(nanos);
        if let Some(phase) = self.phases.current() {
            phase.latency.add(nanos);
        }
    }

    /// Returns the time window over which a metric's bound is checked.
    pub(crate) fn window(&self, measure: &str) -> Option<&BoundWindow> {
        self.windows.for_measure(measure)
    }

    /// Returns the recorded course of a measure, if it is checked.
    pub(crate) fn recorder(&self, measure: &str) -> Option<&BoundRecorder> {
        self.recorders.iter().find(|recorder| recorder.measure == measure)
    }

    /// Returns the formula of a derived metric, or `None` if the metric is not derived.
    pub(crate) fn formula(&self, measure: &str) -> Option<Formula> {
        self.derived.iter().find(|derived| derived.name == measure).map(|derived| derived.formula)
    }

    /// Returns the totals accumulated since a metric's time window opened, and the time at which it
    /// opened. Returns `None` if the window has not opened yet.
    pub(crate) fn totals_since_window_opened(
        &self,
        measure: &str,
        stats: &Stats,
    ) -> Option<(Totals, Time)> {
        let window = self.windows.for_measure(measure)?;
        let base = window.base.as_ref()?;
        let mut totals = Totals::from_stats(stats);
        totals.subtract(base);
        Some((totals, window.opens.unwrap_or(Time::ZERO)))
    }

    /// Evaluates a derived metric's formula on the totals of a time interval.
    pub(crate) fn evaluate_formula(
        &self,
        formula: Formula,
        totals: &Totals,
        interval: [Time; 2],
    ) -> Option<Quantity> {
        let [from, until] = interval;
        let is_share_of_outcomes = self.is_share_of_outcomes(formula);
        let count = |name: &str| {
            // Outcomes are counted when an operation ends, so those of an interval can belong to
            // operations that were invoked before it. The whole must include these operations.
            if is_share_of_outcomes && name == "operations" {
                return totals.called.max(totals.ok + totals.failed + totals.unknown);
            }
            let found = totals.count_by_name(name, self.declared);
            found.unwrap_or_else(|| {
                blame_protocol(|| {
                    panic!("a derived measure uses `{name}`, which is not a known counter")
                })
            })
        };
        formula.value(count, until.since(from), self.nodes)
    }

    /// Returns true if `formula` divides a built-in count of outcomes by that of operations.
    fn is_share_of_outcomes(&self, formula: Formula) -> bool {
        let (Formula::Ratio { part, whole } | Formula::Each { part, whole }) = formula else {
            return false;
        };
        let is_declared = self.declared.iter().any(|measure| [part, whole].contains(&measure.name));
        whole == "operations" && ["answered", "good", "unknown"].contains(&part) && !is_declared
    }

    /// Returns the final statistics of a run that ended at `end`, including derived metrics, phases
    /// and time series.
    pub(in crate::sim) fn finish_stats(
        &mut self,
        (stats, plan, roster): (&Stats, &Plan, &Roster),
        end: Time,
    ) -> Stats {
        let totals = Totals::from_stats(stats);
        let over_time = self.time_series.finish(end, &totals);
        let value_in_window = |measure: &DerivedMeasure| {
            let (totals, opens) = self.totals_since_window_opened(measure.name, stats)?;
            self.evaluate_formula(measure.formula, &totals, [opens, end.max(opens)])
        };
        let derived_value = |measure: &DerivedMeasure| DerivedValue {
            name: measure.name.to_string(),
            whole: self.evaluate_formula(measure.formula, &totals, [Time::ZERO, end]),
            judged: value_in_window(measure),
            asked: plan.measures.contains_key(measure.name),
        };
        let mut phases = self.phases.final_stats(end, &totals);
        for phase in &mut phases {
            let interval = [phase.from, phase.until];
            let value = |measure: &DerivedMeasure| {
                self.evaluate_formula(measure.formula, &phase.sums, interval)
            };
            phase.derived = self.derived.iter().map(value).collect();
        }
        let mut all = Stats {
            derived: self.derived.iter().map(derived_value).collect(),
            phases,
            over_time,
            ..stats.clone()
        };
        for reported in &mut all.measures {
            let window =
                self.windows.for_measure(&reported.name).filter(|window| window.by.is_some());
            reported.by = window.map(|window| window.breakdown(roster)).unwrap_or_default();
        }
        all
    }
}
