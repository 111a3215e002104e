//! Tests of stopping, starting, limits and virtual time, with `programs/machine.c`.

use crate::harness::compiled;
use crate::probe::{PROBE, Probe, Run};
use std::collections::BTreeSet;
use std::sync::LazyLock;

tests![
    restart_lets_program_handle_sigterm,
    restart_kills_program_after_stop_timeout,
    paused_program_gets_sigterm_when_it_resumes_and_is_killed_if_it_does_not,
    second_restart_waits_for_the_shutdown,
    run_waits_for_a_restart_that_outlasts_it,
    restart_applies_changed_files,
    spares_join_in_any_order,
    readiness_limit_is_configurable,
    program_runs_as_configured_user,
    memory_limit_ends_run_with_error,
    disk_limit_causes_enospc,
    process_limit_causes_eagain,
    clock_jump_ends_only_absolute_wall_clock_waits,
    monotonic_clock_differs_between_nodes_and_seeds,
    busy_polling_advances_time,
    refused_syscall_fails_and_causes_warning,
    guide_lists_the_refused_syscalls,
];

pub(crate) static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/machine.c"));

const RESTART: Probe<'static> =
    Probe { faults: "{ at = '2s', nodes = 'n1', restart = { down = '1s' } }", ..PROBE };

fn run(test: &str, probe: Probe<'_>, case: &str) -> Run {
    probe.run(&format!("lifecycle-{test}"), &[&PROGRAM, case])
}

fn restart_lets_program_handle_sigterm() {
    let expected = ["started", "SIGTERM", "stopping", "stopping", "stopped", "started"];
    assert_eq!(run("graceful", RESTART, "slow-stop").lines("n1"), expected);
}

fn restart_kills_program_after_stop_timeout() {
    let probe = Probe { program: "stop_timeout = '1500ms'", ..RESTART };
    let expected = ["started", "SIGTERM", "stopping", "started"];
    assert_eq!(run("stop-timeout", probe, "slow-stop").lines("n1"), expected);
}

fn paused_program_gets_sigterm_when_it_resumes_and_is_killed_if_it_does_not() {
    let lines = |pause: &str| {
        let faults = format!(
            "{{ at = '1s', nodes = 'n1', for = '{pause}', pause = {{}} }}, {}",
            RESTART.faults
        );
        let probe = Probe { faults: &faults, program: "stop_timeout = '8s'", ..PROBE };
        run("paused-restart", probe, "slow-stop").lines("n1")
    };
    assert_eq!(lines("2s"), ["started", "SIGTERM", "stopping", "stopping", "stopped", "started"]);
    assert_eq!(lines("15s"), ["started", "started"]);
}

fn second_restart_waits_for_the_shutdown() {
    let faults = format!("{}, {{ at = '2100ms', nodes = 'n1', restart = {{}} }}", RESTART.faults);
    let expected = ["started", "SIGTERM", "stopping", "stopping", "stopped", "started"];
    let run = run("second-restart", Probe { faults: &faults, ..PROBE }, "slow-stop");
    assert_eq!(run.lines("n1"), expected);
}

fn run_waits_for_a_restart_that_outlasts_it() {
    let program = "stop_timeout = '5m'\nready = { prints = 'ready' }";
    let script = "trap '' TERM; echo started; sleep 1; echo ready; sleep 999";
    let run = Probe { program, ..RESTART }.run("lifecycle-late-restart", &["sh", "-c", script]);
    assert_eq!(run.lines("n1"), ["started", "ready", "started", "ready"]);
}

fn restart_applies_changed_files() {
    let probe = Probe {
        program: "files = { version = 'one', state = 'initial' }",
        faults: "{ at = '2s', nodes = 'n1', restart.config.programs.node.files.version = 'two' }",
        ..PROBE
    };
    let script = "echo $(cat version) $(cat state); echo modified >state; exec sleep 999";
    let run = probe.run("lifecycle-files", &["sh", "-c", script]);
    assert_eq!(run.lines("n1"), ["one initial", "two modified"]);
}

fn spares_join_in_any_order() {
    let probe = Probe {
        cluster: "nodes = 1, spares = 3",
        faults: "{ at = '1s', nodes = 'n4', join = {} }, { at = '2s', nodes = 'n2', join = {} }",
        ..PROBE
    };
    let run = run("spares", probe, "hostname");
    let names = ["n1", "n2", "n3", "n4"].map(|node| run.lines(node).concat());
    assert_eq!(names, ["n1", "n2", "", "n4"]);
}

