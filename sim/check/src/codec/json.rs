//! Converts a history of JSON operations, as stored in a trace, to a history file. The model is
//! identified only by its name.

use super::{Codec, encode};
use crate::format::{CheckSettings, Datum, Recording};
use crate::history::{Completion, History, Operation};
use crate::models::{
    Bank, CasRegisterAnswer, CasRegisterOp, Counter, GrowingList, GrowingSet, Lease, Lock, Log,
    MultiRegister, Queue, Set, TextKv, TextKvAnswer, TextKvOp, UniqueIds,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;

/// A history encoded for one of the built-in models of `squall check`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Encoded {
    /// The encoded calls.
    pub recording: Recording,
    /// The model and its initial value.
    pub settings: CheckSettings,
    /// Whether the built-in model is known to be equivalent to the original model. If false, it was
    /// chosen because its operations look similar, and it may be stricter or more permissive.
    pub is_equivalent: bool,
}

type JsonHistory = History<Value, Value>;

/// A built-in model of `squall check` that histories can be encoded for.
struct Target {
    name: &'static str,
    /// Names of the equivalent Rust models, as returned by [`crate::model_name`].
    equivalent: &'static [&'static str],
    initial: Option<u64>,
    encode: fn(&JsonHistory) -> Option<Recording>,
}

const fn target(
    name: &'static str,
    equivalent: &'static [&'static str],
    encode: fn(&JsonHistory) -> Option<Recording>,
) -> Target {
    Target { name, equivalent, initial: None, encode }
}

/// The built-in models. A Rust model with no equivalent uses the first entry that can decode all
/// its operations.
const TARGETS: [Target; 18] = [
    target("kv", &["Kv", "TextKv"], encode_keys),
    Target {
        initial: Some(0),
        ..target("cas-register", &["Register", "CasRegister"], encode_register)
    },
    target("set", &["Set"], encode_as::<Set>),
    target("growing-set", &["GrowingSet"], encode_as::<GrowingSet>),
    target("counter", &["Counter"], encode_as::<Counter>),
    target("lock", &["Lock"], encode_as::<Lock>),
    target("semaphore-2", &["Semaphore"], encode_as::<Lock>),
    target("semaphore-3", &["Semaphore<3>"], encode_as::<Lock>),
    target("lease", &["Lease"], encode_as::<Lease>),
    target("queue", &["Queue"], encode_as::<Queue>),
    target("stack", &["Stack"], encode_as::<Queue>),
    target("priority-queue", &["PriorityQueue"], encode_as::<Queue>),
    target("log", &["Log"], encode_as::<Log>),
    target("list", &["GrowingList"], encode_as::<GrowingList>),
    target("multi-register", &["MultiRegister"], encode_as::<MultiRegister>),
    target("bank", &[], encode_as::<Bank<8, 10>>),
    target("bank-8x10", &["Bank<8, 10>"], encode_as::<Bank<8, 10>>),
    target("unique-ids", &["UniqueIds"], encode_as::<UniqueIds>),
];

/// Encodes a history of the Rust model named `model`. Returns `None` if no built-in model of
/// `squall check` supports its operations.
#[must_use]
pub fn encode_json(model: &str, history: &History<Value, Value>) -> Option<Encoded> {
    let equivalent = TARGETS.iter().find(|target| target.equivalent.contains(&model));
    equivalent.into_iter().chain(&TARGETS).find_map(|target| {
        let recording = (target.encode)(history)?;
        let settings = CheckSettings {
            model: Some(target.name.to_owned()),
            initial: target.initial.map(Datum::from),
            ..CheckSettings::default()
        };
        Some(Encoded { recording, settings, is_equivalent: target.equivalent.contains(&model) })
    })
}

/// Deserializes `value`, falling back to its only field that deserializes as `T`. Models often wrap
/// the operations of another model, as in `{"kv": {"read": {"key": 0}}}`.
fn unwrap<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok().or_else(|| {
        let mut inner = value.as_object()?.values().filter_map(unwrap);
        let first = inner.next()?;
        inner.next().is_none().then_some(first)
    })
}

