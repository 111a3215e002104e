//! Bank accounts sharded across nodes: with *n* nodes, account *a* is stored on node *a* mod *n*.

use squall::models::{AuditedBank, AuditedBankAnswer, AuditedBankOp, Balance};
use squall::prelude::*;
use std::collections::BTreeMap;

/// The number of accounts.
pub const ACCOUNTS: u32 = 8;

/// The initial balance of each account.
pub const EACH: u64 = 100;

/// The sum of all initial balances.
pub const TOTAL: u64 = ACCOUNTS as u64 * EACH;

/// The client model: transfers between accounts, and audits that read all accounts.
pub type Accounts = AuditedBank<ACCOUNTS, EACH>;

/// A list of accounts with their current or new balances.
pub type Balances = Vec<(u32, Balance)>;

/// Returns the node that stores `account`.
#[must_use]
pub fn keeper(nodes: &[NodeId], account: u32) -> NodeId {
    nodes[account as usize % nodes.len()]
}

/// Explains why the balances never added up to [`TOTAL`] while no transfer was in progress.
/// `totals` yields each node's total at the end of the run.
pub fn imbalance(totals: impl Iterator<Item = u64>) -> String {
    match totals.sum::<u64>() {
        TOTAL => "some transfer was always in progress".to_string(),
        total => format!("the running nodes hold {total} of {TOTAL} in the end"),
    }
}

/// The accounts stored on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger(BTreeMap<u32, Balance>);

impl Ledger {
    /// Creates the ledger of the booting node, with each account at its initial balance.
    #[must_use]
    pub fn new(boot: &Boot) -> Ledger {
        let nodes = boot.members(boot.kind());
        let own = |account: &u32| keeper(nodes, *account) == boot.id;
        let full = Balance { amount: EACH, by: None };
        Ledger((0..ACCOUNTS).filter(own).map(|account| (account, full)).collect())
    }

    /// Returns the balance of `account`.
    #[must_use]
    pub fn get(&self, account: u32) -> Balance {
        self.0[&account]
    }

    /// Sets the balance of `account`.
    pub fn set(&mut self, account: u32, balance: Balance) {
        self.0.insert(account, balance);
    }

    /// Returns every account in the ledger with its balance.
    #[must_use]
    pub fn all(&self) -> Balances {
        self.0.iter().map(|(account, balance)| (*account, *balance)).collect()
    }

    /// Returns the sum of all balances.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().map(|balance| balance.amount).sum()
    }

    /// Formats the balances on one line, such as `a1=100 a5=80`.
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

/// Audits in progress. An audit queries every node for its balances and merges the responses,
/// without any isolation.
#[derive(Debug, Default)]
pub struct Audits(BTreeMap<AuditId, Audit>);

#[derive(Debug)]
struct Audit {
    client: NodeId,
    request: Request<Accounts>,
    found: BTreeMap<u32, Balance>,
}

/// Identifies an audit by its client process and request number.
pub type AuditId = (Process, u64);

impl Audits {
    /// Starts an audit and returns its id.
    pub fn begin(&mut self, client: NodeId, request: Request<Accounts>) -> AuditId {
        let id = (request.process, request.number);
        self.0.insert(id, Audit { client, request, found: BTreeMap::new() });
        id
    }

    /// Returns true if the audit is still waiting for responses.
    #[must_use]
    pub fn is_open(&self, id: AuditId) -> bool {
        self.0.contains_key(&id)
    }

    /// Records one node's balances. Once all accounts have been reported, ends the audit and
    /// returns the client and the reply to send.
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

/// A transfer requested by a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The unique number of the transfer.
    pub number: u64,
    /// The source account.
    pub from: u32,
    /// The destination account.
    pub to: u32,
    /// The amount to transfer.
    pub amount: u64,
}

impl Transfer {
    /// Returns the transfer that `operation` requests, or `None` for an audit.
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