fn readiness_limit_is_configurable() {
    let ending = |within: &str| {
        let program = format!("ready = {{ prints = 'ready', within = '{within}' }}");
        let probe = Probe { duration: "60s", program: &program, ..PROBE };
        run("ready", probe, "ready-after-40s").outcome["ending"].take()
    };
    assert_eq!(ending("45s"), "passed");
    let late = ending("5s");
    assert_eq!(late["violated"]["reason"], "not-ready", "{late}");
    assert!(late.to_string().contains("within 5s"), "{late}");
}

fn program_runs_as_configured_user() {
    let probe = Probe { program: "user = 'nobody'", ..PROBE };
    let expected = ["uid 65534, euid 65534, owner of new file 65534"];
    assert_eq!(run("user", probe, "user").lines("n1"), expected);
}

fn memory_limit_ends_run_with_error() {
    assert_eq!(run("memory", PROBE, "allocate").lines("n1"), ["allocated 96 MiB"]);
    let probe = Probe { program: "limits = { memory = '32MB' }", ..PROBE };
    let error = probe.error("lifecycle-limit", &[&PROGRAM, "allocate"]);
    assert!(error.contains("more than 32 MB of memory"), "{error}");
}

fn disk_limit_causes_enospc() {
    assert_eq!(run("disk", PROBE, "fill").lines("n1"), ["wrote 16 MiB"]);
    let probe = Probe { program: "limits = { disk = '8MB' }", ..PROBE };
    assert_eq!(run("disk", probe, "fill").lines("n1"), ["write: ENOSPC"]);
}

fn process_limit_causes_eagain() {
    assert_eq!(run("processes", PROBE, "fork").lines("n1"), ["forked 32 children"]);
    let probe = Probe { program: "limits = { processes = 16 }", ..PROBE };
    assert_eq!(run("processes", probe, "fork").lines("n1"), ["fork: EAGAIN"]);
}

fn clock_jump_ends_only_absolute_wall_clock_waits() {
    // Each wait is for 10 s.
    for (jump, absolute) in [("60s", 2), ("3s", 7)] {
        let faults = format!("{{ at = '2s', nodes = 'n1', clock = {{ jump = '{jump}' }} }}");
        let mut lines = run("jump", Probe { faults: &faults, ..PROBE }, "deadlines").lines("n1");
        lines.sort();
        let expected = [
            format!("absolute futex: {absolute} s"),
            format!("absolute sleep: {absolute} s"),
            format!("absolute timerfd: {absolute} s"),
            "monotonic sleep: 10 s".to_string(),
            "relative sleep: 10 s".to_string(),
        ];
        assert_eq!(lines, expected, "{jump}");
    }
}

fn monotonic_clock_differs_between_nodes_and_seeds() {
    for config in ["start = 'boot'", "start = 'ready'"] {
        let mut readings = BTreeSet::new();
        for seed in [1, 2] {
            let probe = Probe { seed, config, cluster: "nodes = 2", ..PROBE };
            let run = run("uptime", probe, "uptime");
            readings.extend(["n1", "n2"].into_iter().flat_map(|node| run.lines(node)));
        }
        assert_eq!(readings.len(), 4, "{config}: {readings:?}");
    }
}

fn busy_polling_advances_time() {
    let expected = ["clock_gettime", "sched_yield", "poll", "read", "waitpid"];
    assert_eq!(run("busy", PROBE, "busy").lines("n1"), expected);
}

fn refused_syscall_fails_and_causes_warning() {
    let run = run("refused", PROBE, "bpf");
    let lines = run.lines("n1");
    assert!(lines == ["bpf: ENOSYS"] || lines == ["bpf: EPERM"], "{lines:?}");
    let warning = &run.outcome["oversights"][0];
    assert_eq!(warning["reason"], "refused-syscall", "{}", run.outcome);
    assert!(warning.to_string().contains("bpf"), "{warning}");
}

fn guide_lists_the_refused_syscalls() {
    let page = include_str!("../../../../sim/squall/docs/emulation.md");
    let (_, section) = page.split_once("## Refused syscalls").expect("the section exists");
    let blocks = section.split("```text").skip(1).filter_map(|rest| rest.split("```").next());
    let listed: Vec<Vec<&str>> = blocks.map(|block| block.split_whitespace().collect()).collect();
    assert_eq!(listed, squall_tracer::refused_syscalls());
}
