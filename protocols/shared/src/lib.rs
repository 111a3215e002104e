//! Building blocks shared by several protocols: bank accounts, request deduplication, nodes that
//! act as clients, leader-tracked deadlines, watches, and a check that all nodes agree on
//! transaction outcomes.

pub mod accounts;
pub mod balance_timeline;
pub mod caller;
mod compat;
pub mod deadlines;
pub mod lease_monitor;
pub mod list_cursors;
pub mod outcomes;
pub mod renewals;
pub mod requests;
pub mod rpc;
pub mod unique_ids;
pub mod watches;

#[doc(hidden)]
pub use crate::compat::root::*;
