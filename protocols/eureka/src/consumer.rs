//! A consumer that calls instances from its cached instance list, even if the list is stale.

use super::config::Config;
use super::message::{Dirty, Message};
use super::{Participant, REGISTRY, Timer};
use squall::prelude::*;

type Cx<'a> = Context<'a, Participant>;

/// A client that discovers instances through a registry and calls them.
#[derive(Debug)]
pub struct Consumer {
    config: Config,
    /// Index of the registry that the consumer fetches from.
    registry: usize,
    /// Whether the last fetch has had no response yet.
    fetch_pending: bool,
    list: Vec<(NodeId, Dirty)>,
    /// Sequence number of the most recent call.
    call_number: u64,
    call_pending: bool,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            registry: boot.id.index(),
            fetch_pending: false,
            list: Vec::new(),
            call_number: 0,
            call_pending: false,
        }
    }

    fn fetch_instances(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Fetch, self.config.registry_fetch_interval);
        self.registry += usize::from(self.fetch_pending);
        self.fetch_pending = true;
        let registries = cx.members(REGISTRY);
        let registry = registries[self.registry % registries.len()];
        cx.send(registry, Message::Fetch);
    }

    /// Calls a random instance from the list. The previous call counts as failed if it is still
    /// pending.
    fn call_random_instance(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Call, self.config.call_interval);
        cx.count("failed-calls", u64::from(self.call_pending));
        self.call_pending = !self.list.is_empty();
        if self.call_pending {
            let index = cx.random().below(self.list.len() as u64) as usize;
            self.call_number += 1;
            cx.count("calls", 1);
            cx.send(self.list[index].0, Message::Call(self.call_number));
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.fetch_instances(cx);
        cx.set_timer(Timer::Call, self.config.call_interval);
    }

    pub(super) fn on_message(&mut self, message: Message) {
        match message {
            Message::List(list) => (self.list, self.fetch_pending) = (list, false),
            Message::Answer(number) if number == self.call_number => self.call_pending = false,
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Fetch => self.fetch_instances(cx),
            Timer::Call => self.call_random_instance(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let list: Vec<String> = self.list.iter().map(|(node, _)| node.to_string()).collect();
        view.field("instances", list.join(" "));
    }
}
