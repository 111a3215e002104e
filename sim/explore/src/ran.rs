//! One plan, run and judged.

use crate::judgement::Judgement;
use crate::symptom::Symptom;
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::sim::{Stats, Violation};
use squall_engine::subject::Report;

/// A run that has ended.
#[derive(Clone, Debug)]
pub struct Ran {
    /// What was run.
    pub plan: Plan,
    /// What came of it.
    pub report: Report,
    /// How long it took on this machine.
    pub wall_ns: u64,
    /// What that means.
    pub judgement: Judgement,
    /// Where the protocol's code panicked, if it did.
    pub panicked_at: Option<String>,
}

impl Ran {
    /// A run of which only the end is known.
    #[must_use]
    pub fn lost(plan: Plan, ending: Ending) -> Ran {
        let aimed = plan.faults.iter().filter(|fault| fault.when.is_some());
        let outcome = Outcome {
            ending,
            cause: None,
            events: 0,
            simulated: Time::ZERO,
            digest: Default::default(),
            stats: Stats::default(),
            standings: Vec::new(),
            chances: Vec::new(),
            strikes: Vec::new(),
            unfired: aimed.map(|fault| fault.name.clone()).collect(),
            unsampled: Vec::new(),
            oversights: Vec::new(),
            reproducible: false,
        };
        let judgement = Judgement::of(&outcome, &plan);
        let (history, faults, unapplied) = (Vec::new(), Vec::new(), Vec::new());
        let report = Report { outcome, history, faults, unapplied };
        Ran { plan, report, wall_ns: 0, judgement, panicked_at: None }
    }

    /// A run whose end nobody saw, because something went wrong outside its events.
    #[must_use]
    pub fn broken_off(plan: Plan, property: &str, reason: &str, sentence: String) -> Ran {
        let violation = Violation {
            property: property.to_string(),
            reason: reason.to_string(),
            sentence,
            event: EventId::BEGINNING,
            at: Time::ZERO,
            witnesses: Vec::new(),
        };
        Ran::lost(plan, Ending::Violated(violation))
    }

    /// What it has in common with runs that went wrong in the same way; absent if every promise
    /// held.
    #[must_use]
    pub fn symptom(&self) -> Option<Symptom> {
        Symptom::of_outcome(&self.report.outcome, self.panicked_at.as_deref())
    }

    /// The property that was broken and its reason code, or that nothing was judged.
    #[must_use]
    pub fn signature(&self) -> Option<String> {
        self.symptom().map(|symptom| symptom.signature)
    }
}
