//! Pinning: each fault as it happened, so that it happens again without its trigger, role or draw.
//!
//! A pinned fault begins between the same two things that happened as it did, lasts as long and
//! strikes the same, whatever other faults are taken out of the plan.

use super::{Aim, Storm, System};
use crate::ids::{EventId, NodeId, Time};
use crate::network::{ALL_SIDES, Cut};
use crate::scenario::fault::{ClientSide, Fault, Partition, Target};
use crate::scenario::target::Word;
use crate::units::SpanRange;

/// Where in a run a fault begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Place {
    /// Between two steps of the run.
    #[default]
    Between,
    /// When the handler of this event has returned, before its effects.
    Handler(EventId),
    /// Before this step of who pulled the trigger or is named.
    BeforeStep(u64),
    /// After it, before anything else.
    AfterStep(u64),
}

impl Storm {
    /// A fault that is about to begin, as it will have happened but for its length.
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
        // Skipped faults are no part of a pinned plan, and neither are their events.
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
            // What a change of the cluster names is looked up again and again.
            Aim::Nodes(nodes) if fault.nodes.is_some() => {
                pinned.nodes = Some(named(system, nodes));
            }
            // What changes while it lasts, or cuts single links, is drawn again as it was.
            Aim::Cut { cut, .. } if cut.has_sides() => {
                let partition = fault.partition.as_ref().expect("only partitions aim at cuts");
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

    /// Replaces `it` and `$name` with node names: a pinned plan has no triggers and no bindings.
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

/// The targets of a fault that are looked up when it begins.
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

/// A cut as groups by name. Who is in none is on all sides.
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
        // The cut blocks no link. A valid partition that does the same leaves `others` empty.
        groups = vec![roster.nodes().map(|id| roster.name(id)).collect(), vec!["others".into()]];
    }
    let one_way = if cut.is_one_way() { std::mem::take(&mut groups) } else { Vec::new() };
    Partition { groups, one_way, clients: ClientSide::Both, ..Partition::default() }
}
