//! A consumer that calls instances from its cached instance list, even if the list is stale.

use super::config::Config;
use super::failover::Failover;
use super::message::{Dirty, Message};
use super::{Participant, Timer};
use squall::prelude::*;

type Cx<'a> = Context<'a, Participant>;

/// A client that discovers instances through a registry and calls them.
#[derive(Debug)]
pub struct Consumer {
    config: Config,
    failover: Failover,
    /// Whether the last fetch has had no response yet.
    fetch_pending: bool,
    /// Number of successful fetches.
    fetches: u64,
    list: Vec<(NodeId, Dirty)>,
    /// Sequence number of the most recent call.
    call_number: u64,
    call_pending: bool,
    /// True on the first boot until `list` has an instance. The consumer makes no calls until then,
    /// so that a run without faults has no failed calls.
    is_starting: bool,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        Consumer {
            config: config.clone(),
            failover: Failover::new(boot),
            fetch_pending: false,
            fetches: 0,
            list: Vec::new(),
            call_number: 0,
            call_pending: false,
            is_starting: boot.restarts == 0,
        }
    }

    fn begin_fetch(&mut self, cx: &mut Cx<'_>) {
        self.fetch_pending = true;
        self.failover.begin_request();
        self.send_fetch(cx);
    }

    fn send_fetch(&self, cx: &mut Cx<'_>) {
        cx.send(self.failover.registry(cx), Message::Fetch);
        cx.set_timer(Timer::Fetch, self.config.eureka_server_read_timeout);
    }

    fn retry_fetch(&mut self, cx: &mut Cx<'_>) {
        if self.failover.record_failure(cx) {
            self.send_fetch(cx);
        } else {
            self.end_fetch(cx);
        }
    }

    fn end_fetch(&mut self, cx: &mut Cx<'_>) {
        self.fetch_pending = false;
        cx.set_timer(Timer::Fetch, self.config.registry_fetch_interval);
    }

    fn is_waiting_for(&self, cx: &Cx<'_>, peer: NodeId) -> bool {
        self.fetch_pending && peer == self.failover.registry(cx)
    }

    /// Calls a random instance from the list. The call fails at once if the list is empty. The
    /// previous call counts as failed if it is still pending.
    fn call_random_instance(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Call, self.config.call_interval);
        cx.count("failed-calls", u64::from(self.call_pending));
        self.call_pending = !self.list.is_empty();
        self.is_starting &= self.list.is_empty();
        if self.is_starting {
            return;
        }
        cx.count("calls", 1);
        if self.list.is_empty() {
            return cx.count("failed-calls", 1);
        }
        let index = cx.random().below(self.list.len() as u64) as usize;
        self.call_number += 1;
        cx.send(self.list[index].0, Message::Call(self.call_number));
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.begin_fetch(cx);
        cx.set_timer(Timer::Call, self.config.call_interval);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::List(list) if self.is_waiting_for(cx, from) => {
                self.list = list;
                self.fetches += 1;
                self.end_fetch(cx);
            }
            Message::NotFound(_) if self.is_waiting_for(cx, from) => self.retry_fetch(cx),
            Message::Answer(number) if number == self.call_number => self.call_pending = false,
            _ => {}
        }
    }

    pub(super) fn on_disconnect(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if self.is_waiting_for(cx, peer) {
            self.retry_fetch(cx);
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Fetch if self.fetch_pending => self.retry_fetch(cx),
            Timer::Fetch => self.begin_fetch(cx),
            Timer::Call => self.call_random_instance(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let list: Vec<String> = self.list.iter().map(|(node, _)| node.to_string()).collect();
        view.field("instances", list.join(" "));
        view.field("listed", self.list.len());
        view.field("fetches", self.fetches);
    }
}
