//! Monitors, which check cluster-wide properties while a run is in progress.
//!
//! A monitor sees only nodes that are at rest, meaning that all effects of their last handler have
//! been applied. Its access is read-only. It may keep its own state, but it cannot generate random
//! numbers or affect the run.
//!
//! If a node crashes before it is at rest, no monitor sees its new state. Disks are always visible.
//! Only fault triggers see a node between its handler and that handler's effects.

use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::{misuse::blame_protocol, units::Span};
use crate::config::scenario::protocol_info::PropertyInfo;
use crate::env::disk::Disk;
use squall_check::{History, Model};
use std::fmt::Display;

pub use super::witness_log::WitnessLog;
pub use crate::config::scenario::protocol_info::PropertyKind;

#[doc(hidden)]
pub use crate::compat::monitor::*;

/// The event that caused a monitor to be called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The node is now at rest: all effects of its last handler have been applied.
    Rest(NodeId),
    /// The node reached a mark, possibly in the middle of a handler.
    Mark(NodeId, &'static str),
    /// The node crashed and lost its in-memory state.
    Down(NodeId),
}

impl Moment {
    /// Returns the id and state of the node for [`Moment::Rest`], and `None` for any other event.
    /// Most monitors need only this.
    #[must_use]
    pub fn node_at_rest<P: Protocol>(self, world: &dyn World<P>) -> Option<(NodeId, &P::Node)> {
        match self {
            Moment::Rest(id) => world.node(id).map(|node| (id, node)),
            Moment::Mark(..) | Moment::Down(_) => None,
        }
    }
}

/// A violation of an `always` property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyFailure {
    /// A short code for the kind of violation, without node names or numbers.
    pub reason: &'static str,
    /// A one-sentence description of the violation, including node names and numbers.
    pub sentence: String,
    /// Earlier events that the description refers to.
    pub witnesses: Vec<EventId>,
}

impl PropertyFailure {
    /// Creates a failure from a reason code and a message.
    #[must_use]
    pub fn new(reason: &'static str, message: impl Display) -> PropertyFailure {
        PropertyFailure { reason, sentence: message.to_string(), witnesses: Vec::new() }
    }

    /// Attaches the earlier events that the message refers to. Failure excerpts and the replay link
    /// to these events. In an end-of-run check, list the event that did the damage last: the
    /// replay and the report open there.
    #[must_use]
    pub fn with_witnesses(self, witnesses: impl IntoIterator<Item = EventId>) -> PropertyFailure {
        PropertyFailure { witnesses: witnesses.into_iter().collect(), ..self }
    }
}

/// A monitor's read-only view of the cluster.
pub trait World<P: Protocol> {
    /// Returns the true simulated time.
    fn time(&self) -> Time;
    /// Returns the event that caused the monitor to be called.
    fn event(&self) -> EventId;
    /// Returns the configuration of the run.
    fn config(&self) -> &P::Config;
    /// Returns the number of nodes.
    fn size(&self) -> u32;
    /// Returns the name of a node.
    fn name(&self, node: NodeId) -> String;
    /// Returns a node's in-memory state if the node is up and at rest.
    fn node(&self, node: NodeId) -> Option<&P::Node>;
    /// Returns true if the node is up, whether at rest or busy.
    fn is_up(&self, node: NodeId) -> bool;
    /// Returns true if the node has booted at least once. If it has booted but is not up, it has
    /// crashed or stopped.
    fn has_booted(&self, node: NodeId) -> bool {
        self.is_up(node)
    }
    /// Returns the current state of a node's disk.
    fn disk(&self, node: NodeId) -> &Disk;
}

/// Returns every node that is up and at rest, in id order.
pub fn at_rest<P: Protocol>(world: &dyn World<P>) -> impl Iterator<Item = (NodeId, &P::Node)> {
    let ids = (0..world.size()).map(NodeId::node);
    ids.filter_map(move |id| world.node(id).map(|node| (id, node)))
}

type AlwaysFn<P> = dyn FnMut(&dyn World<P>, Moment) -> Result<(), PropertyFailure>;
type PredicateFn<P> = dyn FnMut(&dyn World<P>, Moment) -> bool;
type FinalCheckFn<P> = dyn Fn(&dyn World<P>, &HistoryOf<P>) -> Result<(), PropertyFailure>;
type ExplainFn<P> = dyn Fn(&dyn World<P>) -> (String, Vec<EventId>);

