//! A bank, which debits outgoing payments, resends them until they are acknowledged, and credits
//! each incoming payment exactly once.
//!
//! Invariant: the bank's balances and outbox can be rebuilt by replaying its log.

use super::config::{Bug, Config};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, Balance};
use squall::prelude::*;
use squall_shared::accounts::{Accounts, AuditId, Audits, Balances, Ledger, Transfer, keeper};
use squall_shared::requests::{Received, Requests};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

type Cx<'a> = Context<'a, Bank>;

/// Name of the file that logs all debits and credits.
const LOG: &str = "log";

/// A payment in transit between two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Payment {
    /// The payment's unique number, which serves as its idempotency key.
    pub number: u64,
    /// The account to credit.
    pub to: u32,
    /// The amount to transfer.
    pub amount: u64,
}

impl fmt::Display for Payment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "payment {} of {} to a{}", self.number, self.amount, self.to)
    }
}

/// A record in a bank's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// The payment was debited from the given account and added to the outbox.
    Taken(u32, Payment),
    /// The payment with the given number was acknowledged.
    Sent(u64),
    /// The payment was credited.
    Given(Payment),
    /// A payment's idempotency key, written separately from the credit. Used only by the planted
    /// bug.
    Key(u64),
}

/// A message between two banks, or between a client and a bank.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to a bank.
    Ask(Request<Accounts>),
    /// A bank's reply to a client.
    Tell(Reply<Accounts>),
    /// A request to credit a payment.
    Pay(Payment),
    /// The acknowledgement that the payment with the given number was credited.
    Paid(u64),
    /// An audit's request for all balances of a bank.
    Look(AuditId),
    /// The response to an audit request, with the bank's balances.
    Seen(AuditId, Balances),
}

/// A bank's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// The bank resends unacknowledged payments.
    Retry,
    /// The bank resends the requests of an incomplete audit.
    Audit(AuditId),
}

/// A bank, which manages a subset of the accounts.
#[derive(Debug)]
pub struct Bank {
    config: Config,
    requests: Requests<AuditedBankAnswer>,
    audits: Audits,
    books: Books,
    /// When each payment in the outbox was first sent since the last boot.
    sent_at: BTreeMap<u64, LocalTime>,
}

/// A bank's durable state, rebuilt by replaying its log.
#[derive(Clone, Debug, PartialEq)]
struct Books {
    bug: Bug,
    ledger: Ledger,
    /// Numbers of the payments that this bank has debited.
    taken: BTreeSet<u64>,
    /// Outgoing payments that have not been acknowledged yet.
    outbox: BTreeMap<u64, Payment>,
    /// Idempotency keys of the credited payments.
    keys: BTreeSet<u64>,
    /// The credited payments, in order.
    given: Vec<Payment>,
}

impl Bank {
    pub(super) fn new(config: &Config, boot: &Boot) -> Bank {
        Bank {
            config: config.clone(),
            requests: Requests::new(boot),
            audits: Audits::default(),
            books: Books {
                bug: config.bug,
                ledger: Ledger::new(boot),
                taken: BTreeSet::new(),
                outbox: BTreeMap::new(),
                keys: BTreeSet::new(),
                given: Vec::new(),
            },
            sent_at: BTreeMap::new(),
        }
    }

    /// Returns the payments that this bank has credited, in order.
    pub(super) fn given(&self) -> &[Payment] {
        &self.books.given
    }

    /// Returns true if every outgoing payment has been acknowledged.
    pub(super) fn is_idle(&self) -> bool {
        self.books.outbox.is_empty()
    }

    /// Returns the sum of all balances at this bank.
    pub(super) fn total(&self) -> u64 {
        self.books.ledger.total()
    }

    /// Starts an audit, or debits a transfer from its source account and sends the payment.
    fn begin(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        let Some(transfer) = Transfer::of(request.operation()) else {
            let audit = self.audits.begin(client, request);
            return self.look(cx, audit);
        };
        let Transfer { number, from, to, amount } = transfer;
        // This transfer was already debited before a restart.
        if self.books.taken.contains(&number) {
            return self.reply(cx, client, request.unknown());
        }
        let paying = self.books.ledger.get(from);
        if paying.amount < amount {
            cx.mark("refused");
            return self.reply(
                cx,
                client,
                request.reply(AuditedBankAnswer::Refused { from: paying }),
            );
        }
        let payment = Payment { number, to, amount };
        self.write(cx, Record::Taken(from, payment));
        self.sent_at.insert(number, cx.now());
        // The destination account's balance is not known to the sending bank.
        let answer = AuditedBankAnswer::Moved { from: paying, to: Balance { amount: 0, by: None } };
        self.reply(cx, client, request.reply(answer));
        self.send(cx, payment);
        match self.config.bug {
            Bug::DualWrite => self.books.outbox.clear(),
            Bug::None | Bug::KeyAfterEffect => cx.set_timer(Timer::Retry, self.config.retry),
        }
    }

