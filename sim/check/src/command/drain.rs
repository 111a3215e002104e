//! Takes as Jepsen's tests write them: `drain`, which is as many takes as there was left and one
//! that finds nothing, and words for an empty queue.

use crate::format::{Call, Datum, FormatError, Outcome, Transcript};

/// How far apart positions are moved, so that there is room for the takes of a drain.
const ROOM: u64 = 1 << 24;

fn is_put(call: &Call) -> bool {
    matches!(call.function.as_str(), "enqueue" | "put" | "push" | "add")
}

/// Replaces the answers `:empty` and `:exhausted` by nil, unless such a word was put in.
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

/// Replaces every `drain` by the takes that it was.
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

/// The takes that a drain was. Of one that was never answered nobody knows how many there were; no
/// more than there are `puts`.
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
                let problem = format!("a drain is answered by a list of what it took, not {value}");
                return Err(FormatError::field(call.line, "value", problem));
            };
            // Where nothing else happened in between, it took one after the other.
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
