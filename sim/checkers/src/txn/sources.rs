//! Checks a history with repeated values by searching for the write that each read observed.
//!
//! A level holds if some choice of sources satisfies it, and is violated if every choice violates
//! it. The search tries the most likely choice first, then branches on a slot involved in the
//! resulting anomaly. Levels that are not decided within the budget remain undecided.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::proof::TxnOrder;
use super::register::Versions;
use super::repeats::{Choices, ObservationSlot, RepeatedValues, Source, end_time};
use super::report::{LevelVerdict, Report, analyze_distinct_values, describe_anomalies};
use super::verify::verify_level;
use super::weak::SINGLETON_SESSIONS_MAX;
use super::{Assumptions, Transactions, TxnOutcome, definite, exhaustive, serial};
use crate::verdict::Budget;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of transactions for which the analysis of each choice also searches for a
/// commit order.
const SMALL_MAX: usize = 8;

/// The step budget for each commit-order search.
const ORDER_STEPS: u64 = 4_000;

/// Describes a repeated value that makes the writer of some read ambiguous, if there is one. Such a
/// value is a likely reason for a level being [`LevelVerdict::Undecided`].
#[must_use]
pub fn describe_ambiguity(history: &Transactions) -> Option<String> {
    let versions = Versions::new();
    let repeats = RepeatedValues::find(history, &versions)?;
    let is_open = |slot: &&ObservationSlot| repeats.visible_sources(**slot).nth(1).is_some();
    let group = repeats.slots.iter().find(is_open)?.group;
    let repeated = describe_repeated_value(&repeats, group);
    Some(format!("{repeated}, so a read of it does not identify its writer"))
}

fn describe_repeated_value(repeats: &RepeatedValues<'_>, group: usize) -> String {
    let (history, group) = (repeats.history, &repeats.groups[group]);
    let (key, value) = (&history.keys[group.key as usize], &history.values[group.value as usize]);
    let times = group.writes.len();
    if group.initial {
        format!("the initial value is written to {key}")
    } else if history.has_lists() {
        format!("{value} is appended to {key} {times} times")
    } else {
        format!("{value} is written to {key} {times} times")
    }
}

/// Checks the `requested` level, or all levels if none is requested.
pub(super) fn analyze_repeated_values(
    repeats: &RepeatedValues<'_>,
    versions: &Versions,
    (requested, assume): (Option<Level>, Assumptions),
    budget: Budget,
) -> Report {
    let levels = Level::ALL.map(|level| (level, LevelVerdict::Undecided)).to_vec();
    let report = Report { anomalies: Vec::new(), levels, orders: Vec::new() };
    let mut search = SourceSearch { repeats, requested, assume, report, steps_left: budget.0 };
    search.add_anomalies(definite::find_definite_anomalies(repeats, assume));
    if !search.undecided_levels().is_empty() {
        search.try_choices(&guess_sources(repeats, &repeats.empty_choices()));
    }
    if versions.is_empty() {
        search.try_serial_orders(budget);
    }
    search.search_branches();
    let mut report = search.report;
    report.anomalies.sort_by_key(|anomaly| anomaly.kind);
    let strongest = report.strongest_levels();
    report.orders.retain(|order| strongest.contains(&order.level));
    report.orders.sort_by_key(|order| order.level);
    report
}

struct SourceSearch<'r> {
    repeats: &'r RepeatedValues<'r>,
    requested: Option<Level>,
    assume: Assumptions,
    report: Report,
    steps_left: u64,
}

/// A node of the search tree: the sources chosen so far, by slot, and the levels that they do not
/// yet violate.
struct Branch {
    path: Vec<(usize, Source)>,
    levels: Vec<Level>,
}

/// The evidence accumulated from all branches that violate a level.
#[derive(Default)]
struct Refutation {
    kinds: BTreeSet<AnomalyKind>,
    txns: BTreeSet<u32>,
    /// The first write group on which the search branched.
    group: Option<usize>,
}

