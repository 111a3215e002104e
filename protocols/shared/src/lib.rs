//! Building blocks shared by several protocols: bank accounts, request deduplication, nodes that
//! act as clients, leader-tracked deadlines, watches, and a check that all nodes agree on
//! transaction outcomes.

pub mod accounts;
pub mod caller;
mod compat;
pub mod deadlines;
pub mod lasting;
pub mod outcomes;
pub mod requests;
pub mod unseen;
pub mod watches;
