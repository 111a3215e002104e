//! The client model for RabbitMQ. Clients only publish messages; consumer nodes receive them.

use super::operation::{Answer, Operation};
use squall::prelude::*;

/// A model of clients that publish unique messages.
#[derive(Clone, Copy, Debug)]
pub struct Publishers;

impl Model for Publishers {
    type Operation = Operation;
    type Answer = Answer;
    type State = ();

    fn initial() {}

    fn step((): &(), _: &Operation, answer: Option<&Answer>) -> Option<()> {
        (answer != Some(&Answer::Refused)).then_some(())
    }
}

impl Generate for Publishers {
    const KINDS: &'static [Kind] = &[Kind { name: "publish", weight: 1 }];

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Operation {
        assert_eq!(kind, 0, "clients only publish");
        Operation::Publish(draws.unique_value())
    }
}
