//! Decides what the result of a fault means. The guide has these rules as a table, in this order.

use super::partial::{self, PARTIAL_EFFECT};
use super::{background, caches, lost_setup, resumption};
use crate::compare::differences::{Change, Difference, compare};
use crate::compare::judge::{Judge, Nearest, Reading};
use crate::compare::resource::{self, Resource};
use crate::data::{ACCEPTED, Disruption, Fault, Point, Reason, Trial, Variation, Verdict};
use crate::explain::wording::describe_replies;
use crate::kinds::{Kind, new_work, recovery};
use serde_json::Value;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

pub(crate) const WRITE_LOST: Reason = Reason::Violation("write-lost");
pub(crate) const STUCK: Reason = Reason::Violation("stuck");
const APPLIED_TWICE: Reason = Reason::Violation("applied-twice");
const NOT_IDEMPOTENT: Reason = Reason::Violation("not-idempotent");

/// A trial with one request, and the reference from which it differs.
struct Case<'a> {
    fault: &'a Fault,
    judge: &'a Judge<'a>,
    trial: &'a Trial,
    nearest: &'a Nearest,
}

/// A rule that applies, and the differences to which it applies.
type Finding = Option<(Reason, Vec<Difference>)>;

fn to_finding(reason: Reason, differences: Vec<Difference>) -> Finding {
    (!differences.is_empty()).then_some((reason, differences))
}

