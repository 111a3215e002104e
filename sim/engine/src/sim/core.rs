//! The part of a run that does not depend on the message type: time, events, nodes, links, clients
//! and statistics. It is compiled once for all protocols.

use super::checks::monitors::PropertyTracker;
use super::checks::progress::ProgressCheck;
use super::checks::roles::RoleCheck;
use super::checks::service::ServiceCheck;
use super::checks::unsynced_sends::UnsyncedSends;
use super::checks::warnings::Warnings;
use super::choice_points::ChoicePoint;
use super::clients::Clients;
use super::extension::Extension;
use super::nodes::{NodeState, Nodes};
use super::queue::Queue;
use super::send_log::SendTracker;
use super::stats::{Stamp, Stats, StatsAggregator};
use super::{Overflow, Scheduled, Violation};
use crate::api::crash_points::CrashSurvey;
use crate::api::current::RunContext;
use crate::api::decider::Decider;
use crate::api::event::{Event, EventKind};
use crate::api::fault_points::FaultPoints;
use crate::api::monitor::PropertyFailure;
use crate::api::node_env::Membership;
use crate::api::protocol::ProtocolConstants;
use crate::base::class::EventClass;
use crate::base::digest::{Digest, FixedHasher};
use crate::base::handler_tracker::{Callback, HandlerTracker};
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::readable;
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::plan::Plan;
use crate::config::scenario::fault::Wipe;
use crate::config::scenario::roster::Roster;
use crate::env::network::Network;
use std::fmt::Write;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// The protocol-independent state of a run.
pub(super) struct Core {
    pub(super) plan: Plan,
    pub(super) declared: ProtocolConstants,
    /// The declared roles, and those that the configuration defines.
    pub(super) role_names: Vec<&'static str>,
    pub(super) roster: Roster,
    pub(super) context: Rc<RunContext>,
    pub(super) membership: Rc<Membership>,
    pub(super) points: Rc<FaultPoints>,
    pub(super) nodes: Nodes,
    pub(super) clients: Clients,
    /// Number of messages that the operator has sent.
    pub(super) sent_by_operator: u64,
    pub(super) network: Network,
    pub(super) sends: Option<Box<SendTracker>>,
    /// The choice points so far, if they are recorded.
    pub(super) choice_points: Option<Vec<ChoicePoint>>,
    pub(super) crash_survey: Option<CrashSurvey>,
    pub(super) now: Time,
    /// Simulation time of the previous step.
    pub(super) previous_step_time: Time,
    pub(super) sequence: u64,
    pub(super) queue: Queue,
    pub(super) last_event: EventId,
    /// The id of the last event that the event limit allows.
    events_max: u64,
    /// Number of informational events so far.
    remarks: u64,
    /// The latest (time, event count) at which a step produced no event, and how many steps did so.
    silence: ((Time, u64), i64),
    digest: FixedHasher,
    pub(super) events: Vec<Event>,
    /// Whether events are recorded for an observer. `text_enabled` controls whether they include
    /// text.
    pub(super) events_enabled: bool,
    pub(super) text_enabled: bool,
    /// For the events of the current step whose text has readable values, the text without them.
    pub(super) plain_texts: Vec<(EventId, Box<str>)>,
    /// The classes of the current step's events. A missing one is the default.
    pub(super) classes: VecMap<EventId, EventClass>,
    /// The node or client whose protocol code is currently running, if any.
    pub(super) running: Option<NodeId>,
    pub(super) tracker: Option<Rc<dyn HandlerTracker>>,
    pub(super) overflow: Option<Overflow>,
    /// The name of the assumption that has discarded the run.
    pub(super) false_assumption: Option<&'static str>,
    pub(super) watch: PropertyTracker,
    pub(super) violation: Option<Violation>,
    /// Whether the violation is that of an end-of-run property or of a deadline.
    pub(super) detected_late: bool,
    pub(super) progress: ProgressCheck,
    pub(super) service: ServiceCheck,
    pub(super) roles: RoleCheck,
    pub(super) unsynced_sends: UnsyncedSends,
    pub(super) extension: Extension,
    pub(super) stats: Stats,
    pub(super) ledger: StatsAggregator,
    pub(super) warnings: Warnings,
    /// The server to which each client program last sent a message.
    pub(super) last_server: VecMap<NodeId, NodeId>,
}

