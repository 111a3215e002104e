//! Tests of the plans that the guided strategy generates for shipped scenarios.

use squall_engine::ids::Time;
use squall_engine::run::Ending;
use squall_engine::scenario::Document;
use squall_engine::subject::Planner;
use squall_engine::units::Span;
use squall_explore::FinishedRun;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    CrashPoints, Finding, Findings, RunSpace, Shard, StrategyKind, Sweep, SweepEnvironment, Task,
    Variant, sweep,
};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// Collects the runs of a sweep by the seed of their task.
#[derive(Default)]
struct RunLog(Mutex<BTreeMap<u64, FinishedRun>>);

impl SweepEnvironment for RunLog {
    fn clock(&self) -> Duration {
        Duration::ZERO
    }

    fn enough(&self) -> bool {
        false
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        Watchdog::new(DEFAULT_TIMEOUT, |stuck| panic!("{stuck}"))
    }

    fn ended(&self, task: Task, run: &FinishedRun) {
        self.0.lock().expect("no thread panicked").insert(task.seed, run.clone());
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the settings for a sweep of a protocol's `everything` scenario.
fn general_sweep(protocol: &str, sets: &[&str], count: u64) -> Sweep<'static> {
    let catalogue = &*Box::leak(Box::new(squall_scenarios::catalogue()));
    let (name, text) = catalogue.scenario_text(&format!("{protocol}/everything")).expect("shipped");
    let mut document = Document::parse(name, text).expect("valid TOML");
    sets.iter().for_each(|set| document.set(set).expect("a valid assignment"));
    let subject = catalogue.subject(protocol).expect("it is shipped");
    let planner = Planner::new(subject, document).expect("a valid scenario");
    Sweep {
        lanes: vec![Variant { called: name.to_string(), cell: Vec::new(), planner }],
        space: RunSpace { lanes: 1, seeds: 0..=count - 1, shard: Shard::WHOLE },
        jobs: 2,
        sets: Vec::new(),
        stop_after: None,
        findings: Findings::default(),
    }
}

fn runs(kind: StrategyKind, protocol: &str, sets: &[&str], count: u64) -> Vec<FinishedRun> {
    let settings = general_sweep(protocol, sets, count);
    let mut strategy = kind.build_strategy(&settings.lanes).expect("a valid scenario");
    let log = RunLog::default();
    sweep(&settings, &mut *strategy, &log, &mut |_| {}).expect("every plan is valid");
    log.0.into_inner().expect("no thread panicked").into_values().collect()
}

fn count_faults(runs: &[FinishedRun]) -> usize {
    runs.iter().map(|run| run.plan.faults.len()).sum()
}

/// The monitors of sagas assume that a node does not crash between its last send and its rest.
#[test]
fn aimed_faults_raise_no_false_alarm() {
    let runs = runs(StrategyKind::Guided, "saga", &[], 200);
    let injections = runs.iter().flat_map(|run| &run.report.outcome.strikes);
    let aimed = injections.filter(|it| it.fault.contains("aimed") && it.skipped.is_none());
    assert!(aimed.count() > 100);
    for run in runs {
        assert_eq!(run.report.outcome.ending, Ending::Passed, "seed {}", run.plan.seed);
    }
}

#[test]
fn pauses_affect_at_most_minority_of_each_kind() {
    let mut aimed = 0;
    for run in runs(StrategyKind::Guided, "locks", &[], 300) {
        let injections = run.report.outcome.strikes.iter();
        let pauses: Vec<_> =
            injections.filter(|it| it.kind == "pause" && it.skipped.is_none()).collect();
        for pause in &pauses {
            aimed += usize::from(pause.fault.contains("aimed"));
            assert!(pause.whom.starts_with("worker"), "{pause:?}");
            let overlaps =
                pauses.iter().filter(|it| it.at <= pause.at && Some(pause.at) < it.until);
            assert!(overlaps.clone().all(|it| it.whom == pause.whom), "{pauses:?}");
        }
    }
    assert!(aimed > 10, "{aimed}");
}

#[test]
fn membership_changes_follow_elections_or_keep_their_retry() {
    let chaos = "chaos={ membership = { every = '1s', for = '1s' }, membership_retry = '70ms', \
                 partition = { every = '1s', for = '300ms', shapes = ['bridge'] } }";
    let (mut longest_series, mut timed) = (0, 0);
    for run in runs(StrategyKind::Guided, "raft", &[chaos, "scenario.duration=14s"], 30) {
        assert_eq!(run.report.outcome.ending, Ending::Passed, "seed {}", run.plan.seed);
        let mut series = 0;
        for fault in &run.plan.faults {
            let Some(change) = &fault.membership else { continue };
            if fault.when.as_ref().is_some_and(|it| it.role.is_some()) {
                series += usize::from(!run.report.outcome.unfired.contains(&fault.name));
            } else {
                assert_eq!(change.retry, Span::millis(70));
                timed += 1;
            }
        }
        longest_series = longest_series.max(series);
    }
    assert!(longest_series >= 4 && timed > 0, "{longest_series} and {timed}");
}

#[test]
fn rate_of_faults_is_raised_unless_check_depends_on_it() {
    let plain = count_faults(&runs(StrategyKind::Uniform, "locks", &[], 100));
    assert!(count_faults(&runs(StrategyKind::Guided, "locks", &[], 100)) > 3 * plain);
    let bounded = runs(StrategyKind::Guided, "locks", &["measures.held-for={ max = \"1h\" }"], 100);
    assert!(count_faults(&bounded) < 3 * plain / 2, "{} and {plain}", count_faults(&bounded));
}

/// Returns the values that the runs have drawn for a key.
fn drawn<'a>(runs: &'a [FinishedRun], key: &str) -> Vec<&'a str> {
    let varied = runs.iter().flat_map(|run| &run.plan.varied);
    varied.filter(|(other, _)| other == key).map(|(_, value)| value.as_str()).collect()
}

