//! Tests `--strategy pairs`, `compare.replicas` and rollouts on small services with planted bugs.

use super::Project;
use std::fs;

pub(super) const STOCK: &str = include_str!("stock.toml");
const PAIRS: &str = "sweep it.toml --strategy pairs --jobs 1";
/// Each bug of `deploy.py`, the program that has it, and the symptom.
const ROLLOUT_BUGS: [(&str, &str, &str); 4] = [
    ("abrupt", "web", "cut in flight"),
    ("early", "web", "5xx from the new version"),
    ("drop", "migrate", "jobs: 5xx from the old version"),
    ("format", "web", "5xx from the old version"),
];

pub(super) fn project(name: &str, scenario: &str) -> Project {
    let project = Project::new(name, scenario);
    for (file, text) in
        [("stock.py", include_str!("stock.py")), ("deploy.py", include_str!("deploy.py"))]
    {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    project
}

pub(crate) fn pairs_find_a_lost_update_whose_fix_verifies() {
    let project = project("pairs", STOCK);
    let output = project.expect(
        &format!("{PAIRS} --stop-after 1"),
        1,
        &["article/stock: order+order", "masked article/trace", "remaining"],
    );
    let repro =
        output.split_whitespace().find(|it| it.ends_with(".json")).expect("a repro is named");
    project.expect(
        &format!("run {repro}"),
        1,
        &["* B shop1 → store1: PUT /stock?n=9", "article/stock | 9 | 8"],
    );
    let fixed = STOCK.replace("\"shop\"], ", "\"shop\"], environment.FIXED = '1', ");
    fs::write(project.0.join("it.toml"), fixed).expect("cannot write the scenario");
    project.expect(&format!("verify {repro}"), 0, &["FIXED"]);
    project.expect(
        &format!("{PAIRS} --set config.compare.ignore=['ordr']"),
        2,
        &["did you mean `order`?"],
    );
}

pub(crate) fn pair_may_find_work_in_progress() {
    let project = project("pending", &STOCK.replace("/orders", "/start"));
    project.expect(PAIRS, 0, &["excused two successes"]);
}

pub(crate) fn pairs_of_rejected_requests_are_vacuous() {
    let operations = "operations.no = { http = 'POST /forbidden', fails = [403] }
        operations.count.http = 'GET /total'";
    let output = Project::with_operations("rejected", operations).expect(
        PAIRS,
        1,
        &["no request succeeded: no+no"],
    );
    assert!(!output.contains("serves"), "{output}");
}

pub(crate) fn state_in_memory_is_lost_and_differs_between_replicas() {
    let project = project("local", STOCK);
    let faults = format!("{PAIRS} --stop-after 1 --set config.compare.ignore=['*+*'] BUG=local");
    project.expect(&faults, 0, &["partial-effect", "shop1 was killed after the reply"]);
    // The same loss is a violation on the resource that the request has addressed.
    let direct = STOCK.replace("POST /orders", "POST /article");
    fs::write(project.0.join("it.toml"), direct).expect("cannot write the scenario");
    project.expect(&faults, 1, &["write-lost"]);
    let run = "run it.toml --seed 1 --set cluster.nodes.shop=2 --set cluster.clients=1 \
               --set config.start=ready --set workload.operations=5 \
               --set config.compare.replicas=['article']";
    project.expect(&format!("{run} BUG=local"), 1, &["on shop2, `GET /article` has"]);
    project.expect(run, 0, &["masked article/trace"]);
}

pub(crate) fn rollout_counts_what_clients_see() {
    let project = project("rollout", include_str!("deploy.toml"));
    let single = "run it.toml --seed 1 --set cluster.nodes.web=1";
    project.expect(single, 1, &["× refused"]);
    project.expect(
        &format!("{single} --set config.programs.web.update_config.order=start-first"),
        0,
        &["jobs", "rollback"],
    );
    project.expect(
        "run it.toml --seed 1 --set scenario.duration=5s",
        4,
        &["raise `scenario.duration`"],
    );
    project.expect("run it.toml --seed 1 --rollout wbe", 2, &["there is no service `wbe`"]);
}

pub(crate) fn rollout_bugs_are_found_and_the_fix_passes() {
    let project = project("rollout-bugs", include_str!("deploy.toml"));
    for (bug, program, symptom) in ROLLOUT_BUGS {
        let bug = format!("--set config.programs.{program}.environment.BUG={bug}");
        project.expect(&format!("run it.toml --seeds 4 {bug}"), 1, &[symptom]);
    }
    project.expect("run it.toml --seeds 50", 0, &["rollback"]);
}
