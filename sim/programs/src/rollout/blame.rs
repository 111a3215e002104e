//! Decides which failed requests a rollout has caused: those that its controls do not show.

use super::controls::{Controls, OtherFaults};
use super::rates::Rate;
use super::steps::Phase;
use super::traffic::{ClientRequest, RouteKey, Series, Traffic, Version};
use crate::requests::Status;
use squall::engine::subject::PlanError;
use squall::prelude::Time;
use std::sync::Arc;

/// The requests of one route that had the same error during or after the rollout.
pub(super) struct Group<'a> {
    pub(super) route: &'a RouteKey,
    pub(super) series: &'a Series,
    pub(super) error: &'a str,
    pub(super) requests: Vec<&'a ClientRequest>,
    /// How many of the first requests the rollout is blamed for.
    pub(super) blamed: usize,
    /// Whether the error is as frequent without any fault.
    pub(super) is_background: bool,
    /// How often the controls without faults have had the error.
    pub(super) usual: Rate,
    /// The controls that were run for this group.
    pub(super) controls: Vec<Arc<Traffic>>,
}

impl<'a> Group<'a> {
    fn new(route: &'a RouteKey, series: &'a Series, error: &'a str) -> Group<'a> {
        let has_error =
            |request: &&ClientRequest| request.phase.is_some() && request.error() == Some(error);
        let requests = Vec::from_iter(series.requests.iter().filter(has_error));
        Group {
            route,
            series,
            error,
            blamed: requests.len(),
            requests,
            is_background: false,
            usual: Rate::default(),
            controls: Vec::new(),
        }
    }

    /// Returns the rate of the errors that are still blamed.
    fn rate(&self) -> Rate {
        let counted = self.series.requests.iter().filter(|request| request.phase.is_some());
        Rate { errors: self.blamed, requests: counted.count() }
    }

    /// Returns which of a control's requests of the route had the error, up to the time `end`.
    fn find_errors(&self, control: &Traffic, end: Time) -> Vec<bool> {
        let requests = control.requests(self.route).iter();
        let counted = requests.filter(|request| request.ended < end && !request.is_rate_limited());
        counted.map(|request| request.failure() == Some(self.error)).collect()
    }

    /// Returns true if as many consecutive requests of a control have at least as many errors.
    /// Errors often come in bursts, which a comparison of rates would take for a difference.
    fn is_matched_by(&self, errors: &[bool]) -> bool {
        let own = self.rate();
        let mut count = 0;
        errors.iter().enumerate().any(|(index, is_error)| {
            count += usize::from(*is_error);
            count -= usize::from(index >= own.requests && errors[index - own.requests]);
            count >= own.errors
        })
    }

    fn add_control(&mut self, control: &Traffic, end: Time) {
        let errors = self.find_errors(control, end);
        self.is_background |= self.is_matched_by(&errors);
        self.usual.errors += errors.iter().filter(|is_error| **is_error).count();
        self.usual.requests += errors.len();
    }
}

/// Returns the groups of server errors and connection failures, earliest first.
pub(super) fn list_failures(traffic: &Traffic) -> Vec<Group<'_>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for (route, series) in traffic.routes.iter() {
        let counted = series.requests.iter().filter(|request| request.phase.is_some());
        for error in counted.filter_map(ClientRequest::failure) {
            if !groups.iter().any(|group| group.route == route && group.error == error) {
                groups.push(Group::new(route, series, error));
            }
        }
    }
    squall::sorted::sort_small_by_key(&mut groups, |group| group.requests[0].sent);
    groups
}

/// Compares the failures of a run with its controls.
pub(super) struct Examiner<'a> {
    controls: &'a Controls<'a>,
    /// The same run without the rollout.
    plain: Arc<Traffic>,
    /// The same run without its other faults, once that has been needed.
    alone: Option<Arc<Traffic>>,
}