#[test]
fn only_open_settings_are_varied_and_only_in_the_storm() {
    let open = runs(StrategyKind::Guided, "cache", &[], 30);
    for key in ["network.reordering", "disk.sync"] {
        assert!(drawn(&open, key).len() > 2, "{key}");
    }
    for key in ["network.latency", "network.duplication", "workload.mix", "workload.pace"] {
        assert!(drawn(&open, key).is_empty(), "{key}");
    }
    assert!(drawn(&open, "workload.keys").iter().all(|keys| ["2", "10", "50"].contains(keys)));
    let mut injections = open.iter().flat_map(|run| &run.report.outcome.strikes);
    assert!(injections.all(|it| it.until.is_none_or(|end| end <= Time::ZERO + Span::secs(7))));

    let changed =
        runs(StrategyKind::Guided, "cache", &["disk.sync=1ms", "workload={operations=20}"], 30);
    assert!(drawn(&changed, "disk.sync").is_empty());
    for key in ["workload.keys", "workload.mix", "workload.pace"] {
        assert!(drawn(&changed, key).len() > 2, "{key}");
    }
}

#[test]
fn ranges_of_vary_are_drawn_on_a_log_scale() {
    let subject = general_sweep("raft", &[], 1).lanes[0].planner.subject();
    let text = "format = 1\nscenario = { protocol = 'raft', duration = '1s' }\ncluster.nodes = 3\n\
                vary.cluster.clients = '1..64'";
    let document = Document::parse("ranges", text).expect("valid TOML");
    let planner = Planner::new(subject, document).expect("a valid scenario");
    let plan = |seed| planner.plan_on_scale(seed, true, &mut |_| {}).expect("a valid plan");
    let mut clients: Vec<u32> = (0..200).map(|seed| plan(seed).cluster.clients).collect();
    clients.sort();
    assert!(clients[0] == 1 && (5..=12).contains(&clients[100]), "{clients:?}");
    assert!((55..=64).contains(&clients[199]), "{clients:?}");
}

#[test]
fn series_of_faults_follows_the_leader_of_real_programs() {
    let catalogue = squall_scenarios::with_programs();
    let text = "format = 1\nscenario = { protocol = 'programs', duration = '20s', calm = '1s' }
        cluster = { nodes = 3, clients = 0 }
        config.programs.node = { command = ['true'], roles.leader.since = 'leads' }
        chaos.pause = { every = '4s', for = '100ms..2s' }
        chaos.crash = { every = '4s', down = '100ms..2s' }";
    let document = Document::parse("series", text).expect("valid TOML");
    let subject = catalogue.subject("programs").expect("it is shipped");
    let planner = Planner::new(subject, document).expect("a valid scenario");
    let variants = [Variant { called: "series".to_string(), cell: Vec::new(), planner }];
    let strategy = StrategyKind::Guided.build_strategy(&variants).expect("a valid scenario");
    let mut count = 0;
    for seed in 0..100 {
        let plan = strategy.plan(&variants[0], Task { number: seed, lane: 0, seed });
        let mut faults = plan.expect("a valid plan").expect("the strategy never ends").faults;
        faults.retain(|fault| !fault.name.contains("varied"));
        if faults.iter().all(|fault| fault.selectors().all(|name| name != "leader")) {
            continue;
        }
        count += 1;
        for (first, next) in faults.iter().zip(&faults[1..]) {
            let length = first.length().unwrap().high;
            assert_eq!(first.kind().name(), next.kind().name());
            assert!(length <= Span::secs(2), "{first:?}");
            let latest_end = first.at.unwrap().high + first.within.unwrap() + length;
            assert!(latest_end <= next.at.unwrap().low, "{first:?} {next:?}");
        }
    }
    assert!((25..50).contains(&count), "{count}");
}

#[test]
fn crash_points_strategy_crashes_a_node_at_each_of_its_steps() {
    let sets = [
        "chaos={}",
        "checks={}",
        "scenario.duration=2s",
        "scenario.calm=1s",
        "workload.operations=2",
    ];
    let (settings, log) = (general_sweep("raft", &sets, 10_000), RunLog::default());
    let mut strategy = CrashPoints::new(0, vec!["n1".to_string()], Span::millis(100));
    sweep(&settings, &mut strategy, &log, &mut |_| {}).expect("every plan is valid");
    let steps: Vec<u64> = strategy.points().iter().map(|point| point.step).collect();
    assert!(steps.len() > 3 && steps.is_sorted_by(|a, b| a < b), "{steps:?}");
    assert!(strategy.points().iter().any(|point| point.skipped.is_none()));
    // There is one extra run, which tries to crash at a step that the node never reaches.
    assert_eq!(log.0.into_inner().expect("no thread panicked").len(), steps.len() + 1);
}
