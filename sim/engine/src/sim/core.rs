//! The part of a run that does not depend on the message type: time, events, nodes, links, clients
//! and statistics. It is compiled once for all protocols.

use super::clients::Clients;
use super::extension::Extension;
use super::nodes::{NodeState, Nodes};
use super::oversights::Oversights;
use super::progress::ProgressWatch;
use super::queue::Queue;
use super::roles::RoleWatch;
use super::sends::Sends;
use super::service::ServiceWatch;
use super::stats::{Ledger, Stats};
use super::watch::Watched;
use super::{Overflow, Violation, What};
use crate::chance::Points;
use crate::decider::Decider;
use crate::digest::{Digest, FixedHasher};
use crate::event::{Event, EventKind};
use crate::ids::{EventId, NodeId, Time};
use crate::monitor::Breach;
use crate::network::Network;
use crate::plan::Plan;
use crate::protocol::Declared;
use crate::pulse::{Outside, Pulse};
use crate::scenario::fault::Wipe;
use crate::scenario::roster::Roster;
use crate::seat::Membership;
use crate::units::Span;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// The protocol-independent state of a run.
pub(super) struct Core {
    pub(super) plan: Plan,
    pub(super) declared: Declared,
    pub(super) roster: Roster,
    pub(super) membership: Rc<Membership>,
    pub(super) points: Rc<Points>,
    pub(super) nodes: Nodes,
    pub(super) clients: Clients,
    /// Number of messages that the operator has sent.
    pub(super) sent_by_operator: u64,
    pub(super) network: Network,
    pub(super) sends: Option<Box<Sends>>,
    pub(super) now: Time,
    /// Simulation time of the previous step.
    pub(super) stepped_from: Time,
    pub(super) sequence: u64,
    pub(super) queue: Queue,
    pub(super) last: EventId,
    /// The id of the last event that the event limit allows.
    events_max: u64,
    digest: FixedHasher,
    pub(super) happened: Vec<Event>,
    /// Whether events are recorded for an observer. `text_enabled` controls whether they include
    /// text.
    pub(super) handed_out: bool,
    pub(super) watched: bool,
    /// The node or client whose protocol code is currently running, if any.
    pub(super) running: Option<NodeId>,
    pub(super) pulse: Option<Rc<dyn Pulse>>,
    pub(super) overflow: Option<Overflow>,
    pub(super) watch: Watched,
    pub(super) violation: Option<Violation>,
    pub(super) progress: ProgressWatch,
    pub(super) service: ServiceWatch,
    pub(super) roles: RoleWatch,
    pub(super) extension: Extension,
    pub(super) stats: Stats,
    pub(super) ledger: Ledger,
    pub(super) oversights: Oversights,
    /// The server to which each client program last sent a message.
    pub(super) last_server: BTreeMap<NodeId, NodeId>,
}

impl Core {
    /// Creates the initial state for a run of `plan`, with an empty event queue.
    pub(super) fn new(plan: Plan, declared: Declared, decider: &mut dyn Decider) -> Core {
        let roster = Roster::new(&plan.cluster, declared.kinds);
        let membership = Rc::new(Membership::new(&roster));
        let points = Rc::new(Points::new(declared.chances, decider));
        let stats = Stats::new(declared.measures);
        let node = |id| NodeState::new(id, &roster, &membership, &points, &plan, decider);
        let mut nodes: Nodes = roster.nodes().map(node).collect();
        if plan.faults.iter().any(|fault| fault.wipe.as_ref().is_some_and(Wipe::needs_backup)) {
            nodes.iter_mut().for_each(|node| node.seat.disk.keep_past());
        }
        Core {
            nodes,
            clients: Clients::new(&plan, &roster, decider),
            sent_by_operator: 0,
            network: Network::new(&plan.network, &roster),
            sends: Sends::named(&plan, &roster).map(Box::new),
            now: Time::ZERO,
            stepped_from: Time::ZERO,
            sequence: 0,
            queue: Queue::new(),
            last: EventId::BEGINNING,
            events_max: plan.limits.events,
            digest: FixedHasher::new(),
            happened: Vec::new(),
            handed_out: true,
            watched: false,
            running: None,
            pulse: None,
            overflow: None,
            watch: Watched::new(declared.marks),
            violation: None,
            progress: ProgressWatch::new(plan.checks.progress_within, roster.client_count()),
            service: ServiceWatch::new(plan.checks.served_within),
            roles: RoleWatch::new(&plan.checks, roster.node_count() as usize),
            extension: Extension::default(),
            ledger: Ledger::new(&plan, &roster, &stats, &declared),
            stats,
            oversights: Oversights::default(),
            last_server: BTreeMap::new(),
            declared,
            membership,
            points,
            roster,
            plan,
        }
    }

