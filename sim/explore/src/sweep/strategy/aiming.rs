//! Moves chaos faults from random times to the moments at which a node does something notable.
//!
//! Invariant: a plan keeps the limits of `[chaos]`. `[budget]` is checked when a fault begins. The
//! kinds without a budget affect at most a minority, so their aimed faults all have one target.

use super::intensity::is_chaos;
use super::moments::Moment;
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::budget::CHAOS_PREFIX;
use squall_engine::scenario::fault::{Fault, KindSpec, Point, Target, Trigger};
use squall_engine::stream::Stream;
use squall_engine::units::{Span, SpanRange};

/// The most faults that are aimed at one moment. Each waiting trigger slows down the run.
const AIMED_MAX: u64 = 5;
/// The selector for the node that fired a trigger.
const TRIGGER_NODE: &str = "it";

/// A chaos fault with a single target, from which aimed faults are made.
#[derive(Clone, Copy)]
pub(super) struct Template<'a> {
    pub(super) fault: &'a Fault,
    pub(super) node: &'a str,
}

/// Adds faults of one kind that begin at `moment`. They are copies of chaos faults in `plan` or
/// `spare`. Does nothing if none of those has a single target.
pub(super) fn aim(
    plan: &mut Plan,
    spare: &[Fault],
    moment: &Moment,
    roster: &Roster,
    stream: &mut Stream,
) {
    // The exact moment matters most for the faults that stop a node or its messages at once.
    let weight = |kind: &str| match kind {
        "crash" => 6,
        "partition" => 4,
        "pause" => 2,
        _ => 1,
    };
    let templates = choose_templates(plan, spare, moment, roster, weight, stream);
    let Some(&first) = templates.first() else { return };
    let (kind, has_budget) = (first.fault.kind().name(), has_budget(first.fault));
    // A budget need not protect client programs, but `[chaos]` never targets them.
    let has_client_programs = roster.nodes().any(|node| roster.is_client_program(node));
    let has_exempt_nodes = has_client_programs || !plan.budget.spared_kinds().is_empty();
    let (watched, target, count) = if has_budget && !has_exempt_nodes {
        (moment.node_kind.as_deref(), TRIGGER_NODE, moment.count)
    } else if has_exempt_nodes && moment.trigger.assertion.is_some() {
        // Trigger on the first hit on any node. An assertion may fire on a client program, and SDKs
        // report it only once per process.
        (None, first.node, 1)
    } else {
        (Some(first.node), TRIGGER_NODE, moment.count.div_ceil(2))
    };
    // `[chaos]` stops a handler only with a crash before a step, and monitors may rely on that.
    let point = moment.trigger.point;
    let can_interrupt = (first.fault.crash.is_some() || first.fault.partition.is_some())
        && !point.is_some_and(Point::is_after);
    let is_delayed = !can_interrupt || (point.is_none() && stream.below(4) != 0);

    let total = count.clamp(1, AIMED_MAX);
    let (mut aimed, mut nth) = (Vec::new(), 0);
    for Template { fault, .. } in templates.into_iter().cycle().take(total as usize) {
        nth += 1 + stream.below((2 * count / total).saturating_sub(1).max(1));
        let nodes = watched.map(|name| Target::One(name.to_string()));
        let when = Some(Trigger { nodes, nth: Some(nth), ..moment.trigger.clone() });
        let delay = is_delayed.then(|| random_delay(fault, stream));
        aimed.push(with_target(
            target,
            Fault { at: None, step: None, when, delay, ..fault.clone() },
        ));
    }
    // Faults at random times can use up the budget before the moment comes.
    if !has_budget || stream.below(2) == 0 {
        plan.faults.retain(|it| !is_chaos(it) || it.when.is_some() || it.kind().name() != kind);
    }
    for fault in aimed {
        plan.faults.push(Fault { name: unused_name(plan, kind), ..fault });
    }
}

