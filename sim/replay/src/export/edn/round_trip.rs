//! Verifies an exported history by running `squall check` on it and comparing the result with the
//! run's verdict.

use super::{Export, json_history};
use crate::recording::Recording;
use serde_json::Value;
use squall_check::command::{CheckOptions, Judged, Said, judge_file};
use squall_engine::run::Ending;
use squall_engine::scenario::facts::{Facts, ISOLATION};
use squall_engine::scenario::tables::Consistency;
use squall_engine::sim::Violation;
use std::fmt;

/// The reason why checking the exported history cannot reproduce the run's verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Caveat {
    /// The run violated the named property, which is not a consistency or isolation check.
    OtherViolation(String),
    /// The run has no verdict, because it was undecided or reached a limit.
    NoVerdict,
}

/// The reason why a history cannot be exported in a form that reproduces the run's verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Inexpressible {
    /// No client operation completed with a response.
    NoAnswers,
    /// The recording contains an invalid process name.
    Process(String),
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

impl Caveat {
    /// Returns the caveat that applies to the recorded run, if any.
    pub(super) fn of(recording: &Recording) -> Option<Caveat> {
        match &recording.outcome.ending {
            Ending::Passed => None,
            Ending::Violated(violation) if is_about_history(violation) => None,
            Ending::Violated(violation) => Some(Caveat::OtherViolation(violation.property.clone())),
            Ending::Undecided(_) | Ending::OutOfSteps(_) => Some(Caveat::NoVerdict),
        }
    }
}

fn is_about_history(violation: &Violation) -> bool {
    Consistency::named(&violation.property).is_some() || violation.property == ISOLATION.name
}

pub(super) fn export_checked(
    recording: &Recording,
    facts: Option<&Facts>,
) -> Result<Vec<u8>, Inexpressible> {
    let history = json_history(recording).map_err(Inexpressible::Process)?;
    if history.answered() == 0 {
        return Err(Inexpressible::NoAnswers);
    }
    let export = Export::new(recording, facts, &history).ok_or(Inexpressible::UnknownOperations)?;
    drop(history);
    let mut edn = Vec::new();
    export.write(&mut edn).expect("writing to memory cannot fail");
    // If the run's checker already exhausted its budget on this history, do not repeat the search.
    let is_undecided = matches!(recording.outcome.ending, Ending::Undecided(_));
    if is_undecided && export.settings.level.is_some() {
        return Ok(edn);
    }
    let options = CheckOptions { brief: true, ..CheckOptions::default() };
    let judged = judge_file(&edn[..], &options).map_err(|_| Inexpressible::DifferentModel)?;
    if agrees(recording, &export, &judged) {
        return Ok(edn);
    }
    Err(match (&export.settings.level, facts) {
        (Some(_), _) => Inexpressible::DifferentModel,
        (None, Some(_)) => Inexpressible::NoHistoryCheck,
        (None, None) => {
            Inexpressible::UnknownProtocol(recording.header.plan.scenario.protocol.clone())
        }
    })
}

fn agrees(recording: &Recording, export: &Export, judged: &Judged) -> bool {
    let has_level = export.settings.level.is_some();
    match (&recording.outcome.ending, judged.said) {
        (_, Said::Undecided) | (Ending::Passed, Said::Violated) => false,
        (Ending::Violated(violation), Said::Violated) if is_about_history(violation) => {
            export.is_equivalent || is_same_violation(violation, &judged.data)
        }
        // A protocol with a custom model and no consistency level may check the history in one of
        // its own properties.
        (Ending::Violated(violation), Said::Ok) => {
            !is_about_history(violation) && (has_level || export.is_equivalent)
        }
        (_, Said::Ok) => true,
        // The run ended before its history was checked, so trust the result only if the models are
        // equivalent.
        (_, Said::Violated) if has_level => export.is_equivalent,
        (Ending::Violated(violation), Said::Violated) => is_same_violation(violation, &judged.data),
        (Ending::Undecided(_) | Ending::OutOfSteps(_), Said::Violated) => false,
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

impl fmt::Display for Caveat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Caveat::OtherViolation(property) => write!(
                f,
                "the run violated `{property}`, which is not a consistency or isolation check: the \
                 history does not show this violation"
            ),
            Caveat::NoVerdict => {
                f.write_str("the run has no verdict: it was undecided or reached a limit")
            }
        }
    }
}

impl fmt::Display for Inexpressible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Inexpressible::NoAnswers => f.write_str("no client operation received a response"),
            Inexpressible::Process(name) => {
                write!(f, "invalid process name `{name}`; expected a name such as c1 or c1.2")
            }
            Inexpressible::UnknownOperations => {
                f.write_str("`squall check` has no model that supports all its operations")
            }
            Inexpressible::NoHistoryCheck => f.write_str(
                "the run checks neither consistency nor isolation, and `squall check` would give \
                 another verdict",
            ),
            Inexpressible::UnknownProtocol(name) => write!(
                f,
                "the trace does not record which level the protocol `{name}` checks, so export it \
                 with a program that has this protocol"
            ),
            Inexpressible::DifferentModel => {
                f.write_str("the nearest model of `squall check` would give another verdict")
            }
        }
    }
}

impl std::error::Error for Inexpressible {}
