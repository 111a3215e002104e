//! A scrape target, which alternates between healthy and broken and reports its state when scraped.

use super::config::Config;
use super::message::Message;
use super::{Participant, Timer};
use squall::prelude::*;

/// A monitored service that alternates between healthy and broken.
#[derive(Debug)]
pub struct Target {
    healthy: SpanRange,
    broken: SpanRange,
    is_broken: bool,
}

impl Target {
    pub(super) fn new(config: &Config) -> Target {
        Target { healthy: config.healthy, broken: config.broken, is_broken: false }
    }

    /// Returns true if the target is currently returning errors.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    pub(super) fn on_start(&self, cx: &mut Context<'_, Participant>) {
        let duration = cx.random_span(if self.is_broken { self.broken } else { self.healthy });
        cx.set_timer(Timer::Change, duration);
    }

    pub(super) fn toggle_health(&mut self, cx: &mut Context<'_, Participant>) {
        self.is_broken = !self.is_broken;
        self.on_start(cx);
    }

    pub(super) fn on_message(
        &self,
        cx: &mut Context<'_, Participant>,
        from: NodeId,
        message: &Message,
    ) {
        if let Message::Scrape(number) = message {
            cx.send(from, Message::Samples(*number, self.is_broken));
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(if self.is_broken { "broken" } else { "healthy" });
    }
}
