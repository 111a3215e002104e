//! Monitors: properties over all nodes, watched while a run goes on.
//!
//! The invariant: a monitor sees nodes at rest and through `&`. It may keep memory of its own, but
//! it draws nothing and changes nothing of the run.

use crate::disk::Disk;
use crate::ids::{EventId, NodeId, Time};
use crate::misuse::blame_protocol;
use crate::protocol::Protocol;
use crate::scenario::facts::PropertyFact;
use squall_check::{History, Model};
use std::fmt::Display;

/// What has just happened that a monitor may look at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// This node has come to rest: its last handler's effects are all performed.
    Rest(NodeId),
    /// This node marked a named point, in the middle of a handler perhaps.
    Mark(NodeId, &'static str),
    /// This node has crashed; its memory is gone.
    Down(NodeId),
}

impl Moment {
    /// The node that has just come to rest; nothing at any other moment. Most monitors look at no
    /// more than that.
    #[must_use]
    pub fn rested<P: Protocol>(self, world: &dyn World<P>) -> Option<(NodeId, &P::Node)> {
        match self {
            Moment::Rest(id) => world.node(id).map(|node| (id, node)),
            Moment::Mark(..) | Moment::Down(_) => None,
        }
    }
}

/// How an `always` property was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// A short code for this way of breaking it, free of names and numbers.
    pub reason: &'static str,
    /// One sentence that says what is wrong, with names and numbers.
    pub sentence: String,
    /// Earlier events that the sentence speaks of.
    pub witnesses: Vec<EventId>,
}

impl Breach {
    /// A breach with its reason code and sentence.
    #[must_use]
    pub fn new(reason: &'static str, sentence: impl Display) -> Breach {
        Breach { reason, sentence: sentence.to_string(), witnesses: Vec::new() }
    }

    /// The same breach, with earlier events that the sentence speaks of: stories and the replay
    /// lead to them.
    #[must_use]
    pub fn witnessed(self, witnesses: impl IntoIterator<Item = EventId>) -> Breach {
        Breach { witnesses: witnesses.into_iter().collect(), ..self }
    }
}

/// The cluster as a monitor sees it.
pub trait World<P: Protocol> {
    /// True simulated time.
    fn time(&self) -> Time;
    /// The event that has brought this moment.
    fn event(&self) -> EventId;
    /// The configuration of the run.
    fn config(&self) -> &P::Config;
    /// How many nodes there are.
    fn size(&self) -> u32;
    /// What a node is called.
    fn name(&self, node: NodeId) -> String;
    /// A node's memory, if it is up and at rest.
    fn node(&self, node: NodeId) -> Option<&P::Node>;
    /// Whether a node is up, at rest or busy.
    fn is_up(&self, node: NodeId) -> bool;
    /// A node's disk as it is at this instant.
    fn disk(&self, node: NodeId) -> &Disk;
}

/// Every node that is up and at rest, in order.
pub fn at_rest<P: Protocol>(world: &dyn World<P>) -> impl Iterator<Item = (NodeId, &P::Node)> {
    let ids = (0..world.size()).map(NodeId::node);
    ids.filter_map(move |id| world.node(id).map(|node| (id, node)))
}

/// When a property must hold.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum Form {
    /// At every moment.
    Always,
    /// In some run: judged over the seeds of one command.
    Sometimes,
    /// At some moment of the calm.
    Eventually,
}

type Always<P> = dyn FnMut(&dyn World<P>, Moment) -> Result<(), Breach>;
type Reached<P> = dyn FnMut(&dyn World<P>, Moment) -> bool;
type Judging<P> = dyn Fn(&dyn World<P>, &HistoryOf<P>) -> Result<(), Breach>;
type Hindrance<P> = dyn Fn(&dyn World<P>) -> String;

pub(crate) enum Watcher<P: Protocol> {
    Always(Box<Always<P>>),
    AtEnd(Box<Judging<P>>),
    Sometimes(Box<Reached<P>>),
    Eventually(Box<Reached<P>>),
    /// Until it has judged.
    Judged(Option<Box<Referee<P>>>),
}

