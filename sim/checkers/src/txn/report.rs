//! Analyses a transaction history and reports its anomalies and a verdict for each isolation level.
//!
//! Invariant: a level that no anomaly violates is `Ok` only if the version order is known or a
//! commit order was found. Otherwise the level is `Undecided`.

use super::anomaly::{Anomaly, AnomalyKind};
use super::append::{self, InferredDependencies};
use super::classify::{find_cycle_anomalies, find_nonadjacent_cycle};
use super::exhaustive;
use super::graph::{Edge, EdgeKind, Graph, PROCESS, WR, WW};
use super::level::Level;
use super::order::{add_process_edges, add_realtime_edges};
use super::proof::{TxnOrder, WitnessBuilder};
use super::register::Versions;
use super::repeats::RepeatedValues;
use super::unread_order::guess_dependency_graph;
use super::weak::{self, SINGLETON_SESSIONS_MAX, VisibilityRule};
use super::{Assumptions, Transactions, register, serial, sources};
use crate::verdict::Budget;
use std::collections::BTreeMap;

/// The verdict for one isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelVerdict {
    /// The history satisfies the level.
    Ok,
    /// The history violates the level.
    Violated,
    /// The checker could not decide whether the level holds.
    Undecided,
}

/// The result of analysing a transaction history.
#[derive(Clone, Debug)]
pub struct Report {
    /// The anomalies found, most severe first.
    pub anomalies: Vec<Anomaly>,
    /// The verdict for each isolation level.
    pub levels: Vec<(Level, LevelVerdict)>,
    /// A witness order for each of the strongest levels that hold.
    pub orders: Vec<TxnOrder>,
}

/// The result of checking one isolation level.
#[derive(Clone, Debug)]
pub struct LevelReport {
    /// Whether the history satisfies the level.
    pub verdict: LevelVerdict,
    /// The anomalies that violate the level.
    pub against: Vec<Anomaly>,
    /// A witness order for this level or a stronger one, if the level holds.
    pub order: Option<TxnOrder>,
}

impl Report {
    /// Returns the verdict for `level`.
    #[must_use]
    pub fn verdict_for(&self, level: Level) -> LevelVerdict {
        let found = self.levels.iter().find(|entry| entry.0 == level);
        found.map_or(LevelVerdict::Undecided, |entry| entry.1)
    }

    /// Returns a witness order for `level`, if the level holds.
    #[must_use]
    pub fn witness_order(&self, level: Level) -> Option<&TxnOrder> {
        self.orders.iter().find(|order| order.level.covers(level))
    }

    /// Returns the satisfied levels that no other satisfied level implies.
    #[must_use]
    pub fn strongest_levels(&self) -> Vec<Level> {
        let held: Vec<Level> = self
            .levels
            .iter()
            .filter(|(_, verdict)| *verdict == LevelVerdict::Ok)
            .map(|(level, _)| *level)
            .collect();
        let implied =
            |level: &Level| held.iter().any(|other| other != level && other.covers(*level));
        held.iter().copied().filter(|level| !implied(level)).collect()
    }

    /// Returns the weakest violated levels, each with an anomaly that violates it.
    #[must_use]
    pub fn weakest_violated_levels(&self) -> Vec<(Level, &Anomaly)> {
        let violated: Vec<Level> = self
            .levels
            .iter()
            .filter(|(_, verdict)| *verdict == LevelVerdict::Violated)
            .map(|(level, _)| *level)
            .collect();
        let weaker =
            |level: &Level| violated.iter().any(|other| other != level && level.covers(*other));
        let violated = violated.iter().copied().filter(|level| !weaker(level));
        violated
            .filter_map(|level| {
                let against = self.anomalies.iter().find(|anomaly| level.forbids(anomaly.kind))?;
                Some((level, against))
            })
            .collect()
    }

