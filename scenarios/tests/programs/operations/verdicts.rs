//! Tests read-backs, the controls of rollouts, `verify` and reports on the service `orders.py`.

use super::Project;
use std::fs;

const ORDERS: &str = include_str!("orders.toml");
const RUN: &str = "run it.toml --seed 1 --api orders.yaml";
const LOGIN: &str = r#"
    session.login = ["login"]
    operations.login = { http = "POST /login", capture.token.json = "/token" }
    operations.count.http = "GET /count?token={token}""#;
const ROLLOUT: &str = r#"
    format = 1
    scenario = { protocol = "programs", duration = "8s", calm = "500ms" }
    cluster = { nodes = { shop = 2, other = 1 }, clients = 1 }
    workload.pace = "50ms"
    checks = { rollout_failures = 0, recovers_within = "2s" }
    [[faults]]
    name = "rollout"
    at = "200ms"
    nodes = "shop"
    restart = { down = "100ms", config.programs.shop.environment.VERSION = "2" }
    rollout = { back = "100%" }
    [config]
    start = "ready"
    client = "http"
    asks = "shop"
    port = 8080
    programs.shop = { command = ["python3", "-S", "orders.py"], ready.port = 8080 }
    programs.other = { command = ["python3", "-S", "orders.py"], ports = [8080] }"#;
/// Plants a bug in the new version only.
const NEW_BUG: &str = "--set faults.rollout.restart.config.programs.shop.environment.NEW_BUGS";

fn orders(name: &str, scenario: &str) -> Project {
    let project = Project::new(name, scenario);
    for (file, text) in
        [("orders.py", include_str!("orders.py")), ("orders.yaml", include_str!("orders.yaml"))]
    {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    project
}

pub(crate) fn read_backs_tell_fields_apart_and_compare_the_items_of_lists() {
    let project = orders("fields", ORDERS);
    let report = ["3 of 3 operations succeed", "edits are not read back: edit"];
    project.expect(&format!("{RUN} --deny-warnings"), 0, &report);
    for (bug, field) in [
        ("swaps-people", "in `/buyer`"),
        ("swaps-addresses", "in `/from/city`"),
        ("loses-line", "in `/lines/1/sku`"),
    ] {
        project.expect(&format!("{RUN} BUG={bug}"), 1, &[field]);
    }
    project.expect(&format!("{RUN} BUG=accepts"), 0, &["nothing-read-back"]);
}

pub(crate) fn read_backs_wait_for_late_resources_and_rate_limits() {
    let project = orders("waits", ORDERS);
    for quirk in ["lags", "limited"] {
        let output = project.expect(&format!("{RUN} BUG={quirk}"), 0, &["read back: create"]);
        assert!(!output.contains(" 0 acknowledged") && !output.contains("stops-succ"), "{output}");
        project.expect(&format!("{RUN} BUG={quirk},forgets"), 1, &["`read` gets 404"]);
    }
    let written = r#"
        [config.operations]
        read = { http = "GET /orders/{id}", args.id.result = "create/{Location}", absent = [404] }
        create.http = "POST /orders"
        create.body = '{"buyer": "{buyer}", "seller": "{seller}", "lines": []}'
        create.args = { buyer.text = "{letters}", seller.text = "{letters}" }
        create.read_back = "read""#;
    let project = orders("waits-written", &format!("{ORDERS}{written}"));
    project.expect("run it.toml --seed 1 BUG=limited", 0, &["acknowledged writes"]);
    project.expect("run it.toml --seed 1 BUG=limited,forgets", 1, &["found nothing"]);
}

pub(crate) fn rollout_is_blamed_only_for_what_its_controls_do_not_show() {
    let project = orders("blame", &format!("{ROLLOUT}{LOGIN}"));
    let run = "run it.toml --seed 5";
    let crash = "--set faults+={at='100ms',nodes='other',crash={down='1s',unsynced='keep'}}";
    let excused = "fails without a rollout too";
    // Each restart also makes the client log in again.
    project.expect(&format!("{run} {crash}"), 0, &[excused, "401"]);
    let rejected = ["`GET /count` to shop", "4xx from the new version) with `404"];
    project.expect(&format!("{run} {crash} {NEW_BUG}=no-count"), 1, &rejected);
}

pub(crate) fn rare_error_is_excused_but_hides_no_rollout_bug() {
    let project = orders("rates", &format!("{ROLLOUT}{LOGIN}"));
    let run = "run it.toml --seed 5 BUG=flaky";
    project.expect(run, 0, &["fails without a rollout too"]);
    let blamed = ["5xx from the new version", "which only"];
    project.expect(&format!("{run} {NEW_BUG}=fails"), 1, &blamed);
}

pub(crate) fn fix_needs_the_violated_comparison() {
    let project = orders("verify", ORDERS);
    let derived = project.expect("describe it.toml --toml --api orders.yaml", 0, &[]);
    let (derived, _) = derived.split_once("api: booting").expect("the report follows");
    let plant = |bugs: &str| {
        let scenario = format!("{derived}\n[config.programs.shop.environment]\nBUG = '{bugs}'");
        fs::write(project.0.join("it.toml"), scenario).expect("cannot write the scenario");
    };
    plant("swaps-people");
    project.expect("sweep it.toml --seeds 1 --no-shrink --out out", 1, &["wrong-value"]);
    project.expect("verify --measure out", 0, &["MEASURED"]);
    for (bugs, code, text) in [
        ("swaps-people,accepts", 4, "tested `read-back of create/buyer across a fault`"),
        ("swaps-people,hides", 4, "the run without faults excuses that"),
        ("", 0, "FIXED"),
    ] {
        plant(bugs);
        project.expect("verify out", code, &[text]);
    }
}

pub(crate) fn captured_values_stay_out_of_reports_and_exports() {
    let project = orders("secrets", &format!("{ORDERS}{LOGIN}"));
    project.expect("run it.toml --seed 1 --trace it.trace --logs", 0, &["issued secret"]);
    project.expect("report it.trace", 0, &[]);
    let mut texts = vec![fs::read_to_string(project.0.join("it.html")).expect("the report exists")];
    for format in ["jsonl", "perfetto", "shiviz", "jepsen-edn --unchecked"] {
        texts.push(project.expect(&format!("export it.trace --format {format}"), 0, &[]));
    }
    for text in texts {
        assert!(text.contains("(hidden)") && !text.contains("secret"), "{text}");
    }
}
