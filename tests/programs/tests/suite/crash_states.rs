//! Tests of random crashes and of the exhaustive search, with `programs/crash_store.c`.

use crate::harness::{TRIAL, compiled, create_empty_dir};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

tests![
    correct_store_passes_every_crash_state,
    search_finds_each_planted_bug,
    search_finds_response_to_built_in_client_before_write,
    second_crash_finds_bug_in_recovery,
    deduplicated_search_has_the_results_of_the_full_one,
    merged_shards_cover_the_whole_search,
    crash_points_lists_each_step_and_why_it_was_skipped,
    chaos_tears_writes_and_the_repro_shrinks,
    summary_counts_lossy_crashes_without_a_warning,
    test_with_a_strategy_keeps_its_find,
    crash_prefers_append_across_blocks_and_falls_back_to_any_sync,
    search_says_that_stores_to_a_mapping_are_no_crash_points,
    summary_of_several_seeds_has_the_errors_of_clients,
];

pub(crate) static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/crash_store.c"));

const SEARCH: &str = "sweep store.toml --no-shrink --strategy exhaustive --bound 1";
const CHAOS: &str = "chaos.crash = { every = '30ms', down = '1ms' }";

/// A directory with the scenario `store.toml`.
struct Store(PathBuf);

/// The exit code and the records of a command.
struct Output(i32, Vec<Value>);

impl Store {
    fn new(test: &str, bug: &str, settings: &str) -> Store {
        let dir = create_empty_dir(&format!("crash-states-{test}-{bug}"));
        let operations = if settings.contains(CHAOS) { 80 } else { 3 };
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '500ms', calm = '100ms' }}
            cluster = {{ nodes = 1, clients = 1 }}
            workload = {{ operations = {operations}, timeout = '20ms', mix = {{ write = 1 }} }}
            {settings}
            [config]
            workload = 'log'
            programs.node = {{ command = ['{}', '{bug}'], ready = {{ prints = 'ready' }} }}",
            *PROGRAM
        );
        fs::write(dir.join("store.toml"), scenario).expect("the directory is writable");
        Store(dir)
    }

    fn text(&self, arguments: &str) -> String {
        let output = Command::new(TRIAL).args(arguments.split(' ')).current_dir(&self.0).output();
        String::from_utf8_lossy(&output.expect("squall-trial starts").stdout).into_owned()
    }

    #[track_caller]
    fn squall(&self, arguments: &str) -> Output {
        let mut command = Command::new(TRIAL);
        command.args(arguments.split(' ')).arg("--json").current_dir(&self.0);
        let output = command.output().expect("squall-trial starts");
        let code = output.status.code().expect("squall-trial exits");
        assert!(code < 2, "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
        let stdout = String::from_utf8_lossy(&output.stdout);
        Output(code, stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect())
    }
}

impl Output {
    fn all(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.1.iter().filter(move |record| record["kind"] == kind)
    }

    #[track_caller]
    fn one(&self, kind: &'static str) -> &Value {
        self.all(kind).next().unwrap_or_else(|| panic!("no {kind} in {:?}", self.1))
    }

    fn covered(&self) -> &Value {
        &self.one("exhaustive")["covered"]
    }

    fn signatures(&self) -> BTreeSet<String> {
        self.all("group").map(|group| group["signature"].to_string()).collect()
    }
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is no number"))
}

fn correct_store_passes_every_crash_state() {
    let store = Store::new("correct", "none", "");
    let output = store.squall(SEARCH);
    let (covered, points) = (output.covered(), &output.covered()["crashes"]["first"]);
    assert_eq!((output.0, number(&covered["complete_below"])), (0, 2), "{covered}");
    // The store starts with `open`, `ftruncate` and `fsync`.
    let counts = ["changes", "syncs", "sends", "ends", "sampled"].map(|key| number(&points[key]));
    assert_eq!(counts, [5, 4, 3, 1, 0], "{covered}");
    let states = number(&points["kills"]) + number(&points["power_losses"]);
    assert_eq!(number(&covered["runs"][1]), states);
    assert!(number(&output.one("sweep")["crashes"]["torn"]) > 0);
    squall::programs(store.0.join("store.toml")).with_executable(TRIAL).exhaustive(1).holds();
}

