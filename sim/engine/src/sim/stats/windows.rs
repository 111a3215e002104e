//! The time windows over which metric bounds are checked. A window opens either at the start of the
//! run, or after a given delay from the end of a phase or fault.
//!
//! Invariant: a window records nothing until it opens.

use super::Totals;
use crate::base::ids::{NodeId, Time};
use crate::base::measure::Distribution;
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::plan::Plan;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Bounds, GroupBy};
use serde::{Deserialize, Serialize};

/// The count and samples reported by one node, or by all nodes of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The total count.
    pub count: u64,
    /// The distribution of the samples.
    pub samples: Distribution,
}

/// The interval of a run over which one metric's bound is checked.
#[derive(Clone, Debug)]
pub(crate) struct BoundWindow {
    measure: String,
    /// The phase or fault whose end opens the window, and the delay before it opens. If `None`, the
    /// window is open from the start.
    after: Option<(String, Span)>,
    pub(crate) opens: Option<Time>,
    /// The totals at the time the window opened, or `None` if it has not opened yet.
    pub(super) base: Option<Totals>,
    pub(crate) samples: Distribution,
    pub(crate) by: Option<GroupBy>,
    nodes: VecMap<NodeId, Tally>,
}

/// One window for each metric listed in the plan, sorted by metric name.
#[derive(Clone, Debug, Default)]
pub(crate) struct BoundWindows(Vec<BoundWindow>);

impl BoundWindows {
    pub(super) fn new(plan: &Plan) -> BoundWindows {
        let phase_end = |name: &str| {
            let phase = plan.workload.phases.iter().find(|phase| phase.name == name)?;
            Some(Time::ZERO + phase.at + phase.lasts)
        };
        let window = |(measure, bounds): (&String, &Bounds)| {
            let within = bounds.within.unwrap_or_default();
            let opens = match &bounds.after {
                None => Some(Time::ZERO),
                Some(name) => phase_end(name).map(|end| end + within),
            };
            BoundWindow {
                measure: measure.clone(),
                after: bounds.after.clone().map(|name| (name, within)),
                opens,
                base: None,
                samples: Distribution::default(),
                by: bounds.by,
                nodes: VecMap::new(),
            }
        };
        BoundWindows(plan.measures.iter().map(window).collect())
    }

    /// Sets the opening time of the windows that start after `fault` ends.
    pub(super) fn on_fault_ended(&mut self, fault: &str, now: Time) {
        for window in &mut self.0 {
            if let Some((_, within)) = window.after.as_ref().filter(|(name, _)| name == fault) {
                window.opens = Some(now + *within);
            }
        }
    }

    /// Returns the earliest known opening time of the windows that are not open yet.
    pub(super) fn next_opening(&self) -> Option<Time> {
        self.0.iter().filter(|window| window.base.is_none()).filter_map(|window| window.opens).min()
    }

    /// Opens every window that is due by `now`.
    pub(super) fn open_due_windows(&mut self, now: Time, totals: &Totals) {
        for window in &mut self.0 {
            if window.base.is_none() && window.opens.is_some_and(|opens| opens <= now) {
                window.base = Some(totals.clone());
            }
        }
    }

    pub(super) fn record_count(&mut self, node: Option<NodeId>, measure: &str, by: u64) {
        let Some(node) = node else { return };
        let has_breakdown = |window: &&mut BoundWindow| window.by.is_some();
        self.open_windows_mut(measure)
            .filter(has_breakdown)
            .for_each(|window| window.node_tally_mut(node).count += by);
    }

    pub(super) fn record_sample(&mut self, node: Option<NodeId>, measure: &str, value: u64) {
        for window in self.open_windows_mut(measure) {
            window.samples.add(value);
            if let Some(node) = node.filter(|_| window.by.is_some()) {
                window.node_tally_mut(node).samples.add(value);
            }
        }
    }

    fn open_windows_mut(&mut self, measure: &str) -> impl Iterator<Item = &mut BoundWindow> {
        let is_open =
            move |window: &&mut BoundWindow| window.measure == measure && window.base.is_some();
        self.0.iter_mut().filter(is_open)
    }

    /// Returns the window over which a metric's bound is checked.
    pub(crate) fn for_measure(&self, measure: &str) -> Option<&BoundWindow> {
        self.0.iter().find(|window| window.measure == measure)
    }
}

impl BoundWindow {
    fn node_tally_mut(&mut self, node: NodeId) -> &mut Tally {
        self.nodes.entry(node).or_default()
    }

    /// Returns the tallies per node or per node kind. Includes every node of a kind if any node of
    /// that kind reported a value.
    pub(crate) fn breakdown(&self, roster: &Roster) -> Vec<(String, Tally)> {
        let kinds: Vec<Option<usize>> = self.nodes.keys().map(|id| roster.kind_of(*id)).collect();
        let nodes = roster.nodes().filter(|id| kinds.contains(&roster.kind_of(*id)));
        let mut breakdown: Vec<(String, Tally)> = Vec::new();
        for id in nodes {
            let tally = self.nodes.get(&id).cloned().unwrap_or_default();
            let name = part_name(self.by, roster, id);
            match breakdown.last_mut().filter(|(last, _)| *last == name) {
                Some((_, sum)) => {
                    sum.count += tally.count;
                    sum.samples.merge(&tally.samples);
                }
                None => breakdown.push((name, tally)),
            }
        }
        breakdown
    }
}

/// Returns the name of the group in which a node's counts and samples are checked.
pub(super) fn part_name(by: Option<GroupBy>, roster: &Roster, id: NodeId) -> String {
    let kind = roster.kind_of(id).and_then(|kind| roster.kinds().nth(kind));
    match (by, kind) {
        (Some(GroupBy::Kind), Some(kind)) => kind.to_string(),
        (Some(GroupBy::Kind), None) => "nodes".to_string(),
        (Some(GroupBy::Node) | None, _) => roster.name(id),
    }
}
