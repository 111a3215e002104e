//! Stores a property failure that was found in a node's output, until the engine next checks that
//! property.

use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::protocol_info::PropertyKind;
use squall::engine::sim::{Progress, PropertyStatus, ProtocolWarning, Violation};
use squall::prelude::*;
use std::cell::OnceCell;

/// The first failure of a property in a run, with its cause. A sweep groups failed runs by cause.
/// The failure is kept even if the node crashes.
#[derive(Default)]
pub(crate) struct FirstFailure(OnceCell<(String, PropertyFailure)>);

impl FirstFailure {
    pub(crate) fn record(&self, cause: &str, failure: PropertyFailure) {
        self.0.get_or_init(|| (cause.to_string(), failure));
    }

    pub(crate) fn is_recorded(&self) -> bool {
        self.0.get().is_some()
    }

    pub(crate) fn check(&self) -> Result<(), PropertyFailure> {
        self.0.get().map_or(Ok(()), |(_, failure)| Err(failure.clone()))
    }

    /// Sets `outcome.cause` if the run violated `property`.
    ///
    /// Also marks the run as violated if it ended before the engine saw the recorded failure. If
    /// the scenario does not check `property`, the failure becomes a warning.
    pub(crate) fn update_outcome(&self, property: &str, outcome: &mut Outcome) {
        let Some((cause, failure)) = self.0.get() else { return };
        let status = outcome.standings.iter_mut().find(|status| is_property(status, property));
        let Some(status) = status else {
            let sentence = format!("`checks.always` omits `{property}`, but {}", failure.sentence);
            return outcome.oversights.push(warning("unchecked-violation", sentence));
        };
        if !matches!(outcome.ending, Ending::Violated(_)) {
            status.progress = Progress::Failed;
            outcome.ending = Ending::Violated(Violation {
                property: property.to_string(),
                reason: failure.reason.to_string(),
                sentence: failure.sentence.clone(),
                event: EventId(outcome.events),
                at: outcome.simulated,
                witnesses: Vec::new(),
            });
        }
        if outcome.violation().is_some_and(|violation| violation.property == property) {
            outcome.cause = Some(cause.clone());
        }
    }
}

/// A violation that is found after the engine's run has ended.
pub(crate) struct LateFailure {
    pub(crate) property: &'static str,
    /// The text by which sweeps group failures. If it is empty, they group by signature.
    pub(crate) cause: String,
    pub(crate) failure: PropertyFailure,
}

impl LateFailure {
    pub(crate) fn apply(self, outcome: &mut Outcome) {
        let (first, witnesses) = (FirstFailure::default(), self.failure.witnesses.clone());
        first.record(&self.cause, self.failure);
        first.update_outcome(self.property, outcome);
        if let Ending::Violated(violation) = &mut outcome.ending {
            (violation.witnesses, outcome.detected_late) = (witnesses, true);
            outcome.cause.take_if(|cause| cause.is_empty());
        }
    }
}

/// Returns true if `status` belongs to the safety property `name`, and not to a program's assertion
/// with the same name.
pub(crate) fn is_property(status: &PropertyStatus, name: &str) -> bool {
    status.form == PropertyKind::Always && status.name == name
}

pub(crate) fn warning(reason: &str, sentence: String) -> ProtocolWarning {
    let (reason, event) = (reason.to_string(), EventId::BEGINNING);
    ProtocolWarning { reason, sentence, event, at: Time::ZERO, times: 1 }
}