impl Core {
    /// Creates the initial state for a run of `plan`, with an empty event queue.
    pub(super) fn new(plan: Plan, declared: ProtocolConstants, decider: &mut dyn Decider) -> Core {
        let roster = Roster::new(&plan.cluster, declared.kinds);
        let membership = Rc::new(Membership::new(&roster));
        let points = Rc::new(FaultPoints::new(declared.chances, decider));
        let stats = Stats::new(declared.measures);
        let node = |id| NodeState::new(id, &roster, &membership, &points, &plan, decider);
        let mut nodes: Nodes = roster.nodes().map(node).collect();
        if plan.faults.iter().any(|fault| fault.wipe.as_ref().is_some_and(Wipe::needs_backup)) {
            nodes.iter_mut().for_each(|node| node.env.disk.enable_history());
        }
        Core {
            nodes,
            clients: Clients::new(&plan, &roster, decider),
            sent_by_operator: 0,
            network: Network::new(&plan.network, &roster),
            sends: SendTracker::from_plan(&plan, &roster).map(Box::new),
            choice_points: None,
            crash_survey: None,
            now: Time::ZERO,
            previous_step_time: Time::ZERO,
            sequence: 0,
            queue: Queue::new(),
            last_event: EventId::BEGINNING,
            events_max: plan.limits.events,
            remarks: 0,
            silence: ((Time::ZERO, 0), 0),
            digest: FixedHasher::new(),
            events: Vec::new(),
            events_enabled: true,
            text_enabled: false,
            plain_texts: Vec::new(),
            classes: VecMap::new(),
            running: None,
            tracker: None,
            overflow: None,
            false_assumption: None,
            watch: PropertyTracker::new(declared.marks),
            violation: None,
            detected_late: false,
            progress: ProgressCheck::new(plan.checks.progress_within, roster.client_count()),
            service: ServiceCheck::new(plan.checks.served_within),
            roles: RoleCheck::new(&plan.checks, roster.node_count() as usize),
            unsynced_sends: UnsyncedSends::new(declared.send_after_sync, &plan.checks),
            extension: Extension::default(),
            ledger: StatsAggregator::new(&plan, &roster, &stats, &declared),
            stats,
            warnings: Warnings::default(),
            last_server: VecMap::new(),
            context: RunContext::new(&roster),
            role_names: declared.roles.to_vec(),
            declared,
            membership,
            points,
            roster,
            plan,
        }
    }

    /// Returns the time at which the fault phase ends and the fault-free final phase begins. If
    /// there is no final phase, returns the end of the run.
    #[inline]
    pub(super) fn storm_end(&self) -> Time {
        let heading = &self.plan.scenario;
        Time::ZERO + heading.duration.saturating_sub(heading.calm)
    }

    /// Returns true if the fault-free final phase has begun.
    #[inline]
    pub(super) fn is_calm(&self) -> bool {
        self.plan.scenario.calm > Span::ZERO && self.now >= self.storm_end()
    }

    /// Schedules the start of the fault-free final phase and the first progress check, if the
    /// scenario has such a phase.
    pub(super) fn schedule_calm(&mut self) {
        if self.plan.scenario.calm > Span::ZERO {
            self.schedule(self.storm_end(), Scheduled::Calm);
            self.schedule_progress_poll();
        }
    }

    /// Boots the initial members of the cluster.
    pub(super) fn boot_initial_nodes(&mut self) {
        for node in 0..self.roster.initial_member_count() {
            self.join_cluster(NodeId::node(node), EventId::BEGINNING);
        }
    }

    /// Notifies the tracker, if any, that a protocol callback other than a handler is about to run.
    #[inline]
    pub(super) fn enter_callback(&self, callback: Callback) {
        readable::begin_callback();
        if let Some(tracker) = &self.tracker {
            tracker.enters(callback);
        }
    }

    /// Notifies the tracker, if any, that protocol code has returned.
    #[inline]
    pub(super) fn exit_callback(&self) {
        if let Some(tracker) = &self.tracker {
            tracker.ends();
        }
    }

    /// Calls the protocol's formatting code in `make` if event text is enabled.
    #[inline]
    pub(super) fn format_if_enabled<T>(&self, make: impl FnOnce() -> T) -> Option<T> {
        if !self.text_enabled {
            return None;
        }
        self.enter_callback(Callback::Text);
        let text = make();
        self.exit_callback();
        Some(text)
    }

    /// Schedules `item` after everything already due at the same time. Returns its sequence number.
    pub(super) fn schedule(&mut self, at: Time, item: Scheduled) -> u64 {
        let sequence = self.next_sequence();
        self.schedule_with_sequence(at, sequence, item);
        sequence
    }

