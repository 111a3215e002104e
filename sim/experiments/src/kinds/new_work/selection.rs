//! Chooses the few operations that rounds send, the reads that show them, and their members.

use super::sending::{Attempt, Views};
use super::topology::list_candidates;
use crate::compare::facts::list_literals;
use crate::data::{
    Content, Expectation, Facts, Group, Member, Probe, ReadKey, Request, Step, is_ignored_pair,
    is_read, is_write, list_targets, list_usable,
};
use crate::run::script::Script;
use crate::run::system::Watch;
use crate::run::watching::follow_time;
use squall_config::programs::Config;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Further probes must use a link, or cause a background call, that the others do not.
const PROBES_MIN: usize = 4;
const PROBES_MAX: usize = 10;
const READS_MAX: usize = 3;

/// A link between two nodes, with the shape of a call if that follows the reply.
type Use = (String, String, Option<String>);

fn list_uses(steps: &[Step]) -> BTreeSet<Use> {
    let to_use = |step: &Step| {
        let shape = step.call.as_ref().map(|call| call.shape()).unwrap_or_default();
        (step.caller.clone(), step.node.clone(), step.is_background.then_some(shape))
    };
    let is_work = |step: &&Step| step.call.as_ref().is_none_or(|call| !call.is_upkeep());
    steps.iter().filter(is_work).map(to_use).collect()
}

/// Returns the operations that may be probes: the writes, with those of one resource together.
fn list_operations<'c>(config: &'c Config, selected: &[String]) -> Vec<&'c String> {
    let mut names = Vec::from_iter(list_usable(config));
    names.retain(|name| {
        let operation = &config.operations[*name];
        let deletes_all = operation.line().starts_with("DELETE ") && operation.args.is_empty();
        (selected.is_empty() || selected.contains(name))
            && !deletes_all
            && !is_ignored_pair(config, name, name)
    });
    names.sort_by_key(|name| {
        let creator = list_targets(config, name).first().copied().unwrap_or(name);
        let is_read_back = config.operations[creator].read_back.is_some();
        (!is_write(config, name), !is_read_back, creator, creator != *name)
    });
    names
}

/// Sends each operation once, and returns those that together use every link.
pub(super) fn choose_groups(
    script: &mut Script<'_, '_>,
    selected: &[String],
    idle: &[Step],
) -> Vec<Group> {
    let (config, mut working) = (script.caller.config, Vec::new());
    for name in list_operations(config, selected) {
        let group = Group::new(config, vec![Request::typical(config, name)]);
        let Ok(calls) = script.prepare_group(&group) else { continue };
        script.caller.system.watch(Watch { follows: true, ..Watch::default() });
        let has_succeeded = script.caller.send(&calls[0]).is_success();
        if is_write(config, name) {
            script.caller.wait(script.wait);
        }
        let uses = list_uses(&script.caller.system.take_steps());
        working.extend(has_succeeded.then_some((group, uses)));
    }
    let (mut chosen, mut covered) = (Vec::new(), list_uses(idle));
    while chosen.len() < PROBES_MAX {
        let gains = working.iter().map(|(_, uses)| uses.difference(&covered).count()).enumerate();
        let Some((index, gain)) = gains.min_by_key(|(_, gain)| Reverse(*gain)) else { break };
        if gain == 0 && chosen.len() >= PROBES_MIN {
            break;
        }
        let (group, uses) = working.remove(index);
        covered.extend(uses);
        // The probe of a write already sends the reads of its resource.
        if gain > 0 || group.setup.is_empty() || is_write(config, &group.requests[0].operation) {
            chosen.push(group);
        }
    }
    chosen
}

/// Returns a probe with every read, and with every node that may serve its operation.
fn draft_probe(script: &Script<'_, '_>, group: Group) -> Probe {
    let (config, operation) = (script.caller.config, &group.requests[0].operation);
    let mut reads = BTreeMap::new();
    if is_write(config, operation) {
        for name in
            list_usable(config).filter(|name| is_read(config, name) && !is_write(config, name))
        {
            for resource in (0..=group.setup.len()).map(Some).chain([None]) {
                reads.insert(ReadKey { operation: name.clone(), resource }, Expectation::default());
            }
        }
    }
    let members = list_candidates(script.caller, operation);
    Probe { group, members, acceptance: Default::default(), reads, shared_constant: None }
}

/// Counts the contents of `facts` that `earlier` lacks.
fn count_new(facts: &Facts, earlier: &Facts) -> usize {
    let has_changed =
        |field: &&String| list_literals(facts.get(*field)) != list_literals(earlier.get(*field));
    facts.keys().filter(has_changed).count()
}

