//! Measures how transaction analysis scales with history length:
//! `cargo bench --bench transactions`.

use cpu_time::ThreadTime;
use squall_check::Budget;
use squall_check::txn::{Assumptions, Isolation, TxnGenerator, analyze};
use std::time::Duration;

fn main() {
    println!("isolation, lists, transactions, strongest, anomalies, seconds");
    for lists in [true, false] {
        for isolation in [Isolation::StrictSerializable, Isolation::Snapshot] {
            for transactions in [1_000, 10_000, 100_000] {
                if lists || transactions <= 10_000 {
                    run_benchmark(TxnGenerator {
                        transactions,
                        isolation,
                        lists,
                        ..TxnGenerator::default()
                    });
                }
            }
        }
    }
}

fn run_benchmark(generator: TxnGenerator) {
    let history = generator.generate();
    let mut fastest = Duration::MAX;
    let mut summary = String::new();
    for _ in 0..3 {
        let start = ThreadTime::now();
        let report = analyze(&history, Assumptions::default(), Budget(1_000_000));
        fastest = fastest.min(start.elapsed());
        let kinds: Vec<String> = report.counts_by_kind().keys().map(ToString::to_string).collect();
        summary = format!("{:?}, {}", report.strongest_levels(), kinds.join(" "));
    }
    let TxnGenerator { isolation, lists, transactions, .. } = generator;
    println!("{isolation:?}, {lists}, {transactions}, {summary}, {:.4}", fastest.as_secs_f64());
}
