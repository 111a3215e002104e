//! Tests that neither a snapshot nor a cached response changes a result.

use crate::crash_states::PROGRAM as STORE;
use crate::harness::{TRIAL, compiled_as, create_empty_dir};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

tests![
    copies_keep_the_state_of_the_kernel,
    copies_keep_unsynced_data,
    searches_have_the_same_results_with_snapshots,
    seeds_with_a_shared_boot_run_as_they_do_alone,
    snapshots_respect_the_memory_limit,
    large_boot_is_shared_without_its_zeros,
    copies_keep_a_spinning_thread,
];

/// Makes a boot so slow that restoring a snapshot is cheaper than booting again.
const SLOW_BOOT: &str = "init = [['sh', '-c', 'i=0; while [ $i != 200000 ]; do i=$((i+1)); done']]";
const CHAOS: &str = "chaos.crash = { every = '60ms', down = '1ms' }";

/// A directory with the scenario `test.toml`.
struct Scenario(PathBuf);

struct Output {
    records: Vec<Value>,
    stderr: String,
    copies: usize,
    /// The result of each attempt to copy a node.
    log: String,
}

impl Scenario {
    fn new(name: &str, text: &str) -> Scenario {
        let dir = create_empty_dir(&format!("snapshots-{name}"));
        fs::write(dir.join("test.toml"), text).expect("the directory is writable");
        Scenario(dir)
    }

    fn store(name: &str, bug: &str, operations: u32, settings: &str) -> Scenario {
        let text = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '300ms', calm = '100ms' }}
            cluster = {{ nodes = 1, clients = 1 }}
            workload = {{ operations = {operations}, timeout = '20ms', mix = {{ write = 1 }} }}
            {settings}
            [config]
            workload = 'log'
            start = 'shared'
            [config.programs.node]
            command = ['{}', '{bug}']
            ready.prints = 'ready'
            {SLOW_BOOT}",
            *STORE
        );
        Scenario::new(name, &text)
    }

    /// Runs squall. After each request, a node is replaced by its copy with probability `1 /
    /// interval`, or never if `interval` is 0.
    fn squall(&self, arguments: &str, memory: &str, interval: u32) -> Output {
        let log = self.0.join("copies");
        fs::write(&log, "").expect("the directory is writable");
        let mut command = Command::new(TRIAL);
        command.args(arguments.split(' ')).arg("--json").current_dir(&self.0);
        command.env("SQUALL_TEST_SNAPSHOTS", interval.to_string()).env("SQUALL_SNAPSHOT_LOG", &log);
        let output = command.env("SQUALL_SNAPSHOT_MEMORY", memory).output().expect("it starts");
        let stdout = String::from_utf8_lossy(&output.stdout);
        let log = fs::read_to_string(log).expect("the log exists");
        Output {
            records: stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            copies: log.lines().filter(|line| line.ends_with(": copied")).count(),
            log,
        }
    }

    /// Asserts that a field of the output is the same with and without copies, and returns it.
    #[track_caller]
    fn compare(&self, arguments: &str, field: &str, interval: u32) -> Vec<Value> {
        let (plain, copied) =
            (self.squall(arguments, "0", 0), self.squall(arguments, "1GB", interval));
        let context = format!("{arguments} in {}: {}", self.0.display(), copied.stderr);
        assert!(!plain.values(field).is_empty(), "{context}");
        assert_eq!(plain.values(field), copied.values(field), "{context}");
        assert!(plain.copies == 0 && copied.copies > 0, "{context}");
        plain.values(field)
    }
}

impl Output {
    fn values(&self, field: &str) -> Vec<Value> {
        self.records.iter().filter_map(|record| record.get(field)).cloned().collect()
    }
}

