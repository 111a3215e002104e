//! The model of a stateless echo service.

use squall::prelude::*;
use std::fmt;

/// A service that responds to each request with the value in the request.
#[derive(Clone, Copy, Debug)]
pub struct Echo;

/// An echo request, with the value to send back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Say(pub u64);

/// An echo response, with the value that was sent back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Heard(pub u64);

impl fmt::Display for Say {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Say {}", self.0)
    }
}

impl fmt::Display for Heard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl Model for Echo {
    type Operation = Say;
    type Answer = Heard;
    type State = ();

    fn initial() {}

    fn step((): &(), request: &Say, response: Option<&Heard>) -> Option<()> {
        response.is_none_or(|response| response.0 == request.0).then_some(())
    }

    /// Operations are independent of each other, so each is checked in its own partition.
    fn partition(request: &Say) -> u64 {
        request.0
    }

    fn read_only(_: &Say, _: &Heard) -> bool {
        true
    }
}

impl Generate for Echo {
    const KINDS: &'static [Kind] = &[Kind { name: "say", weight: 1 }];

    fn generate(_: usize, source: &mut OperationSource<'_>) -> Say {
        Say(source.unique_value())
    }
}
