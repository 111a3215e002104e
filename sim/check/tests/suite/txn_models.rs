//! Tests of models whose operations can be converted to transactions. The linearizability search
//! and the dependency analysis must agree on each history.

use squall_check::format::Datum;
use squall_check::txn::{
    Assumptions, Level, LevelVerdict, TxnOp, TxnOutcome, check_level, from_history, verify_anomaly,
};
use squall_check::{
    AuditedBank, Budget, History, HistoryGenerator, InjectedBug, Key, ListAppend, Model,
    RegisterTxn, Serve, TransactAnswer, TransactOp, TransactStep, ValueDistribution, Verdict,
    linearizable,
};

/// Runs both checkers on `count` histories of `M` and returns the number of histories with an
/// anomaly. `is_lossless` means that converting operations to transactions loses no information
/// from the responses. In that case, every non-linearizable history must also have an anomaly.
fn compare_checkers<M: Serve>(count: u64, is_lossless: bool) -> u64 {
    let (mut violated, budget) = (0, Budget::default());
    for seed in 0..count {
        let flaw = match seed % 3 {
            0 => InjectedBug::None,
            1 => InjectedBug::Lost,
            _ => InjectedBug::Stale { lag: 2 },
        };
        let (values, operations) = (ValueDistribution::Distinct, 30);
        let generator = HistoryGenerator {
            seed,
            values,
            flaw,
            operations,
            pending: 2,
            ..HistoryGenerator::default()
        };
        let history = generator.generate::<M>();
        let txns = from_history::<M>(&history);
        let result = check_level(&txns, Level::StrictSerializable, Assumptions::default(), budget);
        let order = linearizable::<M>(&history, budget);
        match (&order, result.verdict) {
            (Verdict::Ok(_), LevelVerdict::Violated) => {
                panic!(
                    "seed {seed}: the history is linearizable, but has the anomalies {:?}",
                    result.against
                );
            }
            (Verdict::Violated(evidence), LevelVerdict::Ok) if is_lossless => {
                panic!(
                    "seed {seed}: the history is strict serializable, but not linearizable: \
                     {evidence}"
                );
            }
            _ => {}
        }
        for anomaly in &result.against {
            let proof = verify_anomaly(&txns, Assumptions::default(), anomaly);
            proof.unwrap_or_else(|flaw| panic!("seed {seed}: {flaw}: {anomaly:?}"));
        }
        violated += u64::from(result.verdict == LevelVerdict::Violated);
    }
    violated
}

#[test]
fn checkers_agree_on_list_append_histories() {
    assert!(compare_checkers::<ListAppend>(300, true) > 50);
}

#[test]
fn checkers_agree_on_register_transaction_histories() {
    assert!(compare_checkers::<RegisterTxn>(300, true) > 20);
}

/// Converting bank operations to transactions loses information. A transaction records which
/// transfer produced a balance, but not the amount.
#[test]
fn checkers_agree_on_audited_bank_histories() {
    assert!(compare_checkers::<AuditedBank<4, 100>>(300, false) > 50);
}

/// Two concurrent transactions read both keys and write one key each. Neither observes the other's
/// write.
#[test]
fn write_skew_message_includes_original_operations() {
    let (x, y) = (Key(0), Key(1));
    let read = |key| TransactStep::Read { key };
    let txn = |key, value| TransactOp(vec![read(x), read(y), TransactStep::Write { key, value }]);
    let empty_reads = || TransactAnswer { found: vec![Vec::new(), Vec::new()] };
    let mut history = History::default();
    history.complete(1, txn(x, 1), empty_reads(), 3, 8);
    history.complete(2, txn(y, 2), empty_reads(), 4, 9);
    let txns = from_history::<ListAppend>(&history);
    let result_at = |level| check_level(&txns, level, Assumptions::default(), Budget::default());
    assert_eq!(result_at(Level::Snapshot).verdict, LevelVerdict::Ok);
    let skew = result_at(Level::Serializable);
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
fn rejected_and_pending_transfers_convert_to_transactions() {
    type Bank = AuditedBank<2, 5>;
    let mut state = Bank::initial();
    let transfer =
        |number, amount| squall_check::AuditedBankOp::Transfer { number, from: 0, to: 1, amount };
    let response = Bank::serve(&mut state, &transfer(7, 9));
    let rejected = Bank::transaction(&transfer(7, 9), Some(&response));
    assert!(matches!(rejected[..], [TxnOp::Read { value: Some(None), .. }]), "{rejected:?}");
    let pending = Bank::transaction(&transfer(8, 1), None);
    let is_unknown_read = |op: &&TxnOp<Datum>| matches!(op, TxnOp::Read { value: None, .. });
    assert_eq!((pending.len(), pending.iter().filter(is_unknown_read).count()), (4, 2));
    let mut history = History::default();
    history.add_pending(1, transfer(8, 1), 3);
    assert_eq!(from_history::<Bank>(&history).txns[0].outcome, TxnOutcome::Unknown);
}