    /// Schedules `item` with a previously allocated sequence number.
    pub(super) fn schedule_with_sequence(&mut self, at: Time, sequence: u64, item: Scheduled) {
        self.queue.push(self.now, at.max(self.now), sequence, item);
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
        participant: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        payload: impl Hash,
        text: Option<Box<str>>,
    ) -> EventId {
        self.hash_next_event(participant, kind);
        payload.hash(&mut self.digest);
        self.publish_event(participant, kind, cause, text);
        self.last_event
    }

    /// A faster [`Core::emit`] for use when events are not recorded.
    #[inline(always)]
    pub(super) fn emit_unrecorded(
        &mut self,
        participant: NodeId,
        kind: EventKind,
        payload: impl Hash,
    ) -> EventId {
        self.hash_next_event(Some(participant), kind);
        payload.hash(&mut self.digest);
        self.check_event_limit();
        self.last_event
    }

    #[inline]
    fn hash_next_event(&mut self, participant: Option<NodeId>, kind: EventKind) {
        self.last_event = EventId(self.last_event.0 + 1);
        let participant = participant.map_or(u32::MAX, NodeId::raw);
        self.digest.write_u64(self.now.as_nanos());
        self.digest.write_u64(u64::from(participant) << 8 | u64::from(kind.digest_tag()));
    }

    /// Records the latest event if events are enabled, and checks the event limit.
    #[inline]
    fn publish_event(
        &mut self,
        participant: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        text: Option<Box<str>>,
    ) {
        if self.events_enabled {
            self.push_event(participant, kind, cause, text);
        }
        self.check_event_limit();
    }

    /// Allows another `limits.events` events from now on.
    pub(super) fn renew_event_limit(&mut self) {
        self.events_max = self.last_event.0.saturating_add(self.plan.limits.events);
    }

    #[inline]
    fn check_event_limit(&mut self) {
        if self.last_event.0 >= self.events_max && self.overflow.is_none() {
            self.overflow = Some(Overflow::Events);
        }
    }

    #[inline(never)]
    fn push_event(
        &mut self,
        participant: Option<NodeId>,
        kind: EventKind,
        cause: EventId,
        text: Option<Box<str>>,
    ) {
        debug_assert!(cause < self.last_event, "an event does not follow its cause");
        self.events.push(Event {
            id: self.last_event,
            at: self.now,
            place: participant,
            kind,
            cause,
            text,
        });
    }

    /// Emits an informational event that does not affect the digest.
    pub(super) fn emit_informational(
        &mut self,
        kind: EventKind,
        text: Option<Box<str>>,
    ) -> EventId {
        self.last_event = EventId(self.last_event.0 + 1);
        self.remarks += 1;
        // Informational events do not count against the event limit.
        self.events_max = self.events_max.saturating_add(1);
        self.publish_event(None, kind, EventId::BEGINNING, text);
        self.last_event
    }

    /// Returns how many steps in a row have produced no event. The count restarts when time
    /// advances. Informational events do not restart it, because a pinned plan omits them.
    #[inline]
    pub(super) fn silent_steps(&self) -> i64 {
        let (position, steps) = self.silence;
        if position == (self.now, self.last_event.0 - self.remarks) { steps } else { 0 }
    }

    #[inline]
    pub(super) fn add_silent_steps(&mut self, steps: i64) {
        self.silence = ((self.now, self.last_event.0 - self.remarks), self.silent_steps() + steps);
    }

    /// Appends `note` to the text of an event in the current step, if event text is enabled.
    pub(super) fn annotate(&mut self, event: EventId, note: &str) {
        if !self.text_enabled {
            return;
        }
        if let Some(event) = self.events.iter_mut().rfind(|other| other.id == event) {
            let mut text = event.text.take().map(String::from).unwrap_or_default();
            let separator = if text.is_empty() { "" } else { " · " };
            write!(text, "{separator}{note}").expect("writing to a string succeeds");
            event.text = Some(text.into_boxed_str());
        }
    }

    /// Returns the digest of all events so far.
    pub(super) fn digest(&self) -> Digest {
        Digest(self.digest.finish())
    }

    /// Takes the statistics snapshots that are due by `now`.
    #[cold]
    pub(super) fn take_snapshot(&mut self, now: Time) {
        self.ledger.take_snapshot(now, &self.stats, self.last_event);
    }