impl Case<'_> {
    fn is_acknowledged(&self) -> bool {
        let operation = &self.judge.experiment.requests[0].operation;
        self.trial.replies[&0].is_success() && !self.judge.experiment.volatile.contains(operation)
    }

    fn is_accepted(&self) -> bool {
        self.trial.replies[&0].status == ACCEPTED
    }

    fn select(&self, is_selected: impl Fn(&Difference) -> bool) -> Vec<Difference> {
        self.nearest
            .differences
            .iter()
            .filter(|difference| is_selected(difference))
            .cloned()
            .collect()
    }

    /// Returns how another sequential run differs from the nearest one.
    fn compare_with(
        &self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Vec<Difference>, PlanError> {
        let other = self.judge.reference(order, variation)?.unwrap_or_default();
        Ok(compare(&self.judge.masks, &other.state, &self.nearest.reference.state))
    }

    /// Returns the differences that overlap one of `relevant` in a read that the request changes.
    fn select_changed(&self, mut relevant: Vec<Difference>) -> Result<Vec<Difference>, PlanError> {
        let changed = self.judge.list_changed(&self.nearest.reference)?;
        relevant.retain(|difference| changed.contains(difference.operation()));
        Ok(self.select(|difference| relevant.iter().any(|other| difference.overlaps(&other.field))))
    }

    /// Returns the differences in the resource that the request has addressed or created.
    fn list_in_resource(&self) -> Result<Vec<Difference>, PlanError> {
        let Judge { config, masks, experiment, .. } = self.judge;
        let operation = &experiment.requests[0].operation;
        let [actual, expected] = [self.trial, &self.nearest.reference].map(|run| {
            let resource = Resource { operation, write: &run.replies[&0], labels: &run.addressed };
            resource::select(config, masks, &resource, run)
        });
        self.select_changed(compare(masks, &actual, &expected))
    }

    /// Returns the differences in the values of data that exists only because of the request.
    fn list_caused(&self) -> Result<Vec<Difference>, PlanError> {
        let without = self.judge.reference(&[], &Variation::Plain)?.unwrap_or_default();
        let [actual, without] =
            [self.trial, &without].map(|run| self.judge.masks.count_occurrences(&run.state));
        Ok(self.select(|difference| {
            let field = &difference.field;
            difference.change == Change::Value && actual.get(field) > without.get(field)
        }))
    }

    /// Returns the differences of the states that the run without the fault passes through.
    fn list_passing(&self) -> Result<Vec<Difference>, PlanError> {
        let mut all = self.compare_with(&[0], &Variation::Unfinished(None))?;
        if matches!(self.fault.at, Point::Shape { .. }) {
            for is_delivered in [false, true] {
                let moment = Some((self.fault.at.clone(), is_delivered));
                all.extend(self.compare_with(&[0], &Variation::Unfinished(moment))?);
            }
        }
        Ok(all)
    }

    fn find_lost_or_stuck(&self) -> Result<Finding, PlanError> {
        if !self.is_acknowledged() {
            return Ok(None);
        }
        let (mut found, initial) =
            (self.list_in_resource()?, self.compare_with(&[], &Variation::Plain)?);
        let is_lost = |difference: &Difference| difference.change != Change::Value;
        let is_untouched = found.iter().all(|difference| difference.is_among(&initial));
        let at_reply = self.compare_with(&[0], &Variation::Unfinished(None))?;
        // What only background work would have changed is stuck, and not lost.
        let was_written =
            self.is_accepted() || !found.iter().all(|difference| difference.is_among(&at_reply));
        if found.iter().any(is_lost) || !found.is_empty() && is_untouched && was_written {
            found.sort_by_key(|difference| !is_lost(difference));
            return Ok(if self.is_accepted() { None } else { Some((WRITE_LOST, found)) });
        }
        found.extend(
            self.list_caused()?
                .into_iter()
                .filter(|other| !other.is_among(&found))
                .collect::<Vec<_>>(),
        );
        if found.is_empty() {
            return Ok(None);
        }
        let passing = [initial, self.list_passing()?].concat();
        // A worker can change a value of the reply before any read sees it.
        let reply = &self.nearest.reference.replies[&0].body;
        let is_in_reply = |difference: &Difference| {
            reply.pointer(difference.pointer()).map(Value::to_string).as_ref()
                == Some(&difference.actual)
        };
        let is_stuck =
            found.iter().all(|difference| difference.is_among(&passing) || is_in_reply(difference));
        Ok(is_stuck.then_some((STUCK, found)))
    }

    fn find_lost_setup(&self) -> Result<Finding, PlanError> {
        let Some(field) = lost_setup::find_lost_field(self.judge, self.trial)? else {
            return Ok(None);
        };
        let mut differences = self.nearest.differences.clone();
        differences.sort_by_key(|difference| !difference.overlaps(&field));
        Ok(Some((WRITE_LOST, differences)))
    }

    fn is_applied_twice(&self) -> Result<bool, PlanError> {
        if self.fault.repeats {
            return Ok(false);
        }
        let [once, twice] =
            [&[0][..], &[0, 0]].map(|order| self.judge.reference(order, &Variation::Plain));
        let Some((once, twice)) = once?.zip(twice?) else { return Ok(false) };
        let [actual, doubled] =
            [self.trial, &twice].map(|run| compare(&self.judge.masks, &run.state, &once.state));
        // A trial without the request's effect also differs, for example in a flag that toggles.
        let initial = self.judge.reference(&[], &Variation::Plain)?.unwrap_or_default();
        let initial = compare(&self.judge.masks, &initial.state, &once.state);
        Ok(actual.iter().all(|difference| difference.is_among(&doubled))
            && actual.iter().any(|difference| !difference.is_among(&initial)))
    }

    /// Returns the differences in the resource of an acknowledged request, after a kill or a reset
    /// that follows one of its own steps. Baselines know any such failure as `write-lost`.
    fn find_wrong_resource(&self) -> Result<Finding, PlanError> {
        let is_plain_fault = matches!(self.fault.disruption, Disruption::Kill | Disruption::Reset)
            && !self.judge.experiment.settles
            && !self.fault.repeats;
        if !is_plain_fault || !self.is_acknowledged() || self.is_accepted() {
            return Ok(None);
        }
        Ok(to_finding(WRITE_LOST, self.list_in_resource()?))
    }

    fn apply_rules(&self) -> Result<Finding, PlanError> {
        if self.fault.repeats && self.is_acknowledged() {
            let changed = self.select_changed(self.nearest.differences.clone())?;
            if !changed.is_empty() {
                return Ok(to_finding(NOT_IDEMPOTENT, changed));
            }
        }
        if self.judge.experiment.has_field_as_cause()
            && let Some(finding) = self.find_wrong_resource()?
        {
            return Ok(Some(finding));
        }
        if let Some(finding) = self.find_lost_or_stuck()? {
            return Ok(Some(finding));
        }
        if let Some(finding) = self.find_lost_setup()? {
            return Ok(Some(finding));
        }
        if self.is_applied_twice()? {
            return Ok(Some((APPLIED_TWICE, self.nearest.differences.clone())));
        }
        // Without background work, the acknowledged state is final, so any other value is a loss.
        if let Some(finding) = self.find_wrong_resource()?
            && self.compare_with(&[0], &Variation::Unfinished(None))?.is_empty()
        {
            return Ok(Some(finding));
        }
        Ok(to_finding(
            recovery::STILL_FAILS,
            self.select(|difference| difference.change == Change::Error),
        ))
    }
}

