//! Compares the linearizability checkers with a brute-force search on many small histories, most of
//! which contain an injected flaw.

use crate::brute_force;
use squall_check::{
    AuditedBank, Bank, Budget, CasRegister, Completion, Counter, CounterAnswer, CounterOp,
    GrowingList, GrowingListAnswer, GrowingSet, History, HistoryGenerator, InjectedBug, Kafka, Kv,
    Lease, Lock, Log, MultiRegister, PriorityQueue, Queue, Register, RegisterTxn, Semaphore, Serve,
    Set, SplitMix64, Stack, TextKv, UniqueIds, ValueDistribution, Verdict, Whole, explain,
    is_linearizable, linearizable, linearizable_with_quantum, verify_order, verify_window,
};

/// Returns a generator for a small history. Three out of four seeds inject a flaw.
fn small_history_generator(seed: u64) -> HistoryGenerator {
    let mut rng = SplitMix64::new(seed ^ 0x5eed);
    let flaw = match (seed % 4, rng.below(2)) {
        (0, _) => InjectedBug::None,
        (_, 0) => InjectedBug::Lost,
        _ => InjectedBug::Stale { lag: 1 + rng.below(4) },
    };
    let values =
        if rng.below(3) == 0 { ValueDistribution::Distinct } else { ValueDistribution::Few(3) };
    HistoryGenerator {
        seed,
        clients: 1 + rng.below(3),
        operations: 5 + rng.below(4),
        keys: 1 + rng.below(2),
        pending: rng.below(3),
        values,
        flaw,
    }
}

/// Corrupts the history by copying one operation's result over another's. The two results must be
/// different values of the same enum variant. Does nothing if no such pair is found.
fn corrupt_result<O, A: Clone + PartialEq>(history: &mut History<O, A>, rng: &mut SplitMix64) {
    let length = history.operations.len() as u32;
    for _ in 0..64 {
        let (from, to) = (rng.below(length) as usize, rng.below(length) as usize);
        let Some(result) = history.operations[from].answer().cloned() else { continue };
        if let Completion::Ok { answer: target, .. } = &mut history.operations[to].completion
            && *target != result
            && std::mem::discriminant(target) == std::mem::discriminant(&result)
        {
            *target = result;
            return;
        }
    }
}

/// Divides all timestamps by `tick` to simulate a coarse clock, so that operations share
/// timestamps.
fn coarsen_timestamps<O, A>(history: &mut History<O, A>, tick: u64) {
    for operation in &mut history.operations {
        operation.invoked /= tick;
        if let Completion::Ok { at, .. } | Completion::Failed { at } = &mut operation.completion {
            *at /= tick;
        }
    }
}

/// Marks a random operation as failed (it had no effect), regardless of its original result.
fn fail_random_operation<O, A>(history: &mut History<O, A>, rng: &mut SplitMix64) {
    let index = rng.below(history.operations.len() as u32) as usize;
    let operation = &mut history.operations[index];
    let at = operation.completed().unwrap_or(operation.invoked + 1);
    operation.completion = Completion::Failed { at };
}

/// Compares the checkers with brute force on `count` histories and returns the number that are not
/// linearizable.
fn compare_with_brute_force<M: Serve>(count: u64) -> u64 {
    let mut violated = 0;
    for seed in 0..count {
        let generator = small_history_generator(seed);
        let mut history = generator.generate::<M>();
        let mut rng = SplitMix64::new(!seed);
        if seed % 3 == 0 {
            coarsen_timestamps(&mut history, 2 + u64::from(rng.below(3)));
        }
        if generator.flaw != InjectedBug::None && seed % 5 == 0 {
            fail_random_operation(&mut history, &mut rng);
        }
        let mut expected = brute_force::is_linearizable::<M>(&history);
        assert!(
            expected || generator.flaw != InjectedBug::None,
            "seed {seed} should be valid: {history:#?}"
        );
        for _ in 0..16 {
            if seed % 4 == 0 || !expected {
                break;
            }
            corrupt_result(&mut history, &mut rng);
            expected = brute_force::is_linearizable::<M>(&history);
        }
        violated += u64::from(!expected);
        assert_verdict_verifies::<M>(&history);
        assert_eq!(
            is_linearizable::<M>(&history, Budget::default()),
            Some(expected),
            "seed {seed}"
        );
        for verdict in [
            linearizable::<M>(&history, Budget::default()),
            linearizable_with_quantum::<M>(&history, Budget::default(), 1),
            linearizable::<Whole<M>>(&history, Budget::default()),
        ] {
            match verdict {
                Verdict::Ok(_) => assert!(expected, "seed {seed} accepted: {history:#?}"),
                Verdict::Violated(evidence) => {
                    assert!(!expected, "seed {seed} rejected, {evidence}: {history:#?}");
                }
                Verdict::Undecided => panic!("seed {seed} undecided"),
            }
        }
    }
    violated
}