fn search_finds_each_planted_bug() {
    for (bug, is_found_by_kill) in [("no-sync", false), ("no-checksum", false), ("rewrite", true)] {
        let store = Store::new("bugs", bug, "");
        let test = squall::programs(store.0.join("store.toml")).with_executable(TRIAL);
        test.exhaustive(1).finds("linearizable");
        let kills = store.squall(&format!("{SEARCH} --crash-states 0"));
        assert_eq!(kills.covered()["failed"][0], 0, "{bug}");
        assert_eq!(kills.0 == 1, is_found_by_kill, "{bug}");
    }
}

fn search_finds_response_to_built_in_client_before_write() {
    let program = compiled("programs/early_ack.c");
    for (order, code) in [("late", 0), ("early", 1)] {
        let dir = create_empty_dir(&format!("crash-states-response-{order}"));
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '1500ms', calm = '1s' }}
            cluster = {{ nodes = 1, clients = 1 }}
            workload = {{ operations = 1, keys = 1, timeout = '500ms', mix = {{ write = 1 }} }}
            [config]
            start = 'ready'
            client = 'redis'
            programs.node = {{ command = ['{program}', '{order}'], ready = {{ port = 6379 }} }}"
        );
        fs::write(dir.join("store.toml"), scenario).expect("the directory is writable");
        let output = Store(dir).squall(SEARCH);
        assert_eq!(output.0, code, "{order}: {:?}", output.1);
        assert!(output.signatures().iter().all(|it| it.contains("linearizable")), "{order}");
    }
}

fn second_crash_finds_bug_in_recovery() {
    let search = "sweep store.toml --no-shrink --strategy exhaustive --bound 2 --crash-states 0 \
                  --set workload.operations=1";
    let output = Store::new("recovery", "compact", "").squall(search);
    let failed = &output.covered()["failed"];
    assert!(failed[0] == 0 && failed[1] == 0 && number(&failed[2]) > 0, "{failed}");
    let output = Store::new("recovery", "none", "").squall(search);
    let covered = output.covered();
    assert_eq!(output.0, 0, "{covered}");
    assert_eq!(covered["runs"][2], covered["crashes"]["recovery"]["kills"]);
}

fn deduplicated_search_has_the_results_of_the_full_one() {
    for bug in ["no-sync", "no-checksum"] {
        let store = Store::new("duplicates", bug, "");
        let [short, full] =
            ["", " --keep-duplicates"].map(|it| store.squall(&[SEARCH, it].concat()));
        assert!(!full.signatures().is_empty());
        assert_eq!(short.signatures(), full.signatures());
        let skipped = number(&short.covered()["crashes"]["first"]["duplicates"]);
        assert!(skipped > 0);
        let runs = |output: &Output| number(&output.covered()["runs"][1]);
        assert_eq!(runs(&short) + skipped, runs(&full));
    }
}

fn merged_shards_cover_the_whole_search() {
    let store = Store::new("shards", "no-checksum", "");
    let whole = store.squall(&format!("{SEARCH} --jobs 2"));
    store.squall(&format!("{SEARCH} --shard 1/2 --out one"));
    store.squall(&format!("{SEARCH} --shard 2/2 --out two"));
    let merged = store.squall("merge one two --no-shrink --out both");
    assert_eq!((merged.0, merged.covered()), (1, whole.covered()));
}

fn crash_points_lists_each_step_and_why_it_was_skipped() {
    let store = Store::new("points", "no-checksum", "");
    let output = store.squall("sweep store.toml --no-shrink --crash-points n1");
    let points: Vec<&Value> = output.all("crash_point").collect();
    assert!(points.iter().zip(1..).all(|(point, step)| point["step"] == step), "{points:?}");
    let steps = |outcome: &str| -> Vec<u64> {
        points.iter().filter(|it| it["outcome"] == outcome).map(|it| number(&it["step"])).collect()
    };
    // Step 8 is the sync of the second record.
    assert_eq!((output.0, steps("violated")), (1, vec![8]));
    assert!(points.iter().all(|it| (it["outcome"] == "skipped") == it["skipped"].is_string()));
    assert!(!steps("skipped").is_empty());
}

fn chaos_tears_writes_and_the_repro_shrinks() {
    let store = Store::new("chaos", "no-checksum", CHAOS);
    let output =
        store.squall("sweep store.toml --seeds 100 --stop-after 1 --jobs 1 --shrink-for 10m");
    assert!(number(&output.one("sweep")["crashes"]["torn"]) > 0);
    let group = output.one("group");
    assert_eq!(group["shrunk"]["after"]["faults"], 1, "{group}");
    let replay = store.squall(&format!("run {} --events", group["file"].as_str().expect("a path")));
    let mut texts = replay.all("event").map(|event| event["text"].to_string());
    let is_torn = |text: String| {
        text.contains("power loss; torn: write to /srv/log (offset ")
            && text.contains("survived at")
    };
    assert!(replay.0 == 1 && texts.any(is_torn), "{:?}", replay.1);
}