pub(super) fn classify(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &mut Nearest,
) -> Result<Reason, PlanError> {
    if fault.disruption == Disruption::PauseAndSend {
        return Ok(PARTIAL_EFFECT);
    }
    let case = Case { fault, judge, trial, nearest };
    let Some((rule, differences)) = case.apply_rules()? else {
        if nearest.is_stale {
            return caches::classify(judge, nearest);
        }
        return partial::classify(fault, judge, trial, nearest);
    };
    let has_released_name = judge.reading != Reading::Late && case.find_wrong_resource()?.is_some();
    let reason = if has_released_name { WRITE_LOST } else { rule };
    if !nearest.differences[0].is_among(&differences[..1]) {
        // The remark about a cache is about another field.
        nearest.remark = None;
    }
    nearest.differences = differences;
    let operation = &judge.config.operations[&judge.experiment.requests[0].operation];
    let is_declared = !operation.derived && operation.read_back.is_some();
    let is_kill = fault.disruption.is_kill();
    if rule == WRITE_LOST && is_kill && !is_declared && new_work::is_replicated(judge)? {
        return Ok(Reason::Warning(Waiver::UnreplicatedWrite));
    } else if rule == APPLIED_TWICE {
        nearest.add_remark("Two separate requests would give that result.");
    } else if rule != NOT_IDEMPOTENT {
        let delay = recovery::wait_for_reads(judge, nearest)?;
        nearest.add_remark(&delay.describe());
        return Ok(delay.to_reason(reason));
    }
    Ok(reason)
}

/// Applies the rules that need no difference in the data.
pub(super) fn review(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &Nearest,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    match verdict.failure.as_ref().map(|failure| failure.reason) {
        _ if trial.reached.is_none() => {}
        None | Some(PARTIAL_EFFECT) => review_later_work(fault, judge, trial, nearest, verdict)?,
        // Data that recovers hides no other violation.
        Some(Reason::Warning(code @ (Waiver::SlowRecovery | Waiver::StaleRead)))
            if !judge.fails_with(code) =>
        {
            let mut reviewed = verdict.clone();
            review_later_work(fault, judge, trial, nearest, &mut reviewed)?;
            if reviewed.is_violation() {
                *verdict = reviewed;
            }
        }
        Some(_) => {}
    }
    Ok(())
}

/// Judges the repeated write, the calls to other services, and the rounds of new work.
fn review_later_work(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &Nearest,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let context = |problem: String| {
        let cause = fault.describe(&judge.experiment, trial).unwrap_or_default();
        format!("{}, and {problem}. {cause}", describe_replies(trial))
    };
    let mut references = Vec::new();
    for order in fault.allowed(judge.experiment.clients(), trial).orders {
        references.push(recovery::find_later_reply(judge, &order)?);
    }
    if let Some(later) = trial.later.first()
        && later.has_failed()
        && references.iter().all(|reply| reply.as_ref().is_some_and(|reply| reply.is_success()))
    {
        if new_work::is_replicated(judge)? && resumption::review_cluster(fault, judge, verdict)? {
            return Ok(());
        }
        let sentence = context(later.describe_failure());
        return recovery::report_request(judge, 0, later, sentence, verdict);
    }
    let counts_calls = verdict.failure.is_none()
        || judge.fails_with(Waiver::MissingCalls) && !judge.fails_with(Waiver::PartialEffect);
    if counts_calls && !fault.repeats && trial.replies.values().all(|reply| reply.is_success()) {
        background::compare_calls(judge, trial, &nearest.reference, &context, verdict)?;
    }
    resumption::review_new_work(fault, judge, &judge.experiment, trial, verdict)
}
