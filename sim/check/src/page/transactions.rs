//! Renders a transaction history as an HTML page. Transactions involved in the first anomaly that
//! violates the isolation level are shown in red.

use super::{Bar, BarStatus, PageContent, select_visible_indices};
use crate::internal::{ClientNames, SourceLocation};
use crate::txn::{Level, LevelVerdict, Report, Transactions, Txn, TxnOp, TxnOutcome};

/// Renders a transaction history and its report. `level` is the isolation level that the user
/// requested, if any.
pub(crate) fn render_transactions_page(
    history: &Transactions,
    report: &Report,
    level: Option<Level>,
    locations: &[[SourceLocation; 2]],
    clients: &ClientNames,
) -> String {
    let names = |levels: Vec<Level>| match levels.is_empty() {
        true => String::from("none"),
        false => levels.into_iter().map(Level::name).collect::<Vec<&str>>().join(", "),
    };
    let anomaly = match level {
        Some(level) => report.anomalies.iter().find(|anomaly| level.forbids(anomaly.kind)),
        None => report.anomalies.first(),
    };
    let title = match level.map(|level| (level, report.verdict_for(level))) {
        Some((level, LevelVerdict::Ok)) => format!("{level}: holds"),
        Some((level, LevelVerdict::Violated)) => format!("{level}: violated"),
        Some((level, LevelVerdict::Undecided)) => format!("{level}: undecided"),
        None => format!("Strongest level that holds: {}", names(report.strongest_levels())),
    };
    let message = anomaly.map(|found| format!("{}: {}", found.kind, found.sentence));
    let window: &[u32] = anomaly.map_or(&[], |anomaly| &anomaly.txns);
    let order = match level {
        Some(level) => report.witness_order(level),
        None => report.orders.last(),
    };
    // Only a strictly serializable order is guaranteed to be consistent with real time.
    let order = order.filter(|order| order.level == Level::StrictSerializable);
    let commits = order.map_or(&[][..], |order| &order.commits);
    let mut points = vec![None; history.txns.len()];
    let (mut now, mut before) = (0, 0);
    for &id in commits {
        let invoked = history.txns[id as usize].invoked;
        (now, before) = if invoked > now { (invoked, 0) } else { (now, before + 1) };
        points[id as usize] = Some((now, before));
    }
    let visible = select_visible_indices(history.txns.len(), window.iter().map(|&id| id as usize));
    let bars = visible.into_iter().map(|at| {
        let txn = &history.txns[at];
        let (to, ending) = match (txn.outcome, txn.completed) {
            (TxnOutcome::Committed, completed) => (completed, BarStatus::Completed),
            (TxnOutcome::Aborted, _) => (Some(txn.invoked), BarStatus::Failed),
            (TxnOutcome::Unknown, _) => (None, BarStatus::Pending),
        };
        let (process, location) =
            (clients.restore(&txn.process.to_string()), locations[at][0].to_string());
        let label = format!("T{} {}", at + 1, format_micro_ops(history, txn));
        let (from, in_window, point) = (txn.invoked, window.contains(&(at as u32)), points[at]);
        Bar { id: at, process, from, to, location, label, ending, in_window, point }
    });
    let content = PageContent {
        title,
        paragraphs: message.into_iter().collect(),
        item_noun: "transactions",
        dot_legend: order.map(|_| "a possible commit point"),
        red_legend: "contradict one another",
        bars: bars.collect(),
        total: history.txns.len(),
        orders: Vec::new(),
    };
    content.render_html()
}

/// Formats the micro-operations of a transaction, for example `x=[1 2] y+=3`.
pub(crate) fn format_micro_ops(history: &Transactions, txn: &Txn) -> String {
    let (keys, values) = (&history.keys, &history.values);
    let ops = txn.ops.iter().map(|op| match op {
        TxnOp::Append { key, value } => {
            format!("{}+={}", keys[*key as usize], values[*value as usize])
        }
        TxnOp::Write { key, value } => {
            format!("{}:={}", keys[*key as usize], values[*value as usize])
        }
        TxnOp::List { key, values: Some(list) } => {
            let list: Vec<&str> = list.iter().map(|&value| &values[value as usize][..]).collect();
            format!("{}=[{}]", keys[*key as usize], list.join(" "))
        }
        TxnOp::Read { key, value: Some(value) } => {
            let value = value.map_or("nil", |value| &values[value as usize]);
            format!("{}={value}", keys[*key as usize])
        }
        TxnOp::List { key, values: None } | TxnOp::Read { key, value: None } => {
            format!("{}=?", keys[*key as usize])
        }
    });
    ops.collect::<Vec<String>>().join(" ")
}
