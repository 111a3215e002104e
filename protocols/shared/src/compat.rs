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
    #[doc(hidden)]
    pub fn ask(&mut self, operation: O) -> RequestOf<O> {
        self.start_request(operation)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn beside(boot: &Boot) -> Caller<O> {
        Self::new_secondary(boot)
    }

    #[doc(hidden)]
    pub fn close<A: Clone>(&mut self, reply: &ReplyOf<A>) -> Option<A> {
        self.complete_request::<A>(reply)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn has_made<A>(&self, reply: &ReplyOf<A>) -> bool {
        self.is_recipient::<A>(reply)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn open(&self) -> Option<&RequestOf<O>> {
        self.pending()
    }
}

impl<K: Copy + Ord> Deadlines<K> {
    #[doc(hidden)]
    #[must_use]
    pub fn due(&self, now: LocalTime) -> Vec<K> {
        self.expired_keys(now)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_due(&self, key: K, now: LocalTime) -> bool {
        self.is_expired(key, now)
    }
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
    #[doc(hidden)]
    #[must_use]
    pub fn all(&self) -> Balances {
        self.balances()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn shown(&self) -> String {
        self.format_balances()
    }
}

impl ListCursors {
    #[doc(hidden)]
    pub fn forget(&mut self, node: NodeId) {
        self.reset(node);
    }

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

    #[doc(hidden)]
    pub fn remember(&mut self, reply: &ReplyOf<A>) {
        self.cache_reply(reply);
    }
}

impl Transfer {
    #[doc(hidden)]
    #[must_use]
    pub fn of(operation: &AuditedBankOp) -> Option<Transfer> {
        Self::from_operation(operation)
    }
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

    #[doc(hidden)]
    pub fn forget(&mut self, node: NodeId) {
        self.close_all(node);
    }
}
