//! Encodes client requests as JSON and validates the responses.

use super::Workload;
use super::operation::{Answer, Operation};
use serde_json::{Map, Value, json};
use squall::check_histories::format::Datum;
use squall::check_histories::{
    KafkaAnswer, KafkaStep, KafkaStepResult, TransactAnswer, TransactOp, TransactStep,
};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// A consumer's next offset in each log.
pub(crate) type Offsets = BTreeMap<String, u64>;

/// Returns the JSON request body for `operation`. A Kafka poll starts from `offsets`.
pub(super) fn encode_request(
    operation: &Operation,
    workload: Workload,
    offsets: &Offsets,
) -> Value {
    match operation {
        Operation::Echo(number) => {
            json!({ "type": "echo", "echo": format!("Please echo {number}") })
        }
        Operation::Generate => json!({ "type": "generate" }),
        Operation::Broadcast(message) => json!({ "type": "broadcast", "message": message }),
        Operation::Add(element) => json!({ "type": "add", "element": element }),
        Operation::Count(delta) => json!({ "type": "add", "delta": delta }),
        Operation::Read => json!({ "type": "read" }),
        Operation::Key(KvOp::Read { key }) => json!({ "type": "read", "key": key }),
        Operation::Key(KvOp::Write { key, value }) => {
            json!({ "type": "write", "key": key, "value": value })
        }
        Operation::Key(KvOp::Cas { key, expected, new }) => {
            json!({ "type": "cas", "key": key, "from": expected, "to": new })
        }
        Operation::Log(operation) => match operation.0.first() {
            Some(KafkaStep::Send { key, value }) => {
                json!({ "type": "send", "key": key.to_string(), "msg": value.number() })
            }
            _ => json!({ "type": "poll", "offsets": offsets }),
        },
        Operation::Txn(TransactOp(steps)) => {
            let write = if workload == Workload::TxnListAppend { "append" } else { "w" };
            let step = |step: &TransactStep| match step {
                TransactStep::Read { key } => json!(["r", key, null]),
                TransactStep::Write { key, value } => json!([write, key, value]),
            };
            json!({ "type": "txn", "txn": steps.iter().map(step).collect::<Vec<Value>>() })
        }
    }
}

/// Returns an example of a valid response to `request`, for use in error messages.
pub(super) fn example_response(request: &Value, workload: Workload) -> Value {
    let kind = request["type"].as_str().unwrap_or_default();
    let mut example = json!({ "type": format!("{kind}_ok") });
    let (key, value) = match (kind, workload) {
        ("echo", _) => ("echo", request["echo"].clone()),
        ("generate", _) => ("id", json!("a new one")),
        ("read", Workload::Broadcast) => ("messages", json!([1, 2, 3])),
        ("read", Workload::GSet) => ("value", json!([1, 2, 3])),
        ("read", _) => ("value", json!(3)),
        ("send", _) => ("offset", json!(0)),
        ("poll", _) => ("msgs", json!({ "0": [[0, 1001], [1, 1002]] })),
        ("list_committed_offsets", _) => ("offsets", json!({ "0": 1 })),
        ("txn", Workload::TxnListAppend) => ("txn", json!([["r", 0, [1, 2]], ["append", 0, 3]])),
        ("txn", _) => ("txn", json!([["r", 0, 1], ["w", 0, 2]])),
        _ => return example,
    };
    example[key] = value;
    example
}

fn require_field<'b>(body: &'b Value, key: &str) -> Result<&'b Value, String> {
    body.get(key).ok_or_else(|| format!("`{key}` is missing"))
}

fn parse_number(value: &Value, label: &str) -> Result<u64, String> {
    value.as_u64().ok_or_else(|| format!("{label} is {value}, not a number from 0"))
}

fn parse_list<'v>(value: &'v Value, label: &str) -> Result<&'v Vec<Value>, String> {
    value.as_array().ok_or_else(|| format!("{label} is {value}, not a list"))
}

fn parse_object<'v>(value: &'v Value, label: &str) -> Result<&'v Map<String, Value>, String> {
    value.as_object().ok_or_else(|| format!("{label} is {value}, not an object"))
}

fn parse_optional_number(value: &Value, label: &str) -> Result<Option<u64>, String> {
    if value.is_null() { Ok(None) } else { parse_number(value, label).map(Some) }
}

fn parse_numbers<T: FromIterator<u64>>(value: &Value, label: &str) -> Result<T, String> {
    let element = format!("something in {label}");
    parse_list(value, label)?.iter().map(|item| parse_number(item, &element)).collect()
}

/// Parses the body of a successful response.
///
/// # Errors
/// The body does not match the operation's schema.
pub(super) fn parse_answer(
    operation: &Operation,
    workload: Workload,
    body: &Value,
) -> Result<Answer, String> {
    Ok(match operation {
        Operation::Echo(_) => Answer::Said(require_field(body, "echo")?.to_string()),
        Operation::Generate => Answer::Said(require_field(body, "id")?.to_string()),
        Operation::Broadcast(_) | Operation::Add(_) | Operation::Count(_) => Answer::Done,
        Operation::Read => match workload {
            Workload::Broadcast => parse_elements(require_field(body, "messages")?, "`messages`")?,
            Workload::GSet => parse_elements(require_field(body, "value")?, "`value`")?,
            _ => {
                let value = require_field(body, "value")?;
                let sum = value.as_i64().or_else(|| to_integer(value.as_f64()?));
                Answer::Sum(sum.ok_or_else(|| format!("`value` is {value}, not a number"))?)
            }
        },
        Operation::Key(KvOp::Read { .. }) => Answer::Key(KvAnswer::Value(parse_optional_number(
            require_field(body, "value")?,
            "`value`",
        )?)),
        Operation::Key(KvOp::Write { .. }) => Answer::Key(KvAnswer::Written),
        Operation::Key(KvOp::Cas { .. }) => Answer::Key(KvAnswer::Swapped(true)),
        Operation::Log(request) => {
            let result = |step: &KafkaStep| {
                Ok(match step {
                    KafkaStep::Send { .. } => KafkaStepResult::Sent(Some(parse_number(
                        require_field(body, "offset")?,
                        "`offset`",
                    )?)),
                    KafkaStep::Poll => {
                        KafkaStepResult::Polled(parse_polled(require_field(body, "msgs")?)?)
                    }
                    KafkaStep::Assign(_) | KafkaStep::Subscribe(_) => KafkaStepResult::Assigned,
                })
            };
            Answer::Log(KafkaAnswer(request.0.iter().map(result).collect::<Result<_, String>>()?))
        }
        Operation::Txn(TransactOp(steps)) => parse_transaction(steps, workload, body)?,
    })
}