    /// Returns the time at which the storm ends and the calm begins, or the end of the run if there
    /// is no calm.
    #[inline]
    pub(super) fn storm_end(&self) -> Time {
        let heading = &self.plan.scenario;
        Time::ZERO + heading.duration.saturating_sub(heading.calm)
    }

    /// Returns true if the calm has begun.
    #[inline]
    pub(super) fn is_calm(&self) -> bool {
        self.plan.scenario.calm > Span::ZERO && self.now >= self.storm_end()
    }

    /// Schedules the start of the calm and the first progress check, if the scenario has a calm.
    pub(super) fn schedule_calm(&mut self) {
        if self.plan.scenario.calm > Span::ZERO {
            self.schedule(self.storm_end(), What::Calm);
            self.schedule_progress();
        }
    }

    /// Boots the initial members of the cluster.
    pub(super) fn found(&mut self) {
        for node in 0..self.roster.founder_count() {
            self.join(NodeId::node(node), EventId::BEGINNING);
        }
    }

    /// Notifies the tracker, if any, that a protocol callback other than a handler is about to run.
    #[inline]
    pub(super) fn enters(&self, code: Outside) {
        if let Some(pulse) = &self.pulse {
            pulse.enters(code);
        }
    }

    /// Notifies the tracker, if any, that protocol code has returned.
    #[inline]
    pub(super) fn leaves(&self) {
        if let Some(pulse) = &self.pulse {
            pulse.ends();
        }
    }

    /// Calls the protocol's formatting code in `make` if event text is enabled.
    #[inline]
    pub(super) fn text<T>(&self, make: impl FnOnce() -> T) -> Option<T> {
        if !self.watched {
            return None;
        }
        self.enters(Outside::Text);
        let text = make();
        self.leaves();
        Some(text)
    }

    /// Schedules `item` after everything already due at the same time. Returns its sequence number.
    pub(super) fn schedule(&mut self, at: Time, what: What) -> u64 {
        let sequence = self.next_sequence();
        self.schedule_as(at, sequence, what);
        sequence
    }

    /// Schedules `item` with a previously allocated sequence number.
    pub(super) fn schedule_as(&mut self, at: Time, sequence: u64, what: What) {
        self.queue.push(self.now, at.max(self.now), sequence, what);
    }

    #[inline]
    pub(super) fn next_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Assigns an id to an event, adds the event to the digest, and records it if events are
    /// enabled.
    #[inline]
    pub(super) fn emit(
        &mut self,
        place: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        payload: impl Hash,
        text: Option<Box<str>>,
    ) -> EventId {
        self.number_event(place, kind);
        payload.hash(&mut self.digest);
        self.hand_out(place, kind, cause, text);
        self.last
    }

    /// A faster [`Core::emit`] for use when events are not recorded.
    #[inline(always)]
    pub(super) fn emit_unseen(
        &mut self,
        place: NodeId,
        kind: EventKind,
        payload: impl Hash,
    ) -> EventId {
        self.number_event(Some(place), kind);
        payload.hash(&mut self.digest);
        self.check_limit();
        self.last
    }

    #[inline]
    fn number_event(&mut self, place: Option<NodeId>, kind: EventKind) {
        self.last = EventId(self.last.0 + 1);
        let place = place.map_or(u32::MAX, NodeId::raw);
        self.digest.write_u64(self.now.as_nanos());
        self.digest.write_u64(u64::from(place) << 8 | u64::from(kind.number()));
    }

    /// Records the latest event if events are enabled, and checks the event limit.
    #[inline]
    fn hand_out(
        &mut self,
        place: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        text: Option<Box<str>>,
    ) {
        if self.handed_out {
            self.keep_event(place, kind, cause, text);
        }
        self.check_limit();
    }

    #[inline]
    fn check_limit(&mut self) {
        if self.last.0 >= self.events_max && self.overflow.is_none() {
            self.overflow = Some(Overflow::Events);
        }
    }

    #[inline(never)]
    fn keep_event(
        &mut self,
        place: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        text: Option<Box<str>>,
    ) {
        self.happened.push(Event { id: self.last, at: self.now, place, kind, cause, text });
    }

    /// Emits an informational event that does not affect the digest.
    pub(super) fn remark(&mut self, kind: EventKind, text: Option<Box<str>>) -> EventId {
        self.last = EventId(self.last.0 + 1);
        // Informational events do not count against the event limit.
        self.events_max = self.events_max.saturating_add(1);
        self.hand_out(None, kind, EventId::BEGINNING, text);
        self.last
    }

