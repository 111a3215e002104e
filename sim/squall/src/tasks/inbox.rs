//! The messages that a node's tasks have not received yet, and how long they have been ignored.

use squall_engine::ids::{LocalTime, NodeId};
use squall_engine::units::Span;
use std::collections::VecDeque;

/// The shortest time without a `recv` after which a node counts as stalled.
const STALL_MIN: Span = Span::secs(1);

pub(super) struct Inbox<M> {
    pub(super) messages: VecDeque<(NodeId, M)>,
    /// The time of the last `recv`, or of the first arrival after a `recv` left the inbox empty.
    ignored_since: LocalTime,
    /// The longest time for which messages were ignored before a `recv`, if there has been one.
    longest_pause: Option<Span>,
}

impl<M> Inbox<M> {
    pub(super) fn new(now: LocalTime) -> Inbox<M> {
        Inbox { messages: VecDeque::new(), ignored_since: now, longest_pause: None }
    }

    pub(super) fn push(&mut self, from: NodeId, message: M, now: LocalTime) {
        if self.messages.is_empty() {
            self.ignored_since = now;
        }
        self.messages.push_back((from, message));
    }

    pub(super) fn pop(&mut self, now: LocalTime) -> Option<(NodeId, M)> {
        let message = self.messages.pop_front()?;
        self.longest_pause = self.longest_pause.max(Some(now.since(self.ignored_since)));
        self.ignored_since = now;
        Some(message)
    }

    pub(super) fn has_been_read(&self) -> bool {
        self.longest_pause.is_some()
    }

    /// Describes the unread messages, if they have been ignored for much longer than ever before.
    pub(super) fn describe_stall(&self, now: LocalTime) -> Option<String> {
        let pause = now.since(self.ignored_since);
        let usual = self.longest_pause.unwrap_or(Span::ZERO);
        if self.messages.is_empty() || pause < STALL_MIN || pause / 2 < usual {
            return None;
        }
        let pause = Span::millis(pause.as_nanos() / 1_000_000);
        Some(match self.messages.len() {
            1 => format!("no task has received its one unread message for {pause}"),
            count => format!("no task has received any of its {count} unread messages for {pause}"),
        })
    }
}