fn convert<O, A>(
    history: &JsonHistory,
    operation: impl Fn(&Value) -> Option<O>,
    answer: impl Fn(&Value) -> Option<A>,
) -> Option<History<O, A>> {
    let operations = history.operations.iter().map(|original| {
        let completion = match &original.completion {
            Completion::Ok { at, answer: json } => {
                Completion::Ok { at: *at, answer: answer(json)? }
            }
            Completion::Failed { at } => Completion::Failed { at: *at },
            Completion::Unknown => Completion::Unknown,
        };
        let (process, invoked) = (original.process, original.invoked);
        Some(Operation { process, invoked, operation: operation(&original.operation)?, completion })
    });
    Some(History { operations: operations.collect::<Option<_>>()? })
}

fn encode_as<M: Codec>(history: &JsonHistory) -> Option<Recording>
where
    M::Operation: DeserializeOwned,
    M::Answer: DeserializeOwned,
{
    Some(encode::<M>(&convert(history, unwrap, unwrap)?))
}

/// Key-value store operations, with their common aliases.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum KeyOp {
    #[serde(alias = "get")]
    Read {
        key: Datum,
    },
    #[serde(alias = "put", alias = "set")]
    Write {
        key: Datum,
        value: Datum,
    },
    Delete {
        key: Datum,
    },
    Append {
        key: Datum,
        text: Arc<str>,
    },
    Cas {
        key: Datum,
        expected: Datum,
        new: Datum,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum KeyAnswer {
    Value(Datum),
    #[serde(alias = "ok", alias = "done")]
    Written,
    Swapped(bool),
}

fn text(datum: &Datum) -> Option<Arc<str>> {
    datum.held().map(Arc::from)
}

fn encode_keys(history: &JsonHistory) -> Option<Recording> {
    let operation = |json: &Value| {
        Some(match unwrap(json)? {
            KeyOp::Read { key } => TextKvOp::Get { key: text(&key)? },
            KeyOp::Write { key, value } => TextKvOp::Put { key: text(&key)?, value: text(&value) },
            KeyOp::Delete { key } => TextKvOp::Put { key: text(&key)?, value: None },
            KeyOp::Append { key, text: suffix } => {
                TextKvOp::Append { key: text(&key)?, text: suffix }
            }
            KeyOp::Cas { key, expected, new } => {
                TextKvOp::Cas { key: text(&key)?, expected: text(&expected), new: text(&new) }
            }
        })
    };
    let answer = |json: &Value| {
        Some(match unwrap(json)? {
            KeyAnswer::Value(value) => TextKvAnswer::Value(text(&value)),
            KeyAnswer::Written => TextKvAnswer::Written,
            KeyAnswer::Swapped(swapped) => TextKvAnswer::Swapped(swapped),
        })
    };
    Some(encode::<TextKv>(&convert(history, operation, answer)?))
}

/// Encodes a `CasRegister` or `Register` history. The operations and results of `Register` are a
/// subset of those of `CasRegister`.
fn encode_register(history: &JsonHistory) -> Option<Recording> {
    let text = |number: u64| Some(Arc::from(number.to_string()));
    let operation = |json: &Value| {
        let key = Arc::from("");
        Some(match unwrap(json)? {
            CasRegisterOp::Read => TextKvOp::Get { key },
            CasRegisterOp::Write(value) => TextKvOp::Put { key, value: text(value) },
            CasRegisterOp::Cas { expected, new } => {
                TextKvOp::Cas { key, expected: text(expected), new: text(new) }
            }
        })
    };
    let answer = |json: &Value| {
        Some(match unwrap(json)? {
            CasRegisterAnswer::Value(value) => TextKvAnswer::Value(text(value)),
            CasRegisterAnswer::Ok => TextKvAnswer::Written,
            CasRegisterAnswer::Swapped => TextKvAnswer::Swapped(true),
            CasRegisterAnswer::Mismatch => TextKvAnswer::Swapped(false),
        })
    };
    Some(encode::<TextKv>(&convert(history, operation, answer)?))
}
