//! Introduces the requests of an experiment with what they have sent, and says where a value of the
//! result came from.

use super::wording::letter;
use crate::compare::differences::{Difference, compare};
use crate::compare::judge::Judge;
use crate::data::{Experiment, Reply, Trial, Variation, shorten};
use serde_json::Value;
use squall_config::programs::{Config, expand, plain_text};
use squall_engine::subject::PlanError;

/// Returns the body of a client's request. The values of the login remain placeholders.
fn fill_body(
    config: &Config,
    experiment: &Experiment,
    client: u32,
    reply: &Reply,
) -> Option<String> {
    let request = experiment.requests.iter().find(|request| request.client == client)?;
    let template =
        request.body.as_ref().or(config.operations.get(&request.operation)?.body.as_ref())?;
    let mut value_of = |name: &str| reply.args.get(name).map_or(format!("{{{name}}}"), plain_text);
    Some(Vec::from_iter(expand(template, &mut value_of).split_whitespace()).join(" "))
}

/// Returns the request line and the body.
pub(super) fn describe_request(
    config: &Config,
    experiment: &Experiment,
    client: u32,
    reply: &Reply,
) -> String {
    match fill_body(config, experiment, client, reply).filter(|body| !body.is_empty()) {
        Some(body) => {
            format!("{} {}", reply.request, shorten(&body).replace(char::is_control, " "))
        }
        None => reply.request.clone(),
    }
}

/// Returns the sentence that defines A and B, or an empty text if the trial has no such requests.
pub(crate) fn introduce(config: &Config, experiment: &Experiment, trial: &Trial) -> String {
    let describe = |(client, reply): (&u32, &Reply)| {
        let request = describe_request(config, experiment, *client, reply).replace('`', "'");
        (letter(*client), request)
    };
    match &Vec::from_iter(trial.replies.iter().map(describe))[..] {
        [(name, request)] => format!("Request {name} is `{request}`. "),
        [(_, first), (_, second)] if first == second => {
            format!("Requests A and B are both `{first}`. ")
        }
        [(_, first), (_, second)] => format!("Request A is `{first}`, and B is `{second}`. "),
        _ => String::new(),
    }
}

/// Returns true if `body` has `value` below `key`. A string can be below any key.
fn has_value(body: &Value, key: &str, value: &Value) -> bool {
    match body {
        Value::Object(members) => members
            .iter()
            .any(|(name, member)| name == key && member == value || has_value(member, key, value)),
        Value::Array(items) => items.iter().any(|item| has_value(item, key, value)),
        Value::String(text) => !text.is_empty() && body == value,
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Where a value in the result of an experiment came from.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    /// The field has this value without any request.
    Old,
    /// Only this client has sent the value.
    Sent(u32),
}

impl Origin {
    pub(super) fn describe(self) -> String {
        match self {
            Origin::Old => "the old value".to_string(),
            Origin::Sent(client) => format!("what {} sent", letter(client)),
        }
    }
}

impl Judge<'_> {
    fn find_sender(&self, trial: &Trial, difference: &Difference, value: &str) -> Option<Origin> {
        let key = difference.field.rsplit('/').next().unwrap_or_default();
        let value = &value.parse().ok()?;
        let mut senders = trial.replies.iter().filter(|(client, reply)| {
            let body = fill_body(&self.config, &self.experiment, **client, reply);
            body.and_then(|body| body.parse().ok()).is_some_and(|body| has_value(&body, key, value))
        });
        let (client, _) = senders.next()?;
        senders.next().is_none().then_some(Origin::Sent(*client))
    }

    /// Returns the origins of the actual and the expected value of a difference from `reference`.
    pub(super) fn find_origins(
        &self,
        trial: &Trial,
        reference: &Trial,
        difference: &Difference,
    ) -> Result<[Option<Origin>; 2], PlanError> {
        if difference.is_status() || difference.pointer().is_empty() {
            return Ok([None; 2]);
        }
        let [mut actual, expected] = [&difference.actual, &difference.expected]
            .map(|value| self.find_sender(trial, difference, value));
        if actual.is_none()
            && difference.table.is_none()
            && let Some(initial) = self.reference(&[], &Variation::Plain)?
            && difference.is_among(&compare(&self.masks, &initial.state, &reference.state))
        {
            actual = Some(Origin::Old);
        }
        Ok([actual, expected])
    }
}
