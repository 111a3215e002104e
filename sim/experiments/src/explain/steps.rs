//! Lists the steps of an experiment for people.

use super::wording::letter;
use crate::data::traffic::{Call, Payload};
use crate::data::{Point, Step, Trial, shorten};
use squall_engine::sim::{Comparison, StepDetail};
use std::collections::BTreeSet;

/// How many of the last steps a verdict lists, besides those of a collision.
const STEPS_MAX: usize = 80;
const WHOLE_CHARS_MAX: usize = 8_000;

impl Call {
    /// Returns the statement with its parameters, the command, or the request with its body.
    fn describe_whole(&self) -> String {
        let to_text = |payload: &Payload| String::from_utf8_lossy(&payload.bytes).into_owned();
        let format = |argument: &Option<Payload>| {
            argument.as_ref().map_or("NULL".to_string(), |payload| shorten(&to_text(payload)))
        };
        let arguments = Vec::from_iter(self.arguments.iter().map(format));
        if !self.is_sql() {
            let body = (self.is_http() || self.is_to_broker()).then(|| to_text(&self.body));
            return Vec::from_iter([self.route()].into_iter().chain(arguments).chain(body))
                .join(" ");
        }
        if arguments.is_empty() {
            return self.statement.clone();
        }
        format!("{} [{}]", self.statement, arguments.join(", "))
    }

    /// Returns the whole text of the call and of those in its pipeline, unless `short` has it.
    pub(super) fn describe_if_longer(&self, short: &str) -> Option<String> {
        let calls = self.with_preceding().filter(|call| call.verb != "PREPARE");
        let text = Vec::from_iter(calls.map(Call::describe_whole)).join("; ");
        let text = Vec::from_iter(text.split_whitespace()).join(" ").replace(char::is_control, " ");
        let text = match text.char_indices().nth(WHOLE_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        };
        // The body of gRPC is binary.
        (!text.is_empty() && self.protocol != "grpc" && !short.contains(&text)).then_some(text)
    }
}

impl Step {
    fn describe(&self, text: &str) -> String {
        match self.point {
            _ if self.is_background || self.delivery.is_some() => {
                format!("from {} to {}: {text}", self.caller, self.node)
            }
            Some(Point::Call(_)) if self.changes_no_row() => {
                format!("to {} (no row changes): {text}", self.node)
            }
            Some(Point::Call(_)) => format!("to {}: {text}", self.node),
            Some(Point::File { .. }) => format!("on {}: {text}", self.node),
            None if self.file.is_some() => format!("on {}: {text}", self.node),
            _ => text.to_string(),
        }
    }

    fn describe_whole(&self) -> Option<String> {
        Some(self.describe(&self.call.as_ref()?.describe_if_longer(&self.text)?))
    }
}

/// Sets the steps of a comparison. They get their details if the indices of the steps that
/// `collide` are given, which may be none.
pub(crate) fn store(steps: &[Step], collide: Option<&[usize]>, comparison: &mut Comparison) {
    let collides = |index: &usize| collide.is_some_and(|all| all.contains(index));
    let mut shown = Vec::from_iter(0..steps.len());
    shown.dedup_by(|index, previous| {
        let [step, earlier] = [*index, *previous].map(|index| &steps[index]);
        let is_repeated = (step.client, step.describe(&step.text), &step.lines)
            == (earlier.client, earlier.describe(&earlier.text), &earlier.lines);
        is_repeated && step.client.is_some() && !collides(index)
    });
    let first_kept = shown.get(shown.len().saturating_sub(STEPS_MAX)).copied().unwrap_or(0);
    shown.retain(|index| *index >= first_kept || collides(index));
    (comparison.steps, comparison.details) = Default::default();
    for index in shown {
        let step = &steps[index];
        let client = step.client.map(|client| client as usize);
        comparison.steps.push((client, step.describe(&step.text)));
        if collide.is_some() {
            let mut detail = StepDetail::default();
            detail.whole = step.describe_whole();
            detail.lines.clone_from(&step.lines);
            detail.collides = collides(&index);
            comparison.details.push(detail);
        }
    }
}

/// Returns a comparison with the requests, the steps and the notes of a trial.
pub(crate) fn list(trial: &Trial) -> Comparison {
    let requests = trial
        .replies
        .iter()
        .map(|(client, reply)| format!("{}: {}", letter(*client), reply.request));
    let mut notes = trial.tables.problems.clone();
    for Step { caller, node, .. } in trial.steps.iter().filter(|step| step.is_encrypted) {
        let note = format!(
            "some calls from {caller} to {node} are encrypted, so their holds are not ordered by \
             conflicts, their background work gets no faults, and no call gets a 503"
        );
        notes.extend((!notes.contains(&note)).then_some(note));
    }
    let to_kafka = trial.steps.iter().filter(|step| step.is_kafka);
    for node in BTreeSet::from_iter(to_kafka.map(|step| &step.node)) {
        notes.push(format!(
            "the messages of Kafka on {node} are no steps, so only outages test their consumers"
        ));
    }
    let limits = notes.clone();
    if !trial.tables.by_name.is_empty() {
        notes.push("the rows of the databases are compared too".to_string());
    }
    let mut comparison =
        Comparison { requests: requests.collect(), notes, limits, ..Comparison::default() };
    store(&trial.steps, None, &mut comparison);
    comparison
}
