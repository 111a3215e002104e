//! Codecs for models whose values are numbers. Decoding an encoded operation yields the original.

use super::{
    Codec, CodecError, Decoded, EncodedOperation, FailMeans, decode_completion, field_error,
    unknown_operation,
};
use crate::format::{Call, Datum};
use crate::{
    Bank, BankAnswer, BankOp, Container, ContainerAnswer, ContainerOp, Counter, CounterAnswer,
    CounterOp, Discipline, GrowingList, GrowingListAnswer, GrowingListOp, GrowingSet,
    GrowingSetAnswer, GrowingSetOp, Id, Key, Lease, LeaseAnswer, LeaseOp, Lock, LockAnswer, LockOp,
    Log, LogAnswer, LogOp, MultiRegister, MultiRegisterAnswer, MultiRegisterOp, NextId, Semaphore,
    Set, SetAnswer, SetOp, UniqueIds,
};
use std::collections::BTreeSet;

fn decode_number(datum: &Datum) -> Result<u64, CodecError> {
    datum
        .number()
        .map_or_else(|| field_error("value", format!("expected an integer, found {datum}")), Ok)
}

fn decode_numbers<T: FromIterator<u64>>(datum: &Datum) -> Result<T, CodecError> {
    match datum.list() {
        Some(list) => list.iter().map(decode_number).collect(),
        None => field_error("value", format!("expected a list, found {datum}")),
    }
}

fn encode_number(number: u64) -> Datum {
    i64::try_from(number).map_or_else(|_| Datum::Text(number.to_string()), Datum::Number)
}

fn encode_numbers(numbers: impl IntoIterator<Item = u64>) -> Datum {
    Datum::List(numbers.into_iter().map(encode_number).collect())
}

fn encode_unkeyed(function: &'static str, value: Datum, answer: Option<Datum>) -> EncodedOperation {
    let answer = answer.unwrap_or_else(|| value.clone());
    EncodedOperation { function, key: None, value, answer }
}

impl<D: Discipline> Codec for Container<D> {
    const NAME: &'static str = "queue";
    const ABOUT: &'static str =
        "put/enqueue/push, take/dequeue/pop (nil when empty), drain (returns a list)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        Ok(Some(match call.function.as_str() {
            "put" | "enqueue" | "push" | "add" => (
                ContainerOp::Put(decode_number(&call.value)?),
                decode_completion(call, fail, None, |_| Ok(ContainerAnswer::Put))?,
            ),
            "take" | "dequeue" | "pop" => (
                ContainerOp::Take,
                decode_completion(call, fail, Some(ContainerAnswer::Taken(None)), |value| {
                    match value {
                        Datum::Nil => Ok(ContainerAnswer::Taken(None)),
                        value => Ok(ContainerAnswer::Taken(Some(decode_number(value)?))),
                    }
                })?,
            ),
            _ => return unknown_operation(call, "enqueue, dequeue, drain"),
        }))
    }

    fn encode(operation: &ContainerOp, answer: Option<&ContainerAnswer>) -> EncodedOperation {
        match (operation, answer) {
            (ContainerOp::Put(value), _) => encode_unkeyed("put", encode_number(*value), None),
            (ContainerOp::Take, Some(ContainerAnswer::Taken(Some(value)))) => {
                encode_unkeyed("take", Datum::Nil, Some(encode_number(*value)))
            }
            (ContainerOp::Take, _) => encode_unkeyed("take", Datum::Nil, None),
        }
    }
}

impl Codec for Set {
    const NAME: &'static str = "set";
    const ABOUT: &'static str =
        "add, remove, contains (returns true or false); with read: set-final";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let element = decode_number(&call.value)?;
        let operation = match call.function.as_str() {
            "add" => SetOp::Add(element),
            "remove" => SetOp::Remove(element),
            "contains" => SetOp::Contains(element),
            _ => return unknown_operation(call, "add, remove, contains"),
        };
        let completion = decode_completion(call, fail, None, |value| match value {
            Datum::Bool(was) => Ok(SetAnswer::Was(*was)),
            _ if matches!(operation, SetOp::Contains(_)) => {
                field_error("value", format!("expected true or false, found {value}"))
            }
            _ => Ok(SetAnswer::Done),
        })?;
        Ok(Some((operation, completion)))
    }

    fn encode(operation: &SetOp, answer: Option<&SetAnswer>) -> EncodedOperation {
        let function = match operation {
            SetOp::Add(_) => "add",
            SetOp::Remove(_) => "remove",
            SetOp::Contains(_) => "contains",
        };
        let answer = answer.map(|answer| match answer {
            SetAnswer::Was(was) => Datum::Bool(*was),
            SetAnswer::Done => Datum::Nil,
        });
        encode_unkeyed(function, encode_number(operation.element()), answer)
    }
}