impl SourceSearch<'_> {
    /// Returns the requested levels that are still undecided.
    fn undecided_levels(&self) -> Vec<Level> {
        let wanted = |level: &Level| self.requested.is_none_or(|requested| requested == *level);
        let undecided = |level: &Level| self.report.verdict_for(*level) == LevelVerdict::Undecided;
        Level::ALL.into_iter().filter(wanted).filter(undecided).collect()
    }

    fn set_verdicts(&mut self, verdict: LevelVerdict, applies: impl Fn(Level) -> bool) {
        for (level, known) in &mut self.report.levels {
            if *known == LevelVerdict::Undecided && applies(*level) {
                *known = verdict;
            }
        }
    }

    fn add_anomalies(&mut self, anomalies: Vec<Anomaly>) {
        let forbids = |level: Level| anomalies.iter().any(|anomaly| level.forbids(anomaly.kind));
        self.set_verdicts(LevelVerdict::Violated, forbids);
        self.report.anomalies.extend(anomalies);
    }

    fn add_order(&mut self, mut order: TxnOrder) {
        // A resolved history omits list reads that contradict the longest list, so it may satisfy a
        // level that the original violates. Such reads violate every level except read uncommitted.
        if self.report.verdict_for(order.level) == LevelVerdict::Violated {
            (order.level, order.snapshots) = (Level::ReadUncommitted, Vec::new());
        }
        if self.report.verdict_for(order.level) == LevelVerdict::Undecided {
            self.set_verdicts(LevelVerdict::Ok, |level| order.level.covers(level));
            self.report.orders.push(order);
        }
    }

    /// Analyses the history that results from `choices`, and charges the budget in proportion to
    /// the work.
    fn analyze_choices(&mut self, choices: &Choices) -> Report {
        let (history, versions) = self.repeats.resolve(choices);
        let pairs = history.txns.len().min(SINGLETON_SESSIONS_MAX).pow(2);
        let is_small = exhaustive::non_aborted_txns(&history).len() <= SMALL_MAX;
        let orders = if is_small { ORDER_STEPS } else { 0 };
        let cost = 16 * self.repeats.history.size() + pairs / 8;
        self.steps_left = self.steps_left.saturating_sub(cost as u64 + orders);
        analyze_distinct_values(&history, &versions, (self.requested, self.assume), Budget(orders))
    }

    /// Analyses a complete choice of sources and marks the levels that it satisfies as `Ok`.
    fn try_choices(&mut self, choices: &Choices) -> Report {
        let report = self.analyze_choices(choices);
        report.orders.iter().for_each(|order| self.add_order(order.clone()));
        report
    }

    /// Searches for a serial order. Serial execution compares values directly, so no sources need
    /// to be chosen.
    fn try_serial_orders(&mut self, budget: Budget) {
        let history = self.repeats.history;
        let is_ruled_out = self.report.verdict_for(Level::Serializable) == LevelVerdict::Violated;
        if is_ruled_out || self.undecided_levels().is_empty() {
            return;
        }
        let serial = serial::search_repeated_values(history, (self.requested, self.assume), budget);
        let mut anomalies = serial.anomalies(history);
        anomalies.retain(|found| self.report.anomalies.iter().all(|it| !subsumes(it, found)));
        describe_anomalies(history, &mut anomalies);
        self.add_anomalies(anomalies);
        if let Some((level, commits)) = serial.order {
            let order = TxnOrder { level, commits, snapshots: Vec::new() };
            if verify_level(history, self.assume, level, &order).is_ok() {
                self.add_order(order);
            }
        }
    }

    /// Searches depth first until all requested levels are decided or the budget is exhausted.
    fn search_branches(&mut self) {
        let mut refutations: BTreeMap<Level, Refutation> = self
            .undecided_levels()
            .into_iter()
            .map(|level| (level, Refutation::default()))
            .collect();
        let mut stack = vec![Branch { path: Vec::new(), levels: self.undecided_levels() }];
        while let Some(Branch { path, mut levels }) = stack.pop() {
            let open = self.undecided_levels();
            levels.retain(|level| open.contains(level) && refutations.contains_key(level));
            if levels.is_empty() {
                continue;
            }
            if self.steps_left == 0 {
                refutations.retain(|level, _| !levels.contains(level));
                continue;
            }
            let mut choices = self.repeats.empty_choices();
            path.iter().for_each(|&(slot, source)| choices[slot] = Some(source));
            let guessed = guess_sources(self.repeats, &choices);
            let full = self.try_choices(&guessed);
            // A level cannot be refuted if at least one choice does not violate it.
            let is_broken = |level: &Level| full.verdict_for(*level) == LevelVerdict::Violated;
            refutations.retain(|level, _| !levels.contains(level) || is_broken(level));
            levels.retain(is_broken);
            if levels.is_empty() {
                continue;
            }
            let partial =
                if choices == guessed { full.clone() } else { self.analyze_choices(&choices) };
            levels.retain(|level| {
                let anomaly = partial.anomalies.iter().find(|it| level.forbids(it.kind));
                if let (Some(anomaly), Some(refutation)) = (anomaly, refutations.get_mut(level)) {
                    refutation.kinds.insert(anomaly.kind);
                    refutation.txns.extend(&anomaly.txns);
                    let reads = path.iter().filter_map(|&(slot, _)| self.repeats.slots[slot].read);
                    refutation.txns.extend(reads.map(|(reader, _)| reader));
                    let first = path.first().map(|&(slot, _)| self.repeats.slots[slot].group);
                    refutation.group = refutation.group.or(first);
                }
                anomaly.is_none()
            });
            let Some(&weakest) = levels.first() else { continue };
            let slot = select_branch_slot(self.repeats, &choices, &guessed, &full, weakest);
            let dirty = weakest == Level::ReadUncommitted;
            let sources = candidate_sources(self.repeats, slot, &choices, guessed[slot], dirty);
            self.steps_left =
                self.steps_left.saturating_sub((sources.len() * (path.len() + 1)) as u64);
            for source in sources.into_iter().rev() {
                let path = [&path[..], &[(slot, source)]].concat();
                stack.push(Branch { path, levels: levels.clone() });
            }
        }
        for (level, refutation) in refutations {
            if self.report.verdict_for(level) == LevelVerdict::Undecided {
                self.report_refutation(level, refutation);
            }
        }
    }

    fn report_refutation(
        &mut self,
        level: Level,
        Refutation { kinds, mut txns, group }: Refutation,
    ) {
        let history = self.repeats.history;
        if level == Level::StrictSerializable && !history.has_lists() {
            // For strict serializability, the proof is a set of transactions that no serial order
            // contains.
            txns = (0..history.txns.len() as u32).collect();
            txns.retain(|&id| history.txns[id as usize].outcome == TxnOutcome::Committed);
        }
        let kinds: Vec<&str> = kinds.into_iter().map(AnomalyKind::name).collect();
        let mut message = format!("whichever write each read observed, {level} is violated");
        if !kinds.is_empty() {
            message += &format!(" by {}", kinds.join(" or "));
        }
        if let Some(group) = group {
            message += &format!(" ({})", describe_repeated_value(self.repeats, group));
        }
        let (kind, txns) = (AnomalyKind::NotAt(level), txns.into_iter().collect());
        let mut anomalies =
            vec![Anomaly { kind, txns, cycle: Vec::new(), sentence: message + "." }];
        describe_anomalies(history, &mut anomalies);
        self.add_anomalies(anomalies);
    }
}

