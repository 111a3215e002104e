//! Runs the monitors, tracks the status of each property, and records the first violation.

use super::Sim;
use super::clients::Call;
use super::core::Core;
use super::nodes::Nodes;
use super::progress::HeldUp;
use crate::decider::Decider;
use crate::disk::Disk;
use crate::host::Host;
use crate::ids::{EventId, NodeId, Time};
use crate::misuse::blame_protocol;
use crate::monitor::{
    Added, AtEnd, Breach, Form, Gauge, Measuring, Moment, News, Opinion, Past, Properties,
    Property, Watcher, World,
};
use crate::protocol::Protocol;
use crate::scenario::facts::PropertyFact;
use crate::scenario::roster::Roster;
use crate::units::Span;
use serde::{Deserialize, Serialize};

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Name of the violated property.
    pub property: String,
    /// Reason code that classifies the failure. It contains no node names or numbers.
    pub reason: String,
    /// One-sentence description of the failure.
    pub sentence: String,
    /// The event at which the violation was detected.
    pub event: EventId,
    /// Simulated time of the violation.
    pub at: Time,
    /// Other events that the description refers to.
    pub witnesses: Vec<EventId>,
}

impl Violation {
    /// Returns `property/reason`, the identifier of the failure that shrinking preserves.
    #[must_use]
    pub fn signature(&self) -> String {
        format!("{}/{}", self.property, self.reason)
    }
}

/// The status of one property in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Name of the property.
    pub name: String,
    /// Kind of the property: always, sometimes or eventually.
    pub form: Form,
    /// Result of checking the property so far.
    pub progress: Progress,
}

/// The result of checking a property so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// The property has held in every check so far. The value is the number of checks.
    Held(u64),
    /// The property first became true at this event.
    Reached(EventId),
    /// The property has not become true yet.
    NotReached,
    /// The property is only checked in the calm phase, which the run did not reach.
    NotDue,
    /// The property was violated.
    Failed,
}

/// Tracks the state of the properties and marks of a run.
#[derive(Debug)]
pub(super) struct Watched {
    properties: Vec<Known>,
    /// Number of times that the monitors have been run.
    moments: u64,
    /// The marks that the protocol declares, each with the event that first reached it.
    marks: Vec<(&'static str, Option<EventId>)>,
}

#[derive(Debug)]
struct Known {
    name: &'static str,
    form: Form,
    /// Number of end-of-run checks, or `None` if the property is monitored throughout the run.
    looks: Option<u64>,
    reached: Option<EventId>,
    failed: bool,
}

impl Watched {
    pub(super) fn new(marks: &[&'static str]) -> Watched {
        let marks = marks.iter().map(|name| (*name, None)).collect();
        Watched { properties: Vec::new(), moments: 0, marks }
    }

    fn reach_mark(&mut self, name: &str, event: EventId) {
        let mark = self.marks.iter_mut().find(|(mark, _)| *mark == name);
        let (_, reached) = mark.unwrap_or_else(|| {
            blame_protocol(|| panic!("the protocol does not declare `{name}` in MARKS"))
        });
        reached.get_or_insert(event);
    }

    /// Records that the kernel found one of the protocol's properties violated.
    pub(super) fn mark_failed(&mut self, name: &str) {
        if let Some(known) = self.properties.iter_mut().find(|known| known.name == name) {
            known.failed = true;
        }
    }

    /// Returns the status of every tracked property and mark.
    fn standings(&self, calm: bool) -> Vec<Standing> {
        let properties = self.properties.iter().map(|known| {
            let progress = match (known.form, known.reached) {
                _ if known.failed => Progress::Failed,
                (Form::Always, _) => Progress::Held(known.looks.unwrap_or(self.moments)),
                (Form::Sometimes | Form::Eventually, Some(event)) => Progress::Reached(event),
                (Form::Eventually, None) if !calm => Progress::NotDue,
                (Form::Sometimes | Form::Eventually, None) => Progress::NotReached,
            };
            Standing { name: known.name.to_string(), form: known.form, progress }
        });
        let marks = self.marks.iter().map(|(name, event)| Standing {
            name: (*name).to_string(),
            form: Form::Sometimes,
            progress: event.map_or(Progress::NotReached, Progress::Reached),
        });
        properties.chain(marks).collect()
    }
}

impl Core {
    /// Starts tracking a property if the plan's checks enable it. Returns true if the property is
    /// enabled.
    fn watches(&mut self, &PropertyFact { name, form, .. }: &PropertyFact, at_end: bool) -> bool {
        let checks = &self.plan.checks;
        let asked = |list: &Option<Vec<String>>| {
            list.as_ref().is_none_or(|list| list.iter().any(|other| other == name))
        };
        let watches = match form {
            Form::Always => asked(&checks.always),
            Form::Sometimes => true,
            Form::Eventually => asked(&checks.eventually),
        };
        if watches {
            let known =
                Known { name, form, looks: at_end.then_some(0), reached: None, failed: false };
            self.watch.properties.push(known);
        }
        watches
    }

