//! Lists the requests of a rollout by phase and result, and applies `checks.rollout_failures`.

use super::blame::{self, Examiner, Group};
use super::controls::{Controls, Runner};
use super::steps::Phase;
use super::traffic::{ClientRequest, RouteKey, Traffic};
use crate::assertions::{LateFailure, warning};
use squall::annex::Comparisons;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::Waiver;
use squall::engine::subject::PlanError;
use squall::prelude::*;
use squall::sorted::VecMap;

const NEW_REQUESTS: &str = "answered by the new version, in any phase";
const SERVED: &str = "served";
const EXCUSED: &str = "fails without a rollout too";
const REJECTED: &str = "4xx from the new version";

impl Traffic {
    /// Reports the failures that the controls do not show, and adds the routes to `comparisons`.
    pub(crate) fn judge(
        &self,
        plan: &Plan,
        outcome: &mut Outcome,
        comparisons: &mut Comparisons,
        runner: Runner<'_>,
    ) -> Result<(), PlanError> {
        if !self.has_begun {
            return Ok(());
        }
        let limit = plan.checks.rollout_failures().filter(|_| outcome.ending == Ending::Passed);
        let groups = self.find_groups(&Controls::new(plan, outcome, runner), limit)?;
        self.store_counts(&groups, outcome);
        self.list_comparisons(&groups, comparisons);
        if outcome.ending != Ending::Passed {
            return Ok(());
        }
        let mut counted = self.routes.values().flat_map(|series| &series.requests);
        if let Some(limit) = limit
            && count_blamed(&groups) > limit
        {
            report(&groups, limit, outcome, comparisons);
        } else if self.is_unfinished {
            let reason =
                "the calm began before the rollout had finished; raise `scenario.duration`";
            outcome.ending = Ending::Undecided(reason.to_string());
        } else if self.new_requests == Some(0) {
            let sentence = "the new version has answered no request".to_string();
            outcome.oversights.push(warning(Waiver::UnreachedServices.name(), sentence));
        } else if limit.is_some() && !counted.any(is_served) {
            let sentence =
                "`checks.rollout_failures` saw no request succeed; add `--request` or `--api`";
            outcome.oversights.push(warning(Waiver::NoSuccessfulRequests.name(), sentence.into()));
        }
        Ok(())
    }

    /// Returns the failed requests. Further controls run only while the verdict depends on them.
    fn find_groups(
        &self,
        controls: &Controls<'_>,
        limit: Option<u64>,
    ) -> Result<Vec<Group<'_>>, PlanError> {
        let mut groups = blame::list_failures(self);
        let is_within_limit = |groups: &[Group<'_>]| limit >= Some(count_blamed(groups));
        if is_within_limit(&[]) {
            groups.splice(0..0, blame::list_rejections(self, controls)?);
        }
        let rejections = groups.iter().take_while(|group| group.requests[0].failure().is_none());
        let first_failure = rejections.count();
        if first_failure == groups.len() {
            return Ok(groups);
        }
        let mut examiner = Examiner::new(controls)?;
        for index in first_failure..groups.len() {
            if is_within_limit(&groups[..index]) && !is_within_limit(&groups) {
                examiner.examine(&mut groups[index])?;
            } else {
                examiner.estimate(&mut groups[index]);
            }
        }
        Ok(groups)
    }

    fn store_counts(&self, groups: &[Group<'_>], outcome: &mut Outcome) {
        let mut counts: VecMap<(&str, &str), u64> = VecMap::new();
        let mut add = |request: &ClientRequest, result| {
            if let Some(phase) = request.phase {
                *counts.entry((phase.name(), result)).or_default() += 1;
            }
        };
        for (route, series) in self.routes.iter() {
            let own = groups.iter().filter(|group| group.route == route);
            let listed = own.flat_map(|group| &group.requests);
            for request in series.requests.iter().filter(|request| is_served(request)) {
                if !listed.clone().any(|other| std::ptr::eq(*other, request)) {
                    add(request, SERVED);
                }
            }
        }
        for group in groups {
            for (index, request) in group.requests.iter().enumerate() {
                add(request, if index < group.blamed { kind_of(request) } else { EXCUSED });
            }
        }
        counts
            .extend(self.new_requests.map(|count| ((Phase::Rollout.name(), NEW_REQUESTS), count)));
        let rows =
            counts.into_iter().map(|((phase, result), count)| (phase.into(), result.into(), count));
        let mut observations = outcome.stats.observations();
        observations.rollout_requests = rows.collect();
        outcome.stats.set_observations(&observations);
    }

    fn list_comparisons(&self, groups: &[Group<'_>], comparisons: &mut Comparisons) {
        for (route, series) in self.routes.iter().filter(|_| self.new_requests != Some(0)) {
            for request in series.requests.iter().filter(|request| is_served(request)) {
                comparisons.held.insert(name_comparison(route, false));
                comparisons.held.insert(name_comparison(route, request.has_succeeded()));
            }
        }
        for group in groups.iter().filter(|group| group.is_background) {
            add_excuse(group.route, group.error, comparisons);
        }
    }
}

fn is_served(request: &ClientRequest) -> bool {
    request.phase.is_some() && request.failure().is_none()
}

fn kind_of(request: &ClientRequest) -> &str {
    request.symptom.as_ref().map_or(REJECTED, |symptom| &symptom.kind)
}

fn count_blamed(groups: &[Group<'_>]) -> u64 {
    groups.iter().map(|group| group.blamed as u64).sum()
}

/// A route that only gets a 4xx, such as `GET /` on an API, cannot be required to succeed.
fn name_comparison(route: &RouteKey, succeeds: bool) -> String {
    let result = if succeeds { "success of" } else { "response to" };
    format!("{result} {} on {} during the rollout", route.line, route.service)
}

fn add_excuse(route: &RouteKey, error: &str, comparisons: &mut Comparisons) {
    for succeeds in [false, true] {
        let reason = format!("tolerates `{error}`, which also occurs without the rollout");
        comparisons.excuses.insert((name_comparison(route, succeeds), reason));
    }
}

/// Makes the first group that is blamed the run's violation.
fn report(groups: &[Group<'_>], limit: u64, outcome: &mut Outcome, comparisons: &mut Comparisons) {
    let group = groups.iter().find(|group| group.blamed > 0).expect("the limit is exceeded");
    let Group { route, error, usual, .. } = *group;
    let request = group.requests[0];
    let kind = kind_of(request);
    let frequency = match usual.errors {
        _ if request.failure().is_none() => "as does every try on the new version".to_string(),
        0 => "which it never does without the rollout".to_string(),
        errors => format!("which only {errors} of {} do without the rollout", usual.requests),
    };
    let sentence = format!(
        "{route} failed at {:.1} s ({}: {kind}) with `{error}`, {frequency}; failed requests: {}, \
         where `checks.rollout_failures` allows {limit}",
        request.sent.as_nanos() as f64 / 1e9,
        request.phase.map_or("", Phase::name),
        count_blamed(groups)
    );
    let failure = PropertyFailure::new("rollout-failures", sentence).with_witnesses(request.event);
    LateFailure { property: "serves", cause: kind.to_string(), failure }.apply(outcome);

    let succeeds = request.failure().is_none()
        || group.series.requests.iter().any(ClientRequest::has_succeeded);
    comparisons.violated.insert(name_comparison(route, succeeds));
    // The route's other errors are no new excuse if they still occur after a fix.
    let requests = group.controls.iter().flat_map(|control| control.requests(route));
    for other in requests.filter_map(ClientRequest::failure).filter(|other| *other != error) {
        add_excuse(route, other, comparisons);
    }
}
