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
    unanswered: bool,
    list: Vec<(NodeId, Dirty)>,
    /// Sequence number of the most recent call.
    call: u64,
    waits: bool,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            registry: boot.id.index(),
            unanswered: false,
            list: Vec::new(),
            call: 0,
            waits: false,
        }
    }

    fn fetch(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Fetch, self.config.registry_fetch_interval);
        self.registry += usize::from(self.unanswered);
        self.unanswered = true;
        let registries = cx.members(REGISTRY);
        let registry = registries[self.registry % registries.len()];
        cx.send(registry, Message::Fetch);
    }

    /// Calls a random instance from the list. The previous call counts as failed if it is still
    /// pending.
    fn call(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Call, self.config.call_interval);
        cx.count("failed-calls", u64::from(self.waits));
        self.waits = !self.list.is_empty();
        if self.waits {
            let place = cx.random().below(self.list.len() as u64) as usize;
            self.call += 1;
            cx.count("calls", 1);
            cx.send(self.list[place].0, Message::Call(self.call));
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.fetch(cx);
        cx.set_timer(Timer::Call, self.config.call_interval);
    }

    pub(super) fn on_message(&mut self, message: Message) {
        match message {
            Message::List(list) => (self.list, self.unanswered) = (list, false),
            Message::Answer(number) if number == self.call => self.waits = false,
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Fetch => self.fetch(cx),
            Timer::Call => self.call(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let list: Vec<String> = self.list.iter().map(|(node, _)| node.to_string()).collect();
        view.field("instances", list.join(" "));
    }
}
