//! Compares the isolation checker with a brute-force reference on many small histories. The
//! reference tests the axioms of Biswas and Enea against every commit order.

use squall_check::txn::{
    Anomaly, AnomalyKind as Kind, Assumptions, Isolation, Level, LevelVerdict, Report,
    Transactions, Txn, TxnGenerator, TxnOp, TxnOutcome, analyze, verify_anomaly,
};
use squall_check::{Budget, SplitMix64};

/// A transaction's external reads, each as (key, value, index of the writing transaction).
type ExternalReads = Vec<(u32, Option<u32>, Option<usize>)>;

struct AxiomChecker<'t> {
    history: &'t Transactions,
    reads: Vec<ExternalReads>,
    writes: Vec<Vec<u32>>,
    /// Adjacency matrix of the session order and the write-read relation.
    base: Vec<Vec<bool>>,
    /// Adjacency matrix of the append order that list reads reveal.
    append_order: Vec<Vec<bool>>,
    /// Transitive closure of `base`, that is, the causal order.
    causal_order: Vec<Vec<bool>>,
}

impl<'t> AxiomChecker<'t> {
    fn new(history: &'t Transactions, sessions: bool) -> Self {
        let count = history.txns.len();
        let writer = |key: u32, value: u32| {
            let (write, append) = (TxnOp::Write { key, value }, TxnOp::Append { key, value });
            let wrote = |txn: &Txn| txn.ops.contains(&write) || txn.ops.contains(&append);
            history.txns.iter().position(wrote)
        };
        let (mut reads, mut writes) = (vec![Vec::new(); count], vec![Vec::new(); count]);
        let mut base = vec![vec![false; count]; count];
        for (id, txn) in history.txns.iter().enumerate() {
            for op in &txn.ops {
                match *op {
                    TxnOp::Write { key, .. } | TxnOp::Append { key, .. } => writes[id].push(key),
                    TxnOp::List { key, values: Some(ref values) } => {
                        let writers = values.iter().filter_map(|&value| writer(key, value));
                        let from = writers.rev().find(|&from| from != id);
                        reads[id].push((key, values.last().copied(), from));
                        if let Some(from) = from {
                            base[from][id] = true;
                        }
                    }
                    TxnOp::Read { key, value: Some(value) } if !writes[id].contains(&key) => {
                        let from = value.and_then(|value| writer(key, value));
                        reads[id].push((key, value, from));
                        if let Some(from) = from {
                            base[from][id] = true;
                        }
                    }
                    _ => {}
                }
            }
            for (later, other) in history.txns.iter().enumerate().skip(id + 1) {
                base[id][later] |= sessions && other.process == txn.process;
            }
        }
        let mut causal_order = base.clone();
        for middle in 0..count {
            for from in 0..count {
                for to in 0..count {
                    causal_order[from][to] |=
                        causal_order[from][middle] && causal_order[middle][to];
                }
            }
        }
        let append_order = infer_append_order(history, &writer);
        AxiomChecker { history, reads, writes, base, append_order, causal_order }
    }

    /// Returns true if some commit order satisfies the axiom of `level`.
    fn satisfies_level(&self, level: Level) -> bool {
        let mut order: Vec<usize> = (0..self.history.txns.len()).collect();
        self.search_permutations(&mut order, 0, level)
    }

    fn search_permutations(&self, order: &mut Vec<usize>, fixed: usize, level: Level) -> bool {
        if fixed == order.len() {
            return self.is_valid_commit_order(order, level);
        }
        (fixed..order.len()).any(|next| {
            order.swap(fixed, next);
            let found = self.search_permutations(order, fixed + 1, level);
            order.swap(fixed, next);
            found
        })
    }

    fn is_valid_commit_order(&self, order: &[usize], level: Level) -> bool {
        let mut position = vec![0; order.len()];
        order.iter().enumerate().for_each(|(index, &txn)| position[txn] = index);
        let txns = &self.history.txns;
        for first in 0..order.len() {
            for second in 0..order.len() {
                let realtime = level == Level::StrictSerializable
                    && txns[first].completed.is_some_and(|done| done < txns[second].invoked);
                let before =
                    self.base[first][second] || self.append_order[first][second] || realtime;
                if before && position[first] >= position[second] {
                    return false;
                }
            }
        }
        (0..order.len()).all(|reader| {
            (0..self.reads[reader].len())
                .all(|index| self.read_satisfies_axiom(&position, reader, index, level))
        })
    }

