//! Combines the models of all workloads into [`WorkloadModel`]. It forwards each operation to the
//! model of that operation's workload.

use super::declared::{Call, CallResult};
use super::generator::Draft;
use crate::server::Service;
use serde::{Deserialize, Serialize};
use squall::check_histories::format::Datum;
use squall::check_histories::txn::TxnOp;
use squall::check_histories::{
    Access, Bank, Counter, GrowingSet, Growth, ListAppend, Log, Model, NextId, Queue, RegisterTxn,
    RemovalOrder, Transfer,
};
use std::fmt::{self, Debug, Display};

/// The number of bank accounts. This and [`INITIAL_BALANCE`] match the model `bank-8x10` of
/// `squall check`, so that exported histories can be checked there.
pub(super) const ACCOUNTS: u32 = 8;
pub(super) const INITIAL_BALANCE: u64 = 10;

type Accounts = Bank<ACCOUNTS, INITIAL_BALANCE>;

/// The model of the `unique-ids` workload. It accepts every result, because `judge.rs` finds
/// duplicate ids directly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ids;

impl Model for Ids {
    type Operation = NextId;
    type Answer = String;
    type State = ();

    fn initial() {}

    fn step((): &(), _: &NextId, _: Option<&String>) -> Option<()> {
        Some(())
    }
}

/// One of the models that are combined in [`WorkloadModel`], with conversions to and from the
/// combined types.
trait ComponentModel: Model {
    fn answer(answer: &Answer) -> Option<&Self::Answer>;
    fn state(state: &State) -> &Self::State;
    fn into_state(state: Self::State) -> State;
}

macro_rules! sum_of_models {
    ($($variant:ident, $field:ident: $model:ty;)*) => {
        #[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum Operation {
            $($variant(<$model as Model>::Operation),)*
            Declared(Box<Call>),
            #[serde(skip)]
            Draft(Draft),
        }

        #[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum Answer {
            $($variant(<$model as Model>::Answer),)*
            Declared(Box<CallResult>),
        }

        /// The combined state of all models. The checker examines each model's operations
        /// separately, so at most one field differs from its initial value.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub(crate) struct State {
            $($field: <$model as Model>::State,)*
        }

        enum Partition {
            $($variant,)*
        }

        impl State {
            fn initial() -> State {
                State { $($field: <$model>::initial(),)* }
            }

            fn weight(&self) -> u64 {
                [$(<$model>::weight(&self.$field),)*].iter().sum()
            }
        }

        impl Operation {
            fn partition(&self) -> u64 {
                match self {
                    $(Operation::$variant(_) => Partition::$variant as u64,)*
                    // An operation without a model is independent, so it gets its own partition.
                    Operation::Declared(call) => !call.id,
                    Operation::Draft(_) => unreachable!("a history has no drafts"),
                }
            }
        }

        impl Display for Operation {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Operation::$variant(operation) => Display::fmt(operation, f),)*
                    Operation::Declared(call) => Display::fmt(call, f),
                    Operation::Draft(draft) => Debug::fmt(draft, f),
                }
            }
        }

        impl Display for Answer {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Answer::$variant(answer) => Display::fmt(answer, f),)*
                    Answer::Declared(result) => Display::fmt(result, f),
                }
            }
        }

        $(impl ComponentModel for $model {
            fn answer(answer: &Answer) -> Option<&Self::Answer> {
                if let Answer::$variant(answer) = answer.modelled() { Some(answer) } else { None }
            }

            fn state(state: &State) -> &Self::State {
                &state.$field
            }

            fn into_state(state: Self::State) -> State {
                State { $field: state, ..State::initial() }
            }
        })*

        /// Evaluates `$body` with the type `$member` bound to the operation's model, and `$inner`
        /// to the unwrapped operation. An operation without a model gives `$otherwise`.
        macro_rules! forward {
            ($operation:expr, |$member:ident, $inner:ident| $body:expr, $otherwise:expr) => {
                match $operation.modelled() {
                    $(Operation::$variant($inner) => {
                        type $member = $model;
                        $body
                    })*
                    Operation::Declared(_) | Operation::Draft(_) => $otherwise,
                }
            };
        }
    };
}

sum_of_models! {
    Lists, lists: ListAppend;
    Registers, registers: RegisterTxn;
    Bank, bank: Accounts;
    Queue, queue: Queue;
    Log, log: Log;
    Set, set: GrowingSet;
    Counter, counter: Counter;
    Ids, ids: Ids;
    Service, service: Service;
}

impl Operation {
    pub(crate) fn call(&self) -> Option<&Call> {
        if let Operation::Declared(call) = self { Some(call) } else { None }
    }

    /// Returns the model operation that `self` wraps, or `self` if it wraps none.
    pub(super) fn modelled(&self) -> &Operation {
        self.call().and_then(|call| call.model.as_ref()).unwrap_or(self)
    }
}

