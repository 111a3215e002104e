//! The list of built-in models, with their names, descriptions and example operations.

use super::{
    AuditedBank, Bank, CasRegister, Counter, GrowingSet, Kv, Lease, ListAppend, Lock, Log,
    MultiRegister, PriorityQueue, Queue, Register, RegisterTxn, Semaphore, Set, Stack, TextKv,
    UniqueIds,
};
use crate::model::{Draws, Kind, Model, Serve};
use crate::recipe::Words;
use std::any::{TypeId, type_name};

/// The name and description of a built-in model.
#[derive(Clone, Copy, Debug)]
pub struct Ready {
    /// The name of the model's Rust type.
    pub name: &'static str,
    /// A one-line description of the modelled service.
    pub about: &'static str,
    examples: fn() -> Vec<Example>,
    types: fn() -> [&'static str; 2],
    of: fn() -> TypeId,
}

/// An example operation of one kind, with the result that the model returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Example {
    /// The kind of operation.
    pub kind: Kind,
    /// The operation, formatted with `Debug`.
    pub operation: String,
    /// The result, formatted with `Debug`.
    pub answer: String,
}

/// All built-in models.
pub const READY: [Ready; 20] = [
    Ready::new::<Register>("Register", "a number that is read and written"),
    Ready::new::<CasRegister>("CasRegister", "a number, with compare-and-set"),
    Ready::new::<MultiRegister>("MultiRegister", "numbers by key, several keys at a time"),
    Ready::new::<Kv>("Kv", "numbers by key, with compare-and-set"),
    Ready::new::<TextKv>("TextKv", "strings by key, with append and compare-and-set"),
    Ready::new::<Counter>("Counter", "a counter with add and read"),
    Ready::new::<Set>("Set", "a set that is queried by element"),
    Ready::new::<GrowingSet>("GrowingSet", "a set that only grows and is read as a whole"),
    Ready::new::<Queue>("Queue", "first in, first out"),
    Ready::new::<Stack>("Stack", "last in, first out"),
    Ready::new::<PriorityQueue>("PriorityQueue", "largest first"),
    Ready::new::<Lock>("Lock", "a lock with an owner and a fencing token"),
    Ready::new::<Semaphore<2>>("Semaphore", "a lock for several owners, here two"),
    Ready::new::<Lease>("Lease", "a lock where only the latest grant is valid"),
    Ready::new::<Log>("Log", "an append-only log, readable from any offset"),
    Ready::new::<UniqueIds>("UniqueIds", "an id generator that never repeats an id"),
    Ready::new::<Bank<4, 100>>("Bank", "accounts and transfers, here four accounts with 100 each"),
    Ready::new::<ListAppend>("ListAppend", "transactions over lists by key"),
    Ready::new::<RegisterTxn>("RegisterTxn", "transactions over numbers by key"),
    Ready::new::<AuditedBank<4, 100>>("AuditedBank", "a bank whose transfers are transactions"),
];

impl Ready {
    const fn new<M: Serve>(name: &'static str, about: &'static str) -> Ready {
        let types = || [type_name::<M::Operation>(), type_name::<M::Answer>()].map(alone);
        Ready { name, about, examples: examples::<M>, types, of: TypeId::of::<M> }
    }

    /// Returns one example for each kind of operation, in declaration order.
    #[must_use]
    pub fn examples(&self) -> Vec<Example> {
        (self.examples)()
    }

    /// Returns the type names of the model's operation and result.
    #[must_use]
    pub fn types(&self) -> [&'static str; 2] {
        (self.types)()
    }
}

fn alone(name: &'static str) -> &'static str {
    let path = name.split('<').next().unwrap_or_default();
    &name[path.rfind("::").map_or(0, |place| place + 2)..]
}

/// Returns the name of a built-in model, or the unqualified type name of any other model.
#[must_use]
pub fn model_name<M: Model>() -> &'static str {
    name_of(TypeId::of::<M>()).unwrap_or_else(|| alone(type_name::<M>()))
}

/// Looks up the name of a built-in model. This function is not generic, because generic code that
/// referenced [`BUILTIN_MODELS`] would instantiate every model in each downstream crate.
fn name_of(model: TypeId) -> Option<&'static str> {
    READY.iter().find(|ready| (ready.of)() == model).map(|ready| ready.name)
}

/// Generates one example per operation kind. A warm-up round runs first so that reads return data.
fn examples<M: Serve>() -> Vec<Example> {
    let (mut words, mut state) = (Words::new(0), M::initial());
    let (mut shown, mut answers) = (Vec::new(), Vec::new());
    for index in 0..2 * M::KINDS.len() {
        let number = index % M::KINDS.len();
        let mut word = || (words.next_u64() >> 32) as u32;
        let mut draws = Draws { word: &mut word, client: 1, index: index as u64, keys: 2 };
        let asked = M::generate_after(number, &mut draws, answers.iter().rev());
        let answer = M::serve(&mut state, &asked);
        shown.push(Example {
            kind: M::KINDS[number],
            operation: format!("{asked:?}"),
            answer: format!("{answer:?}"),
        });
        answers.push(answer);
    }
    shown.split_off(M::KINDS.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_shows_each_of_its_kinds_and_knows_its_name() {
        for ready in READY {
            assert!(!ready.examples().is_empty(), "{}", ready.name);
        }
        assert_eq!(READY[5].types(), ["CounterOp", "CounterAnswer"]);
        assert_eq!(model_name::<Queue>(), "Queue");
        assert_eq!(model_name::<Bank<9, 9>>(), "Bank<9, 9>");
        let told = |example: &Example| format!("{} → {}", example.operation, example.answer);
        let shown: Vec<String> = READY[0].examples().iter().map(told).collect();
        assert_eq!(shown, ["Read → Value(2001)", "Write(4001) → Ok"]);
    }
}
