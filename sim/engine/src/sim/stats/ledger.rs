//! Takes snapshots of a run's counters at predetermined times: at the end of each window and phase,
//! and when a bound starts to apply. Between snapshots, counting costs a single addition.

use super::over_time::Windowed;
use super::phases::Phases;
use super::windows::{Window, Windows};
use super::{Made, Stats, Sums};
use crate::derived::{Derived, Formula, Quantity, built_in};
use crate::ids::{NodeId, Time};
use crate::misuse::blame_protocol;
use crate::plan::Plan;
use crate::protocol::{Declared, Measure};
use crate::scenario::roster::Roster;

/// Aggregates a run's statistics by time window, by phase and by bound.
#[derive(Debug)]
pub(crate) struct Ledger {
    windows: Windows,
    phases: Phases,
    windowed: Windowed,
    /// The latest snapshot. Its allocation is reused.
    sums: Sums,
    /// Time of the next snapshot.
    next: Time,
    declared: &'static [Measure],
    derived: Vec<Derived>,
    /// Number of initial cluster members.
    nodes: u32,
}

impl Ledger {
    pub(in crate::sim) fn new(
        plan: &Plan,
        roster: &Roster,
        stats: &Stats,
        &Declared { measures: declared, derived, .. }: &Declared,
    ) -> Ledger {
        let sums = Sums::of(stats);
        let own = |name: &str| derived.iter().any(|one| one.name == name);
        let rest = built_in(plan.cluster.clients > 0).filter(|built_in| {
            !own(built_in.name) && declared.iter().all(|one| one.name != built_in.name)
        });
        let mut ledger = Ledger {
            windows: Windows::new(plan),
            phases: Phases::new(plan, &sums),
            windowed: Windowed::new(plan.scenario.duration, stats, &sums),
            sums,
            next: Time::ZERO,
            declared,
            derived: derived.iter().copied().chain(rest).collect(),
            nodes: roster.founder_count(),
        };
        ledger.write_down(Time::ZERO, stats);
        ledger
    }

    /// Returns true if a snapshot must be taken before the next event runs.
    #[inline]
    pub(in crate::sim) fn is_due(&self, now: Time) -> bool {
        now >= self.next
    }

    /// Takes a snapshot, and opens or closes the windows and phases that are due.
    #[cold]
    pub(in crate::sim) fn write_down(&mut self, now: Time, stats: &Stats) {
        self.sums.write(stats);
        self.windows.open_at(now, &self.sums);
        self.phases.turn(now, &self.sums);
        self.windowed.turn(now, &self.sums);
        self.look_ahead();
    }

    fn look_ahead(&mut self) {
        let next = [self.windows.next(), self.phases.next(), self.windowed.next];
        self.next = next.into_iter().flatten().min().unwrap_or(Time::MAX);
    }

    /// Schedules the opening of the bound windows that start after `fault` ends.
    pub(in crate::sim) fn ended(&mut self, fault: &str, now: Time) {
        self.windows.ended(fault, now);
        self.look_ahead();
    }

    pub(in crate::sim) fn count(&mut self, node: Option<NodeId>, measure: &str, by: u64) {
        self.windows.count(node, measure, by);
    }

    /// Records a sample of the declared measure at `index`.
    pub(in crate::sim) fn sample(&mut self, node: Option<NodeId>, index: usize, value: u64) {
        self.windows.sample(node, self.declared[index].name, value);
        self.windowed.sample(index, value);
        if let Some(phase) = self.phases.current() {
            phase.samples[index].add(value);
        }
    }

    /// Records the latency of a successful operation.
    pub(in crate::sim) fn latency(&mut self, nanos: u64) {
        self.windows.sample(None, "latency", nanos);
        self.windowed.latency(nanos);
        if let Some(phase) = self.phases.current() {
            phase.latency.add(nanos);
        }
    }

    /// Returns the window over which a measure's bound is checked.
    pub(crate) fn window(&self, measure: &str) -> Option<&Window> {
        self.windows.of(measure)
    }

    /// Returns the formula of a derived measure, or `None` if the measure is not derived.
    pub(crate) fn formula(&self, measure: &str) -> Option<Formula> {
        self.derived.iter().find(|derived| derived.name == measure).map(|derived| derived.formula)
    }

    /// Returns the totals since a measure's window opened and the opening time, or `None` if it has
    /// not opened.
    pub(crate) fn since_open(&self, measure: &str, stats: &Stats) -> Option<(Sums, Time)> {
        let window = self.windows.of(measure)?;
        let base = window.base.as_ref()?;
        let mut sums = Sums::of(stats);
        sums.take_away(base);
        Some((sums, window.opens.unwrap_or(Time::ZERO)))
    }

    /// Evaluates a derived measure's formula on the totals of a time interval.
    pub(crate) fn value(&self, formula: Formula, sums: &Sums, part: [Time; 2]) -> Option<Quantity> {
        let [from, until] = part;
        let count = |name: &str| {
            let found = sums.named(name, self.declared);
            found.unwrap_or_else(|| {
                blame_protocol(|| panic!("a derived measure uses `{name}`, which is not a known counter"))
            })
        };
        formula.value(count, until.since(from), self.nodes)
    }

    /// Returns the final statistics of a run that ended at `end`, including derived measures,
    /// phases and time series.
    pub(in crate::sim) fn balance(
        &mut self,
        (stats, plan, roster): (&Stats, &Plan, &Roster),
        end: Time,
    ) -> Stats {
        let sums = Sums::of(stats);
        let over_time = self.windowed.finish(end, &sums);
        let judged = |measure: &Derived| {
            let (sums, opens) = self.since_open(measure.name, stats)?;
            self.value(measure.formula, &sums, [opens, end.max(opens)])
        };
        let made = |measure: &Derived| Made {
            name: measure.name.to_string(),
            whole: self.value(measure.formula, &sums, [Time::ZERO, end]),
            judged: judged(measure),
            asked: plan.measures.contains_key(measure.name),
        };
        let mut phases = self.phases.finished(end, &sums);
        for phase in &mut phases {
            let part = [phase.from, phase.until];
            let value = |measure: &Derived| self.value(measure.formula, &phase.sums, part);
            phase.derived = self.derived.iter().map(value).collect();
        }
        let mut all = Stats {
            derived: self.derived.iter().map(made).collect(),
            phases,
            over_time,
            ..stats.clone()
        };
        for reported in &mut all.measures {
            let window = self.windows.of(&reported.name).filter(|window| window.by.is_some());
            reported.by = window.map(|window| window.parts(roster)).unwrap_or_default();
        }
        all
    }
}
