//! Chooses the faults for each step of a request and of its background work, and their order.

use super::caches;
use crate::data::{
    Disruption, Experiment, Fault, Place, Point, Profiling, Request, Schedule, Survey, Transport,
    hash, is_ignored_pair, is_read,
};
use crate::kinds::planning::{Planning, Surveyed};
use crate::kinds::work::{Entry, Pass, Priority, SharedResult, Work};
use serde_json::json;
use squall_config::programs::{initial_nodes_of, kind_of};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The surveys come after the first faults of distributed requests, and before all others.
const SURVEY_RANK: usize = 2;
/// Each write beyond this many is surveyed only after the earlier ones have had a fault. Otherwise
/// the surveys of a large API would use up the time.
const EARLY_WRITES: usize = 8;
/// The [`Request::values`] that give a fault with warm caches another identity than the cold one.
const WARM_VALUES: u8 = 3;

/// A fault for one place.
struct Choice {
    place: Place,
    disruption: Disruption,
    /// Whether the place's broker is killed too.
    kills_broker: bool,
    /// Whether the place is from the background survey.
    settles: bool,
    /// Orders the faults of a place. Each place gets one fault before any gets a second.
    round: usize,
}

impl Choice {
    fn new(place: &Place, disruption: Disruption, settles: bool, round: usize) -> Choice {
        Choice { place: place.clone(), disruption, kills_broker: false, settles, round }
    }

    fn pass(&self) -> Pass {
        let is_common = match self.disruption {
            Disruption::Kill
            | Disruption::Reset
            | Disruption::KillBefore
            | Disruption::ResetBefore
            | Disruption::Refuse => true,
            Disruption::Delay => self.place.transport != Transport::Other,
            Disruption::HangUp | Disruption::Pause | Disruption::PauseAndSend => false,
        };
        if is_common && self.place.can_tear { Pass::First } else { Pass::Second }
    }

    fn to_schedule(&self, repeats: bool) -> Schedule {
        Schedule::Fault(Fault {
            at: self.place.point.clone(),
            disruption: self.disruption,
            repeats,
            broker: if self.kills_broker { self.place.broker.clone() } else { None },
        })
    }
}

/// Returns the kills and resets at a request's own steps, and a kill of each node after its reply.
fn choose_for_steps(survey: &Survey) -> Vec<Choice> {
    let after_reply = |node: &String| Place {
        point: Point::Reply { node: node.clone() },
        key: hash(node),
        caller: node.clone(),
        server: node.clone(),
        transport: Transport::Other,
        is_background: false,
        can_tear: true,
        is_ack: false,
        broker: None,
    };
    let mut choices = Vec::new();
    for place in survey.places.iter().cloned().chain(survey.nodes.iter().map(after_reply)) {
        let disruptions: &[_] = match (&place.point, place.transport) {
            (Point::File { .. } | Point::Reply { .. }, _) => &[Disruption::Kill],
            (_, Transport::Other) => {
                &[Disruption::Kill, Disruption::ResetBefore, Disruption::Reset]
            }
            (_, Transport::Http | Transport::Grpc) => &[Disruption::Kill, Disruption::Reset],
        };
        for (round, &disruption) in disruptions.iter().enumerate() {
            choices.push(Choice::new(&place, disruption, false, round));
        }
    }
    choices
}

/// Returns the further faults at the calls of a background survey, those after the reply first.
fn choose_for_calls(survey: &Survey, has_replica: &dyn Fn(&Place) -> bool) -> Vec<Choice> {
    let mut choices = Vec::new();
    for (index, place) in survey.places.iter().enumerate() {
        let mut all = Vec::from_iter(place.is_background.then_some(Disruption::KillBefore));
        match place.transport {
            Transport::Http => all.push(Disruption::Refuse),
            Transport::Grpc => all.push(Disruption::ResetBefore),
            Transport::Other => {}
        }
        all.push(Disruption::Delay);
        if place.is_background {
            // A kill after any other call equals one before the next.
            let is_last = index + 1 == survey.places.len();
            all.extend((is_last || place.is_ack).then_some(Disruption::Kill));
            all.push(Disruption::Reset);
            all.extend((place.transport != Transport::Grpc).then_some(Disruption::ResetBefore));
            all.extend(has_replica(place).then_some(Disruption::Pause));
        } else {
            all.push(Disruption::HangUp);
            all.extend(has_replica(place).then_some(Disruption::PauseAndSend));
        }
        for (round, disruption) in all.into_iter().enumerate() {
            choices.push(Choice::new(place, disruption, true, round));
        }
        if place.broker.is_some() {
            let kill = Choice::new(place, Disruption::KillBefore, true, 1);
            choices.push(Choice { kills_broker: true, ..kill });
        }
    }
    choices.sort_by_key(|choice| !choice.place.is_background);
    choices
}

