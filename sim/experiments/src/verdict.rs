//! The result of a comparison, and its wording.

use crate::differences::{Change, Difference};
use crate::{Reply, Trial, rows};
use squall_engine::ids::EventId;
use squall_engine::scenario::Waiver;
use squall_engine::sim::Comparison;

pub(crate) const DIFFERENCES_MAX: usize = 12;

#[derive(Clone, Debug, Default)]
pub struct Verdict {
    pub comparison: Comparison,
    pub result: ExperimentResult,
    pub masked: Vec<String>,
    /// Whether the comparison could have failed.
    pub is_effective: bool,
    pub failure: Option<Failure>,
    /// Whether `failure` is the warning that the plan of a repro has recorded, and so fails with.
    pub is_recorded_warning: bool,
    /// Why there is no verdict.
    pub undecided: Option<String>,
}

/// What later experiments and repros need from a run.
#[derive(Clone, Debug, Default)]
pub struct ExperimentResult {
    pub(crate) survey: Option<crate::survey::Survey>,
    pub(crate) screening: Option<crate::screening::Screening>,
    pub(crate) failure: Option<crate::recorded_failure::RecordedFailure>,
}

/// What a difference from the references means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The property `workload` is violated with this reason code, such as `write-lost`.
    Violation(&'static str),
    /// The difference may be intended. It is a violation only if `checks.deny` names the code.
    Warning(Waiver),
}

impl Reason {
    pub fn code(self) -> &'static str {
        match self {
            Reason::Violation(code) => code,
            Reason::Warning(code) => code.name(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Failure {
    pub reason: Reason,
    /// The field that differs, by which sweeps group failures.
    pub cause: String,
    pub sentence: String,
    pub witnesses: Vec<EventId>,
}

impl Verdict {
    /// Records that the first of `differences` is a failure, and returns that failure.
    pub(crate) fn fail(
        &mut self,
        reason: Reason,
        sentence: String,
        differences: &[Difference],
    ) -> &mut Failure {
        let to_row = |Difference { field, actual, expected, .. }| [field, actual, expected];
        let shown = differences.iter().take(DIFFERENCES_MAX).cloned();
        self.comparison.differences = shown.map(to_row).collect();
        (self.is_effective, self.comparison.vacuous) = (true, None);
        let Difference { field, event, .. } = &differences[0];
        let witnesses = Vec::from_iter(*event);
        self.failure.insert(Failure { reason, cause: field.clone(), sentence, witnesses })
    }
}

impl Difference {
    pub(crate) fn describe(&self) -> String {
        let is_row = self.field.starts_with(rows::PREFIX);
        match self.pointer() {
            "" if is_row => format!("{} has {}", self.read, self.actual),
            "" => format!("`{}` gets {}", self.read, self.actual),
            pointer if is_row => {
                format!(
                    "{} has {} in `{}`",
                    self.read,
                    self.actual,
                    pointer.trim_start_matches("/*/")
                )
            }
            pointer => format!("`{}` has {} in `{pointer}`", self.read, self.actual),
        }
    }
}

/// Returns the letter by which messages refer to a client's request.
pub(crate) fn letter(client: u32) -> &'static str {
    if client == 0 { "A" } else { "B" }
}

pub(crate) fn describe_order(order: &[u32]) -> String {
    match order {
        [] => "no request".to_string(),
        [only] => format!("{} alone", letter(*only)),
        [first, .., second] => format!("{} then {}", letter(*first), letter(*second)),
    }
}

pub(crate) fn describe_replies(trial: &Trial) -> String {
    let replies = trial.replies.iter().map(|(client, reply)| {
        format!("{} (`{}`) got {}", letter(*client), reply.request, reply.describe_status())
    });
    Vec::from_iter(replies).join(" and ")
}

/// Returns the kind of harm that a difference shows, if the responses alone tell that.
fn name_harm(trial: &Trial, difference: &Difference) -> Option<&'static str> {
    let is_deletion = |reply: &Reply| reply.is_success() && reply.request.starts_with("DELETE ");
    if difference.is_status() {
        let have_succeeded = trial.replies.values().filter(|reply| reply.is_success()).count() == 2;
        return have_succeeded.then_some("Both requests succeeded, although in sequence one fails");
    }
    match difference.change {
        Change::Missing => Some("Data is missing"),
        Change::Error => Some("A read fails"),
        Change::Value if difference.is_extra && trial.replies.values().any(is_deletion) => {
            Some("Data has outlived a deletion")
        }
        Change::Value => None,
    }
}

pub(crate) fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Describes the first difference of a trial from the sequential run `order`.
pub(crate) fn describe_harm(trial: &Trial, order: &[u32], first: &Difference) -> String {
    let actual = if first.is_status() { describe_replies(trial) } else { first.describe() };
    let (order, expected) = (describe_order(order), &first.expected);
    let text = format!("{actual}, but the nearest sequential run, {order}, has {expected}.");
    match name_harm(trial, first) {
        Some(harm) => format!("{harm}: {text}"),
        None => capitalize(&text),
    }
}
