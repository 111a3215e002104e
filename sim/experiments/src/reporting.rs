//! Writes the failure of a trial that equals no sequential run: the harm, and then its cause.

use crate::differences::Difference;
use crate::judge::{Judge, Nearest};
use crate::kinds::Kind;
use crate::recorded_failure::RecordedFailure;
use crate::rows::{self, RowJudge};
use crate::verdict::{
    DIFFERENCES_MAX, capitalize, describe_harm, describe_order, describe_replies,
};
use crate::{Reason, Trial, Verdict, collisions, steps};
use squall_engine::subject::PlanError;

impl Judge<'_> {
    /// Lists the rows that explain a failure. After a fault, the references that teach the masks
    /// of rows may not have run.
    fn list_row_differences(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        nearest: &Nearest,
    ) -> Result<Vec<Difference>, PlanError> {
        if nearest.differences[0].field.starts_with(rows::PREFIX) {
            return Ok(nearest.differences.clone());
        } else if self.experiment.reconnects || trial.tables.by_name.is_empty() {
            return Ok(Vec::new());
        }
        RowJudge::default().list_differences(self, kind, trial, &nearest.reference)
    }

    /// Fails the verdict of a trial that differs from `nearest`.
    pub(crate) fn report(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        reason: Reason,
        nearest: &Nearest,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let excused = kind.list_excused(self, trial, &nearest.reference)?;
        RecordedFailure::new(reason, excused).with_field(self, nearest).store_in(verdict);
        let Nearest { order, differences, remark, .. } = nearest;
        let (first, located) = (&differences[0], self.locate(trial)?);
        let rows = self.list_row_differences(kind, trial, nearest)?;
        let facts = collisions::Rows {
            tables: &trial.tables,
            differences: &rows,
            is_data_wrong: !first.is_status(),
        };
        let collision = collisions::find(&located.steps, &facts);
        let colliding = collision.as_ref().map_or(&[][..], |own| &own.steps);
        steps::store(&located.steps, Some(colliding), &mut verdict.comparison);
        let mut differences = differences.clone();
        let new_rows = if first.field.starts_with(rows::PREFIX) { &[] } else { &rows[..] };
        let mut sentences = vec![describe_harm(trial, order, first)];
        sentences.extend(collision.as_ref().map(|own| own.sentence.clone()));
        if colliding.iter().any(|index| located.steps[*index].file.is_some()) {
            // The operations on SQLite's file name no table.
            sentences
                .extend(new_rows.first().map(|row| format!("{}.", capitalize(&row.describe()))));
        }
        sentences.extend((!first.is_status()).then(|| format!("{}.", describe_replies(trial))));
        if collision.is_none() || self.experiment.reconnects {
            sentences.extend(kind.describe(&self.experiment, &located));
        }
        sentences.extend(remark.clone());
        differences.truncate(DIFFERENCES_MAX - new_rows.len().min(DIFFERENCES_MAX / 2));
        differences.extend_from_slice(new_rows);
        verdict.comparison.sides = ["this run".to_string(), describe_order(order)];
        let failure = verdict.fail(reason, sentences.join(" "), &differences);
        failure.witnesses.extend(trial.replies.values().filter_map(|reply| reply.event));
        failure.witnesses.sort();
        Ok(())
    }
}
