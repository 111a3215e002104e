//! A type-erased model. Checkers that are not performance-critical use it so that they are compiled
//! once instead of once per model.

use crate::{Access, Completion, Growth, History, Model, Operation};
use std::any::Any;
use std::fmt::{self, Debug, Display};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::rc::Rc;

/// A model that dynamically dispatches to the concrete model of each operation.
pub(super) struct ErasedModel;

/// A type-erased operation.
#[derive(Clone, Debug)]
pub(super) struct ErasedOperation(Rc<dyn DynOperation>);

/// A type-erased operation result.
#[derive(Clone, Debug)]
pub(super) struct ErasedResult(Rc<dyn DynDisplay>);

/// A type-erased model state other than the initial state.
#[derive(Clone)]
pub(super) struct SharedState(Rc<dyn DynState>);

/// A type-erased model state. `None` stands for the initial state, which cannot be constructed
/// until an operation identifies the concrete model.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct ErasedState(Option<SharedState>);

/// Converts a history of model `M` to a type-erased history.
pub(super) fn erase_history<M: Model>(
    history: &History<M::Operation, M::Answer>,
) -> History<ErasedOperation, ErasedResult>
where
    M::State: 'static,
{
    let operations = history.operations.iter().map(|operation| Operation {
        process: operation.process,
        invoked: operation.invoked,
        operation: ErasedOperation(Rc::new(TypedOperation::<M> {
            operation: operation.operation.clone(),
            model: PhantomData,
        })),
        completion: match &operation.completion {
            Completion::Ok { at, answer } => {
                Completion::Ok { at: *at, answer: ErasedResult(Rc::new(answer.clone())) }
            }
            Completion::Failed { at } => Completion::Failed { at: *at },
            Completion::Unknown => Completion::Unknown,
        },
    });
    History { operations: operations.collect() }
}

impl Model for ErasedModel {
    type Operation = ErasedOperation;
    type Answer = ErasedResult;
    type State = ErasedState;

    fn initial() -> ErasedState {
        ErasedState(None)
    }

    fn step(
        state: &ErasedState,
        operation: &ErasedOperation,
        answer: Option<&ErasedResult>,
    ) -> Option<ErasedState> {
        operation.0.step(state.0.as_ref(), answer).map(ErasedState)
    }

    fn partition(operation: &ErasedOperation) -> u64 {
        operation.0.partition()
    }

    fn partition_name(operation: &ErasedOperation) -> Option<String> {
        operation.0.partition_name()
    }

    fn read_only(operation: &ErasedOperation, answer: &ErasedResult) -> bool {
        operation.0.read_only(answer)
    }

    fn access<'o>(operation: &'o ErasedOperation, answer: Option<&'o ErasedResult>) -> Access<'o> {
        operation.0.access(answer)
    }

    fn weight(state: &ErasedState) -> u64 {
        state.0.as_ref().map_or(0, |state| state.0.weight())
    }

    fn allows(state: &ErasedState, operation: &ErasedOperation, answer: &ErasedResult) -> bool {
        operation.0.allows(state.0.as_ref(), answer)
    }

    fn refusal(
        state: &ErasedState,
        operation: &ErasedOperation,
        answer: &ErasedResult,
    ) -> Option<String> {
        operation.0.refusal(state.0.as_ref(), answer)
    }

    fn growth<'o>(
        operation: &'o ErasedOperation,
        answer: Option<&'o ErasedResult>,
    ) -> Option<Growth<'o>> {
        operation.0.growth(answer)
    }

    fn grows(operation: &ErasedOperation) -> bool {
        operation.0.grows()
    }

    fn feasible(state: &ErasedState, operation: &ErasedOperation, answer: &ErasedResult) -> bool {
        operation.0.feasible(state.0.as_ref(), answer)
    }
}

/// Object-safe equality and hashing.
trait DynValue: Debug {
    fn as_any(&self) -> &dyn Any;
    fn dyn_eq(&self, other: &dyn Any) -> bool;
    fn dyn_hash(&self, hasher: &mut dyn Hasher);
}

impl<T: Debug + Eq + Hash + 'static> DynValue for T {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn dyn_eq(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }

    fn dyn_hash(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }
}

/// A `DynValue` that also implements `Display`.
trait DynDisplay: DynValue + Display {}

impl<T: DynValue + Display> DynDisplay for T {}

/// Object-safe interface to the state of a concrete model.
trait DynState: DynValue {
    fn weight(&self) -> u64;
}

struct TypedState<M: Model>(M::State);

impl<M: Model> DynState for TypedState<M>
where
    M::State: 'static,
{
    fn weight(&self) -> u64 {
        M::weight(&self.0)
    }
}

