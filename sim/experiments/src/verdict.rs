//! The result of a comparison, and its wording.

use crate::differences::Difference;
use crate::{Point, Step, Trial, rows};
use squall_engine::ids::EventId;
use squall_engine::scenario::Waiver;
use squall_engine::sim::Comparison;

const DIFFERENCES_MAX: usize = 12;
/// How many of the last steps a verdict lists.
const STEPS_MAX: usize = 80;

#[derive(Clone, Debug, Default)]
pub struct Verdict {
    pub comparison: Comparison,
    pub masked: Vec<String>,
    /// Whether the comparison could have failed.
    pub is_effective: bool,
    pub failure: Option<Failure>,
    /// Whether `failure` is the warning that the plan of a repro has recorded, and so fails with.
    pub is_recorded_warning: bool,
    /// Why there is no verdict.
    pub undecided: Option<String>,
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

impl Step {
    fn describe(&self) -> String {
        match self.point {
            Some(Point::Call(_)) if self.is_background => {
                format!("from {} to {}: {}", self.caller, self.node, self.text)
            }
            Some(Point::Call(_)) => format!("to {}: {}", self.node, self.text),
            Some(Point::File { .. }) => format!("on {}: {}", self.node, self.text),
            _ => self.text.clone(),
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

pub(crate) fn list_steps(trial: &Trial) -> Comparison {
    let requests =
        trial.replies.iter().map(|(client, own)| format!("{}: {}", letter(*client), own.request));
    let to_row = |step: &Step| (step.client.map(|client| client as usize), step.describe());
    let mut steps = Vec::from_iter(trial.steps.iter().map(to_row));
    steps.dedup_by(|step, previous| step == previous && matches!(step, (Some(_), _)));
    steps.drain(..steps.len().saturating_sub(STEPS_MAX));
    let mut notes = trial.tables.problems.clone();
    if !trial.tables.by_name.is_empty() {
        notes.push("the rows of the databases are compared too".to_string());
    }
    for Step { caller, node, .. } in trial.steps.iter().filter(|step| step.is_encrypted) {
        let note = format!(
            "the calls from {caller} to {node} are encrypted, so their holds are not ordered by \
             conflicts, their background work gets no faults, and no call gets a 503"
        );
        notes.extend((!notes.contains(&note)).then_some(note));
    }
    Comparison { requests: requests.collect(), steps, notes, ..Comparison::default() }
}

pub(crate) fn describe_replies(trial: &Trial) -> String {
    let replies = trial.replies.iter().map(|(client, reply)| {
        format!("{} (`{}`) got {}", letter(*client), reply.request, reply.describe_status())
    });
    Vec::from_iter(replies).join(" and ")
}

/// Describes a trial's requests, and its first difference from the sequential run `order`.
pub(crate) fn describe(trial: &Trial, order: &[u32], first: &Difference) -> String {
    let mut text = describe_replies(trial);
    if !first.is_status() {
        text += &format!(", and then {}", first.describe());
    }
    let order = describe_order(order);
    format!("{text}. The nearest sequential run, {order}, has {}.", first.expected)
}
