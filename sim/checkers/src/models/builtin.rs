//! The list of built-in models, with their names, descriptions and example operations.

use super::{
    AuditedBank, Bank, CasRegister, Counter, GrowingSet, Kv, Lease, ListAppend, Lock, Log,
    MultiRegister, PriorityQueue, Queue, Register, RegisterTxn, Semaphore, Set, Stack, TextKv,
    UniqueIds,
};
use crate::generator::SplitMix64;
use crate::model::{Kind, Model, OperationSource, Serve};
use std::any::{TypeId, type_name};

/// The name and description of a built-in model.
#[derive(Clone, Copy, Debug)]
pub struct BuiltinModel {
    /// The name of the model's Rust type.
    pub name: &'static str,
    /// A one-line description of the modelled service.
    pub about: &'static str,
    examples: fn() -> Vec<Example>,
    types: fn() -> [&'static str; 2],
    type_id: fn() -> TypeId,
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
pub const BUILTIN_MODELS: [BuiltinModel; 20] = [
    BuiltinModel::new::<Register>("Register", "a number that is read and written"),
    BuiltinModel::new::<CasRegister>(
        "CasRegister",
        "a number, with a compare-and-set that answers Swapped or Mismatch",
    ),
    BuiltinModel::new::<MultiRegister>("MultiRegister", "numbers by key, several keys at a time"),
    BuiltinModel::new::<Kv>("Kv", "numbers by key, with compare-and-set"),
    BuiltinModel::new::<TextKv>("TextKv", "strings by key, with append and compare-and-set"),
    BuiltinModel::new::<Counter>("Counter", "a counter with add and read"),
    BuiltinModel::new::<Set>("Set", "a set that is queried by element"),
    BuiltinModel::new::<GrowingSet>("GrowingSet", "a set that only grows and is read as a whole"),
    BuiltinModel::new::<Queue>("Queue", "first in, first out"),
    BuiltinModel::new::<Stack>("Stack", "last in, first out"),
    BuiltinModel::new::<PriorityQueue>("PriorityQueue", "largest first"),
    BuiltinModel::new::<Lock>("Lock", "a lock with an owner and a fencing token"),
    BuiltinModel::new::<Semaphore<2>>("Semaphore", "a lock for several owners, here two"),
    BuiltinModel::new::<Lease>("Lease", "a lock where only the latest grant is valid"),
    BuiltinModel::new::<Log>("Log", "an append-only log, readable from any offset"),
    BuiltinModel::new::<UniqueIds>("UniqueIds", "an id generator that never repeats an id"),
    BuiltinModel::new::<Bank<4, 100>>(
        "Bank",
        "accounts and transfers, here four accounts with 100 each",
    ),
    BuiltinModel::new::<ListAppend>("ListAppend", "transactions over lists by key"),
    BuiltinModel::new::<RegisterTxn>("RegisterTxn", "transactions over numbers by key"),
    BuiltinModel::new::<AuditedBank<4, 100>>(
        "AuditedBank",
        "a bank whose transfers are transactions",
    ),
];

impl BuiltinModel {
    const fn new<M: Serve>(name: &'static str, about: &'static str) -> BuiltinModel {
        let types =
            || [type_name::<M::Operation>(), type_name::<M::Answer>()].map(strip_module_path);
        BuiltinModel {
            name,
            about,
            examples: generate_examples::<M>,
            types,
            type_id: TypeId::of::<M>,
        }
    }

    /// Returns one example for each kind of operation, in declaration order.
    #[must_use]
    pub fn examples(&self) -> Vec<Example> {
        (self.examples)()
    }

    /// Returns the type names of the model's operation and result.
    #[must_use]
    pub fn type_names(&self) -> [&'static str; 2] {
        (self.types)()
    }
}

fn strip_module_path(name: &'static str) -> &'static str {
    let path = name.split('<').next().unwrap_or_default();
    &name[path.rfind("::").map_or(0, |index| index + 2)..]
}

/// Returns the name of a built-in model, or the unqualified type name of any other model.
#[must_use]
pub fn model_name<M: Model>() -> &'static str {
    builtin_model_name(TypeId::of::<M>()).unwrap_or_else(|| strip_module_path(type_name::<M>()))
}

/// Looks up the name of a built-in model. This function is not generic, because generic code that
/// referenced [`BUILTIN_MODELS`] would instantiate every model in each downstream crate.
fn builtin_model_name(model: TypeId) -> Option<&'static str> {
    BUILTIN_MODELS.iter().find(|builtin| (builtin.type_id)() == model).map(|builtin| builtin.name)
}

/// Generates one example per operation kind. A warm-up round runs first so that reads return data.
fn generate_examples<M: Serve>() -> Vec<Example> {
    let (mut rng, mut state) = (SplitMix64::new(0), M::initial());
    let (mut examples, mut answers) = (Vec::new(), Vec::new());
    for index in 0..2 * M::KINDS.len() {
        let kind_index = index % M::KINDS.len();
        let mut next_u32 = || (rng.next_u64() >> 32) as u32;
        let mut draws =
            OperationSource { word: &mut next_u32, client: 1, index: index as u64, keys: 2 };
        let operation = M::generate_after(kind_index, &mut draws, answers.iter().rev());
        let answer = M::serve(&mut state, &operation);
        examples.push(Example {
            kind: M::KINDS[kind_index],
            operation: format!("{operation:?}"),
            answer: format!("{answer:?}"),
        });
        answers.push(answer);
    }
    examples.split_off(M::KINDS.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builtin_models_have_names_and_examples() {
        for builtin in BUILTIN_MODELS {
            assert!(!builtin.examples().is_empty(), "{}", builtin.name);
        }
        assert_eq!(BUILTIN_MODELS[5].type_names(), ["CounterOp", "CounterAnswer"]);
        assert_eq!(model_name::<Queue>(), "Queue");
        assert_eq!(model_name::<Bank<9, 9>>(), "Bank<9, 9>");
        let format_example =
            |example: &Example| format!("{} → {}", example.operation, example.answer);
        let examples: Vec<String> =
            BUILTIN_MODELS[0].examples().iter().map(format_example).collect();
        assert_eq!(examples, ["Read → Value(2001)", "Write(4001) → Ok"]);
    }
}
