//! Summarises what the probes did during an outage, and when they worked again.

use crate::data::{Delay, Harm, Impact, RoundResult, Symptoms, WorkReport};
use crate::kinds::new_work::rules::Decision;
use squall_engine::ids::Time;
use squall_engine::units::Span;

impl Impact {
    pub(super) fn add(&mut self, symptoms: &Symptoms) {
        for (symptom, evidence) in symptoms {
            let operations = match symptom.harm {
                Harm::Fails if evidence.is_unanswered => &mut self.hung,
                Harm::Fails | Harm::Rejected => &mut self.failed,
                Harm::MissingCall => continue,
                _ => &mut self.unsettled,
            };
            operations.insert(evidence.operation.clone());
        }
    }
}

impl RoundResult {
    pub(super) fn new(end: Time, symptoms: &Symptoms) -> RoundResult {
        let violations = symptoms.keys().filter(|symptom| symptom.harm.is_violation());
        RoundResult { end, violations: violations.map(|symptom| symptom.field.clone()).collect() }
    }
}

impl WorkReport {
    /// Returns the time from which no round has had a violation that the control lacks.
    fn find_recovery(&self, decision: &Decision) -> Option<Time> {
        let is_explained =
            |field: &String| decision.explained.keys().any(|symptom| symptom.field == *field);
        let working =
            self.rounds.iter().rev().take_while(|round| round.violations.iter().all(is_explained));
        if let Some(first) = working.last() {
            return Some(first.end);
        }
        let mut longest = None;
        for delay in &decision.delays {
            let Delay::Recovered(time) = delay else { return None };
            longest = longest.max(Some(*time));
        }
        Some(self.rounds.last()?.end + longest?)
    }

    pub(super) fn to_impact(&self, decision: &Decision) -> Impact {
        let round_up = |time: Span| Span::secs(time.as_nanos().div_ceil(Span::secs(1).as_nanos()));
        let recovery = self.find_recovery(decision);
        let explained =
            decision.explained.iter().filter(|(symptom, _)| symptom.harm.is_violation());
        Impact {
            recovered_within: recovery.map(|time| round_up(time.since(self.returned_at))),
            unchecked: explained.map(|(_, evidence)| evidence.operation.clone()).collect(),
            ..self.impact.clone()
        }
    }
}
