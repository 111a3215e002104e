//! The event loop of one node. Each turn runs the handlers of all ready inputs, and syncs once.
//!
//! Invariant: from a handler's blocking sync until that sync is durable, the network is not
//! flushed. To its peers, the node thus behaves as if the handler had blocked.

use crate::journal::{Contents, Journal, Metadata};
use crate::{Deployable, Error, decode, encode, invalid, peers::Peers, random, wall_clock};
use squall_engine::effect::{Effect, PlainEffect};
use squall_engine::host::{Input, MessageOf, TimerOf};
use squall_engine::ids::{LocalTime, NodeId};
use squall_engine::node::{Node, Session};
use squall_engine::{embedding::EmbeddedNode, protocol::Links, units::Span};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{path::Path, time::Duration, time::Instant};

/// The default of `network.stream.buffer`, in messages.
pub(crate) const SEND_CAPACITY: u32 = 1000;
const UNSYNCED_BYTES_MAX: usize = 4 << 20;
const OWN_INPUTS_MAX: usize = 1 << 20;
/// The longest time until the node notices a request to stop.
const WAIT_MAX: Span = Span::millis(250);

pub(crate) enum Event {
    Message(NodeId, Vec<u8>),
    Closed(NodeId),
}

pub(crate) trait Network {
    fn wait(&mut self, timeout: Duration) -> std::io::Result<()>;
    fn next_event(&mut self) -> Option<Event>;
    /// Queues a message until `flush`.
    fn send(&mut self, to: NodeId, payload: &[u8]);
    fn flush(&mut self);
    /// Disconnects a peer that sent a malformed message.
    fn reject(&mut self, _: NodeId) {}
    /// Returns the send capacity of the peers for which it may be below `SEND_CAPACITY`.
    fn rooms(&self) -> Vec<(NodeId, u32)> {
        Vec::new()
    }
}

/// Where a node keeps its files.
#[derive(Clone, Copy)]
pub(crate) struct Storage<'a> {
    /// The parent of the node's data directory.
    pub(crate) parent: &'a Path,
    pub(crate) must_exist: bool,
}

/// When a timer is due, and a sequence number that breaks ties.
type Deadline = (LocalTime, u64);

pub(crate) struct Server<'a, P: Deployable> {
    id: NodeId,
    peers: &'a Peers,
    node: EmbeddedNode<P>,
    network: &'a mut dyn Network,
    journal: Option<Journal>,
    metadata: Metadata,
    booted: (Instant, LocalTime),
    unsynced: Vec<u8>,
    needs_sync: bool,
    holds_sends: bool,
    /// Messages to the node itself and completed syncs, for the next turn.
    own_inputs: Vec<Input<MessageOf<P>, TimerOf<P>>>,
    timers: BTreeMap<Deadline, TimerOf<P>>,
    #[allow(clippy::disallowed_types, reason = "timers are not `Ord`; this is never iterated")]
    deadlines: std::collections::HashMap<TimerOf<P>, Deadline>,
    timer_count: u64,
    /// For each session in use, whether the node has seen `Session::Up`.
    sessions: BTreeMap<NodeId, bool>,
    awaits_room: BTreeSet<NodeId>,
    halted: Option<&'static str>,
}

