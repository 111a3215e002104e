//! Exhaustive search for a serial order of transactions.

use super::anomaly::{Anomaly, AnomalyKind};
use super::append::InferredDependencies;
use super::level::Level;
use super::proof::TxnOrder;
use super::register::Versions;
use super::repeats::longest_lists;
use super::verify::verify_level;
use super::{Assumptions, Transactions, Txn, TxnOp, TxnOutcome, append, register};
use crate::checkers::linear::{explain, linearizable};
use crate::hashing::FixedMap;
use crate::history::{Completion, History, Operation};
use crate::model::Model;
use crate::verdict::{Budget, Evidence, Order, Verdict};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

/// The maximum number of transactions to search without real-time constraints to prune the search.
const CONCURRENT_MAX: usize = 64;

/// The step budget for minimising a set of transactions that has no serial order.
const WINDOW_BUDGET: u64 = 200_000;

/// The result of the serial-order search, which runs when the version order is unknown.
#[derive(Default)]
pub(super) struct SerialSearchResult {
    /// The serial order found, if any, and the level that it satisfies.
    pub(super) order: Option<(Level, Vec<u32>)>,
    /// A set of transactions that no serial order can contain, whichever others it includes.
    /// `impossible_in_time` is the equivalent for orders that respect real time.
    impossible: Option<Vec<u32>>,
    impossible_in_time: Option<Vec<u32>>,
}

impl SerialSearchResult {
    pub(super) fn anomalies(&self, history: &Transactions) -> Vec<Anomaly> {
        // Appends are matched against the longest lists, whose readers may not be among the
        // reported transactions. For lists, the claim therefore applies to the whole history.
        let lists = history.has_lists();
        let anomaly = |kind, txns: &Vec<u32>, order: &str| {
            let message = match txns.len() {
                _ if lists => format!("with these transactions, the history has no {order}."),
                1 => format!("no {order} can include this transaction."),
                _ => format!("no {order} can include all of these transactions."),
            };
            Anomaly { kind, txns: txns.clone(), cycle: Vec::new(), sentence: message }
        };
        let strict = AnomalyKind::NotAt(Level::StrictSerializable);
        let in_time = self.impossible_in_time.as_ref().filter(|_| history.realtime);
        let in_time =
            in_time.map(|txns| anomaly(strict, txns, "serial order that agrees with real time"));
        let any = self.impossible.as_ref();
        let kind = if lists {
            AnomalyKind::NotAt(Level::Serializable)
        } else {
            AnomalyKind::NotSerializable
        };
        let any = any.map(|txns| anomaly(kind, txns, "serial order"));
        any.into_iter().chain(in_time).collect()
    }
}

