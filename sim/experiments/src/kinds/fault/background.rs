//! Follows a request into the calls that workers make after its reply.

use crate::compare::differences::Difference;
use crate::compare::judge::Judge;
use crate::compare::polls::list_idle_shapes;
use crate::data::{Call, CallCounts, Discovery, Reason, Survey, Trial, Verdict, list_accesses};
use crate::kinds::Standalone;
use crate::run::script::{Script, ScriptCaller};
use crate::run::system::Watch;
use crate::run::watching::Performance;
use squall_config::programs::kind_of;
use squall_engine::scenario::{Roster, Waiver};
use squall_engine::subject::PlanError;
use std::collections::BTreeMap;

pub(crate) struct BackgroundSurvey;

impl Standalone for BackgroundSurvey {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let follow = |caller: &mut ScriptCaller<'_>, calls: &[Call]| {
            caller.send_until(&calls[0], Watch { follows: true, ..Watch::default() });
            let replies = vec![caller.finish(calls[0].client)];
            Performance { replies, reached: None, steps: caller.system.take_steps() }
        };
        script.send_requests(&follow, trial)
    }

    fn decide(
        &self,
        _: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let mut places = Survey::of_steps(&trial.steps).places;
        // Polls change the index of a call.
        for access in list_accesses(&trial.steps) {
            if let Some(place) = places.iter_mut().find(|place| place.point == access.point) {
                place.point = access.stable_point().clone();
            }
        }
        if places.iter().any(|place| place.is_background) {
            let note = format!(
                "`{}` has background steps, which get faults",
                verdict.comparison.operations
            );
            verdict.comparison.notes.push(note);
        }
        let survey = Survey { class: trial.replies[&0].class, places, ..Survey::default() };
        verdict.result.discovery = Some(Discovery::Survey(survey));
        Ok(())
    }
}

/// Adds up the accepted calls of all replicas, by route and by the kind of their server.
fn sum_by_service(judge: &Judge<'_>, calls: &CallCounts) -> BTreeMap<(String, String), usize> {
    let (roster, mut sums) = (Roster::new(&judge.plan.cluster, &[]), BTreeMap::new());
    for (route, servers) in calls {
        for (server, count) in servers {
            let kind = roster.find(server).map_or(server.as_str(), |node| kind_of(node, &roster));
            *sums.entry((route.clone(), kind.to_string())).or_default() += count;
        }
    }
    sums
}

/// Warns if another service has accepted fewer calls on a route than in the reference. `context`
/// completes the sentence.
pub(crate) fn compare_calls(
    judge: &Judge<'_>,
    trial: &Trial,
    reference: &Trial,
    context: &dyn Fn(String) -> String,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let accepted = sum_by_service(judge, &trial.calls);
    for (key @ (route, server), expected) in &sum_by_service(judge, &reference.calls) {
        let actual = accepted.get(key).copied().unwrap_or_default();
        if actual == *expected || list_idle_shapes(judge)?.is_none_or(|idle| idle.contains(route)) {
            continue;
        }
        if actual > *expected {
            verdict
                .comparison
                .notes
                .push(format!("`{server}` can get `{route}` again after a fault"));
            continue;
        }
        let sentence = context(format!(
            "`{server}` has accepted `{route}` {actual} times, against {expected} without the fault"
        ));
        let reason = Reason::Warning(Waiver::MissingCalls);
        let difference = Difference::new(route, actual.to_string(), expected.to_string());
        verdict.fail_without_field(reason, sentence, difference, "without the fault");
        break;
    }
    Ok(())
}
