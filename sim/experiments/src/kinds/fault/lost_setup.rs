//! Finds data that an experiment's setup has written, and that a fault has destroyed.

use crate::compare::judge::Judge;
use crate::compare::resource::{self, Resource};
use crate::data::{CallRecord, Trial, Variation};
use squall_config::programs::plain_text;
use squall_engine::subject::PlanError;

/// The statuses by which a read says that its resource does not exist.
const MISSING: [u16; 2] = [404, 410];

/// Returns a field that lacks a value of the setup, although the field has that value both with and
/// without the experiment's only request. A value that another has replaced is not lost.
pub(crate) fn find_lost_field(
    judge: &Judge<'_>,
    trial: &Trial,
) -> Result<Option<String>, PlanError> {
    if trial.durable_setup.is_empty() {
        return Ok(None);
    }
    let (Some(without), Some(with)) =
        (judge.reference(&[], &Variation::Plain)?, judge.reference(&[0], &Variation::Plain)?)
    else {
        return Ok(None);
    };
    for CallRecord { call, reply, label } in &trial.durable_setup {
        let labels = std::slice::from_ref(label);
        let resource = Resource { operation: &call.operation, write: reply, labels };
        let [actual, with, without] = [trial, &with, &without].map(|run| {
            judge.masks.count_values(&resource::select(&judge.config, &judge.masks, &resource, run))
        });
        let written = resource.list_values();
        for (field, values) in &without {
            let is_expected = |text: &&String| {
                with.get(field).is_some_and(|values| values.contains_key(*text))
                    && text.parse().is_ok_and(|value| written.contains(&plain_text(&value)))
            };
            let expected = values.keys().filter(is_expected).count();
            let present = actual.get(field).map_or(0, |values| values.values().sum());
            if present < expected && !judge.masks.is_skipped(field) && was_read(trial, field) {
                return Ok(Some(field.clone()));
            }
        }
    }
    Ok(None)
}

/// Returns true if each read of the field's operation has said whether its data exists.
fn was_read(trial: &Trial, field: &str) -> bool {
    let operation = field.split('/').next().unwrap_or_default();
    let mut reads = trial.state.iter().filter(|(key, _)| key.operation == operation);
    trial.limited_reads == 0
        && reads.all(|(_, read)| {
            read.is_success() || read.error_in_body.is_some() || MISSING.contains(&read.status)
        })
}
