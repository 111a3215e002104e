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
        let (said, took) = match whole {
            true => measure::<Whole<TextKv>>(&history, runs),
            false => measure::<TextKv>(&history, runs),
        };
        total = [total[0] + took[0], total[1] + took[1]];
        println!("{path},{said},{}", seconds(took));
    }
    println!("total,,{}", seconds(total));
}

fn measure<M: Model>(
    history: &History<M::Operation, M::Answer>,
    runs: u32,
) -> (&'static str, [Duration; 2]) {
    let (alone, verdict) = least(runs, || is_linearizable::<M>(history, Budget::default()));
    let (shown, _) = least(runs, || linearizable::<M>(history, Budget::default()));
    let said = match verdict {
        Some(true) => "ok",
        Some(false) => "illegal",
        None => "undecided",
    };
    (said, [alone, shown])
}

/// Returns the duration and result of the fastest of `runs` calls to `check`.
fn least<V>(runs: u32, judge: impl Fn() -> V) -> (Duration, V) {
    let run = |_| {
        let start = ThreadTime::now();
        let verdict = judge();
        (start.elapsed(), verdict)
    };
    (0..runs.max(1)).map(run).min_by_key(|run| run.0).expect("there is at least one run")
}

fn seconds([alone, shown]: [Duration; 2]) -> String {
    format!("{:.7},{:.7}", alone.as_secs_f64(), shown.as_secs_f64())
}
