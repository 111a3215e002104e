//! Chooses the outages from who calls whom, and their order.

use super::NO_PROFILE;
use crate::compare::judge::Judge;
use crate::data::{
    Discovery, Disturbance, Experiment, Identity, Outage, Profiling, Schedule, Service, Topology,
    Trial, Verdict, WorkProfile, hash,
};
use crate::kinds::planning::Planning;
use crate::kinds::work::{Entry, Pass, SharedResult, Work};
use crate::kinds::{Standalone, races};
use crate::run::script::Script;
use serde_json::json;
use squall_config::programs::kind_of;
use squall_engine::network::GROUPS_MAX;
use squall_engine::scenario::budget::BudgetCategory;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Outlasts common leases and retries, such as the 120 s for which a NATS client reconnects.
const DEFAULT_LENGTH: Span = Span::secs(150);
/// A program that gets one of these placeholders cannot follow a move.
const FIXED_ADDRESSES: [&str; 2] = ["{ip.", "{peers}"];

/// Hands the topology of the profile to the search.
pub(crate) struct DependencySurvey;

fn describe_profile(profile: &WorkProfile) -> Vec<String> {
    let probes = Vec::from_iter(profile.probes.iter().map(|probe| probe.operation()));
    let mut notes = vec![format!("outages are tried with {}", probes.join(", "))];
    for cluster in profile.topology.clusters.keys() {
        let [mut shared, mut local] = [BTreeSet::new(), BTreeSet::new()];
        let probes = profile.probes.iter();
        for probe in
            probes.filter(|probe| profile.topology.name_service(&probe.members[0].node) == cluster)
        {
            shared.extend(probe.shared_constant.as_deref());
            for (key, read) in &probe.reads {
                let reads = if read.is_shared { &mut shared } else { &mut local };
                reads.insert(key.operation.as_str());
            }
        }
        let mut note = format!(
            "`{cluster}` is a cluster: all members show a write in {}",
            Vec::from_iter(shared).join(", ")
        );
        if !local.is_empty() {
            note += &format!(", but not in {}", Vec::from_iter(local).join(", "));
        }
        notes.push(note);
    }
    notes
}

impl Standalone for DependencySurvey {
    fn run(&self, _: &mut Script<'_, '_>, _: &mut Trial) -> Result<(), String> {
        Ok(())
    }

    fn decide(
        &self,
        _: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let topology = match &trial.profile {
            Some(profile) if profile.topology.links.is_empty() => profile.topology.clone(),
            Some(profile) => {
                Topology { notes: describe_profile(profile), ..profile.topology.clone() }
            }
            None => Topology {
                notes: vec![format!("there are no outages, because {NO_PROFILE}")],
                ..Topology::default()
            },
        };
        verdict.result.discovery = Some(Discovery::Topology(topology));
        Ok(())
    }
}

pub(crate) fn plan(planning: &Planning) -> Vec<Work> {
    if !planning.has_outages() {
        return Vec::new();
    }
    let profiling = Profiling { operations: planning.selection.only.clone() };
    let survey = Entry::new(
        Pass::First.outages(0),
        Experiment::standalone(Schedule::Dependencies(profiling)),
    );
    let identity = survey.identity();
    vec![Work::after(vec![survey], move |planning| match planning.discoveries.get(&identity) {
        Some(Discovery::Topology(topology)) => plan_outages(planning, topology),
        _ => Vec::new(),
    })]
}

/// Returns true if the scenario's explicit budget allows a disturbance.
fn is_in_budget(planning: &Planning, disturbance: &Disturbance) -> bool {
    use BudgetCategory::{Cut, Down, Wiped};
    let Planning { budget, roster, .. } = planning;
    let (claims, names): (&[_], _) = match disturbance {
        Disturbance::CutAll(groups) => (&[Cut], groups[1..].concat()),
        Disturbance::CutLink([client, _]) => (&[Cut], client.nodes.clone()),
        Disturbance::Isolate { node, .. } => (&[Cut], vec![node.clone()]),
        Disturbance::Empty(service) => (&[Down, Wiped], service.nodes.clone()),
        other => (&[Down], other.list_nodes()),
    };
    let nodes = Vec::from_iter(names.iter().filter_map(|name| roster.find(name)));
    let is_exceeded = |claim: &BudgetCategory| {
        budget.limit(*claim).is_some()
            && budget.find_excess(*claim, &nodes, false, roster).is_some()
    };
    !claims.iter().any(is_exceeded)
        && !budget.spared_nodes(roster).iter().any(|node| nodes.contains(node))
}

fn to_entries(planning: &Planning, pass: Pass, disturbances: Vec<Disturbance>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for disturbance in
        disturbances.into_iter().filter(|disturbance| is_in_budget(planning, disturbance))
    {
        let outage = Outage {
            tracks_writes: matches!(
                disturbance,
                Disturbance::Isolate { .. } | Disturbance::KillMember(_) | Disturbance::KillAll(_)
            ),
            disturbance,
            length: planning.config.compare.outage.unwrap_or(DEFAULT_LENGTH),
            operations: planning.selection.only.clone(),
        };
        entries.push(Entry::new(pass.outages(1), Experiment::standalone(Schedule::Outage(outage))));
    }
    entries
}

