//! Notices the messages that a handler sends while its own writes are not yet synced. They are
//! counted by kind, and violate `send-after-sync` if the protocol has declared their kind.
//!
//! Invariant: nothing here changes the digest of a run that passes.

use crate::api::decider::Decider;
use crate::api::effect::{Effect, PlainEffect};
use crate::api::host::{Host, MessageOf};
use crate::api::monitor::{PropertyFailure, PropertyKind};
use crate::api::node::Node;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId};
use crate::base::sorted::VecMap;
use crate::base::warning_codes::Waiver;
use crate::config::scenario::protocol_info::SEND_AFTER_SYNC;
use crate::config::scenario::tables::Checks;
use crate::sim::core::Core;
use crate::sim::{Progress, PropertyStatus, Sim};

/// The maximum number of kinds that are counted, and remembered for each node. A custom
/// [`Node::kind`] may return any number of them.
const KINDS_MAX: usize = 64;
/// The maximum number of kinds that the note of a crash names.
const NAMED_KINDS_MAX: usize = 3;

/// The unsynced sends of a run.
#[derive(Debug)]
pub(in crate::sim) struct UnsyncedSends {
    /// Whether any node has written. Until then, a send need not read its node's [`HandlerWrites`].
    has_writes: bool,
    /// The number of unsynced sends of each kind.
    pub(in crate::sim) counts: VecMap<String, u64>,
    /// The kinds that must wait for a sync. Empty if the plan does not check the property.
    declared: Vec<DeclaredKind>,
    /// The number of sends that were checked.
    checks: u64,
    has_failed: bool,
}

#[derive(Debug)]
struct DeclaredKind {
    name: &'static str,
    /// The first event that sent such a message. A misspelt kind never has one.
    first_send: Option<EventId>,
}

/// The writes of a node's latest handler that wrote.
#[derive(Debug, Default)]
pub(in crate::sim) struct HandlerWrites {
    handler: EventId,
    /// The sequence number of that handler's first change to the disk.
    first_change: u64,
    /// For an observer: the latest unsynced send of each kind, by any handler.
    sends: VecMap<String, UnsyncedSend>,
}

#[derive(Clone, Copy, Debug)]
struct UnsyncedSend {
    handler: EventId,
    /// The sequence number of the change that was not yet synced.
    change: u64,
}

impl UnsyncedSends {
    pub(in crate::sim) fn new(kinds: &'static [&'static str], checks: &Checks) -> UnsyncedSends {
        let is_listed = |names: &Vec<String>| names.iter().any(|name| name == SEND_AFTER_SYNC.name);
        let kinds = if checks.always.as_ref().is_none_or(is_listed) { kinds } else { &[] };
        UnsyncedSends {
            has_writes: false,
            counts: VecMap::new(),
            declared: kinds.iter().map(|name| DeclaredKind { name, first_send: None }).collect(),
            checks: 0,
            has_failed: false,
        }
    }

    /// Returns the status of the property, and one like that of a mark for each declared kind.
    pub(in crate::sim) fn statuses(&self) -> Vec<PropertyStatus> {
        if self.declared.is_empty() {
            return Vec::new();
        }
        let progress = if self.has_failed { Progress::Failed } else { Progress::Held(self.checks) };
        let name = SEND_AFTER_SYNC.name.to_string();
        let mut statuses = vec![PropertyStatus { name, form: PropertyKind::Always, progress }];
        statuses.extend(self.declared.iter().map(|kind| PropertyStatus {
            name: format!("sends {}", kind.name),
            form: PropertyKind::Sometimes,
            progress: kind.first_send.map_or(Progress::NotReached, Progress::Reached),
        }));
        statuses
    }

    fn has_unsent_kind(&self) -> bool {
        self.declared.iter().any(|kind| kind.first_send.is_none())
    }

    fn record_first_send(&mut self, kind: &str, event: EventId) {
        for declared in self.declared.iter_mut().filter(|declared| declared.name == kind) {
            declared.first_send.get_or_insert(event);
        }
    }

    fn count(&mut self, kind: &str) {
        if let Some(count) = self.counts.get_mut(kind) {
            *count += 1;
        } else if self.counts.len() < KINDS_MAX {
            self.counts.insert(kind.to_string(), 1);
        }
    }
}

impl Core {
    /// Notes that a node's handler is about to perform a change to the disk.
    #[inline]
    pub(in crate::sim) fn record_write(&mut self, node: usize) {
        self.unsynced_sends.has_writes = true;
        let state = &mut self.nodes[node];
        if state.writes.handler != state.current_event {
            state.writes.handler = state.current_event;
            state.writes.first_change = state.env.disk.next_change();
        }
    }