pub(crate) fn plan(planning: &Planning) -> Vec<Work> {
    let mut work = Vec::new();
    let writes = planning.writes.iter().filter(|name| !is_read(&planning.config, name));
    for (index, name) in writes.enumerate() {
        let rank = SURVEY_RANK + usize::from(index >= EARLY_WRITES);
        let mut valid = planning.list_valid(name);
        valid.sort_by_key(|request| !request.is_typical(&planning.config));
        work.push(plan_request(planning, Pass::First.faults(rank), valid.clone()));
        for request in &valid[1..] {
            let pass =
                if request.field(&planning.config) <= Some(0) { Pass::Second } else { Pass::Last };
            work.push(plan_request(planning, pass.faults(SURVEY_RANK), vec![request.clone()]));
        }
    }
    work
}

/// Plans the faults of the first of `requests` that succeeds alone. Surveys get `priority`.
fn plan_request(planning: &Planning, priority: Priority, mut requests: Vec<Request>) -> Work {
    let (request, pass) = (requests.remove(0), priority.pass);
    let mut surveys = planning.list_surveys(priority, std::slice::from_ref(&request));
    if pass != Pass::Last && !request.swaps && planning.roster.node_count() > 1 {
        let single =
            planning.new_experiment(vec![request.clone()], Schedule::Background, Vec::new());
        surveys.push(Entry::new(priority, Experiment { settles: true, ..single }));
    }
    Work::after(surveys, move |planning| match planning.surveyed(&request) {
        Some(surveyed) if surveyed.request.succeeds => plan_warming(planning, pass, &surveyed),
        _ if requests.is_empty() => Vec::new(),
        _ => vec![plan_request(planning, priority, requests)],
    })
}

/// Plans the survey with warm caches, and the faults. Unless the system has a third node, which may
/// be a cache, those do not wait for that survey, and a later pass repeats them if they need it.
fn plan_warming(planning: &Planning, pass: Pass, surveyed: &Surveyed<'_>) -> Vec<Work> {
    let request = surveyed.request.clone();
    let Some(survey) = caches::plan_survey(planning, &request, surveyed.survey) else {
        return plan_surveyed(planning, pass, &request, None);
    };
    if planning.roster.node_count() > 2 {
        return vec![Work::after(vec![Entry::new(pass.faults(0), survey)], move |planning| {
            plan_surveyed(planning, pass, &request, find_warm_survey(planning, &request))
        })];
    }
    let mut work = plan_surveyed(planning, pass, &request, None);
    let (later, request) = (pass.max(Pass::Second), Request { values: WARM_VALUES, ..request });
    work.push(Work::after(vec![Entry::new(later.faults(SURVEY_RANK), survey)], move |planning| {
        let warm = find_warm_survey(planning, &request);
        warm.map_or(Vec::new(), |warm| plan_surveyed(planning, later, &request, Some(warm)))
    }));
    work
}

fn find_warm_survey<'p>(planning: &'p Planning, request: &Request) -> Option<&'p Survey> {
    planning.find_survey(request, &Schedule::Warming).filter(|survey| survey.has_cache)
}