pub(crate) enum PropertyMonitor<P: Protocol> {
    Always(Box<AlwaysFn<P>>),
    AtEnd(Box<FinalCheckFn<P>>),
    Sometimes(Box<PredicateFn<P>>),
    Eventually(Box<PredicateFn<P>>),
    /// A history check, which becomes `None` once it has run.
    History(Option<Box<HistoryCheckFn<P>>>),
}

/// A named property and the monitor that checks it.
pub(crate) struct Property<P: Protocol> {
    pub(crate) info: PropertyInfo,
    pub(crate) monitor: PropertyMonitor<P>,
    /// Explains why an `eventually` property never held.
    pub(crate) explain: Option<Box<ExplainFn<P>>>,
    pub(crate) is_deadline: bool,
    pub(crate) must_stay_true: bool,
    /// If set, the property is checked only if the cluster has nodes of this kind.
    pub(crate) required_kind: Option<&'static str>,
}

impl<P: Protocol> PropertyMonitor<P> {
    fn kind(&self) -> PropertyKind {
        match self {
            PropertyMonitor::Always(_)
            | PropertyMonitor::AtEnd(_)
            | PropertyMonitor::History(_) => PropertyKind::Always,
            PropertyMonitor::Sometimes(_) => PropertyKind::Sometimes,
            PropertyMonitor::Eventually(_) => PropertyKind::Eventually,
        }
    }
}

/// Collects the counts and samples that a monitor adds to the protocol's declared metrics.
#[derive(Debug, Default)]
pub struct Gauge {
    pub(crate) updates: Vec<(&'static str, MeasureUpdate)>,
}

/// A counter increment or a sample to add to a metric.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MeasureUpdate {
    Count(u64),
    Sample(u64),
}

impl Gauge {
    /// Increments a counter metric.
    pub fn count(&mut self, measure: &'static str, by: u64) {
        self.updates.push((measure, MeasureUpdate::Count(by)));
    }

    /// Adds a sample to a metric. Durations are in nanoseconds; other values have no unit.
    pub fn sample(&mut self, measure: &'static str, value: u64) {
        self.updates.push((measure, MeasureUpdate::Sample(value)));
    }
}

/// The history of client operations for protocol `P`.
pub type HistoryOf<P> = History<
    <<P as Protocol>::Model as Model>::Operation,
    <<P as Protocol>::Model as Model>::Answer,
>;

/// The client requests and responses of a finished run, passed to [`Properties::check_history`].
pub struct RunHistory<'a, P: Protocol> {
    /// The configuration of the run.
    pub config: &'a P::Config,
    /// The client history, in which positions are event numbers.
    pub history: &'a HistoryOf<P>,
    /// The invocation and completion time of each operation in the history.
    pub times: &'a [[Time; 2]],
}

impl<P: Protocol> std::fmt::Debug for RunHistory<'_, P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunHistory").field("history", self.history).finish_non_exhaustive()
    }
}

/// The result of a protocol's check of a [`RunHistory`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryVerdict {
    /// The property holds.
    Holds,
    /// The check could not decide. The reason is a complete sentence without the final full stop.
    Undecided(String),
    /// The property is violated. The last witness is the event that reveals the violation.
    Broken(PropertyFailure),
}

type HistoryCheckFn<P> = dyn FnOnce(&RunHistory<'_, P>, &mut Gauge) -> HistoryVerdict;
pub(crate) type AssumptionFn<P> = dyn FnMut(&dyn World<P>, Moment);
pub(crate) type MeasureFn<P> = dyn FnMut(&dyn World<P>, Moment, &mut Gauge);
pub(crate) type FinalMeasureFn<P> = dyn FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge);

/// Returns true if a node's state has changed since its previous handler finished. The state is
/// `None` if the node has crashed.
pub(crate) type ChangeFilterFn<P> = dyn FnMut(NodeId, Option<&<P as Protocol>::Node>) -> bool;

