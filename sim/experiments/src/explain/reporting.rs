//! Writes the failure of a trial that equals no sequential run: the harm, and then its cause.

use super::wording::{DIFFERENCES_MAX, capitalize, describe_harm, describe_order, name_harm};
use super::{collisions, steps};
use crate::compare::differences::Difference;
use crate::compare::judge::{Allowed, Judge, Nearest, Reading};
use crate::compare::rows::RowJudge;
use crate::data::{Reason, Trial, Verdict};
use squall_engine::subject::PlanError;

impl Judge<'_> {
    /// Lists the rows that explain a failure. After a fault, the references that teach the masks
    /// of rows may not have run.
    fn list_row_differences(
        &self,
        allowed: &Allowed,
        trial: &Trial,
        nearest: &Nearest,
    ) -> Result<Vec<Difference>, PlanError> {
        if nearest.differences[0].table.is_some() {
            return Ok(nearest.differences.clone());
        } else if self.experiment.has_fault || trial.tables.by_name.is_empty() {
            return Ok(Vec::new());
        }
        RowJudge::default().list_differences(self, allowed, trial, &nearest.reference)
    }

    /// Fails the verdict of a trial that differs from `nearest`. `describe` says how the requests
    /// of a trial were disturbed.
    pub(crate) fn report(
        &self,
        allowed: &Allowed,
        trial: &Trial,
        reason: Reason,
        nearest: &Nearest,
        describe: &dyn Fn(&Trial) -> Option<String>,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let Nearest { order, differences, remark, .. } = nearest;
        let (first, located) = (&differences[0], self.locate(trial)?);
        let rows = self.list_row_differences(allowed, trial, nearest)?;
        let facts = collisions::Rows {
            tables: &trial.tables,
            differences: &rows,
            is_data_wrong: !first.is_status(),
        };
        let collision = collisions::find(&located.steps, &facts);
        let colliding = collision.as_ref().map_or(&[][..], |collision| &collision.steps);
        steps::store(&located.steps, Some(colliding), &mut verdict.comparison);
        verdict.comparison.calls = self.compare_calls(&located, colliding)?;
        let origins = self.find_origins(trial, &nearest.reference, first)?;
        if trial.replies.len() == 2 && !self.experiment.has_fault && first.table.is_none() {
            verdict.comparison.title = name_harm(trial, first, origins).map(String::from);
        }
        let mut differences = differences.clone();
        let new_rows = if first.table.is_some() { &[] } else { &rows[..] };
        let mut sentences = vec![describe_harm(trial, order, first, origins)];
        sentences.extend(collision.as_ref().map(|collision| collision.sentence.clone()));
        if colliding.iter().any(|index| located.steps[*index].file.is_some()) {
            // The operations on SQLite's file name no table.
            sentences
                .extend(new_rows.first().map(|row| format!("{}.", capitalize(&row.describe()))));
        }
        if collision.is_none() || self.experiment.has_fault {
            sentences.extend(describe(&located));
        }
        if self.reading == Reading::Late
            && let Some(time) = self.experiment.settling_time
        {
            sentences.push(format!(
                "This is the late read, {} after the first.",
                time.to_rounded_string()
            ));
        }
        sentences.extend(remark.clone());
        differences.truncate(DIFFERENCES_MAX - new_rows.len().min(DIFFERENCES_MAX / 2));
        differences.extend_from_slice(new_rows);
        verdict.comparison.sides = ["this run".to_string(), describe_order(order)];
        let failure = verdict.fail(reason, sentences.join(" "), &differences);
        failure.witnesses.extend(trial.replies.values().filter_map(|reply| reply.event));
        failure.witnesses.sort();
        verdict.result.add_fields(nearest.differences.iter().map(|difference| &difference.field));
        Ok(())
    }
}