    /// Returns the number and the file of the running handler's latest unsynced change.
    #[inline]
    fn unsynced_change(&self, node: usize) -> Option<(u64, &str)> {
        let state = &self.nodes[node];
        if state.writes.handler != state.current_event {
            return None;
        }
        state.env.disk.last_unsynced_change(state.writes.first_change)
    }

    fn record_unsynced_send(&mut self, node: usize, kind: &str, event: EventId) {
        self.unsynced_sends.count(kind);
        let (change, file) = self.unsynced_change(node).expect("the caller has found the change");
        let handler = self.nodes[node].current_event;
        if self.unsynced_sends.declared.iter().any(|declared| declared.name == kind) {
            let name = self.roster.name(NodeId::node(node as u32));
            let message = format!("{name} sent {kind} before its change to {file} was synced");
            self.unsynced_sends.has_failed |= self.violation.is_none();
            let failure = PropertyFailure::new("unsynced", message).with_witnesses([handler]);
            self.record_violation(SEND_AFTER_SYNC.name, failure, event);
        }
        if self.text_enabled {
            self.class_mut(event).sends_before_sync = true;
            let sends = &mut self.nodes[node].writes.sends;
            if sends.len() < KINDS_MAX || sends.contains_key(kind) {
                sends.insert(kind.to_string(), UnsyncedSend { handler, change });
            }
        }
    }

    /// Describes the messages that a crashing node has sent, and whose writes are still not
    /// durable. Returns `None` if there are none, or if the run has no observer.
    pub(in crate::sim) fn take_unsynced_sends(&mut self, node: NodeId) -> Option<String> {
        let state = &mut self.nodes[node.index()];
        let mut sends = std::mem::take(&mut state.writes.sends);
        sends.retain(|_, send| state.env.disk.is_volatile(send.change));
        let format_send =
            |(kind, send): (&String, &UnsyncedSend)| format!("{kind} ({})", send.handler);
        let named: Vec<String> = sends.iter().take(NAMED_KINDS_MAX).map(format_send).collect();
        (!named.is_empty()).then(|| format!("had sent {} before a sync", named.join(", ")))
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Checks a message that a node is about to send. Real programs are exempt: their packets have
    /// no kinds, and their files are not on the simulated disk.
    #[inline(always)]
    pub(in crate::sim) fn check_send(
        &mut self,
        node: usize,
        message: &MessageOf<P>,
        event: EventId,
    ) {
        self.record_declared_kind(message, event);
        if !Self::HAS_MACHINES
            && self.core.unsynced_sends.has_writes
            && self.core.unsynced_change(node).is_some()
        {
            self.record_unsynced_send(node, message, event);
        }
    }

    /// The part of [`Sim::check_send`] that a handler without writes needs.
    #[inline(always)]
    pub(in crate::sim) fn record_declared_kind(&mut self, message: &MessageOf<P>, event: EventId) {
        if P::SEND_AFTER_SYNC.is_empty() {
            return;
        }
        let sends = &mut self.core.unsynced_sends;
        sends.checks += 1;
        if sends.has_unsent_kind() {
            sends.record_first_send(&P::Node::kind(message), event);
        }
    }

    /// Warns if the handler sends a declared kind before its first write, and then syncs.
    pub(in crate::sim) fn check_sends_before_write(&mut self, node: usize, event: EventId) {
        let effects = || self.staged.iter().map(|timed| &timed.effect);
        let is_write = |effect: &Effect<_, _>| matches!(effect, Effect::Plain(PlainEffect::Change));
        let Some(write) = effects().position(is_write) else { return };
        if !effects()
            .skip(write)
            .any(|effect| matches!(effect, Effect::Plain(plain) if plain.is_sync()))
        {
            return;
        }
        for effect in effects().take(write) {
            let (Effect::Send { message, .. } | Effect::Broadcast { message }) = effect else {
                continue;
            };
            let kind = P::Node::kind(message);
            if self.core.unsynced_sends.declared.iter().any(|declared| declared.name == kind) {
                let name = self.core.roster.name(NodeId::node(node as u32));
                let message = format!(
                    "{name} sends {kind}, and only then writes and syncs; if {kind} depends on \
                     that write, send it after the sync"
                );
                self.core.advise(Waiver::SendBeforeWrite.name(), kind.into_owned(), event, message);
            }
        }
    }

    #[inline(never)]
    fn record_unsynced_send(&mut self, node: usize, message: &MessageOf<P>, event: EventId) {
        self.core.record_unsynced_send(node, &P::Node::kind(message), event);
    }
}
