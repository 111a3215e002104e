//! Codec for the `kafka` workloads of Jepsen and Maelstrom. `send`, `poll` and `txn` take a list of
//! steps; `assign` and `subscribe` take a list of keys.

use super::{
    Codec, CodecError, Decoded, EncodedOperation, FailMeans, decode_completion, field_error,
    unknown_operation,
};
use crate::format::{Call, Datum};
use crate::{Kafka, KafkaAnswer, KafkaOp, KafkaStep, KafkaStepResult};

type DecodedStepResult = Result<KafkaStepResult, CodecError>;

impl Codec for Kafka {
    const NAME: &'static str = "kafka";
    const ABOUT: &'static str =
        "send [[:send key value]], poll [[:poll]], txn (both), assign [key …], subscribe [key …]";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let list = |datum: &Datum| match datum {
            Datum::Nil => Ok(Vec::new()),
            Datum::List(items) => Ok(items.clone()),
            other => field_error("value", format!("expected a list, found {other}")),
        };
        let (steps, decode_result): (Vec<KafkaStep>, fn(&Datum) -> DecodedStepResult) = match call
            .function
            .as_str()
        {
            "send" | "poll" | "txn" => {
                let steps: Result<_, _> = list(&call.value)?.iter().map(decode_step).collect();
                (steps?, decode_step_result)
            }
            "assign" => {
                (vec![KafkaStep::Assign(list(&call.value)?)], |_| Ok(KafkaStepResult::Assigned))
            }
            "subscribe" => {
                (vec![KafkaStep::Subscribe(list(&call.value)?)], |_| Ok(KafkaStepResult::Assigned))
            }
            // These calls control the test and carry no information about the logs.
            "crash" | "debug-topic-partitions" => (Vec::new(), |_| Ok(KafkaStepResult::Assigned)),
            _ => return unknown_operation(call, "send, poll, txn, assign, subscribe"),
        };
        let is_data = matches!(call.function.as_str(), "send" | "poll" | "txn");
        let completion = decode_completion(call, fail, None, |value| {
            let results = if is_data {
                list(value)?.iter().map(decode_result).collect()
            } else {
                Ok(Vec::new())
            };
            results.map(KafkaAnswer)
        })?;
        Ok(Some((KafkaOp(steps), completion)))
    }

    fn encode(operation: &KafkaOp, answer: Option<&KafkaAnswer>) -> EncodedOperation {
        if let [KafkaStep::Assign(keys) | KafkaStep::Subscribe(keys)] = &operation.0[..] {
            let is_assigned = matches!(operation.0[0], KafkaStep::Assign(_));
            let function = if is_assigned { "assign" } else { "subscribe" };
            let value = Datum::List(keys.clone());
            return EncodedOperation { function, key: None, answer: value.clone(), value };
        }
        let encode_steps = |answer: Option<&KafkaAnswer>| {
            let steps = operation.0.iter().enumerate();
            let result_at = |index| answer.and_then(|answer| answer.0.get(index));
            Datum::List(steps.map(|(index, step)| encode_step(step, result_at(index))).collect())
        };
        let is_send = |step: &KafkaStep| matches!(step, KafkaStep::Send { .. });
        let sends = operation.0.iter().filter(|step| is_send(step)).count();
        let function = match (sends, operation.0.len() - sends) {
            (_, 0) => "send",
            (0, _) => "poll",
            _ => "txn",
        };
        EncodedOperation {
            function,
            key: None,
            value: encode_steps(None),
            answer: encode_steps(answer),
        }
    }
}

fn decode_step(datum: &Datum) -> Result<KafkaStep, CodecError> {
    match datum.list() {
        Some([name, key, value]) if name.text() == Some("send") => {
            Ok(KafkaStep::Send { key: key.clone(), value: value.clone() })
        }
        Some([name, ..]) if name.text() == Some("poll") => Ok(KafkaStep::Poll),
        _ => field_error("value", format!("expected [:send key value] or [:poll], found {datum}")),
    }
}

/// Decodes the result of a step: `[:send key [offset value]]` or
/// `[:poll {key [[offset value] …]}]`.
fn decode_step_result(datum: &Datum) -> Result<KafkaStepResult, CodecError> {
    match datum.list() {
        Some([name, _, sent]) if name.text() == Some("send") => {
            let offset = sent.list().and_then(|sent| sent.first()).and_then(Datum::number);
            Ok(KafkaStepResult::Sent(offset))
        }
        Some([name, Datum::Map(logs)]) if name.text() == Some("poll") => {
            let logs: Result<Vec<_>, _> =
                logs.iter().map(|(key, log)| Ok((key.clone(), decode_log_entries(log)?))).collect();
            logs.map(KafkaStepResult::Polled)
        }
        Some([name, ..]) if name.text() == Some("poll") => Ok(KafkaStepResult::Polled(Vec::new())),
        _ => {
            field_error("value", format!("expected the result of a send or a poll, found {datum}"))
        }
    }
}

fn decode_log_entries(log: &Datum) -> Result<Vec<(u64, Datum)>, CodecError> {
    let entry = |datum: &Datum| match datum.list() {
        Some([offset, value]) if offset.number().is_some() => {
            Ok((offset.number().unwrap_or_default(), value.clone()))
        }
        _ => field_error("value", format!("expected [offset value], found {datum}")),
    };
    log.list().unwrap_or_default().iter().map(entry).collect()
}

/// Encodes a step, including its result if known.
fn encode_step(step: &KafkaStep, result: Option<&KafkaStepResult>) -> Datum {
    let keyword = |name: &str| Datum::Word(name.to_owned());
    Datum::List(match (step, result) {
        (KafkaStep::Send { key, value }, Some(KafkaStepResult::Sent(offset))) => {
            let offset = offset.map_or(Datum::Nil, Datum::from);
            vec![keyword("send"), key.clone(), Datum::List(vec![offset, value.clone()])]
        }
        (KafkaStep::Send { key, value }, _) => vec![keyword("send"), key.clone(), value.clone()],
        (_, Some(KafkaStepResult::Polled(logs))) => {
            let pair =
                |(at, value): &(u64, Datum)| Datum::List(vec![Datum::from(*at), value.clone()]);
            let log = |(key, log): &(Datum, Vec<(u64, Datum)>)| {
                (key.clone(), Datum::List(log.iter().map(pair).collect()))
            };
            vec![keyword("poll"), Datum::Map(logs.iter().map(log).collect())]
        }
        _ => vec![keyword("poll")],
    })
}