/// One property with its name and the code that watches for it.
pub(crate) struct Property<P: Protocol> {
    pub(crate) fact: PropertyFact,
    pub(crate) watcher: Watcher<P>,
    /// Says what kept it from holding.
    pub(crate) hindrance: Option<Box<Hindrance<P>>>,
}

impl<P: Protocol> Watcher<P> {
    fn form(&self) -> Form {
        match self {
            Watcher::Always(_) | Watcher::AtEnd(_) | Watcher::Judged(_) => Form::Always,
            Watcher::Sometimes(_) => Form::Sometimes,
            Watcher::Eventually(_) => Form::Eventually,
        }
    }
}

/// What a monitor counts and samples, for measures that the protocol declares.
#[derive(Debug, Default)]
pub struct Gauge {
    pub(crate) said: Vec<(&'static str, Added)>,
}

/// What is added to a measure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Added {
    Count(u64),
    Sample(u64),
}

impl Gauge {
    /// Adds to a measure that counts.
    pub fn count(&mut self, measure: &'static str, by: u64) {
        self.said.push((measure, Added::Count(by)));
    }

    /// Adds a sample to a measure: nanoseconds, or a plain number.
    pub fn sample(&mut self, measure: &'static str, value: u64) {
        self.said.push((measure, Added::Sample(value)));
    }
}

/// The history of the clients of a protocol.
pub type HistoryOf<P> = History<
    <<P as Protocol>::Model as Model>::Operation,
    <<P as Protocol>::Model as Model>::Answer,
>;

/// What clients asked and were told in a run that is over, for [`Properties::judged`].
pub struct Past<'a, P: Protocol> {
    /// The configuration of the run.
    pub config: &'a P::Config,
    /// The history; its positions are the numbers of events.
    pub history: &'a HistoryOf<P>,
    /// When each operation of the history was called, and when it ended.
    pub times: &'a [[Time; 2]],
}

impl<P: Protocol> std::fmt::Debug for Past<'_, P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Past").field("history", self.history).finish_non_exhaustive()
    }
}

/// What a protocol says of a [`Past`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opinion {
    /// All is as it should be.
    Holds,
    /// It cannot tell, for this reason: a whole sentence without its full stop.
    Undecided(String),
    /// Something is wrong. The last witness is the event that shows it.
    Broken(Breach),
}

type Referee<P> = dyn FnOnce(&Past<'_, P>, &mut Gauge) -> Opinion;
pub(crate) type Measuring<P> = dyn FnMut(&dyn World<P>, Moment, &mut Gauge);
pub(crate) type AtEnd<P> = dyn FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge);

/// Whether there is anything new in a node that has come to rest; without a node, it has crashed.
pub(crate) type News<P> = dyn FnMut(NodeId, Option<&<P as Protocol>::Node>) -> bool;

/// What a protocol promises over all its nodes, and what is measured by looking at them.
pub struct Properties<P: Protocol> {
    pub(crate) news: Option<Box<News<P>>>,
    pub(crate) list: Vec<Property<P>>,
    pub(crate) measuring: Vec<Box<Measuring<P>>>,
    pub(crate) at_end: Vec<Box<AtEnd<P>>>,
}

impl<P: Protocol> std::fmt::Debug for Properties<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.list.iter().map(|property| property.fact.name)).finish()
    }
}

impl<P: Protocol> Properties<P> {
    /// No properties. In a protocol write `Properties::<Self>::none()`: a monitor that is written
    /// in place looks into nodes, and the compiler has to know whose (else it says E0282).
    #[must_use]
    pub fn none() -> Properties<P> {
        Properties { news: None, list: Vec::new(), measuring: Vec::new(), at_end: Vec::new() }
    }

