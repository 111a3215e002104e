//! Detects lost writes: those with an older timestamp than a write that was acknowledged before
//! they began.
//!
//! A write begins when it gets its timestamp. If the client assigns it, a request that was delayed
//! looks like one from a slow clock, and only the history at the end of the run tells them apart.

use super::config::Timestamps;
use super::table::Cell;
use super::{Cassandra, LOST};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

type Cluster<'a> = &'a dyn World<Cassandra>;

const NAME: &str = "writes-take-effect";
const ABOUT: &str = "An acknowledged write is newer than every write acknowledged before it began.";

/// Returns the property `writes-take-effect` and the measure `lost-writes`.
pub(super) fn properties(timestamps: Timestamps) -> Properties<Cassandra> {
    match timestamps {
        Timestamps::Coordinator => check_at_once(),
        Timestamps::Client => check_at_end(),
    }
}

fn check_at_once() -> Properties<Cassandra> {
    let (mut checked, mut measured) = (LateWriteMonitor::default(), LateWriteMonitor::default());
    Properties::none()
        .always(NAME, ABOUT, move |world, moment| match checked.observe(world, moment).first() {
            Some(lost) => Err(lost.describe(world)),
            None => Ok(()),
        })
        .measure(move |world, moment, gauge| {
            gauge.count(LOST, measured.observe(world, moment).len() as u64);
        })
}

fn check_at_end() -> Properties<Cassandra> {
    let mut monitor = LateWriteMonitor::default();
    let late: Rc<RefCell<Vec<LateWrite>>> = Rc::default();
    let (checked, measured) = (Rc::clone(&late), Rc::clone(&late));
    Properties::none()
        .observe(move |world, moment| late.borrow_mut().extend(monitor.observe(world, moment)))
        .always_at_end(NAME, ABOUT, move |world, history| {
            match select_lost(&checked.borrow(), history).first() {
                Some(lost) => Err(lost.describe(world)),
                None => Ok(()),
            }
        })
        .measure_at_end(move |_, history, gauge| {
            gauge.count(LOST, select_lost(&measured.borrow(), history).len() as u64);
        })
}

/// Returns the late writes that their clients invoked after the winner was acknowledged.
fn select_lost(late: &[LateWrite], history: &HistoryOf<Cassandra>) -> Vec<LateWrite> {
    let mut invocations: BTreeMap<Process, Vec<EventId>> = BTreeMap::new();
    for operation in &history.operations {
        invocations.entry(operation.process).or_default().push(EventId(operation.invoked));
    }
    let mut lost = Vec::new();
    for write in late {
        let (process, number) = write.request;
        let began = invocations[&process][number as usize - 1];
        if write.winner.event < began {
            lost.push(LateWrite { began, ..*write });
        }
    }
    lost
}

#[derive(Clone, Copy)]
struct Acknowledgement {
    cell: Cell,
    event: EventId,
}

/// A write that reached its coordinator after a write with a later timestamp was acknowledged.
#[derive(Clone, Copy)]
struct LateWrite {
    key: Key,
    cell: Cell,
    /// The process and number of the client's request.
    request: (Process, u64),
    coordinator: NodeId,
    began: EventId,
    /// The first acknowledged write that is newer.
    winner: Acknowledgement,
    /// The write's latest event, which in the end is its acknowledgement.
    last_event: EventId,
}

impl LateWrite {
    fn describe(&self, world: Cluster<'_>) -> PropertyFailure {
        let LateWrite { key, cell, began, last_event, .. } = *self;
        let Acknowledgement { cell: winner, event } = self.winner;
        let name = world.name(self.coordinator);
        let clock = match world.config().timestamps {
            Timestamps::Coordinator => format!("the clock of {name}"),
            Timestamps::Client => "the client's clock".to_string(),
        };
        let behind = Span::micros(winner.stamp.0 - cell.stamp.0);
        let message = format!(
            "{key}={winner} was acknowledged at {event}. The write {key}={cell} began later, at \
             {began}, but its timestamp, from {clock}, is {behind} older. {name} acknowledged it \
             at {last_event}, although it loses to the first."
        );
        let failure = PropertyFailure::new("written-into-the-past", message);
        failure.with_witnesses(VecSet::from([event, began, last_event]))
    }
}

#[derive(Default)]
struct LateWriteMonitor {
    /// For each row, the acknowledged writes that were newer than all before them.
    winners: VecMap<Key, Vec<Acknowledgement>>,
    /// The late writes that are not acknowledged yet.
    pending: BTreeMap<(Key, Cell), LateWrite>,
}

impl LateWriteMonitor {
    /// Returns the late writes that were just acknowledged.
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Vec<LateWrite> {
        let Some((coordinator, server)) = moment.node_at_rest(world) else { return Vec::new() };
        let event = world.event();
        for &(key, cell) in &server.observed.started_writes {
            let winners = self.winners.entry(key).or_default();
            let newer = winners.get(winners.partition_point(|winner| winner.cell <= cell));
            if let (Some(&winner), Some(request)) = (newer, server.observed.request) {
                let (began, last_event) = (event, event);
                let write =
                    LateWrite { key, cell, request, coordinator, began, winner, last_event };
                self.pending.insert((key, cell), write);
            }
        }
        let mut late = Vec::new();
        for &(key, cell) in &server.observed.acknowledged_writes {
            if let Some(write) = self.pending.remove(&(key, cell)) {
                late.push(LateWrite { last_event: event, ..write });
            }
            let winners = self.winners.entry(key).or_default();
            if winners.last().is_none_or(|newest| cell > newest.cell) {
                winners.push(Acknowledgement { cell, event });
            }
        }
        late
    }
}