    fn send(&self, cx: &mut Cx<'_>, payment: Payment) {
        cx.count("deliveries", 1);
        cx.send(keeper(cx.members("bank"), payment.to), Message::Pay(payment));
    }

    fn look(&mut self, cx: &mut Cx<'_>, audit: AuditId) {
        if !self.audits.is_open(audit) {
            return;
        }
        for index in 0..cx.members("bank").len() {
            cx.send(cx.members("bank")[index], Message::Look(audit));
        }
        cx.set_timer(Timer::Audit(audit), self.config.retry);
    }

    /// Credits a payment unless it is a duplicate. The credit and its idempotency key are stored in
    /// one atomic write.
    fn give(&mut self, cx: &mut Cx<'_>, payment: Payment) {
        if self.books.keys.contains(&payment.number) {
            return cx.mark("heard-again");
        }
        self.write(cx, Record::Given(payment));
        if self.config.bug == Bug::KeyAfterEffect {
            self.write(cx, Record::Key(payment.number));
        }
        cx.mark("paid");
    }

    fn write(&mut self, cx: &mut Cx<'_>, record: Record) {
        cx.disk().log(LOG).append(&record);
        cx.disk().sync();
        self.books.apply(record);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.remember(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl Replay for Books {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Taken(from, payment) => {
                self.change(from, payment.number, |held| held.checked_sub(payment.amount));
                self.taken.insert(payment.number);
                if self.bug != Bug::DualWrite {
                    self.outbox.insert(payment.number, payment);
                }
            }
            Record::Sent(number) => {
                self.outbox.remove(&number);
            }
            Record::Given(payment) => {
                let more = |held: u64| held.checked_add(payment.amount);
                self.change(payment.to, payment.number, more);
                self.given.push(payment);
                if self.bug != Bug::KeyAfterEffect {
                    self.keys.insert(payment.number);
                }
            }
            Record::Key(number) => {
                self.keys.insert(number);
            }
        }
    }
}

impl Books {
    fn change(&mut self, account: u32, number: u64, how: impl FnOnce(u64) -> Option<u64>) {
        let amount = how(self.ledger.get(account).amount).expect("what is taken was there");
        self.ledger.set(account, Balance { amount, by: Some(number) });
    }
}

impl Node for Bank {
    type Message = Message;
    type Timer = Timer;

    /// Replays the log and resends all unacknowledged payments.
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.books = cx.disk().log(LOG).replay(self.books.clone());
        self.sent_at = self.books.outbox.keys().map(|number| (*number, cx.now())).collect();
        self.on_timer(cx, Timer::Retry);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                Received::New => self.begin(cx, from, request),
                Received::Known => {}
                Received::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Pay(payment) => {
                self.give(cx, payment);
                cx.send(from, Message::Paid(payment.number));
            }
            Message::Paid(number) => {
                if let (Some(since), Some(_)) =
                    (self.sent_at.remove(&number), self.books.outbox.remove(&number))
                {
                    cx.sample("under-way", cx.now().since(since).as_nanos());
                    // No sync is needed: if this record is lost, the payment is only sent again.
                    cx.disk().log(LOG).append(&Record::Sent(number));
                }
            }
            Message::Look(audit) => cx.send(from, Message::Seen(audit, self.books.ledger.all())),
            Message::Seen(audit, balances) => {
                if let Some((client, reply)) = self.audits.add(audit, balances) {
                    cx.cancel_timer(Timer::Audit(audit));
                    self.reply(cx, client, reply);
                }
            }
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Audit(audit) => self.look(cx, audit),
            Timer::Retry if self.books.outbox.is_empty() => {}
            Timer::Retry => {
                cx.mark("sent-again");
                for payment in self.books.outbox.values() {
                    self.send(cx, *payment);
                }
                cx.set_timer(Timer::Retry, self.config.retry);
            }
        }
    }

    fn view(&self, view: &mut View) {
        view.role(if self.books.outbox.is_empty() { "idle" } else { "sending" });
        view.field("accounts", self.books.ledger.shown());
        view.field("outbox", self.books.outbox.len());
        view.field("given", self.books.given.len());
    }
}
