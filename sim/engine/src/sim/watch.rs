//! The monitors of a run, what is known of its properties, and the first violation.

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

/// A property that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Which property.
    pub property: String,
    /// The code of the way in which it failed, free of names and numbers.
    pub reason: String,
    /// What is wrong, in one sentence.
    pub sentence: String,
    /// The event that showed it.
    pub event: EventId,
    /// When that was.
    pub at: Time,
    /// Further events that the sentence speaks of.
    pub witnesses: Vec<EventId>,
}

impl Violation {
    /// The property and its reason code: what shrinking keeps.
    #[must_use]
    pub fn signature(&self) -> String {
        format!("{}/{}", self.property, self.reason)
    }
}

/// How a property stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Its name.
    pub name: String,
    /// When it must hold.
    pub form: Form,
    /// What is known of it.
    pub progress: Progress,
}

/// What is known of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// It has held so far, at this many looks.
    Held(u64),
    /// It was reached first at this event.
    Reached(EventId),
    /// It has not been reached.
    NotReached,
    /// It is not judged before the calm, and there was none.
    NotDue,
    /// It failed.
    Failed,
}

/// What is known of the properties and marks of a run.
#[derive(Debug)]
pub(super) struct Watched {
    properties: Vec<Known>,
    /// How many moments monitors have had to look at.
    moments: u64,
    /// The marks that the protocol declares, with the events that reached them first.
    marks: Vec<(&'static str, Option<EventId>)>,
}

#[derive(Debug)]
struct Known {
    name: &'static str,
    form: Form,
    /// How often it was judged at the end; `None` if it is watched at every moment.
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

    /// Notes that the kernel has found a property of the protocol violated.
    pub(super) fn mark_failed(&mut self, name: &str) {
        if let Some(known) = self.properties.iter_mut().find(|known| known.name == name) {
            known.failed = true;
        }
    }

    /// How every property stands.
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
    /// Whether the plan's checks ask for a property; if so, what is known of it is kept.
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

    /// How every property stands.
    pub(super) fn standings(&self) -> Vec<Standing> {
        let calm = self.is_calm();
        let mut standings = self.watch.standings(calm);
        standings.extend(self.progress.standing(calm));
        standings.extend(self.service.standing());
        standings.extend(self.roles.standing());
        standings.extend(self.extension.standing());
        standings
    }

    /// When an operation was called or ended with this event, if one was.
    fn time_of_call(&self, event: EventId) -> Option<Time> {
        let ends = |call: &Call| [(call.called, call.called_at), (call.settled, call.ended_at)];
        let mut ends = self.clients.calls().iter().flat_map(ends);
        ends.find(|(other, _)| *other == event).map(|(_, at)| at)
    }

    /// Adds what monitors said to the measures.
    fn add_measured(&mut self, node: Option<NodeId>, gauge: &mut Gauge) {
        for (measure, added) in gauge.said.drain(..) {
            match added {
                Added::Count(by) => self.count(node, measure, by),
                Added::Sample(value) => self.sample(node, measure, value),
            }
        }
    }

    /// The first property that must hold in the calm and never did has failed; its place.
    fn fail_overdue(&mut self) -> Option<usize> {
        let overdue = |known: &Known| known.form == Form::Eventually && known.reached.is_none();
        let place = self.watch.properties.iter().position(overdue)?;
        self.watch.properties[place].failed = true;
        Some(place)
    }
}

/// The monitors of a run.
pub(super) struct Monitors<P: Protocol> {
    /// Whether anything looks at nodes that come to rest.
    pub(super) any: bool,
    /// Whether those for `always` and `sometimes` are asked about a node at rest.
    news: Option<Box<News<P>>>,
    /// In the order of [`Watched::properties`].
    properties: Vec<Property<P>>,
    /// Without news, none before this one is asked.
    first_eventually: usize,
    measuring: Vec<Box<Measuring<P>>>,
    at_end: Vec<Box<AtEnd<P>>>,
    /// What those that measure say, in room that is used again.
    gauge: Gauge,
}

impl<P: Protocol> Monitors<P> {
    /// The properties that the plan's checks ask for.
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

/// The cluster as monitors see it.
struct Seen<'a, P: Protocol, H: Host<P>> {
    now: Time,
    event: EventId,
    config: &'a P::Config,
    roster: &'a Roster,
    nodes: &'a Nodes,
    host: &'a H,
    /// The node that has just come to rest: nearly all that monitors ask for.
    rested: Option<(NodeId, &'a P::Node)>,
}

/// What monitors see of a run at an event. It borrows those parts alone, so that the monitors,
/// which are another one, may remember what they see.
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
    /// The same at this moment.
    fn at(self, moment: Moment) -> Self {
        let rested = match moment {
            Moment::Rest(id) => at_rest(self.nodes, self.host, id).map(|node| (id, node)),
            Moment::Mark(..) | Moment::Down(_) => None,
        };
        Seen { rested, ..self }
    }
}

/// The memory of a node that is up and at rest.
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
    /// Lets every monitor look.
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

