//! Checkers for histories of single operations, with one module per consistency model or workload.
//! Transactions are checked by [`crate::txn`].

pub(crate) mod bank_total;
pub(crate) mod delivery;
pub(crate) mod erased_history;
pub(crate) mod final_read;
pub(crate) mod kafka;
pub(crate) mod linear;
pub(crate) mod sequential;
pub(crate) mod survival;
pub(crate) mod watch;
pub(crate) mod weaker;
