//! The whole judgement on a history of transactions.
//!
//! The invariant: a level without an anomaly against it is `Ok` only if its order of versions is
//! known, or an order of commits was found; else it is `Undecided`.

use super::anomaly::{Anomaly, AnomalyKind};
use super::append::{self, Findings};
use super::classify::{cycle_with_gaps, cycles};
use super::few;
use super::graph::{Edge, EdgeKind, Graph, PROCESS, WR, WW};
use super::guess::guessed;
use super::level::Level;
use super::order::{process_edges, realtime_edges};
use super::proof::{Grounds, TxnOrder};
use super::register::Versions;
use super::repeats::Repeats;
use super::weak::{self, APART_MAX, Visible};
use super::{Assume, Transactions, register, serial, sources};
use crate::verdict::Budget;
use std::collections::BTreeMap;

/// What is known about one level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelVerdict {
    /// The history is consistent with it.
    Ok,
    /// It is not.
    Violated,
    /// It is not known.
    Undecided,
}

/// Everything found in a history.
#[derive(Clone, Debug)]
pub struct Report {
    /// What is wrong, the gravest first.
    pub anomalies: Vec<Anomaly>,
    /// Every level.
    pub levels: Vec<(Level, LevelVerdict)>,
    /// For each of the strongest levels that hold, an order of the transactions that shows it.
    pub orders: Vec<TxnOrder>,
}

/// The judgement on one level.
#[derive(Clone, Debug)]
pub struct Judgement {
    /// Whether it holds.
    pub verdict: LevelVerdict,
    /// The anomalies that rule it out.
    pub against: Vec<Anomaly>,
    /// An order that shows it, or a stronger level, if it holds.
    pub order: Option<TxnOrder>,
}

impl Report {
    /// What is known about `level`.
    #[must_use]
    pub fn at(&self, level: Level) -> LevelVerdict {
        let found = self.levels.iter().find(|entry| entry.0 == level);
        found.map_or(LevelVerdict::Undecided, |entry| entry.1)
    }

    /// An order that shows `level`, if it holds.
    #[must_use]
    pub fn order(&self, level: Level) -> Option<&TxnOrder> {
        self.orders.iter().find(|order| order.level.covers(level))
    }