fn summary_counts_lossy_crashes_without_a_warning() {
    // Syncs are so short that a crash interrupts one only if the crash waits for a sync to begin.
    let settings = format!("{CHAOS}\ndisk.sync = '1us'");
    let store = Store::new("warning", "none", &settings);
    for (revision, is_lossless) in [(0, true), (1, false)] {
        let output =
            store.squall(&format!("run store.toml --seeds 4 --set chaos.revision={revision}"));
        let summary = output.one("summary");
        assert!(output.0 == 0 && number(&summary["crashes"]["total"]) > 4, "{summary}");
        assert_eq!(summary["crashes"]["lossy"] == 0, is_lossless, "{summary}");
        assert!(!summary["gaps"].to_string().contains("unused-faults"), "{summary}");
    }
}

fn search_says_that_stores_to_a_mapping_are_no_crash_points() {
    for (variant, is_mapped) in [("mapped", true), ("none", false)] {
        let text = Store::new("stores", variant, "").text(&format!("{SEARCH} --crash-states 0"));
        let line = "not searched: crashes between two stores to a mapped file";
        assert!(text.contains("crash points") && text.contains(line) == is_mapped, "{text}");
    }
}

fn summary_of_several_seeds_has_the_errors_of_clients() {
    let store = Store(create_empty_dir("crash-states-errors"));
    let scenario = r#"format = 1
        scenario = { protocol = 'programs', duration = '1s' }
        cluster = { nodes = 1, clients = 1 }
        workload = { operations = 3, mix = { read = 1 } }
        checks = { final_reads = false }
        config.programs.node.command = ['sh', '-c', '''read line; echo '{"id":1,"fail":"busy"}'
            id=1; while read line; do id=$((id + 1)); echo "{\"id\":$id,\"ok\":null}"; done''']"#;
    fs::write(store.0.join("store.toml"), scenario).expect("the directory is writable");
    for (command, count) in [("run --seed 0", 1), ("run --seeds 3", 3), ("sweep --seeds 3", 3)] {
        let text = store.text(&format!("{command} store.toml"));
        assert!(text.contains(&format!(r#"errors      {count} × {{"fail":"busy"}}"#)), "{text}");
    }
}

fn crash_prefers_append_across_blocks_and_falls_back_to_any_sync() {
    // The 14th record of 312 bytes crosses the first block boundary.
    for (within, is_across) in [("390ms", true), ("60ms", false)] {
        let fault = format!(
            "faults = [{{ at = '1ms', nodes = 'n1', crash = {{ down = '1ms', unsynced = 'tear' }}, \
             before_sync = {{ within = '{within}', across_blocks = true }} }}]"
        );
        let store = Store::new("blocks", "none", &fault);
        let run = store.squall("run store.toml --seed 0 --events --set workload.operations=30");
        let mut texts = run.all("event").map(|event| event["text"].to_string());
        let note = texts.find(|text| text.contains("power loss;")).expect("the node crashes");
        assert!(note.contains("write to /srv/log"), "{note}");
        assert_eq!(note.contains("40 survived at 4056..4096"), is_across, "{note}");
    }
}

fn test_with_a_strategy_keeps_its_find() {
    let test = |store: &Store| {
        let test = squall::programs(store.0.join("store.toml")).with_executable(TRIAL);
        test.strategy("portfolio").seeds(3..20)
    };
    test(&Store::new("strategy", "none", CHAOS)).seeds(3..6).holds();
    let store = Store::new("strategy", "no-sync", CHAOS);
    let failure = |test: squall::Programs| {
        let panic = std::panic::catch_unwind(|| test.holds()).expect_err("the test fails");
        panic.downcast_ref::<String>().expect("a message").clone()
    };
    test(&store).finds("linearizable");
    let first = failure(test(&store));
    assert!(first.contains(".json runs first from now on"), "{first}");
    let second = failure(test(&store).seeds(0..0));
    assert!(second.contains("regressions/store-") && second.contains("linearizable"), "{second}");
}
