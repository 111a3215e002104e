//! Bank accounts sharded across nodes: with *n* nodes, account *a* is stored on node *a* mod *n*.

use squall::models::{AuditedBank, AuditedBankAnswer, AuditedBankOp, Balance};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::BTreeMap;

#[doc(hidden)]
pub use crate::compat::accounts::*;

/// The number of accounts.
pub const ACCOUNTS: u32 = 8;

/// The initial balance of each account.
pub const INITIAL_BALANCE: u64 = 100;

/// The sum of all initial balances.
pub const TOTAL: u64 = ACCOUNTS as u64 * INITIAL_BALANCE;

/// The client model: transfers between accounts, and audits that read all accounts.
pub type Accounts = AuditedBank<ACCOUNTS, INITIAL_BALANCE>;

/// A list of accounts with their current or new balances.
pub type Balances = Vec<(u32, Balance)>;

/// Returns the node that stores `account`.
#[must_use]
pub fn account_owner(nodes: &[NodeId], account: u32) -> NodeId {
    nodes[account as usize % nodes.len()]
}

/// Explains why the balances never added up to [`TOTAL`] while no transfer was in progress.
/// `totals` yields each node's total at the end of the run.
pub fn describe_imbalance(totals: impl Iterator<Item = u64>) -> String {
    match totals.sum::<u64>() {
        TOTAL => "some transfer was always in progress".to_string(),
        total => format!("the running nodes hold {total} of {TOTAL} in the end"),
    }
}

/// The accounts stored on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger(VecMap<u32, Balance>);

impl Ledger {
    /// Creates the ledger of the booting node, with each account at its initial balance.
    #[must_use]
    pub fn new(boot: &Boot) -> Ledger {
        let nodes = boot.members(boot.kind());
        let is_local = |account: &u32| account_owner(nodes, *account) == boot.id;
        let initial = Balance { amount: INITIAL_BALANCE, by: None };
        Ledger((0..ACCOUNTS).filter(is_local).map(|account| (account, initial)).collect())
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
    pub fn balances(&self) -> Balances {
        self.iter().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, Balance)> {
        self.0.iter().map(|(account, balance)| (*account, *balance))
    }

    /// Returns the sum of all balances.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().map(|balance| balance.amount).sum()
    }

    /// Formats the balances on one line, such as `a1=100 a5=80`.
    #[must_use]
    pub fn format_balances(&self) -> String {
        let entries: Vec<String> = self
            .0
            .iter()
            .map(|(account, balance)| format!("a{account}={}", balance.amount))
            .collect();
        entries.join(" ")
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
    balances: VecMap<u32, Balance>,
}

/// Identifies an audit by its client process and request number.
pub type AuditId = (Process, u64);

impl Audits {
    /// Starts an audit and returns its id.
    pub fn begin(&mut self, client: NodeId, request: Request<Accounts>) -> AuditId {
        let id = (request.process, request.number);
        self.0.insert(id, Audit { client, request, balances: VecMap::new() });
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
        audit.balances.extend(balances);
        if audit.balances.len() < ACCOUNTS as usize {
            return None;
        }
        let Audit { client, request, balances: found } = self.0.remove(&id)?;
        let result = AuditedBankAnswer::Balances(found.into_values().collect());
        Some((client, request.reply(result)))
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
    pub fn from_operation(operation: &AuditedBankOp) -> Option<Transfer> {
        match *operation {
            AuditedBankOp::Transfer { number, from, to, amount } => {
                Some(Transfer { number, from, to, amount })
            }
            AuditedBankOp::Audit => None,
        }
    }
}
