//! Pinning: records each fault exactly as it was injected, so that it can be replayed without
//! triggers, roles or random choices.
//!
//! A pinned fault starts between the same two events, lasts equally long and has the same targets,
//! even if other faults are removed from the plan.

use super::{Aim, Storm, System};
use crate::ids::{EventId, NodeId, Time};
use crate::network::{ALL_SIDES, Cut};
use crate::scenario::fault::{ClientSide, Fault, Partition, Target};
use crate::scenario::target::Word;
use crate::units::SpanRange;

/// The point in a run at which a fault starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Place {
    /// Between two steps of the event loop.
    #[default]
    Between,
    /// After this event's handler has returned, but before its effects are performed.
    Handler(EventId),
    /// Just before the given step of the node that fired the trigger or that the fault names.
    BeforeStep(u64),
    /// Immediately after the given step, before anything else happens.
    AfterStep(u64),
}

impl Storm {
    /// Returns the pinned form of a fault that is about to start. The caller fills in the duration.
    pub(super) fn pin(&self, system: &dyn System, number: u32, aim: &Aim) -> Fault {
        let state = &self.faults[number as usize];
        let fault = &*state.fault;
        let mut pinned = Fault {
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
            ..fault.clone()
        };
        // A pinned plan omits skipped faults, so their events must not be counted.
        let counted =
            |event: EventId| event.0 - self.skips.partition_point(|skip| *skip <= event) as u64;
        let it = || state.it.map(|it| system.roster().name(it)).or_else(|| fault.of.clone());
        match state.place {
            Place::Between => {
                pinned.at = Some(SpanRange::exactly(system.now().since(Time::ZERO)));
                pinned.past = system.tied_with().map(counted);
            }
            Place::Handler(event) => pinned.handler = Some(counted(event)),
            Place::BeforeStep(step) => (pinned.step, pinned.of) = (Some(step), it()),
            Place::AfterStep(step) => (pinned.after_step, pinned.of) = (Some(step), it()),
        }
        match aim {
            // The targets of a membership change are resolved repeatedly, so they are not pinned
            // here.
            Aim::Nodes(nodes) if fault.nodes.is_some() => {
                pinned.nodes = Some(named(system, nodes));
            }
            // A partition that changes over time or blocks individual links is not pinned: the
            // replay regenerates it from the same random stream.
            Aim::Cut { cut, .. } if cut.has_sides() => {
                let partition = fault.partition.as_ref().expect("only partition faults resolve to a cut");
                if partition.shape.is_none() || partition.phases().is_none() {
                    let period = partition.period;
                    pinned.partition = Some(Partition { period, ..groups_of(system, cut) });
                }
            }
            Aim::Nodes(_) | Aim::Cut { .. } | Aim::Links { .. } => {}
        }
        let clients = matches!(aim, Aim::Links { .. });
        for target in targets(&mut pinned) {
            self.resolve(system, state.it, clients, target);
        }
        pinned
    }

    /// Replaces `it` and `$name` with node names, because a pinned plan has no triggers or
    /// bindings.
    fn resolve(&self, system: &dyn System, it: Option<NodeId>, clients: bool, target: &mut Target) {
        let mut words = Vec::new();
        for word in target.words() {
            let nodes = match Word::parse(word, system.roster(), system.roles()) {
                Some(Word::It) => it.as_slice(),
                Some(Word::Bound(name)) => self.bound.get(name).map_or(&[][..], Vec::as_slice),
                _ => {
                    words.push(word.clone());
                    continue;
                }
            };
            let nodes = nodes.iter().filter(|id| clients || !id.is_client());
            words.extend(nodes.map(|node| system.roster().name(*node)));
        }
        if words != target.words() {
            *target = Target::Many(words);
        }
    }
}

/// Returns the target specs that are resolved when the fault starts.
fn targets(fault: &mut Fault) -> Vec<&mut Target> {
    let mut targets: Vec<&mut Target> = fault.nodes.iter_mut().collect();
    targets.extend(fault.partition.as_mut().and_then(|it| it.among.as_mut()));
    if let Some(membership) = &mut fault.membership {
        targets.extend(membership.add.iter_mut().chain(&mut membership.remove));
    }
    let ends = [
        fault.degrade.as_mut().map(|it| (&mut it.between, &mut it.from, &mut it.to)),
        fault.lag.as_mut().map(|it| (&mut it.between, &mut it.from, &mut it.to)),
        fault.clog.as_mut().map(|it| (&mut it.between, &mut it.from, &mut it.to)),
        fault.hold.as_mut().map(|it| (&mut it.between, &mut it.from, &mut it.to)),
    ];
    for (between, from, to) in ends.into_iter().flatten() {
        targets.extend(between.iter_mut().flatten().chain(from).chain(to));
    }
    targets
}

fn named(system: &dyn System, nodes: &[NodeId]) -> Target {
    let name = |node: &NodeId| system.roster().name(*node);
    match nodes {
        [node] => Target::One(name(node)),
        _ => Target::Many(nodes.iter().map(name).collect()),
    }
}

/// Converts a cut to a partition with explicitly named groups. A participant that is in no group is
/// on every side.
fn groups_of(system: &dyn System, cut: &Cut) -> Partition {
    let roster = system.roster();
    let mut groups: Vec<Vec<String>> = Vec::new();
    for id in roster.everybody() {
        let sides = cut.sides_of(roster.place(id));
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