    /// Makes runs faster: `glance` sums up all that the monitors for `always` and `sometimes` look
    /// at in a node. They are asked about a node at rest only when that has changed since its last
    /// rest. Not for monitors that look at the time, at a disk or at several nodes when one comes
    /// to rest: they would miss what changes there.
    #[must_use]
    pub fn looking_at<G: PartialEq + 'static>(
        mut self,
        glance: impl Fn(&P::Node) -> G + 'static,
    ) -> Properties<P> {
        let mut last: Vec<Option<G>> = Vec::new();
        self.news = Some(Box::new(move |id, node| {
            if last.len() <= id.index() {
                last.resize_with(id.index() + 1, || None);
            }
            let now = node.map(&glance);
            let changed = now.is_none() || last[id.index()] != now;
            if changed {
                last[id.index()] = now;
            }
            changed
        }));
        self
    }

    /// Adds a property that holds at every moment. `about` says it in one sentence.
    #[must_use]
    pub fn always(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> Result<(), Breach> + 'static,
    ) -> Properties<P> {
        self.with(name, about, Watcher::Always(Box::new(monitor)))
    }

    /// Adds a property of what clients asked and were told, judged when a run has ended without a
    /// violation: for services whose promise is none of the consistencies. What it measures on the
    /// way is added to the measures.
    #[must_use]
    pub fn judged(
        self,
        name: &'static str,
        about: &'static str,
        judge: impl FnOnce(&Past<'_, P>, &mut Gauge) -> Opinion + 'static,
    ) -> Properties<P> {
        self.with(name, about, Watcher::Judged(Some(Box::new(judge))))
    }

    /// Adds a property that is judged once, when the run has ended: of what clients asked and were
    /// told, the nodes then at rest, and every disk.
    #[must_use]
    pub fn always_at_end(
        self,
        name: &'static str,
        about: &'static str,
        judge: impl Fn(&dyn World<P>, &HistoryOf<P>) -> Result<(), Breach> + 'static,
    ) -> Properties<P> {
        self.with(name, about, Watcher::AtEnd(Box::new(judge)))
    }

    /// Adds a point that some run should reach.
    #[must_use]
    pub fn sometimes(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        self.with(name, about, Watcher::Sometimes(Box::new(monitor)))
    }

    /// Adds a property that must hold at some moment of the calm.
    #[must_use]
    pub fn eventually(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        self.with(name, about, Watcher::Eventually(Box::new(monitor)))
    }

    /// Lets the `eventually` property that was added last say what kept it from holding: a clause
    /// without a full stop, asked for when the run has ended and it never held.
    ///
    /// # Panics
    /// If no property was added.
    #[must_use]
    pub fn hindered_by(
        mut self,
        hindrance: impl Fn(&dyn World<P>) -> String + 'static,
    ) -> Properties<P> {
        let last = self.list.last_mut();
        let last = blame_protocol(|| last.expect("it follows the property it speaks of"));
        last.hindrance = Some(Box::new(hindrance));
        self
    }

    /// Adds a monitor that promises nothing but measures: it may have memory of its own, looks at
    /// every moment and adds to measures that the protocol declares. What it adds counts for the
    /// node of the moment. It changes nothing of the run.
    #[must_use]
    pub fn measured(
        mut self,
        monitor: impl FnMut(&dyn World<P>, Moment, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.measuring.push(Box::new(monitor));
        self
    }

    /// Adds a monitor that measures once, when the run has ended: it sees the nodes then at
    /// rest, every disk, and what the clients asked and were told.
    #[must_use]
    pub fn measured_at_end(
        mut self,
        monitor: impl FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.at_end.push(Box::new(monitor));
        self
    }

    fn with(
        mut self,
        name: &'static str,
        about: &'static str,
        watcher: Watcher<P>,
    ) -> Properties<P> {
        let fact = PropertyFact { name, form: watcher.form(), about };
        self.list.push(Property { fact, watcher, hindrance: None });
        self
    }

    /// Name, form and sentence of each property, in order.
    pub fn facts(&self) -> impl Iterator<Item = (&'static str, Form, &'static str)> {
        self.list.iter().map(|Property { fact, .. }| (fact.name, fact.form, fact.about))
    }
}