/// Searches a history of distinct values for a serial order. Returns `None` if all version orders
/// are already known.
pub(super) fn search_distinct_values(
    history: &Transactions,
    findings: &InferredDependencies,
    anomalies: &[Anomaly],
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> Option<SerialSearchResult> {
    if findings.complete {
        return None;
    }
    let is_ruled_out = anomalies.iter().any(|anomaly| Level::Serializable.forbids(anomaly.kind));
    if is_ruled_out || history.has_lists() || budget == Budget(0) {
        return Some(SerialSearchResult::default());
    }
    Some(search_serial_order(history, findings, (requested, assume), budget))
}

/// Searches a history with repeated values for a serial order. A transaction with an unknown
/// outcome may have taken effect if any value that it wrote was read.
pub(super) fn search_repeated_values(
    history: &Transactions,
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> SerialSearchResult {
    let by_value = history.with_nil_reads();
    let mut read: FixedMap<(u32, u32), ()> = FixedMap::default();
    for op in by_value.txns.iter().flat_map(|txn| &txn.ops) {
        let (key, values) = match op {
            TxnOp::Read { key, value: Some(value) } => (*key, value.as_slice()),
            TxnOp::List { key, values: Some(values) } => (*key, values.as_slice()),
            _ => continue,
        };
        read.extend(values.iter().map(|&value| ((key, value), ())));
    }
    let was_read = |op: &TxnOp| match *op {
        TxnOp::Append { key, value } | TxnOp::Write { key, value } => {
            read.contains_key(&(key, value))
        }
        TxnOp::List { .. } | TxnOp::Read { .. } => false,
    };
    let mut findings = if history.has_lists() {
        append::analyze_lists(history)
    } else {
        register::analyze_registers(history, &Versions::new(), assume)
    };
    for (live, txn) in findings.live.iter_mut().zip(&history.txns) {
        *live |= txn.outcome == TxnOutcome::Unknown && txn.ops.iter().any(was_read);
    }
    search_serial_order(history, &findings, (requested, assume), budget)
}

fn search_serial_order(
    history: &Transactions,
    findings: &InferredDependencies,
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> SerialSearchResult {
    let mut serial = SerialSearchResult::default();
    let operations = |realtime| to_operation_history(history, findings, assume, realtime);
    let live = live_txns(history, findings);
    let in_order = |order: &Order| {
        let indices = order.parts.iter().flat_map(|part| &part.operations);
        indices.map(|index| live[index.get()]).collect()
    };
    let found = |realtime| linearizable::<SerialTxnModel>(&operations(realtime), budget);
    match found(true) {
        Verdict::Ok(order) => {
            serial.order = Some(with_strongest_level(history, assume, in_order(&order)));
            return serial;
        }
        Verdict::Violated(evidence) => {
            let txns = minimal_unorderable_txns(history, findings, &operations(true), &evidence);
            serial.impossible_in_time = Some(txns);
            if requested == Some(Level::StrictSerializable) {
                return serial;
            }
        }
        Verdict::Undecided => {}
    }
    // Without real-time constraints all transactions are concurrent, so the search is only feasible
    // for small histories.
    if history.txns.len() <= CONCURRENT_MAX {
        match found(false) {
            Verdict::Ok(order) => {
                serial.order = Some(with_strongest_level(history, assume, in_order(&order)));
            }
            Verdict::Violated(evidence) => {
                let txns =
                    minimal_unorderable_txns(history, findings, &operations(false), &evidence);
                serial.impossible = Some(txns);
            }
            Verdict::Undecided => {}
        }
    }
    serial
}

/// Pairs a serial order with the strongest level that it satisfies.
fn with_strongest_level(
    history: &Transactions,
    assume: Assumptions,
    commits: Vec<u32>,
) -> (Level, Vec<u32>) {
    let (level, snapshots) = (Level::Serializable, Vec::new());
    let order = TxnOrder { level, commits, snapshots };
    let stricter = [Level::StrictSerializable, Level::StrongSessionSerializable];
    let satisfied =
        stricter.into_iter().find(|&it| verify_level(history, assume, it, &order).is_ok());
    (satisfied.unwrap_or(level), order.commits)
}

/// Returns a set of transactions that has no serial order, minimised within `WINDOW_BUDGET`.
fn minimal_unorderable_txns(
    history: &Transactions,
    findings: &InferredDependencies,
    operations: &History<SerialTxn, Committed>,
    evidence: &Evidence,
) -> Vec<u32> {
    let live = live_txns(history, findings);
    let committed = |id: &u32| history.txns[*id as usize].outcome == TxnOutcome::Committed;
    match explain::<SerialTxnModel>(operations, evidence, Budget(WINDOW_BUDGET)) {
        Some(explanation) => explanation.window.iter().map(|index| live[index.get()]).collect(),
        None => live.into_iter().filter(committed).collect(),
    }
}

/// Returns the transactions that took effect. Entry i corresponds to operation i of the search.
fn live_txns(history: &Transactions, findings: &InferredDependencies) -> Vec<u32> {
    (0..history.txns.len() as u32).filter(|&id| findings.live[id as usize]).collect()
}

/// A model that treats each transaction as one atomic operation on a map.
struct SerialTxnModel;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SerialTxn(Vec<MicroOp>);

/// A micro-operation. A list's state is just its length, because every read is a prefix of the
/// longest read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum MicroOp {
    Read { key: u32, state: Option<u32> },
    Write { key: u32, value: Option<u32> },
    Append { key: u32, value: u32, longest: Rc<[u32]> },
}

impl fmt::Display for SerialTxn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transaction of {} operations", self.0.len())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Committed;

impl fmt::Display for Committed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("committed")
    }
}