/// Replaces the chaos by a membership change at each election, and a partition that leaves the new
/// leader with at most one peer. The operator soon gives up, so the next change follows an
/// unfinished one. Spares reach both sides, so this needs a plan whose chaos has a `bridge`.
pub(super) fn aim_membership(plan: &mut Plan, role: &str, roster: &Roster, stream: &mut Stream) {
    let chaos = || plan.faults.iter().filter(|it| is_chaos(it));
    let is_bridge = |groups: &[Vec<String>]| groups.get(1).is_some_and(|side| side.len() > 1);
    let bridge = chaos().find(|it| it.partition.iter().any(|it| is_bridge(&it.groups))).cloned();
    let changes: Vec<Fault> = chaos().filter(|it| it.membership.is_some()).cloned().collect();
    let (Some(bridge), [_, ..], []) = (bridge, &changes[..], &plan.budget.spared_kinds()[..])
    else {
        return;
    };
    plan.faults.retain(|it| !is_chaos(it));
    let spares = roster.node_names().split_off(roster.initial_member_count() as usize);
    let elected = Trigger { role: Some(role.to_string()), changed: true, ..Trigger::default() };
    let hop = plan.network.latency.upper_bound().clamp(Span::millis(1), Span::millis(20));
    // The first change may finish before its partition, which varies the size of the cluster.
    let mut delay = (stream.below(2) == 0).then_some(SpanRange::exactly(hop * 20));
    for nth in 1..=8 {
        let when = Some(Trigger { nth: Some(nth), ..elected.clone() });
        let mut change = changes[stream.below(changes.len() as u64) as usize].clone();
        change.lasts = Some(SpanRange::exactly(hop * 12));
        change.membership.iter_mut().for_each(|it| it.retry = hop);
        let near = &[TRIGGER_NODE, "random 1"].map(String::from)[..=stream.below(2) as usize];
        let groups = [near, &["others".into()]].map(|side| [side, &spares].concat());
        let mut cut = Fault { delay: delay.take(), ..bridge.clone() };
        cut.partition.iter_mut().for_each(|it| it.groups = groups.to_vec());
        cut.edit(&mut |spec| spec.until = Some(elected.clone()));
        for fault in [change, cut] {
            let name = unused_name(plan, fault.kind().name());
            plan.faults.push(Fault { name, at: None, when: when.clone(), ..fault });
        }
    }
}

/// Returns the usable faults of one random kind, in random order.
pub(super) fn choose_templates<'a>(
    plan: &'a Plan,
    spare: &'a [Fault],
    moment: &Moment,
    roster: &Roster,
    weight: fn(&str) -> u32,
    stream: &mut Stream,
) -> Vec<Template<'a>> {
    let aimed = plan.faults.iter().filter(|fault| is_chaos(fault) && fault.when.is_some());
    let aimed_kinds: Vec<&str> = aimed.map(|fault| fault.kind().name()).collect();
    let is_usable = |Template { fault, node }: &Template<'_>| {
        has_budget(fault)
            || (!aimed_kinds.contains(&fault.kind().name()) && moment.can_occur_at(node, roster))
    };
    let all = plan.faults.iter().chain(spare).filter_map(|fault| template(fault, roster));
    let mut templates: Vec<Template<'a>> = all.filter(is_usable).collect();
    let mut kinds: Vec<&str> = templates.iter().map(|it| it.fault.kind().name()).collect();
    kinds.sort();
    kinds.dedup();
    if kinds.is_empty() {
        return templates;
    }
    let kind = kinds[stream.weighted(&kinds.iter().map(|it| weight(it)).collect::<Vec<u32>>())];
    templates.retain(|it| it.fault.kind().name() == kind);
    stream.shuffle(&mut templates);
    templates
}

fn has_budget(fault: &Fault) -> bool {
    use KindSpec::{Address, Crash, Damage, Partition, Restart, Wipe};
    matches!(
        fault.spec().kind,
        Crash(_) | Restart(_) | Wipe(_) | Damage(_) | Partition(_) | Address(_)
    )
}

fn template<'a>(fault: &'a Fault, roster: &Roster) -> Option<Template<'a>> {
    let affects_node = fault.nodes.is_some() || fault.partition.is_some();
    if !is_chaos(fault) || !affects_node || fault.membership.is_some() {
        return None;
    }
    let mut selectors = fault.selectors().filter(|selector| *selector != "others");
    let node = selectors.next()?;
    let is_only_target = roster.find(node).is_some() && selectors.next().is_none();
    is_only_target.then_some(Template { fault, node })
}

/// Replaces the single target of a fault by `selector`.
pub(super) fn with_target(selector: &str, mut fault: Fault) -> Fault {
    let mut targets = vec![&mut fault.nodes];
    if let Some(partition) = &mut fault.partition {
        let names = partition.groups.iter_mut().chain(&mut partition.one_way).flatten();
        names.filter(|name| *name != "others").for_each(|name| *name = selector.to_string());
        targets.extend([&mut partition.isolate, &mut partition.among]);
    }
    for target in targets.into_iter().flatten() {
        *target = Target::One(selector.to_string());
    }
    fault
}

/// Returns a delay of up to half the fault's duration, in which each power of two is equally
/// likely. The duration is the only clue to the time scale of the protocol.
fn random_delay(fault: &Fault, stream: &mut Stream) -> SpanRange {
    let length = fault.length().map_or(Span::secs(1), |range| range.high);
    let longest = (length / (2 << stream.below(12))).max(Span::nanos(2));
    SpanRange::new(longest / 2, longest)
}

pub(super) fn unused_name(plan: &Plan, kind: &str) -> String {
    let mut names = (1..).map(|number| format!("{CHAOS_PREFIX}aimed-{kind}-{number}"));
    let is_unused = |name: &String| plan.faults.iter().all(|fault| fault.name != *name);
    names.find(is_unused).expect("a plan has finitely many faults")
}
