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
use squall_shared::accounts::{Accounts, AuditId, Audits, Transfer, keeper};
use squall_shared::requests::{Received, Requests};
use std::collections::BTreeMap;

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
struct Journal {
    /// Unfinished sagas, each with a flag that is true if the saga is rolling back.
    open: BTreeMap<u64, (Transfer, bool)>,
    ended: Vec<(u64, bool)>,
}

impl Replay for Journal {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Begun(transfer) => {
                self.open.insert(transfer.number, (transfer, false));
            }
            Record::TurnedBack(saga) => {
                if let Some((_, has_turned_back)) = self.open.get_mut(&saga) {
                    *has_turned_back = true;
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

#[derive(Debug)]
struct Open {
    /// The client and its request, or `None` if the saga was recovered after a restart.
    client: Option<(NodeId, Request<Accounts>)>,
    withdrawal: Deed,
    deposit: Deed,
    phase: Phase,
    /// Balance of the source account before the withdrawal.
    paying: Balance,
    began: LocalTime,
    /// Time at which the current step was first requested.
    since: LocalTime,
}

/// A node that drives sagas to completion or rolls them back.
#[derive(Debug)]
pub struct Orchestrator {
    config: Config,
    requests: Requests<AuditedBankAnswer>,
    open: BTreeMap<u64, Open>,
    audits: Audits,
    /// Finished sagas in order, each with `true` if it completed and `false` if it was rolled back.
    ended: Vec<(u64, bool)>,
}

impl Orchestrator {
    pub(super) fn new(config: &Config, boot: &Boot) -> Orchestrator {
        Orchestrator {
            config: config.clone(),
            requests: Requests::new(boot),
            open: BTreeMap::new(),
            audits: Audits::default(),
            ended: Vec::new(),
        }
    }

    /// Returns the finished sagas in order, each with `true` if it completed.
    pub(super) fn ended(&self) -> &[(u64, bool)] {
        &self.ended
    }

    /// Returns true if no saga is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Replays the log and resumes the unfinished sagas.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let Journal { open, ended } = cx.disk().log(LOG).replay(Journal::default());
        self.ended = ended;
        for (saga, (transfer, has_turned_back)) in open {
            let mut open = Open::new(transfer, None, cx.now());
            if has_turned_back {
                open.phase = Phase::BarringDeposit;
            }
            self.open.insert(saga, open);
        }
        let open: Vec<u64> = self.open.keys().copied().collect();
        for saga in open {
            cx.mark("saga-recovered");
            self.ask(cx, saga);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                Received::New => self.begin(cx, from, request),
                Received::Known => {}
                Received::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Done(deed, done, before) => self.done(cx, deed, done, before),
            Message::Undone(deed) => self.undone(cx, deed),
            Message::Seen(audit, balances) => {
                if let Some((client, reply)) = self.audits.add(audit, balances) {
                    cx.cancel_timer(Timer::Audit(audit));
                    self.reply(cx, client, reply);
                }
            }
            Message::Tell(_) | Message::Do(_) | Message::Undo(_) | Message::Look(_) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Audit(audit) => self.look(cx, audit),
            Timer::Answer(saga) => {
                let Some(open) = self.open.get(&saga) else { return };
                let late = cx.now().since(open.since) >= self.config.patience;
                match open.phase {
                    // A recovered saga may have made its deposit before the crash.
                    Phase::Withdrawing | Phase::Depositing if late => {
                        self.turn_back(cx, saga, Phase::BarringDeposit);
                    }
                    Phase::Withdrawing
                    | Phase::Depositing
                    | Phase::BarringDeposit
                    | Phase::Refunding => self.ask(cx, saga),
                }
            }
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let back = |open: &Open| matches!(open.phase, Phase::BarringDeposit | Phase::Refunding);
        view.role(match (self.open.is_empty(), self.open.values().any(back)) {
            (true, _) => "idle",
            (false, false) => "forward",
            (false, true) => "backward",
        });
        view.field("sagas", self.open.len());
        view.field("ended", self.ended.len());
    }

    fn begin(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        let Some(transfer) = Transfer::of(request.operation()) else {
            let audit = self.audits.begin(client, request);
            return self.look(cx, audit);
        };
        let saga = transfer.number;
        // Ignore a duplicate of a request whose saga was started before a restart.
        if self.open.contains_key(&saga) || self.ended.iter().any(|(ended, _)| *ended == saga) {
            return;
        }
        if self.config.bug != Bug::SagaNotLogged {
            cx.disk().log(LOG).append(&Record::Begun(transfer));
            cx.disk().sync();
        }
        self.open.insert(saga, Open::new(transfer, Some((client, request)), cx.now()));
        self.ask(cx, saga);
    }

    fn look(&mut self, cx: &mut Cx<'_>, audit: AuditId) {
        if !self.audits.is_open(audit) {
            return;
        }
        for index in 0..cx.members("service").len() {
            cx.send(cx.members("service")[index], Message::Look(audit));
        }
        cx.set_timer(Timer::Audit(audit), self.config.retry);
    }

    /// Sends the request for the saga's current phase and sets the retry timer.
    fn ask(&self, cx: &mut Cx<'_>, saga: u64) {
        let open = &self.open[&saga];
        let (deed, message) = match open.phase {
            Phase::Withdrawing => (open.withdrawal, Message::Do(open.withdrawal)),
            Phase::Depositing => (open.deposit, Message::Do(open.deposit)),
            Phase::BarringDeposit => (open.deposit, Message::Undo(open.deposit)),
            Phase::Refunding => (open.withdrawal, Message::Undo(open.withdrawal)),
        };
        cx.send(keeper(cx.members("service"), deed.account), message);
        cx.set_timer(Timer::Answer(saga), self.config.retry);
    }

    fn done(&mut self, cx: &mut Cx<'_>, deed: Deed, done: bool, before: Balance) {
        let Some(open) = self.open.get_mut(&deed.saga) else { return };
        let saga = deed.saga;
        match (open.phase, deed.step, done) {
            (Phase::Withdrawing, Step::Withdraw, true) => {
                open.paying = before;
                self.step(cx, saga, Phase::Depositing);
            }
            (Phase::Withdrawing, Step::Withdraw, false) => {
                cx.mark("refused");
                self.end(cx, saga, false, Some(AuditedBankAnswer::Refused { from: before }));
            }
            (Phase::Depositing | Phase::BarringDeposit, Step::Deposit, true) => {
                let answer = AuditedBankAnswer::Moved { from: open.paying, to: before };
                cx.mark("completed");
                self.end(cx, saga, true, Some(answer));
            }
            (Phase::Depositing, Step::Deposit, false) => {
                cx.mark("refused");
                self.turn_back(cx, saga, Phase::Refunding);
            }
            (Phase::BarringDeposit, Step::Deposit, false) => {
                self.step(cx, saga, Phase::Refunding);
            }
            (Phase::Withdrawing | Phase::Refunding, Step::Deposit, _)
            | (Phase::Depositing | Phase::BarringDeposit | Phase::Refunding, Step::Withdraw, _) => {
            }
        }
    }

    fn undone(&mut self, cx: &mut Cx<'_>, deed: Deed) {
        let Some(open) = self.open.get(&deed.saga) else { return };
        match (open.phase, deed.step) {
            (Phase::BarringDeposit, Step::Deposit) => self.step(cx, deed.saga, Phase::Refunding),
            (Phase::Refunding, Step::Withdraw) => {
                cx.mark("compensated");
                self.end(cx, deed.saga, false, None);
            }
            (Phase::Withdrawing | Phase::Depositing, _)
            | (Phase::BarringDeposit, Step::Withdraw)
            | (Phase::Refunding, Step::Deposit) => {}
        }
    }

    fn step(&mut self, cx: &mut Cx<'_>, saga: u64, phase: Phase) {
        let open = self.open.get_mut(&saga).expect("it is under way");
        (open.phase, open.since) = (phase, cx.now());
        self.ask(cx, saga);
    }

    fn turn_back(&mut self, cx: &mut Cx<'_>, saga: u64, phase: Phase) {
        cx.mark("timed-out");
        cx.disk().log(LOG).append(&Record::TurnedBack(saga));
        cx.disk().sync();
        self.step(cx, saga, phase);
    }

    /// Records the saga's outcome and replies to the client. The record needs no sync, because
    /// services return the same results if the steps are retried after a crash.
    fn end(
        &mut self,
        cx: &mut Cx<'_>,
        saga: u64,
        complete: bool,
        answer: Option<AuditedBankAnswer>,
    ) {
        let Some(open) = self.open.remove(&saga) else { return };
        cx.disk().log(LOG).append(&Record::Ended(saga, complete));
        self.ended.push((saga, complete));
        cx.cancel_timer(Timer::Answer(saga));
        cx.sample("saga-time", cx.now().since(open.began).as_nanos());
        if let Some((client, request)) = open.client {
            let reply = match answer {
                Some(answer) => request.reply(answer),
                None => self.requests.failed(&request),
            };
            self.reply(cx, client, reply);
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.remember(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl Open {
    fn new(
        transfer: Transfer,
        client: Option<(NodeId, Request<Accounts>)>,
        now: LocalTime,
    ) -> Open {
        let Transfer { number: saga, from, to, amount } = transfer;
        Open {
            client,
            withdrawal: Deed { saga, step: Step::Withdraw, account: from, amount },
            deposit: Deed { saga, step: Step::Deposit, account: to, amount },
            phase: Phase::Withdrawing,
            paying: Balance { amount: 0, by: None },
            began: now,
            since: now,
        }
    }
}