/// Object-safe interface to an operation of a concrete model.
trait DynOperation: DynDisplay {
    fn step(
        &self,
        state: Option<&SharedState>,
        answer: Option<&ErasedResult>,
    ) -> Option<Option<SharedState>>;
    fn allows(&self, state: Option<&SharedState>, answer: &ErasedResult) -> bool;
    fn feasible(&self, state: Option<&SharedState>, answer: &ErasedResult) -> bool;
    fn refusal(&self, state: Option<&SharedState>, answer: &ErasedResult) -> Option<String>;
    fn growth<'o>(&'o self, answer: Option<&'o ErasedResult>) -> Option<Growth<'o>>;
    fn grows(&self) -> bool;
    fn partition(&self) -> u64;
    fn partition_name(&self) -> Option<String>;
    fn read_only(&self, answer: &ErasedResult) -> bool;
    fn access<'o>(&'o self, answer: Option<&'o ErasedResult>) -> Access<'o>;
}

struct TypedOperation<M: Model> {
    operation: M::Operation,
    model: PhantomData<fn() -> M>,
}

impl<M: Model> DynOperation for TypedOperation<M>
where
    M::State: 'static,
{
    fn step(
        &self,
        state: Option<&SharedState>,
        answer: Option<&ErasedResult>,
    ) -> Option<Option<SharedState>> {
        let answer = answer.map(downcast_result::<M>);
        let initial = M::initial();
        let next = M::step(downcast_state::<M>(state, &initial), &self.operation, answer)?;
        Some((next != initial).then(|| SharedState(Rc::new(TypedState::<M>(next)))))
    }

    fn allows(&self, state: Option<&SharedState>, answer: &ErasedResult) -> bool {
        M::allows(
            downcast_state::<M>(state, &M::initial()),
            &self.operation,
            downcast_result::<M>(answer),
        )
    }

    fn feasible(&self, state: Option<&SharedState>, answer: &ErasedResult) -> bool {
        M::feasible(
            downcast_state::<M>(state, &M::initial()),
            &self.operation,
            downcast_result::<M>(answer),
        )
    }

    fn refusal(&self, state: Option<&SharedState>, answer: &ErasedResult) -> Option<String> {
        M::refusal(
            downcast_state::<M>(state, &M::initial()),
            &self.operation,
            downcast_result::<M>(answer),
        )
    }

    fn growth<'o>(&'o self, answer: Option<&'o ErasedResult>) -> Option<Growth<'o>> {
        M::growth(&self.operation, answer.map(downcast_result::<M>))
    }

    fn grows(&self) -> bool {
        M::grows(&self.operation)
    }

    fn partition(&self) -> u64 {
        M::partition(&self.operation)
    }

    fn partition_name(&self) -> Option<String> {
        M::partition_name(&self.operation)
    }

    fn read_only(&self, answer: &ErasedResult) -> bool {
        M::read_only(&self.operation, downcast_result::<M>(answer))
    }

    fn access<'o>(&'o self, answer: Option<&'o ErasedResult>) -> Access<'o> {
        M::access(&self.operation, answer.map(downcast_result::<M>))
    }
}

/// Downcasts `state` to the state type of `M`, or returns `initial` if it is `None`.
fn downcast_state<'s, M: Model>(
    state: Option<&'s SharedState>,
    initial: &'s M::State,
) -> &'s M::State
where
    M::State: 'static,
{
    let downcast = |state: &'s SharedState| (*state.0).as_any().downcast_ref::<TypedState<M>>();
    state.map_or(initial, |state| {
        &downcast(state).expect("the state belongs to the operation's model").0
    })
}

fn downcast_result<M: Model>(answer: &ErasedResult) -> &M::Answer {
    (*answer.0).as_any().downcast_ref().expect("the result belongs to the operation's model")
}

impl<M: Model> Debug for TypedOperation<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(&self.operation, f)
    }
}

impl<M: Model> Display for TypedOperation<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.operation, f)
    }
}

impl<M: Model> PartialEq for TypedOperation<M> {
    fn eq(&self, other: &Self) -> bool {
        self.operation == other.operation
    }
}

impl<M: Model> Eq for TypedOperation<M> {}

impl<M: Model> Hash for TypedOperation<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.operation.hash(hasher);
    }
}

impl Debug for ErasedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(state) => Debug::fmt(&state.0, f),
            None => f.write_str("the first"),
        }
    }
}

impl<M: Model> Debug for TypedState<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(&self.0, f)
    }
}

impl<M: Model> PartialEq for TypedState<M> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<M: Model> Eq for TypedState<M> {}

impl<M: Model> Hash for TypedState<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.hash(hasher);
    }
}

/// Implements `PartialEq`, `Eq` and `Hash` for a wrapper by delegating to its inner value.
macro_rules! as_its_value {
    ($($name:ident)*) => {$(
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.0.dyn_eq((*other.0).as_any())
            }
        }

        impl Eq for $name {}

        impl Hash for $name {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                self.0.dyn_hash(hasher);
            }
        }
    )*};
}

as_its_value!(ErasedOperation ErasedResult SharedState);

impl Display for ErasedOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}

impl Display for ErasedResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}
