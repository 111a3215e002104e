//! Checks that the cost of a run grows roughly linearly with its length. Run it with
//! `cargo bench -p squall-scenarios --bench growth [-- PROTOCOL...]`.
//!
//! Each protocol's `everything` scenario runs at two lengths that differ by a factor of ten, each
//! in a separate process and with the same fault and operation rates. The benchmark fails if CPU
//! time or peak memory grows by a factor of more than 15.

use cpu_time::ProcessTime;
use squall::engine::run::Ending;
use squall::engine::scenario::Document;
use squall::engine::subject::Planner;
use squall_cli::Catalogue;
use squall_scenarios::catalogue;
use std::collections::BTreeSet;
use std::process::{Command, ExitCode, Stdio};

/// The short and the long run length, as multiples of the scenario's duration.
const SCALES: [u64; 2] = [4, 40];
const GROWTH_MAX: f64 = 15.0;
const SEED: u64 = 1;
/// Maximum number of measurements for a protocol that exceeds the limit. Host load can only add
/// time, so the lowest CPU time at each length is used.
const ATTEMPTS: u32 = 3;
/// Command-line flag that makes this program run one scenario and print its cost.
const CHILD_FLAG: &str = "--measure";

const CRASHES: &str = r#"chaos.crash={ every = "5s", down = "500ms..3s" }"#;

