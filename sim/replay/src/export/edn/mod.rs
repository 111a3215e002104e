//! Exports the client history in Jepsen's EDN format, for Knossos, Elle and `squall check`.
//!
//! A compare-and-set that found a different value is written as `:fail`. If there are several keys,
//! each value is written as `[key value]`. The first entry records the model and the consistency
//! level that the run checked.

mod round_trip;
mod untyped;

use crate::recording::Recording;
use round_trip::{HistoryCaveat, HistoryExportError};
use serde_json::Value;
use squall_check::format::{self, Call, CheckSettings, Datum, Outcome, write_edn_with_settings};
use squall_check::txn::Level;
use squall_check::{Budget, Completion, History, Operation, Process, encode_json};
use squall_engine::ids::Time;
use squall_engine::scenario::protocol_info::ProtocolInfo;
use squall_engine::scenario::tables::{Consistency, Isolation};
use squall_engine::subject::declared_name;
use squall_engine::trace::{OperationRecord, RawJson};
use std::error::Error;
use std::fmt::Display;
use std::io::{self, Write};

impl Recording {
    /// Returns the client history as EDN, after verifying that `squall check` gives the same
    /// verdict as the run. `info` describes the run's protocol, if the protocol is available.
    ///
    /// # Errors
    /// Returns an error if `squall check` would give a different verdict, or has no model for the
    /// operations.
    pub fn checked_history(
        &self,
        info: Option<&ProtocolInfo>,
    ) -> Result<Vec<u8>, impl Error + use<>> {
        round_trip::export_and_verify(self, info)
    }

    /// Returns a note for the user if the run's verdict is not based on the client history.
    #[must_use]
    pub fn history_caveat(&self) -> Option<impl Display + use<>> {
        HistoryCaveat::from_recording(self)
    }

    /// Writes the client history as EDN, without verifying the verdict. Operations that match no
    /// model of `squall check` keep their original names.
    ///
    /// # Errors
    /// Returns an error if writing fails, or if the recording contains an invalid process name.
    pub fn write_history(
        &self,
        info: Option<&ProtocolInfo>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let history = build_json_history(self).map_err(|process| {
            io::Error::new(io::ErrorKind::InvalidData, HistoryExportError::InvalidProcess(process))
        })?;
        match EncodedHistory::new(self, info, &history) {
            Some(export) => export.write(out),
            None => {
                format::write_edn(&apply_jepsen_conventions(untyped::encode_calls(&history)), out)
            }
        }
    }
}

/// A history encoded for one of the models of `squall check`.
struct EncodedHistory {
    calls: format::Recording,
    settings: CheckSettings,
    /// Whether the chosen model is known to be equivalent to the model that the run used.
    is_equivalent: bool,
}

impl EncodedHistory {
    /// Returns `None` if no model supports all operations in the history.
    fn new(
        recording: &Recording,
        info: Option<&ProtocolInfo>,
        history: &History<Value, Value>,
    ) -> Option<EncodedHistory> {
        let plan = &recording.header.plan;
        // A trace does not store the protocol's default consistency model, so prefer the model
        // named in the violation.
        let violated = recording.violation().and_then(|it| Consistency::from_name(&it.property));
        let default = info.and_then(|info| info.consistencies.first().copied());
        let consistency = violated.or(plan.checks.consistency).or(default);
        let isolation = plan.checks.isolation.or(info.and_then(|info| info.isolation));
        let has_steps = recording.operations.iter().any(|it| !it.transaction.is_empty());
        let mut export = if has_steps {
            let calls =
                history.operations.iter().zip(&recording.operations).map(encode_transaction);
            let mut settings = CheckSettings::default();
            settings.level = isolation_level(consistency, isolation).map(|it| it.name().to_owned());
            let calls = format::Recording { calls: calls.collect() };
            EncodedHistory { calls, settings, is_equivalent: true }
        } else {
            let modelled = extract_model_operations(history);
            let model = info.map_or("", |info| info.model);
            let encoded = encode_json(model, modelled.as_ref().unwrap_or(history))?;
            let mut settings = encoded.settings;
            let checked = consistency.filter(|consistency| *consistency != Consistency::None);
            settings.level = checked.map(|consistency| consistency.name().to_owned());
            settings.settled = first_converged_event(recording);
            let calls = apply_jepsen_conventions(encoded.recording.calls);
            EncodedHistory { calls, settings, is_equivalent: encoded.is_equivalent }
        };
        if plan.limits.check > Budget::default().0 {
            export.settings.budget = Some(plan.limits.check);
        }
        Some(export)
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        write_edn_with_settings(&self.calls, &self.settings, out)
    }
}

