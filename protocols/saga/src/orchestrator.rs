//! An orchestrator, which runs the steps of each saga and compensates them if the saga cannot
//! complete.
//!
//! Invariant: every saga that has started is logged on disk and is driven until it ends.

use super::config::{Bug, Config};
use super::message::{Deed, Message, Step};
use super::{Member, Timer};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, Balance};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::accounts::{Accounts, AuditId, Audits, Transfer, account_owner};
use squall_shared::requests::{RequestStatus, Requests};

type Cx<'a> = Context<'a, Member>;

/// Name of the orchestrator's log file.
const LOG: &str = "sagas";

/// A record in the orchestrator's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// The saga for this transfer has started.
    Begun(Transfer),
    /// The saga with this id has started to roll back.
    TurnedBack(u64),
    /// The saga with this id has completed (`true`) or has been rolled back (`false`).
    Ended(u64, bool),
}

/// The orchestrator state that is recovered by replaying the log.
#[derive(Clone, Default, PartialEq)]
struct RecoveredState {
    /// Unfinished sagas, each with a flag that is true if the saga is rolling back.
    open: VecMap<u64, (Transfer, bool)>,
    ended: Vec<(u64, bool)>,
}

impl Replay for RecoveredState {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Begun(transfer) => {
                self.open.insert(transfer.number, (transfer, false));
            }
            Record::TurnedBack(saga) => {
                if let Some((_, is_rolling_back)) = self.open.get_mut(&saga) {
                    *is_rolling_back = true;
                }
            }
            Record::Ended(saga, complete) => {
                self.open.remove(&saga);
                self.ended.push((saga, complete));
            }
        }
    }
}

/// The phase of a saga that is in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Waiting for the result of the withdrawal.
    Withdrawing,
    /// Waiting for the result of the deposit.
    Depositing,
    /// Waiting for the service to confirm that the deposit will never be executed.
    BarringDeposit,
    /// Waiting for the withdrawal to be compensated.
    Refunding,
}

impl Phase {
    fn description(self) -> &'static str {
        match self {
            Phase::Withdrawing => "withdrawing",
            Phase::Depositing => "depositing",
            Phase::BarringDeposit => "cancelling the deposit",
            Phase::Refunding => "refunding",
        }
    }
}

#[derive(Debug)]
struct ActiveSaga {
    /// The client and its request, or `None` if the saga was recovered after a restart.
    client: Option<(NodeId, Request<Accounts>)>,
    withdrawal: Deed,
    deposit: Deed,
    phase: Phase,
    /// Balance of the source account before the withdrawal.
    source_balance: Balance,
    started_at: LocalTime,
    /// Time at which the current step was first requested.
    step_started_at: LocalTime,
}

/// A node that drives sagas to completion or rolls them back.
#[derive(Debug)]
pub struct Orchestrator {
    config: Config,
    requests: Requests<AuditedBankAnswer>,
    active: VecMap<u64, ActiveSaga>,
    audits: Audits,
    /// Finished sagas in order, each with `true` if it completed and `false` if it was rolled back.
    outcomes: Vec<(u64, bool)>,
    /// The saga that was started last. Used only by monitors.
    pub(super) last_begun: Option<u64>,
    /// The saga whose rollback was started last. Used only by monitors.
    pub(super) last_rollback: Option<u64>,
}

impl Orchestrator {
    pub(super) fn new(config: &Config, boot: &Boot) -> Orchestrator {
        Orchestrator {
            config: config.clone(),
            requests: Requests::new(boot),
            active: VecMap::new(),
            audits: Audits::default(),
            outcomes: Vec::new(),
            last_begun: None,
            last_rollback: None,
        }
    }

    /// Returns the finished sagas in order, each with `true` if it completed.
    pub(super) fn outcomes(&self) -> &[(u64, bool)] {
        &self.outcomes
    }

    pub(super) fn active_sagas(&self) -> impl Iterator<Item = u64> {
        self.active.keys().copied()
    }

