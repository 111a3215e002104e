//! Pinning: records each fault exactly as it was injected, so that it can be replayed without
//! triggers, roles or random choices.
//!
//! A pinned fault keeps its duration and targets, and starts between the same two events. This
//! holds even if other faults are removed from the plan. It also keeps its `until`, because a
//! duration cannot place its end among the events that have the same time.

use super::{ResolvedTargets, Storm, System};
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::units::SpanRange;
use crate::config::scenario::fault::{
    ClientSide, Clog, Degrade, FaultSpec, Hold, KindSpec, Lag, Partition, Target,
};
use crate::config::scenario::target::Selector;
use crate::env::network::{ALL_SIDES, Cut};

/// The point in a run at which a fault starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum StartPoint {
    /// Between two steps of the event loop.
    #[default]
    Between,
    /// After this event's handler has returned, but before its effects are performed.
    Handler(EventId),
    /// Just before the given step of a node. That node either fired the trigger or is named in the
    /// fault.
    BeforeStep(u64),
    /// Immediately after the given step, before anything else happens.
    AfterStep(u64),
}

impl Storm {
    /// Returns the pinned form of a fault that is about to start. The caller fills in the duration.
    pub(super) fn pin_fault(
        &self,
        system: &dyn System,
        index: u32,
        resolved: &ResolvedTargets,
    ) -> FaultSpec {
        let state = &self.faults[index as usize];
        let fault = &*state.fault;
        let mut pinned = without_start(fault);
        // A pinned plan omits skipped faults, so their events must not be counted.
        let without_skips =
            |event: EventId| event.0 - self.skips.partition_point(|skip| *skip <= event) as u64;
        let trigger_name = state.trigger_node.map(|node| system.roster().name(node));
        let step_node = || trigger_name.or_else(|| fault.of.clone());
        match state.start_point {
            StartPoint::Between => {
                pinned.at = Some(SpanRange::exactly(system.now().since(Time::ZERO)));
                pinned.after_step = Some(system.silent_steps()).filter(|steps| *steps > 0);
                let silent_since = pinned.after_step.map(|_| system.last_event());
                pinned.past = system.tied_with().or(silent_since).map(without_skips);
            }
            StartPoint::Handler(event) => pinned.handler = Some(without_skips(event)),
            StartPoint::BeforeStep(step) => (pinned.step, pinned.of) = (Some(step), step_node()),
            StartPoint::AfterStep(step) => {
                (pinned.after_step, pinned.of) = (Some(step), step_node())
            }
        }
        match resolved {
            // The targets of a membership change are resolved repeatedly, so they are not pinned
            // here.
            ResolvedTargets::Nodes(nodes) if fault.nodes.is_some() => {
                pinned.nodes = Some(target_from_nodes(system, nodes));
            }
            // A partition that changes over time or blocks individual links is not pinned: the
            // replay regenerates it from the same random stream.
            ResolvedTargets::Cut { cut, .. } if cut.has_sides() => {
                let KindSpec::Partition(partition) = &fault.kind else {
                    unreachable!("only partition faults resolve to a cut")
                };
                if partition.shape.is_none() || partition.phase_duration().is_none() {
                    let period = partition.period;
                    pinned.kind = KindSpec::Partition(Partition {
                        period,
                        ..partition_from_cut(system, cut)
                    });
                }
            }
            ResolvedTargets::Nodes(_)
            | ResolvedTargets::Cut { .. }
            | ResolvedTargets::Links { .. } => {}
        }
        let clients = matches!(resolved, ResolvedTargets::Links { .. });
        for target in target_specs_mut(&mut pinned) {
            self.substitute_bindings(system, state.trigger_node, clients, target);
        }
        pinned
    }

    /// Replaces `it` and `$name` with node names, because a pinned plan has no triggers or
    /// bindings.
    fn substitute_bindings(
        &self,
        system: &dyn System,
        trigger_node: Option<NodeId>,
        clients: bool,
        target: &mut Target,
    ) {
        let mut selectors = Vec::new();
        for selector in target.selectors() {
            let nodes = match Selector::parse(selector, system.roster(), system.roles()) {
                Some(Selector::It) => trigger_node.as_slice(),
                Some(Selector::Bound(name)) => self.bound.get(name).map_or(&[][..], Vec::as_slice),
                _ => {
                    selectors.push(selector.clone());
                    continue;
                }
            };
            let nodes = nodes.iter().filter(|id| clients || !id.is_client());
            selectors.extend(nodes.map(|node| system.roster().name(*node)));
        }
        if selectors != target.selectors() {
            *target = Target::Many(selectors);
        }
    }
}

/// Returns a copy of the fault without its start conditions and without `bind`.
fn without_start(fault: &FaultSpec) -> FaultSpec {
    FaultSpec {
        at: None,
        past: None,
        step: None,
        after_step: None,
        of: None,
        handler: None,
        when: None,
        after: None,
        delay: None,
        within: None,
        bind: None,
        before_sync: None,
        at_site: None,
        ..fault.clone()
    }
}

/// Returns the target specs that are resolved when the fault starts.
fn target_specs_mut(fault: &mut FaultSpec) -> Vec<&mut Target> {
    let mut targets: Vec<&mut Target> = fault.nodes.iter_mut().collect();
    match &mut fault.kind {
        KindSpec::Partition(partition) => targets.extend(&mut partition.among),
        KindSpec::Membership(change) => {
            targets.extend(change.add.iter_mut().chain(&mut change.remove))
        }
        KindSpec::Degrade(Degrade { between, from, to, .. })
        | KindSpec::Lag(Lag { between, from, to, .. })
        | KindSpec::Clog(Clog { between, from, to })
        | KindSpec::Hold(Hold { between, from, to }) => {
            targets.extend(between.iter_mut().flatten().chain(from).chain(to));
        }
        _ => {}
    }
    targets
}

fn target_from_nodes(system: &dyn System, nodes: &[NodeId]) -> Target {
    let name = |node: &NodeId| system.roster().name(*node);
    match nodes {
        [node] => Target::One(name(node)),
        _ => Target::Many(nodes.iter().map(name).collect()),
    }
}

/// Converts a cut to a partition with explicitly named groups. A participant that is in no group is
/// on every side.
fn partition_from_cut(system: &dyn System, cut: &Cut) -> Partition {
    let roster = system.roster();
    let mut groups: Vec<Vec<String>> = Vec::new();
    for id in roster.participants() {
        let sides = cut.side_mask(roster.participant_index(id));
        if sides == ALL_SIDES {
            continue;
        }
        for side in (0..u32::BITS).filter(|side| sides >> side & 1 == 1) {
            groups.resize(groups.len().max(side as usize + 1), Vec::new());
            groups[side as usize].push(roster.name(id));
        }
    }
    let mut distinct: Vec<Vec<String>> = Vec::new();
    for group in groups {
        if !group.is_empty() && !distinct.contains(&group) {
            distinct.push(group);
        }
    }
    let mut groups = distinct;
    if groups.len() < 2 {
        // The cut blocks no link. Express this as a valid partition whose `others` group is empty.
        groups = vec![roster.nodes().map(|id| roster.name(id)).collect(), vec!["others".into()]];
    }
    let one_way = if cut.is_one_way() { std::mem::take(&mut groups) } else { Vec::new() };
    Partition { groups, one_way, clients: ClientSide::Both, ..Partition::default() }
}