/// Returns all faults of a request, in the order in which they run. `warm` is its survey with warm
/// caches, if the faults need those.
fn choose(planning: &Planning, surveyed: &Surveyed<'_>, warm: Option<&Survey>) -> Vec<Choice> {
    let Surveyed { request, survey, .. } = surveyed;
    let Planning { config, roster, .. } = planning;
    let can_race = !is_ignored_pair(config, &request.operation, &request.operation);
    let has_replica = |place: &Place| {
        let kind = roster.find(&place.caller).map_or("", |node| kind_of(node, roster));
        initial_nodes_of(kind, roster).count() > 1
            && (place.is_background || kind == config.server_kind(&request.operation) && can_race)
    };
    let background = planning.find_survey(request, &Schedule::Background);
    let mut choices = background.map_or(Vec::new(), |calls| choose_for_calls(calls, &has_replica));
    if survey.has_effect() {
        choices.extend(choose_for_steps(warm.unwrap_or(survey)));
    }
    choices.sort_by_key(|choice| (choice.pass(), !choice.place.can_tear, choice.round));
    choices
}

fn plan_surveyed(
    planning: &Planning,
    earliest: Pass,
    request: &Request,
    warm: Option<&Survey>,
) -> Vec<Work> {
    let Some(surveyed) = &planning.surveyed(request) else { return Vec::new() };
    let (request, choices) = (&surveyed.request, choose(planning, surveyed, warm));
    let has_background = choices.iter().any(|choice| choice.place.is_background);
    let tearing = surveyed.survey.places.iter().filter(|place| place.can_tear);
    let is_distributed =
        has_background || BTreeSet::from_iter(tearing.map(|place| &place.server)).len() > 1;
    let to_base = |requests, settles| {
        // The survey of the request alone can miss the reads that a slow worker changes.
        let reads = if settles && has_background {
            planning.observers.clone()
        } else {
            planning.list_reads(&[surveyed])
        };
        let mut experiment = planning.new_comparison(requests, Schedule::Survey, reads);
        if let Some(warm) = warm {
            caches::add_warming(planning, surveyed.survey, &mut experiment);
            // A kill that empties a cache would make a read differ from references that are stale.
            experiment.warming.retain(|read| !warm.always_stale.contains(read));
        }
        // A write of the setup can show which nodes form a cluster, which a deletion cannot.
        let operations = experiment.setup.iter().chain([&request.operation]).cloned().collect();
        let new_work = has_background.then_some(Profiling { operations });
        Arc::new(Experiment { has_fault: true, settles, new_work, ..experiment })
    };
    let second = Request { client: 1, replica: 1, values: 1, ..request.clone() };
    let with_second = to_base(vec![request.clone(), second], true);
    let [immediate, settled] = [false, true].map(|settles| to_base(vec![request.clone()], settles));
    let is_idempotent = planning.config.operations[&request.operation].idempotent;
    let (mut counts, mut work) = (BTreeMap::<Pass, usize>::new(), Vec::new());
    for choice @ Choice { place, disruption, settles, .. } in &choices {
        let base = match disruption {
            Disruption::PauseAndSend => &with_second,
            _ if *settles => &settled,
            _ => &immediate,
        };
        let pass = choice.pass().max(earliest);
        let fault = hash(&json!([disruption, place.caller, place.server]).to_string());
        for repeats in [false].into_iter().chain((is_idempotent && !settles).then_some(true)) {
            // Each request gets one fault before any gets a second, and distributed ones go first.
            let count = counts.entry(pass).or_default();
            *count += 1;
            let priority = pass.faults(2 * *count - usize::from(is_distributed));
            work.push(Work::Run(Entry {
                key: Some(place.key),
                shared_result: Some(SharedResult::Crash(fault)),
                ..Entry::with_schedule(priority, choice.to_schedule(repeats), base)
            }));
        }
    }
    work
}

/// Lists the experiments that have the fault of a failed one at any other point.
pub(super) fn list_variants(
    fault: &Fault,
    failed: &Experiment,
    survey: &Survey,
) -> Vec<Experiment> {
    let mut choices =
        if failed.settles { choose_for_calls(survey, &|_| true) } else { choose_for_steps(survey) };
    // After an edit, a related fault can leave the same state.
    let family = |disruption| match disruption {
        Disruption::KillBefore => Disruption::Kill,
        Disruption::Reset if !failed.settles => Disruption::Kill,
        other => other,
    };
    choices.retain(|choice| {
        family(choice.disruption) == family(fault.disruption)
            && choice.kills_broker == fault.broker.is_some()
    });
    choices.iter().map(|choice| failed.with_schedule(choice.to_schedule(fault.repeats))).collect()
}
