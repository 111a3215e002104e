//! The result of a comparison, and its wording.

use crate::differences::{Difference, shorten};
use crate::experiment::Schedule;
use crate::{Experiment, Point, Step, Trial};
use squall_engine::ids::EventId;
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
    /// Why there is no verdict.
    pub undecided: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Failure {
    /// The reason code of the violation, or the code of a warning.
    pub reason: &'static str,
    /// The field that differs, by which sweeps group failures.
    pub cause: String,
    pub sentence: String,
    pub witnesses: Vec<EventId>,
}

impl Verdict {
    pub(crate) fn fail(
        mut self,
        reason: &'static str,
        sentence: String,
        differences: &[Difference],
    ) -> Verdict {
        let Difference { field, event, .. } = &differences[0];
        let rows = differences.iter().take(DIFFERENCES_MAX).cloned();
        self.comparison.differences = rows.map(|it| [it.field, it.actual, it.expected]).collect();
        let failure =
            Failure { reason, cause: field.clone(), sentence, witnesses: Vec::from_iter(*event) };
        Verdict { failure: Some(failure), is_effective: true, ..self }
    }
}

impl Difference {
    pub(crate) fn describe(&self) -> String {
        match self.split_field().1 {
            "" => format!("`{}` gets {}", self.read, self.actual),
            pointer => format!("`{}` has {} in `{pointer}`", self.read, self.actual),
        }
    }
}

impl Step {
    fn describe(&self) -> String {
        match self.point {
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
        trial.replies.iter().map(|(client, it)| format!("{}: {}", letter(*client), it.request));
    let mut steps = Vec::from_iter(
        trial.steps.iter().map(|it| (it.client.map(|it| it as usize), it.describe())),
    );
    steps.dedup_by(|one, other| one == other && one.0.is_some());
    steps.drain(..steps.len().saturating_sub(STEPS_MAX));
    Comparison { requests: requests.collect(), steps, ..Comparison::default() }
}

/// Describes an experiment's requests, how they were disturbed, and their first difference.
pub(crate) fn describe(
    experiment: &Experiment,
    trial: &Trial,
    order: &[u32],
    first: &Difference,
) -> String {
    let replies = trial.replies.iter().map(|(client, it)| {
        format!("{} (`{}`) got {}", letter(*client), it.request, it.describe_status())
    });
    let mut text = Vec::from_iter(replies).join(" and ");
    if !first.read.is_empty() {
        text += &format!(", and then {}", first.describe());
    }
    text += &format!(
        ". The nearest sequential run, {}, has {}.",
        describe_order(order),
        first.expected
    );
    let calls = Vec::from_iter(trial.steps.iter().filter(|it| it.point.is_some()));
    let index_of = |point| calls.iter().position(|it| it.point.as_ref() == Some(point));
    let quote = |index: usize| format!("`{}`", shorten(&calls[index].text));
    match (&experiment.schedule, &trial.reached) {
        (Schedule::Simultaneous, _) => text += " Both were sent at once.",
        (Schedule::Hold(point), Some(_)) => {
            let place = match index_of(point).expect("a point that was reached is a step") {
                0 => format!("before {}", quote(0)),
                index => format!("between {} and {}", quote(index - 1), quote(index)),
            };
            text += &format!(" {} was held {place}.", letter(experiment.requests[0].client));
        }
        (Schedule::Fault { at, cuts, repeats }, Some(node)) => {
            let fault = if *cuts { "lost its connection" } else { "was killed" };
            let side = if matches!(at, Point::File { .. }) { "before" } else { "after" };
            let place = index_of(at).map_or("the reply".to_string(), quote);
            let end = if *repeats { ", and A was repeated" } else { "" };
            text += &format!(" {node} {fault} {side} {place}{end}.");
        }
        _ => {}
    }
    text
}
