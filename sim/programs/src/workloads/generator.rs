//! Generates the workloads' operations. These include the final reads, and the operations that test
//! whether the cluster has recovered from the faults.

use super::model::{ACCOUNTS, Answer, Operation, WorkloadModel};
use super::{KeyPool, Workload};
use crate::server::{self, Service};
use squall::check_histories::{
    BankOp, ContainerOp, CounterOp, GrowingSetOp, ListAppend, LogOp, NextId, Queue, RegisterTxn,
    TransactOp, TransactStep,
};
use squall::engine::processes::REFUSABLE_CLASS;
use squall::models::SetOp;
use squall::prelude::*;
use std::cell::RefCell;

/// The maximum number of steps in a transaction.
const MAX_STEPS: u32 = 4;
const MAX_WRITES_PER_KEY: u32 = 16;
/// The largest transfer, and the largest addition to the counter.
const MAX_AMOUNT: u32 = 5;

/// The random choices for one operation. The run's generator turns them into the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Draft {
    /// An index into the declared operations if there are any, else into [`WorkloadModel::KINDS`].
    pub(crate) kind: usize,
    pub(crate) seed: u32,
    /// A value that is unique within the run.
    pub(crate) value: u64,
    pub(crate) client: u32,
    /// The number of operations that the client has generated before.
    pub(crate) index: u64,
}

impl Generate for WorkloadModel {
    /// These must be `read` and `write`, in the same order as in `Service::KINDS`. Sweep reports
    /// look up operation names in that list, even for this model.
    const KINDS: &'static [Kind] =
        &[Kind { name: "read", weight: 50 }, Kind { name: "write", weight: 50 }];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> Operation {
        let (seed, value) = (source.below(u32::MAX), source.unique_value());
        Operation::Draft(Draft { kind, seed, value, client: source.client, index: source.index })
    }

    fn final_reads(operation: &Operation) -> Vec<Operation> {
        match operation.modelled() {
            Operation::Service(inner) => {
                Service::final_reads(inner).into_iter().map(Operation::Service).collect()
            }
            Operation::Lists(steps) => {
                ListAppend::final_reads(steps).into_iter().map(Operation::Lists).collect()
            }
            Operation::Registers(steps) => {
                RegisterTxn::final_reads(steps).into_iter().map(Operation::Registers).collect()
            }
            _ if !operation.writes() => Vec::new(),
            Operation::Bank(_) => vec![Operation::Bank(BankOp::Balances)],
            Operation::Queue(_) => vec![Operation::Queue(ContainerOp::Take)],
            Operation::Log(_) => vec![Operation::Log(LogOp::Read(0))],
            Operation::Set(_) => vec![Operation::Set(GrowingSetOp::Read)],
            Operation::Counter(_) => vec![Operation::Counter(CounterOp::Read)],
            Operation::Ids(_) | Operation::Declared(_) | Operation::Draft(_) => Vec::new(),
        }
    }

    fn repeats_final_read(answer: &Answer) -> bool {
        matches!(answer.modelled(), Answer::Queue(answer) if Queue::repeats_final_read(answer))
    }
}

/// Turns drafts into operations of the configured workload.
pub(crate) struct Generator {
    workload: Workload,
    pool: RefCell<KeyPool>,
}

impl Generator {
    pub(crate) fn new(workload: Workload, keys: u32) -> Generator {
        let pool = KeyPool::new(keys.max(1), MAX_STEPS, MAX_WRITES_PER_KEY);
        Generator { workload, pool: RefCell::new(pool) }
    }

    pub(super) fn complete(&self, draft: Draft) -> Operation {
        if draft.kind == 0 { self.read(draft.seed) } else { self.write(draft.seed, draft.value) }
    }

    fn read(&self, seed: u32) -> Operation {
        let transaction = || self.pool.borrow().read_only_transaction(seed);
        match self.workload {
            Workload::ListAppend => Operation::Lists(transaction()),
            Workload::RwRegister => Operation::Registers(transaction()),
            Workload::Bank => Operation::Bank(BankOp::Balances),
            Workload::Queue => Operation::Queue(ContainerOp::Take),
            Workload::Log => Operation::Log(LogOp::Read(0)),
            Workload::Set => Operation::Set(GrowingSetOp::Read),
            Workload::Counter => Operation::Counter(CounterOp::Read),
            Workload::UniqueIds => Operation::Ids(NextId),
            other => unreachable!("`{other}` has no generator"),
        }
    }

