//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::accounts::{Balances, Ledger, Transfer};
use crate::caller::Caller;
use crate::deadlines::Deadlines;
use crate::lease_monitor::{HeldLease, LeaseMonitor};
use crate::list_cursors::ListCursors;
use crate::outcomes::Outcomes;
use crate::requests::Requests;
use crate::watches::{Changes, Revision, WatchEvent, Watches};
use squall::check_histories::AuditedBankOp;
use squall::check_histories::alias;
use squall::engine::ids::{LocalTime, NodeId};
use squall::engine::monitor::{PropertyFailure, World};
use squall::engine::protocol::{Boot, Protocol, ReplyOf, RequestOf};
use squall::engine::units::Span;
use std::fmt::Display;
use std::iter::Skip;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{lease_monitor as lasting, list_cursors as unseen};
}

pub(crate) mod accounts {
    #[doc(hidden)]
    pub use crate::accounts::{
        INITIAL_BALANCE as EACH, account_owner as keeper, describe_imbalance as imbalance,
    };
}

pub(crate) mod lease_monitor {
    #[doc(hidden)]
    pub use crate::lease_monitor::{HeldLease as Held, LeaseMonitor as Lasting};
}

pub(crate) mod requests {
    #[doc(hidden)]
    pub use crate::requests::{RequestStatus as Received, home_node as home};
}

pub(crate) mod list_cursors {
    #[doc(hidden)]
    pub use crate::list_cursors::ListCursors as Unseen;
}

pub(crate) mod watches {
    #[doc(hidden)]
    pub use crate::watches::WatchEvent as Seen;
}

impl<O: Clone> Caller<O> {
    alias! { fn ask = start_request(self: &mut Self, operation: O) -> RequestOf<O> }
    alias! { fn beside = new_secondary(boot: &Boot) -> Caller<O> }

    #[doc(hidden)]
    pub fn close<A: Clone>(&mut self, reply: &ReplyOf<A>) -> Option<A> {
        self.complete_request::<A>(reply)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn has_made<A>(&self, reply: &ReplyOf<A>) -> bool {
        self.is_recipient::<A>(reply)
    }

    alias! { fn open = pending(self: &Self) -> Option<&RequestOf<O>> }
}

impl<K: Copy + Ord> Deadlines<K> {
    alias! { fn due = expired_keys(self: &Self, now: LocalTime) -> Vec<K> }
    alias! { fn is_due = is_expired(self: &Self, key: K, now: LocalTime) -> bool }
}

impl<K: Copy + Display> LeaseMonitor<K> {
    #[doc(hidden)]
    pub fn look_at_owner<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        owner: NodeId,
        held: HeldLease<K>,
    ) {
        self.observe_owner::<P>(world, owner, held);
    }

    #[doc(hidden)]
    pub fn look_at_server<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        arg2: (u64, Span),
        is_there: impl Fn(K) -> bool,
    ) -> Result<(), PropertyFailure> {
        self.check_server::<P>(world, arg2, is_there)
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn of(what: &'static str) -> LeaseMonitor<K> {
        Self::new(what)
    }
}

impl Ledger {
    alias! { fn all = balances(self: &Self) -> Balances }
    alias! { fn shown = format_balances(self: &Self) -> String }
}

impl ListCursors {
    alias! { fn forget = reset(self: &mut Self, node: NodeId) }

    #[doc(hidden)]
    pub fn of<I: ExactSizeIterator>(&mut self, node: NodeId, list: I) -> Skip<I> {
        self.new_items::<I>(node, list)
    }
}

impl<T: Copy + Ord + Display> Outcomes<T> {
    #[doc(hidden)]
    pub fn look<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        id: NodeId,
        known: impl ExactSizeIterator<Item = (T, bool)>,
    ) -> Result<(), PropertyFailure> {
        self.check_node::<P>(world, id, known)
    }
}

impl<A: Clone> Requests<A> {
    #[doc(hidden)]
    pub fn failed<O>(&self, request: &RequestOf<O>) -> ReplyOf<A> {
        self.failure_reply::<O>(request)
    }

    alias! { fn remember = cache_reply(self: &mut Self, reply: &ReplyOf<A>) }
}

impl Transfer {
    alias! { fn of = from_operation(operation: &AuditedBankOp) -> Option<Transfer> }
}

impl<W> Watches<W> {
    #[doc(hidden)]
    pub fn bring<C: Clone>(
        &mut self,
        changes: &Changes<C>,
        arg2: (Revision, Revision),
        wants: impl Fn(&W, Revision, &C) -> bool,
    ) -> Vec<(NodeId, u64, WatchEvent<C>)> {
        self.take_events::<C>(changes, arg2, wants)
    }

    alias! { fn forget = close_all(self: &mut Self, node: NodeId) }
}
