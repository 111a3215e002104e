//! Tests of code coverage, with `programs/covered.rs`.

use crate::harness::{TRIAL, create_empty_dir};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

tests![
    counters_are_read_however_a_process_ends,
    jobs_shards_and_isolation_give_the_same_files,
    reading_counters_changes_no_digest,
    program_in_image_is_covered,
    unreadable_counters_are_reported,
];

const SOURCE: &str = include_str!("../programs/covered.rs");

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let dir = create_empty_dir(&format!("coverage-program-{}", std::process::id()));
    fs::write(dir.join("covered.rs"), SOURCE).expect("the directory is writable");
    let flags = "-Cinstrument-coverage -Cstrip=symbols -Ctarget-feature=+crt-static";
    shell(&dir, &format!("rustc --edition 2024 {flags} --remap-path-prefix \"$PWD=/gone\" *.rs"));
    // Replace the files by renaming, because another test process may be copying the old ones.
    shell(&dir, "mv covered covered.rs ..; rmdir \"$PWD\"");
    dir.with_file_name("covered")
});

/// A scenario that ends processes in every possible way. The script's processes run one at a time.
/// Otherwise the end of one process could make the tracer read another's coverage counters.
const ENDINGS: &str = r#"
    cluster = { nodes = { script = 1, crash = 1, power = 1 }, clients = 0 }
    budget.down = 2
    checks.allow = ['unexpected-exit']
    faults = [
        { at = '100ms', nodes = 'crash1', crash = { unsynced = 'keep' } },
        { at = '100ms', nodes = 'power1', crash = { unsynced = 'drop' } },
    ]
    [config.programs]
    crash.command = ['sh', '-c', 'mkdir once && sync && exec PROGRAM crash; sleep 9']
    power.command = ['sh', '-c', 'mkdir once && sync && exec PROGRAM power; sleep 9']
    script.fail_on = ['panicked']
    script.command = ['sh', '-c', """
        PROGRAM exit; PROGRAM exec; PROGRAM abort
        PROGRAM term & sleep 0.01; kill $!; wait
        PROGRAM kill & sleep 0.01; kill -9 $!; wait
        setsid PROGRAM group & sleep 0.01; kill -9 -$!; wait
        exec PROGRAM alive"""]"#;

/// Runs a script that must succeed, and returns its standard output and error.
#[track_caller]
fn shell(dir: &Path, script: &str) -> String {
    let script = format!("exec 2>&1; squall() {{ \"$0\" \"$@\"; }}; {script}");
    let output = Command::new("sh").args(["-ec", &script, TRIAL]).current_dir(dir).output();
    let output = output.expect("sh starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{script}\n{text}");
    text
}

/// Creates a directory with the program, its source and `test.toml`.
fn prepare(name: &str, settings: &str) -> PathBuf {
    let dir = create_empty_dir(&format!("coverage-{name}"));
    shell(&dir, &format!("cp '{0}' '{0}.rs' .", PROGRAM.display()));
    let settings = settings.replace("PROGRAM", &dir.join("covered").to_string_lossy());
    let head = "format = 1\nscenario = { protocol = 'programs', duration = '1s' }";
    fs::write(dir.join("test.toml"), format!("{head}\n{settings}")).expect("it is writable");
    dir
}

fn one_node(keys: &str) -> String {
    format!(
        "cluster = {{ nodes = 1, clients = 0 }}
        config.programs.node = {{ fail_on = ['panicked'], {keys} }}"
    )
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| panic!("not JSON: {text}"))
}

/// Checks how often the closure for `mode` has run. That closure is the last block in its line.
#[track_caller]
fn assert_runs(dir: &Path, mode: &str, runs: u32) {
    let index = SOURCE.lines().position(|line| line.contains(&format!("\"{mode}\" =>")));
    let line = index.expect("the mode exists") + 1;
    let coverage = parse(&shell(dir, "cat squall-out/code-coverage.json"));
    let blocks = coverage["files"]["/gone/covered.rs"]["blocks"].as_array().expect("it has blocks");
    let block = blocks.iter().rfind(|block| block["start"][0] == line).expect("the line has code");
    assert_eq!(block["runs"], runs, "{mode}");
}

