//! The client workload: key-value operations wrapped as Consul operations.

use super::operation::{Answer, Operation, Outcome};
use squall::check_histories::Access;
use squall::prelude::*;

/// A model of reads, writes and compare-and-swap operations on keys with integer values.
#[derive(Clone, Copy, Debug)]
pub struct Clients;

fn asked(operation: &Operation) -> &KvOp {
    match operation {
        Operation::Kv(operation) => operation,
        other => unreachable!("no client asks for {other}"),
    }
}

fn told(answer: &Answer) -> Option<&KvAnswer> {
    match &answer.result {
        Outcome::Kv(answer) => Some(answer),
        _ => None,
    }
}

impl Model for Clients {
    type Operation = Operation;
    type Answer = Answer;
    type State = <Kv as Model>::State;
    const HOLDS_VALUES: bool = Kv::HOLDS_VALUES;

    fn initial() -> Self::State {
        Kv::initial()
    }

    fn step(
        state: &Self::State,
        operation: &Operation,
        answer: Option<&Answer>,
    ) -> Option<Self::State> {
        match answer {
            None => Kv::step(state, asked(operation), None),
            Some(answer) => Kv::step(state, asked(operation), Some(told(answer)?)),
        }
    }

    fn partition(operation: &Operation) -> u64 {
        Kv::partition(asked(operation))
    }

    fn partition_name(operation: &Operation) -> Option<String> {
        Kv::partition_name(asked(operation))
    }

    fn read_only(operation: &Operation, answer: &Answer) -> bool {
        told(answer).is_some_and(|answer| Kv::read_only(asked(operation), answer))
    }

    fn access<'o>(operation: &'o Operation, answer: Option<&'o Answer>) -> Access<'o> {
        Kv::access(asked(operation), answer.and_then(told))
    }
}

impl Generate for Clients {
    const KINDS: &'static [Kind] = Kv::KINDS;
    const READS: &'static [&'static str] = Kv::READS;

    fn generate(kind: usize, draws: &mut Draws<'_>) -> Operation {
        Operation::Kv(Kv::generate(kind, draws))
    }
}
