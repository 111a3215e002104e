//! Looks up the value that a client last observed for a key, for operations that depend on it.

use squall_check::{Access, Content, History, Model};

/// Number of recent operations to search, so that the cost does not grow with the length of the
/// run.
const WINDOW: usize = 1000;

/// Returns the value that `client` (numbered from 1) last read or wrote under the key of
/// `operation`. Returns `None` if the key was empty at that time, if the client has not accessed it
/// recently, or if the model does not implement [`Model::access`].
///
/// Use this as the expected value of a compare-and-set, so that the operation can still succeed
/// late in the run. Call this function from
/// [`Protocol::adapt_operation`](crate::protocol::Protocol::adapt_operation).
pub fn last_observed<'h, M: Model>(
    history: &'h History<M::Operation, M::Answer>,
    client: u32,
    operation: &M::Operation,
) -> Option<Content<'h>> {
    let key = M::partition(operation);
    for earlier in history.operations.iter().rev().take(WINDOW) {
        if earlier.process.client != client || M::partition(&earlier.operation) != key {
            continue;
        }
        let Some(answer) = earlier.answer() else { continue };
        match M::access(&earlier.operation, Some(answer)) {
            Access::Read(value) | Access::Write(value) | Access::Swap { new: value, .. } => {
                return value;
            }
            Access::Look | Access::Opaque => {}
        }
    }
    None
}
