//! Built-in sequential models.

mod audited_bank;
mod bank;
mod builtin;
mod cas_register;
mod containers;
mod growing_list;
mod kv;
mod locks;
mod multi_register;
mod numbers;
mod register;
mod set;
mod text_kv;
mod transactions;
mod unpartitioned;

pub use audited_bank::{AuditedBank, AuditedBankAnswer, AuditedBankOp, Balance};
pub use bank::{Bank, BankAnswer, BankOp};
pub use builtin::{BUILTIN_MODELS, BuiltinModel, Example, model_name};
pub use cas_register::{CasRegister, CasRegisterAnswer, CasRegisterOp};
pub use containers::{
    Container, ContainerAnswer, ContainerOp, Discipline, Fifo, Greatest, Lifo, PriorityQueue,
    Queue, Stack,
};
pub use growing_list::{GrowingList, GrowingListAnswer, GrowingListOp};
pub use kv::{Key, Kv, KvAnswer, KvOp};
pub use locks::{
    Epoch, Lease, LeaseAnswer, LeaseOp, Lock, LockAnswer, LockOp, LockState, Semaphore,
};
pub use multi_register::{MultiRegister, MultiRegisterAnswer, MultiRegisterOp};
pub use numbers::{
    Counter, CounterAnswer, CounterOp, Id, Log, LogAnswer, LogOp, NextId, UniqueIds,
};
pub use register::{Register, RegisterAnswer, RegisterOp};
pub use set::{GrowingSet, GrowingSetAnswer, GrowingSetOp, Set, SetAnswer, SetOp};
pub use text_kv::{TextKv, TextKvAnswer, TextKvOp};
pub use transactions::{
    Cell, List, ListAppend, RegisterTxn, Single, Transact, TransactAnswer, TransactOp, TransactStep,
};
pub use unpartitioned::Whole;
