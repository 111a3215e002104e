//! Normalises the dequeues in Jepsen's queue tests. A `drain` expands to one dequeue per remaining
//! element plus one that finds the queue empty, and the keywords for an empty queue become nil.

use crate::format::{Call, Datum, FormatError, Outcome};
use crate::internal::Transcript;

/// Positions are multiplied by this factor to leave gaps for the dequeues of a drain.
const POSITION_SCALE: u64 = 1 << 24;

fn is_enqueue(call: &Call) -> bool {
    matches!(call.function.as_str(), "enqueue" | "put" | "push" | "add")
}

/// Replaces the results `:empty` and `:exhausted` with nil, unless either keyword was enqueued.
pub(super) fn normalize_empty_results(calls: &mut [Call]) {
    let is_empty_keyword = |value: &Datum| matches!(value.text(), Some("empty" | "exhausted"));
    if calls.iter().any(|call| is_enqueue(call) && is_empty_keyword(&call.value)) {
        return;
    }
    for call in calls {
        if let Outcome::Ok { value, .. } = &mut call.outcome
            && is_empty_keyword(value)
        {
            *value = Datum::Nil;
        }
    }
}

/// Replaces every `drain` with the equivalent dequeues.
pub(super) fn expand_drains(transcript: &mut Transcript) -> Result<(), FormatError> {
    let is_drain = |call: &Call| call.function == "drain";
    if !transcript.recording.calls.iter().any(is_drain) {
        return Ok(());
    }
    let puts = transcript.recording.calls.iter().filter(|call| is_enqueue(call)).count();
    let mut first_error = None;
    transcript.flat_map(|mut call| {
        call.invoked *= POSITION_SCALE;
        if let Some(at) = call.outcome.completion_position_mut() {
            *at *= POSITION_SCALE;
        }
        if !is_drain(&call) {
            return vec![call];
        }
        drain_to_dequeues(call, puts).unwrap_or_else(|error| {
            first_error.get_or_insert(error);
            Vec::new()
        })
    });
    first_error.map_or(Ok(()), Err)
}

/// Returns the dequeues equivalent to a drain. A drain with an unknown outcome becomes `puts`
/// indeterminate dequeues, the most that it could have performed.
fn drain_to_dequeues(call: Call, puts: usize) -> Result<Vec<Call>, FormatError> {
    let dequeue = |offset: usize, outcome| Call {
        function: String::from("dequeue"),
        invoked: call.invoked + offset as u64,
        value: Datum::Nil,
        outcome,
        ..call.clone()
    };
    match &call.outcome {
        Outcome::Fail { .. } => Ok(Vec::new()),
        Outcome::Unknown => Ok((0..puts).map(|offset| dequeue(offset, Outcome::Unknown)).collect()),
        Outcome::Ok { at, value } => {
            let Some(taken) = value.list() else {
                let problem = format!("expected drain to return a list of elements, found {value}");
                return Err(FormatError::in_field(call.line, "value", problem));
            };
            // If no other event falls within the drain, its dequeues are sequential.
            let is_uninterrupted = at - call.invoked == POSITION_SCALE;
            let results = taken.iter().cloned().chain([Datum::Nil]);
            let dequeues = results.enumerate().map(|(offset, value)| {
                let offset = 2 * offset;
                let ended = if is_uninterrupted { call.invoked } else { *at };
                dequeue(offset, Outcome::Ok { at: ended + offset as u64 + 1, value })
            });
            Ok(dequeues.collect())
        }
    }
}
