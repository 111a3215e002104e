//! Maelstrom's `echo` workload, in which every response must equal its request.

use crate::codec::{Codec, CodecError, Decoded, FailMeans, Written, complete, unknown};
use crate::format::{Call, Datum};
use crate::model::Model;
use std::fmt;

/// Model of a service that returns each request unchanged.
pub(super) struct Echo;

/// The payload of an echo request or response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Words(Datum);

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.held().unwrap_or_else(|| String::from("nil")))
    }
}

impl Model for Echo {
    type Operation = Words;
    type Answer = Words;
    type State = ();

    fn initial() {}

    fn step((): &(), said: &Words, answer: Option<&Words>) -> Option<()> {
        answer.is_none_or(|answer| answer == said).then_some(())
    }

    fn refusal((): &(), said: &Words, _: &Words) -> Option<String> {
        Some(format!("it had to be {said}"))
    }
}

impl Codec for Echo {
    const NAME: &'static str = "echo";
    const ABOUT: &'static str = "echo (returns its argument)";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        if call.function != "echo" {
            return unknown(call, "echo");
        }
        // Maelstrom records the whole message body, not just the payload.
        let answer = |value: &Datum| Ok(Words(value.get("echo").unwrap_or(value).clone()));
        Ok(Some((Words(call.value.clone()), complete(call, fail, None, answer)?)))
    }

    fn encode(said: &Words, answer: Option<&Words>) -> Written {
        let (function, key, value) = ("echo", None, said.0.clone());
        Written { function, key, answer: answer.unwrap_or(said).0.clone(), value }
    }
}