    /// Returns the number of reported anomalies of each kind.
    #[must_use]
    pub fn counts_by_kind(&self) -> BTreeMap<AnomalyKind, usize> {
        let mut kinds = BTreeMap::new();
        for anomaly in &self.anomalies {
            *kinds.entry(anomaly.kind).or_default() += 1;
        }
        kinds
    }
}

/// Finds the anomalies in `history` and returns a verdict for every isolation level. If the version
/// order of the registers is unknown, searches for a serial order until `budget` is exhausted.
#[must_use]
pub fn analyze(history: &Transactions, assume: Assumptions, budget: Budget) -> Report {
    analyze_with_versions(history, &Versions::new(), assume, budget)
}

/// Like [`analyze`], but for registers with known version orders. For each key, `versions` lists
/// every value that took effect, in installation order. Keys and values are indices into
/// [`Transactions::keys`] and [`Transactions::values`].
#[must_use]
pub fn analyze_with_versions(
    history: &Transactions,
    versions: &Versions,
    assume: Assumptions,
    budget: Budget,
) -> Report {
    build_report(history, versions, (None, assume), budget)
}

/// Analyses `history`. If a single level is `requested`, other levels may be left undecided.
fn build_report(
    history: &Transactions,
    versions: &Versions,
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> Report {
    match RepeatedValues::find(history, versions) {
        Some(repeats) => {
            sources::analyze_repeated_values(&repeats, versions, (requested, assume), budget)
        }
        None => analyze_distinct_values(history, versions, (requested, assume), budget),
    }
}

/// Analyses a history in which no value is written to the same key twice.
pub(super) fn analyze_distinct_values(
    history: &Transactions,
    versions: &Versions,
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> Report {
    let (mut findings, graph) = build_dependency_graph(history, versions, assume);
    let mut anomalies = std::mem::take(&mut findings.anomalies);
    anomalies.extend(find_cycle_anomalies(&graph));
    let mut serial =
        serial::search_distinct_values(history, &findings, &anomalies, (requested, assume), budget);
    // Saturation needs memory for every (transaction, session) pair. Skip it if a serial order that
    // respects sessions was found, since that order already proves every level that saturation
    // decides.
    let reached = serial.as_ref().and_then(|serial| serial.order.as_ref()).map(|order| order.0);
    if !reached.is_some_and(Level::requires_session_order) {
        check_weak_levels(history, &findings, &graph, &mut anomalies);
        if anomalies.iter().any(|anomaly| Level::Serializable.forbids(anomaly.kind)) {
            serial = serial.map(|_| serial::SerialSearchResult::default());
        }
    }
    anomalies.extend(serial.iter().flat_map(|serial| serial.anomalies(history)));
    let guessed = if anomalies.is_empty() {
        None
    } else {
        guess_dependency_graph(history, &findings, &graph)
    };
    let verdict = |level: Level| {
        let violated = anomalies.iter().any(|anomaly| level.forbids(anomaly.kind));
        match &serial {
            _ if violated => LevelVerdict::Violated,
            None if guessed.as_ref().is_some_and(|graph| guess_violates_level(graph, level)) => {
                LevelVerdict::Undecided
            }
            None => LevelVerdict::Ok,
            Some(serial) if serial.order.as_ref().is_some_and(|found| found.0.covers(level)) => {
                LevelVerdict::Ok
            }
            Some(_) if is_polynomial(level) => LevelVerdict::Ok,
            Some(_) => LevelVerdict::Undecided,
        }
    };
    let mut levels: Vec<(Level, LevelVerdict)> =
        Level::ALL.into_iter().map(|level| (level, verdict(level))).collect();
    let tried = match versions.is_empty() {
        true => exhaustive::decide_exhaustively(history, assume, &mut levels, &mut anomalies),
        false => Vec::new(),
    };
    anomalies.sort_by_key(|anomaly| anomaly.kind);
    describe_anomalies(history, &mut anomalies);
    let mut report = Report { levels, anomalies, orders: Vec::new() };
    let found = serial.as_ref().and_then(|serial| serial.order.as_ref());
    let found = found.map(|(level, order)| (*level, &order[..]));
    let (findings, known, guessed) = (&findings, &graph, guessed.as_ref());
    let builder = WitnessBuilder { history, findings, known, guessed, serial_order: found };
    let order = |level: Level| {
        let tried = tried.iter().find(|order| order.level == level).cloned();
        tried.unwrap_or_else(|| builder.build_order(level))
    };
    report.orders = report.strongest_levels().into_iter().map(order).collect();
    report
}

/// Completes each anomaly's message with the names of its transactions.
pub(super) fn describe_anomalies(history: &Transactions, anomalies: &mut [Anomaly]) {
    for anomaly in anomalies {
        anomaly.sentence = if anomaly.cycle.is_empty() {
            format!("{}: {}", super::format_txn_names(history, &anomaly.txns), anomaly.sentence)
        } else {
            describe_cycle(history, &anomaly.cycle)
        };
    }
}

/// Returns true if `level` can be decided from the reads alone, without knowing the version order.
fn is_polynomial(level: Level) -> bool {
    matches!(
        level,
        Level::ReadUncommitted
            | Level::ReadCommitted
            | Level::MonotonicAtomicView
            | Level::StrongSessionMonotonicAtomicView
            | Level::ReadAtomic
            | Level::StrongSessionReadAtomic
            | Level::CursorStability
            | Level::Causal
    )
}

/// Returns true if the guessed version order violates a snapshot level. A different order of the
/// unread appends might still satisfy it. The other levels do not constrain write conflicts, so
/// they do not depend on the guess.
fn guess_violates_level(graph: &Graph, level: Level) -> bool {
    let kinds = match level {
        Level::ExternalSnapshot | Level::Snapshot | Level::ParallelSnapshot => WW | WR,
        Level::StrongSessionParallelSnapshot | Level::StrongSessionSnapshot => WW | WR | PROCESS,
        _ => return false,
    };
    find_nonadjacent_cycle(graph, kinds, kinds).is_some()
}

/// Checks `history` against a single isolation level.
#[must_use]
pub fn check_level(
    history: &Transactions,
    level: Level,
    assume: Assumptions,
    budget: Budget,
) -> LevelReport {
    let report = build_report(history, &Versions::new(), (Some(level), assume), budget);
    let verdict = report.verdict_for(level);
    let order = report.witness_order(level).filter(|_| verdict == LevelVerdict::Ok).cloned();
    let against = report.anomalies.into_iter().filter(|anomaly| level.forbids(anomaly.kind));
    LevelReport { verdict, against: against.collect(), order }
}

fn build_dependency_graph(
    history: &Transactions,
    versions: &Versions,
    assume: Assumptions,
) -> (InferredDependencies, Graph) {
    let mut findings = match history.has_lists() {
        true => append::analyze_lists(history),
        false => register::analyze_registers(history, versions, assume),
    };
    let (live, edges) = (&findings.live, &mut findings.edges);
    add_process_edges(history, live, edges);
    if history.realtime {
        add_realtime_edges(history, live, edges);
    }
    let graph = Graph::new(history.txns.len(), &findings.edges);
    (findings, graph)
}

/// Checks the weak levels, which cycles of known dependencies are not enough to decide.
fn check_weak_levels(
    history: &Transactions,
    findings: &InferredDependencies,
    graph: &Graph,
    anomalies: &mut Vec<Anomaly>,
) {
    // If all version orders are known, any violation of these levels is a cycle without adjacent
    // anti-dependencies, and such cycles have already been reported.
    let is_nonadjacent_cycle = |kind: AnomalyKind| match kind {
        AnomalyKind::G0(reach)
        | AnomalyKind::G1c(reach)
        | AnomalyKind::GSingle(reach)
        | AnomalyKind::GNonadjacent(reach) => reach != super::CycleScope::Realtime,
        _ => false,
    };
    if findings.complete && !anomalies.iter().any(|anomaly| is_nonadjacent_cycle(anomaly.kind)) {
        return;
    }
    for (visible, kind, with_sessions) in [
        (
            VisibilityRule::EarlierReads,
            AnomalyKind::NonMonotonicView,
            AnomalyKind::NonMonotonicViewProcess,
        ),
        (VisibilityRule::Reads, AnomalyKind::FracturedRead, AnomalyKind::FracturedReadProcess),
        (
            VisibilityRule::CausalHistory,
            AnomalyKind::CausalViolation,
            AnomalyKind::CausalViolationProcess,
        ),
    ] {
        let is_affordable = visible != VisibilityRule::CausalHistory
            || history.txns.len() <= SINGLETON_SESSIONS_MAX;
        let data = is_affordable
            .then(|| weak::find_violation(history, findings, visible, false))
            .flatten();
        let found = match data {
            Some(cycle) => Some((kind, cycle)),
            None => {
                weak::find_violation(history, findings, visible, true).map(|it| (with_sessions, it))
            }
        };
        if let Some((kind, cycle)) = found {
            let data = cycle.iter().all(|edge| edge.kind == EdgeKind::WriteRead);
            let kind = if data { AnomalyKind::G1c(super::CycleScope::Data) } else { kind };
            if !data || !anomalies.iter().any(|anomaly| anomaly.kind == kind) {
                anomalies.push(anomaly_from_cycle(kind, cycle));
            }
        }
    }
    if let Some(cycle) = find_nonadjacent_cycle(graph, WR, WW | WR) {
        anomalies.push(anomaly_from_cycle(AnomalyKind::PrefixViolation, cycle));
    } else if let Some(cycle) = find_nonadjacent_cycle(graph, WR | PROCESS, WW | WR | PROCESS) {
        anomalies.push(anomaly_from_cycle(AnomalyKind::PrefixViolationProcess, cycle));
    }
}

fn anomaly_from_cycle(kind: AnomalyKind, cycle: Vec<Edge>) -> Anomaly {
    let txns = cycle.iter().map(|edge| edge.from).collect();
    Anomaly { kind, txns, cycle, sentence: String::new() }
}

fn describe_cycle(history: &Transactions, cycle: &[Edge]) -> String {
    let reasons: Vec<String> = cycle.iter().map(|edge| describe_edge(history, edge)).collect();
    reasons.join("; ")
}

/// Explains why the edge's source transaction precedes its target.
fn describe_edge(history: &Transactions, edge: &Edge) -> String {
    let (from, to) =
        (super::format_txn_names(history, &[edge.from]), super::short_name(history, edge.to));
    let key = edge.key.map_or("", |key| &history.keys[key as usize]);
    let value = |value: Option<u32>| {
        value.map_or("the initial value", |value| &history.values[value as usize])
    };
    match edge.kind {
        EdgeKind::WriteWrite if edge.after.is_some() && edge.before.is_some() => format!(
            "{from} wrote {} to {key} before {to} wrote {}",
            value(edge.before),
            value(edge.after)
        ),
        EdgeKind::WriteWrite => {
            format!(
                "{from} wrote {key} before {to} wrote {}, or its write would have been read",
                value(edge.after)
            )
        }
        EdgeKind::WriteRead => {
            format!("{from} wrote {} to {key}, which {to} read", value(edge.before))
        }
        EdgeKind::ReadWrite => {
            let after =
                edge.after.map_or(String::new(), |_| format!(" with {}", value(edge.after)));
            format!("{from} read {} of {key}, which {to} replaced{after}", value(edge.before))
        }
        EdgeKind::Process => format!("{from} came before {to} in the same process"),
        EdgeKind::Realtime => format!("{from} had completed before {to} began"),
    }
}