    /// Returns true if the read observed the latest visible write: all other visible writes to the
    /// key must commit before it.
    fn read_satisfies_axiom(
        &self,
        position: &[usize],
        reader: usize,
        index: usize,
        level: Level,
    ) -> bool {
        let (key, _, from) = self.reads[reader][index];
        (0..position.len()).all(|other| {
            let is_other_writer =
                other != reader && Some(other) != from && self.writes[other].contains(&key);
            let before = from.is_some_and(|from| position[other] < position[from]);
            !is_other_writer
                || before
                || !self.is_visible_to_read(position, other, reader, index, level)
        })
    }

    fn is_visible_to_read(
        &self,
        position: &[usize],
        other: usize,
        reader: usize,
        index: usize,
        level: Level,
    ) -> bool {
        let all = 0..position.len();
        let precedes =
            |first: usize, second: usize| first == second || position[first] < position[second];
        let prefix = || all.clone().any(|via| precedes(other, via) && self.base[via][reader]);
        match level {
            Level::MonotonicAtomicView | Level::StrongSessionMonotonicAtomicView => {
                self.reads[reader][..index].iter().any(|read| read.2 == Some(other))
            }
            Level::ReadAtomic | Level::StrongSessionReadAtomic => self.base[other][reader],
            Level::Causal => self.causal_order[other][reader],
            Level::Prefix | Level::StrongSessionPrefix => prefix(),
            Level::Snapshot | Level::StrongSessionSnapshot => {
                prefix()
                    || all.clone().any(|via| {
                        let conflict =
                            self.writes[via].iter().any(|key| self.writes[reader].contains(key));
                        conflict && position[via] < position[reader] && precedes(other, via)
                    })
            }
            _ => position[other] < position[reader],
        }
    }
}

/// Returns the order of appends between transactions as an adjacency matrix. The order is inferred
/// from list reads. Each element was appended before the elements that follow it, and before any
/// element that the read did not return.
fn infer_append_order(
    history: &Transactions,
    writer: &dyn Fn(u32, u32) -> Option<usize>,
) -> Vec<Vec<bool>> {
    let count = history.txns.len();
    let mut order = vec![vec![false; count]; count];
    let appends = |key: u32| {
        history.txns.iter().flat_map(|txn| &txn.ops).filter_map(move |op| match *op {
            TxnOp::Append { key: other, value } if other == key => Some(value),
            _ => None,
        })
    };
    for op in history.txns.iter().flat_map(|txn| &txn.ops) {
        let TxnOp::List { key, values: Some(values) } = op else { continue };
        for (index, &value) in values.iter().enumerate() {
            let missing = appends(*key).filter(|other| !values.contains(other));
            for later in values[index + 1..].iter().copied().chain(missing) {
                if let (Some(first), Some(second)) = (writer(*key, value), writer(*key, later))
                    && first != second
                {
                    order[first][second] = true;
                }
            }
        }
    }
    order
}

/// Generates a small history that may violate any isolation level. Half of the histories get a
/// corrupted read.
pub(crate) fn generate_small_history(seed: u64, lists: bool) -> Transactions {
    let mut rng = SplitMix64::new(seed ^ 0x7a);
    let isolation = match rng.below(4) {
        0 => Isolation::StrictSerializable,
        1 => Isolation::Snapshot,
        _ => Isolation::ReadCommitted,
    };
    let generator = TxnGenerator {
        seed,
        clients: 2 + rng.below(2),
        transactions: 2 + rng.below(4),
        keys: 1 + rng.below(2),
        writes_per_key: 100,
        ops_max: 3,
        lists,
        isolation,
    };
    let mut history = generator.generate();
    history.txns.retain(|txn| txn.outcome == TxnOutcome::Committed);
    if rng.below(2) == 0 {
        corrupt_random_read(&mut history, &mut rng);
    }
    history
}

