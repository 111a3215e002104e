//! Lists that nodes only ever add to, for monitors that want each item once.

use squall::prelude::*;
use std::collections::BTreeMap;

/// How much of each node's list has been read.
#[derive(Debug, Default)]
pub struct Unseen(BTreeMap<NodeId, usize>);

impl Unseen {
    /// The items that a node's list has gained since the last call.
    pub fn of<I: ExactSizeIterator>(&mut self, node: NodeId, list: I) -> std::iter::Skip<I> {
        let read = self.0.entry(node).or_default();
        let before = std::mem::replace(read, list.len());
        list.skip(before)
    }

    /// A node has crashed and may have lost the end of its list: all of it counts as unseen again.
    pub fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}

/// Like [`Unseen`], for lists that nodes rebuild from disk after a crash. It keeps a copy of each
/// list, so that a monitor looks only at the part that came back different.
#[derive(Debug)]
pub struct Recovered<T>(BTreeMap<NodeId, NodeList<T>>);

#[derive(Debug)]
struct NodeList<T> {
    items: Vec<T>,
    has_crashed: bool,
}

/// How a node's list differs from what it was.
#[derive(Debug, PartialEq, Eq)]
pub struct Difference<'a, T> {
    /// The list from the first item that is new or has changed.
    pub added: &'a [T],
    /// Whether a crash has removed or changed items.
    pub has_lost_items: bool,
}

impl<T> Default for Recovered<T> {
    fn default() -> Self {
        Recovered(BTreeMap::new())
    }
}

impl<T: PartialEq> Recovered<T> {
    /// Notes that a node has crashed: its next list is compared from the start.
    pub fn note_crash(&mut self, node: NodeId) {
        if let Some(list) = self.0.get_mut(&node) {
            list.has_crashed = true;
        }
    }

    /// Compares a node's list with the one of the last call. `current` must skip in constant time,
    /// as the iterators of slices do and `map` does not.
    pub fn compare(&mut self, node: NodeId, current: impl Iterator<Item = T>) -> Difference<'_, T> {
        let empty = || NodeList { items: Vec::new(), has_crashed: false };
        let NodeList { items, has_crashed } = self.0.entry(node).or_insert_with(empty);
        let mut equal = if std::mem::take(has_crashed) { 0 } else { items.len() };
        let mut current = current.skip(equal).peekable();
        while equal < items.len() && current.next_if_eq(&items[equal]).is_some() {
            equal += 1;
        }
        let has_lost_items = equal < items.len();
        items.truncate(equal);
        items.extend(current);
        Difference { added: &items[equal..], has_lost_items }
    }
}