    /// Lets every monitor look at a node that has come to rest, as far as there is news for it.
    #[inline(never)]
    pub(super) fn look_at_rest(&mut self, id: NodeId, event: EventId) {
        let node = || at_rest(&self.core.nodes, &self.host, id);
        let news = self.monitors.news.as_mut().is_none_or(|news| news(id, node()));
        self.look_closely(Moment::Rest(id), event, news);
        self.look_beside(Moment::Rest(id), event);
    }

    /// Lets those look that watch no property of the protocol.
    #[inline(always)]
    fn look_beside(&mut self, moment: Moment, event: EventId) {
        if !self.monitors.measuring.is_empty() {
            self.look_and_measure(moment, event);
        }
        if self.core.roles.is_asked() {
            self.look_at_roles(moment, event);
        }
    }

    /// Lets the monitors look that only measure.
    #[inline(never)]
    fn look_and_measure(&mut self, moment: Moment, event: EventId) {
        let world = seen!(self, event).at(moment);
        for monitor in &mut self.monitors.measuring {
            monitor(&world, moment, &mut self.monitors.gauge);
        }
        let (Moment::Rest(node) | Moment::Mark(node, _) | Moment::Down(node)) = moment;
        self.core.add_measured(Some(node), &mut self.monitors.gauge);
    }

    /// Lets the monitors look that measure when the run has ended.
    pub(crate) fn look_at_end(&mut self) {
        let mut gauge = Gauge::default();
        let world = seen!(self, self.core.last);
        for monitor in self.monitors.at_end.drain(..) {
            monitor(&world, &self.operations.history, &mut gauge);
        }
        self.core.add_measured(None, &mut gauge);
    }

    /// Lets the protocol judge what its clients asked and were told. Returns a sentence if
    /// something of it could not be decided.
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

    /// The violation, if there is one.
    #[must_use]
    pub fn violation(&self) -> Option<&Violation> {
        self.core.violation.as_ref()
    }

    /// How every property stands.
    #[must_use]
    pub fn standings(&self) -> Vec<Standing> {
        self.core.standings()
    }

    /// Lets monitors of what the calm must bring look at every node at rest, whatever happens to
    /// it: what holds already may never change again.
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

    /// Judges the properties that are judged when a run has ended; the first one broken counts.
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

    /// Judges, at the end of a run, the properties that the calm had to bring.
    pub(crate) fn judge_eventually(&mut self) {
        let calm = self.core.plan.scenario.calm;
        if calm == Span::ZERO || self.core.violation.is_some() {
            return;
        }
        self.look_for_eventually();
        let Some(place) = self.core.fail_overdue() else { return };
        let Property { fact, hindrance, .. } = &self.monitors.properties[place];
        let world = seen!(self, self.core.last);
        // Monitors see nodes at rest alone: one that never was explains more than those do.
        let held_up = self.core.held_up(self.core.storm_end());
        let (why, witnesses) = match held_up {
            Some(HeldUp { nodes, events }) => (Some(nodes), events),
            None => (hindrance.as_ref().map(|hindrance| hindrance(&world)), Vec::new()),
        };
        let why = why.map(|why| format!(": {why}"));
        let sentence =
            format!("it held at no moment of the {calm} calm{}", why.unwrap_or_default());
        let breach = Breach::new("never", sentence).witnessed(witnesses);
        self.core.violated(fact.name, breach, self.core.last);
    }
}
