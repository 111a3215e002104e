//! Tests `squall test`. How far a test gets depends on the machine, so no assertion does.

use super::Project;
use super::comparisons::{STOCK, project};
use serde_json::Value;
use std::fs;

const TEST: &str = "test it.toml --jobs 1";

fn read_result(project: &Project, out: &str) -> Value {
    let text = fs::read_to_string(project.0.join(out).join("summary.json")).expect("a summary");
    serde_json::from_str::<Value>(&text).expect("the summary is JSON")["test"].take()
}

/// Repeats a test with more and more time, until no experiment remains.
fn run_to_end(project: &Project, arguments: &str, out: &str) {
    for seconds in [2, 2, 4, 8, 16, 32, 64, 128] {
        let arguments = format!("{TEST} {arguments} --out {out} --for {seconds}s");
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_squall"));
        command
            .args(arguments.split_whitespace())
            .current_dir(&project.0)
            .output()
            .expect("starts");
        if !read_result(project, out)["notices"].to_string().contains("remaining-experiments") {
            return;
        }
    }
    panic!("the experiments never end: {}", read_result(project, out));
}

pub(crate) fn test_repeats_its_findings_and_has_a_baseline() {
    let project = project("test", STOCK);
    let undecided = "undecided: no failure in 0 of at least 3 experiments and 0 seeds; 0 of 2";
    project.expect(&format!("{TEST} --for 1ns"), 4, &[undecided]);
    project.expect(&format!("{TEST} --only /ordrs"), 2, &["did you mean `/orders`?"]);
    run_to_end(&project, "", "squall-out");
    let again = format!("{TEST} --for 1ns");
    let texts = ["2 of 2 operations work", "has 9 in `/stock`", "article/stock: order+order"];
    let output = project.expect(&again, 1, &texts);
    let headline = read_result(&project, "squall-out")["headline"].take();
    let headline = headline.as_str().expect("the headline is a text");
    assert!(headline.starts_with("1 failure in ") && output.contains(headline), "{output}");
    project.expect("report squall-out --quick", 0, &[]);
    for file in ["junit.xml", "index.html"] {
        let text = fs::read_to_string(project.0.join("squall-out").join(file)).expect("a report");
        assert!(text.contains(headline), "{text}");
    }
    project.expect(&format!("{again} --baseline known.json --write-baseline"), 1, &[]);
    project.expect(&format!("{again} --baseline known.json"), 0, &["no new failure in"]);
    let baseline = project.0.join("known.json");
    let known = fs::read_to_string(&baseline).expect("the baseline is written");
    fs::write(&baseline, known.replace("order+order", "order+other")).expect("cannot write");
    project.expect(&format!("{again} --baseline known.json"), 1, &["1 failure in"]);
}

pub(crate) fn warning_of_a_shard_has_a_repro_after_the_merge() {
    let local = STOCK.replace("\"shop\"], ", "\"shop\"], environment.BUG = 'local', ");
    let project = project("test-shards", &local);
    let ignore = "--set config.compare.ignore=['*+*'] --set cluster.clients=1";
    for index in [1, 2] {
        run_to_end(&project, &format!("{ignore} --shard {index}/2"), &format!("part-{index}"));
    }
    let texts = ["no failure and 1 warning in 15 of 15 experiments", "workload/partial-effect"];
    project.expect("merge part-1 part-2", 0, &texts);
    project.expect("verify squall-out/warnings", 1, &["STILL FAILS"]);
}

pub(crate) fn test_without_a_successful_write_is_vacuous() {
    let operations = "operations.no = { http = 'POST /forbidden', fails = [403] }
        operations.count.http = 'GET /total'";
    let project = Project::with_operations("test-rejected", operations);
    run_to_end(&project, "", "squall-out");
    let result = read_result(&project, "squall-out");
    let headline = result["headline"].as_str().expect("the headline is a text");
    assert!(headline.starts_with("vacuous: ") && headline.ends_with("1 of 2 operations work"));
    assert!(result["notices"].to_string().contains("1 write never succeeded: no"), "{result}");
}
