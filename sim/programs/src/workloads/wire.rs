//! Encodes the workloads' requests as JSON, and strictly decodes the `ok` field of their responses.

use super::model::{Answer, Operation, WorkloadModel};
use crate::client::Outcome;
use crate::server::lines::{LineModel, check_acknowledgement, encode_request, whole_number};
use crate::server::{Message, Service, Shared};
use serde_json::{Value, json};
use squall::check_histories::{
    BankAnswer, BankOp, ContainerAnswer, ContainerOp, CounterAnswer, CounterOp, GrowingSetAnswer,
    GrowingSetOp, LogAnswer, LogOp, TransactAnswer, TransactOp, TransactStep,
};
use squall::prelude::{Reply, Request};
use std::collections::BTreeSet;

const APPEND: &str = "append";
const WRITE: &str = "w";

impl LineModel for WorkloadModel {
    fn request(id: u64, operation: &Operation) -> String {
        if let Operation::Declared(call) = operation {
            return call.to_line(id, call.model_args());
        }
        let mut line = encode(operation);
        line["id"] = id.into();
        line.to_string()
    }

    fn decode(operation: &Operation, ok: &Value) -> Result<Answer, &'static str> {
        Ok(match operation {
            Operation::Declared(call) => call.decode(ok.clone(), ok)?,
            Operation::Draft(_) => unreachable!("no draft is sent"),
            Operation::Service(operation) => Answer::Service(Service::decode(operation, ok)?),
            Operation::Lists(steps) => {
                let list = |read: &Value| Some(nullable(read, numbers)?.unwrap_or_default());
                let found = decode_reads(steps, APPEND, ok, list).ok_or(
                    "`ok` to be the request's `txn`, with a list of whole numbers in each read",
                )?;
                Answer::Lists(TransactAnswer { found })
            }
            Operation::Registers(steps) => {
                let found = decode_reads(steps, WRITE, ok, |read| nullable(read, whole_number));
                let found = found.ok_or(
                    "`ok` to be the request's `txn`, with a whole number or null in each read",
                )?;
                Answer::Registers(TransactAnswer { found })
            }
            Operation::Bank(operation) => Answer::Bank(decode_bank(*operation, ok)?),
            Operation::Queue(ContainerOp::Put(_)) => {
                check_acknowledgement(ok)?;
                Answer::Queue(ContainerAnswer::Put)
            }
            Operation::Queue(ContainerOp::Take) => Answer::Queue(ContainerAnswer::Taken(
                nullable(ok, whole_number).ok_or("`ok` to be a whole number from 0, or null")?,
            )),
            Operation::Log(LogOp::Append(_)) => Answer::Log(LogAnswer::At(
                whole_number(ok).ok_or("`ok` to be the offset of the entry, from 0")?,
            )),
            Operation::Log(LogOp::Read(_)) => Answer::Log(LogAnswer::Entries(
                numbers(ok).ok_or("`ok` to be a list of whole numbers from 0")?,
            )),
            Operation::Set(GrowingSetOp::Add(_)) => {
                check_acknowledgement(ok)?;
                Answer::Set(GrowingSetAnswer::Added)
            }
            Operation::Set(GrowingSetOp::Read) => Answer::Set(GrowingSetAnswer::Members(
                distinct_numbers(ok).ok_or("`ok` to be a list of distinct whole numbers from 0")?,
            )),
            Operation::Counter(CounterOp::Add(_)) => {
                check_acknowledgement(ok)?;
                Answer::Counter(CounterAnswer::Added)
            }
            Operation::Counter(CounterOp::Read) => {
                Answer::Counter(CounterAnswer::Value(integer(ok).ok_or("`ok` to be an integer")?))
            }
            Operation::Ids(_) => {
                Answer::Ids(decode_id(ok).ok_or("`ok` to be a string or a 64-bit integer")?)
            }
        })
    }

    fn end_attempt(
        shared: &Shared,
        request: &Request<Self>,
        outcome: Outcome<Answer>,
    ) -> Outcome<Answer> {
        match &shared.declared {
            Some(declared) => declared.end_attempt(request, outcome),
            None => outcome,
        }
    }

    fn message(reply: Reply<WorkloadModel>) -> Message {
        Message::from_workload_reply(reply)
    }
}

/// Encodes a model operation as a JSON request. The caller adds the `id` field.
pub(super) fn encode(operation: &Operation) -> Value {
    match operation {
        Operation::Lists(steps) => json!({ "op": "txn", "txn": encode_steps(steps, APPEND) }),
        Operation::Registers(steps) => {
            json!({ "op": "txn", "txn": encode_steps(steps, WRITE) })
        }
        Operation::Bank(BankOp::Transfer { from, to, amount }) => {
            json!({ "op": "transfer", "from": from, "to": to, "amount": amount })
        }
        Operation::Queue(ContainerOp::Put(value)) => json!({ "op": "enqueue", "value": value }),
        Operation::Queue(ContainerOp::Take) => json!({ "op": "dequeue" }),
        Operation::Log(LogOp::Append(value)) => json!({ "op": "append", "value": value }),
        Operation::Log(LogOp::Read(offset)) => json!({ "op": "read", "offset": offset }),
        Operation::Set(GrowingSetOp::Add(value)) => json!({ "op": "add", "value": value }),
        Operation::Counter(CounterOp::Add(value)) => json!({ "op": "add", "value": value }),
        Operation::Bank(BankOp::Balances)
        | Operation::Set(GrowingSetOp::Read)
        | Operation::Counter(CounterOp::Read) => json!({ "op": "read" }),
        Operation::Ids(_) => json!({ "op": "generate" }),
        Operation::Service(operation) => encode_request(0, operation),
        Operation::Declared(_) | Operation::Draft(_) => json!({}),
    }
}

