//! Hinted handoff: a coordinator keeps the writes that a replica has missed (hints/Hint.java,
//! hints/HintsService.java).
//!
//! Invariant: no hint is sent once it is `gc_grace` old, because the tombstone of a later deletion
//! may be purged by then.

use super::Timer;
use super::message::{Message, Rows};
use super::node::{Cx, Server};
use super::table::{Cell, Stamp};
use squall::prelude::*;

/// Name of the file that stores hints.
const HINTS: &str = "hints";

/// The newest write to a row that a replica has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Hint {
    cell: Cell,
    /// The coordinator's wall clock when it stored the hint.
    created_at: Stamp,
}

/// The contents of the hints file.
type StoredHints = Vec<(NodeId, Key, Hint)>;

impl Server {
    /// Stores a hint for a node that missed a write, unless the node has been down for at least
    /// `max_hint_window`. Returns true if the hint was stored.
    pub(super) fn store_hint(
        &mut self,
        cx: &mut Cx<'_>,
        node: NodeId,
        key: Key,
        cell: Cell,
    ) -> bool {
        let downtime = self.gossip.downtime(node, cx.now()).unwrap_or(Span::ZERO);
        if downtime >= self.config.max_hint_window {
            return false;
        }
        cx.mark("hinted");
        let hint = Hint { cell, created_at: Stamp::from_wall_time(cx.wall_clock()) };
        let held = self.hints.entry(node).or_default().entry(key).or_insert(hint);
        *held = (*held).max(hint);
        true
    }

    /// Drops the hints for `node` that have expired, and sends it the others.
    pub(super) fn send_hints(&mut self, cx: &mut Cx<'_>, node: NodeId) {
        let Some(hints) = self.hints.get_mut(&node) else { return };
        let now = Stamp::from_wall_time(cx.wall_clock());
        let count = hints.len();
        hints.retain(|_, hint| hint.created_at.after(self.config.gc_grace) > now);
        if hints.len() < count {
            cx.mark("hint-expired");
        }
        if !hints.is_empty() {
            let rows = hints.iter().map(|(key, hint)| (*key, hint.cell)).collect();
            cx.send(node, Message::Hints(rows));
        }
    }

    pub(super) fn drop_hints(&mut self, node: NodeId, acknowledged: &Rows) {
        if let Some(hints) = self.hints.get_mut(&node) {
            hints.retain(|key, hint| !acknowledged.contains(&(*key, hint.cell)));
        }
    }

    /// Writes the hints to disk and sends them to the nodes that are up.
    pub(super) fn flush_hints(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Hints, self.config.hints_flush_period);
        self.write_hints(cx);
        for node in self.hints.keys().copied().collect::<Vec<_>>() {
            if self.gossip.downtime(node, cx.now()).is_none() {
                self.send_hints(cx, node);
            }
        }
    }

    pub(super) fn write_hints(&self, cx: &mut Cx<'_>) {
        let mut stored = StoredHints::new();
        for (node, hints) in &self.hints {
            stored.extend(hints.iter().map(|(key, hint)| (*node, *key, *hint)));
        }
        cx.disk().slot(HINTS).write(&stored);
    }

    pub(super) fn load_hints(&mut self, cx: &mut Cx<'_>) {
        let stored: StoredHints = cx.disk().slot(HINTS).read().unwrap_or_default();
        for (node, key, hint) in stored {
            self.hints.entry(node).or_default().insert(key, hint);
        }
    }
}
