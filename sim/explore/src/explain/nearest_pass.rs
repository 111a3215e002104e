//! Finds the nearest passing run. Among the passing runs that differ from the failing run in one
//! decision, this is the one that diverges latest.

use super::Explainer;
use crate::results::causal_history::CausalHistoryReader;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::Plan;

/// Number of events to show before and after the two runs diverge.
const EVENTS_BEFORE: u64 = 2;
const EVENTS_AFTER: u64 = 6;

/// An event formatted for display.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventLine {
    /// The id of the event.
    pub event: EventId,
    /// The simulated time of the event.
    pub at: Time,
    /// The participants in the event, followed by its description.
    pub text: String,
}

/// A passing run that differs from the failing run in one decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NearestPassingRun {
    /// A description of the changed decision.
    pub change: String,
    /// The first event that differs between the two runs.
    pub parting: EventId,
    /// The last events that the two runs have in common.
    pub common: Vec<EventLine>,
    /// The events that follow in the failing run.
    pub fails: Vec<EventLine>,
    /// The events that follow in the passing run.
    pub passes: Vec<EventLine>,
    /// The plan of the passing run.
    pub plan: Plan,
}

impl Explainer<'_, '_> {
    /// Selects the passing plan whose run diverges latest from the failing run.
    pub(super) fn find_nearest_passing_run(
        &mut self,
        passing: Vec<(String, Plan)>,
    ) -> Option<NearestPassingRun> {
        let mut best: Option<(u64, String, Plan, CausalHistoryReader)> = None;
        let total = passing.len() as u64;
        for (index, (change, plan)) in passing.into_iter().enumerate() {
            (self.progress)("comparing", index as u64, total);
            // With real programs, time has often run out by now, so always allow one comparison.
            let is_owed = index == 0 && self.subject.capabilities().expensive_runs;
            if self.is_stopped() && !is_owed {
                break;
            }
            let mut other = CausalHistoryReader::default();
            if (self.run)(&plan, Some(&mut other)).is_err() {
                continue;
            }
            let divergence = self.first_divergent_event(&other);
            if best.as_ref().is_none_or(|(longest, ..)| divergence > *longest) {
                best = Some((divergence, change, plan, other));
            }
        }
        let (divergence, change, plan, other) = best?;
        let lines = |history: &CausalHistoryReader, from: u64, until: u64| {
            let line = |event| {
                let (at, text) = history.event_line(EventId(event))?;
                Some(EventLine { event: EventId(event), at, text })
            };
            (from..until).filter_map(line).collect::<Vec<EventLine>>()
        };
        Some(NearestPassingRun {
            change,
            parting: EventId(divergence),
            common: lines(
                &self.causal_history,
                divergence.saturating_sub(EVENTS_BEFORE).max(1),
                divergence,
            ),
            fails: lines(&self.causal_history, divergence, divergence + EVENTS_AFTER),
            passes: lines(&other, divergence, divergence + EVENTS_AFTER),
            plan,
        })
    }

    /// Returns the id of the first event that differs between the failing run and `other`.
    fn first_divergent_event(&self, other: &CausalHistoryReader) -> u64 {
        let ids = self.causal_history.events().map(|(id, _)| id);
        ids.take_while(|id| self.causal_history.event_line(*id) == other.event_line(*id)).count()
            as u64
            + 1
    }
}
