//! What the kernel keeps for each node while it runs, apart from its timers and messages.
//!
//! The invariant: between two events a node is busy exactly while effects of its last handler wait
//! to be performed, and only then, or while it is paused, does anything wait in its inbox.

use super::What;
use super::core::Core;
use crate::chance::Points;
use crate::decider::Decider;
use crate::disk::Synced;
use crate::ids::{EventId, NodeId, Time};
use crate::node::Session;
use crate::plan::Plan;
use crate::prefetch::prefetch;
use crate::scenario::roster::Roster;
use crate::seat::{Membership, Seat};
#[cfg(test)]
use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use std::rc::Rc;

/// An effect that waits for its instant. What it is lies apart, in the same order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Later {
    pub(super) at: Time,
    pub(super) sequence: u64,
    /// Whether it ends or begins a sync.
    pub(super) syncs: bool,
}

/// What waits for a busy node, in order of arrival.
#[derive(Clone, Copy, Debug)]
pub(super) enum Waiting {
    Message { envelope: u32 },
    Timer { slot: u32, sequence: u64 },
    Synced(Synced),
    Session { peer: NodeId, session: Session, cause: EventId },
}

/// What the kernel keeps for one node.
///
/// What every delivery touches stands together, in the order written here: with a thousand nodes
/// each cache line less is felt. They are three, beside the line of the first timer: what is
/// counted and whether the node is at leisure, with the head of its seat; the words at hand in its
/// stream; its clock.
#[derive(Debug)]
#[repr(C, align(64))]
pub(super) struct NodeState {
    /// Whether nothing is in the way of what arrives now, and nothing waits for what it does: all
    /// that [`NodeState::is_at_leisure`] looks at, in one place.
    leisure: bool,
    /// Whether a handler has started whose last effect is not yet performed.
    pub(super) busy: bool,
    pub(super) up: bool,
    /// Whether it is to be booted when it is taken in hand.
    pub(super) booting: bool,
    pub(super) waiting_messages: u32,
    /// The event whose handler said what is in `later`.
    pub(super) handling: EventId,
    /// Messages sent, and disk effects and sends performed, since the run began, restarts
    /// included.
    pub(super) sent: u64,
    pub(super) steps: u64,
    /// The id of the node's streams.
    pub(super) stream_id: u64,
    pub(super) seat: Seat,
    // From here on: what few deliveries touch.
    pub(super) paused_at: Option<Time>,
    pub(super) later: VecDeque<Later>,
    pub(super) inbox: VecDeque<Waiting>,
    /// Faults that strike before a step, the next one last.
    pub(super) strikes: Vec<(u64, u32)>,
    /// Whether the queue holds an entry that will look into the inbox.
    pub(super) ready: bool,
    /// Whether it is in the cluster: a spare is not before it joins.
    pub(super) joined: bool,
    /// Whether it is in the cluster from the beginning and has not left it.
    pub(super) founder: bool,
    /// Whether it never boots again.
    pub(super) lost: bool,
    /// With which configuration it boots: that of the run, or one of those that restarts made.
    pub(super) config: Option<u32>,
    /// What brought it up.
    pub(super) booted_by: EventId,
    pub(super) boots: u32,
    /// The faults that hold it: down if it is down, else paused.
    pub(super) held_by: Vec<u32>,
    /// The sequence number of the queue entry for the first of `later`.
    pub(super) later_entry: u64,
}

impl NodeState {
    pub(super) fn new(
        id: NodeId,
        roster: &Roster,
        membership: &Rc<Membership>,
        points: &Rc<Points>,
        plan: &Plan,
        decider: &mut dyn Decider,
    ) -> NodeState {
        let stream_id = roster.stream_id(id);
        let seat =
            Seat::new(id, stream_id, (membership, points), (&plan.clocks, &plan.disk), decider);
        NodeState {
            seat,
            stream_id,
            leisure: false,
            joined: false,
            founder: !roster.is_spare(id),
            lost: false,
            config: None,
            up: false,
            booting: false,
            booted_by: EventId::BEGINNING,
            boots: 0,
            paused_at: None,
            held_by: Vec::new(),
            busy: false,
            later: VecDeque::new(),
            later_entry: 0,
            handling: EventId::BEGINNING,
            inbox: VecDeque::new(),
            waiting_messages: 0,
            ready: false,
            sent: 0,
            steps: 0,
            strikes: Vec::new(),
        }
    }

