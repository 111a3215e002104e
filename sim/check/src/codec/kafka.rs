//! Codec for the `kafka` workloads of Jepsen and Maelstrom. `send`, `poll` and `txn` take a list of
//! steps; `assign` and `subscribe` take a list of keys.

use super::{Codec, CodecError, Decoded, FailMeans, Written, complete, unknown, wrong};
use crate::format::{Call, Datum};
use crate::kafka::{Kafka, KafkaAnswer, KafkaOp, KafkaStep, KafkaTold};

type Told = Result<KafkaTold, CodecError>;

impl Codec for Kafka {
    const NAME: &'static str = "kafka";
    const ABOUT: &'static str =
        "send [[:send key value]], poll [[:poll]], txn (both), assign [key …], subscribe [key …]";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let list = |datum: &Datum| match datum {
            Datum::Nil => Ok(Vec::new()),
            Datum::List(items) => Ok(items.clone()),
            other => wrong("value", format!("expected a list, found {other}")),
        };
        let (steps, told): (Vec<KafkaStep>, fn(&Datum) -> Told) = match call.function.as_str() {
            "send" | "poll" | "txn" => {
                let steps: Result<_, _> = list(&call.value)?.iter().map(step).collect();
                (steps?, answer)
            }
            "assign" => (vec![KafkaStep::Assign(list(&call.value)?)], |_| Ok(KafkaTold::Assigned)),
            "subscribe" => {
                (vec![KafkaStep::Subscribe(list(&call.value)?)], |_| Ok(KafkaTold::Assigned))
            }
            // These calls control the test and carry no information about the logs.
            "crash" | "debug-topic-partitions" => (Vec::new(), |_| Ok(KafkaTold::Assigned)),
            _ => return unknown(call, "send, poll, txn, assign, subscribe"),
        };
        let is_data = matches!(call.function.as_str(), "send" | "poll" | "txn");
        let completion = complete(call, fail, None, |value| {
            let told =
                if is_data { list(value)?.iter().map(told).collect() } else { Ok(Vec::new()) };
            told.map(KafkaAnswer)
        })?;
        Ok(Some((KafkaOp(steps), completion)))
    }

    fn encode(operation: &KafkaOp, answer: Option<&KafkaAnswer>) -> Written {
        if let [KafkaStep::Assign(keys) | KafkaStep::Subscribe(keys)] = &operation.0[..] {
            let is_assigned = matches!(operation.0[0], KafkaStep::Assign(_));
            let function = if is_assigned { "assign" } else { "subscribe" };
            let value = Datum::List(keys.clone());
            return Written { function, key: None, answer: value.clone(), value };
        }
        let written = |answer: Option<&KafkaAnswer>| {
            let steps = operation.0.iter().enumerate();
            let told = |place| answer.and_then(|answer| answer.0.get(place));
            Datum::List(steps.map(|(place, step)| written(step, told(place))).collect())
        };
        let is_sent = |step: &KafkaStep| matches!(step, KafkaStep::Send { .. });
        let sends = operation.0.iter().filter(|step| is_sent(step)).count();
        let function = match (sends, operation.0.len() - sends) {
            (_, 0) => "send",
            (0, _) => "poll",
            _ => "txn",
        };
        Written { function, key: None, value: written(None), answer: written(answer) }
    }
}

fn step(datum: &Datum) -> Result<KafkaStep, CodecError> {
    match datum.list() {
        Some([name, key, value]) if name.text() == Some("send") => {
            Ok(KafkaStep::Send { key: key.clone(), value: value.clone() })
        }
        Some([name, ..]) if name.text() == Some("poll") => Ok(KafkaStep::Poll),
        _ => wrong("value", format!("expected [:send key value] or [:poll], found {datum}")),
    }
}

/// Decodes the result of a step: `[:send key [offset value]]` or `[:poll {key [[offset value]
/// …]}]`.
fn answer(datum: &Datum) -> Result<KafkaTold, CodecError> {
    match datum.list() {
        Some([name, _, sent]) if name.text() == Some("send") => {
            let offset = sent.list().and_then(|sent| sent.first()).and_then(Datum::number);
            Ok(KafkaTold::Sent(offset))
        }
        Some([name, Datum::Map(logs)]) if name.text() == Some("poll") => {
            let logs: Result<Vec<_>, _> =
                logs.iter().map(|(key, log)| Ok((key.clone(), entries(log)?))).collect();
            logs.map(KafkaTold::Polled)
        }
        Some([name, ..]) if name.text() == Some("poll") => Ok(KafkaTold::Polled(Vec::new())),
        _ => wrong("value", format!("expected the result of a send or a poll, found {datum}")),
    }
}

fn entries(log: &Datum) -> Result<Vec<(u64, Datum)>, CodecError> {
    let entry = |datum: &Datum| match datum.list() {
        Some([offset, value]) if offset.number().is_some() => {
            Ok((offset.number().unwrap_or_default(), value.clone()))
        }
        _ => wrong("value", format!("expected [offset value], found {datum}")),
    };
    log.list().unwrap_or_default().iter().map(entry).collect()
}

/// Encodes a step, including its result if known.
fn written(step: &KafkaStep, told: Option<&KafkaTold>) -> Datum {
    let word = |name: &str| Datum::Word(name.to_owned());
    Datum::List(match (step, told) {
        (KafkaStep::Send { key, value }, Some(KafkaTold::Sent(offset))) => {
            let offset = offset.map_or(Datum::Nil, Datum::from);
            vec![word("send"), key.clone(), Datum::List(vec![offset, value.clone()])]
        }
        (KafkaStep::Send { key, value }, _) => vec![word("send"), key.clone(), value.clone()],
        (_, Some(KafkaTold::Polled(logs))) => {
            let pair =
                |(at, value): &(u64, Datum)| Datum::List(vec![Datum::from(*at), value.clone()]);
            let log = |(key, log): &(Datum, Vec<(u64, Datum)>)| {
                (key.clone(), Datum::List(log.iter().map(pair).collect()))
            };
            vec![word("poll"), Datum::Map(logs.iter().map(log).collect())]
        }
        _ => vec![word("poll")],
    })
}
