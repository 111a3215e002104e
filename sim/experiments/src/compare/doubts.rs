//! Notices edits after which a repro passes without a fix: those that change the sequential result,
//! and those that only move two requests apart.

use super::judge::Judge;
use crate::data::{
    RecordedFailure, Schedule, SequentialResult, Trial, Variation, Verdict, child_field, hash,
    shorten, table_field,
};
use serde_json::Value;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

/// A fix can make one request wait for the other, and then repeat its work. Requests that take
/// still longer may have missed each other.
const SLOWDOWN_MAX: u64 = 3;

/// Adds the values of `field` in `value`, which is itself at `path`. Repros store a hash of these
/// texts, so they must not change.
fn add_values(field: &str, path: &str, value: &Value, found: &mut Vec<String>) {
    if field == path {
        found.push(match value {
            Value::Array(items) => format!("a list of {}", items.len()),
            Value::Object(_) => "an object".to_string(),
            scalar => scalar.to_string(),
        });
    } else if field.starts_with(&format!("{path}/")) {
        let any = child_field(path, "*");
        for item in value.as_array().into_iter().flatten() {
            add_values(field, &any, item, found);
        }
        for (key, member) in value.as_object().into_iter().flatten() {
            add_values(field, &any, member, found);
            add_values(field, &child_field(path, key), member, found);
        }
    }
}

fn list_values(field: Option<&str>, trial: &Trial) -> Vec<String> {
    let Some(field) = field else {
        return vec![trial.replies.values().filter(|reply| reply.is_success()).count().to_string()];
    };
    let mut values = Vec::new();
    for (key, reply) in trial.state.iter().filter(|(_, reply)| reply.is_success()) {
        add_values(field, &key.operation, reply.value(), &mut values);
    }
    for (name, table) in &trial.tables.by_name {
        if field.starts_with(&table_field(name)) {
            add_values(field, &table_field(name), &table.rows.clone().into(), &mut values);
        }
    }
    values.sort();
    values
}

impl RecordedFailure {
    fn read_sequential(
        &self,
        judge: &Judge<'_>,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<SequentialResult>, PlanError> {
        let Some(reference) = judge.reference(order, variation)? else { return Ok(None) };
        let text = list_values(self.field.as_deref(), &reference).join(", ");
        let excerpt = if text.is_empty() { "nothing".to_string() } else { shorten(&text) };
        let hash = format!("{:016x}", hash(&text));
        Ok(Some(SequentialResult { order: order.to_vec(), hash, excerpt }))
    }

    /// Returns why a pass with the programs of `trial` does not show that this failure is fixed.
    pub(crate) fn find_doubt(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
    ) -> Result<Option<String>, PlanError> {
        let clients = judge.experiment.clients();
        if let Some(old) = &self.sequential
            && old.order.iter().all(|client| clients.contains(client))
            && let Some(new) = self.read_sequential(judge, &old.order, &Variation::Plain)?
            && new.hash != old.hash
        {
            let subject = match &self.field {
                Some(field) => format!("`{field}`"),
                None => "the number of successful requests".to_string(),
            };
            return Ok(Some(format!(
                "the sequential result has changed: {subject} was {}, and is now {}",
                old.excerpt, new.excerpt
            )));
        }
        if let Some(old) = self.collided_within
            && trial.duration.as_nanos() > old.as_nanos().saturating_mul(SLOWDOWN_MAX)
        {
            return Ok(Some(format!(
                "squall could not hold the requests where they had collided, since no step is \
                 there. They now take {} times as long, and may only have missed each other",
                trial.duration.as_nanos() / old.as_nanos().max(1)
            )));
        }
        Ok(None)
    }
}

/// Adds to the record of a verdict's failure what [`RecordedFailure::find_doubt`] compares.
/// `nearest` is the order of the nearest reference.
pub(crate) fn record(
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &[u32],
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let Some(failure) = &mut verdict.result.failure else { return Ok(()) };
    // The fix of an error in sequence has to change the sequential result.
    if failure.reason == Waiver::SequentialError.name() {
        return Ok(());
    }
    let has_collision = verdict.comparison.details.iter().any(|step| step.collides);
    if judge.experiment.schedule == Schedule::Simultaneous && !has_collision {
        failure.collided_within = Some(trial.duration);
    }
    let clients = judge.experiment.clients();
    let order = if nearest.len() == clients.len() { nearest } else { &clients };
    let plain = failure.read_sequential(judge, order, &Variation::Plain)?;
    for variation in [Variation::Later, Variation::Reseeded] {
        if failure.read_sequential(judge, order, &variation)? != plain {
            return Ok(());
        }
    }
    failure.sequential = plain;
    Ok(())
}
