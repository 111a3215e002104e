//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{Config, Conflict, Entry, Index, Log, Position, Replica, Server, Service, Term};
use squall::check_histories::alias;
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
    alias! { fn after = next_index_after_conflict(self: &Self, conflict: Conflict) -> Index }
    alias! { fn conflict = find_conflict(self: &Self, previous: Position) -> Option<Conflict> }
    alias! { fn cuts = truncations(self: &Self) -> (u64, Index) }
    alias! { fn from = entries_from(self: &Self, first: Index, limit: u64) -> &[Entry<O>] }
    alias! { fn of = new(base: Position, entries: Vec<Entry<O>>) -> Log<O> }
}

impl<S: Service> Replica<S> {
    alias! {
        fn among = with_members(founders: Vec<NodeId>, config: &Config, boot: &Boot) -> Replica<S>
    }
}

impl<S: Service> Server<S> {
    alias! {
        fn among = with_members(founders: &[NodeId], config: &Config, boot: &Boot) -> Server<S>
    }
}

impl Term {
    #[doc(hidden)]
    #[must_use]
    pub const fn of(number: u64) -> Term {
        Self::new(number)
    }
}