impl Codec for GrowingSet {
    const NAME: &'static str = "growing-set";
    const ABOUT: &'static str = "add/broadcast, read (returns all elements)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        Ok(Some(match call.function.as_str() {
            "add" | "broadcast" => (
                GrowingSetOp::Add(decode_number(&call.value)?),
                decode_completion(call, fail, None, |_| Ok(GrowingSetAnswer::Added))?,
            ),
            "read" => (
                GrowingSetOp::Read,
                decode_completion(call, fail, None, |value| match value {
                    // Clojure clients return nil for an empty collection.
                    Datum::Nil => Ok(GrowingSetAnswer::Members(BTreeSet::new())),
                    _ => decode_numbers(value).map(GrowingSetAnswer::Members),
                })?,
            ),
            _ => return unknown_operation(call, "add, read"),
        }))
    }

    fn encode(operation: &GrowingSetOp, answer: Option<&GrowingSetAnswer>) -> EncodedOperation {
        match (operation, answer) {
            (GrowingSetOp::Add(element), _) => encode_unkeyed("add", encode_number(*element), None),
            (GrowingSetOp::Read, Some(GrowingSetAnswer::Members(members))) => {
                encode_unkeyed("read", Datum::Nil, Some(encode_numbers(members.iter().copied())))
            }
            (GrowingSetOp::Read, _) => encode_unkeyed("read", Datum::Nil, None),
        }
    }
}

impl Codec for Counter {
    const NAME: &'static str = "counter";
    const ABOUT: &'static str = "add/increment (by 1 if no amount is given), read";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let signed = |datum: &Datum| match datum {
            Datum::Number(number) => Ok(*number),
            other => field_error("value", format!("expected an integer, found {other}")),
        };
        Ok(Some(match call.function.as_str() {
            "add" | "inc" | "incr" | "incrby" | "increment" => (
                CounterOp::Add(if call.value == Datum::Nil { 1 } else { signed(&call.value)? }),
                decode_completion(call, fail, None, |_| Ok(CounterAnswer::Added))?,
            ),
            "read" => (
                CounterOp::Read,
                decode_completion(call, fail, None, |value| {
                    Ok(CounterAnswer::Value(signed(value)?))
                })?,
            ),
            _ => return unknown_operation(call, "add, increment, read"),
        }))
    }

    fn encode(operation: &CounterOp, answer: Option<&CounterAnswer>) -> EncodedOperation {
        match (operation, answer) {
            (CounterOp::Add(amount), _) => encode_unkeyed("add", Datum::Number(*amount), None),
            (CounterOp::Read, Some(CounterAnswer::Value(value))) => {
                encode_unkeyed("read", Datum::Nil, Some(Datum::Number(*value)))
            }
            (CounterOp::Read, _) => encode_unkeyed("read", Datum::Nil, None),
        }
    }
}

impl Codec for UniqueIds {
    const NAME: &'static str = "unique-ids";
    const ABOUT: &'static str = "generate/next";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        match call.function.as_str() {
            "generate" | "next" => Ok(Some((
                NextId,
                decode_completion(call, fail, None, |value| decode_number(value).map(Id))?,
            ))),
            _ => unknown_operation(call, "generate"),
        }
    }

    fn encode(_: &NextId, answer: Option<&Id>) -> EncodedOperation {
        encode_unkeyed("generate", Datum::Nil, answer.map(|id| encode_number(id.0)))
    }
}

