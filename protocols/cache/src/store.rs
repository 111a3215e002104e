//! The backing key-value store. It processes requests one at a time and syncs each write to disk
//! before acknowledging it.

use super::{Config, Key, Message, Ticket, Timer};
use squall::engine::disk::Replay;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::BTreeSet;

/// Identifies a write: the index of its web server, and the two parts of its ticket.
type WriteId = (usize, u32, u64);

fn write_id(web: NodeId, ticket: Ticket) -> WriteId {
    (web.index(), ticket.boot, ticket.number)
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Contents {
    values: VecMap<Key, u64>,
    /// A repeated write must have no effect, because no invalidation may follow it.
    applied: BTreeSet<WriteId>,
}

impl Replay for Contents {
    type Record = (WriteId, Key, u64);

    fn apply(&mut self, (id, key, value): Self::Record) {
        self.applied.insert(id);
        self.values.insert(key, value);
    }
}

/// A durable key-value store behind the cache.
#[derive(Debug)]
pub struct Store {
    service_time: Span,
    contents: Contents,
    /// The latest write, for monitors and the view.
    pub(super) last_write: Option<(Key, u64)>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Store {
        Store { service_time: config.store_time, contents: Contents::default(), last_write: None }
    }

    pub(super) fn value(&self, key: Key) -> Option<u64> {
        self.contents.values.get(&key).copied()
    }
}

impl Node for Store {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.contents = cx.disk().log("writes").replay(Contents::default());
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Load(ticket, key) => {
                cx.work(self.service_time);
                cx.send(from, Message::Loaded(ticket, self.value(key)));
            }
            Message::Write(ticket, key, value) => {
                cx.work(self.service_time);
                let id = write_id(from, ticket);
                if !self.contents.applied.contains(&id) {
                    self.contents.apply((id, key, value));
                    self.last_write = Some((key, value));
                    cx.disk().log("writes").append(&(id, key, value));
                    cx.disk().sync();
                }
                cx.send(from, Message::Written(ticket));
            }
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Get(..)
            | Message::Hit(..)
            | Message::Miss(..)
            | Message::Set(..)
            | Message::Delete(..)
            | Message::Deleted(_)
            | Message::Loaded(..)
            | Message::Written(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("keys", self.contents.values.len());
        if let Some((key, value)) = self.last_write {
            view.field("latest", format_args!("{key}={value}"));
        }
    }
}
