//! Converts between the calls in a history file and the operations of a model.
//!
//! A call that the model cannot decode is never skipped. It is reported as an error with its line
//! and field.

pub(crate) mod independent;
mod json;
mod kafka;
mod kv;
mod numeric;
pub(crate) mod value_names;

pub use json::{Encoded, encode_json};
pub(crate) use kv::{distinguish_empty_strings, is_delete, remove_unknown_reads};

use crate::format::{Call, Datum, FormatError, Outcome, Recording};
use crate::{Completion, History, Model, Operation};

/// How to interpret an operation that completed with `fail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailMeans {
    /// The operation had no effect and reveals nothing about the state. This is Jepsen's
    /// interpretation.
    #[default]
    DidNotHappen,
    /// The service rejected the operation because of its current state: for example, a
    /// compare-and-set found a different value, a lock was held or a queue was empty. Porcupine
    /// interprets its etcd logs this way.
    Mismatch,
}

/// A call decoded into a model's operation and completion.
pub type Decoded<M> = (<M as Model>::Operation, Completion<<M as Model>::Answer>);

/// An error from decoding a call into a model's operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodecError {
    /// The name of the invalid field.
    pub field: &'static str,
    /// A description of the error.
    pub problem: String,
}

/// A model whose histories can be read from and written to files.
pub trait Codec: Model {
    /// The model's name on the command line.
    const NAME: &'static str;

    /// A summary of the model's operations, shown in help text.
    const ABOUT: &'static str;

    /// Whether operations carry a key.
    const HAS_KEYS: bool = false;

    /// Decodes `call`. Returns `None` if the call carries no information, such as a read that never
    /// completed.
    ///
    /// # Errors
    /// Returns an error if `call` is not a valid operation of this model.
    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError>;

    /// Encodes `operation` as a function name, key, argument and result.
    fn encode(operation: &Self::Operation, answer: Option<&Self::Answer>) -> EncodedOperation;
}

/// An operation in the form that is written to a history file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedOperation {
    /// The name of the operation.
    pub function: &'static str,
    /// The key, if the operation has one.
    pub key: Option<Datum>,
    /// The operation's argument.
    pub value: Datum,
    /// The result, if the operation completed.
    pub answer: Datum,
}

/// Decodes a recording into a history of model `M`.
///
/// # Errors
/// Returns an error if any call is not a valid operation of the model.
pub fn decode<M: Codec>(
    recording: &Recording,
    fail: FailMeans,
) -> Result<History<M::Operation, M::Answer>, FormatError> {
    let mut history = History { operations: Vec::with_capacity(recording.calls.len()) };
    let is_paired = M::HAS_KEYS && independent::has_keyed_values(recording);
    for call in &recording.calls {
        let split_call = if is_paired { Some(independent::extract_key(call)?) } else { None };
        let call = split_call.as_ref().unwrap_or(call);
        let decoded = M::decode(call, fail)
            .map_err(|error| FormatError::in_field(call.line, error.field, error.problem))?;
        let Some((operation, completion)) = decoded else { continue };
        let (process, invoked) = (call.process, call.invoked);
        history.operations.push(Operation { process, invoked, operation, completion });
    }
    Ok(history)
}

/// Encodes a history of model `M` as a recording.
#[must_use]
pub fn encode<M: Codec>(history: &History<M::Operation, M::Answer>) -> Recording {
    let calls = (1..).zip(&history.operations).map(|(line, operation)| {
        let encoded = M::encode(&operation.operation, operation.answer());
        let outcome = match operation.completion {
            Completion::Ok { at, .. } => Outcome::Ok { at, value: encoded.answer },
            Completion::Failed { at } => Outcome::Fail { at, value: Datum::Nil },
            Completion::Unknown => Outcome::Unknown,
        };
        Call {
            line,
            process: operation.process,
            invoked: operation.invoked,
            function: encoded.function.to_owned(),
            key: encoded.key,
            value: encoded.value,
            outcome,
        }
    });
    Recording { calls: calls.collect() }
}

pub(crate) fn field_error<T>(
    field: &'static str,
    problem: impl Into<String>,
) -> Result<T, CodecError> {
    Err(CodecError { field, problem: problem.into() })
}

/// Returns the error for an operation name that the model does not support.
pub(crate) fn unknown_operation<T>(call: &Call, supported: &str) -> Result<T, CodecError> {
    field_error("f", format!("unknown operation `{}`; expected one of {supported}", call.function))
}

/// Decodes the completion of `call`, using `decode_result` for a successful result.
///
/// All models interpret `fail` through this function. A failed call had no effect, unless `fail` is
/// `Mismatch` and the model supplies `mismatch_result`.
pub(crate) fn decode_completion<A>(
    call: &Call,
    fail: FailMeans,
    mismatch_result: Option<A>,
    decode_result: impl FnOnce(&Datum) -> Result<A, CodecError>,
) -> Result<Completion<A>, CodecError> {
    Ok(match &call.outcome {
        Outcome::Ok { at, value } => Completion::Ok { at: *at, answer: decode_result(value)? },
        Outcome::Fail { at, .. } => match (fail, mismatch_result) {
            (FailMeans::Mismatch, Some(answer)) => Completion::Ok { at: *at, answer },
            _ => Completion::Failed { at: *at },
        },
        Outcome::Unknown => Completion::Unknown,
    })
}
