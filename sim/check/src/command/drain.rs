//! Normalises the dequeues in Jepsen's queue tests. A `drain` expands to one dequeue per remaining
//! element plus one that finds the queue empty, and the keywords for an empty queue become nil.

use crate::format::{Call, Datum, FormatError, Outcome, Transcript};

/// Positions are multiplied by this factor to leave gaps for the dequeues of a drain.
const ROOM: u64 = 1 << 24;

fn is_put(call: &Call) -> bool {
    matches!(call.function.as_str(), "enqueue" | "put" | "push" | "add")
}

/// Replaces the results `:empty` and `:exhausted` with nil, unless either keyword was enqueued.
pub(super) fn read_empty(calls: &mut [Call]) {
    let is_word = |value: &Datum| matches!(value.text(), Some("empty" | "exhausted"));
    if calls.iter().any(|call| is_put(call) && is_word(&call.value)) {
        return;
    }
    for call in calls {
        if let Outcome::Ok { value, .. } = &mut call.outcome
            && is_word(value)
        {
            *value = Datum::Nil;
        }
    }
}

/// Replaces every `drain` with the equivalent dequeues.
pub(super) fn expand(transcript: &mut Transcript) -> Result<(), FormatError> {
    let is_drain = |call: &Call| call.function == "drain";
    if !transcript.recording.calls.iter().any(is_drain) {
        return Ok(());
    }
    let puts = transcript.recording.calls.iter().filter(|call| is_put(call)).count();
    let mut wrong = None;
    transcript.flat_map(|mut call| {
        call.invoked *= ROOM;
        if let Some(at) = call.outcome.at() {
            *at *= ROOM;
        }
        if !is_drain(&call) {
            return vec![call];
        }
        takes(call, puts).unwrap_or_else(|error| {
            wrong.get_or_insert(error);
            Vec::new()
        })
    });
    wrong.map_or(Ok(()), Err)
}

/// Returns the dequeues equivalent to a drain. A drain with an unknown outcome becomes `puts`
/// indeterminate dequeues, the most that it could have performed.
fn takes(call: Call, puts: usize) -> Result<Vec<Call>, FormatError> {
    let take = |place: usize, outcome| Call {
        function: String::from("dequeue"),
        invoked: call.invoked + place as u64,
        value: Datum::Nil,
        outcome,
        ..call.clone()
    };
    match &call.outcome {
        Outcome::Fail { .. } => Ok(Vec::new()),
        Outcome::Unknown => Ok((0..puts).map(|place| take(place, Outcome::Unknown)).collect()),
        Outcome::Ok { at, value } => {
            let Some(taken) = value.list() else {
                let problem = format!("expected drain to return a list of elements, found {value}");
                return Err(FormatError::field(call.line, "value", problem));
            };
            // If no other event falls within the drain, its dequeues are sequential.
            let is_alone = at - call.invoked == ROOM;
            let answers = taken.iter().cloned().chain([Datum::Nil]);
            let takes = answers.enumerate().map(|(place, value)| {
                let place = 2 * place;
                let ended = if is_alone { call.invoked } else { *at };
                take(place, Outcome::Ok { at: ended + place as u64 + 1, value })
            });
            Ok(takes.collect())
        }
    }
}