fn copies_keep_the_state_of_the_kernel() {
    for family in ["signals", "processes", "futexes", "pipes", "polling", "ipc", "tcp", "files"] {
        // Each stall ends a request to the tracer, so the node can be copied while it is busy.
        let text = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '10m' }}
            cluster = {{ nodes = 1, clients = 0 }}
            [config.programs.node]
            command = ['{}', 'stay']
            limits = {{ stall = '5%', max_stall = '1us' }}",
            compiled_as(&format!("copied-{family}"), &format!("differential/{family}.c"))
        );
        let run = "run test.toml --seed 0 --once --events --logs";
        let logs = Scenario::new(family, &text).compare(run, "logs", 4);
        assert!(Value::from(logs).to_string().matches("== ").count() > 1, "{family} ran no case");
    }
}

fn copies_keep_unsynced_data() {
    let store = Scenario::store("disk", "none", 30, CHAOS);
    store.compare("run test.toml --seeds 2 --jobs 1", "digest", 4);
}

fn searches_have_the_same_results_with_snapshots() {
    let search = "sweep test.toml --no-shrink --strategy exhaustive --bound 1 --jobs 1";
    let store = Scenario::store("search", "no-sync", 1, "");
    let covered = store.compare(&format!("{search} --crash-states 2"), "covered", 0);
    assert_ne!(covered[0]["failed"][1], 0);
    let crash =
        "faults = [{ at = '100ms', nodes = 'n1', crash = { down = '1ms', unsynced = 'drop' } }]";
    let store = Scenario::store("shrink", "no-sync", 4, crash);
    store.compare("shrink test.toml --seed 1 --out shrunk.json", "after", 0);
}

fn seeds_with_a_shared_boot_run_as_they_do_alone() {
    let store = Scenario::store("shared", "none", 10, CHAOS);
    let digests = store.compare("run test.toml --seeds 14..18 --jobs 1", "digest", 0);
    assert_ne!(digests[0], digests[1]);
}

fn snapshots_respect_the_memory_limit() {
    let (store, run) =
        (Scenario::store("limit", "none", 1, ""), "run test.toml --seeds 2 --jobs 1");
    let output = store.squall(run, "4MB", 0);
    assert_eq!((output.copies, output.values("digest").len()), (0, 2), "{}", output.stderr);
    let output = store.squall(run, "much", 0);
    assert!(
        output.stderr.contains("SQUALL_SNAPSHOT_MEMORY: expected 0 or a size"),
        "{}",
        output.stderr
    );
}

fn large_boot_is_shared_without_its_zeros() {
    let text = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '2s' }}
        cluster = {{ nodes = 1, clients = 0 }}
        chaos.pause = {{ every = '100ms', for = '10ms' }}
        config.start = 'shared'
        [config.programs.node]
        command = ['{}']
        ready.prints = 'ready'
        {SLOW_BOOT}",
        compiled_as("copied-zeros", "programs/zeros.c")
    );
    let (scenario, run) = (Scenario::new("zeros", &text), "run test.toml --seeds 3 --jobs 1");
    // The 16 MiB of data are more than an eighth of this limit, and the zeros more than half.
    let output = scenario.squall(run, "80MB", 0);
    assert!(output.log.starts_with("n1: copied"), "{}{}", output.log, output.stderr);
    assert_eq!(output.copies, 3, "expected one snapshot and two restores: {}", output.log);
    assert_eq!(output.values("digest"), scenario.squall(run, "0", 0).values("digest"));
    let log = scenario.squall(run, "40MB", 0).log;
    assert!(log.starts_with("n1: it is too large"), "{log}");
}

fn copies_keep_a_spinning_thread() {
    let text = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '1s' }}
        cluster = {{ nodes = 1, clients = 0 }}
        config.programs.node.command = ['{}', 'hint']",
        compiled_as("copied-spin", "programs/spin.c")
    );
    let run = "run test.toml --seed 0 --once --events --logs";
    let logs = Scenario::new("spin", &text).compare(run, "logs", 1);
    assert!(Value::from(logs).to_string().contains("done"));
}
