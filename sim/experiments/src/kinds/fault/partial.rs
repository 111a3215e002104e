//! Judges a request of which a fault has left only a part: half a transaction.

use crate::compare::amounts::{Amounts, WrongSum, format_amount};
use crate::compare::differences::{Difference, compare};
use crate::compare::judge::{Errors, Judge, Nearest, list_unexpected};
use crate::data::{Delay, Fault, Reason, State, Trial, Variation};
use crate::kinds::recovery;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const PARTIAL_EFFECT: Reason = Reason::Warning(Waiver::PartialEffect);
const WRONG_SUM: Reason = Reason::Violation("wrong-sum");
/// How much longer than other results a transaction may take, since its retries back off.
const COMPLETION_WAIT: Span = Span::secs(60);
/// How many fields of each part a message names.
const NAMED_FIELDS_MAX: usize = 4;

/// What has become of a field that the request changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Present,
    Absent,
    Repeated,
}

/// Names the changes of the request that `state` has, lacks and repeats.
fn describe_parts(judge: &Judge<'_>, state: &State) -> Result<Option<String>, PlanError> {
    let read = |order: &[u32]| {
        let reference = judge.reference(order, &Variation::Plain)?.unwrap_or_default();
        Ok::<_, PlanError>(reference.state.clone())
    };
    let (without, mut once, twice) = (read(&[])?, read(&[0])?, read(&[0, 0])?);
    // A request without a response gives no id to read.
    once.retain(|key, _| state.contains_key(key));
    let candidates = [(Part::Present, &once), (Part::Absent, &without), (Part::Repeated, &twice)];
    let differences = candidates.map(|(part, other)| (part, compare(&judge.masks, state, other)));
    let mut parts = BTreeMap::<Part, BTreeSet<String>>::new();
    for Difference { field, .. } in compare(&judge.masks, &once, &without) {
        let is_equal = |all: &[Difference]| all.iter().all(|other| !other.overlaps(&field));
        if let Some((part, _)) = differences.iter().find(|(_, all)| is_equal(all)) {
            parts.entry(*part).or_default().insert(format!("`{field}`"));
        }
    }
    if parts.keys().all(|part| *part == Part::Present) {
        return Ok(None);
    }
    let describe = |(part, fields): (Part, BTreeSet<String>)| {
        let verb = match part {
            Part::Present => "present",
            Part::Absent => "absent",
            Part::Repeated => "repeated",
        };
        let more = if fields.len() > NAMED_FIELDS_MAX { " and more" } else { "" };
        let named = Vec::from_iter(fields.into_iter().take(NAMED_FIELDS_MAX));
        format!("{verb} in {}{more}", named.join(", "))
    };
    let parts = Vec::from_iter(parts.into_iter().map(describe));
    Ok(Some(format!("The effect of A is {}.", parts.join("; "))))
}

impl WrongSum {
    fn describe(&self) -> String {
        let route = match &self.transfer.locations[..] {
            [source, target] => format!("from `{}` to `{}`", source.field, target.field),
            list => format!("within `{}`", list[0].field),
        };
        let (amount, excess) = (format_amount(self.transfer.amount), format_amount(self.excess));
        let result = if self.excess < 0 { "lost" } else { "created" };
        format!("A moves {amount} {route}, but an amount of {excess} has been {result}.")
    }
}

/// Returns the verdict if an amount is lost or created in `state`.
fn check_amounts(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
    state: &State,
    nearest: &mut Nearest,
) -> Result<Option<Reason>, PlanError> {
    let [without, with] = [&[][..], &[0]].map(|order| judge.reference(order, &Variation::Plain));
    let Some((without, with)) = without?.zip(with?) else { return Ok(None) };
    let mut amounts = Amounts::new(&judge.masks, &without.state, &with.state);
    if amounts.find_wrong_sum(state).is_some() && fault.disruption.is_kill() {
        let variation = Variation::RestartedLater(trial.reached.clone().unwrap_or_default());
        let Some(restarted) = judge.reference(&[0], &variation)? else { return Ok(None) };
        amounts.ignore_reset(&restarted.state);
    }
    let Some(sum) = amounts.find_wrong_sum(state) else { return Ok(None) };
    nearest.add_remark(&sum.describe());
    // Baselines and repros know this failure by the code of the warning.
    if judge.fails_with(Waiver::PartialEffect) {
        return Ok(None);
    }
    let is_in_sum = |difference: &Difference| {
        sum.transfer.locations.iter().any(|location| location.field == difference.field)
    };
    nearest.differences.sort_by_key(|difference| !is_in_sum(difference));
    let delay = recovery::wait_for_state(judge, &|state| amounts.find_wrong_sum(state).is_none())?;
    nearest.add_remark(&delay.describe());
    Ok(Some(delay.to_reason(WRONG_SUM)))
}

/// Returns when a longer run of the experiment has ended with all of its request or with none.
fn find_completion(judge: &Judge<'_>, longer: &Trial) -> Result<Option<Span>, PlanError> {
    let mut allowed = Vec::new();
    for order in [&[0][..], &[]] {
        let reference = judge.reference(order, &Variation::Plain)?;
        allowed.extend(reference.filter(|reference| {
            (!order.is_empty() || !longer.replies[&0].is_success())
                && list_unexpected(Errors::AlsoInBody, &longer.replies, &reference.replies)
                    .is_empty()
        }));
    }
    Ok(longer.find_recovery(&|state| {
        allowed.iter().any(|reference| compare(&judge.masks, state, &reference.state).is_empty())
    }))
}

/// Classifies the differences to which no other rule applies.
pub(super) fn classify(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &mut Nearest,
) -> Result<Reason, PlanError> {
    let longer = recovery::repeat_reads(judge, COMPLETION_WAIT)?;
    let mut state = &trial.state;
    if let Some(longer) = &longer {
        if let Some(time) = find_completion(judge, longer)? {
            nearest.add_remark(&Delay::Recovered(time).describe());
            return Ok(Reason::Warning(Waiver::SlowRecovery));
        }
        state = longer.later_states.last().map_or(state, |(_, state)| state);
    }
    let lasting = compare(&judge.masks, state, &nearest.reference.state);
    let is_lasting =
        |difference: &Difference| difference.is_status() || difference.is_among(&lasting);
    if nearest.differences.iter().any(is_lasting) {
        nearest.differences.retain(is_lasting);
    }
    if let Some(parts) = describe_parts(judge, state)? {
        nearest.add_remark(&parts);
    }
    Ok(check_amounts(fault, judge, trial, state, nearest)?.unwrap_or(PARTIAL_EFFECT))
}
