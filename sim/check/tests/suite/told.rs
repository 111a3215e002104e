//! Tests of models whose operations can be converted to transactions. The linearizability search
//! and the dependency analysis must agree on each history.

use squall_check::format::Datum;
use squall_check::txn::{
    Assume, Level, LevelVerdict, TxnOp, TxnOutcome, judge, of_history, verify_anomaly,
};
use squall_check::{
    AuditedBank, Budget, Flaw, History, Key, ListAppend, Model, Recipe, RegisterTxn, Serve,
    TransactAnswer, TransactOp, TransactStep, Values, Verdict, linearizable,
};

/// Runs both checkers on `count` histories of `M` and returns the number of histories with an
/// anomaly. If `is_lossless`, the transactions retain all information in the responses, so every
/// non-linearizable history must also have an anomaly.
fn check<M: Serve>(count: u64, tell_all: bool) -> u64 {
    let (mut violated, budget) = (0, Budget::default());
    for seed in 0..count {
        let flaw = match seed % 3 {
            0 => Flaw::None,
            1 => Flaw::Lost,
            _ => Flaw::Stale { lag: 2 },
        };
        let (values, operations) = (Values::Distinct, 30);
        let recipe = Recipe { seed, values, flaw, operations, pending: 2, ..Recipe::default() };
        let history = recipe.make::<M>();
        let txns = of_history::<M>(&history);
        let judged = judge(&txns, Level::StrictSerializable, Assume::default(), budget);
        let order = linearizable::<M>(&history, budget);
        match (&order, judged.verdict) {
            (Verdict::Ok(_), LevelVerdict::Violated) => {
                panic!("seed {seed}: the history is linearizable, but has the anomalies {:?}", judged.against);
            }
            (Verdict::Violated(evidence), LevelVerdict::Ok) if tell_all => {
                panic!("seed {seed}: the history is strict serializable, but not linearizable: {evidence}");
            }
            _ => {}
        }
        for anomaly in &judged.against {
            let proof = verify_anomaly(&txns, Assume::default(), anomaly);
            proof.unwrap_or_else(|flaw| panic!("seed {seed}: {flaw}: {anomaly:?}"));
        }
        violated += u64::from(judged.verdict == LevelVerdict::Violated);
    }
    violated
}

#[test]
fn lists_that_are_appended_to_are_judged_as_their_model_is() {
    assert!(check::<ListAppend>(300, true) > 50);
}

#[test]
fn registers_in_transactions_are_judged_as_their_model_is() {
    assert!(check::<RegisterTxn>(300, true) > 20);
}

/// The conversion is lossy: a transaction records which transfer produced a balance, but not the
/// amount.
#[test]
fn audited_banks_are_judged_as_their_model_is() {
    assert!(check::<AuditedBank<4, 100>>(300, false) > 50);
}

/// Two concurrent transactions read both keys and write one key each. Neither observes the other's
/// write.
#[test]
fn a_write_skew_is_told_with_what_was_asked() {
    let (x, y) = (Key(0), Key(1));
    let read = |key| TransactStep::Read { key };
    let asked = |key, value| TransactOp(vec![read(x), read(y), TransactStep::Write { key, value }]);
    let nothing = || TransactAnswer { found: vec![Vec::new(), Vec::new()] };
    let mut history = History::default();
    history.complete(1, asked(x, 1), nothing(), 3, 8);
    history.complete(2, asked(y, 2), nothing(), 4, 9);
    let txns = of_history::<ListAppend>(&history);
    let found = |level| judge(&txns, level, Assume::default(), Budget::default());
    assert_eq!(found(Level::Snapshot).verdict, LevelVerdict::Ok);
    let skew = found(Level::Serializable);
    assert_eq!(skew.against[0].kind.name(), "G2-item");
    assert_eq!(
        skew.against[0].sentence,
        "c1's Txn x y x:1 (#3–#8) read the initial value of y, which #4 replaced with 2; \
         c2's Txn x y y:2 (#4–#9) read the initial value of x, which #3 replaced with 1"
    );
}

/// A rejected transfer has no writes. A transfer without a response may have performed all of its
/// writes.
#[test]
fn what_is_not_known_is_told_as_such() {
    type Bank = AuditedBank<2, 5>;
    let mut state = Bank::initial();
    let transfer =
        |number, amount| squall_check::AuditedBankOp::Transfer { number, from: 0, to: 1, amount };
    let answer = Bank::serve(&mut state, &transfer(7, 9));
    let refused = Bank::transaction(&transfer(7, 9), Some(&answer));
    assert!(matches!(refused[..], [TxnOp::Read { value: Some(None), .. }]), "{refused:?}");
    let lost = Bank::transaction(&transfer(8, 1), None);
    let unread = |op: &&TxnOp<Datum>| matches!(op, TxnOp::Read { value: None, .. });
    assert_eq!((lost.len(), lost.iter().filter(unread).count()), (4, 2));
    let mut history = History::default();
    history.pend(1, transfer(8, 1), 3);
    assert_eq!(of_history::<Bank>(&history).txns[0].outcome, TxnOutcome::Unknown);
}