/// Replaces each declared operation with its model operation, and drops those without a model.
/// Returns `None` if no declared operation has a model.
fn extract_model_operations(history: &History<Value, Value>) -> Option<History<Value, Value>> {
    let mut operations = Vec::new();
    for entry in &history.operations {
        declared_name(&entry.operation)?;
        let Some(model) = entry.operation["declared"].get("model") else { continue };
        let mut entry = Operation { operation: model.clone(), ..entry.clone() };
        if let Completion::Ok { answer, .. } = &mut entry.completion {
            *answer = answer["declared"]["model"].clone();
        }
        operations.push(entry);
    }
    (!operations.is_empty()).then_some(History { operations })
}

/// Returns the stronger of the isolation levels implied by the run's consistency and isolation
/// checks.
fn isolation_level(
    consistency: Option<Consistency>,
    isolation: Option<Isolation>,
) -> Option<Level> {
    match (consistency, isolation) {
        (Some(Consistency::Linearizable), _)
        | (_, Some(Isolation::At(Level::StrictSerializable))) => Some(Level::StrictSerializable),
        (Some(Consistency::Sequential), _) => Some(Level::StrongSessionSerializable),
        (_, Some(Isolation::At(level))) => Some(level),
        (_, Some(Isolation::None) | None) => None,
    }
}

/// Returns the id of the first event at which reads must have converged. The id is past the last
/// event if the run ended before the convergence deadline.
fn first_converged_event(recording: &Recording) -> Option<u64> {
    let settled = Time::ZERO + recording.header.plan.settled_from()?;
    Some(recording.count_events_before(settled) as u64 + 1)
}

/// Builds the JSON history of a recording. Fails with the offending name if a process name is not
/// of the form `c1` or `c1.2`.
fn build_json_history(recording: &Recording) -> Result<History<Value, Value>, String> {
    let operations = recording.operations.iter().map(|recorded| {
        let process = parse_process(&recorded.process).ok_or_else(|| recorded.process.clone())?;
        let completion = match (recorded.completed, recorded.ended.as_str()) {
            (Some(at), "ok") => {
                let response = recorded.told.as_ref().map_or(Value::Null, RawJson::value);
                Completion::Ok { at: at.0, answer: response }
            }
            (Some(at), _) => Completion::Failed { at: at.0 },
            (None, _) => Completion::Unknown,
        };
        let (invoked, operation) = (recorded.invoked.0, recorded.call.value());
        Ok(Operation { process, invoked, operation, completion })
    });
    Ok(History { operations: operations.collect::<Result<_, String>>()? })
}

fn parse_process(text: &str) -> Option<Process> {
    let (client, lane) = text.split_once('.').unwrap_or((text, "1"));
    let lane = lane.parse().ok().filter(|lane| *lane > 0)?;
    Some(Process { client: client.strip_prefix('c')?.parse().ok()?, lane })
}

/// Encodes a transaction in Elle's format: `txn` with a list of `[f key value]` micro-operations.
fn encode_transaction((operation, recorded): (&Operation<Value, Value>, &OperationRecord)) -> Call {
    let steps = |with_results| {
        Datum::List(recorded.transaction.iter().map(|step| step.to_datum(with_results)).collect())
    };
    let outcome = match operation.completion {
        Completion::Ok { at, .. } => Outcome::Ok { at, value: steps(true) },
        Completion::Failed { at } => Outcome::Fail { at, value: steps(false) },
        Completion::Unknown => Outcome::Unknown,
    };
    let Operation { process, invoked, .. } = *operation;
    let function = "txn".to_string();
    Call { line: 0, process, invoked, function, key: None, value: steps(false), outcome }
}

/// Applies Jepsen's conventions: a completion without a result repeats the argument, and if there
/// are several keys, each value becomes `[key value]`.
fn apply_jepsen_conventions(mut calls: Vec<Call>) -> format::Recording {
    let first = calls.iter().find_map(|call| call.key.clone());
    let has_several_keys = calls.iter().any(|call| call.key.is_some() && call.key != first);
    for call in &mut calls {
        let key = call.key.take().filter(|_| has_several_keys);
        let key =
            key.map(|key| key.text().and_then(|it| it.parse().ok()).map_or(key, Datum::Number));
        let keyed = |value: &Datum| match &key {
            Some(key) => Datum::List(vec![key.clone(), value.clone()]),
            None => value.clone(),
        };
        call.value = keyed(&call.value);
        match &mut call.outcome {
            Outcome::Ok { value: value @ Datum::Bool(true), .. } if call.function == "cas" => {
                *value = call.value.clone();
            }
            Outcome::Ok { value, .. } => *value = keyed(value),
            Outcome::Fail { value, .. } => *value = call.value.clone(),
            Outcome::Unknown => {}
        }
    }
    format::Recording { calls }
}