impl Codec for Log {
    const NAME: &'static str = "log";
    const ABOUT: &'static str = "append (returns the offset), read from an offset";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        Ok(Some(match call.function.as_str() {
            "append" | "send" => (
                LogOp::Append(decode_number(&call.value)?),
                decode_completion(call, fail, None, |value| {
                    decode_number(value).map(LogAnswer::At)
                })?,
            ),
            "read" | "poll" => {
                let offset = if call.value == Datum::Nil { 0 } else { decode_number(&call.value)? };
                let read = |value: &Datum| Ok(LogAnswer::Entries(decode_numbers(value)?));
                (LogOp::Read(offset), decode_completion(call, fail, None, read)?)
            }
            _ => return unknown_operation(call, "append, read"),
        }))
    }

    fn encode(operation: &LogOp, answer: Option<&LogAnswer>) -> EncodedOperation {
        let answer = answer.map(|answer| match answer {
            LogAnswer::At(offset) => encode_number(*offset),
            LogAnswer::Entries(entries) => encode_numbers(entries.iter().copied()),
        });
        match operation {
            LogOp::Append(entry) => encode_unkeyed("append", encode_number(*entry), answer),
            LogOp::Read(offset) => encode_unkeyed("read", encode_number(*offset), answer),
        }
    }
}

impl Codec for GrowingList {
    const NAME: &'static str = "list";
    const ABOUT: &'static str = "append, read (returns all entries, in order)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let read = |value: &Datum| match value {
            Datum::Nil => Ok(GrowingListAnswer::Entries(Vec::new())),
            _ => decode_numbers(value).map(GrowingListAnswer::Entries),
        };
        Ok(Some(match call.function.as_str() {
            "append" => (
                GrowingListOp::Append(decode_number(&call.value)?),
                decode_completion(call, fail, None, |_| Ok(GrowingListAnswer::Appended))?,
            ),
            "read" | "get" | "r" => {
                (GrowingListOp::Read, decode_completion(call, fail, None, read)?)
            }
            _ => return unknown_operation(call, "append, read"),
        }))
    }

    fn encode(operation: &GrowingListOp, answer: Option<&GrowingListAnswer>) -> EncodedOperation {
        match (operation, answer) {
            (GrowingListOp::Append(entry), _) => {
                encode_unkeyed("append", encode_number(*entry), None)
            }
            (GrowingListOp::Read, Some(GrowingListAnswer::Entries(entries))) => {
                encode_unkeyed("read", Datum::Nil, Some(encode_numbers(entries.iter().copied())))
            }
            (GrowingListOp::Read, _) => encode_unkeyed("read", Datum::Nil, None),
        }
    }
}

fn decode_lock(
    call: &Call,
    fail: FailMeans,
) -> Result<(LockOp, crate::Completion<LockAnswer>), CodecError> {
    let owner = match &call.value {
        Datum::Nil => u64::from(call.process.client),
        value => decode_number(value)?,
    };
    Ok(match call.function.as_str() {
        "acquire" | "lock" => (
            LockOp::Acquire(owner),
            decode_completion(call, fail, Some(LockAnswer::Refused), |value| match value {
                Datum::Bool(false) => Ok(LockAnswer::Refused),
                Datum::List(pair) if pair.len() == 2 => {
                    Ok(LockAnswer::Acquired(Some(decode_number(&pair[1])?)))
                }
                _ => Ok(LockAnswer::Acquired(None)),
            })?,
        ),
        "release" | "unlock" => (
            LockOp::Release(owner),
            decode_completion(call, fail, Some(LockAnswer::NotHeld), |value| match value {
                Datum::Bool(false) => Ok(LockAnswer::NotHeld),
                _ => Ok(LockAnswer::Released),
            })?,
        ),
        _ => return unknown_operation(call, "acquire, release"),
    })
}

fn encode_lock(operation: &LockOp, answer: Option<&LockAnswer>) -> EncodedOperation {
    let (function, owner) = match operation {
        LockOp::Acquire(owner) => ("acquire", *owner),
        LockOp::Release(owner) => ("release", *owner),
    };
    let answer = answer.map(|answer| match answer {
        LockAnswer::Acquired(Some(token)) => encode_numbers([owner, *token]),
        LockAnswer::Acquired(None) | LockAnswer::Released => encode_number(owner),
        LockAnswer::Refused | LockAnswer::NotHeld => Datum::Bool(false),
    });
    encode_unkeyed(function, encode_number(owner), answer)
}

