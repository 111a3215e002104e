//! Benchmarks the checker on recorded histories: `cargo bench --bench corpus -- FILE…`.
//!
//! Reports the fastest of several runs, with and without computing evidence. Parsing is not timed.

use cpu_time::ThreadTime;
use squall_check::format::{Format, pair, read};
use squall_check::{
    Budget, FailMeans, History, Model, TextKv, Whole, decode, is_linearizable, linearizable,
};
use std::fs::File;
use std::time::Duration;

fn main() {
    let whole = std::env::args().any(|argument| argument == "--whole");
    let runs = std::env::args().find_map(|argument| argument.strip_prefix("--runs=")?.parse().ok());
    let runs: u32 = runs.unwrap_or(15);
    let mut total = [Duration::ZERO; 2];
    println!("file,verdict,seconds,seconds with evidence");
    for path in std::env::args().skip(1).filter(|argument| !argument.starts_with("--")) {
        let file = File::open(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        let entries = read(file, None).unwrap_or_else(|error| panic!("{path}: {error}"));
        let fail = match entries.format() {
            Format::JepsenLog => FailMeans::Mismatch,
            _ => FailMeans::DidNotHappen,
        };
        let recording = pair(entries).unwrap_or_else(|error| panic!("{path}: {error}"));
        let history =
            decode::<TextKv>(&recording, fail).unwrap_or_else(|error| panic!("{path}: {error}"));
        let (verdict, elapsed) = match whole {
            true => time_checker::<Whole<TextKv>>(&history, runs),
            false => time_checker::<TextKv>(&history, runs),
        };
        total = [total[0] + elapsed[0], total[1] + elapsed[1]];
        println!("{path},{verdict},{}", format_seconds(elapsed));
    }
    println!("total,,{}", format_seconds(total));
}

fn time_checker<M: Model>(
    history: &History<M::Operation, M::Answer>,
    runs: u32,
) -> (&'static str, [Duration; 2]) {
    let (verdict_only, verdict) =
        time_fastest_run(runs, || is_linearizable::<M>(history, Budget::default()));
    let (with_evidence, _) =
        time_fastest_run(runs, || linearizable::<M>(history, Budget::default()));
    let label = match verdict {
        Some(true) => "ok",
        Some(false) => "illegal",
        None => "undecided",
    };
    (label, [verdict_only, with_evidence])
}

/// Returns the duration and result of the fastest of `runs` calls to `check`.
fn time_fastest_run<V>(runs: u32, check: impl Fn() -> V) -> (Duration, V) {
    let run = |_| {
        let start = ThreadTime::now();
        let verdict = check();
        (start.elapsed(), verdict)
    };
    (0..runs.max(1)).map(run).min_by_key(|run| run.0).expect("there is at least one run")
}

fn format_seconds([verdict_only, with_evidence]: [Duration; 2]) -> String {
    format!("{:.7},{:.7}", verdict_only.as_secs_f64(), with_evidence.as_secs_f64())
}