/// Keeps the reads that show most of a write. Their `earlier` has all facts from before it.
fn choose_reads(
    config: &Config,
    probe: &Probe,
    before: &Views,
    after: &Views,
) -> BTreeMap<ReadKey, Expectation> {
    let mut changed = Vec::new();
    for (key, views) in after.iter().filter(|(_, views)| !views[&0].has_failed()) {
        let earlier = before.get(key).map(|views| views[&0].facts.clone()).unwrap_or_default();
        let is_read_back =
            config.operations[probe.operation()].read_back.as_ref() == Some(&key.operation);
        let count = count_new(&views[&0].facts, &earlier);
        if count > 0 {
            let rank = (!is_read_back, key.resource.is_none(), Reverse(count));
            changed.push((rank, key.clone(), Expectation { earlier, ..Expectation::default() }));
        }
    }
    changed.sort_by_key(|(rank, ..)| *rank);
    changed.into_iter().take(READS_MAX).map(|(_, key, read)| (key, read)).collect()
}

/// Returns true if another node shows the resource as its writer does. A status or an empty value
/// shows nothing, and neither does a field that the write has left unchanged.
fn shows_write(operation: &str, earlier: &Facts, written: &Facts, other: &Facts) -> bool {
    let is_echo = |content: &Content| matches!(content, Content::Echo(_));
    let mut changed = Vec::from_iter(written.iter().filter(|(field, contents)| {
        contents.contains(&Content::Something)
            && list_literals(Some(contents)) != list_literals(earlier.get(*field))
    }));
    if changed.iter().any(|(_, contents)| contents.iter().any(is_echo)) {
        changed.retain(|(_, contents)| contents.iter().any(is_echo));
    }
    written.get(operation) == other.get(operation)
        && changed.iter().any(|(field, contents)| other.get(*field) == Some(contents))
}

/// Sends one write of each probe to its first member, and returns the reads before and after it.
fn try_writes(script: &mut Script<'_, '_>, probes: &[Probe]) -> Vec<(Views, Views)> {
    let (mut before, mut attempts) = (Vec::new(), Vec::<Attempt<'_>>::new());
    for probe in probes {
        let writes = script.prepare_writes(probe, 0, 1);
        let unsent = script.list_reads(&writes[0]);
        before.extend(script.read_writes(&[&unsent]));
        attempts.extend(script.send_writes(writes));
    }
    script.caller.wait(follow_time(script.caller.config));
    before.into_iter().zip(script.read_writes(&Vec::from_iter(&attempts))).collect()
}

/// Finds the reads that other nodes serve too. Nodes of another kind need one to be members.
fn find_members(script: &mut Script<'_, '_>, probes: &mut [Probe]) {
    let config = script.caller.config;
    for probe in probes.iter_mut() {
        for (key, read) in &mut probe.reads {
            read.is_shared = config.server_kind(&key.operation) == probe.members[0].serves;
        }
    }
    // Each read, with the members that have shown a write through it.
    let mut showing = BTreeMap::<String, BTreeSet<Member>>::new();
    for (probe, (before, after)) in probes.iter().zip(try_writes(script, probes)) {
        for (key, views) in &after {
            let Some(written) =
                views.get(&0).filter(|view| view.reply.is_success() && view.reply.status < 300)
            else {
                continue;
            };
            let earlier = before.get(key).and_then(|views| Some(views.get(&0)?.facts.clone()));
            let earlier = earlier.unwrap_or_default();
            for (member, view) in views.iter().skip(1) {
                if shows_write(&key.operation, &earlier, &written.facts, &view.facts) {
                    showing
                        .entry(key.operation.clone())
                        .or_default()
                        .insert(probe.members[*member].clone());
                }
            }
        }
    }
    for Probe { members, reads, .. } in probes {
        members.retain(|member| {
            member.kind == member.serves || showing.values().any(|all| all.contains(member))
        });
        for (key, read) in reads {
            let showing = showing.get(&key.operation);
            read.is_shared &= members.len() > 1
                && members[1..]
                    .iter()
                    .all(|member| showing.is_some_and(|all| all.contains(member)));
        }
    }
}

/// Turns groups into probes, whose expectations are still to be learned.
pub(super) fn list_probes(script: &mut Script<'_, '_>, groups: Vec<Group>) -> Vec<Probe> {
    let mut probes = Vec::from_iter(groups.into_iter().map(|group| draft_probe(script, group)));
    probes.retain(|probe| !probe.members.is_empty());
    let results = try_writes(script, &probes);
    for (probe, (before, after)) in probes.iter_mut().zip(results) {
        probe.reads = choose_reads(script.caller.config, probe, &before, &after);
    }
    if probes.iter().any(|probe| probe.members.len() > 1) {
        find_members(script, &mut probes);
    }
    probes
}
