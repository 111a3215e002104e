//! The cache server, which stores expiring values and grants leases.
//!
//! Invariant: a value is accepted only with the key's current lease, and deleting a key revokes
//! that lease.

use super::{Bug, Config, Key, Lease, Message, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::fmt;

/// A cache server that stores expiring values and grants leases on misses.
#[derive(Debug)]
pub struct Server {
    expire: Span,
    lease: Span,
    bug: Bug,
    values: VecMap<Key, (Option<u64>, LocalTime)>,
    /// The current lease on each key and the time it was granted.
    leases: VecMap<Key, (Lease, LocalTime)>,
    /// The number of the latest lease. It increases across restarts, because a web server may
    /// still hold a lease from before a crash.
    granted: u64,
    /// The latest change and its sequence number, for monitors and the view.
    pub(super) last_update: Option<(u64, Update)>,
}

/// A change to the cache's state for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Update {
    Granted(Key, Lease),
    Stored(Key, Option<u64>, Lease),
    Invalidated(Key),
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Update::Granted(key, lease) => write!(f, "lease {} on {key}", lease.0),
            Update::Stored(key, Some(value), _) => write!(f, "{key}={value}"),
            Update::Stored(key, None, _) => write!(f, "{key}=nil"),
            Update::Invalidated(key) => write!(f, "{key} invalidated"),
        }
    }
}

impl Server {
    pub(super) fn new(config: &Config, boot: &Boot) -> Server {
        Server {
            expire: config.expire,
            lease: config.lease,
            bug: config.bug,
            values: VecMap::new(),
            leases: VecMap::new(),
            granted: u64::from(boot.restarts) << 32,
            last_update: None,
        }
    }

    /// Returns all cached keys and values.
    pub(super) fn values(&self) -> impl Iterator<Item = (Key, Option<u64>)> {
        self.values.iter().map(|(key, (value, _))| (*key, *value))
    }

    /// Grants a lease after a cache miss, unless an unexpired lease on the key exists.
    fn grant_lease(&mut self, key: Key, now: LocalTime) -> Option<Lease> {
        let held = self.leases.get(&key).is_some_and(|(_, at)| now.since(*at) < self.lease);
        if held && self.bug != Bug::EverybodyFills {
            return None;
        }
        self.granted += 1;
        self.leases.insert(key, (Lease(self.granted), now));
        self.record_update(Update::Granted(key, Lease(self.granted)));
        Some(Lease(self.granted))
    }

    fn record_update(&mut self, update: Update) {
        let number = self.last_update.map_or(0, |(number, _)| number + 1);
        self.last_update = Some((number, update));
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let now = cx.now();
        match message {
            Message::Get(ticket, key) => {
                cx.count("gets", 1);
                let fresh = |(_, at): &&(Option<u64>, LocalTime)| now.since(*at) < self.expire;
                let response = match self.values.get(&key).filter(fresh) {
                    Some((value, _)) => {
                        cx.count("hits", 1);
                        Message::Hit(ticket, *value)
                    }
                    None => Message::Miss(ticket, self.grant_lease(key, now)),
                };
                cx.send(from, response);
            }
            Message::Set(key, value, lease) => {
                let has_lease = self.leases.get(&key).is_some_and(|(held, _)| *held == lease);
                let skips_lease_check =
                    matches!(self.bug, Bug::SetsWithoutLease | Bug::EverybodyFills);
                if has_lease || skips_lease_check {
                    self.leases.remove(&key);
                    self.values.insert(key, (value, now));
                    self.record_update(Update::Stored(key, value, lease));
                } else {
                    cx.mark("set-refused");
                }
            }
            Message::Delete(ticket, key) => {
                self.values.remove(&key);
                self.leases.remove(&key);
                self.record_update(Update::Invalidated(key));
                cx.send(from, Message::Deleted(ticket));
            }
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Hit(..)
            | Message::Miss(..)
            | Message::Deleted(_)
            | Message::Load(..)
            | Message::Loaded(..)
            | Message::Write(..)
            | Message::Written(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("values", self.values.len());
        view.field("leases", self.leases.len());
        if let Some((_, update)) = self.last_update {
            view.field("latest", update);
        }
    }
}
