//! Compares the checkers for weaker consistency models with a brute-force search over all operation
//! orders.

use squall_check::{
    Budget, Guarantee, History, HistoryGenerator, Key, Kv, KvAnswer, KvOp, Model, OperationIndex,
    Order, PartitionOrder, ProofFlaw, SplitMix64, ValueDistribution, Verdict, WeakConsistency,
    check_causal, check_convergence, check_pram, check_session_guarantee, sequential,
    verify_convergence, verify_links, verify_sequential, verify_sequential_window,
    verify_weak_consistency,
};

type KvHistory = History<KvOp, KvAnswer>;

/// Generates a small history with distinct values. About half of the read results are replaced at
/// random, which makes most histories invalid.
fn generate_history(seed: u64) -> KvHistory {
    let mut rng = SplitMix64::new(seed ^ 0x3ea);
    let generator = HistoryGenerator {
        seed,
        clients: 2 + rng.below(2),
        operations: 4 + rng.below(3),
        keys: 1 + rng.below(2),
        values: ValueDistribution::Distinct,
        ..HistoryGenerator::default()
    };
    let mut history = generator.generate::<Kv>();
    history.operations.retain(|operation| !matches!(operation.operation, KvOp::Cas { .. }));
    let written: Vec<(u64, u64)> = history
        .operations
        .iter()
        .filter_map(|operation| match operation.operation {
            KvOp::Write { key, value } => Some((u64::from(key.0), value)),
            KvOp::Read { .. } | KvOp::Cas { .. } => None,
        })
        .collect();
    for operation in &mut history.operations {
        if let (KvOp::Read { key }, squall_check::Completion::Ok { answer, .. }) =
            (&operation.operation, &mut operation.completion)
        {
            let key_values: Vec<u64> =
                written.iter().filter(|w| w.0 == u64::from(key.0)).map(|w| w.1).collect();
            // Compare-and-set operations were removed above. If a read returned a value that one of
            // them wrote, its result must be replaced.
            let reads_removed_value =
                matches!(answer, KvAnswer::Value(Some(value)) if !key_values.contains(value));
            if !reads_removed_value && rng.below(2) == 0 {
                continue;
            }
            let pick = rng.below(key_values.len() as u32 + 1) as usize;
            *answer = KvAnswer::Value(key_values.get(pick).copied());
        }
    }
    history
}

/// Returns true if `accepts` holds for some permutation of `0..count`.
fn any_permutation(count: usize, accepts: &dyn Fn(&[usize]) -> bool) -> bool {
    fn permute(order: &mut Vec<usize>, fixed: usize, accepts: &dyn Fn(&[usize]) -> bool) -> bool {
        if fixed == order.len() {
            return accepts(order);
        }
        (fixed..order.len()).any(|next| {
            order.swap(fixed, next);
            let found = permute(order, fixed + 1, accepts);
            order.swap(fixed, next);
            found
        })
    }
    permute(&mut (0..count).collect(), 0, accepts)
}

/// Returns true if `order` respects each process's program order and is consistent with the
/// responses. The order may omit operations.
fn is_valid_order(history: &KvHistory, order: &[usize]) -> bool {
    let mut state = Kv::initial();
    for (position, &index) in order.iter().enumerate() {
        let operation = &history.operations[index];
        let precedes_in_process = |&&other: &&usize| {
            other < index && history.operations[other].process == operation.process
        };
        if order[position..].iter().find(precedes_in_process).is_some() {
            return false;
        }
        match Kv::step(&state, &operation.operation, operation.answer()) {
            Some(next) => state = next,
            None => return false,
        }
    }
    true
}

fn brute_force_pram(history: &KvHistory) -> bool {
    let processes: Vec<_> = history.operations.iter().map(|operation| operation.process).collect();
    processes.iter().all(|process| {
        let members: Vec<usize> = (0..history.operations.len())
            .filter(|&at| {
                let operation = &history.operations[at];
                operation.process == *process || matches!(operation.operation, KvOp::Write { .. })
            })
            .collect();
        any_permutation(members.len(), &|order| {
            let order: Vec<usize> = order.iter().map(|&position| members[position]).collect();
            is_valid_order(history, &order)
        })
    })
}

/// Returns, for each operation, the index of the write that it read from. The entry is `Some(None)`
/// for a read of the initial value, and `None` for a write.
fn read_sources(history: &KvHistory) -> Vec<Option<Option<usize>>> {
    let writer = |key, value| {
        let write = KvOp::Write { key, value };
        history.operations.iter().position(|operation| operation.operation == write)
    };
    let source = |operation: &squall_check::Operation<KvOp, KvAnswer>| match (
        &operation.operation,
        operation.answer(),
    ) {
        (KvOp::Read { key }, Some(KvAnswer::Value(value))) => {
            Some(value.and_then(|value| writer(*key, value)))
        }
        _ => None,
    };
    history.operations.iter().map(source).collect()
}

