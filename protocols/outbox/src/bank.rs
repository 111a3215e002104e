//! A bank, which debits outgoing payments, resends them until they are acknowledged, and credits
//! each incoming payment exactly once.
//!
//! Invariant: the bank's balances and outbox can be rebuilt by replaying its log.

use super::config::{Bug, Config};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, Balance};
use squall::prelude::*;
use squall_shared::accounts::{
    Accounts, AuditId, Audits, Balances, Ledger, Transfer, account_owner,
};
use squall_shared::requests::{RequestStatus, Requests};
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
enum LogRecord {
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
    state: BankState,
    /// When each payment in the outbox was first sent since the last boot.
    sent_at: BTreeMap<u64, LocalTime>,
}

/// A bank's durable state, rebuilt by replaying its log.
#[derive(Clone, Debug, PartialEq)]
struct BankState {
    bug: Bug,
    ledger: Ledger,
    /// Numbers of the payments that this bank has debited.
    debited: BTreeSet<u64>,
    /// Outgoing payments that have not been acknowledged yet.
    outbox: BTreeMap<u64, Payment>,
    /// Idempotency keys of the credited payments.
    keys: BTreeSet<u64>,
    /// The credited payments, in order.
    credited: Vec<Payment>,
}

impl Bank {
    pub(super) fn new(config: &Config, boot: &Boot) -> Bank {
        Bank {
            config: config.clone(),
            requests: Requests::new(boot),
            audits: Audits::default(),
            state: BankState {
                bug: config.bug,
                ledger: Ledger::new(boot),
                debited: BTreeSet::new(),
                outbox: BTreeMap::new(),
                keys: BTreeSet::new(),
                credited: Vec::new(),
            },
            sent_at: BTreeMap::new(),
        }
    }

    /// Returns the payments that this bank has credited, in order.
    pub(super) fn credited_payments(&self) -> &[Payment] {
        &self.state.credited
    }

    /// Returns true if the bank has stored the idempotency key of a payment.
    pub(super) fn has_key(&self, number: u64) -> bool {
        self.state.keys.contains(&number)
    }

    /// Returns the numbers of the outgoing payments that have not been acknowledged.
    pub(super) fn unacknowledged_payments(&self) -> impl Iterator<Item = u64> {
        self.state.outbox.keys().copied()
    }

    pub(super) fn ledger(&self) -> &Ledger {
        &self.state.ledger
    }

    /// Returns true if every outgoing payment has been acknowledged.
    pub(super) fn is_idle(&self) -> bool {
        self.state.outbox.is_empty()
    }

    /// Returns the sum of all balances at this bank.
    pub(super) fn total_balance(&self) -> u64 {
        self.state.ledger.total()
    }

