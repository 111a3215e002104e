//! Compares the linearizability checkers with a brute-force search on many small histories, most of
//! which contain an injected flaw.

use crate::brute;
use squall_check::{
    AuditedBank, Bank, Budget, CasRegister, Completion, Counter, Flaw, GrowingList,
    GrowingListAnswer, GrowingSet, History, Kafka, Kv, Lease, Lock, Log, MultiRegister,
    PriorityQueue, Queue, Recipe, Register, RegisterTxn, Semaphore, Serve, Set, Stack, TextKv,
    UniqueIds, Values, Verdict, Whole, Words, explain, is_linearizable, linearizable,
    linearizable_in_turns, verify_order, verify_window,
};

/// Returns a generator for a small history. Three out of four seeds inject a flaw.
fn small(seed: u64) -> Recipe {
    let mut words = Words::new(seed ^ 0x5eed);
    let flaw = match (seed % 4, words.below(2)) {
        (0, _) => Flaw::None,
        (_, 0) => Flaw::Lost,
        _ => Flaw::Stale { lag: 1 + words.below(4) },
    };
    let values = if words.below(3) == 0 { Values::Distinct } else { Values::Few(3) };
    Recipe {
        seed,
        clients: 1 + words.below(3),
        operations: 5 + words.below(4),
        keys: 1 + words.below(2),
        pending: words.below(3),
        values,
        flaw,
    }
}

/// Overwrites one operation's result with a different result of the same variant from another
/// operation, if such a pair is found.
fn garble<O, A: Clone + PartialEq>(history: &mut History<O, A>, words: &mut Words) {
    let length = history.operations.len() as u32;
    for _ in 0..64 {
        let (from, to) = (words.below(length) as usize, words.below(length) as usize);
        let Some(answer) = history.operations[from].answer().cloned() else { continue };
        if let Completion::Ok { answer: mine, .. } = &mut history.operations[to].completion
            && *mine != answer
            && std::mem::discriminant(mine) == std::mem::discriminant(&answer)
        {
            *mine = answer;
            return;
        }
    }
}

/// Divides all timestamps by `tick` to simulate a coarse clock, so that operations share
/// timestamps.
fn squeeze<O, A>(history: &mut History<O, A>, tick: u64) {
    for operation in &mut history.operations {
        operation.invoked /= tick;
        if let Completion::Ok { at, .. } | Completion::Failed { at } = &mut operation.completion {
            *at /= tick;
        }
    }
}

/// Marks a random operation as failed (it had no effect), regardless of its original result.
fn fail<O, A>(history: &mut History<O, A>, words: &mut Words) {
    let place = words.below(history.operations.len() as u32) as usize;
    let operation = &mut history.operations[place];
    let at = operation.completed().unwrap_or(operation.invoked + 1);
    operation.completion = Completion::Failed { at };
}

/// Compares the checkers with brute force on `count` histories and returns the number that are not
/// linearizable.
fn check<M: Serve>(count: u64) -> u64 {
    let mut violated = 0;
    for seed in 0..count {
        let recipe = small(seed);
        let mut history = recipe.make::<M>();
        let mut words = Words::new(!seed);
        if seed % 3 == 0 {
            squeeze(&mut history, 2 + u64::from(words.below(3)));
        }
        if recipe.flaw != Flaw::None && seed % 5 == 0 {
            fail(&mut history, &mut words);
        }
        let mut truth = brute::linearizable::<M>(&history);
        assert!(truth || recipe.flaw != Flaw::None, "seed {seed} should be valid: {history:#?}");
        for _ in 0..16 {
            if seed % 4 == 0 || !truth {
                break;
            }
            garble(&mut history, &mut words);
            truth = brute::linearizable::<M>(&history);
        }
        violated += u64::from(!truth);
        prove::<M>(&history);
        assert_eq!(is_linearizable::<M>(&history, Budget::default()), Some(truth), "seed {seed}");
        for verdict in [
            linearizable::<M>(&history, Budget::default()),
            linearizable_in_turns::<M>(&history, Budget::default(), 1),
            linearizable::<Whole<M>>(&history, Budget::default()),
        ] {
            match verdict {
                Verdict::Ok(_) => assert!(truth, "seed {seed} accepted: {history:#?}"),
                Verdict::Violated(evidence) => {
                    assert!(!truth, "seed {seed} rejected, {evidence}: {history:#?}");
                }
                Verdict::Undecided => panic!("seed {seed} undecided"),
            }
        }
    }
    violated
}