/// Replacement scenarios for protocols without an `everything` scenario, with settings that make
/// faults recur.
const SUBSTITUTES: [(&str, &[&str]); 7] = [
    ("cache/hot-key", &[CRASHES, "measures={}"]),
    (
        "eureka/steady",
        &[r#"chaos.partition={ every = "5m", for = "5s..20s" }"#, "checks.always=[]"],
    ),
    ("locks/fenced-lease", &[r#"chaos.pause={ every = "5s", for = "1s..4s" }"#]),
    ("openraft/partition", &[]),
    ("redis/crashes", &[]),
    ("relay/slow-backend", &[CRASHES, "measures={}"]),
    // Each snapshot rewrites the retained log entries. With the default limit, the short run would
    // never retain as many entries as the long run.
    ("tikv-raft/partition", &["config.keep_entries=200"]),
];

#[derive(Clone, Copy)]
struct RunCost {
    events: u64,
    cpu_micros: u64,
    peak_kib: u64,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let catalogue = catalogue();
    if let [flag, protocol, scale] = &arguments[..]
        && flag == CHILD_FLAG
    {
        let cost =
            run_and_measure(&catalogue, protocol, scale.parse().expect("the scale is a number"));
        println!("{} {} {}", cost.events, cost.cpu_micros, cost.peak_kib);
        return ExitCode::SUCCESS;
    }

    let all: BTreeSet<&str> =
        catalogue.scenarios().filter_map(|(name, _)| name.split('/').next()).collect();
    let mut protocols: Vec<&str> = arguments.iter().map(String::as_str).collect();
    protocols.retain(|argument| !argument.starts_with("--"));
    if let Some(unknown) = protocols.iter().find(|protocol| !all.contains(*protocol)) {
        eprintln!("unknown protocol `{unknown}`; expected one of {all:?}");
        return ExitCode::from(2);
    }
    if protocols.is_empty() {
        protocols.extend(all);
    }
    println!("{:<18}{:>28}{:>24}{:>24}", "protocol", "events", "CPU ms", "peak MiB");
    protocols.retain(|protocol| !is_within_limit(protocol));
    if protocols.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("cost grows more than {GROWTH_MAX} times: {}", protocols.join(", "));
    ExitCode::FAILURE
}

/// Measures a protocol at both lengths, prints a table row, and returns true if the growth is
/// within the limit.
fn is_within_limit(protocol: &str) -> bool {
    let within = |[short, long]: [RunCost; 2]| {
        growth_ratio(short.cpu_micros, long.cpu_micros) <= GROWTH_MAX
            && growth_ratio(short.peak_kib, long.peak_kib) <= GROWTH_MAX
    };
    let mut costs = SCALES.map(|scale| measure_in_child_process(protocol, scale));
    for _ in 1..ATTEMPTS {
        if within(costs) {
            break;
        }
        for (cost, scale) in costs.iter_mut().zip(SCALES) {
            cost.cpu_micros =
                cost.cpu_micros.min(measure_in_child_process(protocol, scale).cpu_micros);
        }
    }
    let [short, long] = costs;
    let cell = |short: u64, long: u64, unit: u64| {
        format!("{} to {} ({:.1}x)", short / unit, long / unit, growth_ratio(short, long))
    };
    println!(
        "{protocol:<18}{:>28}{:>24}{:>24}",
        cell(short.events, long.events, 1),
        cell(short.cpu_micros, long.cpu_micros, 1000),
        cell(short.peak_kib, long.peak_kib, 1024),
    );
    within(costs)
}

fn growth_ratio(short: u64, long: u64) -> f64 {
    long as f64 / short as f64
}

/// Measures a scenario in a child process, so that peak memory reflects only that run.
fn measure_in_child_process(protocol: &str, scale: u64) -> RunCost {
    let mut child = Command::new(std::env::current_exe().expect("the benchmark has a path"));
    child.args([CHILD_FLAG, protocol, &scale.to_string()]).stderr(Stdio::inherit());
    let output = child.output().expect("the benchmark can start itself");
    assert!(output.status.success(), "{protocol} at {scale} times its length: {}", output.status);
    let printed = String::from_utf8_lossy(&output.stdout);
    let mut numbers = printed.split_whitespace().map(|number| number.parse().expect("a number"));
    let mut next = || numbers.next().expect("the child prints three numbers");
    RunCost { events: next(), cpu_micros: next(), peak_kib: next() }
}

fn run_and_measure(catalogue: &Catalogue, protocol: &str, scale: u64) -> RunCost {
    let subject = catalogue.subject(protocol).expect("scenarios are grouped by protocol");
    let planner = Planner::new(subject, scaled_scenario(catalogue, protocol, scale));
    let plan = planner.and_then(|planner| planner.plan(SEED));
    let plan = plan.unwrap_or_else(|error| panic!("{error}"));
    let outcome = subject.run(&plan, None).expect("the plan is for this protocol").outcome;
    // A run that ends early would understate the cost.
    assert_eq!(outcome.ending, Ending::Passed);
    let cpu_micros = ProcessTime::now().as_duration().as_micros() as u64;
    RunCost { events: outcome.events, cpu_micros, peak_kib: peak_rss_kib() }
}

fn scaled_scenario(catalogue: &Catalogue, protocol: &str, scale: u64) -> Document {
    let everything = format!("{protocol}/everything");
    let substitute = SUBSTITUTES.iter().find(|(name, _)| name.split('/').next() == Some(protocol));
    let (name, settings) = substitute.copied().unwrap_or((&everything, &[]));
    let (name, text) = catalogue
        .scenario_text(name)
        .unwrap_or_else(|| panic!("{protocol} needs `{everything}` or a line in SUBSTITUTES"));
    let mut document = Document::parse(name, text).expect("a shipped scenario is TOML");
    let scenario = document.scenario().expect("a shipped scenario is valid");
    let mut settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
    settings.extend([
        format!("scenario.duration={}", scenario.scenario.duration * scale),
        format!("limits.events={}", scenario.limits.events * scale),
        format!("limits.check={}", scenario.limits.check * scale),
    ]);
    // Disable swarm testing so that every seed enables every fault kind. etcd is exempt because its
    // history would then have too many indeterminate transactions for the checker to decide.
    if protocol != "etcd" {
        settings.push("chaos.swarm=false".to_string());
    }
    if let Some(operations) = scenario.workload.operations {
        settings.push(format!("workload.operations={}", operations * scale));
    }
    for setting in settings {
        document.set(&setting).unwrap_or_else(|error| panic!("{error}"));
    }
    document
}

/// Returns the peak resident set size of this process in KiB.
fn peak_rss_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("the benchmark needs Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let number = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    number.expect("/proc/self/status has VmHWM")
}
