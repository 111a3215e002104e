//! The client workload: key-value operations wrapped as Consul operations.

use super::operation::{Answer, Operation, Outcome};
use squall::check_histories::Access;
use squall::prelude::*;

/// A model of reads, writes and compare-and-swap operations on keys with integer values.
#[derive(Clone, Copy, Debug)]
pub struct Clients;

fn unwrap_kv_op(operation: &Operation) -> &KvOp {
    match operation {
        Operation::Kv(operation) => operation,
        other => unreachable!("no client asks for {other}"),
    }
}

fn as_kv_response(response: &Answer) -> Option<&KvAnswer> {
    match &response.result {
        Outcome::Kv(response) => Some(response),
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
        response: Option<&Answer>,
    ) -> Option<Self::State> {
        match response {
            None => Kv::step(state, unwrap_kv_op(operation), None),
            Some(response) => {
                Kv::step(state, unwrap_kv_op(operation), Some(as_kv_response(response)?))
            }
        }
    }

    fn partition(operation: &Operation) -> u64 {
        Kv::partition(unwrap_kv_op(operation))
    }

    fn partition_name(operation: &Operation) -> Option<String> {
        Kv::partition_name(unwrap_kv_op(operation))
    }

    fn read_only(operation: &Operation, response: &Answer) -> bool {
        as_kv_response(response)
            .is_some_and(|response| Kv::read_only(unwrap_kv_op(operation), response))
    }

    fn access<'o>(operation: &'o Operation, response: Option<&'o Answer>) -> Access<'o> {
        Kv::access(unwrap_kv_op(operation), response.and_then(as_kv_response))
    }
}

impl Generate for Clients {
    const KINDS: &'static [Kind] = Kv::KINDS;
    const READS: &'static [&'static str] = Kv::READS;
    const FINAL_READS: bool = Kv::FINAL_READS;

    fn final_reads(operation: &Operation) -> Vec<Operation> {
        Kv::final_reads(unwrap_kv_op(operation)).into_iter().map(Operation::Kv).collect()
    }

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Operation {
        Operation::Kv(Kv::generate(kind, draws))
    }
}