impl<'a, P: Deployable> Server<'a, P> {
    /// Recovers a node from its data directory. Without `storage`, its files are only in memory.
    pub(crate) fn boot(
        (peers, id): (&'a Peers, NodeId),
        config: &P::Config,
        storage: Option<Storage<'_>>,
        disk_lost: bool,
        network: &'a mut dyn Network,
    ) -> Result<Self, Error> {
        let name = peers.roster.name(id);
        let path = storage.map_or(Path::new(""), |storage| storage.parent).join(&name);
        let (journal, Contents { mut metadata, changes, .. }) = match storage {
            Some(storage) => {
                let (journal, contents) = Journal::open(&path, storage.must_exist)
                    .map_err(|error| invalid(path.display(), error))?;
                (Some(journal), contents)
            }
            None => (None, Contents::default()),
        };
        let owner = format!("{name} of {}", peers.identity);
        if metadata.boots > 0 && metadata.owner != owner {
            let problem = format!("the directory belongs to {}, not to {owner}", metadata.owner);
            return Err(invalid(path.display(), problem));
        }
        let mut node = EmbeddedNode::new(&peers.roster, id, random(), &changes)
            .ok_or_else(|| invalid(path.display(), "the journal has an unknown format"))?;
        if let Some(journal) = &journal {
            journal.back_up_if_torn().map_err(|error| {
                Error::Stopped(format!("cannot copy the journal in {}: {error}", path.display()))
            })?;
        }
        metadata.disk_lost |= disk_lost;
        node.boot(config, metadata.boots, metadata.disk_lost);
        let clock = LocalTime::from_nanos(metadata.clock.max(wall_clock().as_nanos()));
        let mut server = Server {
            id,
            peers,
            node,
            network,
            journal,
            metadata: Metadata { owner, boots: metadata.boots + 1, ..metadata },
            booted: (Instant::now(), clock),
            unsynced: Vec::new(),
            needs_sync: false,
            holds_sends: false,
            own_inputs: Vec::new(),
            timers: BTreeMap::new(),
            deadlines: Default::default(),
            timer_count: 0,
            sessions: BTreeMap::new(),
            awaits_room: BTreeSet::new(),
            halted: None,
        };
        server.commit()?;
        Ok(server)
    }

    /// Says where the data directory is, and whether the boot created it.
    pub(crate) fn describe_storage(&self) -> String {
        self.journal.as_ref().map_or("keeps its files in memory".to_string(), Journal::describe)
    }

    /// Runs the node until it halts, or has shut down after `stop` was set.
    pub(crate) fn run(mut self, stop: &AtomicBool) -> Result<(), Error> {
        self.handle(Input::Start)?;
        while self.halted.is_none() && !stop.load(Ordering::Relaxed) {
            self.turn()?;
        }
        let failure = self.halted;
        if let Some(timeout) = P::STOP_TIMEOUT {
            let deadline = self.now() + timeout;
            self.node.expect_shutdown();
            self.handle(Input::Start)?;
            while self.halted.is_none() && self.now() < deadline {
                self.turn()?;
            }
        }
        self.commit()?;
        self.network.flush();
        failure.map_or(Ok(()), |reason| Err(Error::Stopped(reason.to_string())))
    }

    fn now(&self) -> LocalTime {
        self.booted.1 + Span::nanos(self.booted.0.elapsed().as_nanos() as u64)
    }

    fn commit(&mut self) -> Result<(), Error> {
        self.metadata.clock = self.now().as_nanos();
        if let Some(journal) = &mut self.journal {
            journal
                .commit(&self.metadata, &self.unsynced, self.node.disk())
                .map_err(|error| Error::Stopped(format!("cannot sync the journal: {error}")))?;
        }
        self.unsynced.clear();
        Ok(())
    }

    fn turn(&mut self) -> Result<(), Error> {
        if self.unsynced.len() > if self.needs_sync { 0 } else { UNSYNCED_BYTES_MAX } {
            self.hold_sends();
            self.commit()?;
        }
        (self.needs_sync, self.holds_sends) = (false, false);
        self.network.flush();

        let due = self.timers.first_key_value().map_or(LocalTime::MAX, |((due, _), _)| *due);
        let is_idle =
            self.own_inputs.is_empty() && !self.awaits_room.iter().any(|it| self.has_room(*it));
        let timeout = if is_idle { due.since(self.now()).min(WAIT_MAX) } else { Span::ZERO };
        self.network.wait(Duration::from_nanos(timeout.as_nanos()))?;
        std::mem::take(&mut self.own_inputs).into_iter().try_for_each(|it| self.handle(it))?;
        while let Some(event) = self.network.next_event() {
            self.receive(event)?;
        }
        let limit = (self.now(), self.timer_count);
        while let Some(entry) = self.timers.first_entry().filter(|it| *it.key() <= limit) {
            let timer = entry.remove();
            self.deadlines.remove(&timer);
            self.handle(Input::Timer(timer))?;
        }
        for peer in self.awaits_room.clone() {
            if self.has_room(peer) {
                self.awaits_room.remove(&peer);
                self.node.expect_writable();
                self.handle(Input::Session { peer, session: Session::Up })?;
            }
        }
        Ok(())
    }

    fn has_room(&self, peer: NodeId) -> bool {
        !self.network.rooms().contains(&(peer, 0))
    }

    /// Flushes the messages that precede a sync, so that their recipients work during it.
    fn hold_sends(&mut self) {
        if !std::mem::replace(&mut self.holds_sends, true) {
            self.network.flush();
        }
    }

    fn is_in_session(message: &MessageOf<P>) -> bool {
        P::LINKS == Links::Stream && !P::Node::is_datagram(message)
    }

    fn receive(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Message(from, payload) => {
                let Some(message) = decode(&payload) else {
                    self.network.reject(from);
                    return Ok(());
                };
                if Self::is_in_session(&message) && self.sessions.insert(from, true) != Some(true) {
                    self.handle(Input::Session { peer: from, session: Session::Up })?;
                }
                self.handle(Input::Message { from, message })
            }
            Event::Closed(peer) if self.sessions.remove(&peer).is_none() => Ok(()),
            Event::Closed(peer) => self.handle(Input::Session { peer, session: Session::Down }),
        }
    }