    /// Starts an audit, or debits a transfer from its source account and sends the payment.
    fn handle_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        let Some(transfer) = Transfer::from_operation(request.operation()) else {
            let audit = self.audits.begin(client, request);
            return self.send_audit_requests(cx, audit);
        };
        let Transfer { number, from, to, amount } = transfer;
        // This transfer was already debited before a restart.
        if self.state.debited.contains(&number) {
            return self.reply(cx, client, request.unknown());
        }
        let source = self.state.ledger.get(from);
        if source.amount < amount {
            cx.mark("refused");
            return self.reply(
                cx,
                client,
                request.reply(AuditedBankAnswer::Refused { from: source }),
            );
        }
        let payment = Payment { number, to, amount };
        self.persist_record(cx, LogRecord::Taken(from, payment));
        self.sent_at.insert(number, cx.now());
        // The destination account's balance is not known to the sending bank.
        let response =
            AuditedBankAnswer::Moved { from: source, to: Balance { amount: 0, by: None } };
        self.reply(cx, client, request.reply(response));
        self.send_payment(cx, payment);
        match self.config.bug {
            Bug::DualWrite => self.state.outbox.clear(),
            Bug::None | Bug::KeyAfterEffect => cx.set_timer(Timer::Retry, self.config.retry),
        }
    }

    fn send_payment(&self, cx: &mut Cx<'_>, payment: Payment) {
        cx.count("deliveries", 1);
        cx.send(account_owner(cx.members("bank"), payment.to), Message::Pay(payment));
    }

    fn send_audit_requests(&mut self, cx: &mut Cx<'_>, audit: AuditId) {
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
    fn credit_payment(&mut self, cx: &mut Cx<'_>, payment: Payment) {
        if self.state.keys.contains(&payment.number) {
            return cx.mark("heard-again");
        }
        self.persist_record(cx, LogRecord::Given(payment));
        if self.config.bug == Bug::KeyAfterEffect {
            self.persist_record(cx, LogRecord::Key(payment.number));
        }
        cx.mark("paid");
    }

    fn persist_record(&mut self, cx: &mut Cx<'_>, record: LogRecord) {
        cx.disk().log(LOG).append(&record);
        cx.disk().sync();
        self.state.apply(record);
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.cache_reply(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl Replay for BankState {
    type Record = LogRecord;

    fn apply(&mut self, record: LogRecord) {
        match record {
            LogRecord::Taken(from, payment) => {
                self.update_balance(from, payment.number, |balance| {
                    balance.checked_sub(payment.amount)
                });
                self.debited.insert(payment.number);
                if self.bug != Bug::DualWrite {
                    self.outbox.insert(payment.number, payment);
                }
            }
            LogRecord::Sent(number) => {
                self.outbox.remove(&number);
            }
            LogRecord::Given(payment) => {
                let add_amount = |balance: u64| balance.checked_add(payment.amount);
                self.update_balance(payment.to, payment.number, add_amount);
                self.credited.push(payment);
                if self.bug != Bug::KeyAfterEffect {
                    self.keys.insert(payment.number);
                }
            }
            LogRecord::Key(number) => {
                self.keys.insert(number);
            }
        }
    }
}

impl BankState {
    fn update_balance(
        &mut self,
        account: u32,
        number: u64,
        update: impl FnOnce(u64) -> Option<u64>,
    ) {
        let amount = update(self.ledger.get(account).amount).expect("what is taken was there");
        self.ledger.set(account, Balance { amount, by: Some(number) });
    }
}

impl Node for Bank {
    type Message = Message;
    type Timer = Timer;

    /// Replays the log and resends all unacknowledged payments.
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.state = cx.disk().log(LOG).replay(self.state.clone());
        self.sent_at = self.state.outbox.keys().map(|number| (*number, cx.now())).collect();
        self.on_timer(cx, Timer::Retry);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                RequestStatus::New => self.handle_request(cx, from, request),
                RequestStatus::Known => {}
                RequestStatus::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Pay(payment) => {
                self.credit_payment(cx, payment);
                cx.send(from, Message::Paid(payment.number));
            }
            Message::Paid(number) => {
                if let (Some(since), Some(_)) =
                    (self.sent_at.remove(&number), self.state.outbox.remove(&number))
                {
                    cx.sample("under-way", cx.now().since(since).as_nanos());
                    // No sync is needed: if this record is lost, the payment is only sent again.
                    cx.disk().log(LOG).append(&LogRecord::Sent(number));
                }
            }
            Message::Look(audit) => {
                cx.send(from, Message::Seen(audit, self.state.ledger.balances()))
            }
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
            Timer::Audit(audit) => self.send_audit_requests(cx, audit),
            Timer::Retry if self.state.outbox.is_empty() => {}
            Timer::Retry => {
                cx.mark("sent-again");
                for payment in self.state.outbox.values() {
                    self.send_payment(cx, *payment);
                }
                cx.set_timer(Timer::Retry, self.config.retry);
            }
        }
    }

    fn view(&self, view: &mut View) {
        view.role(if self.state.outbox.is_empty() { "idle" } else { "sending" });
        view.field("accounts", self.state.ledger.format_balances());
        view.field("outbox", self.state.outbox.len());
        view.field("given", self.state.credited.len());
        view.field("keys", self.state.keys.len());
    }
}