    /// Asks for the memory that a delivery touches.
    #[inline]
    pub(super) fn prefetch(&self) {
        prefetch(&self.handling);
        prefetch(&self.seat.stream);
        prefetch(&self.seat.clock);
    }

    /// Whether its memory can be seen: up, booted, and no effect outstanding.
    #[inline]
    pub(super) fn at_rest(&self) -> bool {
        self.up && !self.booting && !self.busy
    }

    /// Whether what its handlers say takes place.
    #[inline]
    pub(super) fn runs(&self) -> bool {
        self.is_at_leisure() || (self.up && self.paused_at.is_none())
    }

    /// Whether what arrives now must wait.
    #[inline]
    pub(super) fn must_wait(&self) -> bool {
        !self.later.is_empty() || self.paused_at.is_some() || !self.inbox.is_empty() || self.booting
    }

    /// Whether it runs, nothing that arrives must wait, and no fault waits for one of its steps.
    #[inline]
    pub(super) fn is_at_leisure(&self) -> bool {
        debug_assert_eq!(self.leisure, self.looks_at_leisure(), "somebody forgot to tell it");
        self.leisure
    }

    #[inline]
    fn looks_at_leisure(&self) -> bool {
        self.up && !self.must_wait() && self.strikes.is_empty()
    }

    /// Takes the first of the effects that wait.
    #[inline]
    pub(super) fn pop_later(&mut self) -> Option<Later> {
        let later = self.later.pop_front();
        self.look_at_leisure();
        later
    }

    /// Lets a fault begin before the node's step with this number.
    pub(super) fn strike_at(&mut self, place: u64, fault: u32) {
        self.strikes.push((place, fault));
        self.strikes.sort_by_key(|strike| std::cmp::Reverse(*strike));
        self.look_at_leisure();
    }

    /// Must be called when anything has changed that [`NodeState::is_at_leisure`] speaks of.
    #[inline]
    pub(super) fn look_at_leisure(&mut self) {
        self.leisure = self.looks_at_leisure();
    }
}

/// What the kernel keeps for each node, by index.
#[derive(Debug)]
pub(super) struct Nodes {
    states: Vec<NodeState>,
    #[cfg(test)]
    looks: Cell<u64>,
}

impl Nodes {
    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    #[inline]
    pub(super) fn get(&self, index: usize) -> Option<&NodeState> {
        (index < self.states.len()).then(|| &self[index])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &NodeState> {
        (0..self.states.len()).map(|index| &self[index])
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut NodeState> {
        #[cfg(test)]
        self.looks.set(self.looks.get() + self.states.len() as u64);
        self.states.iter_mut()
    }

    #[inline(always)]
    fn count(&self) {
        #[cfg(test)]
        self.looks.set(self.looks.get() + 1);
    }
}

impl FromIterator<NodeState> for Nodes {
    fn from_iter<I: IntoIterator<Item = NodeState>>(states: I) -> Nodes {
        Nodes {
            states: states.into_iter().collect(),
            #[cfg(test)]
            looks: Cell::new(0),
        }
    }
}

impl Index<usize> for Nodes {
    type Output = NodeState;

    #[inline]
    fn index(&self, index: usize) -> &NodeState {
        self.count();
        &self.states[index]
    }
}

impl IndexMut<usize> for Nodes {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut NodeState {
        self.count();
        &mut self.states[index]
    }
}

impl Core {
    /// Lets a node that is not in the cluster boot and be in it.
    pub(super) fn join(&mut self, id: NodeId, cause: EventId) {
        let state = &mut self.nodes[id.index()];
        if !state.joined {
            (state.joined, state.up, state.booting) = (true, true, true);
            state.booted_by = cause;
            state.look_at_leisure();
            self.mark_ready(id.index());
        }
    }

    /// Lets the node look into its inbox, or boot, as soon as it is at rest.
    pub(super) fn mark_ready(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        let idle = state.up && state.later.is_empty() && state.paused_at.is_none();
        if idle && !state.ready && (state.booting || !state.inbox.is_empty()) {
            state.ready = true;
            self.schedule(self.now, What::Ready { node: node as u32 });
        }
    }

    /// Schedules the first of the effects that wait.
    pub(super) fn schedule_later(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        if let Some(first) = state.later.front() {
            let (at, sequence) = (first.at, first.sequence);
            state.later_entry = sequence;
            self.queue.push(
                self.now,
                at.max(self.now),
                sequence,
                What::Later { node: node as u32 },
            );
        }
    }

    /// How many messages nodes have sent.
    pub(super) fn sent_by_nodes(&self) -> u64 {
        self.nodes.iter().map(|node| node.sent).sum()
    }
}

#[cfg(test)]
mod tests {
    use crate::ids::{NodeId, Time};
    use crate::node::{Context, Node};
    use crate::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
    use crate::scenario::Document;
    use crate::sim::Sim;
    use crate::subject::{Of, Planner};
    use crate::units::Span;

    /// Ten nodes hand messages on to each other; all others were told that they are there, and are
    /// silent.
    struct Few;

    struct Hand;

    impl Node for Hand {
        type Message = u64;
        type Timer = ();

        fn on_start(&mut self, cx: &mut Context<'_, Self>) {
            if cx.id().index() < 10 {
                self.on_message(cx, NodeId::node(0), 0);
            }
        }

        fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, message: u64) {
            let to = NodeId::node(cx.random().below(10) as u32);
            cx.send(to, message + 1);
            cx.set_timer((), Span::millis(5));
            if message.is_multiple_of(16) {
                cx.disk().append("log", &message.to_le_bytes());
                cx.disk().sync();
            }
        }

        fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
            cx.set_timer((), Span::millis(5));
        }
    }

