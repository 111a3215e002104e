//! Tests of spin hints, yield points, preemption points, and the delays that `explain` names.

use crate::harness::{TRIAL, compiled, create_empty_dir};
use crate::probe::{PROBE, Probe, Run};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

tests![
    spin_hint_lets_the_other_thread_run,
    spin_hint_does_not_yield_in_an_older_plan,
    hang_suggests_a_yield_point_that_ends_it,
    hang_in_generated_code_names_a_remedy,
    yield_point_in_a_critical_section_lets_the_other_thread_lock,
    loop_that_is_too_long_to_search_gets_a_warning,
    changing_registers_count_as_work,
    breakpoints_survive_fork_and_leave_signals_alone,
    offset_in_another_build_is_an_error,
    points_without_effect_get_warnings,
    invalid_points_are_rejected,
    preemption_point_exposes_a_race_without_a_syscall,
    syscall_log_does_not_change_a_run_with_points,
    explain_names_the_one_delay_that_a_race_needs,
    explain_does_not_blame_delays_for_another_failure,
    shrink_and_explain_keep_the_stall_fault_that_a_failure_needs,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/spin.c"));

fn run_mode(name: &str, mode: &str, seed: u64, program: &str) -> Run {
    Probe { seed, program, ..PROBE }.run(name, &[&PROGRAM, mode])
}

/// Runs a command of the command line on a scenario. Returns its exit code and all of its output.
fn squall(name: &str, probe: Probe<'_>, mode: &str, arguments: &[&str]) -> (i32, String) {
    let directory = create_empty_dir(name);
    let scenario = probe.scenario(&directory.join("kept"), &[&PROGRAM, mode]);
    fs::write(directory.join("test.toml"), scenario).expect("the directory is writable");
    let seed = probe.seed.to_string();
    squall_in(
        &directory,
        &[&[arguments[0], "test.toml", "--seed", &seed], &arguments[1..]].concat(),
    )
}

fn squall_in(directory: &Path, arguments: &[&str]) -> (i32, String) {
    let output = Command::new(TRIAL).args(arguments).current_dir(directory).output();
    let output = output.expect("squall-trial starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("no signal ends squall"), text)
}

fn first_json(output: &str) -> Value {
    let line = output.lines().next().unwrap_or_default();
    serde_json::from_str(line).unwrap_or_else(|_| panic!("{output}"))
}

/// Returns the report of a hang, and the `limits.yield_at` line that the report suggests.
fn suggestion(name: &str, mode: &str, program: &str) -> (String, String) {
    let probe = Probe { program, ..PROBE };
    let (code, report) = squall(name, probe, mode, &["run", "--handler-timeout", "2s"]);
    assert_eq!(code, 4, "{report}");
    let line = suggested_line(&report);
    (report, line)
}

fn suggested_line(report: &str) -> String {
    let line = report.lines().map(str::trim).find(|line| line.starts_with("limits.yield_at = "));
    line.unwrap_or_else(|| panic!("{report}")).to_string()
}

fn spin_hint_lets_the_other_thread_run() {
    // The loop of `spinlock` is in glibc, which may have no hint there on Arm.
    let library = cfg!(target_arch = "x86_64").then_some("spinlock");
    for mode in ["hint", "counted-hint"].into_iter().chain(library) {
        let run = run_mode("spin-hint", mode, 1, "");
        assert_eq!(run.lines("n1"), ["done"]);
        assert_eq!(run.outcome, run_mode("spin-hint", mode, 1, "").outcome);
    }
    assert_eq!(run_mode("spin-hint", "forked-hint", 1, "").lines("n1"), ["90f390f3", "done"]);
}

/// Runs the mode `spinlock` in a plan from before spin hints had breakpoints.
fn run_older_plan(program: &str, timeout: &str) -> (i32, String) {
    let directory = create_empty_dir("spin-older");
    let path = directory.join("plan.json");
    // Pinning runs the plan, so it needs a mode that ends on every architecture.
    let arguments = ["run", "--pin", path.to_str().expect("the path is UTF-8")];
    let (code, report) = squall("spin-older", Probe { program, ..PROBE }, "compute", &arguments);
    assert_eq!(code, 0, "{report}");
    let text = fs::read_to_string(&path).expect("the plan exists");
    let mut stored: Value = serde_json::from_str(&text).expect("the plan is JSON");
    stored["plan"]["config"]["revision"] = 3.into();
    stored["plan"]["config"]["programs"]["node"]["command"][1] = "spinlock".into();
    fs::write(path, stored.to_string()).expect("the directory is writable");
    squall_in(&directory, &["run", "plan.json", "--logs", "--handler-timeout", timeout])
}

fn spin_hint_does_not_yield_in_an_older_plan() {
    let (code, report) = run_older_plan("", "2s");
    assert_eq!(code, 4, "{report}");
    let line = suggested_line(&report);
    assert!(report.contains("pthread_spin_lock") && line.contains("libc.so.6+0x"), "{report}");
    let (code, report) = run_older_plan(&line, "1m");
    assert!(code == 0 && report.contains("done"), "{report}");
    assert_eq!(run_mode("spin-newer", "spinlock", 1, &line).lines("n1"), ["done"]);
}

fn hang_suggests_a_yield_point_that_ends_it() {
    for (mode, function, file) in [
        ("mutex", "poll_under_mutex", "programs-spin-c+0x"),
        ("rdtsc", "wait_for_other_thread", "programs-spin-c+0x"),
    ] {
        let (report, line) = suggestion("spin-hang", mode, "");
        assert!(report.contains(function) && line.contains(file), "{report}");
        assert!(report.contains("[config.programs.node]"), "{report}");
        let run = run_mode("spin-yields", mode, 1, &line);
        assert_eq!(run.lines("n1"), ["done"]);
        assert_eq!(run.outcome["oversights"], Value::Null);
        assert_eq!(run.outcome, run_mode("spin-yields", mode, 1, &line).outcome);
    }
}

fn hang_in_generated_code_names_a_remedy() {
    let (code, report) =
        squall("spin-jit", PROBE, "generated", &["run", "--handler-timeout", "2s"]);
    assert_eq!(code, 4, "{report}");
    assert!(report.contains("JIT compiler") && report.contains("Thread.yield()"), "{report}");
    assert!(!report.contains("yield_at"), "{report}");
}

fn yield_point_in_a_critical_section_lets_the_other_thread_lock() {
    for function in ["read_flag", "pthread_mutex_unlock"] {
        let limits = format!("limits.yield_at = ['{function}']");
        assert_eq!(run_mode("spin-locked", "mutex", 1, &limits).lines("n1"), ["done"]);
    }
    for mode in ["in-spinlock", "in-spinlock500"] {
        let run = run_mode("spin-locked", mode, 1, "limits.yield_at = ['read_flag']");
        assert_eq!(run.lines("n1"), ["done"]);
        assert_eq!(run.outcome["oversights"], Value::Null);
    }
}

fn loop_that_is_too_long_to_search_gets_a_warning() {
    let probe = Probe { program: "limits.yield_at = ['read_flag']", ..PROBE };
    let arguments = ["run", "--set", "scenario.duration='20ms'", "--handler-timeout", "10m"];
    let (_, report) = squall("spin-long", probe, "in-spinlock20000", &arguments);
    assert!(report.contains("n1 has a yield point in a very long loop"), "{report}");
}

fn changing_registers_count_as_work() {
    for mode in ["compute", "counting"] {
        assert_eq!(
            run_mode("spin-work", mode, 1, "limits.yield_at = ['add']").lines("n1"),
            ["done"]
        );
    }
}

fn breakpoints_survive_fork_and_leave_signals_alone() {
    let limits =
        "limits = { yield_at = ['read_flag'], preempt_at = ['read_flag'], stall = '100%' }";
    let lines = run_mode("spin-signals", "signals", 1, limits).lines("n1");
    assert_eq!(lines, ["own trap", "child exited with 7", "done"]);
}

fn offset_in_another_build_is_an_error() {
    let (report, line) = suggestion("spin-changed-hang", "mutex", "limits.yield_at = ['typo']");
    assert!(report.contains("`typo` in `limits.yield_at` is in no loaded program"), "{report}");
    assert!(line.contains("[\"typo\", \""), "{line}");
    let other = create_empty_dir("spin-changed-build").join("programs-spin-c");
    let status = Command::new("strip").arg("-o").arg(&other).arg(&*PROGRAM).status();
    assert!(status.expect("the C compiler comes with strip").success());
    let command = [other.to_str().expect("the path is UTF-8"), "mutex"];
    let error = Probe { program: &line, ..PROBE }.error("spin-changed", &command);
    assert!(error.contains("is not the build in which that offset was found"), "{error}");
}

fn points_without_effect_get_warnings() {
    let limits = "limits.yield_at = ['absent+0x10@1', 'never_called']
        limits.preempt_at = ['take_seat', 'never_called', 'take_set']
        limits.preempt = '1%'";
    let outcome = run_mode("spin-unused", "locked", 1, limits).outcome;
    let warnings = outcome["oversights"].as_array().expect("there are warnings");
    let absent = "is in no program or library that was loaded";
    assert_eq!(
        warnings.iter().map(|it| it["sentence"].as_str().unwrap_or_default()).collect::<Vec<_>>(),
        [
            &format!("`absent+0x10@00000001` in `limits.yield_at` of `node` {absent}"),
            "`never_called` in `limits.preempt_at` of `node` was never reached; it may be inlined",
            &format!("`take_set` in `limits.preempt_at` of `node` {absent}"),
        ]
    );
}

fn invalid_points_are_rejected() {
    for (program, expected) in [
        ("limits.yield_at = ['server+0x10']", "expected a function's name, or `FILE+0xOFFSET@"),
        ("limits.yield_at = ['']", "expected a function's name"),
        ("limits.preempt_at = ['f']", "needs `limits.preempt` or `limits.stall`"),
        ("limits = { preempt_at = ['f'], stall = '0%' }", "above 0%"),
    ] {
        let error = Probe { program, ..PROBE }.error("spin-invalid", &["true"]);
        assert!(error.contains(expected), "{error}");
    }
}

fn preemption_point_exposes_a_race_without_a_syscall() {
    for delays in ["limits.preempt = '30%'", "limits.stall = '30%'"] {
        let with_point = format!("{delays}\nlimits.preempt_at = ['take_seat']");
        let mut failures = 0;
        for seed in 1..=5 {
            let run = |mode, limits| run_mode("spin-race", mode, seed, limits);
            assert_eq!(run("book", delays).lines("n1"), ["done"]);
            assert_eq!(run("locked", &with_point).lines("n1"), ["done"]);
            let racy = run("book", &with_point);
            failures += u32::from(racy.raw_output("n1") == "overbooked\n");
            assert_eq!(racy.outcome, run("book", &with_point).outcome);
        }
        assert!(failures > 0, "{delays} does not expose the race");
    }
}

fn syscall_log_does_not_change_a_run_with_points() {
    let program = "limits = { stall = '20%', preempt_at = ['pthread_mutex_lock'] }";
    let digest = |options: &[&str]| {
        let arguments = [&["run", "--json"], options].concat();
        let (code, output) = squall("spin-log", Probe { program, ..PROBE }, "locked", &arguments);
        assert_eq!(code, 0, "{output}");
        first_json(&output)["digest"].take()
    };
    assert_eq!(digest(&[]), digest(&["--strace", "log"]));
}

fn explain_names_the_one_delay_that_a_race_needs() {
    let program = "limits = { stall = '20%', preempt_at = ['take_seat'] }";
    // Pick a seed that fails with this exact cause. If the program stalls between its message and
    // its exit, the failure has a different cause and needs two delays.
    let cause = "node ended with status 1: overbooked";
    let fails =
        |seed: &u64| run_mode("spin-seed", "book", *seed, program).outcome["cause"] == cause;
    let seed = (1..=20).find(fails).expect("a seed exposes the race");
    let probe = Probe { seed, program, ..PROBE };
    let (_, output) = squall("spin-explain", probe, "book", &["explain", "--json", "--no-shrink"]);
    let threads = first_json(&output)["threads"].take();
    assert!(threads["injected"].as_u64() > Some(1) && threads["is_minimal"] == true, "{threads}");
    let [delay] = &threads["delays"].as_array().expect("it is a list")[..] else {
        panic!("{threads}");
    };
    assert!(delay["node"] == "n1" && delay["place"] == "at take_seat", "{delay}");
    assert!(delay["stall_ns"].as_u64() > Some(0), "{delay}");
    let frame = |index: usize| delay["stack"][index].as_str().unwrap_or_default();
    assert!(frame(0).starts_with("take_seat ") && frame(1).starts_with("book "), "{delay}");
    let (_, text) = squall("spin-explain", probe, "book", &["explain", "--isolate"]);
    assert!(text.contains("the violation needs 1 of") && text.contains("      book ("), "{text}");
}

fn explain_does_not_blame_delays_for_another_failure() {
    let probe = Probe { program: "limits.preempt = '50%'\nfail_on = ['done']", ..PROBE };
    let (_, text) = squall("spin-innocent", probe, "locked", &["explain"]);
    assert!(text.contains("the violation needs none of the run's preemptions"), "{text}");
}

fn shrink_and_explain_keep_the_stall_fault_that_a_failure_needs() {
    let faults = "{ at = '1500ms', for = '600ms', nodes = 'n1', stall.syscall = 'sync' },
        { at = '3500ms', for = '300ms', nodes = 'n1', pause = {} },
        { at = '5500ms', for = '3s', nodes = 'n1', stall.syscall = 'sync' }";
    let probe = Probe { faults, ..PROBE };
    let (_, output) = squall("spin-stall", probe, "timing", &["shrink", "--json"]);
    let shrunk = first_json(&output);
    assert!(shrunk["before"]["faults"] == 3 && shrunk["after"]["faults"] == 1, "{shrunk}");
    let (_, output) = squall("spin-stall", probe, "timing", &["explain", "--json", "--no-shrink"]);
    let delays = first_json(&output)["threads"]["delays"].take();
    assert!(delays[0]["fault"] == 2 && delays[1].is_null(), "{delays}");
    assert_eq!(delays[0]["place"], "before sync");
    assert!(delays[0]["stack"].to_string().contains("sync_and_set"), "{delays}");
}
