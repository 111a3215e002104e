//! Chooses the faults for each step of a request and of its background work.

use super::{Disruption, Fault};
use crate::background::{DownstreamCall, Transport};
use crate::experiment::Request;
use crate::kinds::Schedule;
use crate::operations::{is_ignored_pair, is_read};
use crate::planning::{Entry, Planning, Stage, Surveyed};
use crate::survey::Survey;
use crate::{Experiment, Point};
use squall_config::programs::{initial_nodes_of, kind_of};

/// Returns the experiment with a fault, whose reads wait for the programs to recover.
fn with_fault(single: &Experiment, fault: Fault) -> Experiment {
    let (schedule, reads_late) = (Schedule::Fault(fault), single.is_revised());
    Experiment { schedule, reconnects: true, reads_late, ..single.clone() }
}

/// Returns the faults after the reply, then those between two commits, and then the others.
fn list_kills_and_resets(survey: &Survey, repeats: bool) -> Vec<Fault> {
    let replies = survey.nodes.iter().map(|node| Point::Reply { node: node.clone() });
    let commits = survey.list_early_commits();
    let others = survey.points.iter().filter(|point| !commits.contains(point));
    let mut faults = Vec::new();
    for at in replies.chain(commits.iter().chain(others).cloned()) {
        let reset = matches!(at, Point::Call(_)).then_some(Disruption::Reset);
        for disruption in reset.into_iter().chain([Disruption::Kill]) {
            faults.push(Fault { at: at.clone(), disruption, repeats });
        }
    }
    faults
}

/// Lists the kills and resets of a request that has been sent alone.
pub(super) fn list_for_points(planning: &Planning<'_>, surveyed: &Surveyed) -> Vec<Entry> {
    let (Surveyed { request, survey, .. }, mut entries) = (surveyed, Vec::new());
    if !survey.has_effect() || is_read(&planning.config, &request.operation) {
        return entries;
    }
    let reads = planning.list_reads(&[surveyed]);
    let single = planning.new_experiment(vec![request.clone()], Schedule::Survey, reads);
    let is_idempotent = planning.config.operations[&request.operation].idempotent;
    let commits = survey.list_early_commits();
    for repeats in [false].into_iter().chain(is_idempotent.then_some(true)) {
        for (rank, fault) in list_kills_and_resets(survey, repeats).into_iter().enumerate() {
            let is_between_commits =
                fault.disruption == Disruption::Kill && commits.contains(&fault.at);
            let is_early = (rank <= survey.nodes.len() || is_between_commits)
                && request.field(&planning.config) <= Some(0);
            let stage = if is_early { Stage::FirstFaults } else { Stage::MoreFaults };
            let rank = if is_between_commits { 0 } else { rank };
            entries.push(Entry::new(stage, rank, with_fault(&single, fault)));
        }
    }
    entries
}

/// Returns the faults of one call, the most promising first. A request's own calls already have
/// kills and resets.
fn list_disruptions(call: &DownstreamCall, is_last: bool, has_replica: bool) -> Vec<Disruption> {
    let mut all = match call.transport {
        Transport::Http => vec![Disruption::Refuse, Disruption::Delay],
        Transport::Grpc => vec![Disruption::ResetBefore, Disruption::Delay],
        Transport::Other => Vec::new(),
    };
    if call.is_background {
        all.extend([Disruption::KillBefore, Disruption::Reset]);
    }
    all.extend((call.transport == Transport::Other).then_some(Disruption::Delay));
    if call.is_background {
        all.extend((call.transport != Transport::Grpc).then_some(Disruption::ResetBefore));
        // A kill after any other call equals one before the next.
        all.extend(is_last.then_some(Disruption::Kill));
        all.extend(has_replica.then_some(Disruption::Pause));
    } else {
        all.push(Disruption::HangUp);
        all.extend(has_replica.then_some(Disruption::PauseAndSend));
    }
    all
}

/// Lists the faults at the calls that the background survey of `single` has found.
pub(crate) fn list_for_calls(
    planning: &Planning<'_>,
    single: &Experiment,
    survey: &Survey,
) -> Vec<Entry> {
    let (request, roster) = (&single.requests[0], &planning.roster);
    let server = planning.config.server_kind(&request.operation);
    let can_race = !is_ignored_pair(&planning.config, &request.operation, &request.operation);
    // The survey of the request alone can miss the reads that a slow worker changes.
    let reads = if survey.calls.iter().any(|call| call.is_background) {
        planning.list_all_reads()
    } else {
        let alone = planning.surveyed.iter().filter(|surveyed| surveyed.request == *request);
        planning.list_reads(&Vec::from_iter(alone))
    };
    let single = planning.new_experiment(vec![request.clone()], Schedule::Background, reads);
    let (single, mut entries) = (Experiment { settles: true, ..single }, Vec::new());
    for (distance, call) in survey.calls.iter().rev().enumerate() {
        let kind = roster.find(&call.caller).map_or("", |node| kind_of(node, roster));
        let has_replica = initial_nodes_of(kind, roster).count() > 1
            && (call.is_background || kind == server && can_race);
        let stage = match (call.is_background, call.transport) {
            (true, _) | (_, Transport::Http | Transport::Grpc) => Stage::DependencyFaults,
            (false, Transport::Other) => Stage::MoreDependencyFaults,
        };
        let disruptions = list_disruptions(call, distance == 0, has_replica);
        for (index, disruption) in disruptions.into_iter().enumerate() {
            let fault = Fault { at: call.point.clone(), disruption, repeats: false };
            let mut experiment = with_fault(&single, fault);
            if disruption == Disruption::PauseAndSend {
                let second = Request { client: 1, replica: 1, values: 1, ..request.clone() };
                experiment.requests.push(second);
            }
            let rank = if call.transport == Transport::Other { distance + index } else { index };
            entries.push(Entry::new(stage, rank, experiment));
        }
    }
    entries
}

/// Lists the experiments that have the fault of a failed one at any other point.
pub(super) fn list_variants(own: &Fault, failed: &Experiment, survey: &Survey) -> Vec<Experiment> {
    let faults = if failed.settles {
        let is_own =
            |call: &&DownstreamCall| list_disruptions(call, true, true).contains(&own.disruption);
        let calls = survey.calls.iter().filter(is_own);
        calls.map(|call| Fault { at: call.point.clone(), ..own.clone() }).collect()
    } else {
        list_kills_and_resets(survey, own.repeats)
    };
    faults.into_iter().map(|fault| failed.with_schedule(Schedule::Fault(fault))).collect()
}
