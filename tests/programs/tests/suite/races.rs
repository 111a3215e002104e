//! Tests of preemption, stalls, several CPUs and race reports.

use crate::harness::compiled;
use crate::health::SERVER;
use crate::probe::{PROBE, Probe, Run};
use serde_json::Value;
use std::sync::LazyLock;

tests![
    preemption_and_stalls_each_expose_races_reproducibly,
    race_free_programs_pass_with_all_options,
    all_sources_agree_on_the_cpus,
    restart_can_change_the_number_of_cpus,
    invalid_limits_are_rejected,
    race_report_fails_a_program_that_keeps_running,
    race_report_fails_the_run_wherever_it_is_printed,
    thread_sanitizer_report_fails_the_run,
    mention_of_a_data_race_is_no_report,
    undefined_behaviour_fails_the_run,
    reports_that_go_to_a_file_fail_the_run,
    fail_on_matches_a_line_that_never_ends,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/threads.c"));

const ALL_OPTIONS: &str = "limits = { cpus = 4, preempt = '20%', stall = '5%' }";

const REPORT: &str = r"printf '==================\nWARNING: DATA'; sleep 1; printf ' RACE
Write at 0x00c0 by goroutine 8:\n  runtime.mapassign()\n      /go/map.go:1 +0x0
  main.put()\n      /src/store.go:12 +0x4\n\n'; sleep 1
printf 'Previous read at 0x00c0 by main goroutine:
  main.get()\n      /src/store.go:7 +0x8\n==================\n'";

fn run_mode(name: &str, mode: &str, seed: u64, program: &str) -> Run {
    Probe { seed, program, ..PROBE }.run(name, &[&PROGRAM, mode])
}

fn preemption_and_stalls_each_expose_races_reproducibly() {
    for (mode, symptom) in [("book", "overbooked\n"), ("notify", "woken too early\n")] {
        let run = |seed, limits| run_mode("races-found", mode, seed, limits);
        assert_eq!(run(1, "limits.cpus = 4").lines("n1"), ["done"]);
        for limits in ["limits.preempt = '20%'", "limits.stall = '5%'"] {
            let seed = (1..=20).find(|seed| run(*seed, limits).raw_output("n1") == symptom);
            let seed = seed.unwrap_or_else(|| panic!("{limits} does not expose `{mode}`"));
            let outcome = run(seed, limits).outcome;
            assert_eq!(outcome["ending"]["violated"]["property"], "runs");
            assert_eq!(outcome, run(seed, limits).outcome);
        }
    }
}

fn race_free_programs_pass_with_all_options() {
    let always = ["limits.preempt = '100%'", "limits = { stall = '100%', max_stall = '1ms' }"];
    for (seed, limits) in (1..).zip([ALL_OPTIONS; 5].into_iter().chain(always)) {
        assert_eq!(run_mode("races-free", "locked", seed, limits).lines("n1"), ["done"]);
    }
    assert_eq!(run_mode("races-free", "compute", 1, ALL_OPTIONS).lines("n1"), ["done"]);
}

fn all_sources_agree_on_the_cpus() {
    let script = format!(
        "{} cpus; grep -c ^processor /proc/cpuinfo; grep -c '^cpu[0-9]' /proc/stat
        cd /sys/devices/system; ls -d cpu/cpu[0-9]* | wc -l; cat cpu/online node/node0/cpumap
        sleep 100",
        *PROGRAM
    );
    let lines =
        |program| Probe { program, ..PROBE }.run("cpus", &["sh", "-c", &script]).lines("n1");
    let only = "0 0 0 0 of 1 1 0";
    let (counts, pinned) = ("1 online, 1 configured", "pinned: -1 0");
    assert_eq!(lines(""), [counts, only, only, pinned, only, only, "1", "1", "1", "0", "1"]);
    let (counts, last) = ("12 online, 12 configured", "11 11 11 11 of 1 800 11");
    let (first, second) = ("3 3 3 3 of 12 fff 0-11", "4 4 4 4 of 12 fff 0-11");
    assert_eq!(
        lines("limits.cpus = 12"),
        [counts, first, second, pinned, last, last, "12", "12", "12", "0-11", "fff"]
    );
}

fn restart_can_change_the_number_of_cpus() {
    let faults = "{ at = '2s', nodes = 'n1', restart.config.programs.node.limits.cpus = 2 }";
    let script = "nproc; cat /sys/devices/system/cpu/online; exec sleep 100";
    let probe = Probe { program: "limits.cpus = 64", faults, ..PROBE };
    assert_eq!(
        probe.run("cpus-restart", &["sh", "-c", script]).lines("n1"),
        ["64", "0-63", "2", "0-1"]
    );
}

fn invalid_limits_are_rejected() {
    for (program, expected) in [
        ("limits.cpus = 0", "expected an integer from 1 to 4294967295"),
        ("limits.cpus = 65", "`limits.cpus` of `node` must be at most 64"),
        ("limits.preempt = '101%'", "more than `100%`"),
        ("limits.max_stall = '1ms'", "`limits.max_stall` of `node` needs `limits.stall`"),
    ] {
        let error = Probe { program, ..PROBE }.error("races-invalid", &["true"]);
        assert!(error.contains(expected), "{error}");
    }
}

#[track_caller]
fn assert_reports_race(outcome: &Value) {
    let violation = &outcome["ending"]["violated"];
    assert!(violation["property"] == "logs" && violation["reason"] == "data-race", "{outcome}");
}

fn race_report_fails_a_program_that_keeps_running() {
    let script = format!("({REPORT}) >&2; sleep 100");
    let outcome = PROBE.run("race-report", &["sh", "-c", &script]).outcome;
    assert_reports_race(&outcome);
    assert_eq!(
        outcome["ending"]["violated"]["sentence"],
        "n1 reported a data race: write in main.put at store.go:12; \
         previous read in main.get at store.go:7"
    );
    assert_eq!(outcome["cause"], "data race in main.get and main.put");
}

fn race_report_fails_the_run_wherever_it_is_printed() {
    let command = "command = ['sh', '-c', 'echo WARNING: DATA RACE']";
    let driver = format!("drivers = [{{ name = 'test', on = 'n1', {command} }}]");
    let probe = format!("ready.{command}");
    let prelude = format!("start = 'ready'\nsetup = [{{ on = 'n1', {command} }}]");
    for (config, program) in [("", &*probe), (&*driver, ""), (&*prelude, "")] {
        let run = Probe { config, program, ..PROBE }.run("race-commands", &["sleep", "100"]);
        assert_reports_race(&run.outcome);
    }
}

fn thread_sanitizer_report_fails_the_run() {
    let script = "echo '==================
WARNING: ThreadSanitizer: data race (pid=2)
  Read of size 4 at 0x555555558050 by main thread:
    #0 main /src/r.c:5 (r+0x1232)

  Previous write of size 4 at 0x555555558050 by thread T1:
    #0 memcpy ../tsan_interceptors_posix.cpp:1001 (libtsan.so.2+0x5e686)
    #1 put(int, int) /src/r.c:4 (r+0x11d8)

==================' >&2; sleep 100";
    let outcome = PROBE.run("race-sanitizer", &["sh", "-c", script]).outcome;
    assert_reports_race(&outcome);
    assert_eq!(
        outcome["ending"]["violated"]["sentence"],
        "n1 reported a data race: read of size 4 in main at r.c:5; \
         previous write of size 4 in put(int, int) at r.c:4"
    );
}

fn mention_of_a_data_race_is_no_report() {
    let script = "echo 'found no WARNING: DATA RACE in the log'; sleep 100";
    assert_eq!(PROBE.run("race-mention", &["sh", "-c", script]).lines("n1").len(), 1);
}

fn undefined_behaviour_fails_the_run() {
    let ending = |line: &str| {
        let script = format!("echo '{line}'; sleep 100");
        PROBE.run("undefined-behaviour", &["sh", "-c", &script]).outcome["ending"].take()
    };
    let violated = ending("r.c:5:64: runtime error: signed integer overflow");
    assert_eq!(violated["violated"]["reason"], "undefined-behaviour");
    assert_eq!(ending("recovered: runtime error: index out of range"), "passed");
    assert_eq!(ending("2025-01-01T00:00:01: runtime error: index out of range"), "passed");
}

fn reports_that_go_to_a_file_fail_the_run() {
    let outcome = |script: &str| PROBE.run("race-file", &["sh", "-c", script]).outcome;
    let warn = format!("{} warn", *SERVER);
    for script in [
        "echo WARNING: DATA RACE >race.$$; sleep 100".to_string(),
        "GORACE=log_path=stdout sh -c 'echo WARNING: DATA RACE' >log; sleep 100".to_string(),
        format!("{warn} 'WARNING: DATA RACE' 2>log"),
        format!("{warn} 'WARNING: DATA RACE' 2>/dev/null"),
    ] {
        assert_reports_race(&outcome(&script));
    }
    let undefined = outcome(&format!("{warn} 'r.c:5:64: runtime error: overflow' 2>>log"));
    assert_eq!(undefined["ending"]["violated"]["reason"], "undefined-behaviour");
    assert_eq!(outcome("echo WARNING: DATA RACE >fixture; sleep 100")["ending"], "passed");
}

fn fail_on_matches_a_line_that_never_ends() {
    let probe = Probe { program: "fail_on = ['FATAL']", ..PROBE };
    let script = "printf FAT; sleep 1; printf 'AL: lost'; sleep 100";
    let outcome = probe.run("fail-on-partial", &["sh", "-c", script]).outcome;
    let sentence = &outcome["ending"]["violated"]["sentence"];
    assert_eq!(sentence, "n1 printed a line with `FATAL`: FATAL: lost");
}