    fn write(&self, seed: u32, value: u64) -> Operation {
        let transaction = || self.pool.borrow_mut().transaction(seed, value);
        let (amount, seed) = (seed % MAX_AMOUNT + 1, seed / MAX_AMOUNT);
        match self.workload {
            Workload::ListAppend => Operation::Lists(transaction()),
            Workload::RwRegister => Operation::Registers(transaction()),
            Workload::Bank => {
                let from = seed % ACCOUNTS;
                let to = (from + 1 + seed / ACCOUNTS % (ACCOUNTS - 1)) % ACCOUNTS;
                Operation::Bank(BankOp::Transfer { from, to, amount: amount.into() })
            }
            Workload::Queue => Operation::Queue(ContainerOp::Put(value)),
            Workload::Log => Operation::Log(LogOp::Append(value)),
            Workload::Set => Operation::Set(GrowingSetOp::Add(value)),
            Workload::Counter => Operation::Counter(CounterOp::Add(amount.into())),
            Workload::UniqueIds => Operation::Ids(NextId),
            other => unreachable!("`{other}` has no generator"),
        }
    }
}

impl Operation {
    /// Returns true if the operation counts as a `write` in `workload.mix`. A dequeue counts as a
    /// `read`.
    pub(super) fn writes(&self) -> bool {
        match self.modelled() {
            Operation::Lists(steps) | Operation::Registers(steps) => first_write(steps).is_some(),
            Operation::Bank(operation) => *operation != BankOp::Balances,
            Operation::Queue(operation) => *operation != ContainerOp::Take,
            Operation::Log(operation) => matches!(operation, LogOp::Append(_)),
            Operation::Set(operation) => *operation != GrowingSetOp::Read,
            Operation::Counter(operation) => *operation != CounterOp::Read,
            Operation::Service(operation) => !operation.is_read(),
            Operation::Ids(_) | Operation::Declared(_) | Operation::Draft(_) => true,
        }
    }

    /// Returns the operation's category, such as `read`. After the faults have ended,
    /// `checks.recovers_within` requires one successful operation in each category.
    pub(super) fn class(&self) -> &'static str {
        match self.modelled() {
            Operation::Declared(_)
            | Operation::Service(
                server::Operation::Key(KvOp::Cas { .. })
                | server::Operation::Set(SetOp::Remove(_))
                | server::Operation::Lock(_),
            ) => REFUSABLE_CLASS,
            _ if self.writes() => "write",
            _ => "read",
        }
    }

    /// Returns an operation that a client sends after the faults, to test whether the cluster has
    /// recovered. It is a read if `self` is a read, and a write otherwise. `value` must be unique
    /// within the run.
    pub(super) fn probe(&self, client: u32, value: u64) -> Operation {
        let rewrite = |steps: &TransactOp| match first_write(steps) {
            Some(key) => TransactOp(vec![TransactStep::Write { key, value }]),
            None => steps.clone(),
        };
        match self {
            Operation::Lists(steps) => Operation::Lists(rewrite(steps)),
            Operation::Registers(steps) => Operation::Registers(rewrite(steps)),
            Operation::Queue(ContainerOp::Put(_)) => Operation::Queue(ContainerOp::Put(value)),
            Operation::Log(LogOp::Append(_)) => Operation::Log(LogOp::Append(value)),
            Operation::Set(GrowingSetOp::Add(_)) => Operation::Set(GrowingSetOp::Add(value)),
            Operation::Service(inner) => Operation::Service(inner.probe(client, value)),
            _ => self.clone(),
        }
    }
}

fn first_write(TransactOp(steps): &TransactOp) -> Option<Key> {
    steps.iter().find(|step| matches!(step, TransactStep::Write { .. })).map(|step| step.key())
}
