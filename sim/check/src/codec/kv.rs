//! Codec for registers and key-value stores: `read` or `get`, `write` or `put`, `append`, `cas` and
//! `delete`.

use super::{
    Codec, CodecError, Decoded, EncodedOperation, FailMeans, decode_completion, field_error,
    unknown_operation,
};
use crate::format::{Call, Datum, Outcome, Recording};
use crate::internal::{FixedMap, Transcript};
use crate::{TextKv, TextKvAnswer, TextKvOp};
use std::sync::Arc;

impl Codec for TextKv {
    const NAME: &'static str = "kv";
    const ABOUT: &'static str = "read/get, write/put/set, append, cas [from to], delete; by key";

    const HAS_KEYS: bool = true;

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let key = call.key.as_ref().and_then(decode_value).unwrap_or_default();
        let written = |_: &Datum| Ok(TextKvAnswer::Written);
        let value = &call.value;
        Ok(Some(match call.function.as_str() {
            "read" | "get" | "r" => {
                let read = |value: &Datum| Ok(TextKvAnswer::Value(decode_value(value)));
                (TextKvOp::Get { key }, decode_completion(call, fail, None, read)?)
            }
            "write" | "put" | "set" | "w" => {
                let operation = TextKvOp::Put { key, value: decode_value(value) };
                (operation, decode_completion(call, fail, None, written)?)
            }
            _ if is_delete(call) => {
                (TextKvOp::Put { key, value: None }, decode_completion(call, fail, None, written)?)
            }
            "append" => {
                let text = decode_value(value).unwrap_or_default();
                (TextKvOp::Append { key, text }, decode_completion(call, fail, None, written)?)
            }
            "cas" => {
                let Some([expected, new]) = value.list() else {
                    return field_error("value", format!("expected [from to], found {value}"));
                };
                let operation =
                    TextKvOp::Cas { key, expected: decode_value(expected), new: decode_value(new) };
                let swapped =
                    |value: &Datum| Ok(TextKvAnswer::Swapped(*value != Datum::Bool(false)));
                let refused = Some(TextKvAnswer::Swapped(false));
                (operation, decode_completion(call, fail, refused, swapped)?)
            }
            _ => return unknown_operation(call, "read, write, append, cas, delete"),
        }))
    }

    fn encode(operation: &TextKvOp, answer: Option<&TextKvAnswer>) -> EncodedOperation {
        let key = operation.key();
        let key = (!key.is_empty()).then(|| Datum::Text(key.to_string()));
        let (function, value) = match operation {
            TextKvOp::Get { .. } => ("read", Datum::Nil),
            TextKvOp::Put { value, .. } => ("write", encode_value(value)),
            TextKvOp::Append { text, .. } => ("append", Datum::Text(text.to_string())),
            TextKvOp::Cas { expected, new, .. } => {
                ("cas", Datum::List(vec![encode_value(expected), encode_value(new)]))
            }
        };
        let answer = match answer {
            Some(TextKvAnswer::Value(value)) => encode_value(value),
            Some(TextKvAnswer::Swapped(swapped)) => Datum::Bool(*swapped),
            Some(TextKvAnswer::Written) | None => value.clone(),
        };
        EncodedOperation { function, key, value, answer }
    }
}

pub(crate) fn is_delete(call: &Call) -> bool {
    matches!(call.function.as_str(), "delete" | "del" | "remove")
}

fn is_read(call: &Call) -> bool {
    matches!(call.function.as_str(), "read" | "get" | "r")
}

/// Makes `""` a value distinct from nil if the history has a write of `""`, a read of nil and no
/// append. In other histories, such as Porcupine's, `""` means a missing key. Returns true if the
/// history was changed.
pub(crate) fn distinguish_empty_strings(setup: &mut [Call], calls: &mut [Call]) -> bool {
    let is_empty = |datum: &Datum| matches!(datum, Datum::Text(text) if text.is_empty());
    let writes_empty = |call: &Call| match (call.function.as_str(), call.value.list()) {
        ("cas", Some([_, new])) => is_empty(new),
        _ => !is_read(call) && !is_delete(call) && is_empty(&call.value),
    };
    let reads_nil = |call: &Call| {
        is_read(call) && matches!(call.outcome, Outcome::Ok { value: Datum::Nil, .. })
    };
    let appends = |call: &Call| call.function == "append";
    if !calls.iter().any(writes_empty) || !calls.iter().any(reads_nil) || calls.iter().any(appends)
    {
        return false;
    }
    let quote = |datum: &mut Datum| {
        if is_empty(datum) {
            *datum = Datum::Word("\"\"".to_string());
        }
    };
    for call in setup.iter_mut().chain(calls) {
        match &mut call.value {
            Datum::List(items) if call.function == "cas" => items.iter_mut().for_each(quote),
            value => quote(value),
        }
        if let Outcome::Ok { value, .. } = &mut call.outcome {
            quote(value);
        }
    }
    true
}

/// Decodes a register value. Nil and the empty string both mean that the key was never written.
fn decode_value(datum: &Datum) -> Option<Arc<str>> {
    datum.to_register_value().filter(|text| !text.is_empty()).map(Arc::from)
}

fn encode_value(value: &Option<Arc<str>>) -> Datum {
    match value {
        None => Datum::Nil,
        Some(text) => match text.parse() {
            Ok(number) => Datum::Number(number),
            Err(_) => Datum::Text(text.to_string()),
        },
    }
}

/// Removes reads that returned nil after a possible write, because Knossos treats such a nil as an
/// unknown value. Returns the number of calls removed.
pub(crate) fn remove_unknown_reads(transcript: &mut Transcript) -> usize {
    let is_unknown = find_unknown_reads(&transcript.recording);
    let removed = is_unknown.iter().filter(|unknown| **unknown).count();
    if removed > 0 {
        let mut is_unknown = is_unknown.into_iter();
        transcript.retain(|_| !is_unknown.next().unwrap_or_default());
    }
    removed
}

/// Returns, for each call, whether it read nil after a possible write to its key.
fn find_unknown_reads(recording: &Recording) -> Vec<bool> {
    let mut first_writes: FixedMap<Option<&Datum>, u64> = FixedMap::default();
    for call in recording.calls.iter().filter(|call| !is_read(call)) {
        first_writes.entry(call.key.as_ref()).or_insert(call.invoked);
    }
    let is_unknown = |call: &Call| match call.outcome {
        Outcome::Ok { at, value: Datum::Nil } if is_read(call) => {
            first_writes.get(&call.key.as_ref()).is_some_and(|&first_write| first_write < at)
        }
        _ => false,
    };
    recording.calls.iter().map(is_unknown).collect()
}