/// Returns true if `known` violates every level that `found` violates.
fn subsumes(known: &Anomaly, found: &Anomaly) -> bool {
    Level::ALL.into_iter().all(|level| !level.forbids(found.kind) || level.forbids(known.kind))
}

/// Completes `choices` with the most likely source for each unresolved slot.
fn guess_sources(repeats: &RepeatedValues<'_>, choices: &Choices) -> Choices {
    let mut guessed = choices.clone();
    let outcome = |txn: u32| repeats.history.txns[txn as usize].outcome;
    for group in &repeats.groups {
        // Assign writes to occurrences in order, using as few uncommitted writes as possible.
        let slots = &mut guessed[group.occurrences.clone()];
        let mut unused = vec![true; group.writes.len()];
        for source in slots.iter() {
            if let Some(Source::Write(index)) = source {
                unused[*index] = false;
            }
        }
        let mut writes: Vec<usize> = (0..unused.len()).filter(|&index| unused[index]).collect();
        writes.sort_by_key(|&index| {
            let write = group.writes[index];
            (!write.visible, outcome(write.txn) != TxnOutcome::Committed)
        });
        writes.truncate(slots.iter().filter(|source| source.is_none()).count());
        writes.sort_unstable();
        for (source, index) in slots.iter_mut().filter(|source| source.is_none()).zip(writes) {
            *source = Some(Source::Write(index));
        }
    }
    for (&slot, source) in repeats.slots.iter().zip(&mut guessed) {
        if let (Some((reader, _)), None) = (slot.read, *source) {
            *source = Some(latest_source(repeats, slot, reader));
        }
    }
    guessed
}