/// Parses the values that the transaction with these `steps` has read.
fn parse_transaction(
    steps: &[TransactStep],
    workload: Workload,
    body: &Value,
) -> Result<Answer, String> {
    let results = parse_list(require_field(body, "txn")?, "`txn`")?;
    if results.len() != steps.len() {
        let noun = if results.len() == 1 { "step" } else { "steps" };
        return Err(format!("`txn` has {} {noun}, not {}", results.len(), steps.len()));
    }
    if let Some(step) =
        results.iter().find(|step| step.as_array().is_none_or(|parts| parts.len() != 3))
    {
        return Err(format!("{step} in `txn` is no step: a name, a key and a value"));
    }
    let reads = || {
        let pairs = steps.iter().zip(results);
        pairs
            .filter(|(step, _)| matches!(step, TransactStep::Read { .. }))
            .map(|(_, result)| &result[2])
    };
    let label = "what a step of `txn` has read";
    if workload == Workload::TxnListAppend {
        let read = |value: &Value| match value {
            Value::Null => Ok(Vec::new()),
            value => parse_numbers(value, label),
        };
        let found = reads().map(read).collect::<Result<_, _>>()?;
        Ok(Answer::Lists(TransactAnswer { found }))
    } else {
        let found =
            reads().map(|value| parse_optional_number(value, label)).collect::<Result<_, _>>()?;
        Ok(Answer::Registers(TransactAnswer { found }))
    }
}

/// Converts a float such as `7.0` to an integer, since some languages print every number with
/// decimals.
fn to_integer(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < 9e15).then_some(number as i64)
}

/// Parses a JSON list of set elements, ignoring duplicates.
fn parse_elements(value: &Value, label: &str) -> Result<Answer, String> {
    parse_numbers::<BTreeSet<u64>>(value, label).map(Answer::Elements)
}

/// The polled entries of one Kafka log: its key, and pairs of offset and message.
type Log = (Datum, Vec<(u64, Datum)>);

fn parse_polled(value: &Value) -> Result<Vec<Log>, String> {
    let mut logs = Vec::new();
    for (key, entries) in parse_object(value, "`msgs`")? {
        let key_number =
            key.parse::<u64>().map_err(|_| format!("`{key}` in `msgs` was not asked for"))?;
        let entry = |entry: &Value| {
            let label = "an entry of `msgs`";
            let [offset, message] = &parse_list(entry, label)?[..] else {
                return Err(format!("{label} is {entry}, not an offset and a message"));
            };
            Ok((parse_number(offset, "an offset")?, parse_number(message, "a message")?.into()))
        };
        let entries = parse_list(entries, "a log of `msgs`")?.iter().map(entry);
        logs.push((key_number.into(), entries.collect::<Result<_, String>>()?));
    }
    Ok(logs)
}

/// Parses a `list_committed_offsets` response into the offsets at which a consumer resumes. A log
/// without a committed offset starts at 0.
pub(super) fn parse_committed_offsets(body: &Value, keys: u32) -> Result<Offsets, String> {
    let offsets = parse_object(require_field(body, "offsets")?, "`offsets`")?;
    let start = |key: String| {
        let offset = offsets
            .get(&key)
            .map_or(Ok(None), |offset| parse_optional_number(offset, "an offset"))?;
        Ok((key, offset.unwrap_or(0)))
    };
    (0..keys).map(|key| start(key.to_string())).collect()
}

/// The highest offset that a poll returned for each log that had messages.
pub(super) fn highest_polled_offsets(answer: &Answer) -> Offsets {
    let Answer::Log(KafkaAnswer(results)) = answer else { return Offsets::new() };
    let logs = results.iter().flat_map(|result| match result {
        KafkaStepResult::Polled(logs) => &logs[..],
        _ => &[],
    });
    let last = |(key, log): &Log| {
        let last = log.iter().map(|(offset, _)| *offset).max();
        last.map(|last| (key.to_string(), last))
    };
    logs.filter_map(last).collect()
}

/// Whether a Maelstrom error code means that the operation did not take effect.
pub(super) fn is_definite_error(code: u64) -> bool {
    matches!(code, 1 | 10..=12 | 14 | 20..=22 | 30)
}

/// Maps each node to its neighbours.
pub(super) fn encode_topology(shape: super::Topology, names: &[String]) -> Value {
    let neighbours = |node: usize| -> Vec<&String> {
        let others =
            (0..names.len()).filter(|other| shape.are_neighbours(node, *other, names.len()));
        others.map(|other| &names[other]).collect()
    };
    let pairs =
        names.iter().enumerate().map(|(node, name)| (name.clone(), json!(neighbours(node))));
    Value::Object(pairs.collect())
}