/// Changes one random read to return another value written to the same key, or a shorter or longer
/// list.
fn corrupt_random_read(history: &mut Transactions, rng: &mut SplitMix64) {
    let mut written: Vec<(u32, u32)> = Vec::new();
    for op in history.txns.iter().flat_map(|txn| &txn.ops) {
        if let TxnOp::Write { key, value } | TxnOp::Append { key, value } = *op {
            written.push((key, value));
        }
    }
    let mut reads = Vec::new();
    for (id, txn) in history.txns.iter().enumerate() {
        let mut own = Vec::new();
        for (index, op) in txn.ops.iter().enumerate() {
            match op {
                TxnOp::Write { key, .. } | TxnOp::Append { key, .. } => own.push(*key),
                TxnOp::Read { key, .. } | TxnOp::List { key, .. } if !own.contains(key) => {
                    reads.push((id, index, *key));
                }
                TxnOp::Read { .. } | TxnOp::List { .. } => {}
            }
        }
    }
    if reads.is_empty() {
        return;
    }
    let (id, index, key) = reads[rng.below(reads.len() as u32) as usize];
    let key_values: Vec<u32> =
        written.iter().filter(|pair| pair.0 == key).map(|pair| pair.1).collect();
    match &mut history.txns[id].ops[index] {
        TxnOp::Read { value, .. } if !key_values.is_empty() => {
            *value = Some(Some(key_values[rng.below(key_values.len() as u32) as usize]));
        }
        TxnOp::List { values: Some(values), .. } => {
            let others: Vec<u32> =
                key_values.into_iter().filter(|value| !values.contains(value)).collect();
            match rng.below(2) == 0 && !others.is_empty() {
                true => values.push(others[rng.below(others.len() as u32) as usize]),
                false => values.truncate(values.len().saturating_sub(1)),
            }
        }
        _ => {}
    }
}

/// Formats a history with one line per transaction.
pub(crate) fn format_history(history: &Transactions) -> String {
    let mut text = String::new();
    for (id, txn) in history.txns.iter().enumerate() {
        text += &format!("\n{id} {} {}-{:?}:", txn.process, txn.invoked, txn.completed);
        for op in &txn.ops {
            text += &match op {
                TxnOp::Read { key, value } => format!(" r{key}={:?}", value.flatten()),
                TxnOp::Write { key, value } => format!(" w{key}={value}"),
                TxnOp::Append { key, value } => format!(" a{key}={value}"),
                TxnOp::List { key, values } => format!(" r{key}={values:?}"),
            };
        }
    }
    text
}

pub(crate) const LEVELS: [Level; 12] = [
    Level::MonotonicAtomicView,
    Level::StrongSessionMonotonicAtomicView,
    Level::ReadAtomic,
    Level::StrongSessionReadAtomic,
    Level::Causal,
    Level::Prefix,
    Level::StrongSessionPrefix,
    Level::Snapshot,
    Level::StrongSessionSnapshot,
    Level::Serializable,
    Level::StrongSessionSerializable,
    Level::StrictSerializable,
];

/// Returns true if the axioms are enough to check this history. They do not cover basic read
/// anomalies, so the report must be free of those.
fn is_covered_by_axioms(report: &Report) -> bool {
    report.anomalies.iter().all(|anomaly| {
        !matches!(
            anomaly.kind,
            Kind::Internal
                | Kind::FutureRead
                | Kind::G1a
                | Kind::G1b
                | Kind::IncompatibleOrder
                | Kind::DuplicateElements
        )
    })
}

/// Returns true if list reads observe other transactions atomically. A read must contain either all
/// of a transaction's appends, next to each other, or none of them. The axioms cannot check this
/// because they consider only the last element.
fn appends_appear_atomically(history: &Transactions) -> bool {
    let appended = |txn: &Txn, target_key: u32| -> Vec<u32> {
        let appends = txn.ops.iter().filter_map(|op| match *op {
            TxnOp::Append { key, value } if key == target_key => Some(value),
            _ => None,
        });
        appends.collect()
    };
    history.txns.iter().enumerate().all(|(reader, txn)| {
        txn.ops.iter().all(|op| {
            let TxnOp::List { key, values: Some(values) } = op else { return true };
            history.txns.iter().enumerate().all(|(id, other)| {
                let own = appended(other, *key);
                let piece = || values.windows(own.len()).any(|piece| piece == own);
                id == reader || !own.iter().any(|value| values.contains(value)) || piece()
            })
        })
    })
}

/// Returns true if the history satisfies the axioms of `level`. The history must have only
/// committed transactions and distinct values, and `level` must be read atomic or stronger.
pub(crate) fn satisfies_axioms(history: &Transactions, report: &Report, level: Level) -> bool {
    let is_written = !report.counts_by_kind().contains_key(&Kind::UnwrittenRead);
    is_written
        && is_covered_by_axioms(report)
        && appends_appear_atomically(history)
        && AxiomChecker::new(history, level.requires_session_order()).satisfies_level(level)
}