impl Answer {
    /// If this is the result of a declared operation, returns that operation's name.
    pub(crate) fn name(&self) -> Option<&str> {
        if let Answer::Declared(result) = self { Some(&result.name) } else { None }
    }

    /// Like [`Operation::modelled`], for a result.
    pub(super) fn modelled(&self) -> &Answer {
        let Answer::Declared(result) = self else { return self };
        result.model.as_ref().unwrap_or(self)
    }
}

// Traces print operations with `Debug`, so delegate to the more compact `Display`.
impl Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// The model of all workloads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkloadModel;

fn inner_answer<M: ComponentModel>(answer: &Answer) -> &M::Answer {
    M::answer(answer).expect("a response is decoded for its operation")
}

impl Model for WorkloadModel {
    type Operation = Operation;
    type Answer = Answer;
    type State = State;

    // Each of these constants enables checks that suit only some workloads. `settings.rs` rejects a
    // scenario that asks for a check that its workload does not support.
    const HOLDS_VALUES: bool = true;
    const SHELF: Option<RemovalOrder> = Queue::SHELF;
    const TRANSACTIONS: bool = true;

    fn initial() -> State {
        State::initial()
    }

    fn step(state: &State, operation: &Operation, answer: Option<&Answer>) -> Option<State> {
        forward!(
            operation,
            |M, inner| {
                M::step(M::state(state), inner, answer.map(inner_answer::<M>)).map(M::into_state)
            },
            Some(state.clone())
        )
    }

    fn refusal(state: &State, operation: &Operation, answer: &Answer) -> Option<String> {
        forward!(operation, |M, inner| M::refusal(M::state(state), inner, M::answer(answer)?), None)
    }

    fn weight(state: &State) -> u64 {
        // Exclude `service`, so that stored plans use the same checker budget as before.
        let size = size_of::<State>() - size_of_val(&state.service);
        state.weight() + size as u64 / 100
    }

    fn partition(operation: &Operation) -> u64 {
        match operation.modelled() {
            Operation::Service(inner) => Service::partition(inner),
            other => other.partition(),
        }
    }

    fn partition_name(operation: &Operation) -> Option<String> {
        let Operation::Service(inner) = operation.modelled() else { return None };
        Service::partition_name(inner)
    }

    fn access<'o>(operation: &'o Operation, answer: Option<&'o Answer>) -> Access<'o> {
        match operation.modelled() {
            Operation::Service(inner) => {
                Service::access(inner, answer.map(inner_answer::<Service>))
            }
            Operation::Declared(_) => Access::Look,
            _ => Access::Opaque,
        }
    }

    fn read_only(operation: &Operation, answer: &Answer) -> bool {
        forward!(operation, |M, inner| M::read_only(inner, inner_answer::<M>(answer)), true)
    }

    fn transfer(operation: &Operation, answer: Option<&Answer>) -> Option<Transfer> {
        forward!(operation, |M, inner| M::transfer(inner, answer.map(inner_answer::<M>)), None)
    }

    fn growth<'o>(operation: &'o Operation, answer: Option<&'o Answer>) -> Option<Growth<'o>> {
        forward!(
            operation,
            |M, inner| M::growth(inner, answer.map(inner_answer::<M>)),
            Some(Growth::Nothing)
        )
    }

    fn without_labels(operation: &Operation) -> &Operation {
        operation.modelled()
    }

    fn grows(operation: &Operation) -> bool {
        forward!(operation, |M, inner| M::grows(inner), true)
    }

    fn feasible(state: &State, operation: &Operation, answer: &Answer) -> bool {
        forward!(
            operation,
            |M, inner| M::feasible(M::state(state), inner, inner_answer::<M>(answer)),
            true
        )
    }

    fn transaction(operation: &Operation, answer: Option<&Answer>) -> Vec<TxnOp<Datum>> {
        forward!(
            operation,
            |M, inner| M::transaction(inner, answer.map(inner_answer::<M>)),
            Vec::new()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use squall::check_histories::{Budget, CounterAnswer, CounterOp, History, is_linearizable};

    #[test]
    fn calls_that_differ_only_in_their_ids_are_searched_once() {
        let call = |id: u32, model| {
            let call = json!({ "name": "it", "id": id, "model": Operation::Counter(model) });
            Operation::from(serde_json::from_value::<Call>(call).expect("the call is valid"))
        };
        for (total, expected) in [(40, true), (41, false)] {
            let mut history = History::default();
            (1..=50).for_each(|id| history.add_pending(id, call(id, CounterOp::Add(2)), 0));
            history.complete(
                51,
                call(51, CounterOp::Read),
                Answer::Counter(CounterAnswer::Value(total)),
                1,
                2,
            );
            assert_eq!(is_linearizable::<WorkloadModel>(&history, Budget(10_000)), Some(expected));
        }
    }
}