impl Codec for Lock {
    const NAME: &'static str = "lock";
    const ABOUT: &'static str = "acquire (returns [owner token], owner or false), release";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        decode_lock(call, fail).map(Some)
    }

    fn encode(operation: &LockOp, answer: Option<&LockAnswer>) -> EncodedOperation {
        encode_lock(operation, answer)
    }
}

impl<const PERMITS: u32> Codec for Semaphore<PERMITS> {
    const NAME: &'static str = "semaphore";
    const ABOUT: &'static str = "acquire, release; both return the owner or false";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        decode_lock(call, fail).map(Some)
    }

    fn encode(operation: &LockOp, answer: Option<&LockAnswer>) -> EncodedOperation {
        encode_lock(operation, answer)
    }
}

impl Codec for Lease {
    const NAME: &'static str = "lease";
    const ABOUT: &'static str = "acquire (returns the epoch), use of an epoch (valid, expired)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let argument = match &call.value {
            Datum::Nil => u64::from(call.process.client),
            value => decode_number(value)?,
        };
        Ok(Some(match call.function.as_str() {
            "acquire" => (
                LeaseOp::Acquire(argument),
                decode_completion(call, fail, Some(LeaseAnswer::Refused), |value| {
                    decode_number(value).map(LeaseAnswer::Granted)
                })?,
            ),
            "use" => (
                LeaseOp::Use(argument),
                decode_completion(call, fail, Some(LeaseAnswer::Expired), |value| {
                    match value.text() {
                        Some("valid") => Ok(LeaseAnswer::Valid),
                        Some("expired") => Ok(LeaseAnswer::Expired),
                        Some("refused") => Ok(LeaseAnswer::Refused),
                        _ => field_error(
                            "value",
                            format!("expected valid, expired or refused, found {value}"),
                        ),
                    }
                })?,
            ),
            _ => return unknown_operation(call, "acquire, use"),
        }))
    }

    fn encode(operation: &LeaseOp, answer: Option<&LeaseAnswer>) -> EncodedOperation {
        let answer = answer.map(|answer| match answer {
            LeaseAnswer::Granted(epoch) => encode_number(*epoch),
            LeaseAnswer::Refused => Datum::Text(String::from("refused")),
            LeaseAnswer::Valid => Datum::Text(String::from("valid")),
            LeaseAnswer::Expired => Datum::Text(String::from("expired")),
        });
        match operation {
            LeaseOp::Acquire(owner) => encode_unkeyed("acquire", encode_number(*owner), answer),
            LeaseOp::Use(epoch) => encode_unkeyed("use", encode_number(*epoch), answer),
        }
    }
}

/// Extracts the source account, destination account and amount from a list or a map.
fn parse_transfer(value: &Datum) -> Option<[&Datum; 3]> {
    match value.list() {
        Some([from, to, amount]) => Some([from, to, amount]),
        _ => Some([value.get("from")?, value.get("to")?, value.get("amount")?]),
    }
}

/// Decodes account balances, in account order, from a list or a map keyed by account.
fn decode_balances(value: &Datum) -> Result<Vec<u64>, CodecError> {
    let balance = |datum: &Datum| match datum {
        // Pass negative balances through so that the model reports them.
        Datum::Number(number) => Ok(number.cast_unsigned()),
        _ => decode_number(datum),
    };
    let Datum::Map(pairs) = value else {
        let Some(list) = value.list() else { return decode_numbers(value) };
        return list.iter().map(balance).collect();
    };
    let mut pairs: Vec<&(Datum, Datum)> = pairs.iter().collect();
    pairs.sort();
    pairs.into_iter().map(|pair| balance(&pair.1)).collect()
}

