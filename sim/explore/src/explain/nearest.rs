//! Finds the nearest passing run: the run that differs from the failing run in one decision and
//! diverges from it latest.

use super::Explaining;
use crate::past::PastReader;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::Plan;

/// Number of events to show before and after the two runs diverge.
const BEFORE: u64 = 2;
const AFTER: u64 = 6;

/// An event formatted for display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The id of the event.
    pub event: EventId,
    /// The simulated time of the event.
    pub at: Time,
    /// The participants in the event, followed by its description.
    pub text: String,
}

/// A passing run that differs from the failing run in one decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Nearest {
    /// A description of the changed decision.
    pub change: String,
    /// The first event that differs between the two runs.
    pub parting: EventId,
    /// The last events that the two runs have in common.
    pub common: Vec<Line>,
    /// The events that follow in the failing run.
    pub fails: Vec<Line>,
    /// The events that follow in the passing run.
    pub passes: Vec<Line>,
    /// The plan of the passing run.
    pub plan: Plan,
}

impl Explaining<'_, '_> {
    /// Selects the passing plan whose run diverges latest from the failing run.
    pub(super) fn nearest(&mut self, passing: Vec<(String, Plan)>) -> Option<Nearest> {
        let mut best: Option<(u64, String, Plan, PastReader)> = None;
        let total = passing.len() as u64;
        for (index, (change, plan)) in passing.into_iter().enumerate() {
            (self.progress)("comparing", index as u64, total);
            if self.is_stopped() {
                break;
            }
            let mut other = PastReader::default();
            if (self.run)(&plan, Some(&mut other)).is_err() {
                continue;
            }
            let parting = self.parting(&other);
            if best.as_ref().is_none_or(|(longest, ..)| parting > *longest) {
                best = Some((parting, change, plan, other));
            }
        }
        let (parting, change, plan, other) = best?;
        let lines = |past: &PastReader, from: u64, until: u64| {
            let line = |event| {
                let (at, text) = past.line(EventId(event))?;
                Some(Line { event: EventId(event), at, text })
            };
            (from..until).filter_map(line).collect::<Vec<Line>>()
        };
        Some(Nearest {
            change,
            parting: EventId(parting),
            common: lines(&self.past, parting.saturating_sub(BEFORE).max(1), parting),
            fails: lines(&self.past, parting, parting + AFTER),
            passes: lines(&other, parting, parting + AFTER),
            plan,
        })
    }

    /// Returns the id of the first event that differs between the failing run and `other`.
    fn parting(&self, other: &PastReader) -> u64 {
        let here = self.past.events().map(|(id, _)| id);
        here.take_while(|id| self.past.line(*id) == other.line(*id)).count() as u64 + 1
    }
}