    /// Appends `note` to the text of an event in the current step, if event text is enabled.
    pub(super) fn annotate(&mut self, event: EventId, note: &str) {
        if !self.watched {
            return;
        }
        if let Some(event) = self.happened.iter_mut().rfind(|other| other.id == event) {
            let mut text = event.text.take().map(String::from).unwrap_or_default();
            let gap = if text.is_empty() { "" } else { " · " };
            write!(text, "{gap}{note}").expect("writing to a string succeeds");
            event.text = Some(text.into_boxed_str());
        }
    }

    /// Returns the digest of all events so far.
    pub(super) fn digest(&self) -> Digest {
        Digest(self.digest.finish())
    }

    /// Increments a counter, optionally attributing the increment to a node.
    pub(super) fn count(&mut self, node: Option<NodeId>, measure: &str, by: u64) {
        self.stats.count(measure, by);
        self.ledger.count(node, measure, by);
    }

    /// Records a sample of a measure, optionally attributing it to a node.
    pub(super) fn sample(&mut self, node: Option<NodeId>, measure: &str, value: u64) {
        let index = self.stats.sample(measure, value);
        self.ledger.sample(node, index, value);
    }

    /// Returns true if no property has been violated and no limit has been reached.
    #[inline]
    pub(super) fn may_go_on(&self) -> bool {
        self.violation.is_none() && self.overflow.is_none()
    }

    /// Records a violation at the current time, unless one is already recorded.
    pub(super) fn violated(&mut self, property: &str, breach: Breach, event: EventId) {
        self.violated_at(property, breach, event, self.now);
    }

    /// Records a violation that occurred at time `at`, unless one is already recorded.
    pub(super) fn violated_at(&mut self, property: &str, breach: Breach, event: EventId, at: Time) {
        self.violation.get_or_insert(Violation {
            property: property.to_string(),
            reason: breach.reason.to_string(),
            sentence: breach.sentence,
            event,
            at,
            witnesses: breach.witnesses,
        });
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::decider::Seeded;
    use crate::protocol::{Declared, NoClients};
    use crate::scenario::Document;
    use crate::scenario::tables::{Consistency, Isolation};

    /// Creates a `Core` for a scenario, with no protocol and an empty event queue.
    pub(in crate::sim) fn core(scenario: &str) -> Core {
        let document = Document::parse_in_test("test", scenario, "none").expect("the scenario is valid TOML");
        let scenario = document.scenario().expect("the scenario is valid");
        let plan = Plan::new("test", 1, scenario, serde_json::Value::Null, vec![], vec![]);
        let declared = Declared {
            name: "none",
            kinds: &[],
            kinds_optional: &[],
            kinds_free: false,
            roles: &[],
            marks: &[],
            chances: &[],
            measures: &[],
            sampled: &[],
            derived: &[],
            membership: false,
            consistency: Consistency::None,
            isolation: Isolation::None,
            operations: <NoClients as squall_check::Generate>::KINDS,
            reads: &[],
            holds_values: false,
            transactions: false,
            final_reads: false,
            readiness: false,
            recovery: false,
        };
        Core::new(plan, declared, &mut Seeded::with(1))
    }

    #[test]
    fn a_remark_is_in_no_digest_and_counts_against_no_limit() {
        let mut run = core("[cluster]\nnodes = 1\n[limits]\nevents = 2");
        let before = run.digest();
        run.remark(EventKind::Skip { fault: 0 }, None);
        assert_eq!((run.digest(), run.last), (before, EventId(1)));
        run.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        assert_eq!(run.overflow, None);
        run.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        assert_eq!(run.overflow, Some(Overflow::Events));
        assert_ne!(run.digest(), before);
    }

    #[test]
    fn the_first_violation_stands() {
        let mut run = core("[cluster]\nnodes = 1");
        assert!(run.may_go_on());
        run.violated("one", Breach::new("first", "It broke."), EventId(1));
        run.violated("other", Breach::new("second", "It broke again."), EventId(2));
        let signature = run.violation.as_ref().map(Violation::signature);
        assert_eq!(signature.as_deref(), Some("one/first"));
        assert!(!run.may_go_on());
    }

    #[test]
    fn a_note_follows_the_text_of_its_event_if_somebody_reads_it() {
        let mut run = core("[cluster]\nnodes = 1");
        let event = run.emit(None, EventKind::Effect, EventId::BEGINNING, (), None);
        run.annotate(event, "unread");
        run.watched = true;
        run.annotate(event, "one");
        run.annotate(event, "two");
        run.annotate(EventId(9), "of no event");
        assert_eq!(run.happened[0].text.as_deref(), Some("one · two"));
    }
}