/// Returns the cut of all links. A sidecar stays with its service, and a spared node with all.
fn cut_all(planning: &Planning, topology: &Topology) -> Option<Disturbance> {
    let Planning { budget, roster, config, .. } = planning;
    let (mut groups, spared) =
        (BTreeMap::<String, Vec<String>>::new(), budget.spared_nodes(roster));
    for name in topology.services.iter().flat_map(|service| &service.nodes) {
        let Some(node) = roster.find(name).filter(|node| !spared.contains(node)) else { continue };
        let service = config.programs[kind_of(node, roster)].sidecar_of.as_ref();
        let host = service.and_then(|kind| roster.members_of(kind)?.next()).unwrap_or(node);
        groups.entry(roster.name(host)).or_default().push(name.clone());
    }
    let mut sides = vec![Vec::new(); groups.len().min(GROUPS_MAX)];
    for (index, group) in groups.into_values().enumerate() {
        sides[index % GROUPS_MAX].extend(group);
    }
    (sides.len() > 1 && !topology.links.is_empty()).then_some(Disturbance::CutAll(sides))
}

/// Returns the outages of the members of a cluster, or of the nodes of a replicated dependency.
fn list_for_members(topology: &Topology, service: &Service) -> Vec<Disturbance> {
    let is_cluster = topology.clusters.contains_key(&service.name);
    let has_peers = topology.has_link(&service.name, &service.name);
    let stores =
        topology.services.iter().filter(|other| topology.has_link(&service.name, &other.name));
    let others = if has_peers {
        service.nodes.clone()
    } else {
        stores.flat_map(|store| store.nodes.clone()).collect()
    };
    let mut all = Vec::new();
    for (index, node) in service.nodes.iter().enumerate() {
        let from = Vec::from_iter(others.iter().filter(|other| *other != node).cloned());
        if (is_cluster || has_peers) && !from.is_empty() {
            all.push(Disturbance::Isolate { node: node.clone(), from });
        }
        if is_cluster {
            all.push(Disturbance::KillMember(node.clone()));
            all.extend((index == 0).then(|| Disturbance::KillAll(service.clone())));
        }
    }
    all
}

fn plan_outages(planning: &Planning, topology: &Topology) -> Vec<Work> {
    let mut services = Vec::from_iter(&topology.services);
    services.sort_by_key(|service| Reverse(topology.list_callers(&service.name).len()));
    let programs = json!(planning.config.programs).to_string();
    let can_move = !FIXED_ADDRESSES.iter().any(|placeholder| programs.contains(placeholder));
    let (mut first, mut later) = (Vec::new(), Vec::new());
    for &service in
        services.iter().filter(|service| !topology.list_callers(&service.name).is_empty())
    {
        first.push(Disturbance::Down(service.clone()));
        // Members that store each other's addresses cannot all move at once.
        if can_move && !topology.has_link(&service.name, &service.name) {
            later.push(Disturbance::Move(service.clone()));
        }
        if !topology.setup_stores.contains(&service.name) {
            later.push(Disturbance::Empty(service.clone()));
        }
    }
    later.sort_by_key(|disturbance| matches!(disturbance, Disturbance::Empty(_)));
    first.extend(services.iter().flat_map(|service| list_for_members(topology, service)));
    let first = to_entries(planning, Pass::First, first);
    let mut work = races::plan_across_members(planning, topology);
    // One shard has all outages, since they share their controls.
    if !planning.is_in_shard(&[]) {
        return work;
    }
    for cut in to_entries(planning, Pass::First, Vec::from_iter(cut_all(planning, topology))) {
        let (identity, topology, others) = (cut.identity(), topology.clone(), first.clone());
        work.push(Work::after(vec![cut], move |planning| {
            let Some(symptom) = find_symptom(planning, identity) else { return Vec::new() };
            vec![plan_links(topology, others, symptom)]
        }));
    }
    work.extend(first.into_iter().chain(to_entries(planning, Pass::Second, later)).map(Work::Run));
    work
}

fn find_symptom(planning: &Planning, outage: Identity) -> Option<String> {
    match planning.discoveries.get(&outage)? {
        Discovery::Outage { symptom, .. } => symptom.clone(),
        _ => None,
    }
}

/// Plans a cut of each single link, unless one of `others` has the symptom of the whole cut.
fn plan_links(topology: Topology, others: Vec<Entry>, symptom: String) -> Work {
    let identities = Vec::from_iter(others.iter().map(Entry::identity));
    Work::after(others, move |planning| {
        if identities.iter().any(|other| find_symptom(planning, *other).as_ref() == Some(&symptom))
        {
            return Vec::new();
        }
        let mut cuts = Vec::new();
        for server in &topology.services {
            let clients = topology.list_callers(&server.name).into_iter();
            cuts.extend(
                clients.map(|client| Disturbance::CutLink([client.clone(), server.clone()])),
            );
        }
        let shared_result = Some(SharedResult::Finding(hash(&symptom)));
        let entries = to_entries(planning, Pass::First, cuts).into_iter();
        entries.map(|entry| Work::Run(Entry { shared_result, ..entry })).collect()
    })
}
