//! Cluster-wide properties of Percolator.

use super::store::{RowAction, RowStep};
use super::{Member, Percolator, Timestamp};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small_by_key};
use squall_shared::outcomes::Outcomes;

pub(super) fn properties() -> Properties<Percolator> {
    let mut outcomes = Outcomes::<Timestamp>::default();
    let mut timeline = RowTimeline::default();
    Properties::none().always(
        "atomicity",
        "A transaction that has committed at one key is not rolled back at any key (Percolator \
         §2.2).",
        move |world, moment| {
            timeline.observe(world, moment);
            let verdict = outcomes.watch(world, moment, |outcomes, id, node| match node {
                Member::Store(store) => {
                    outcomes.check_node(world, id, store.transaction_outcomes().iter().copied())
                }
                Member::Oracle(_) | Member::Worker(_) => Ok(()),
            });
            verdict.map_err(|failure| {
                let conflict = outcomes.conflict();
                match conflict.and_then(|(start, _)| timeline.explain(world, start)) {
                    Some((message, witnesses)) => {
                        PropertyFailure::new(failure.reason, message).with_witnesses(witnesses)
                    }
                    None => failure,
                }
            })
        },
    )
}

/// The changes to all rows, in the order in which they happened.
#[derive(Default)]
struct RowTimeline {
    steps: Vec<ObservedStep>,
    latest: VecMap<NodeId, RowStep>,
}

struct ObservedStep {
    row: RowStep,
    store: NodeId,
    event: EventId,
    time: Time,
}

impl RowTimeline {
    fn observe(&mut self, world: &dyn World<Percolator>, moment: Moment) {
        if let Some((store, Member::Store(state))) = moment.node_at_rest(world)
            && let Some(row) = state.last_step
            && self.latest.insert(store, row) != Some(row)
        {
            self.steps.push(ObservedStep { row, store, event: world.event(), time: world.time() });
        }
    }

    /// Describes the primary lock, the first rollback and the first commit of a transaction.
    /// Returns `None` if a crash has hidden the rollback or the commit from the monitor.
    fn explain(
        &self,
        world: &dyn World<Percolator>,
        start: Timestamp,
    ) -> Option<(String, Vec<EventId>)> {
        let find = |is_wanted: fn(RowAction) -> bool| {
            self.steps.iter().find(|step| step.row.start == start && is_wanted(step.row.action))
        };
        let lock = find(|action| action == RowAction::Locked { is_primary: true });
        let rollback = find(|action| action == RowAction::RolledBack)?;
        let commit = find(|action| matches!(action, RowAction::Committed(_)))?;
        let mut steps: Vec<&ObservedStep> = lock.into_iter().chain([rollback, commit]).collect();
        sort_small_by_key(&mut steps, |step| step.event);
        let began = steps[0].time;
        let clauses = steps.iter().map(|&&ObservedStep { row, store, event, time }| {
            let (name, key) = (world.name(store), row.key);
            let verb = match row.action {
                RowAction::Locked { .. } => "locked its primary key",
                RowAction::Committed(_) => "committed it at key",
                RowAction::RolledBack => "rolled it back at key",
            };
            let delay = if time > began {
                format!(" ({} later)", time.since(began))
            } else {
                String::new()
            };
            format!("{name} {verb} {key} at {event}{delay}")
        });
        let clauses = clauses.collect::<Vec<_>>().join(", ");
        let message = format!("Transaction {start} has two outcomes: {clauses}.");
        Some((message, steps.iter().map(|step| step.event).collect()))
    }
}