    /// The strongest levels that hold: those that no other one that holds implies.
    #[must_use]
    pub fn strongest(&self) -> Vec<Level> {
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

    /// The weakest levels that do not hold, each with an anomaly that rules it out.
    #[must_use]
    pub fn ruled_out(&self) -> Vec<(Level, &Anomaly)> {
        let lost: Vec<Level> = self
            .levels
            .iter()
            .filter(|(_, verdict)| *verdict == LevelVerdict::Violated)
            .map(|(level, _)| *level)
            .collect();
        let weaker =
            |level: &Level| lost.iter().any(|other| other != level && level.covers(*other));
        let lost = lost.iter().copied().filter(|level| !weaker(level));
        lost.filter_map(|level| {
            let against = self.anomalies.iter().find(|anomaly| level.forbids(anomaly.kind))?;
            Some((level, against))
        })
        .collect()
    }

    /// The kinds of anomalies, each once, with how often it is written out.
    #[must_use]
    pub fn kinds(&self) -> BTreeMap<AnomalyKind, usize> {
        let mut kinds = BTreeMap::new();
        for anomaly in &self.anomalies {
            *kinds.entry(anomaly.kind).or_default() += 1;
        }
        kinds
    }
}

/// Finds the anomalies of `history` and judges every level by them. Registers whose order of
/// versions is not known are searched for a serial order for as long as `budget` lasts.
#[must_use]
pub fn analyze(history: &Transactions, assume: Assume, budget: Budget) -> Report {
    analyze_with_versions(history, &Versions::new(), assume, budget)
}

/// The same for registers of which the order of versions is known: for each key the values in the
/// order in which they were installed, all that took effect. Keys and values are numbers into
/// [`Transactions::keys`] and [`Transactions::values`].
#[must_use]
pub fn analyze_with_versions(
    history: &Transactions,
    versions: &Versions,
    assume: Assume,
    budget: Budget,
) -> Report {
    report(history, versions, (None, assume), budget)
}

/// The same, where perhaps one level alone is `asked` for.
fn report(
    history: &Transactions,
    versions: &Versions,
    (asked, assume): (Option<Level>, Assume),
    budget: Budget,
) -> Report {
    match Repeats::find(history, versions) {
        Some(repeats) => sources::report(&repeats, versions, (asked, assume), budget),
        None => report_distinct(history, versions, (asked, assume), budget),
    }
}

/// The same for a history in which no value is written to a key twice.
pub(super) fn report_distinct(
    history: &Transactions,
    versions: &Versions,
    (asked, assume): (Option<Level>, Assume),
    budget: Budget,
) -> Report {
    let (mut findings, graph) = dependencies(history, versions, assume);
    let mut anomalies = std::mem::take(&mut findings.anomalies);
    anomalies.extend(cycles(&graph));
    let mut serial = serial::of_distinct(history, &findings, &anomalies, (asked, assume), budget);
    // Saturation takes memory for every pair of a transaction and a session. A serial order that
    // follows the sessions already shows every level that it would decide.
    let reached = serial.as_ref().and_then(|serial| serial.order.as_ref()).map(|order| order.0);
    if !reached.is_some_and(Level::has_sessions) {
        weak_levels(history, &findings, &graph, &mut anomalies);
        if anomalies.iter().any(|anomaly| Level::Serializable.forbids(anomaly.kind)) {
            serial = serial.map(|_| serial::Serial::default());
        }
    }
    anomalies.extend(serial.iter().flat_map(|serial| serial.anomalies(history)));
    let guessed = if anomalies.is_empty() { None } else { guessed(history, &findings, &graph) };
    let verdict = |level: Level| {
        let violated = anomalies.iter().any(|anomaly| level.forbids(anomaly.kind));
        match &serial {
            _ if violated => LevelVerdict::Violated,
            None if guessed.as_ref().is_some_and(|graph| conflicts(graph, level)) => {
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
        true => few::decide(history, assume, &mut levels, &mut anomalies),
        false => Vec::new(),
    };
    anomalies.sort_by_key(|anomaly| anomaly.kind);
    describe(history, &mut anomalies);
    let mut report = Report { levels, anomalies, orders: Vec::new() };
    let found = serial.as_ref().and_then(|serial| serial.order.as_ref());
    let found = found.map(|(level, order)| (*level, &order[..]));
    let (findings, known, guessed) = (&findings, &graph, guessed.as_ref());
    let grounds = Grounds { history, findings, known, guessed, found };
    let order = |level: Level| {
        let tried = tried.iter().find(|order| order.level == level).cloned();
        tried.unwrap_or_else(|| grounds.order(level))
    };
    report.orders = report.strongest().into_iter().map(order).collect();
    report
}

/// Completes the sentence of each anomaly with the names of its transactions.
pub(super) fn describe(history: &Transactions, anomalies: &mut [Anomaly]) {
    for anomaly in anomalies {
        anomaly.sentence = if anomaly.cycle.is_empty() {
            format!("{}: {}", super::names(history, &anomaly.txns), anomaly.sentence)
        } else {
            sentence(history, &anomaly.cycle)
        };
    }
}

/// Whether a level is decided by what transactions read, whatever order versions had.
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

/// Whether guesses have a level of snapshots broken: another order of what nobody read might keep
/// it. Of the other levels, which ask nothing of writes in conflict, none depends on that order.
fn conflicts(graph: &Graph, level: Level) -> bool {
    let kinds = match level {
        Level::ExternalSnapshot | Level::Snapshot | Level::ParallelSnapshot => WW | WR,
        Level::StrongSessionParallelSnapshot | Level::StrongSessionSnapshot => WW | WR | PROCESS,
        _ => return false,
    };
    cycle_with_gaps(graph, kinds, kinds).is_some()
}

/// Judges `history` by one level.
#[must_use]
pub fn judge(history: &Transactions, level: Level, assume: Assume, budget: Budget) -> Judgement {
    let report = report(history, &Versions::new(), (Some(level), assume), budget);
    let verdict = report.at(level);
    let order = report.order(level).filter(|_| verdict == LevelVerdict::Ok).cloned();
    let against = report.anomalies.into_iter().filter(|anomaly| level.forbids(anomaly.kind));
    Judgement { verdict, against: against.collect(), order }
}

fn dependencies(history: &Transactions, versions: &Versions, assume: Assume) -> (Findings, Graph) {
    let mut findings = match history.has_lists() {
        true => append::findings(history),
        false => register::findings(history, versions, assume),
    };
    let (live, edges) = (&findings.live, &mut findings.edges);
    process_edges(history, live, edges);
    if history.realtime {
        realtime_edges(history, live, edges);
    }
    let graph = Graph::new(history.txns.len(), &findings.edges);
    (findings, graph)
}

/// Levels that cycles of known dependencies do not decide.
fn weak_levels(
    history: &Transactions,
    findings: &Findings,
    graph: &Graph,
    anomalies: &mut Vec<Anomaly>,
) {
    // Where all orders of versions are known, what breaks these levels is a cycle without adjacent
    // anti-dependencies, which has been found already.
    let apart = |kind: AnomalyKind| match kind {
        AnomalyKind::G0(reach)
        | AnomalyKind::G1c(reach)
        | AnomalyKind::GSingle(reach)
        | AnomalyKind::GNonadjacent(reach) => reach != super::Reach::Realtime,
        _ => false,
    };
    if findings.complete && !anomalies.iter().any(|anomaly| apart(anomaly.kind)) {
        return;
    }
    for (visible, kind, with_sessions) in [
        (
            Visible::EarlierReads,
            AnomalyKind::NonMonotonicView,
            AnomalyKind::NonMonotonicViewProcess,
        ),
        (Visible::Reads, AnomalyKind::FracturedRead, AnomalyKind::FracturedReadProcess),
        (Visible::Past, AnomalyKind::CausalViolation, AnomalyKind::CausalViolationProcess),
    ] {
        let apart = visible != Visible::Past || history.txns.len() <= APART_MAX;
        let data = apart.then(|| weak::cycle(history, findings, visible, false)).flatten();
        let found = match data {
            Some(cycle) => Some((kind, cycle)),
            None => weak::cycle(history, findings, visible, true).map(|it| (with_sessions, it)),
        };
        if let Some((kind, cycle)) = found {
            let data = cycle.iter().all(|edge| edge.kind == EdgeKind::WriteRead);
            let kind = if data { AnomalyKind::G1c(super::Reach::Data) } else { kind };
            if !data || !anomalies.iter().any(|anomaly| anomaly.kind == kind) {
                anomalies.push(of_cycle(kind, cycle));
            }
        }
    }
    if let Some(cycle) = cycle_with_gaps(graph, WR, WW | WR) {
        anomalies.push(of_cycle(AnomalyKind::PrefixViolation, cycle));
    } else if let Some(cycle) = cycle_with_gaps(graph, WR | PROCESS, WW | WR | PROCESS) {
        anomalies.push(of_cycle(AnomalyKind::PrefixViolationProcess, cycle));
    }
}

/// The anomaly that a cycle is.
fn of_cycle(kind: AnomalyKind, cycle: Vec<Edge>) -> Anomaly {
    let txns = cycle.iter().map(|edge| edge.from).collect();
    Anomaly { kind, txns, cycle, sentence: String::new() }
}

/// A cycle in words.
fn sentence(history: &Transactions, cycle: &[Edge]) -> String {
    let words: Vec<String> = cycle.iter().map(|edge| reason(history, edge)).collect();
    words.join("; ")
}

/// Why one transaction is before another, in words.
fn reason(history: &Transactions, edge: &Edge) -> String {
    let (from, to) = (super::names(history, &[edge.from]), super::short_name(history, edge.to));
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
                "{from} wrote {key} before {to} wrote {}, or it would have been seen",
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