    /// Returns the status of every property, including the kernel's built-in properties.
    pub(super) fn standings(&self) -> Vec<Standing> {
        let calm = self.is_calm();
        let mut standings = self.watch.standings(calm);
        standings.extend(self.progress.standing(calm));
        standings.extend(self.service.standing());
        standings.extend(self.roles.standing());
        standings.extend(self.extension.standing());
        standings
    }

    /// Returns the time of `event` if it invoked or completed a client operation.
    fn time_of_call(&self, event: EventId) -> Option<Time> {
        let ends = |call: &Call| [(call.called, call.called_at), (call.settled, call.ended_at)];
        let mut ends = self.clients.calls().iter().flat_map(ends);
        ends.find(|(other, _)| *other == event).map(|(_, at)| at)
    }

    /// Adds the counts and samples that monitors recorded in `gauge` to the run's measures.
    fn add_measured(&mut self, node: Option<NodeId>, gauge: &mut Gauge) {
        for (measure, added) in gauge.said.drain(..) {
            match added {
                Added::Count(by) => self.count(node, measure, by),
                Added::Sample(value) => self.sample(node, measure, value),
            }
        }
    }

    /// Marks the first `eventually` property that never became true as failed, and returns its
    /// index.
    fn fail_overdue(&mut self) -> Option<usize> {
        let overdue = |known: &Known| known.form == Form::Eventually && known.reached.is_none();
        let place = self.watch.properties.iter().position(overdue)?;
        self.watch.properties[place].failed = true;
        Some(place)
    }
}

/// The property checks and measurement callbacks that observe a run.
pub(super) struct Monitors<P: Protocol> {
    /// Whether any monitor needs to run when a node becomes idle.
    pub(super) any: bool,
    /// Change detector that decides whether the `always` and `sometimes` monitors need to run for
    /// an idle node.
    news: Option<Box<News<P>>>,
    /// The enabled properties, in the same order as [`PropertyTracker::properties`].
    properties: Vec<Property<P>>,
    /// Index of the first `eventually` property. Earlier properties are skipped when a node has not
    /// changed.
    first_eventually: usize,
    measuring: Vec<Box<Measuring<P>>>,
    at_end: Vec<Box<AtEnd<P>>>,
    /// Reusable buffer for the values that measuring monitors record.
    gauge: Gauge,
}

impl<P: Protocol> Monitors<P> {
    /// Creates the monitors for the properties that the plan's checks enable.
    pub(super) fn new(properties: Properties<P>, core: &mut Core) -> Monitors<P> {
        let Properties { news, list: mut properties, measuring, at_end } = properties;
        properties.retain(|property| {
            let at_end = matches!(property.watcher, Watcher::AtEnd(_) | Watcher::Judged(_));
            core.watches(&property.fact, at_end)
        });
        let eventually = |property: &Property<P>| property.fact.form == Form::Eventually;
        let first_eventually = properties.iter().position(eventually).unwrap_or(properties.len());
        let any = !properties.is_empty() || !measuring.is_empty() || core.roles.is_asked();
        let gauge = Gauge::default();
        Monitors { any, news, properties, first_eventually, measuring, at_end, gauge }
    }
}

/// The read-only cluster state that is passed to monitors.
struct Seen<'a, P: Protocol, H: Host<P>> {
    now: Time,
    event: EventId,
    config: &'a P::Config,
    roster: &'a Roster,
    nodes: &'a Nodes,
    host: &'a H,
    /// The node that just became idle, cached because most monitor lookups are for this node.
    rested: Option<(NodeId, &'a P::Node)>,
}

/// Builds a [`Seen`] for an event. This is a macro so that it borrows only the fields it needs,
/// which leaves the stateful monitors free to be borrowed mutably.
macro_rules! seen {
    ($sim:ident, $event:expr) => {
        Seen {
            now: $sim.core.now,
            event: $event,
            config: &$sim.config,
            roster: &$sim.core.roster,
            nodes: &$sim.core.nodes,
            host: &$sim.host,
            rested: None,
        }
    };
}

impl<P: Protocol, H: Host<P>> Seen<'_, P, H> {
    /// Caches the node that became idle at `moment`, if any.
    fn at(self, moment: Moment) -> Self {
        let rested = match moment {
            Moment::Rest(id) => at_rest(self.nodes, self.host, id).map(|node| (id, node)),
            Moment::Mark(..) | Moment::Down(_) => None,
        };
        Seen { rested, ..self }
    }
}

/// Returns a node's in-memory state if the node is up and idle.
fn at_rest<'a, P: Protocol, H: Host<P>>(
    nodes: &Nodes,
    host: &'a H,
    node: NodeId,
) -> Option<&'a P::Node> {
    nodes.get(node.index()).filter(|state| state.at_rest())?;
    host.node(node)
}