/// Returns true if some total order meets two conditions. It must respect `must_precede`. And for
/// each read, the write that the read returned must come last among the writes visible to that
/// read.
fn brute_force_visibility(
    history: &KvHistory,
    must_precede: &dyn Fn(usize, usize) -> bool,
    is_visible: &dyn Fn(usize, usize) -> bool,
) -> bool {
    let sources = read_sources(history);
    let operations = &history.operations;
    any_permutation(operations.len(), &|order| {
        let mut positions = vec![0; order.len()];
        order.iter().enumerate().for_each(|(position, &index)| positions[index] = position);
        let all = 0..order.len();
        let respects_precedence = all.clone().all(|first| {
            all.clone()
                .all(|second| !must_precede(first, second) || positions[first] < positions[second])
        });
        respects_precedence
            && all.clone().all(|reader| {
                let Some(source) = sources[reader] else { return true };
                if source.is_some_and(|writer| positions[writer] > positions[reader]) {
                    return false;
                }
                all.clone().all(|other| {
                    let is_conflicting_write =
                        matches!(operations[other].operation, KvOp::Write { .. })
                            && operations[other].operation.key()
                                == operations[reader].operation.key()
                            && Some(other) != source;
                    let before = source.is_some_and(|writer| positions[other] < positions[writer]);
                    !is_conflicting_write || before || !is_visible(other, reader)
                })
            })
    })
}

fn brute_force_causal(history: &KvHistory) -> bool {
    let sources = read_sources(history);
    let count = history.operations.len();
    let session = |first: usize, second: usize| {
        first < second && history.operations[first].process == history.operations[second].process
    };
    let direct = |first, second| session(first, second) || sources[second] == Some(Some(first));
    let row = |first| (0..count).map(|second| direct(first, second)).collect();
    let mut happens_before: Vec<Vec<bool>> = (0..count).map(row).collect();
    for via in 0..count {
        for first in 0..count {
            for second in 0..count {
                happens_before[first][second] |=
                    happens_before[first][via] && happens_before[via][second];
            }
        }
    }
    let is_visible = |first: usize, second: usize| happens_before[first][second];
    brute_force_visibility(history, &is_visible, &is_visible)
}

fn brute_force_session(history: &KvHistory, guarantee: Guarantee) -> bool {
    let sources = read_sources(history);
    let operations = &history.operations;
    let session = |first: usize, second: usize| {
        first < second && operations[first].process == operations[second].process
    };
    let write = |first: usize| matches!(operations[first].operation, KvOp::Write { .. });
    let observed_writes = |reader: usize| {
        let earlier = (0..reader).filter(move |&first| session(first, reader));
        earlier.chain([reader]).filter_map(|first| sources[first].flatten()).collect::<Vec<_>>()
    };
    let must_precede = |first: usize, second: usize| match guarantee {
        Guarantee::ReadYourWrites | Guarantee::MonotonicReads => false,
        Guarantee::MonotonicWrites => write(first) && write(second) && session(first, second),
        Guarantee::WritesFollowReads => {
            write(second)
                && (0..second).any(|r| session(r, second) && sources[r] == Some(Some(first)))
        }
    };
    let is_visible = |other: usize, reader: usize| match guarantee {
        Guarantee::ReadYourWrites => session(other, reader),
        Guarantee::MonotonicReads => {
            (0..reader).any(|r| session(r, reader) && sources[r] == Some(Some(other)))
        }
        Guarantee::MonotonicWrites => {
            observed_writes(reader).into_iter().any(|writer| session(other, writer))
        }
        Guarantee::WritesFollowReads => observed_writes(reader).into_iter().any(|writer| {
            (0..writer).any(|r| session(r, writer) && sources[r] == Some(Some(other)))
        }),
    };
    brute_force_visibility(history, &must_precede, &is_visible)
}

/// Compares a checker with brute force on `count` histories and returns the number of violations.
fn compare_with_brute_force(
    count: u64,
    order: Option<WeakConsistency>,
    verify: impl Fn(&KvHistory, &Order) -> Result<(), ProofFlaw>,
    checker: impl Fn(&KvHistory) -> Verdict,
    brute_force: impl Fn(&KvHistory) -> bool,
) -> u64 {
    let mut violated = 0;
    for seed in 0..count {
        let history = generate_history(seed);
        let is_valid = brute_force(&history);
        match checker(&history) {
            Verdict::Ok(witness) => {
                assert!(is_valid, "seed {seed} accepted: {history:#?}");
                assert_valid_witness(&history, &witness, &verify);
            }
            Verdict::Violated(evidence) => {
                assert!(!is_valid, "seed {seed} rejected, {evidence}: {history:#?}");
                if let Some(order) = order {
                    let proof = verify_links::<Kv>(&history, order, &evidence);
                    proof.unwrap_or_else(|flaw| {
                        panic!("seed {seed}: {flaw}, {evidence:?}: {history:#?}")
                    });
                }
                if order.is_none() {
                    assert_minimal_window(&history, &evidence.window);
                }
                violated += 1;
            }
            Verdict::Undecided => panic!("seed {seed} undecided: {history:#?}"),
        }
    }
    violated
}