/// Asserts that the independent verifier accepts the proof of the verdict. For a violation, also
/// asserts that the reported set of operations (the window) is minimal.
fn assert_verdict_verifies<M: Serve>(history: &History<M::Operation, M::Answer>) {
    match linearizable::<M>(history, Budget::default()) {
        Verdict::Ok(order) => {
            verify_order::<M>(history, &order).expect("the order should verify");
        }
        Verdict::Violated(evidence) => {
            let budget = Budget(1_000_000);
            let explanation =
                explain::<M>(history, &evidence, budget).expect("the violation should recur");
            assert!(explanation.minimal, "a small history should be fully minimised");
            let window = &explanation.window;
            verify_window::<M>(history, window, budget).unwrap_or_else(|flaw| {
                panic!("{flaw}: {explanation:?} of {history:#?}");
            });
            for omitted in window {
                let rest: Vec<_> = window.iter().copied().filter(|id| id != omitted).collect();
                let needed = verify_window::<M>(history, &rest, budget);
                assert!(needed.is_err(), "{omitted:?} is not needed: {explanation:?} {history:#?}");
            }
        }
        Verdict::Undecided => panic!("undecided: {history:#?}"),
    }
}

/// The checker matches list entries to appends without searching. This must also work when entries
/// repeat and reads are reordered.
#[test]
fn reordered_list_reads_match_brute_force() {
    for seed in 0..crate::history_count(2500) {
        let mut history = HistoryGenerator { clients: 3, ..small_history_generator(seed) }
            .generate::<GrowingList>();
        let mut rng = SplitMix64::new(!seed);
        let (one, other) = (rng.below(3) as usize, rng.below(4) as usize);
        for operation in &mut history.operations {
            if let Completion::Ok { answer: GrowingListAnswer::Entries(entries), .. } =
                &mut operation.completion
                && entries.len() > one.max(other)
            {
                entries.swap(one, other);
            }
        }
        let expected = brute_force::is_linearizable::<GrowingList>(&history);
        let verdict = linearizable_with_quantum::<GrowingList>(&history, Budget::default(), 1);
        assert_eq!(verdict.evidence().is_none(), expected, "seed {seed}: {history:#?}");
        if let Some(order) = verdict.order() {
            verify_order::<GrowingList>(&history, order).expect("the order should verify");
        }
    }
}

/// The search prunes a state that exceeds a later read, which is wrong if the counter can decrease.
#[test]
fn counters_that_decrease_or_overflow_match_brute_force() {
    let mut accepted = 0;
    for seed in 0..crate::history_count(2500) {
        let (mut history, mut rng) = (History::default(), SplitMix64::new(seed));
        let mut sum = 0_i64;
        for client in 1..8 {
            let amount = [1, 2, 3, -2, i64::MAX][rng.below(5) as usize];
            let start = u64::from(client + rng.below(3));
            let (add, end) = (CounterOp::Add(amount), start + u64::from(rng.below(3)));
            let kind = rng.below(5);
            match kind {
                0 => history.complete(client, add, CounterAnswer::Added, start, end),
                1 | 2 => history.add_pending(client, add, start),
                _ => {
                    history.complete(client, CounterOp::Read, CounterAnswer::Value(sum), start, end)
                }
            }
            sum = sum.wrapping_add(if kind < 2 { amount } else { 0 });
        }
        history.operations.sort_by_key(|operation| operation.invoked);
        let expected = brute_force::is_linearizable::<Counter>(&history);
        assert_eq!(
            is_linearizable::<Counter>(&history, Budget::default()),
            Some(expected),
            "{seed}"
        );
        accepted += u64::from(expected);
    }
    assert!((200..crate::history_count(2500)).contains(&accepted), "{accepted}");
}

#[test]
fn counter_with_many_lost_additions_is_decided() {
    let mut history = History::default();
    for client in 1..=200 {
        history.add_pending(client, CounterOp::Add(i64::from(client % 5) + 1), 0);
    }
    // The read is concurrent with both additions, and sees only the one that returns last.
    for (round, at) in (0..100).zip((1..).step_by(10)) {
        history.complete(201, CounterOp::Add(1), CounterAnswer::Added, at, at + 1);
        history.complete(202, CounterOp::Read, CounterAnswer::Value(5 * round + 4), at, at + 2);
        history.complete(203, CounterOp::Add(4), CounterAnswer::Added, at, at + 3);
    }
    assert_eq!(is_linearizable::<Counter>(&history, Budget(100_000)), Some(true));
}

/// Defines one test per model that compares the checkers with brute force.
macro_rules! models_agree {
    ($($name:ident: $model:ty),* $(,)?) => {
        $(
            #[test]
            fn $name() {
                let histories = crate::history_count(2500);
                let violated = compare_with_brute_force::<$model>(histories);
                println!("{}: {violated} of {histories} violated", stringify!($name));
                assert!(violated > 200, "only {violated} were violated");
            }
        )*
    };
}

models_agree! {
    register_matches_brute_force: Register,
    cas_register_matches_brute_force: CasRegister,
    kv_matches_brute_force: Kv,
    text_kv_matches_brute_force: TextKv,
    multi_register_matches_brute_force: MultiRegister,
    counter_matches_brute_force: Counter,
    set_matches_brute_force: Set,
    growing_set_matches_brute_force: GrowingSet,
    queue_matches_brute_force: Queue,
    stack_matches_brute_force: Stack,
    priority_queue_matches_brute_force: PriorityQueue,
    lock_matches_brute_force: Lock,
    semaphore_matches_brute_force: Semaphore<2>,
    log_matches_brute_force: Log,
    growing_list_matches_brute_force: GrowingList,
    lease_matches_brute_force: Lease,
    unique_ids_match_brute_force: UniqueIds,
    kafka_matches_brute_force: Kafka,
    bank_matches_brute_force: Bank<3, 5>,
    audited_bank_matches_brute_force: AuditedBank<3, 5>,
    register_txn_matches_brute_force: RegisterTxn,
}