    /// Describes the phase of a saga that is in progress.
    pub(super) fn phase_of(&self, saga: u64) -> Option<&'static str> {
        self.active.get(&saga).map(|open| open.phase.description())
    }

    /// Returns true if no saga is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.active.is_empty()
    }

    /// Replays the log and resumes the unfinished sagas.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let RecoveredState { open, ended } = cx.disk().log(LOG).replay(RecoveredState::default());
        self.outcomes = ended;
        for (saga, (transfer, is_rolling_back)) in open {
            let mut open = ActiveSaga::new(transfer, None, cx.now());
            if is_rolling_back {
                open.phase = Phase::BarringDeposit;
            }
            self.active.insert(saga, open);
        }
        let open: Vec<u64> = self.active.keys().copied().collect();
        for saga in open {
            cx.mark("saga-recovered");
            self.send_step_request(cx, saga);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                RequestStatus::New => self.start_request(cx, from, request),
                RequestStatus::Known => {}
                RequestStatus::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Done(deed, done, before) => self.on_step_result(cx, deed, done, before),
            Message::Undone(deed) => self.on_step_compensated(cx, deed),
            Message::Seen(audit, balances) => {
                if let Some((client, reply)) = self.audits.add(audit, balances) {
                    cx.cancel_timer(Timer::Audit(audit));
                    self.send_reply(cx, client, reply);
                }
            }
            Message::Tell(_) | Message::Do(_) | Message::Undo(_) | Message::Look(_) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Audit(audit) => self.request_balances(cx, audit),
            Timer::Answer(saga) => {
                let Some(open) = self.active.get(&saga) else { return };
                let timed_out = cx.now().since(open.step_started_at) >= self.config.patience;
                match open.phase {
                    // A recovered saga may have made its deposit before the crash.
                    Phase::Withdrawing | Phase::Depositing if timed_out => {
                        cx.mark("timed-out");
                        self.start_rollback(cx, saga, Phase::BarringDeposit);
                    }
                    Phase::Withdrawing
                    | Phase::Depositing
                    | Phase::BarringDeposit
                    | Phase::Refunding => self.send_step_request(cx, saga),
                }
            }
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let is_rolling_back =
            |open: &ActiveSaga| matches!(open.phase, Phase::BarringDeposit | Phase::Refunding);
        view.role(match (self.active.is_empty(), self.active.values().any(is_rolling_back)) {
            (true, _) => "idle",
            (false, false) => "forward",
            (false, true) => "backward",
        });
        view.field("sagas", self.active.len());
        view.field("ended", self.outcomes.len());
        match self.active.iter().min_by_key(|(_, open)| open.started_at) {
            Some((saga, open)) => {
                view.field("oldest", format_args!("{saga} {}", open.phase.description()));
            }
            None => view.field("oldest", "none"),
        }
    }

    fn start_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        let Some(transfer) = Transfer::from_operation(request.operation()) else {
            let audit = self.audits.begin(client, request);
            return self.request_balances(cx, audit);
        };
        let saga = transfer.number;
        // Ignore a duplicate of a request whose saga was started before a restart.
        if self.active.contains_key(&saga) || self.outcomes.iter().any(|(ended, _)| *ended == saga)
        {
            return;
        }
        if self.config.bug != Bug::SagaNotLogged {
            cx.disk().log(LOG).append(&Record::Begun(transfer));
            cx.disk().sync();
        }
        self.last_begun = Some(saga);
        self.active.insert(saga, ActiveSaga::new(transfer, Some((client, request)), cx.now()));
        self.send_step_request(cx, saga);
    }

    fn request_balances(&mut self, cx: &mut Cx<'_>, audit: AuditId) {
        if !self.audits.is_open(audit) {
            return;
        }
        for index in 0..cx.members("service").len() {
            cx.send(cx.members("service")[index], Message::Look(audit));
        }
        cx.set_timer(Timer::Audit(audit), self.config.retry);
    }

    /// Sends the request for the saga's current phase and sets the retry timer.
    fn send_step_request(&self, cx: &mut Cx<'_>, saga: u64) {
        let open = &self.active[&saga];
        let (request, message) = match open.phase {
            Phase::Withdrawing => (open.withdrawal, Message::Do(open.withdrawal)),
            Phase::Depositing => (open.deposit, Message::Do(open.deposit)),
            Phase::BarringDeposit => (open.deposit, Message::Undo(open.deposit)),
            Phase::Refunding => (open.withdrawal, Message::Undo(open.withdrawal)),
        };
        cx.send(account_owner(cx.members("service"), request.account), message);
        cx.set_timer(Timer::Answer(saga), self.config.retry);
    }

    fn on_step_result(&mut self, cx: &mut Cx<'_>, request: Deed, succeeded: bool, before: Balance) {
        let Some(open) = self.active.get_mut(&request.saga) else { return };
        let saga = request.saga;
        match (open.phase, request.step, succeeded) {
            (Phase::Withdrawing, Step::Withdraw, true) => {
                open.source_balance = before;
                self.enter_phase(cx, saga, Phase::Depositing);
            }
            (Phase::Withdrawing, Step::Withdraw, false) => {
                cx.mark("refused");
                self.finish_saga(
                    cx,
                    saga,
                    false,
                    Some(AuditedBankAnswer::Refused { from: before }),
                );
            }
            (Phase::Depositing | Phase::BarringDeposit, Step::Deposit, true) => {
                let result = AuditedBankAnswer::Moved { from: open.source_balance, to: before };
                cx.mark("completed");
                self.finish_saga(cx, saga, true, Some(result));
            }
            (Phase::Depositing, Step::Deposit, false) => {
                cx.mark("refused");
                self.start_rollback(cx, saga, Phase::Refunding);
            }
            (Phase::BarringDeposit, Step::Deposit, false) => {
                self.enter_phase(cx, saga, Phase::Refunding);
            }
            (Phase::Withdrawing | Phase::Refunding, Step::Deposit, _)
            | (Phase::Depositing | Phase::BarringDeposit | Phase::Refunding, Step::Withdraw, _) => {
            }
        }
    }

    fn on_step_compensated(&mut self, cx: &mut Cx<'_>, request: Deed) {
        let Some(open) = self.active.get(&request.saga) else { return };
        match (open.phase, request.step) {
            (Phase::BarringDeposit, Step::Deposit) => {
                self.enter_phase(cx, request.saga, Phase::Refunding)
            }
            (Phase::Refunding, Step::Withdraw) => {
                cx.mark("compensated");
                self.finish_saga(cx, request.saga, false, None);
            }
            (Phase::Withdrawing | Phase::Depositing, _)
            | (Phase::BarringDeposit, Step::Withdraw)
            | (Phase::Refunding, Step::Deposit) => {}
        }
    }

    fn enter_phase(&mut self, cx: &mut Cx<'_>, saga: u64, phase: Phase) {
        let open = self.active.get_mut(&saga).expect("it is under way");
        (open.phase, open.step_started_at) = (phase, cx.now());
        self.send_step_request(cx, saga);
    }

    fn start_rollback(&mut self, cx: &mut Cx<'_>, saga: u64, phase: Phase) {
        self.last_rollback = Some(saga);
        cx.disk().log(LOG).append(&Record::TurnedBack(saga));
        cx.disk().sync();
        self.enter_phase(cx, saga, phase);
    }

    /// Records the saga's outcome and replies to the client. The record needs no sync, because
    /// services return the same results if the steps are retried after a crash.
    fn finish_saga(
        &mut self,
        cx: &mut Cx<'_>,
        saga: u64,
        complete: bool,
        result: Option<AuditedBankAnswer>,
    ) {
        let Some(open) = self.active.remove(&saga) else { return };
        cx.disk().log(LOG).append(&Record::Ended(saga, complete));
        self.outcomes.push((saga, complete));
        cx.cancel_timer(Timer::Answer(saga));
        cx.sample("saga-time", cx.now().since(open.started_at).as_nanos());
        if let Some((client, request)) = open.client {
            let reply = match result {
                Some(result) => request.reply(result),
                None => self.requests.failure_reply(&request),
            };
            self.send_reply(cx, client, reply);
        }
    }

    fn send_reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.cache_reply(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl ActiveSaga {
    fn new(
        transfer: Transfer,
        client: Option<(NodeId, Request<Accounts>)>,
        now: LocalTime,
    ) -> ActiveSaga {
        let Transfer { number: saga, from, to, amount } = transfer;
        ActiveSaga {
            client,
            withdrawal: Deed { saga, step: Step::Withdraw, account: from, amount },
            deposit: Deed { saga, step: Step::Deposit, account: to, amount },
            phase: Phase::Withdrawing,
            source_balance: Balance { amount: 0, by: None },
            started_at: now,
            step_started_at: now,
        }
    }
}