impl Model for SerialTxnModel {
    type Operation = SerialTxn;
    type Answer = Committed;
    type State = BTreeMap<u32, u32>;

    fn initial() -> BTreeMap<u32, u32> {
        BTreeMap::new()
    }

    fn step(
        state: &BTreeMap<u32, u32>,
        operation: &SerialTxn,
        _: Option<&Committed>,
    ) -> Option<BTreeMap<u32, u32>> {
        let mut next = state.clone();
        for step in &operation.0 {
            match *step {
                MicroOp::Read { key, state } if next.get(&key).copied() != state => return None,
                MicroOp::Read { .. } => {}
                MicroOp::Write { key, value: Some(value) } => {
                    next.insert(key, value);
                }
                MicroOp::Write { key, value: None } => {
                    next.remove(&key);
                }
                MicroOp::Append { key, value, ref longest } => {
                    let length = next.entry(key).or_insert(0);
                    if longest.get(*length as usize).is_some_and(|&read| read != value) {
                        return None;
                    }
                    *length += 1;
                }
            }
        }
        Some(next)
    }

    fn read_only(operation: &SerialTxn, _: &Committed) -> bool {
        operation.0.iter().all(|step| matches!(step, MicroOp::Read { .. }))
    }
}

fn to_operation_history(
    history: &Transactions,
    findings: &InferredDependencies,
    assume: Assumptions,
    realtime: bool,
) -> History<SerialTxn, Committed> {
    let end = 4 * history.txns.len() as u64 + 4;
    let nil = history.nil_index();
    let longest: Vec<Rc<[u32]>> = longest_lists(history).into_iter().map(Rc::from).collect();
    let mut serial = History::default();
    let txns = (0_u32..).zip(&history.txns);
    for (id, txn) in txns.filter(|&(id, _)| findings.live[id as usize]) {
        let operation = SerialTxn(to_micro_ops(txn, findings, assume, nil, &longest));
        let lacks_invocation = txn.completed.is_some_and(|at| at <= txn.invoked);
        let known = realtime && history.realtime && !lacks_invocation;
        let invoked = if known { txn.invoked } else { 0 };
        let completion = match (txn.outcome, txn.completed) {
            (TxnOutcome::Committed, Some(at)) => {
                let at = if known { at } else { end + u64::from(id) };
                Completion::Ok { at, answer: Committed }
            }
            _ => Completion::Unknown,
        };
        serial.operations.push(Operation { process: txn.process, invoked, operation, completion });
    }
    serial
}

fn to_micro_ops(
    txn: &Txn,
    findings: &InferredDependencies,
    assume: Assumptions,
    nil: Option<u32>,
    longest: &[Rc<[u32]>],
) -> Vec<MicroOp> {
    let written = |key: u32, value: Option<u32>| {
        value.is_none_or(|value| findings.writers.contains_key(&(key, value)))
    };
    let step = |op: &TxnOp| match *op {
        TxnOp::Write { key, value } => {
            Some(MicroOp::Write { key, value: (Some(value) != nil).then_some(value) })
        }
        TxnOp::Read { key, value: Some(state) } if assume.closed || written(key, state) => {
            Some(MicroOp::Read { key, state })
        }
        TxnOp::Append { key, value } => {
            Some(MicroOp::Append { key, value, longest: longest[key as usize].clone() })
        }
        TxnOp::List { key, values: Some(ref values) } => {
            Some(MicroOp::Read { key, state: (!values.is_empty()).then_some(values.len() as u32) })
        }
        TxnOp::Read { .. } | TxnOp::List { .. } => None,
    };
    txn.ops.iter().filter_map(step).collect()
}
