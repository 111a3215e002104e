//! Tests of `squall report` on the output directory of a sweep, and of the paths in reports.

use super::fixture_protocol::{QUIET, catalogue};
use super::harness::{CliEnv, TempDir, run_cli_with_env, run_squall};
use std::fs;

/// Writes the reports of a sweep, and returns the index and the files that it links.
fn write_index(out: &str) -> (String, Vec<String>) {
    let output = run_squall(&format!("report {out} --quick"));
    assert_eq!(output.exit, 0, "{}", output.err);
    let index = fs::read_to_string(format!("{out}/index.html")).expect("the index is written");
    let links = index.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let links = links.map(|link| format!("{out}/{link}")).collect();
    (index, links)
}

#[test]
fn index_links_each_group_and_survives_missing_files() {
    let dir = TempDir::new("index");
    let out = dir.path().display().to_string();
    run_squall(&format!("sweep office/panics office/endless --seeds 3 --out {out}"));
    let (index, links) = write_index(&out);
    assert!(index.contains("2 groups of failures") && links.len() == 2, "{index}");
    assert!(links.iter().all(|link| fs::read_to_string(link).is_ok()), "{links:?}");

    let remove = |extension: &str| {
        fs::remove_file(links[0].replace(".html", extension)).expect("the file exists");
    };
    remove(".json");
    assert_eq!(write_index(&out).1, links, "the trace replaces the repro");
    remove(".trace");
    let (index, remaining) = write_index(&out);
    assert_eq!(remaining, links[1..]);
    assert!(index.contains("no report: its repro and its trace are missing"), "{index}");
}

#[test]
fn index_says_passed_only_for_a_complete_passing_sweep() {
    let dir = TempDir::new("index-verdicts");
    let out = dir.path().display();
    let index = |name: &str, command: &str| {
        run_squall(&format!("{command} --out {out}/{name}"));
        write_index(&format!("{out}/{name}")).0
    };
    for (name, command, want) in [
        ("whole", "sweep office/quiet --seeds 4".to_string(), "good\">passed"),
        ("a", "sweep office/quiet --seeds 4 --shard 1/2".to_string(), "bad\">incomplete"),
        ("b", "sweep office/quiet --seeds 4 --shard 2/2".to_string(), "only 1 of 2 shards"),
        ("merged", format!("merge {out}/a {out}/b"), "good\">passed"),
        ("vacuous", "sweep office/promoted --seeds 4".to_string(), "bad\">vacuous"),
        ("none", "sweep office/bugs/none --seeds 4".to_string(), "bad\">an expected violation"),
    ] {
        let index = index(name, &command);
        assert!(index.contains(want) && !index.contains("Failure groups"), "{name}: {index}");
    }
}

#[test]
fn directory_without_sweep_is_rejected() {
    let dir = TempDir::new("no-sweep");
    let out = dir.path().display();
    for (path, want) in [("", "not a sweep directory"), ("/gone", "no such directory")] {
        let output = run_squall(&format!("report {out}{path}"));
        assert!(output.exit == 2 && output.err.contains(want), "{}", output.err);
    }
    assert_eq!(dir.file_names(), Vec::<String>::new());
}

#[test]
fn reports_escape_text_and_name_no_host_directory() {
    let dir = TempDir::new("private-dir");
    let root = dir.path().display();
    let scenario = dir.write_file("<b>.toml", format!("{QUIET}[config]\nbug = \"panic\"\n"));
    let steps = format!("{root}/steps.md");
    let variables = [("GITHUB_ACTIONS", "true"), ("GITHUB_STEP_SUMMARY", steps.as_str())];
    let env = CliEnv { variables: &variables, ..CliEnv::default() };
    run_cli_with_env(&catalogue(), &format!("sweep {scenario} --seeds 2 --out {root}/out"), &env);
    run_squall(&format!("report {scenario} --seed 0 --quick --html {root}/run.html"));
    let (index, links) = write_index(&format!("{root}/out"));
    assert!(index.contains("&lt;b&gt;.toml") && !index.contains("<b>"), "{index}");

    let files = [&steps, &links[0], &format!("{root}/run.html"), &format!("{root}/out/junit.xml")];
    let mut texts = files.map(|file| fs::read_to_string(file).expect("the file exists")).to_vec();
    texts.extend([index, run_squall(&format!("export {scenario} --seed 0 --format perfetto")).out]);
    for text in texts {
        assert!(!text.is_empty() && !text.contains("private-dir"), "{text}");
    }
}
