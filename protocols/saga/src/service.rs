//! A service: keeps accounts, and does and undoes steps of sagas.
//!
//! The invariant: a step takes effect at most once, its compensation at most once and only after
//! it; the effect and the note of it are one write.

use super::Member;
use super::config::{Bug, Config};
use super::message::{Deed, Message, Step};
use squall::engine::disk::Replay;
use squall::models::Balance;
use squall::prelude::*;
use squall_shared::accounts::Ledger;
use std::collections::BTreeMap;

type Cx<'a> = Context<'a, Member>;

/// The file of what was done.
const LOG: &str = "log";

/// What a service did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Act {
    /// A step.
    Done,
    /// It would not do it.
    Refused,
    /// A compensation of a step that was done.
    Undone,
    /// A compensation of a step that was not done: it never will be.
    Barred,
}

/// What is on the disk: what was done, and what the account held before.
type Record = (Deed, Act, Balance);

/// Keeps accounts.
#[derive(Debug)]
pub struct Service {
    config: Config,
    books: Books,
}

/// What the log of a service adds up to.
#[derive(Clone, Debug, PartialEq)]
struct Books {
    ledger: Ledger,
    /// The last that was done of each step, and what the account held before.
    steps: BTreeMap<(u64, Step), (Act, Balance)>,
    /// Everything that was done, in order.
    acts: Vec<(Deed, Act)>,
}

impl Service {
    pub(super) fn new(config: &Config, boot: &Boot) -> Service {
        let books = Books { ledger: Ledger::new(boot), steps: BTreeMap::new(), acts: Vec::new() };
        Service { config: config.clone(), books }
    }

    /// Everything that was done here, in order.
    pub(super) fn acts(&self) -> &[(Deed, Act)] {
        &self.books.acts
    }

    /// What is in its accounts together.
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

    /// Undoes what was done; what was not done is barred, since it may yet arrive. A deposit that
    /// was done stays, since the money may have been spent: the saga is then complete.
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

    /// Does something, durably.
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
