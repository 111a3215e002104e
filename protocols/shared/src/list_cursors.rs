//! Tracks append-only lists on nodes, so that a monitor processes each item only once.

use squall::prelude::*;
use squall::sorted::VecMap;

#[doc(hidden)]
pub use crate::compat::list_cursors::*;

/// A monitor's read position in each node's append-only list.
#[derive(Debug, Default)]
pub struct ListCursors(VecMap<NodeId, usize>);

impl ListCursors {
    /// Returns the items appended to the node's list since the previous call.
    pub fn new_items<I: ExactSizeIterator>(&mut self, node: NodeId, list: I) -> std::iter::Skip<I> {
        let read = self.0.entry(node).or_default();
        let before = std::mem::replace(read, list.len());
        list.skip(before)
    }

    /// Resets the read position after a crash, because the node may have lost the tail of its list.
    pub fn reset(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}

/// Like [`ListCursors`], but for lists that nodes rebuild from disk after a crash. Stores a copy of
/// each list, so that a monitor only processes the part that changed during recovery.
#[derive(Debug)]
pub struct RecoverableLists<T>(VecMap<NodeId, NodeList<T>>);

#[derive(Debug)]
struct NodeList<T> {
    items: Vec<T>,
    has_crashed: bool,
}

/// The changes to a node's list since the previous comparison.
#[derive(Debug, PartialEq, Eq)]
pub struct ListDiff<'a, T> {
    /// The tail of the list, starting at the first new or changed item.
    pub added: &'a [T],
    /// Whether a crash has removed or changed items.
    pub has_lost_items: bool,
}

impl<T> Default for RecoverableLists<T> {
    fn default() -> Self {
        RecoverableLists(VecMap::new())
    }
}

impl<T: PartialEq> RecoverableLists<T> {
    /// Records that a node has crashed, so that its list is next compared from the start.
    pub fn note_crash(&mut self, node: NodeId) {
        if let Some(list) = self.0.get_mut(&node) {
            list.has_crashed = true;
        }
    }

    /// Compares a node's list with the list passed in the previous call. `current` must support
    /// skipping in constant time, which slice iterators do and `map` does not.
    pub fn compare(&mut self, node: NodeId, current: impl Iterator<Item = T>) -> ListDiff<'_, T> {
        let empty = || NodeList { items: Vec::new(), has_crashed: false };
        let NodeList { items, has_crashed } = self.0.entry(node).or_insert_with(empty);
        let mut common_len = if std::mem::take(has_crashed) { 0 } else { items.len() };
        let mut current = current.skip(common_len).peekable();
        while common_len < items.len() && current.next_if_eq(&items[common_len]).is_some() {
            common_len += 1;
        }
        let has_lost_items = common_len < items.len();
        items.truncate(common_len);
        items.extend(current);
        ListDiff { added: &items[common_len..], has_lost_items }
    }
}
