//! An enactor, which activates the registries' plans after a delay. Several enactors do the same
//! work for redundancy.

use super::config::Config;
use super::message::{Message, RegistryMessage, Timer};
use squall::prelude::*;

/// A node that activates a registry's plans after a random delay.
#[derive(Debug)]
pub struct Enactor {
    lag: SpanRange,
    enacted: u64,
}

impl Enactor {
    pub(super) fn new(config: &Config) -> Enactor {
        Enactor { lag: config.discovery.unwrap_or_default().lag, enacted: 0 }
    }
}

impl Node for Enactor {
    type Message = Message;
    type Timer = Timer;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        if let Message::Registry(RegistryMessage::Enact(plan)) = message {
            let lag = cx.random_span(self.lag);
            cx.set_timer(Timer::Enact(from, plan), lag);
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        if let Timer::Enact(registry, plan) = timer {
            self.enacted += 1;
            cx.send(registry, Message::Registry(RegistryMessage::Enacted(plan)));
        }
    }

    fn view(&self, view: &mut View) {
        view.field("done", self.enacted);
    }
}
