//! The lock server, which grants the lock to one worker at a time.
//!
//! Invariant: fencing tokens strictly increase, unless the store loses its state in a crash.

use super::{Config, Expiry, Message, Persistence, Timer, Token, Value};
use squall::prelude::*;

/// Name of the file that stores the lock state.
const LOCK: &str = "lock";

/// The lock state that is written to disk when persistence is enabled.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct DurableState {
    token: Token,
    held: Option<LockGrant>,
}

/// A granted lock, with the holder's attempt id, the wall-clock expiry time and the time to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LockGrant {
    value: Value,
    until: WallTime,
    ttl: Span,
}

/// A lock server.
#[derive(Debug)]
pub struct Store {
    expiry: Expiry,
    persistence: Persistence,
    durable: DurableState,
    /// Expiry time of the lock on the monotonic clock.
    expires_at: LocalTime,
    /// The worker that was last granted the lock since this store booted, for the view.
    grantee: Option<NodeId>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Store {
        Store {
            expiry: config.expiry,
            persistence: config.persistence(),
            durable: DurableState::default(),
            expires_at: LocalTime::ZERO,
            grantee: None,
        }
    }

    /// Returns the attempt that was granted the lock and has not released it. It may have expired.
    pub(super) fn granted_attempt(&self) -> Option<Value> {
        self.durable.held.map(|held| held.value)
    }

    fn persist(&self, cx: &mut Context<'_, Store>) {
        if self.persistence == Persistence::Always {
            cx.disk().slot(LOCK).write(&self.durable);
            cx.disk().sync();
        }
    }

    /// Returns true if the lock is granted and has not expired on this store's clock.
    fn is_held(&self, cx: &Context<'_, Store>) -> bool {
        self.durable.held.is_some_and(|held| match self.expiry {
            Expiry::Wall => cx.wall_clock() < held.until,
            Expiry::Monotonic => cx.now() < self.expires_at,
        })
    }

    fn acquire(&mut self, cx: &mut Context<'_, Store>, from: NodeId, value: Value, ttl: Span) {
        if self.is_held(cx) {
            return cx.send(from, Message::Refused(value));
        }
        if self.durable.held.is_some() {
            cx.mark("expired");
        }
        self.durable.token.0 += 1;
        self.durable.held = Some(LockGrant { value, until: cx.wall_clock() + ttl, ttl });
        self.persist(cx);
        self.expires_at = cx.now() + ttl;
        self.grantee = Some(from);
        cx.send(from, Message::Granted(value, self.durable.token));
    }
}

impl Node for Store {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.durable = cx.disk().slot(LOCK).read().unwrap_or_default();
        self.expires_at = cx.now() + self.durable.held.map_or(Span::ZERO, |held| held.ttl);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Acquire(value, ttl) => self.acquire(cx, from, value, ttl),
            Message::Release(value) => {
                if self.durable.held.is_some_and(|held| held.value == value) {
                    self.durable.held = None;
                    self.persist(cx);
                }
            }
            Message::Granted(..)
            | Message::Refused(_)
            | Message::Read(..)
            | Message::Contents(..)
            | Message::Write(..)
            | Message::Written(..) => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("token", self.durable.token.0);
        if let Some(held) = self.durable.held {
            view.field("until", held.until);
        }
        match (self.durable.held, self.grantee) {
            (Some(_), Some(worker)) => view.field("holder", worker),
            (Some(_), None) => view.field("holder", "from before the restart"),
            (None, _) => view.field("holder", "none"),
        }
    }
}