    /// Returns the stamp for a count or sample that `event` reports now.
    pub(super) fn stamp(&self, event: EventId) -> Stamp {
        Stamp { event, at: self.now, at_end: self.ledger.has_ended }
    }

    /// Increments a counter, optionally attributing the increment to a node.
    pub(super) fn record_count(
        &mut self,
        node: Option<NodeId>,
        measure: &str,
        by: u64,
        event: EventId,
    ) {
        self.stats.count(measure, by);
        self.ledger.record_count(node, measure, by, self.stamp(event));
    }

    /// Records a sample of a metric, optionally attributing it to a node.
    pub(super) fn record_sample(
        &mut self,
        node: Option<NodeId>,
        measure: &str,
        value: u64,
        event: EventId,
    ) {
        let index = self.stats.sample(measure, value);
        self.ledger.record_sample(node, index, value, self.stamp(event));
    }

    /// Returns true if no property has been violated and no limit has been reached.
    #[inline]
    pub(super) fn can_continue(&self) -> bool {
        self.violation.is_none() && self.overflow.is_none()
    }

    /// Records a violation at the current time, unless one is already recorded.
    pub(super) fn record_violation(
        &mut self,
        property: &str,
        failure: PropertyFailure,
        event: EventId,
    ) {
        self.record_violation_at(property, failure, event, self.now);
    }

    /// Records a violation that occurred at time `at`, unless one is already recorded.
    pub(super) fn record_violation_at(
        &mut self,
        property: &str,
        failure: PropertyFailure,
        event: EventId,
        at: Time,
    ) {
        self.violation.get_or_insert(Violation {
            property: property.to_string(),
            reason: failure.reason.to_string(),
            sentence: failure.sentence,
            event,
            at,
            witnesses: failure.witnesses,
        });
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::api::decider::SeededDecider;
    use crate::api::protocol::{NoClients, ProtocolConstants};
    use crate::config::scenario::Document;
    use crate::config::scenario::tables::{Consistency, Isolation};

    /// Creates a `Core` for a scenario, with no protocol and an empty event queue.
    pub(in crate::sim) fn test_core(scenario: &str) -> Core {
        let document =
            Document::parse_in_test("test", scenario, "none").expect("the scenario is valid TOML");
        let scenario = document.scenario().expect("the scenario is valid");
        let plan = Plan::new("test", 1, scenario, serde_json::Value::Null, vec![], vec![]);
        let declared = ProtocolConstants {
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
            send_after_sync: &[],
            operations: <NoClients as squall_check::Generate>::KINDS,
            reads: &[],
            holds_values: false,
            accumulates: false,
            transactions: false,
            final_reads: false,
            readiness: false,
            recovery: false,
            has_machines: false,
        };
        Core::new(plan, declared, &mut SeededDecider::from_seed(1))
    }

    #[test]
    fn informational_event_does_not_affect_digest_or_event_limit() {
        let mut run = test_core("[cluster]\nnodes = 1\n[limits]\nevents = 2");
        let before = run.digest();
        run.emit_informational(EventKind::Skip { fault: 0 }, None);
        assert_eq!((run.digest(), run.last_event), (before, EventId(1)));
        run.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        assert_eq!(run.overflow, None);
        run.emit(None, EventKind::Calm, EventId::BEGINNING, (), None);
        assert_eq!(run.overflow, Some(Overflow::Events));
        assert_ne!(run.digest(), before);
    }

    #[test]
    fn only_first_violation_is_recorded() {
        let mut run = test_core("[cluster]\nnodes = 1");
        assert!(run.can_continue());
        run.record_violation("one", PropertyFailure::new("first", "It broke."), EventId(1));
        run.record_violation(
            "other",
            PropertyFailure::new("second", "It broke again."),
            EventId(2),
        );
        let signature = run.violation.as_ref().map(Violation::signature);
        assert_eq!(signature.as_deref(), Some("one/first"));
        assert!(!run.can_continue());
    }

    #[test]
    fn annotate_appends_note_only_when_text_is_enabled() {
        let mut run = test_core("[cluster]\nnodes = 1");
        let event = run.emit(None, EventKind::Effect, EventId::BEGINNING, (), None);
        run.annotate(event, "unread");
        run.text_enabled = true;
        run.annotate(event, "one");
        run.annotate(event, "two");
        run.annotate(EventId(9), "of no event");
        assert_eq!(run.events[0].text.as_deref(), Some("one · two"));
    }
}
