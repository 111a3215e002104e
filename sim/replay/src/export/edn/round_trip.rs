//! Exports a history only if `squall check` gives the run's verdict on it, which is established by
//! checking the export itself.

use super::{Export, json_history};
use crate::recording::Recording;
use serde_json::Value;
use squall_check::command::{CheckOptions, Judged, Said, judge_file};
use squall_engine::run::Ending;
use squall_engine::scenario::facts::{Facts, ISOLATION};
use squall_engine::scenario::tables::Consistency;
use squall_engine::sim::Violation;
use std::fmt;

/// Why checking a history cannot repeat the verdict of its run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Caveat {
    /// The run violated this property, which is neither its consistency nor its isolation.
    OtherViolation(String),
    /// The run was undecided or reached a limit.
    NoVerdict,
}

/// Why a history cannot be exported with the run's verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Inexpressible {
    /// No operation was answered.
    NoAnswers,
    /// The recording names this process, which cannot exist.
    Process(String),
    /// No model of `squall check` has the operations.
    UnknownOperations,
    /// The run checks neither consistency nor isolation, and `squall check` has another verdict.
    NoHistoryCheck,
    /// A trace does not say what its protocol checks, and this protocol is not available.
    UnknownProtocol(String),
    /// The nearest model of `squall check` has another verdict.
    DifferentModel,
}

impl Caveat {
    /// The caveat that applies to a run, if any.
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
    // A history that exhausted the run's budget is not searched a second time.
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
        // With its own model and no level, a protocol may check the history in a property.
        (Ending::Violated(violation), Said::Ok) => {
            !is_about_history(violation) && (has_level || export.is_equivalent)
        }
        (_, Said::Ok) => true,
        // The run ended before it checked its history, so only an equivalent check can be trusted.
        (_, Said::Violated) if has_level => export.is_equivalent,
        (Ending::Violated(violation), Said::Violated) => is_same_violation(violation, &judged.data),
        (Ending::Undecided(_) | Ending::OutOfSteps(_), Said::Violated) => false,
    }
}

/// Whether the checker's report has the run's reason, or involves the operation that the run
/// blames. A model that only looks like the run's can be violated for an unrelated reason.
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
            Inexpressible::NoAnswers => f.write_str("no operation of a client was answered"),
            Inexpressible::Process(name) => {
                write!(f, "`{name}` is no process, such as c1 or c1.2")
            }
            Inexpressible::UnknownOperations => {
                f.write_str("`squall check` has no model with all its operations")
            }
            Inexpressible::NoHistoryCheck => f.write_str(
                "the run checks neither consistency nor isolation, and `squall check` would give \
                 another verdict",
            ),
            Inexpressible::UnknownProtocol(name) => write!(
                f,
                "the trace does not say which level the protocol `{name}` checks, so export it \
                 with a program that has this protocol"
            ),
            Inexpressible::DifferentModel => {
                f.write_str("the nearest model of `squall check` would give another verdict")
            }
        }
    }
}

impl std::error::Error for Inexpressible {}