impl<const ACCOUNTS: u32, const EACH: u64> Codec for Bank<ACCOUNTS, EACH> {
    const NAME: &'static str = "bank";
    const ABOUT: &'static str = "transfer {:from :to :amount}, read (returns all balances)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        Ok(Some(match call.function.as_str() {
            "transfer" => {
                let Some([from, to, amount]) = parse_transfer(&call.value) else {
                    let problem =
                        format!("expected {{:from 0, :to 1, :amount 5}}, found {}", call.value);
                    return field_error("value", problem);
                };
                let account = |datum: &Datum| {
                    u32::try_from(decode_number(datum)?).or_else(|_| {
                        field_error("value", format!("{datum} is not a valid account"))
                    })
                };
                let (from, to) = (account(from)?, account(to)?);
                let operation = BankOp::Transfer { from, to, amount: decode_number(amount)? };
                let moved = |value: &Datum| match value {
                    Datum::Bool(false) => Ok(BankAnswer::Refused),
                    _ => Ok(BankAnswer::Moved),
                };
                (operation, decode_completion(call, fail, Some(BankAnswer::Refused), moved)?)
            }
            "read" => (
                BankOp::Balances,
                decode_completion(call, fail, None, |value| {
                    Ok(BankAnswer::Balances(decode_balances(value)?))
                })?,
            ),
            _ => return unknown_operation(call, "transfer, read"),
        }))
    }

    fn encode(operation: &BankOp, answer: Option<&BankAnswer>) -> EncodedOperation {
        match (operation, answer) {
            (BankOp::Transfer { from, to, amount }, answer) => {
                let refused = answer == Some(&BankAnswer::Refused);
                let argument = encode_numbers([u64::from(*from), u64::from(*to), *amount]);
                encode_unkeyed("transfer", argument, refused.then_some(Datum::Bool(false)))
            }
            (BankOp::Balances, Some(BankAnswer::Balances(balances))) => {
                encode_unkeyed("read", Datum::Nil, Some(encode_numbers(balances.iter().copied())))
            }
            (BankOp::Balances, _) => encode_unkeyed("read", Datum::Nil, None),
        }
    }
}

impl Codec for MultiRegister {
    const NAME: &'static str = "multi-register";
    const ABOUT: &'static str = "read [key …] (returns [value …]), write [[key value] …]";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let key = |datum: &Datum| {
            u32::try_from(decode_number(datum)?)
                .map(Key)
                .or_else(|_| field_error("value", format!("{datum} is not a valid key")))
        };
        let Some(list) = call.value.list() else {
            return field_error("value", format!("expected a list, found {}", call.value));
        };
        Ok(Some(match call.function.as_str() {
            "read" => {
                let keys: Result<Vec<Key>, CodecError> = list.iter().map(key).collect();
                let values = |value: &Datum| {
                    let mut values = Vec::new();
                    for item in value.list().unwrap_or_default() {
                        values
                            .push((*item != Datum::Nil).then(|| decode_number(item)).transpose()?);
                    }
                    Ok(MultiRegisterAnswer::Values(values))
                };
                (MultiRegisterOp::Read(keys?), decode_completion(call, fail, None, values)?)
            }
            "write" => {
                let pairs: Result<Vec<(Key, u64)>, CodecError> = list
                    .iter()
                    .map(|pair| match pair.list() {
                        Some([name, value]) => Ok((key(name)?, decode_number(value)?)),
                        _ => field_error("value", format!("expected [key value], found {pair}")),
                    })
                    .collect();
                let done = |_: &Datum| Ok(MultiRegisterAnswer::Written);
                (MultiRegisterOp::Write(pairs?), decode_completion(call, fail, None, done)?)
            }
            _ => return unknown_operation(call, "read, write"),
        }))
    }

    fn encode(
        operation: &MultiRegisterOp,
        answer: Option<&MultiRegisterAnswer>,
    ) -> EncodedOperation {
        match operation {
            MultiRegisterOp::Read(keys) => {
                let answer = answer.map(|answer| match answer {
                    MultiRegisterAnswer::Values(values) => Datum::List(
                        values.iter().map(|v| v.map_or(Datum::Nil, encode_number)).collect(),
                    ),
                    MultiRegisterAnswer::Written => Datum::Nil,
                });
                encode_unkeyed(
                    "read",
                    encode_numbers(keys.iter().map(|key| u64::from(key.0))),
                    answer,
                )
            }
            MultiRegisterOp::Write(pairs) => {
                let pairs =
                    pairs.iter().map(|(key, value)| encode_numbers([u64::from(key.0), *value]));
                encode_unkeyed("write", Datum::List(pairs.collect()), None)
            }
        }
    }
}