/// Returns the last visible write that ended before the reader ended, falling back to the earliest
/// source.
fn latest_source(repeats: &RepeatedValues<'_>, slot: ObservationSlot, reader: u32) -> Source {
    let (history, group) = (repeats.history, &repeats.groups[slot.group]);
    let end = (end_time(history, reader), reader);
    let visible = &group.writes[..group.visible];
    let earlier = visible.partition_point(|write| (end_time(history, write.txn), write.txn) < end);
    let latest = earlier.checked_sub(1).map(Source::Write);
    latest.or_else(|| repeats.visible_sources(slot).next()).unwrap_or(Source::Write(0))
}

/// Returns the unresolved slot whose guessed source most likely caused an anomaly that `level`
/// forbids.
fn select_branch_slot(
    repeats: &RepeatedValues<'_>,
    choices: &Choices,
    guessed: &Choices,
    report: &Report,
    level: Level,
) -> usize {
    let anomaly = report.anomalies.iter().find(|anomaly| level.forbids(anomaly.kind));
    let involved: BTreeSet<u32> = anomaly.iter().flat_map(|it| &it.txns).copied().collect();
    let distance = |&index: &usize| {
        let slot = repeats.slots[index];
        let reads = slot.read.is_some_and(|(reader, _)| involved.contains(&reader));
        let writes = &repeats.groups[slot.group].writes;
        let wrote =
            matches!(guessed[index], Some(Source::Write(it)) if involved.contains(&writes[it].txn));
        (!reads, !wrote)
    };
    let unchosen = (0..choices.len()).filter(|&index| choices[index].is_none());
    unchosen.min_by_key(distance).expect("some slot must be unresolved if the two analyses differ")
}

/// Returns the remaining sources for a slot, closest to the guessed source first. Sources that read
/// committed forbids are included only if `dirty` is set or no other source remains.
fn candidate_sources(
    repeats: &RepeatedValues<'_>,
    index: usize,
    choices: &Choices,
    guessed: Option<Source>,
    dirty: bool,
) -> Vec<Source> {
    let slot = repeats.slots[index];
    let group = &repeats.groups[slot.group];
    let taken = if slot.read.is_some() { &[] } else { &choices[group.occurrences.clone()] };
    let is_free = |source: &Source| !taken.contains(&Some(*source));
    let mut sources: Vec<Source> = repeats.visible_sources(slot).filter(is_free).collect();
    if dirty || sources.is_empty() {
        sources.retain(|source| *source == Source::Initial);
        sources.extend((0..group.writes.len()).map(Source::Write).filter(is_free));
    }
    if slot.read.is_none() && !repeats.history.has_lists() {
        // A user-supplied version order lists every committed write.
        let is_committed = |source: &Source| {
            let Source::Write(index) = *source else { return false };
            let write = group.writes[index];
            write.visible
                && repeats.history.txns[write.txn as usize].outcome == TxnOutcome::Committed
        };
        let open = taken.iter().filter(|source| source.is_none()).count();
        if sources.iter().filter(|source| is_committed(source)).count() == open {
            sources.retain(is_committed);
        }
    }
    let rank = |source: Source| match source {
        Source::Initial => 0,
        Source::Write(index) => index + 1,
    };
    sources.sort_by_key(|&source| rank(source).abs_diff(guessed.map_or(0, rank)));
    sources
}
