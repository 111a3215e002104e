//! A bank: takes payments, sends them until they are acknowledged, and credits those of others
//! once.
//!
//! The invariant: replaying its log gives its accounts and what it has yet to send.

use super::config::{Bug, Config};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, Balance};
use squall::prelude::*;
use squall_shared::accounts::{Accounts, AuditId, Audits, Balances, Ledger, Transfer, keeper};
use squall_shared::requests::{Received, Requests};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

type Cx<'a> = Context<'a, Bank>;

/// The file of what was taken and given.
const LOG: &str = "log";

/// Money on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Payment {
    /// Its number, which no other has: the key.
    pub number: u64,
    /// The account that is paid.
    pub to: u32,
    /// How much.
    pub amount: u64,
}

impl fmt::Display for Payment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "payment {} of {} to a{}", self.number, self.amount, self.to)
    }
}

/// What the log of a bank holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// A payment was taken from this account, and is to be sent.
    Taken(u32, Payment),
    /// It was acknowledged.
    Sent(u64),
    /// A payment was given.
    Given(Payment),
    /// The key of a payment, apart from its effect: with the planted bug alone.
    Key(u64),
}

/// What is said.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client asks a bank.
    Ask(Request<Accounts>),
    /// A bank tells a client.
    Tell(Reply<Accounts>),
    /// Give this.
    Pay(Payment),
    /// It is given.
    Paid(u64),
    /// What is in your accounts?
    Look(AuditId),
    /// This.
    Seen(AuditId, Balances),
}

/// What a bank waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Acknowledgements.
    Retry,
    /// Answers to an audit.
    Audit(AuditId),
}

/// Keeps accounts.
#[derive(Debug)]
pub struct Bank {
    config: Config,
    requests: Requests<AuditedBankAnswer>,
    audits: Audits,
    books: Books,
    /// When this boot began to send each payment of the outbox.
    sent_at: BTreeMap<u64, LocalTime>,
}

/// What the log of a bank adds up to.
#[derive(Clone, Debug, PartialEq)]
struct Books {
    bug: Bug,
    ledger: Ledger,
    /// The numbers of the payments that were taken here.
    taken: BTreeSet<u64>,
    /// What was not acknowledged.
    outbox: BTreeMap<u64, Payment>,
    /// The keys of what was given.
    keys: BTreeSet<u64>,
    /// What was given, in order.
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

    /// What was given here, in order.
    pub(super) fn given(&self) -> &[Payment] {
        &self.books.given
    }

    /// Whether everything that it has taken is known to have been given.
    pub(super) fn is_idle(&self) -> bool {
        self.books.outbox.is_empty()
    }

    /// What is in its accounts together.
    pub(super) fn total(&self) -> u64 {
        self.books.ledger.total()
    }

    /// Pays within the bank or takes a payment for another.
    fn begin(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        let Some(transfer) = Transfer::of(request.operation()) else {
            let audit = self.audits.begin(client, request);
            return self.look(cx, audit);
        };
        let Transfer { number, from, to, amount } = transfer;
        // The request arrived before a restart as well.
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
        // The balance of the account that is paid is not known here.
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

    /// Gives a payment unless it was given; the effect and its key are one write.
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

    /// Reads the log: what was taken and not acknowledged is sent again.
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
                    // Not durable: what was acknowledged may be sent again.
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