impl<P: Protocol, H: Host<P>> World<P> for Seen<'_, P, H> {
    fn time(&self) -> Time {
        self.now
    }

    fn event(&self) -> EventId {
        self.event
    }

    fn config(&self) -> &P::Config {
        self.config
    }

    fn size(&self) -> u32 {
        self.nodes.len() as u32
    }

    fn name(&self, node: NodeId) -> String {
        self.roster.name(node)
    }

    fn node(&self, node: NodeId) -> Option<&P::Node> {
        match self.rested {
            Some((id, rested)) if id == node => Some(rested),
            Some(_) | None => at_rest(self.nodes, self.host, node),
        }
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.nodes.get(node.index()).is_some_and(|state| state.up)
    }

    fn disk(&self, node: NodeId) -> &Disk {
        blame_protocol(|| &self.nodes[node.index()].seat.disk)
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Runs all monitors for `moment`.
    #[inline(never)]
    pub(super) fn look(&mut self, moment: Moment, event: EventId) {
        if let Moment::Mark(_, name) = moment {
            self.core.watch.reach_mark(name, event);
        }
        if let (Moment::Down(id), Some(news)) = (moment, &mut self.monitors.news) {
            news(id, None);
        }
        self.look_closely(moment, event, true);
        self.look_beside(moment, event);
    }

    /// Runs the monitors for a node that has become idle. The `always` and `sometimes` monitors are
    /// skipped if the node has not changed.
    #[inline(never)]
    pub(super) fn look_at_rest(&mut self, id: NodeId, event: EventId) {
        let node = || at_rest(&self.core.nodes, &self.host, id);
        let news = self.monitors.news.as_mut().is_none_or(|news| news(id, node()));
        self.look_closely(Moment::Rest(id), event, news);
        self.look_beside(Moment::Rest(id), event);
    }

    /// Runs the monitors that do not check a protocol property: measurements and the role check.
    #[inline(always)]
    fn look_beside(&mut self, moment: Moment, event: EventId) {
        if !self.monitors.measuring.is_empty() {
            self.look_and_measure(moment, event);
        }
        if self.core.roles.is_asked() {
            self.look_at_roles(moment, event);
        }
    }

    /// Runs the monitors that only record measurements.
    #[inline(never)]
    fn look_and_measure(&mut self, moment: Moment, event: EventId) {
        let world = seen!(self, event).at(moment);
        for monitor in &mut self.monitors.measuring {
            monitor(&world, moment, &mut self.monitors.gauge);
        }
        let (Moment::Rest(node) | Moment::Mark(node, _) | Moment::Down(node)) = moment;
        self.core.add_measured(Some(node), &mut self.monitors.gauge);
    }

    /// Runs the monitors that record measurements at the end of the run.
    pub(crate) fn look_at_end(&mut self) {
        let mut gauge = Gauge::default();
        let world = seen!(self, self.core.last);
        for monitor in self.monitors.at_end.drain(..) {
            monitor(&world, &self.operations.history, &mut gauge);
        }
        self.core.add_measured(None, &mut gauge);
    }

    /// Runs the protocol's own checks on the client history. Returns the reason if a check was
    /// undecided.
    pub(super) fn judge_past(&mut self) -> Option<String> {
        let times: Vec<[Time; 2]> =
            self.core.clients.calls().iter().map(|call| [call.called_at, call.ended_at]).collect();
        let history = &self.operations.history;
        let past = Past { config: &self.config, history, times: &times };
        let (mut gauge, mut undecided, mut broken) = (Gauge::default(), None, None);
        let watched = self.monitors.properties.iter_mut().zip(&mut self.core.watch.properties);
        for (property, known) in watched {
            let Watcher::Judged(judge) = &mut property.watcher else { continue };
            let Some(judge) = judge.take() else { continue };
            known.looks = Some(1);
            match judge(&past, &mut gauge) {
                Opinion::Holds => {}
                Opinion::Undecided(why) => undecided = undecided.or(Some(why)),
                Opinion::Broken(breach) => {
                    known.failed = true;
                    broken = broken.or(Some((known.name, breach)));
                }
            }
        }
        self.core.add_measured(None, &mut gauge);
        if let Some((name, breach)) = broken {
            let shown = breach.witnesses.last().copied().unwrap_or(self.core.last);
            let at = self.core.time_of_call(shown).unwrap_or(self.core.now);
            self.core.violated_at(name, breach, shown, at);
        }
        undecided
    }

    #[inline(always)]
    fn look_closely(&mut self, moment: Moment, event: EventId, news: bool) {
        let calm = self.core.is_calm();
        let world = seen!(self, event).at(moment);
        self.core.watch.moments += 1;
        let first = if news { 0 } else { self.monitors.first_eventually };
        let mut broken = None;
        let known = &mut self.core.watch.properties[first..];
        for (property, known) in self.monitors.properties[first..].iter_mut().zip(known) {
            if let Watcher::Always(monitor) = &mut property.watcher {
                if news && let Err(breach) = monitor(&world, moment) {
                    known.failed = true;
                    broken.get_or_insert_with(|| Box::new((known.name, breach)));
                }
            } else if known.reached.is_none() {
                let reached = match &mut property.watcher {
                    Watcher::Sometimes(monitor) => news && monitor(&world, moment),
                    Watcher::Eventually(monitor) => monitor(&world, moment) && calm,
                    Watcher::Always(_) | Watcher::AtEnd(_) | Watcher::Judged(_) => false,
                };
                known.reached = reached.then_some(event);
            }
        }
        if let Some(broken) = broken {
            self.core.violated(broken.0, broken.1, event);
        }
    }

    /// Returns the run's violation, if any.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        self.core.violation.as_ref()
    }

    /// Returns the status of every property.
    #[must_use]
    pub fn standings(&self) -> Vec<Standing> {
        self.core.standings()
    }

    /// Runs the `eventually` monitors on every idle node. A condition that is already true must be
    /// detected even if the node never handles another event.
    pub(super) fn look_for_eventually(&mut self) {
        let event = self.core.last;
        let world = seen!(self, event);
        for node in self.core.nodes.iter().filter(|node| node.at_rest()) {
            let moment = Moment::Rest(node.seat.id);
            let watched = self.monitors.properties.iter_mut().zip(&mut self.core.watch.properties);
            for (property, known) in watched {
                if let Watcher::Eventually(monitor) = &mut property.watcher
                    && known.reached.is_none()
                    && monitor(&world, moment)
                {
                    known.reached = Some(event);
                }
            }
        }
    }

    /// Checks the end-of-run properties and reports the first violation.
    pub(crate) fn judge_at_end(&mut self) {
        let event = self.core.last;
        let world = seen!(self, event);
        let watched = self.monitors.properties.iter().zip(&mut self.core.watch.properties);
        for (property, known) in watched {
            let Watcher::AtEnd(judge) = &property.watcher else { continue };
            known.looks = Some(1);
            if let Err(breach) = judge(&world, &self.operations.history) {
                known.failed = true;
                let name = known.name;
                return self.core.violated(name, breach, event);
            }
        }
    }

    /// Reports a violation at the end of a run if an `eventually` property never became true in the
    /// calm phase.
    pub(crate) fn judge_eventually(&mut self) {
        let calm = self.core.plan.scenario.calm;
        if calm == Span::ZERO || self.core.violation.is_some() {
            return;
        }
        self.look_for_eventually();
        let Some(place) = self.core.fail_overdue() else { return };
        let Property { fact, hindrance, .. } = &self.monitors.properties[place];
        let world = seen!(self, self.core.last);
        // Monitors only observe idle nodes, so a node that was never idle is a better explanation
        // than the property's own diagnostic.
        let held_up = self.core.held_up(self.core.storm_end());
        let (why, witnesses) = match held_up {
            Some(HeldUp { nodes, events }) => (Some(nodes), events),
            None => (hindrance.as_ref().map(|hindrance| hindrance(&world)), Vec::new()),
        };
        let why = why.map(|why| format!(": {why}"));
        let sentence =
            format!("never became true during the {calm} calm{}", why.unwrap_or_default());
        let breach = Breach::new("never", sentence).witnessed(witnesses);
        self.core.violated(fact.name, breach, self.core.last);
    }
}