/// Asserts that the operations in `window` prove a violation of sequential consistency, and that
/// every one of them is needed for the proof.
fn assert_minimal_window(history: &KvHistory, window: &[OperationIndex]) {
    let budget = Budget(1_000_000);
    let verify =
        |window: &[OperationIndex]| verify_sequential_window::<Kv>(history, window, budget);
    verify(window).unwrap_or_else(|flaw| panic!("{flaw}: {window:?} of {history:#?}"));
    for removed in window {
        let rest: Vec<_> = window.iter().copied().filter(|index| index != removed).collect();
        assert!(verify(&rest).is_err(), "{removed:?} is not needed: {window:?} of {history:#?}");
    }
}

/// Asserts that the verifier accepts the witness order. Also asserts that it rejects the order if
/// an operation is removed or duplicated.
fn assert_valid_witness(
    history: &KvHistory,
    witness: &Order,
    verify: &impl Fn(&KvHistory, &Order) -> Result<(), ProofFlaw>,
) {
    verify(history, witness).unwrap_or_else(|flaw| panic!("{flaw}: {witness:?} of {history:#?}"));
    let is_non_empty = |part: &usize| !witness.parts[*part].operations.is_empty();
    for part in (0..witness.parts.len()).filter(is_non_empty) {
        let is_rejected = |change: &dyn Fn(&mut Vec<OperationIndex>)| {
            let mut witness = witness.clone();
            change(&mut witness.parts[part].operations);
            verify(history, &witness).is_err()
        };
        assert!(
            is_rejected(&|order| order.truncate(order.len() - 1)),
            "an order with a missing operation was accepted: {witness:?} of {history:#?}"
        );
        assert!(
            is_rejected(&|order| order.push(order[0])),
            "an order with a duplicate was accepted: {witness:?}"
        );
    }
}

fn compare_all_checkers(count: u64) -> Vec<(&'static str, u64)> {
    let brute_force_sequential = |history: &KvHistory| {
        let all = history.operations.len();
        any_permutation(all, &|order| is_valid_order(history, order))
    };
    let weaker = |order| {
        move |h: &KvHistory, witness: &Order| verify_weak_consistency::<Kv>(h, order, witness)
    };
    let session = |guarantee| {
        let order = Some(WeakConsistency::Session(guarantee));
        let verify = weaker(WeakConsistency::Session(guarantee));
        compare_with_brute_force(
            count,
            order,
            verify,
            |h| check_session_guarantee::<Kv>(h, guarantee),
            |h| brute_force_session(h, guarantee),
        )
    };
    vec![
        (
            "sequential",
            compare_with_brute_force(
                count,
                None,
                verify_sequential::<Kv>,
                |h| sequential::<Kv>(h, Budget::default()),
                brute_force_sequential,
            ),
        ),
        (
            "causal",
            compare_with_brute_force(
                count,
                Some(WeakConsistency::Causal),
                weaker(WeakConsistency::Causal),
                check_causal::<Kv>,
                brute_force_causal,
            ),
        ),
        (
            "pram",
            compare_with_brute_force(
                count,
                Some(WeakConsistency::Pram),
                weaker(WeakConsistency::Pram),
                check_pram::<Kv>,
                brute_force_pram,
            ),
        ),
        ("read your writes", session(Guarantee::ReadYourWrites)),
        ("monotonic reads", session(Guarantee::MonotonicReads)),
        ("monotonic writes", session(Guarantee::MonotonicWrites)),
        ("writes follow reads", session(Guarantee::WritesFollowReads)),
    ]
}

#[test]
fn weak_consistency_checkers_agree_with_brute_force() {
    for (order, violated) in compare_all_checkers(crate::history_count(1500)) {
        assert!(violated > 0, "{order}: only {violated} histories were violations");
    }
}

