//! A service, which stores accounts and executes and compensates saga steps.
//!
//! Invariant: a step takes effect at most once, and its compensation at most once and only after
//! the step. The effect and its deduplication record are a single log write.

use super::Member;
use super::config::{Bug, Config};
use super::message::{Deed, Message, Step};
use squall::engine::disk::Replay;
use squall::models::Balance;
use squall::prelude::*;
use squall_shared::accounts::Ledger;
use std::collections::BTreeMap;

type Cx<'a> = Context<'a, Member>;

/// Name of the service's log file.
const LOG: &str = "log";

/// The action that a service took on a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum StepAction {
    /// The step was executed.
    Done,
    /// The step was refused.
    Refused,
    /// The step was executed and then compensated.
    Undone,
    /// The compensation arrived before the step, so the step will never be executed.
    Barred,
}

/// A log record: the step, the action taken, and the account's previous balance.
type Record = (Deed, StepAction, Balance);

/// A node that stores accounts and executes saga steps on them.
#[derive(Debug)]
pub struct Service {
    config: Config,
    state: ServiceState,
    /// The latest step whose compensation arrived before the step. Used only by monitors.
    pub(super) last_early_compensation: Option<(u64, Step)>,
}

/// The service state that is rebuilt by replaying the log.
#[derive(Clone, Debug, PartialEq)]
struct ServiceState {
    ledger: Ledger,
    /// The latest action on each step, and the account's balance before that action.
    steps: BTreeMap<(u64, Step), (StepAction, Balance)>,
    /// All actions that the service has taken, in order.
    actions: Vec<(Deed, StepAction)>,
}

impl Service {
    pub(super) fn new(config: &Config, boot: &Boot) -> Service {
        let state =
            ServiceState { ledger: Ledger::new(boot), steps: BTreeMap::new(), actions: Vec::new() };
        Service { config: config.clone(), state, last_early_compensation: None }
    }

    /// Returns all actions that the service has taken, in order.
    pub(super) fn actions(&self) -> &[(Deed, StepAction)] {
        &self.state.actions
    }

    pub(super) fn ledger(&self) -> &Ledger {
        &self.state.ledger
    }

    /// Returns the sum of the service's account balances.
    pub(super) fn total_balance(&self) -> u64 {
        self.state.ledger.total()
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.state = cx.disk().log(LOG).replay(self.state.clone());
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Do(request) => self.execute_step(cx, from, request),
            Message::Undo(request) => self.compensate_step(cx, from, request),
            Message::Look(audit) => {
                cx.send(from, Message::Seen(audit, self.state.ledger.balances()))
            }
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Done(..)
            | Message::Undone(_)
            | Message::Seen(..) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("accounts", self.state.ledger.format_balances());
        view.field("acts", self.state.actions.len());
        match self.state.actions.last() {
            Some((Deed { saga, step, .. }, action)) => {
                view.field("last", format_args!("{step:?} {saga} {action:?}"));
            }
            None => view.field("last", "none"),
        }
    }

    fn execute_step(&mut self, cx: &mut Cx<'_>, from: NodeId, request: Deed) {
        let skip_deduplication = self.config.bug == Bug::NoIdempotencyKey;
        match self.state.steps.get(&(request.saga, request.step)) {
            Some((StepAction::Undone | StepAction::Barred, _)) => return cx.mark("step-barred"),
            Some((action, before)) if !skip_deduplication => {
                cx.mark("repeated");
                return cx.send(from, Message::Done(request, *action == StepAction::Done, *before));
            }
            Some(_) | None => {}
        }
        let before = self.state.ledger.get(request.account);
        let possible = match request.step {
            Step::Withdraw => before.amount >= request.amount,
            Step::Deposit => before.amount + request.amount <= self.config.balance_max,
        };
        self.log_and_apply(
            cx,
            request,
            if possible { StepAction::Done } else { StepAction::Refused },
            before,
        );
        cx.send(from, Message::Done(request, possible, before));
    }

    /// Compensates a step that was executed, or blocks a step that was not, since its request may
    /// still arrive. An executed deposit is never reversed, because the money may have been spent;
    /// the saga completes instead.
    fn compensate_step(&mut self, cx: &mut Cx<'_>, from: NodeId, request: Deed) {
        let action = match self.state.steps.get(&(request.saga, request.step)) {
            Some((StepAction::Done, before)) if request.step == Step::Deposit => {
                return cx.send(from, Message::Done(request, true, *before));
            }
            Some((StepAction::Done, _)) => Some(StepAction::Undone),
            Some((StepAction::Refused | StepAction::Undone | StepAction::Barred, _)) => None,
            None => {
                cx.mark("compensation-first");
                self.last_early_compensation = Some((request.saga, request.step));
                (self.config.bug != Bug::CompensationBeforeAction).then_some(StepAction::Barred)
            }
        };
        if let Some(action) = action {
            self.log_and_apply(cx, request, action, self.state.ledger.get(request.account));
        }
        cx.send(from, Message::Undone(request));
    }

    /// Appends the action to the log, syncs the log and applies the action.
    fn log_and_apply(
        &mut self,
        cx: &mut Cx<'_>,
        request: Deed,
        action: StepAction,
        before: Balance,
    ) {
        let record = (request, action, before);
        cx.disk().log(LOG).append(&record);
        cx.disk().sync();
        self.state.apply(record);
    }
}

impl Replay for ServiceState {
    type Record = Record;

    fn apply(&mut self, (request, action, before): Record) {
        let current = self.ledger.get(request.account).amount;
        let amount = match (action, request.step) {
            (StepAction::Done, Step::Deposit) | (StepAction::Undone, Step::Withdraw) => {
                current + request.amount
            }
            (StepAction::Done, Step::Withdraw) | (StepAction::Undone, Step::Deposit) => {
                current.checked_sub(request.amount).expect("what is taken was there")
            }
            (StepAction::Refused | StepAction::Barred, _) => current,
        };
        if amount != current {
            self.ledger.set(request.account, Balance { amount, by: Some(request.saga) });
        }
        self.steps.insert((request.saga, request.step), (action, before));
        self.actions.push((request, action));
    }
}
