//! The client model for Kafka. Clients only send records; the consumer group reads them.

use squall::check_histories::{Kafka, KafkaAnswer, KafkaOp};
use squall::prelude::*;

/// The [`Kafka`] model of partitioned logs, restricted to send operations.
#[derive(Clone, Copy, Debug)]
pub struct Records;

impl Model for Records {
    type Operation = KafkaOp;
    type Answer = KafkaAnswer;
    type State = <Kafka as Model>::State;

    fn initial() -> Self::State {
        Kafka::initial()
    }

    fn step(
        state: &Self::State,
        operation: &KafkaOp,
        answer: Option<&KafkaAnswer>,
    ) -> Option<Self::State> {
        Kafka::step(state, operation, answer)
    }
}

impl Generate for Records {
    const KINDS: &'static [Kind] = &[Kind { name: "send", weight: 1 }];

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> KafkaOp {
        assert_eq!(kind, 0, "clients only send");
        Kafka::generate(0, draws)
    }
}
