//! Measures how the checkers scale with the length of generated histories:
//! `cargo bench --bench growth`.
//!
//! Reports the thread CPU time of the fastest of three runs. Arguments select the cases whose
//! output line contains them.

use cpu_time::ThreadTime;
use squall_check::{
    Budget, CasRegister, HistoryGenerator, InjectedBug, PriorityQueue, Queue, Register, Serve, Set,
    Stack, ValueDistribution, Verdict, linearizable,
};
use std::time::Duration;

fn main() {
    println!("model, values, flaw, operations, clients, pending, verdict, seconds");
    let sizes = [(10_000, 10, 0), (10_000, 10, 16), (100_000, 10, 0), (100_000, 10, 16)];
    let hard = [(1_000, 30, 24), (10_000, 30, 24), (2_000, 10, 300)];
    for (operations, clients, pending) in sizes.into_iter().chain(hard) {
        for flaw in [InjectedBug::None, InjectedBug::Stale { lag: 100 }, InjectedBug::Lost] {
            for values in [ValueDistribution::Distinct, ValueDistribution::Few(3)] {
                let generator = HistoryGenerator {
                    seed: 7,
                    clients,
                    operations,
                    keys: 1,
                    pending,
                    values,
                    flaw,
                };
                run_benchmark::<Register>("register", generator);
                run_benchmark::<CasRegister>("cas-register", generator);
            }
        }
    }
    for operations in [10_000, 100_000, 1_000_000] {
        for flaw in [InjectedBug::None, InjectedBug::Stale { lag: 100 }, InjectedBug::Lost] {
            let (values, pending) = (ValueDistribution::Distinct, 0);
            let generator = HistoryGenerator {
                seed: 7,
                clients: 10,
                operations,
                keys: 1,
                pending,
                values,
                flaw,
            };
            run_benchmark::<Register>("register", generator);
            run_benchmark::<Queue>("queue", generator);
            run_benchmark::<Set>("set", generator);
            run_benchmark::<Stack>("stack", generator);
            let generator = HistoryGenerator { clients: 5, ..generator };
            run_benchmark::<PriorityQueue>("priority-queue", generator);
            for values in [3, 100, 1000].map(ValueDistribution::Few) {
                let generator = HistoryGenerator { values, ..generator };
                run_benchmark::<PriorityQueue>("priority-queue", generator);
                run_benchmark::<Queue>("queue", generator);
                run_benchmark::<Stack>("stack", generator);
            }
        }
    }
}

fn run_benchmark<M: Serve>(name: &str, generator: HistoryGenerator) {
    let HistoryGenerator { clients, operations, pending, values, flaw, .. } = generator;
    let values = match values {
        ValueDistribution::Distinct => String::from("distinct"),
        ValueDistribution::Few(few) => format!("few({few})"),
    };
    let flaw = match flaw {
        InjectedBug::None => "none",
        InjectedBug::Stale { .. } => "stale",
        InjectedBug::Lost => "lost",
    };
    let line = format!("{name}, {values}, {flaw}, {operations}, {clients}, {pending}");
    let mut filters = std::env::args().skip(1).filter(|argument| !argument.starts_with("--"));
    if !filters.all(|filter| line.contains(&filter)) {
        return;
    }
    let history = generator.generate::<M>();
    let mut fastest = Duration::MAX;
    let mut verdict = "";
    for _ in 0..3 {
        let start = ThreadTime::now();
        verdict = match linearizable::<M>(&history, Budget(100_000_000)) {
            Verdict::Ok(_) => "ok",
            Verdict::Violated(_) => "violated",
            Verdict::Undecided => "undecided",
        };
        fastest = fastest.min(start.elapsed());
        if fastest > Duration::from_secs(5) {
            break;
        }
    }
    println!("{line}, {verdict}, {:.4}", fastest.as_secs_f64());
}