    fn handle(&mut self, input: Input<MessageOf<P>, TimerOf<P>>) -> Result<(), Error> {
        if self.halted.is_some() {
            return Ok(());
        }
        if P::LINKS == Links::Stream {
            self.node.set_send_capacity(SEND_CAPACITY, &self.network.rooms());
        }
        let now = self.now();
        let awaited = self.node.handle(input, now, wall_clock()).map_err(Error::Stopped)?;
        self.awaits_room.extend(awaited);
        self.node.disk().export_changes(&mut self.unsynced);
        while let Some(effect) = self.node.next_effect() {
            match effect {
                Effect::Send { to, message } if to == self.id => {
                    self.own_inputs.push(Input::Message { from: to, message });
                }
                Effect::Send { to, message } => self.send(to, &message),
                Effect::Broadcast { message } => {
                    let (nodes, id) = (self.peers.roster.nodes(), self.id);
                    nodes.filter(|to| *to != id).for_each(|to| self.send(to, &message));
                }
                Effect::SetTimer { timer, after } => {
                    self.cancel_timer(&timer);
                    self.timer_count += 1;
                    self.deadlines.insert(timer.clone(), (now + after, self.timer_count));
                    self.timers.insert((now + after, self.timer_count), timer);
                }
                Effect::CancelTimer { timer } => self.cancel_timer(&timer),
                Effect::Plain(PlainEffect::Synced(_) | PlainEffect::FileSynced(..)) => {
                    self.needs_sync = true;
                    self.hold_sends();
                }
                Effect::Plain(PlainEffect::SyncBegun { ticket, .. }) => {
                    self.needs_sync = true;
                    self.own_inputs.push(Input::Disk { ticket, result: Ok(()) });
                }
                Effect::Plain(PlainEffect::Halt(reason)) => self.halted = Some(reason),
                Effect::Plain(_) => {}
            }
        }
        if self.own_inputs.len() > OWN_INPUTS_MAX {
            return Err(Error::Stopped("it sent too many messages to itself".to_string()));
        }
        Ok(())
    }

    fn cancel_timer(&mut self, timer: &TimerOf<P>) {
        self.deadlines.remove(timer).and_then(|deadline| self.timers.remove(&deadline));
    }

    fn send(&mut self, to: NodeId, message: &MessageOf<P>) {
        if Self::is_in_session(message) {
            self.sessions.entry(to).or_default();
        }
        self.network.send(to, &encode(message));
    }
}
