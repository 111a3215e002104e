//! Records the votes and outcomes of transactions, so that a violation can cite those events.

use super::Member;
use super::config::CommitMode;
use super::message::TxnId;
use super::monitors::Cluster;
use squall::prelude::*;
use squall_shared::balance_timeline::BalanceTimeline;

/// The steps of all managers, in the order in which they happened.
#[derive(Default)]
pub(super) struct TxnTimeline {
    balances: BalanceTimeline,
    steps: Vec<Step>,
    /// The latest vote and outcome of each manager, indexed by node.
    latest: Vec<LatestSteps>,
}

#[derive(Clone, Copy, Default)]
struct LatestSteps {
    vote: Option<TxnId>,
    outcome: Option<(TxnId, bool)>,
}

#[derive(Clone, Copy)]
struct Step {
    txn: TxnId,
    manager: NodeId,
    event: EventId,
    action: Action,
}

#[derive(Clone, Copy, PartialEq)]
enum Action {
    VotedYes,
    Committed,
    Aborted,
}

impl TxnTimeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.balances.observe(world, moment, |node| match node {
            Member::Manager(manager) => Some(manager.ledger()),
            Member::Coordinator(_) => None,
        });
        let Some((id, Member::Manager(manager))) = moment.node_at_rest(world) else { return };
        if self.latest.len() <= id.index() {
            self.latest.resize(id.index() + 1, LatestSteps::default());
        }
        let (vote, outcome) = (manager.last_yes_vote, manager.outcome_history().last().copied());
        let before = std::mem::replace(&mut self.latest[id.index()], LatestSteps { vote, outcome });
        let mut record =
            |txn, action| self.steps.push(Step { txn, manager: id, event: world.event(), action });
        if vote != before.vote
            && let Some(txn) = vote
        {
            record(txn, Action::VotedYes);
        }
        if outcome != before.outcome
            && let Some((txn, committed)) = outcome
        {
            record(txn, if committed { Action::Committed } else { Action::Aborted });
        }
    }

    fn find_vote(&self, txn: TxnId, manager: NodeId) -> Option<EventId> {
        let is_vote = |step: &&Step| {
            (step.txn, step.manager, step.action) == (txn, manager, Action::VotedYes)
        };
        self.steps.iter().find(is_vote).map(|step| step.event)
    }

    /// Adds a manager's vote on `txn`, and what became of the coordinator since, to a failure.
    pub(super) fn add_vote(
        &self,
        world: Cluster<'_>,
        (txn, id): (TxnId, NodeId),
        failure: &mut PropertyFailure,
    ) {
        let Some(vote) = self.find_vote(txn, id) else { return };
        failure.sentence += &format!(" {} had voted yes at {vote}", world.name(id));
        if world.config().commit == CommitMode::ThreePhase
            && let Some(Member::Manager(manager)) = world.node(id)
            && !manager.has_accepted_proposal(txn)
        {
            failure.sentence += " and accepted no three-phase proposal";
        }
        failure.sentence += ".";
        failure.witnesses.push(vote);
        let Some(crash) = self.balances.crash_after(txn.coordinator, vote) else { return };
        let state = match world.node(txn.coordinator) {
            Some(Member::Coordinator(node)) if node.commits().contains(&(txn, true)) => {
                " and restarted with a record of the commit"
            }
            Some(_) => " and restarted with no record of a commit",
            None if world.is_up(txn.coordinator) => "",
            None => " and is down",
        };
        let name = world.name(txn.coordinator);
        failure.sentence += &format!(" {name} crashed at {crash}{state}.");
        failure.witnesses.push(crash);
    }

    /// Adds the first manager that learnt the outcome of `txn` to a failure.
    pub(super) fn add_outcome(
        &self,
        world: Cluster<'_>,
        txn: TxnId,
        failure: &mut PropertyFailure,
    ) {
        let step = self.steps.iter().find(|it| it.txn == txn && it.action != Action::VotedYes);
        let Some(&Step { manager, event, action, .. }) = step else { return };
        let verb = if action == Action::Committed { "committed" } else { "aborted" };
        let name = world.name(manager);
        failure.sentence += &format!(" {name} has known the outcome since it {verb} at {event}.");
        failure.witnesses.push(event);
    }

    /// Explains why the balances never added up while no transaction was partly committed.
    pub(super) fn explain_imbalance(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        self.balances.explain(world, None, |transfer| {
            let in_doubt = at_rest(world).find_map(|(id, node)| match node {
                Member::Manager(manager) => Some((manager.prepared_for(transfer)?, id)),
                Member::Coordinator(_) => None,
            });
            let Some((txn, id)) = in_doubt else {
                return ("no manager is waiting for its outcome".to_string(), Vec::new());
            };
            let vote = self.find_vote(txn, id);
            let since = vote.map(|vote| format!(" since its vote at {vote}")).unwrap_or_default();
            let text = format!("{} has been in doubt about {txn}{since}", world.name(id));
            (text, vote.into_iter().collect())
        })
    }
}
