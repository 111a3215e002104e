//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Config, Conflict, Entry, Index, Log, Position, Replica, Server, Service, Term};
use squall::engine::ids::NodeId;
use squall::engine::protocol::Boot;
use std::fmt::Display;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        AppendRequest as Append, AppendResponse as Appended, SnapshotRequest as Install,
        concat_slices as joined,
    };
}

impl<O: Display> Log<O> {
    #[doc(hidden)]
    #[must_use]
    pub fn after(&self, conflict: Conflict) -> Index {
        self.next_index_after_conflict(conflict)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn conflict(&self, previous: Position) -> Option<Conflict> {
        self.find_conflict(previous)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn cuts(&self) -> (u64, Index) {
        self.truncations()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn from(&self, first: Index, limit: u64) -> &[Entry<O>] {
        self.entries_from(first, limit)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of(base: Position, entries: Vec<Entry<O>>) -> Log<O> {
        Self::new(base, entries)
    }
}

impl<S: Service> Replica<S> {
    #[doc(hidden)]
    #[must_use]
    pub fn among(founders: Vec<NodeId>, config: &Config, boot: &Boot) -> Replica<S> {
        Self::with_members(founders, config, boot)
    }
}

impl<S: Service> Server<S> {
    #[doc(hidden)]
    #[must_use]
    pub fn among(founders: &[NodeId], config: &Config, boot: &Boot) -> Server<S> {
        Self::with_members(founders, config, boot)
    }
}

impl Term {
    #[doc(hidden)]
    #[must_use]
    pub const fn of(number: u64) -> Term {
        Self::new(number)
    }
}
