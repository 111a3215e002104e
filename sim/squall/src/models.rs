//! The built-in models. A model defines the operations that clients invoke and which responses are
//! correct.
//!
//! Use one of these types as a protocol's `Model`. This module also exports their operation (`…Op`)
//! and response (`…Answer`) types.
//!
//! | model | the service |
//! |---|---|
//! | [`Register`], [`CasRegister`], [`MultiRegister`] | one number; with compare-and-set; several |
//! | [`Kv`], [`TextKv`] | numbers by key; strings by key, with append |
//! | [`Queue`], [`Stack`], [`PriorityQueue`] | containers that differ in their removal order |
//! | [`Set`], [`GrowingSet`] | a set; one that only grows |
//! | [`Counter`], [`Log`], [`UniqueIds`] | a sum; an append-only list; a generator of unique ids |
//! | [`Lock`], [`Semaphore`], [`Lease`] | exclusive, counted or time-limited ownership |
//! | [`Bank`] | accounts and transfers between them |
//! | [`ListAppend`], [`RegisterTxn`], [`AuditedBank`] | transactions, checked for their isolation |
//!
//! # Writing a custom model
//!
//! Implement [`Model`], and also [`Generate`] so that scenarios can generate its operations:
//!
//! ```
//! use squall::models::{Generate, Kind, Model, OperationSource};
//! use std::fmt;
//!
//! /// A light that clients turn on and off.
//! struct Light;
//!
//! #[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
//! # #[serde(crate = "squall::serde")]
//! struct Toggle;
//!
//! impl fmt::Display for Toggle {
//!     fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
//!         f.write_str("toggle")
//!     }
//! }
//!
//! impl Model for Light {
//!     type Operation = Toggle;
//!     type Answer = bool; // whether the light is now on
//!     type State = bool;
//!
//!     fn initial() -> bool {
//!         false
//!     }
//!
//!     /// Returns the next state, or `None` if `answer` is incorrect. `answer` is `None` if the
//!     /// operation never completed.
//!     fn step(on: &bool, _: &Toggle, answer: Option<&bool>) -> Option<bool> {
//!         let now = !on;
//!         answer.is_none_or(|answer| *answer == now).then_some(now)
//!     }
//! }
//!
//! impl Generate for Light {
//!     const KINDS: &'static [Kind] = &[Kind { name: "toggle", weight: 1 }];
//!
//!     fn generate(_: usize, _: &mut OperationSource<'_>) -> Toggle {
//!         Toggle
//!     }
//! }
//! assert_eq!(Light::step(&true, &Toggle, Some(&true)), None);
//! ```
//!
//! If the operations are transactions, set [`Model::TRANSACTIONS`] and describe each one with
//! [`Model::transaction`]. Scenarios can then specify an `isolation` level.

pub use squall_check::format::Datum;
pub use squall_check::txn::{Level, TxnOp};
pub use squall_check::{
    AuditedBank, AuditedBankAnswer, AuditedBankOp, Balance, Bank, BankAnswer, BankOp, CasRegister,
    CasRegisterAnswer, CasRegisterOp, Cell, Container, ContainerAnswer, ContainerOp, Counter,
    CounterAnswer, CounterOp, Discipline, Epoch, Fifo, Generate, Greatest, GrowingSet,
    GrowingSetAnswer, GrowingSetOp, Id, Key, Kind, Kv, KvAnswer, KvOp, Lease, LeaseAnswer, LeaseOp,
    Lifo, List, ListAppend, Lock, LockAnswer, LockOp, LockState, Log, LogAnswer, LogOp, Model,
    MultiRegister, MultiRegisterAnswer, MultiRegisterOp, NextId, OperationSource, PriorityQueue,
    Queue, Register, RegisterAnswer, RegisterOp, RegisterTxn, Semaphore, Set, SetAnswer, SetOp,
    Single, Stack, TextKv, TextKvAnswer, TextKvOp, Transact, TransactAnswer, TransactOp,
    TransactStep, UniqueIds, Whole,
};

#[doc(hidden)]
pub use crate::compat::models::*;
