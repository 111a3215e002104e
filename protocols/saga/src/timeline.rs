//! Records when sagas begin and turn back, so that a violation can cite those events.

use super::Member;
use super::message::Step;
use super::monitors::Cluster;
use squall::prelude::*;
use squall_shared::balance_timeline::BalanceTimeline;
use std::collections::BTreeMap;

/// The events in the life of each saga, each with the node at which it happened.
#[derive(Default)]
pub(super) struct SagaTimeline {
    balances: BalanceTimeline,
    begun: BTreeMap<u64, (NodeId, EventId)>,
    pub(super) rollbacks: BTreeMap<u64, (NodeId, EventId)>,
    /// The compensations that arrived before their step.
    pub(super) early_compensations: BTreeMap<(u64, Step), (NodeId, EventId)>,
}

impl SagaTimeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.balances.observe(world, moment, |node| match node {
            Member::Service(service) => Some(service.ledger()),
            Member::Orchestrator(_) => None,
        });
        let Some((id, node)) = moment.node_at_rest(world) else { return };
        let here = (id, world.event());
        match node {
            Member::Orchestrator(orchestrator) => {
                if let Some(saga) = orchestrator.last_begun {
                    self.begun.entry(saga).or_insert(here);
                }
                if let Some(saga) = orchestrator.last_rollback {
                    self.rollbacks.entry(saga).or_insert(here);
                }
            }
            Member::Service(service) => {
                if let Some(step) = service.last_early_compensation {
                    self.early_compensations.entry(step).or_insert(here);
                }
            }
        }
    }

    /// Explains why the balances never added up while no saga was in progress.
    pub(super) fn explain_imbalance(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        let pending = at_rest(world).filter_map(|(_, node)| match node {
            Member::Orchestrator(orchestrator) => Some(orchestrator.active_sagas()),
            Member::Service(_) => None,
        });
        let oldest = pending.flatten().min_by_key(|saga| self.begun.get(saga).map(|it| it.1));
        self.balances.explain(world, oldest, |saga| self.describe_saga(world, saga))
    }

    fn describe_saga(&self, world: Cluster<'_>, saga: u64) -> (String, Vec<EventId>) {
        let Some(&(id, begun)) = self.begun.get(&saga) else {
            return ("its orchestrator crashed while it began the saga".to_string(), Vec::new());
        };
        let (mut text, mut witnesses) =
            (format!("{} began the saga at {begun}", world.name(id)), vec![begun]);
        if let Some(Member::Orchestrator(orchestrator)) = world.node(id) {
            if let Some(phase) = orchestrator.phase_of(saga) {
                return (format!("{text} and is still {phase}"), witnesses);
            }
            if orchestrator.outcomes().iter().any(|(ended, _)| *ended == saga) {
                return (format!("{text} and has ended it"), witnesses);
            }
        }
        if let Some(crash) = self.balances.crash_after(id, begun) {
            text += &format!(", crashed at {crash}");
            witnesses.push(crash);
        }
        (format!("{text} and has not resumed it"), witnesses)
    }
}
