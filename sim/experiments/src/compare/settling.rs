//! Finds out how long the result of a request keeps changing, as jobs end and data expires.

use super::differences::compare;
use super::judge::Judge;
use super::masks::Masks;
use crate::data::{Experiment, Schedule, Trial, Variation};
use crate::run::waits::WATCH_LIMIT;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The possible settling times below that limit, in seconds.
const CHECKPOINTS: [u64; 5] = [10, 30, 60, 120, 240];

#[derive(Default)]
pub(crate) struct Settling {
    /// See [`crate::Experiment::settling_time`].
    pub(crate) time: Option<Span>,
    /// The reads that change until then.
    pub(crate) reads: BTreeSet<String>,
    pub(crate) notes: Vec<String>,
}

impl Judge<'_> {
    /// Each age has a separate run, since a read can change the data.
    fn read_aged(&self, age: Span) -> Result<Option<Arc<Trial>>, PlanError> {
        self.reference(&[0], &Variation::Aged(age))
    }

    fn list_changing(&self, earlier: &Trial, later: &Trial) -> BTreeSet<String> {
        let differences = compare(&self.masks, &later.state, &earlier.state);
        differences.into_iter().map(|difference| difference.field).collect()
    }

    /// Returns the fields that change without any write, such as the time of a session's last use.
    fn list_unrelated(&self) -> Result<BTreeSet<String>, PlanError> {
        let [early, late] = [Variation::Plain, Variation::Aged(WATCH_LIMIT)].map(|variation| {
            let reads = self.experiment.reads.clone();
            self.run_control(&Experiment {
                reads,
                ..Experiment::standalone(Schedule::Reference(variation))
            })
        });
        Ok(early?
            .zip(late?)
            .map(|(early, late)| self.list_changing(&early, &late))
            .unwrap_or_default())
    }

    /// Returns the fields that change in both of the last two intervals, such as an age.
    fn list_unsettled(&self, ages: &[Span], last: &Trial) -> Result<BTreeSet<String>, PlanError> {
        let [.., first, second] = ages else { return Ok(BTreeSet::new()) };
        let second = self.read_aged(*second)?.unwrap_or_default();
        let fields = self.list_changing(&second, last);
        if fields.is_empty() {
            return Ok(fields);
        }
        Ok(&fields & &self.list_changing(&self.read_aged(*first)?.unwrap_or_default(), &second))
    }

    /// Watches the result of the survey whose trial is `early`.
    pub(crate) fn watch_settling(&self, early: &Trial) -> Result<Settling, PlanError> {
        let (mut settling, name) = (Settling::default(), self.experiment.name());
        let Some(last) = self.read_aged(WATCH_LIMIT)? else {
            settling.notes.push(format!(
                "`{name}` gets no late read, because a program fails within {WATCH_LIMIT}"
            ));
            return Ok(settling);
        };
        let mut ages = Vec::from(CHECKPOINTS.map(Span::secs));
        ages.retain(|age| *age < last.idle_time);
        if last.idle_time < WATCH_LIMIT {
            let watched = ages.last().copied().unwrap_or_default();
            settling.notes.push(format!(
                "the programs are too busy to watch results for {WATCH_LIMIT}; a change after \
                 {watched} can go unnoticed"
            ));
        }
        let mut changes = compare(&self.masks, &last.state, &early.state);
        if changes.is_empty() {
            return Ok(settling);
        }
        let unrelated = self.list_unrelated()?;
        if changes.iter().all(|change| unrelated.contains(&change.field)) {
            return Ok(settling);
        }
        let mut unsettled = self.list_unsettled(&ages, &last)?;
        if let Some(field) = unsettled.first() {
            settling.notes.push(format!("`{field}` never stops changing, so no read waits for it"));
        }
        unsettled.extend(unrelated);
        changes.retain(|change| !unsettled.contains(&change.field));
        if changes.is_empty() {
            return Ok(settling);
        }
        settling.reads = changes.iter().map(|change| change.operation().to_string()).collect();
        let mut time = last.idle_time;
        for age in ages {
            let aged = self.read_aged(age)?;
            if aged.is_some_and(|aged| self.list_changing(&aged, &last).is_subset(&unsettled)) {
                time = age;
                break;
            }
        }
        settling
            .notes
            .push(format!("the result of `{name}` settles within {}", time.to_rounded_string()));
        Ok(Settling { time: Some(time), ..settling })
    }

    /// Leaves the fields that change both before and after the early read to the late read. A
    /// fault may delay the work that changes them.
    pub(crate) fn skip_work_in_progress(&mut self) -> Result<(), PlanError> {
        let early = self.reference(&[0], &Variation::Plain)?;
        let at_reply = self.reference(&[0], &Variation::Unfinished(None))?;
        if let (Some(at_reply), Some(early)) = (at_reply, early)
            && let Some(late) = &early.late
        {
            let mut skipped = self.config.compare.ignore.clone();
            skipped
                .extend(&self.list_changing(&at_reply, &early) & &self.list_changing(&early, late));
            self.masks = Masks::new(&skipped);
        }
        Ok(())
    }
}