fn encode_steps(TransactOp(steps): &TransactOp, write: &str) -> Vec<Value> {
    let encode = |step: &TransactStep| match step {
        TransactStep::Read { key } => json!(["r", key.to_string(), null]),
        TransactStep::Write { key, value } => json!([write, key.to_string(), value]),
    };
    steps.iter().map(encode).collect()
}

/// Decodes the values that a transaction read. Returns `None` unless `ok` echoes the transaction's
/// steps.
fn decode_reads<T>(
    TransactOp(steps): &TransactOp,
    write: &str,
    ok: &Value,
    decode_read: impl Fn(&Value) -> Option<T>,
) -> Option<Vec<T>> {
    let results = ok.as_array().filter(|results| results.len() == steps.len())?;
    let mut found = Vec::new();
    for (step, result) in steps.iter().zip(results) {
        let [function, key, value] = &result.as_array()?[..] else { return None };
        if key.as_str()? != step.key().to_string() {
            return None;
        }
        match step {
            TransactStep::Read { .. } if function == "r" => found.push(decode_read(value)?),
            TransactStep::Write { value: written, .. }
                if function == write && whole_number(value) == Some(*written) => {}
            _ => return None,
        }
    }
    Some(found)
}

fn decode_bank(operation: BankOp, ok: &Value) -> Result<BankAnswer, &'static str> {
    if operation != BankOp::Balances {
        let moved = ok.as_bool().ok_or("`ok` to be true, or false if the balance is too low")?;
        return Ok(if moved { BankAnswer::Moved } else { BankAnswer::Refused });
    }
    let balance = |balance| integer(balance).map(i64::cast_unsigned);
    let balances = ok.as_array().and_then(|balances| balances.iter().map(balance).collect());
    balances.map(BankAnswer::Balances).ok_or("`ok` to be the list of all balances, as integers")
}

/// Decodes a generated id, which is a string or a 64-bit integer. Larger numbers are rejected,
/// because rounding could make two different ids equal.
fn decode_id(ok: &Value) -> Option<String> {
    if ok.is_string() || ok.is_u64() {
        return Some(ok.to_string());
    }
    integer(ok).map(|id| id.to_string())
}

fn nullable<T>(value: &Value, decode: impl Fn(&Value) -> Option<T>) -> Option<Option<T>> {
    if value.is_null() { Some(None) } else { decode(value).map(Some) }
}

fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| {
        let number = value.as_f64()?;
        let magnitude = whole_number(&number.abs().into())?.cast_signed();
        Some(if number < 0.0 { -magnitude } else { magnitude })
    })
}

pub(super) fn numbers(value: &Value) -> Option<Vec<u64>> {
    value.as_array()?.iter().map(whole_number).collect()
}

fn distinct_numbers(value: &Value) -> Option<BTreeSet<u64>> {
    let list = numbers(value)?;
    let set: BTreeSet<u64> = list.iter().copied().collect();
    (set.len() == list.len()).then_some(set)
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::check_histories::NextId;
    use squall::prelude::Key;

    fn transaction() -> Operation {
        let write = TransactStep::Write { key: Key(1), value: 7 };
        Operation::Lists(TransactOp(vec![TransactStep::Read { key: Key(0) }, write]))
    }

    #[test]
    fn results_are_decoded() {
        for (operation, ok, shown) in [
            (transaction(), json!([["r", "x", [1, 2.0]], ["append", "y", 7]]), "[1 2]"),
            (transaction(), json!([["r", "x", null], ["append", "y", 7]]), "[]"),
            (Operation::Bank(BankOp::Balances), json!([-3, -1.0, 84]), "[-3, -1, 84]"),
            (Operation::Queue(ContainerOp::Take), json!(null), "empty"),
            (Operation::Ids(NextId), json!(u64::MAX), "18446744073709551615"),
        ] {
            let answer = WorkloadModel::decode(&operation, &ok);
            assert_eq!(answer.map(|answer| answer.to_string()).as_deref(), Ok(shown));
        }
    }

    #[test]
    fn malformed_results_are_rejected() {
        for (operation, ok) in [
            (transaction(), json!(null)),
            (transaction(), json!([["r", "x", []]])),
            (transaction(), json!([["r", "y", []], ["append", "y", 7]])),
            (transaction(), json!([["r", "x", 1], ["append", "y", 7]])),
            (transaction(), json!([["r", "x", []], ["append", "y", 8]])),
            (transaction(), json!([["r", "x", []], ["w", "y", 7]])),
            (Operation::Bank(BankOp::Transfer { from: 0, to: 1, amount: 1 }), json!(null)),
            (Operation::Bank(BankOp::Balances), json!([1.5])),
            (Operation::Queue(ContainerOp::Put(1)), json!(false)),
            (Operation::Log(LogOp::Append(1)), json!(null)),
            (Operation::Set(GrowingSetOp::Read), json!([1, 1])),
            (Operation::Counter(CounterOp::Read), json!("3")),
            (Operation::Ids(NextId), json!(1e30)),
        ] {
            assert!(WorkloadModel::decode(&operation, &ok).is_err(), "{operation}: {ok}");
        }
    }
}