/// A protocol's cluster-wide properties, and its monitors that record metrics.
pub struct Properties<P: Protocol> {
    pub(crate) change_filter: Option<Box<ChangeFilterFn<P>>>,
    pub(crate) assumptions: Vec<Box<AssumptionFn<P>>>,
    pub(crate) list: Vec<Property<P>>,
    pub(crate) measuring: Vec<Box<MeasureFn<P>>>,
    pub(crate) at_end: Vec<Box<FinalMeasureFn<P>>>,
}

impl<P: Protocol> std::fmt::Debug for Properties<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.list.iter().map(|property| property.info.name)).finish()
    }
}

impl<P: Protocol> Properties<P> {
    /// Creates an empty set of properties. In a protocol, write `Properties::<Self>::none()` with
    /// the explicit type. The compiler needs it to resolve node fields in monitor closures, and
    /// otherwise reports E0282.
    #[must_use]
    pub fn none() -> Properties<P> {
        Properties {
            change_filter: None,
            assumptions: Vec::new(),
            list: Vec::new(),
            measuring: Vec::new(),
            at_end: Vec::new(),
        }
    }

    /// Speeds up runs by skipping monitor calls for unchanged nodes. `key` must return all of the
    /// node state that the `always` and `sometimes` monitors read. After a node finishes a handler,
    /// these monitors run only if the handler changed the node's key.
    ///
    /// Do not use this if a monitor also reads the time, a disk or other nodes on [`Moment::Rest`].
    /// The key does not cover those, so the monitor would miss their changes.
    #[must_use]
    pub fn skip_unchanged<G: PartialEq + 'static>(
        mut self,
        key: impl Fn(&P::Node) -> G + 'static,
    ) -> Properties<P> {
        let mut last: Vec<Option<G>> = Vec::new();
        self.change_filter = Some(Box::new(move |id, node| {
            if last.len() <= id.index() {
                last.resize_with(id.index() + 1, || None);
            }
            let now = node.map(&key);
            let changed = now.is_none() || last[id.index()] != now;
            if changed {
                last[id.index()] = now;
            }
            changed
        }));
        self
    }

    /// Adds a property that must hold at all times. `about` describes it in one sentence.
    #[must_use]
    pub fn always(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> Result<(), PropertyFailure> + 'static,
    ) -> Properties<P> {
        self.add_property(name, about, PropertyMonitor::Always(Box::new(monitor)))
    }

    /// Adds a property of the client history, checked after a run ends without a violation. Use
    /// this for guarantees that no built-in consistency model covers. Values that the check records
    /// in its [`Gauge`] are added to the metrics.
    #[must_use]
    pub fn check_history(
        self,
        name: &'static str,
        about: &'static str,
        check: impl FnOnce(&RunHistory<'_, P>, &mut Gauge) -> HistoryVerdict + 'static,
    ) -> Properties<P> {
        self.add_property(name, about, PropertyMonitor::History(Some(Box::new(check))))
    }

    /// Adds a property that is checked once, at the end of the run. The check sees the client
    /// history, the nodes that are at rest, and every disk.
    #[must_use]
    pub fn always_at_end(
        self,
        name: &'static str,
        about: &'static str,
        check: impl Fn(&dyn World<P>, &HistoryOf<P>) -> Result<(), PropertyFailure> + 'static,
    ) -> Properties<P> {
        self.add_property(name, about, PropertyMonitor::AtEnd(Box::new(check)))
    }

    /// Adds a condition that at least one run should reach.
    #[must_use]
    pub fn sometimes(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        self.add_property(name, about, PropertyMonitor::Sometimes(Box::new(monitor)))
    }

    /// Adds a property that must hold at some point during the fault-free final phase.
    #[must_use]
    pub fn eventually(
        self,
        name: &'static str,
        about: &'static str,
        monitor: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        self.add_property(name, about, PropertyMonitor::Eventually(Box::new(monitor)))
    }

    /// Adds a property that must become true and stay true for the last quarter of the calm.
    /// Monitors cannot see a busy node, so a false result counts only when it has lasted until
    /// each running node was at rest once, or for a second.
    #[must_use]
    pub fn eventually_always(
        mut self,
        name: &'static str,
        about: &'static str,
        mut monitor: impl FnMut(&dyn World<P>, Moment) -> bool + 'static,
    ) -> Properties<P> {
        let (mut unseen, mut false_since) = (Vec::new(), Some(Time::ZERO));
        self = self.eventually(name, about, move |world, moment| {
            if monitor(world, moment) {
                false_since = None;
                return true;
            }
            let since = *false_since.get_or_insert_with(|| {
                unseen = (0..world.size()).map(NodeId::node).collect();
                world.time()
            });
            unseen.retain(|id| world.is_up(*id) && world.node(*id).is_none());
            !unseen.is_empty() && world.time() < since + Span::secs(1)
        });
        self.list.last_mut().expect("a property was just added").must_stay_true = true;
        self
    }

    /// Attaches an explanation to the most recently added `eventually` property. If the property
    /// never held, `explain` is called at the end of the run and returns the reason as a clause
    /// without a full stop.
    ///
    /// # Panics
    /// Panics if no property has been added.
    #[must_use]
    pub fn explain_failure(
        self,
        explain: impl Fn(&dyn World<P>) -> String + 'static,
    ) -> Properties<P> {
        self.explain_with_witnesses(move |world| (explain(world), Vec::new()))
    }

    /// Like [`explain_failure`](Properties::explain_failure), but `explain` also returns the events
    /// that the reason refers to. List the event that did the damage last.
    ///
    /// # Panics
    /// Panics if no property has been added.
    #[must_use]
    pub fn explain_with_witnesses(
        mut self,
        explain: impl Fn(&dyn World<P>) -> (String, Vec<EventId>) + 'static,
    ) -> Properties<P> {
        let last = self.list.last_mut();
        let last =
            blame_protocol(|| last.expect("a property must be added before its explanation"));
        last.explain = Some(Box::new(explain));
        self
    }

    /// Declares that the most recently added `always` property checks a deadline. Such a property
    /// fails at whichever event follows the deadline, so its failure opens at its last witness.
    ///
    /// # Panics
    /// Panics if no property has been added.
    #[must_use]
    pub fn checks_deadline(mut self) -> Properties<P> {
        let last = self.list.last_mut();
        blame_protocol(|| last.expect("a property must be added first")).is_deadline = true;
        self
    }

    /// Declares that the most recently added property is checked only in a cluster that has nodes
    /// of `kind`, which is one of [`Protocol::KINDS_OPTIONAL`].
    ///
    /// # Panics
    /// Panics if no property has been added.
    #[must_use]
    pub fn requires_kind(mut self, kind: &'static str) -> Properties<P> {
        let last = self.list.last_mut();
        blame_protocol(|| last.expect("a property must be added first")).required_kind = Some(kind);
        self
    }

    /// Adds a monitor that checks nothing, and is called for every [`Moment`]. Use it to record
    /// events in a [`WitnessLog`] for a later check.
    #[must_use]
    pub fn observe(
        self,
        mut monitor: impl FnMut(&dyn World<P>, Moment) + 'static,
    ) -> Properties<P> {
        self.measure(move |world, moment, _| monitor(world, moment))
    }

    /// Adds a monitor that records metrics instead of checking a property. The protocol must
    /// declare the metrics. The monitor is called for every [`Moment`] and may keep its own state,
    /// but cannot affect the run. Recorded values are attributed to the node that caused the call.
    #[must_use]
    pub fn measure(
        mut self,
        monitor: impl FnMut(&dyn World<P>, Moment, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.measuring.push(Box::new(monitor));
        self
    }

    /// Adds a monitor that records metrics once, at the end of the run. The monitor sees the nodes
    /// that are at rest, every disk, and the client history.
    #[must_use]
    pub fn measure_at_end(
        mut self,
        monitor: impl FnOnce(&dyn World<P>, &HistoryOf<P>, &mut Gauge) + 'static,
    ) -> Properties<P> {
        self.at_end.push(Box::new(monitor));
        self
    }

    fn add_property(
        mut self,
        name: &'static str,
        about: &'static str,
        monitor: PropertyMonitor<P>,
    ) -> Properties<P> {
        let info = PropertyInfo { name, form: monitor.kind(), about };
        self.list.push(Property {
            info,
            monitor,
            explain: None,
            is_deadline: false,
            must_stay_true: false,
            required_kind: None,
        });
        self
    }

    /// Returns the name, kind and description of each property, in the order they were added.
    pub fn descriptions(&self) -> impl Iterator<Item = (&'static str, PropertyKind, &'static str)> {
        self.list.iter().map(|Property { info, .. }| (info.name, info.form, info.about))
    }
}