impl<'a> Examiner<'a> {
    pub(super) fn new(controls: &'a Controls<'a>) -> Result<Examiner<'a>, PlanError> {
        let plain = controls.run_without_rollout()?;
        Ok(Examiner { controls, plain, alone: None })
    }

    fn first_fault(&self) -> Time {
        self.controls.fault_starts.iter().copied().min().unwrap_or(Time::MAX)
    }

    /// Returns true if a request to the group's service fails after another fault has begun.
    fn has_outage(&self, control: &Traffic, group: &Group<'_>) -> bool {
        let routes = control.routes.iter().filter(|(key, _)| key.service == group.route.service);
        let mut requests = routes.flat_map(|(_, series)| &series.requests);
        requests.any(|request| request.failure().is_some() && self.first_fault() <= request.ended)
    }

    fn count_before_faults(&self, group: &Group<'_>) -> usize {
        group.requests.iter().filter(|request| request.ended < self.first_fault()).count()
    }

    /// Uses only the same run without the rollout, for a group that no verdict depends on.
    pub(super) fn estimate(&self, group: &mut Group<'_>) {
        if self.has_outage(&self.plain, group) {
            group.blamed = self.count_before_faults(group);
        }
        if group.blamed > 0 {
            group.add_control(&self.plain, self.first_fault());
            conclude(group);
        }
    }

    pub(super) fn examine(&mut self, group: &mut Group<'_>) -> Result<(), PlanError> {
        let own = self.count_without_other_faults(group)?;
        if own == 0 {
            if self.is_due_to_other_faults(group)? {
                group.blamed = 0;
            }
            return Ok(());
        }
        group.blamed = own;
        group.add_control(&self.plain, self.first_fault());
        group.controls.push(self.plain.clone());
        let is_downtime = group.requests[..own]
            .iter()
            .all(|request| request.symptom.as_ref().is_some_and(|symptom| symptom.is_downtime));
        if is_downtime {
            group.is_background = false;
            return Ok(());
        }
        if !group.is_background {
            let is_settled =
                |control: &Traffic| group.is_matched_by(&group.find_errors(control, Time::MAX));
            let route = (group.route, group.series);
            for control in self.controls.run_loaded(route, OtherFaults::Removed, &is_settled)? {
                group.add_control(&control, Time::MAX);
                group.controls.push(control);
            }
        }
        conclude(group);
        Ok(())
    }

    /// Returns how many of the group's errors occur without the run's other faults too.
    fn count_without_other_faults(&mut self, group: &Group<'_>) -> Result<usize, PlanError> {
        let early = self.count_before_faults(group);
        if early == group.requests.len() {
            return Ok(early);
        }
        let alone = match &self.alone {
            Some(alone) => alone,
            None => self.alone.insert(self.controls.run_rollout_alone()?),
        };
        let repeated = alone
            .requests(group.route)
            .iter()
            .filter(|request| request.phase.is_some() && request.failure() == Some(group.error));
        Ok(repeated.count().clamp(early, group.requests.len()))
    }

    fn is_due_to_other_faults(&self, group: &Group<'_>) -> Result<bool, PlanError> {
        // No control has a request in flight at just the same moment.
        let is_interrupted = |request: &&ClientRequest| {
            let mut starts = self.controls.fault_starts.iter();
            starts.any(|start| (request.sent..=request.ended).contains(start))
        };
        let has_outage = |control: &Traffic| self.has_outage(control, group);
        if group.requests.iter().all(is_interrupted) || has_outage(&self.plain) {
            return Ok(true);
        }
        let route = (group.route, group.series);
        let loaded = self.controls.run_loaded(route, OtherFaults::Kept, &has_outage)?;
        let has_error = |control: &Traffic| group.find_errors(control, Time::MAX).contains(&true);
        Ok(loaded.iter().any(|control| has_outage(control) || has_error(control)))
    }
}

/// Excuses a group if its controls have the error, and not significantly less often.
fn conclude(group: &mut Group<'_>) {
    group.is_background |= group.usual.errors > 0 && !group.rate().exceeds(group.usual);
    if group.is_background {
        group.blamed = 0;
    }
}

/// Returns the groups of 4xx responses on the routes that succeed without the rollout, and whose
/// every try the new version rejects.
pub(super) fn list_rejections<'a>(
    traffic: &'a Traffic,
    controls: &Controls<'_>,
) -> Result<Vec<Group<'a>>, PlanError> {
    let suspects = Vec::from_iter(traffic.routes.iter().filter(|(_, series)| is_suspect(series)));
    if suspects.is_empty() {
        return Ok(Vec::new());
    }
    let operations =
        Vec::from_iter(suspects.iter().flat_map(|(_, series)| series.operations.iter().cloned()));
    let new_version = controls.run_new_version(&operations)?;
    let mut old_version = None;
    let mut groups = Vec::new();
    for (route, series) in suspects {
        let rejected = list_rejected_tries(series, new_version.requests(route));
        let (Some(first), Some(last)) = (rejected.first(), rejected.last()) else { continue };
        let control = match &old_version {
            Some(control) => control,
            None => old_version.insert(controls.run_old_version(&operations)?),
        };
        let mut usual = Rate::default();
        for request in control.requests(route).iter().filter(|other| first.sent <= other.sent) {
            usual.errors += usize::from(!request.has_succeeded());
            usual.requests += 1;
        }
        let mut errors = series.requests.iter().filter_map(|request| request.error());
        let error = errors.find(|error| Some(*error) == last.error());
        if let Some(error) = error
            && (Rate { errors: rejected.len(), requests: rejected.len() }).exceeds(usual)
        {
            let mut group = Group::new(route, series, error);
            group.requests.retain(|request| request.version != Version::Old);
            group.blamed = group.requests.len();
            groups.extend((group.blamed > 0).then_some(group));
        }
    }
    Ok(groups)
}

/// Returns the rejections after a finished rollout, unless a try succeeded or most got a 5xx.
fn list_rejected_tries<'a>(series: &Series, all: &'a [ClientRequest]) -> Vec<&'a ClientRequest> {
    let mut tries = Vec::from_iter(all.iter().filter(|request| request.phase == Some(Phase::Done)));
    // A 401 leads to a new login, so it matters only if no try gets further.
    let is_unauthorized = |request: &ClientRequest| request.client_error_code() == Some(401);
    if !tries.iter().all(|request| is_unauthorized(request) || request.is_rate_limited()) {
        tries.retain(|request| !is_unauthorized(request));
    }
    let failures = tries.iter().filter(|request| request.failure().is_some()).count();
    let has_success = tries.iter().any(|request| request.has_succeeded());
    tries.retain(|request| is_rejection(series, request));
    if has_success || tries.len() <= failures { Vec::new() } else { tries }
}

/// Returns true if the new version may have rejected a request, and is not known to serve it.
fn is_suspect(series: &Series) -> bool {
    let any = |test: &dyn Fn(&ClientRequest) -> bool| series.requests.iter().any(test);
    // The external client also sends `GET /` to servers that have no such route.
    let is_unserved = series.is_external && !any(&ClientRequest::has_succeeded);
    !is_unserved
        && any(&|request| request.version != Version::Old && is_rejection(series, request))
        && !any(&|request| request.version == Version::New && request.has_succeeded())
}

fn is_rejection(series: &Series, request: &ClientRequest) -> bool {
    let is_from_squall = series.is_external || !series.operations.is_empty();
    match request.client_error_code() {
        Some(429) => false,
        // squall cannot make a driver log in again.
        Some(401 | 403) => is_from_squall,
        _ => matches!(request.status, Status::Rejected(_)),
    }
}
