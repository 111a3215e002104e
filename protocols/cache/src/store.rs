//! The backing key-value store. It processes requests one at a time and syncs each write to disk
//! before acknowledging it.

use super::{Config, Key, Message, Timer};
use squall::prelude::*;
use std::collections::BTreeMap;

/// A durable key-value store behind the cache.
#[derive(Debug)]
pub struct Store {
    service_time: Span,
    values: BTreeMap<Key, u64>,
    /// The latest write, for monitors and the view.
    pub(super) last_write: Option<(Key, u64)>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Store {
        Store { service_time: config.store_time, values: BTreeMap::new(), last_write: None }
    }

    pub(super) fn value(&self, key: Key) -> Option<u64> {
        self.values.get(&key).copied()
    }
}

impl Node for Store {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.values = cx.disk().log("writes").replay(BTreeMap::new());
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Load(ticket, key) => {
                cx.work(self.service_time);
                cx.send(from, Message::Loaded(ticket, self.value(key)));
            }
            Message::Write(ticket, key, value) => {
                cx.work(self.service_time);
                self.values.insert(key, value);
                self.last_write = Some((key, value));
                cx.disk().log("writes").append(&(key, value));
                cx.disk().sync();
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
        view.field("keys", self.values.len());
        if let Some((key, value)) = self.last_write {
            view.field("latest", format_args!("{key}={value}"));
        }
    }
}
