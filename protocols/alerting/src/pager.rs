//! The pager, which receives and acknowledges notifications from Alertmanagers.

use super::Participant;
use super::message::{Message, Summary};
use squall::prelude::*;

/// A receiver that counts every notification as a page.
#[derive(Debug, Default)]
pub struct Pager {
    /// Number of notifications received.
    pages: u64,
    /// The most recent notification.
    last: Summary,
    previous: Summary,
    last_received_at: LocalTime,
    /// Time between the last two notifications.
    gap: Option<Span>,
    /// The Alertmanager that sent the most recent notification.
    pub(super) sender: Option<NodeId>,
}

impl Pager {
    /// Returns the number of notifications received.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.pages
    }

    /// Returns the most recent notification.
    #[must_use]
    pub fn last(&self) -> &Summary {
        &self.last
    }

    /// Returns the time between the last two notifications if they were identical.
    pub(super) fn duplicate_interval(&self) -> Option<Span> {
        self.gap.filter(|_| self.last == self.previous)
    }

    pub(super) fn on_message(
        &mut self,
        cx: &mut Context<'_, Participant>,
        from: NodeId,
        message: &Message,
    ) {
        let Message::Notify(number, summary) = message else { return };
        let now = cx.now();
        self.gap = (self.pages > 0).then(|| now.since(self.last_received_at));
        self.previous = std::mem::replace(&mut self.last, summary.clone());
        (self.pages, self.last_received_at) = (self.pages + 1, now);
        self.sender = Some(from);
        cx.count("pages", 1);
        cx.mark(if summary.firing.is_empty() { "all-clear" } else { "paged" });
        cx.send(from, Message::Notified(*number));
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("pages", self.pages);
        let firing: Vec<String> = self.last.firing.iter().map(NodeId::to_string).collect();
        view.field("firing", firing.join(" "));
    }
}
