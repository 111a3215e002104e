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
pub(super) enum Act {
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
type Record = (Deed, Act, Balance);

/// A node that stores accounts and executes saga steps on them.
#[derive(Debug)]
pub struct Service {
    config: Config,
    books: Books,
}

/// The service state that is rebuilt by replaying the log.
#[derive(Clone, Debug, PartialEq)]
struct Books {
    ledger: Ledger,
    /// The latest action on each step, and the account's balance before that action.
    steps: BTreeMap<(u64, Step), (Act, Balance)>,
    /// All actions that the service has taken, in order.
    acts: Vec<(Deed, Act)>,
}

impl Service {
    pub(super) fn new(config: &Config, boot: &Boot) -> Service {
        let books = Books { ledger: Ledger::new(boot), steps: BTreeMap::new(), acts: Vec::new() };
        Service { config: config.clone(), books }
    }

    /// Returns all actions that the service has taken, in order.
    pub(super) fn acts(&self) -> &[(Deed, Act)] {
        &self.books.acts
    }

    /// Returns the sum of the service's account balances.
    pub(super) fn total(&self) -> u64 {
        self.books.ledger.total()
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.books = cx.disk().log(LOG).replay(self.books.clone());
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Do(deed) => self.act(cx, from, deed),
            Message::Undo(deed) => self.undo(cx, from, deed),
            Message::Look(audit) => cx.send(from, Message::Seen(audit, self.books.ledger.all())),
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Done(..)
            | Message::Undone(_)
            | Message::Seen(..) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("accounts", self.books.ledger.shown());
        view.field("acts", self.books.acts.len());
    }

    fn act(&mut self, cx: &mut Cx<'_>, from: NodeId, deed: Deed) {
        let again = self.config.bug == Bug::NoIdempotencyKey;
        match self.books.steps.get(&(deed.saga, deed.step)) {
            Some((Act::Undone | Act::Barred, _)) => return cx.mark("step-barred"),
            Some((act, before)) if !again => {
                cx.mark("repeated");
                return cx.send(from, Message::Done(deed, *act == Act::Done, *before));
            }
            Some(_) | None => {}
        }
        let before = self.books.ledger.get(deed.account);
        let possible = match deed.step {
            Step::Withdraw => before.amount >= deed.amount,
            Step::Deposit => before.amount + deed.amount <= self.config.balance_max,
        };
        self.write(cx, deed, if possible { Act::Done } else { Act::Refused }, before);
        cx.send(from, Message::Done(deed, possible, before));
    }

    /// Compensates a step that was executed, or blocks a step that was not, since its request may
    /// still arrive. An executed deposit is never reversed, because the money may have been spent;
    /// the saga completes instead.
    fn undo(&mut self, cx: &mut Cx<'_>, from: NodeId, deed: Deed) {
        let act = match self.books.steps.get(&(deed.saga, deed.step)) {
            Some((Act::Done, before)) if deed.step == Step::Deposit => {
                return cx.send(from, Message::Done(deed, true, *before));
            }
            Some((Act::Done, _)) => Some(Act::Undone),
            Some((Act::Refused | Act::Undone | Act::Barred, _)) => None,
            None => {
                cx.mark("compensation-first");
                (self.config.bug != Bug::CompensationBeforeAction).then_some(Act::Barred)
            }
        };
        if let Some(act) = act {
            self.write(cx, deed, act, self.books.ledger.get(deed.account));
        }
        cx.send(from, Message::Undone(deed));
    }

    /// Appends the action to the log, syncs the log and applies the action.
    fn write(&mut self, cx: &mut Cx<'_>, deed: Deed, act: Act, before: Balance) {
        let record = (deed, act, before);
        cx.disk().log(LOG).append(&record);
        cx.disk().sync();
        self.books.apply(record);
    }
}

impl Replay for Books {
    type Record = Record;

    fn apply(&mut self, (deed, act, before): Record) {
        let held = self.ledger.get(deed.account).amount;
        let amount = match (act, deed.step) {
            (Act::Done, Step::Deposit) | (Act::Undone, Step::Withdraw) => held + deed.amount,
            (Act::Done, Step::Withdraw) | (Act::Undone, Step::Deposit) => {
                held.checked_sub(deed.amount).expect("what is taken was there")
            }
            (Act::Refused | Act::Barred, _) => held,
        };
        if amount != held {
            self.ledger.set(deed.account, Balance { amount, by: Some(deed.saga) });
        }
        self.steps.insert((deed.saga, deed.step), (act, before));
        self.acts.push((deed, act));
    }
}