    impl Protocol for Few {
        const NAME: &'static str = "few";
        const ROLES: &'static [&'static str] = &["king"];
        const CHANCES: &'static [&'static str] = &["late"];
        type Config = ();
        type Node = Hand;
        type Model = NoClients;

        fn node((): &(), _: Boot) -> Hand {
            Hand
        }

        fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
            (cluster.any(), 0)
        }

        fn answer(_: u64) -> Option<Reply<NoClients>> {
            None
        }
    }

    /// How many events happen in a second in which no fault begins or ends but some are in force
    /// and others wait, and how often the kernel looks at a node in it.
    fn second(nodes: u32) -> (u64, u64) {
        let text = format!(
            "[scenario]
            duration = '100s'
            calm = '1s'
            [cluster]
            nodes = {nodes}
            [network]
            loss = '1%'
            duplication = '1%'
            [[faults]]
            at = '1s'
            partition = {{ groups = [['n1'], ['others']] }}
            [[faults]]
            at = '1s'
            nodes = 'n2'
            lag = {{ by = '1ms..2ms' }}
            [[faults]]
            at = '1s'
            nodes = 'n3'
            slow = {{ cpu = '2x', disk = '2x' }}
            [[faults]]
            at = '1s'
            nodes = 'n4'
            pause = {{}}
            [[faults]]
            at = '1s'
            chance = {{ enabled = '100%' }}
            nodes = 'all'
            [[faults]]
            at = '50s'
            nodes = 'random 1'
            crash = {{ down = '1s' }}
            [[faults]]
            when = {{ nodes = 'all', role = 'king' }}
            nodes = 'it'
            crash = {{ down = '1s' }}"
        );
        let document = Document::parse_in_test("few", &text, "few").expect("it is TOML");
        let subject = Of::<Few>::new();
        let planner = Planner::new(&subject, document).expect("it is a scenario");
        let mut sim = Sim::<Few>::new(planner.plan(1).expect("nothing varies"), ());
        sim.run_until(Time::ZERO + Span::secs(2));
        let before = (sim.last_event().0, sim.core.nodes.looks.get());
        sim.run_until(Time::ZERO + Span::secs(3));
        (sim.last_event().0 - before.0, sim.core.nodes.looks.get() - before.1)
    }

    #[test]
    fn nothing_costs_more_per_event_the_more_nodes_there_are() {
        let (events, looks) = second(10);
        assert!(events > 1000, "{events} events");
        assert!(looks < 30 * events, "{looks} looks at {events} events");
        assert_eq!(second(10_000), (events, looks));
    }
}
