//! Verifies an exported history by running `squall check` on it and comparing the result with the
//! run's verdict.

use super::{EncodedHistory, build_json_history};
use crate::recording::Recording;
use serde_json::Value;
use squall_check::command::{CheckOptions, CheckResult, CheckVerdict, check_file};
use squall_engine::run::Ending;
use squall_engine::scenario::protocol_info::{ISOLATION, ProtocolInfo};
use squall_engine::scenario::tables::Consistency;
use squall_engine::sim::Violation;
use std::fmt;

/// The reason why checking the exported history cannot reproduce the run's verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HistoryCaveat {
    /// The run violated the named property, which is not a consistency or isolation check.
    OtherViolation(String),
    /// The run has no verdict, because it was undecided or reached a limit.
    NoVerdict,
}

/// The reason why a history cannot be exported in a form that reproduces the run's verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HistoryExportError {
    /// No client operation completed with a response.
    NoResponses,
    /// The recording contains an invalid process name.
    InvalidProcess(String),
    /// No model of `squall check` supports all operations in the history.
    UnknownOperations,
    /// The run checks neither consistency nor isolation, and `squall check` gives a different
    /// verdict.
    NoHistoryCheck,
    /// The named protocol is not available, and the trace does not record which checks the protocol
    /// uses.
    UnknownProtocol(String),
    /// The closest model of `squall check` gives a different verdict.
    DifferentModel,
}

impl HistoryCaveat {
    /// Returns the caveat that applies to the recorded run, if any.
    pub(super) fn from_recording(recording: &Recording) -> Option<HistoryCaveat> {
        match &recording.outcome.ending {
            Ending::Passed => None,
            Ending::Violated(violation) if is_history_violation(violation) => None,
            Ending::Violated(violation) => {
                Some(HistoryCaveat::OtherViolation(violation.property.clone()))
            }
            Ending::Undecided(_) | Ending::OutOfSteps(_) => Some(HistoryCaveat::NoVerdict),
        }
    }
}

fn is_history_violation(violation: &Violation) -> bool {
    Consistency::from_name(&violation.property).is_some() || violation.property == ISOLATION.name
}

pub(super) fn export_and_verify(
    recording: &Recording,
    info: Option<&ProtocolInfo>,
) -> Result<Vec<u8>, HistoryExportError> {
    let history = build_json_history(recording).map_err(HistoryExportError::InvalidProcess)?;
    if history.completed_count() == 0 {
        return Err(HistoryExportError::NoResponses);
    }
    let export = EncodedHistory::new(recording, info, &history)
        .ok_or(HistoryExportError::UnknownOperations)?;
    drop(history);
    let mut edn = Vec::new();
    export.write(&mut edn).expect("writing to memory cannot fail");
    // If the run's checker already exhausted its budget on this history, do not repeat the search.
    let is_undecided = matches!(recording.outcome.ending, Ending::Undecided(_));
    if is_undecided && export.settings.level.is_some() {
        return Ok(edn);
    }
    let options = CheckOptions { brief: true, ..CheckOptions::default() };
    let result = check_file(&edn[..], &options).map_err(|_| HistoryExportError::DifferentModel)?;
    if verdicts_match(recording, &export, &result) {
        return Ok(edn);
    }
    Err(match (&export.settings.level, info) {
        (Some(_), _) => HistoryExportError::DifferentModel,
        (None, Some(_)) => HistoryExportError::NoHistoryCheck,
        (None, None) => {
            HistoryExportError::UnknownProtocol(recording.header.plan.scenario.protocol.clone())
        }
    })
}

fn verdicts_match(recording: &Recording, export: &EncodedHistory, result: &CheckResult) -> bool {
    let has_level = export.settings.level.is_some();
    match (&recording.outcome.ending, result.said) {
        (_, CheckVerdict::Undecided) | (Ending::Passed, CheckVerdict::Violated) => false,
        (Ending::Violated(violation), CheckVerdict::Violated)
            if is_history_violation(violation) =>
        {
            export.is_equivalent || is_same_violation(violation, &result.data)
        }
        // A protocol with a custom model and no consistency level may check the history in one of
        // its own properties.
        (Ending::Violated(violation), CheckVerdict::Ok) => {
            !is_history_violation(violation) && (has_level || export.is_equivalent)
        }
        (_, CheckVerdict::Ok) => true,
        // The run ended before its history was checked, so trust the result only if the models are
        // equivalent.
        (_, CheckVerdict::Violated) if has_level => export.is_equivalent,
        (Ending::Violated(violation), CheckVerdict::Violated) => {
            is_same_violation(violation, &result.data)
        }
        (Ending::Undecided(_) | Ending::OutOfSteps(_), CheckVerdict::Violated) => false,
    }
}

/// Returns true if the checker's report has the same reason code as the run's violation, or
/// includes the violating operation. A model that only resembles the run's model can fail for an
/// unrelated reason.
fn is_same_violation(violation: &Violation, report: &Value) -> bool {
    let window = report["window"].as_array().into_iter().flatten();
    let mut events = window.filter_map(|operation| operation["index"].as_array()).flatten();
    report["evidence"]["reason"] == violation.reason.as_str()
        || events.any(|event| *event == violation.event.0)
}

impl fmt::Display for HistoryCaveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HistoryCaveat::OtherViolation(property) => write!(
                f,
                "the run violated `{property}`, which is not a consistency or isolation check: the \
                 history does not show this violation"
            ),
            HistoryCaveat::NoVerdict => {
                f.write_str("the run has no verdict: it was undecided or reached a limit")
            }
        }
    }
}

impl fmt::Display for HistoryExportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HistoryExportError::NoResponses => {
                f.write_str("no client operation received a response")
            }
            HistoryExportError::InvalidProcess(name) => {
                write!(f, "invalid process name `{name}`; expected a name such as c1 or c1.2")
            }
            HistoryExportError::UnknownOperations => {
                f.write_str("`squall check` has no model that supports all its operations")
            }
            HistoryExportError::NoHistoryCheck => f.write_str(
                "the run checks neither consistency nor isolation, and `squall check` would give \
                 another verdict",
            ),
            HistoryExportError::UnknownProtocol(name) => write!(
                f,
                "the trace does not record which level the protocol `{name}` checks, so export it \
                 with a program that has this protocol"
            ),
            HistoryExportError::DifferentModel => {
                f.write_str("the nearest model of `squall check` would give another verdict")
            }
        }
    }
}

impl std::error::Error for HistoryExportError {}