#[test]
fn convergence_checker_detects_divergent_and_lost_values() {
    let key = Key(0);
    let mut history = KvHistory::default();
    history.complete(1, KvOp::Write { key, value: 5 }, KvAnswer::Written, 1, 4);
    history.complete(2, KvOp::Write { key, value: 7 }, KvAnswer::Written, 2, 5);
    let read = |history: &mut KvHistory, client, value, at| {
        history.complete(client, KvOp::Read { key }, KvAnswer::Value(value), at, at + 1);
    };
    read(&mut history, 3, None, 3);
    read(&mut history, 3, Some(5), 6);
    read(&mut history, 4, Some(5), 8);
    let agreed = check_convergence::<Kv>(&history);
    let agreed = agreed.order().expect("reads before the last write completed are ignored");
    assert_eq!(verify_convergence::<Kv>(&history, agreed), Ok(()));
    let mut invalid = agreed.clone();
    invalid.parts[0].operations[0] = OperationIndex(1);
    let refused = Err(ProofFlaw::Refused(OperationIndex(3)));
    assert_eq!(
        verify_convergence::<Kv>(&history, &invalid),
        refused,
        "the reads returned the value of a different write"
    );
    invalid.parts[0].operations.pop();
    invalid.parts[0].operations[0] = OperationIndex(0);
    let missing = Err(ProofFlaw::Missing(OperationIndex(4)));
    assert_eq!(verify_convergence::<Kv>(&history, &invalid), missing, "the order omits a read");
    let evidence_window = |history: &KvHistory| {
        let verdict = check_convergence::<Kv>(history);
        let evidence = verdict.evidence().expect("the replicas diverged").clone();
        evidence.window.iter().map(|index| index.0).collect::<Vec<u32>>()
    };
    let mut other = history.clone();
    read(&mut other, 5, Some(7), 10);
    assert_eq!(evidence_window(&other), [3, 5], "two replicas disagree");
    let mut lost = history.clone();
    lost.operations.truncate(3);
    read(&mut lost, 3, None, 6);
    assert_eq!(evidence_window(&lost), [3], "an acknowledged write is lost");
    let mut stuck = history;
    stuck.add_pending(6, KvOp::Write { key, value: 9 }, 10);
    read(&mut stuck, 5, Some(9), 12);
    assert!(!matches!(check_convergence::<Kv>(&stuck), Verdict::Violated(_)), "a write is pending");
}

#[test]
fn verifier_rejects_invalid_witness_orders() {
    let key = Key(0);
    let mut history = KvHistory::default();
    history.complete(1, KvOp::Write { key, value: 5 }, KvAnswer::Written, 1, 2);
    history.complete(1, KvOp::Write { key, value: 7 }, KvAnswer::Written, 3, 4);
    history.complete(1, KvOp::Read { key }, KvAnswer::Value(Some(7)), 5, 6);
    history.complete(2, KvOp::Read { key }, KvAnswer::Value(Some(5)), 7, 8);
    history.complete(2, KvOp::Read { key }, KvAnswer::Value(Some(7)), 9, 10);
    let order = |indices: &[u32], part: Option<&str>| PartitionOrder {
        part: part.map(str::to_owned),
        operations: indices.iter().copied().map(OperationIndex).collect(),
    };
    let (late, refused) = (
        |at| Err(ProofFlaw::Late(OperationIndex(at))),
        |at| Err(ProofFlaw::Refused(OperationIndex(at))),
    );
    let sequential =
        |indices| verify_sequential::<Kv>(&history, &Order { parts: vec![order(indices, None)] });
    assert_eq!(sequential(&[0, 3, 1, 2, 4]), Ok(()));
    assert_eq!(sequential(&[0, 1, 2, 3, 4]), refused(3));
    assert_eq!(sequential(&[1, 0, 3, 2, 4]), late(0));
    let verify_order = |kind, indices| {
        verify_weak_consistency::<Kv>(&history, kind, &Order { parts: vec![order(indices, None)] })
    };
    assert_eq!(verify_order(WeakConsistency::Causal, &[0, 3, 1, 2, 4]), Ok(()));
    assert_eq!(verify_order(WeakConsistency::Causal, &[1, 0, 2, 3, 4]), late(1));
    let read_your_writes = WeakConsistency::Session(Guarantee::ReadYourWrites);
    assert_eq!(verify_order(read_your_writes, &[0, 3, 1, 2, 4]), Ok(()));
    assert_eq!(verify_order(read_your_writes, &[1, 0, 2, 3, 4]), refused(2));
    assert_eq!(
        verify_order(WeakConsistency::Session(Guarantee::MonotonicReads), &[1, 0, 2, 3, 4]),
        refused(4)
    );
    assert_eq!(
        verify_order(WeakConsistency::Session(Guarantee::MonotonicWrites), &[1, 0, 2, 3, 4]),
        late(1)
    );
    let views = |second| {
        let parts = vec![order(&[0, 1, 2], Some("c1")), order(second, Some("c2"))];
        verify_weak_consistency::<Kv>(&history, WeakConsistency::Pram, &Order { parts })
    };
    assert_eq!(views(&[0, 3, 1, 4]), Ok(()));
    assert_eq!(views(&[0, 1, 3, 4]), refused(3));
}