/// Asserts that the independent verifier accepts the proof of the verdict, and that a violation's
/// window is minimal.
fn prove<M: Serve>(history: &History<M::Operation, M::Answer>) {
    match linearizable::<M>(history, Budget::default()) {
        Verdict::Ok(order) => {
            verify_order::<M>(history, &order).expect("the order should verify");
        }
        Verdict::Violated(evidence) => {
            let budget = Budget(1_000_000);
            let explanation = explain::<M>(history, &evidence, budget).expect("the violation should recur");
            assert!(explanation.minimal, "a small history should be fully minimised");
            let window = &explanation.window;
            verify_window::<M>(history, window, budget).unwrap_or_else(|flaw| {
                panic!("{flaw}: {explanation:?} of {history:#?}");
            });
            for spare in window {
                let rest: Vec<_> = window.iter().copied().filter(|one| one != spare).collect();
                let needed = verify_window::<M>(history, &rest, budget);
                assert!(needed.is_err(), "{spare:?} is not needed: {explanation:?} {history:#?}");
            }
        }
        Verdict::Undecided => panic!("undecided: {history:#?}"),
    }
}

/// The checker matches list entries to appends without searching. This must also work when entries
/// repeat and reads are reordered.
#[test]
fn lists_with_entries_out_of_place_agree() {
    for seed in 0..crate::at_least(2500) {
        let mut history = Recipe { clients: 3, ..small(seed) }.make::<GrowingList>();
        let mut words = Words::new(!seed);
        let (one, other) = (words.below(3) as usize, words.below(4) as usize);
        for operation in &mut history.operations {
            if let Completion::Ok { answer: GrowingListAnswer::Entries(entries), .. } =
                &mut operation.completion
                && entries.len() > one.max(other)
            {
                entries.swap(one, other);
            }
        }
        let truth = brute::linearizable::<GrowingList>(&history);
        let verdict = linearizable_in_turns::<GrowingList>(&history, Budget::default(), 1);
        assert_eq!(verdict.evidence().is_none(), truth, "seed {seed}: {history:#?}");
        if let Some(order) = verdict.order() {
            verify_order::<GrowingList>(&history, order).expect("the order should verify");
        }
    }
}

/// Defines one test per model that compares the checkers with brute force.
macro_rules! models_agree {
    ($($name:ident: $model:ty),* $(,)?) => {
        $(
            #[test]
            fn $name() {
                let histories = crate::at_least(2500);
                let violated = check::<$model>(histories);
                println!("{}: {violated} of {histories} violated", stringify!($name));
                assert!(violated > 200, "only {violated} were violated");
            }
        )*
    };
}

models_agree! {
    registers_agree: Register,
    registers_with_compare_and_set_agree: CasRegister,
    key_value_stores_agree: Kv,
    stores_of_texts_agree: TextKv,
    multi_registers_agree: MultiRegister,
    counters_agree: Counter,
    sets_agree: Set,
    growing_sets_agree: GrowingSet,
    queues_agree: Queue,
    stacks_agree: Stack,
    priority_queues_agree: PriorityQueue,
    locks_agree: Lock,
    semaphores_agree: Semaphore<2>,
    logs_agree: Log,
    lists_agree: GrowingList,
    leases_agree: Lease,
    unique_ids_agree: UniqueIds,
    partitioned_logs_agree: Kafka,
    banks_agree: Bank<3, 5>,
    audited_banks_agree: AuditedBank<3, 5>,
    registers_in_transactions_agree: RegisterTxn,
}
