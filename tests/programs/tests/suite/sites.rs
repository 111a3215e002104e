//! Tests of `limits.stall_rare`, `limits.stall_even`, `at_site` and the search that uses them.

use crate::harness::{TRIAL, compiled, create_empty_dir};
use crate::probe::{PROBE, Probe};
use std::fs;
use std::process::Command;
use std::sync::LazyLock;

tests![
    fault_begins_at_the_nth_rare_stack_or_line,
    stall_takes_the_thread_at_the_site,
    at_site_without_sites_is_rejected,
    guided_search_crashes_between_two_rare_writes,
    guided_search_stalls_at_an_infrequent_syscall,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/rare_site.c"));

const SITES: Probe<'static> =
    Probe { duration: "1500ms", program: "limits.stall_rare = '100ms'", ..PROBE };
const KILL: &str = "crash = { down = '1ms', unsynced = 'keep' }";

fn fault(nth: u32, kind: &str) -> String {
    format!("{{ at = '300ms', nodes = 'n1', at_site = {{ nth = {nth}, within = '1s' }}, {kind} }}")
}

fn fault_begins_at_the_nth_rare_stack_or_line() {
    // The program has three rare sites: two file writes and a line of output. With `nth = 4`, the
    // fault therefore begins only when `within` expires.
    for (nth, expected) in
        [(1, "saved 51"), (2, "the counter is invalid"), (3, "saved 51"), (4, "rewrote 50")]
    {
        let run = Probe { faults: &fault(nth, KILL), ..SITES }.run("sites", &[&PROGRAM, "unsafe"]);
        let output = run.raw_output("n1");
        assert!(output.contains(&format!("saved 50\n{expected}\n")), "{nth}: {output}");
        assert_eq!(run.outcome["strikes"][0]["at"] == 1_300_000_000, nth == 4, "{}", run.outcome);
    }
}

fn stall_takes_the_thread_at_the_site() {
    let faults = &fault(2, "for = '100ms', stall = {}");
    let events = Probe { faults, ..SITES }.events("sites-stall", &[&PROGRAM, "safe"]);
    assert!(events.contains("at pwrite64 was stalled for 100ms"), "{events}");
}

fn at_site_without_sites_is_rejected() {
    let error = Probe { faults: &fault(1, KILL), ..PROBE }.error("sites-invalid", &["true"]);
    assert!(error.contains("needs a program with `limits.stall_rare`"), "{error}");
}

/// Sweeps a scenario of one node, and returns the exit code and the output.
fn sweep(test: &str, keys: &str, strategy: &str, seeds: &str) -> (Option<i32>, String) {
    let dir = create_empty_dir(test);
    let scenario = format!("format = 1\ncluster.nodes = 1\n{keys}");
    fs::write(dir.join("search.toml"), scenario).expect("the directory is writable");
    let mut command = Command::new(TRIAL);
    command.args(["sweep", "search.toml", "--stop-after", "1", "--strategy", strategy]);
    let output = command.args(["--seeds", seeds, "--json"]).current_dir(&dir).output();
    let output = output.expect("squall-trial starts");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

fn guided_search_stalls_at_an_infrequent_syscall() {
    let keys = format!(
        "scenario = {{ protocol = 'programs', duration = '300ms', calm = '10ms' }}
        chaos.stall = {{ every = '200ms', for = '20ms', syscalls = ['any'] }}
        config.programs.node.command = ['{}']",
        compiled("programs/overtake.c")
    );
    assert_eq!(sweep("sites-even", &keys, "uniform", "4").0, Some(0));
    let (code, text) = sweep("sites-even", &keys, "guided", "8");
    assert!(code == Some(1) && text.contains("overtaken") && text.contains("stall_even"), "{text}");
}

fn guided_search_crashes_between_two_rare_writes() {
    let sweep = |mode: &str, strategy: &str, seeds: &str| {
        let keys = format!(
            "scenario = {{ protocol = 'programs', duration = '2500ms', calm = '100ms' }}
            chaos.crash = {{ every = '1s', down = '1ms', unsynced = 'keep' }}
            config.programs.node.command = ['{}', '{mode}']",
            *PROGRAM
        );
        sweep("sites-search", &keys, strategy, seeds)
    };
    assert_eq!(sweep("unsafe", "uniform", "4").0, Some(0));
    assert_eq!(sweep("safe", "guided", "8").0, Some(0));
    let (code, text) = sweep("unsafe", "guided", "200");
    assert!(code == Some(1) && text.contains("the counter is invalid"), "{text}");
}
