//! Maelstrom's `echo` workload, in which every response must equal its request.

use crate::Model;
use crate::codec::{
    Codec, CodecError, Decoded, EncodedOperation, FailMeans, decode_completion, unknown_operation,
};
use crate::format::{Call, Datum};
use std::fmt;

/// Model of a service that returns each request unchanged.
pub(super) struct Echo;

/// The payload of an echo request or response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct EchoPayload(Datum);

impl fmt::Display for EchoPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_register_value().unwrap_or_else(|| String::from("nil")))
    }
}

impl Model for Echo {
    type Operation = EchoPayload;
    type Answer = EchoPayload;
    type State = ();

    fn initial() {}

    fn step((): &(), request: &EchoPayload, answer: Option<&EchoPayload>) -> Option<()> {
        answer.is_none_or(|answer| answer == request).then_some(())
    }

    fn refusal((): &(), request: &EchoPayload, _: &EchoPayload) -> Option<String> {
        Some(format!("it had to be {request}"))
    }
}

impl Codec for Echo {
    const NAME: &'static str = "echo";
    const ABOUT: &'static str = "echo (returns its argument)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        if call.function != "echo" {
            return unknown_operation(call, "echo");
        }
        // Maelstrom records the whole message body, not just the payload.
        let answer = |value: &Datum| Ok(EchoPayload(value.get("echo").unwrap_or(value).clone()));
        Ok(Some((EchoPayload(call.value.clone()), decode_completion(call, fail, None, answer)?)))
    }

    fn encode(request: &EchoPayload, answer: Option<&EchoPayload>) -> EncodedOperation {
        let (function, key, value) = ("echo", None, request.0.clone());
        EncodedOperation { function, key, answer: answer.unwrap_or(request).0.clone(), value }
    }
}
