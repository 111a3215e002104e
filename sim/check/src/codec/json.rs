//! Converts a history of JSON operations, as stored in a trace, to a history file. The model is
//! identified only by its name.

use super::{Codec, encode};
use crate::format::{CheckSettings, Datum, Recording};
use crate::{
    Bank, CasRegisterAnswer, CasRegisterOp, Completion, Counter, GrowingList, GrowingSet, History,
    Lease, Lock, Log, MultiRegister, Operation, Queue, Set, TextKv, TextKvAnswer, TextKvOp,
    UniqueIds,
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
struct TargetModel {
    name: &'static str,
    /// Names of the equivalent Rust models, as returned by [`crate::model_name`].
    equivalent: &'static [&'static str],
    initial: Option<u64>,
    encode: fn(&JsonHistory) -> Option<Recording>,
}

const fn target_model(
    name: &'static str,
    equivalent: &'static [&'static str],
    encode: fn(&JsonHistory) -> Option<Recording>,
) -> TargetModel {
    TargetModel { name, equivalent, initial: None, encode }
}

/// The built-in models. A Rust model with no equivalent uses the first entry that can decode all
/// its operations.
const TARGETS: [TargetModel; 18] = [
    target_model("kv", &["Kv", "TextKv"], encode_kv),
    TargetModel {
        initial: Some(0),
        ..target_model("cas-register", &["Register", "CasRegister"], encode_register)
    },
    target_model("set", &["Set"], encode_as::<Set>),
    target_model("growing-set", &["GrowingSet"], encode_as::<GrowingSet>),
    target_model("counter", &["Counter"], encode_as::<Counter>),
    target_model("lock", &["Lock"], encode_as::<Lock>),
    target_model("semaphore-2", &["Semaphore"], encode_as::<Lock>),
    target_model("semaphore-3", &["Semaphore<3>"], encode_as::<Lock>),
    target_model("lease", &["Lease"], encode_as::<Lease>),
    target_model("queue", &["Queue"], encode_as::<Queue>),
    target_model("stack", &["Stack"], encode_as::<Queue>),
    target_model("priority-queue", &["PriorityQueue"], encode_as::<Queue>),
    target_model("log", &["Log"], encode_as::<Log>),
    target_model("list", &["GrowingList"], encode_as::<GrowingList>),
    target_model("multi-register", &["MultiRegister"], encode_as::<MultiRegister>),
    target_model("bank", &[], encode_as::<Bank<8, 10>>),
    target_model("bank-8x10", &["Bank<8, 10>"], encode_as::<Bank<8, 10>>),
    target_model("unique-ids", &["UniqueIds"], encode_as::<UniqueIds>),
];

/// Encodes a history of the Rust model named `model`. Returns `None` if no built-in model of
/// `squall check` supports its operations.
#[must_use]
pub fn encode_json(model: &str, history: &History<Value, Value>) -> Option<Encoded> {
    let equivalent = TARGETS.iter().find(|target| target.equivalent.contains(&model));
    equivalent.into_iter().chain(&TARGETS).find_map(|target| {
        let recording = (target.encode)(history)?;
        let mut settings = CheckSettings::default();
        settings.model = Some(target.name.to_owned());
        settings.initial = target.initial.map(Datum::from);
        Some(Encoded { recording, settings, is_equivalent: target.equivalent.contains(&model) })
    })
}

/// Deserializes `value`, falling back to its only field that deserializes as `T`. Models often wrap
/// the operations of another model, as in `{"kv": {"read": {"key": 0}}}`.
fn deserialize_nested<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok().or_else(|| {
        let mut inner = value.as_object()?.values().filter_map(deserialize_nested);
        let first = inner.next()?;
        inner.next().is_none().then_some(first)
    })
}

fn convert_history<O, A>(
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
    Some(encode::<M>(&convert_history(history, deserialize_nested, deserialize_nested)?))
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

fn datum_to_string(datum: &Datum) -> Option<Arc<str>> {
    datum.to_register_value().map(Arc::from)
}

fn encode_kv(history: &JsonHistory) -> Option<Recording> {
    let operation = |json: &Value| {
        Some(match deserialize_nested(json)? {
            KeyOp::Read { key } => TextKvOp::Get { key: datum_to_string(&key)? },
            KeyOp::Write { key, value } => {
                TextKvOp::Put { key: datum_to_string(&key)?, value: datum_to_string(&value) }
            }
            KeyOp::Delete { key } => TextKvOp::Put { key: datum_to_string(&key)?, value: None },
            KeyOp::Append { key, text: suffix } => {
                TextKvOp::Append { key: datum_to_string(&key)?, text: suffix }
            }
            KeyOp::Cas { key, expected, new } => TextKvOp::Cas {
                key: datum_to_string(&key)?,
                expected: datum_to_string(&expected),
                new: datum_to_string(&new),
            },
        })
    };
    let answer = |json: &Value| {
        Some(match deserialize_nested(json)? {
            KeyAnswer::Value(value) => TextKvAnswer::Value(datum_to_string(&value)),
            KeyAnswer::Written => TextKvAnswer::Written,
            KeyAnswer::Swapped(swapped) => TextKvAnswer::Swapped(swapped),
        })
    };
    Some(encode::<TextKv>(&convert_history(history, operation, answer)?))
}

/// Encodes a `CasRegister` or `Register` history. The operations and results of `Register` are a
/// subset of those of `CasRegister`.
fn encode_register(history: &JsonHistory) -> Option<Recording> {
    let text = |number: u64| Some(Arc::from(number.to_string()));
    let operation = |json: &Value| {
        let key = Arc::from("");
        Some(match deserialize_nested(json)? {
            CasRegisterOp::Read => TextKvOp::Get { key },
            CasRegisterOp::Write(value) => TextKvOp::Put { key, value: text(value) },
            CasRegisterOp::Cas { expected, new } => {
                TextKvOp::Cas { key, expected: text(expected), new: text(new) }
            }
        })
    };
    let answer = |json: &Value| {
        Some(match deserialize_nested(json)? {
            CasRegisterAnswer::Value(value) => TextKvAnswer::Value(text(value)),
            CasRegisterAnswer::Ok => TextKvAnswer::Written,
            CasRegisterAnswer::Swapped => TextKvAnswer::Swapped(true),
            CasRegisterAnswer::Mismatch => TextKvAnswer::Swapped(false),
        })
    };
    Some(encode::<TextKv>(&convert_history(history, operation, answer)?))
}
