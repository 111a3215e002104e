//! Bank accounts spread over several nodes: of *n* nodes, number *a* mod *n* keeps account *a*.

use squall::models::{AuditedBank, AuditedBankAnswer, AuditedBankOp, Balance};
use squall::prelude::*;
use std::collections::BTreeMap;

/// How many accounts there are.
pub const ACCOUNTS: u32 = 8;

/// What each account holds at first.
pub const EACH: u64 = 100;

/// What all accounts hold together.
pub const TOTAL: u64 = ACCOUNTS as u64 * EACH;

/// The model of the clients: transfers between accounts, and audits of all of them.
pub type Accounts = AuditedBank<ACCOUNTS, EACH>;

/// Accounts with their balances, present or future.
pub type Balances = Vec<(u32, Balance)>;

/// The node that keeps an account.
#[must_use]
pub fn keeper(nodes: &[NodeId], account: u32) -> NodeId {
    nodes[account as usize % nodes.len()]
}

/// Why the accounts never held [`TOTAL`] with no transfer in progress, given what each node holds
/// in the end.
pub fn imbalance(totals: impl Iterator<Item = u64>) -> String {
    match totals.sum::<u64>() {
        TOTAL => "some transfer was always in progress".to_string(),
        total => format!("the running nodes hold {total} of {TOTAL} in the end"),
    }
}

/// The accounts of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger(BTreeMap<u32, Balance>);

impl Ledger {
    /// The accounts that the booting node keeps, with their first balances.
    #[must_use]
    pub fn new(boot: &Boot) -> Ledger {
        let nodes = boot.members(boot.kind());
        let own = |account: &u32| keeper(nodes, *account) == boot.id;
        let full = Balance { amount: EACH, by: None };
        Ledger((0..ACCOUNTS).filter(own).map(|account| (account, full)).collect())
    }

    /// The balance of an account.
    #[must_use]
    pub fn get(&self, account: u32) -> Balance {
        self.0[&account]
    }

    /// Changes the balance of an account.
    pub fn set(&mut self, account: u32, balance: Balance) {
        self.0.insert(account, balance);
    }

    /// All balances.
    #[must_use]
    pub fn all(&self) -> Balances {
        self.0.iter().map(|(account, balance)| (*account, *balance)).collect()
    }

    /// The sum of all balances.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().map(|balance| balance.amount).sum()
    }

    /// The balances in one line: `a1=100 a5=80`.
    #[must_use]
    pub fn shown(&self) -> String {
        let shown: Vec<String> = self
            .0
            .iter()
            .map(|(account, balance)| format!("a{account}={}", balance.amount))
            .collect();
        shown.join(" ")
    }
}

/// Audits without isolation: every node is asked for its accounts, and the answers are put
/// together.
#[derive(Debug, Default)]
pub struct Audits(BTreeMap<AuditId, Audit>);

#[derive(Debug)]
struct Audit {
    client: NodeId,
    request: Request<Accounts>,
    found: BTreeMap<u32, Balance>,
}

/// An audit is named by its process and its number there.
pub type AuditId = (Process, u64);

impl Audits {
    /// Begins an audit.
    pub fn begin(&mut self, client: NodeId, request: Request<Accounts>) -> AuditId {
        let id = (request.process, request.number);
        self.0.insert(id, Audit { client, request, found: BTreeMap::new() });
        id
    }

    /// Whether an audit still waits for answers.
    #[must_use]
    pub fn is_open(&self, id: AuditId) -> bool {
        self.0.contains_key(&id)
    }

    /// Adds the answer of a node. With the last one the audit ends, and this returns the client and
    /// its reply.
    pub fn add(&mut self, id: AuditId, balances: Balances) -> Option<(NodeId, Reply<Accounts>)> {
        let audit = self.0.get_mut(&id)?;
        audit.found.extend(balances);
        if audit.found.len() < ACCOUNTS as usize {
            return None;
        }
        let Audit { client, request, found } = self.0.remove(&id)?;
        let answer = AuditedBankAnswer::Balances(found.into_values().collect());
        Some((client, request.reply(answer)))
    }
}

/// A transfer that a client asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Its number, which no other transfer has.
    pub number: u64,
    /// The account that pays.
    pub from: u32,
    /// The account that is paid.
    pub to: u32,
    /// How much.
    pub amount: u64,
}

impl Transfer {
    /// The transfer that an operation asks for; `None` for an audit.
    #[must_use]
    pub fn of(operation: &AuditedBankOp) -> Option<Transfer> {
        match *operation {
            AuditedBankOp::Transfer { number, from, to, amount } => {
                Some(Transfer { number, from, to, amount })
            }
            AuditedBankOp::Audit => None,
        }
    }
}
