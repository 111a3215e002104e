//! Finds out whether a comparison could have failed.

use super::judge::Judge;
use super::masks::{MASKED, Masks};
use crate::data::{Reply, State, Trial, Variation, child_field};
use crate::run::pages::texts_of;
use squall_engine::subject::PlanError;

/// Returns true if some reads have succeeded, and the masks leave nothing of any of them.
fn is_masked_whole(masks: &Masks, state: &State) -> bool {
    let mut reads = state.iter().filter(|(_, reply)| reply.is_success()).peekable();
    reads.peek().is_some()
        && reads.all(|(key, reply)| {
            let is_skipped = |part| masks.is_skipped(&child_field(&key.operation, part));
            masks.is_skipped(&key.operation)
                || !reply.value().is_object()
                    && masks.normalize(&key.operation, reply.value()) == MASKED
                || texts_of(reply).is_some() && is_skipped("text") && is_skipped("input")
        })
}

impl Judge<'_> {
    /// Returns why a trial that equals `nearest` could not have failed.
    pub(crate) fn find_vacuity(
        &self,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Option<&'static str>, PlanError> {
        if self.experiment.schedule.point().is_some() && trial.reached.is_none() {
            return Ok(Some("the request ended before the point"));
        }
        if trial.limited_reads > 0 && trial.state.is_empty() {
            return Ok(Some("the reads were rate-limited"));
        }
        if is_masked_whole(&self.masks, &trial.state) {
            return Ok(Some("every read is masked whole"));
        }
        // A fault may make its request fail, so what counts is the request without the fault.
        let undisturbed =
            if self.experiment.has_fault { self.reference(&[0], &Variation::Plain)? } else { None };
        if !undisturbed.as_deref().unwrap_or(trial).replies.values().any(Reply::is_success) {
            return Ok(Some("no request succeeded"));
        }
        let changed = self.list_changed(undisturbed.as_deref().unwrap_or(nearest))?;
        Ok(changed.is_empty().then_some("no read depends on the requests"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::masks::Relation;
    use crate::data::{Class, Key, Reply};
    use serde_json::json;

    #[test]
    fn token_masks_a_text_whole_but_not_the_fields_of_a_page() {
        let as_text = |token: &str| json!(format!("milk {token}"));
        let as_fields =
            |token: &str| json!({ "text": { "p": ["milk"] }, "input": { "a": [token] } });
        for (bodies, expected) in
            [(["a", "b"].map(as_text), true), (["a", "b"].map(as_fields), false)]
        {
            let [one, other] = bodies.map(|body| {
                let key = Key { operation: "page".to_string(), ..Key::default() };
                State::from([(key, Reply { class: Class::Succeeded, body, ..Reply::default() })])
            });
            let mut masks = Masks::default();
            masks.learn(Relation::Repetition, &one, &other);
            assert_eq!(is_masked_whole(&masks, &one), expected);
        }
    }
}