fn counters_are_read_however_a_process_ends() {
    let dir = prepare("endings", ENDINGS);
    let output = shell(&dir, "squall sweep test.toml --seeds 2 --jobs 1");
    for mode in ["exit", "exec", "abort", "term", "kill", "group", "crash", "power", "alive"] {
        assert_runs(&dir, mode, 2);
    }
    assert_runs(&dir, "image", 0);
    assert!(output.contains("covered.rs:12: let first"), "{output}");
    assert!(output.contains("covered.rs:42: if let Err"), "{output}");
    assert!(output.contains("1 function, largest first\n    covered.rs:38: "), "{output}");
    assert!(!output.contains("let second") && !output.contains("Err(error) =>"), "{output}");
    // This line has a count of 1, but `accept` never returned, so the report must list its `?`.
    shell(&dir, "grep 'listener.accept()?' squall-out/code-coverage.txt");
}

fn jobs_shards_and_isolation_give_the_same_files() {
    let vary = "vary.'config.programs.node.environment.MODE' = ['term', 'kill', 'alive']";
    let node = one_node("command = ['sh', '-c', 'exec PROGRAM $MODE']");
    let script = "sweep='squall sweep test.toml --seeds 4'
        $sweep --jobs 1 --out whole; $sweep --jobs 3 --isolate --out isolated
        $sweep --shard 1/2 --out a; $sweep --shard 2/2 --out b; squall merge b a --out merged
        for file in code-coverage.json code-coverage.lcov code-coverage.txt; do
            cmp whole/$file isolated/$file; cmp whole/$file merged/$file
        done
        sed -i 1d covered.rs; squall merge a b --out merged | grep 'missing or changed'
        echo '{' >a/code-coverage.json
        squall merge a b --out damaged || test $? = 2; test ! -e damaged
        rm a/code-coverage.json
        squall merge a b --out merged 2>&1 | grep 'a: it has no code-coverage.json'
        $sweep --out whole --set \"config.programs.node.command=['sleep', '9']\"
        test ! -e whole/code-coverage.lcov";
    shell(&prepare("shards", &format!("{node}\n{vary}")), script);
}

/// A sweep prints no digests, so this test gets them directly from a worker process.
fn reading_counters_changes_no_digest() {
    let dir = prepare("digest", &ENDINGS.replace("exec PROGRAM alive", "sleep 0.5; echo panicked"));
    shell(&dir, "squall sweep test.toml --seeds 1 --no-shrink || test $? = 1");
    let repro = parse(&shell(&dir, "cat squall-out/*+*.json"));
    let [measured, plain] = [true, false].map(|measures| {
        let request = json!({
            "plan": repro["plan"], "patience": [60, 0], "measures_coverage": measures,
            "capture": false, "wants_text": false, "history": false, "decisions": false,
            "choice_points": false,
        });
        fs::write(dir.join("request"), request.to_string()).expect("the directory is writable");
        parse(&shell(&dir, "squall worker <request"))["Ok"].take()
    });
    assert!(measured["coverage"].is_object() && plain["coverage"].is_null());
    assert!(!plain["output"]["report"]["outcome"]["digest"].is_null());
    assert_eq!(measured["output"], plain["output"]);
}

fn program_in_image_is_covered() {
    let dir = prepare("image", &one_node("image = './image', command = ['/covered', 'image']"));
    let script = r#"mkdir image; tar --owner 0 --group 0 -cf image/layer covered; rm covered
        echo '[{"Config": "config", "Layers": ["layer"]}]' >image/manifest.json
        printf '{"os":"linux","architecture":"amd64","rootfs":{"diff_ids":["sha256:%.64s"]}}' \
            "$(sha256sum image/layer)" >image/config
        export XDG_CACHE_HOME="$PWD/cache"; squall sweep test.toml --seeds 1"#;
    shell(&dir, &script.replace("amd64", squall_tracer::portability::IMAGE_ARCHITECTURE));
    assert_runs(&dir, "image", 1);
}

fn unreadable_counters_are_reported() {
    let dir = prepare("unreadable", &one_node("command = ['PROGRAM', 'term']"));
    for (change, problem) in [
        ("--update-section __llvm_covmap=test.toml", "this version or variant"),
        ("--remove-section __llvm_covfun", "no coverage mapping"),
        ("--rename-section __llvm_prf_cnts=__sancov_cntrs", "SanitizerCoverage"),
    ] {
        let script = format!("objcopy {change} covered; squall sweep test.toml --seeds 1 --json");
        let output = shell(&dir, &script);
        assert!(output.contains("incomplete code coverage: covered: "), "{output}");
        assert!(output.contains(problem), "{output}");
    }
}