fn compare_with_axioms(
    seeds: std::ops::Range<u64>,
    lists: bool,
) -> [(u32, u32, u32); LEVELS.len()] {
    let mut counts = [(0, 0, 0); LEVELS.len()];
    for seed in seeds {
        let history = generate_small_history(seed, lists);
        let report = analyze(&history, Assumptions::default(), Budget::default());
        if !is_covered_by_axioms(&report) || !appends_appear_atomically(&history) {
            continue;
        }
        for anomaly in &report.anomalies {
            let proof = verify_anomaly(&history, Assumptions::default(), anomaly);
            proof.unwrap_or_else(|flaw| {
                panic!("seed {seed}: {flaw}: {anomaly:?} {}", format_history(&history))
            });
            if anomaly.kind == Kind::NotSerializable {
                let fewer = Anomaly { txns: anomaly.txns[1..].to_vec(), ..anomaly.clone() };
                let proof = verify_anomaly(&history, Assumptions::default(), &fewer);
                assert!(proof.is_err(), "seed {seed}: the anomaly is not minimal: {anomaly:?}");
            }
        }
        crate::isolation_proofs::verify_level_proofs(&history, Assumptions::default(), &report)
            .unwrap_or_else(|problem| {
                panic!("seed {seed}: {problem} {}", format_history(&history))
            });
        let axioms = [false, true].map(|sessions| AxiomChecker::new(&history, sessions));
        for (level, count) in LEVELS.into_iter().zip(&mut counts) {
            let expected =
                axioms[usize::from(level.requires_session_order())].satisfies_level(level);
            match report.verdict_for(level) {
                LevelVerdict::Undecided => count.2 += 1,
                LevelVerdict::Ok => {
                    assert!(
                        expected,
                        "seed {seed}: {level} accepted: {}",
                        format_history(&history)
                    );
                    count.0 += 1;
                }
                LevelVerdict::Violated => {
                    let anomalies = &report.anomalies;
                    assert!(
                        !expected,
                        "seed {seed}: {level} rejected: {anomalies:?} {}",
                        format_history(&history)
                    );
                    count.1 += 1;
                }
            }
        }
    }
    counts
}

fn assert_levels_match_axioms(lists: bool) {
    let counts = compare_with_axioms(0..crate::history_count(4000), lists);
    for (level, (held, violated, undecided)) in LEVELS.into_iter().zip(counts) {
        println!("{level}: {held} held, {violated} violated, {undecided} undecided");
        assert!(held > 100 && violated > 10, "{level}: {held} held, {violated} violated");
        assert!(!lists || undecided * 50 < held, "{level}: {undecided} undecided");
    }
}

#[test]
fn register_isolation_verdicts_match_axioms() {
    assert_levels_match_axioms(false);
}

#[test]
fn list_isolation_verdicts_match_axioms() {
    assert_levels_match_axioms(true);
}

/// A history of up to three transactions always gets a definite verdict, even with repeated values
/// and unknown outcomes.
#[test]
fn tiny_histories_always_get_definite_verdict() {
    for seed in 0..crate::history_count(2000) {
        let mut rng = SplitMix64::new(seed);
        let generator = TxnGenerator {
            seed,
            transactions: 1 + rng.below(3),
            keys: 2,
            lists: seed % 3 == 0,
            isolation: Isolation::ReadCommitted,
            ..TxnGenerator::default()
        };
        let mut history = generator.generate();
        history.realtime = rng.below(4) > 0;
        corrupt_random_read(&mut history, &mut rng);
        for txn in &mut history.txns {
            if rng.below(4) == 0 {
                (txn.outcome, txn.completed) = (TxnOutcome::Unknown, None);
            }
            for op in &mut txn.ops {
                if let TxnOp::Write { value, .. } | TxnOp::Read { value: Some(Some(value)), .. } =
                    op
                {
                    *value %= 3;
                }
            }
        }
        let report = analyze(&history, Assumptions::default(), Budget::default());
        let undecided = report.levels.iter().find(|entry| entry.1 == LevelVerdict::Undecided);
        assert!(undecided.is_none(), "seed {seed}: {undecided:?} {}", format_history(&history));
    }
}
