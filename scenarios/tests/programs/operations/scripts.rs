//! Tests `--api flow.sh`, the URLs that squall invents, and the report of writes that do not work.

use super::Project;
use std::fs;

const SCENARIO: &str = "format = 1
scenario = { protocol = 'programs', duration = '2s' }
cluster.nodes = { accounts = 1, shop = 1 }
config.start = 'shared'
[config.programs]
accounts = { SERVER, ports = [8080], published.9001 = 8080 }
shop = { SERVER, ports = [8080], published.9002 = 8080 }";
const SERVER: &str = "command = ['python3', '-S', 'market.py'], ready.port = 8080";
const FLOW: &str = r#"```sh
$ TOKEN=$(curl localhost:9001/login --json @account.json | jq -r .token)
name="Authorization: Bearer $TOKEN"
curl http://127.0.0.1:9002/products -H "${name}" \
  --json '{"title": "Tea"}'
sleep 30
curl -X POST localhost:9002/products/5f3a9c01/orders -H 'Authorization: Bearer <token>'
```"#;
const HOOKS: &str = "openapi: 3.0.0
paths:
  /products/{id}/hooks:
    post:
      operationId: addHook
      requestBody:
        content: { application/json: { schema: { properties: { url: { type: string } } } } }";
const PAYMENTS: &str = "openapi: 3.0.0\npaths: { /payments: { post: { operationId: pay } } }";

fn write(project: &Project, file: &str, text: &str) {
    fs::write(project.0.join(file), text).expect("cannot write the project");
}

fn market(name: &str, scenario: &str) -> Project {
    let project = Project::new(name, &scenario.replace("SERVER", SERVER));
    write(&project, "market.py", include_str!("market.py"));
    write(&project, "account.json", r#"{"user": "ann", "password": "open-sesame"}"#);
    write(&project, "flow.sh", &FLOW.replace('\n', " \r\n"));
    write(&project, "hooks.yaml", HOOKS);
    write(&project, "payments.yaml", PAYMENTS);
    project
}

pub(crate) fn pasted_script_gives_a_login_and_a_repro_that_does_not_need_it() {
    let project = market("script", SCENARIO);
    let texts =
        ["2 of 2 operations", "the recorded login: login", "POST /products/{product}/orders"];
    project.expect("run it.toml --api flow.sh --seed 1 --pin it.json", 0, &texts);
    for file in ["flow.sh", "account.json"] {
        fs::remove_file(project.0.join(file)).expect("cannot remove the file");
    }
    project.expect("run it.json", 0, &texts[2..]);
}

pub(crate) fn script_reaches_the_ready_port_of_an_unnamed_node() {
    let scenario = "format = 1
        scenario = { protocol = 'programs', duration = '2s' }
        cluster.nodes = 1
        config.setup = [{ on = 'n1', command = ['test', '{name} {ip.n1}', '=', 'n1 10.0.0.1'] }]
        config.programs.node = { SERVER }";
    let project = market("script-unnamed", scenario);
    write(&project, "flow.sh", &FLOW.replace("9001", "8080").replace("9002", "8080"));
    project.expect("describe it.toml --toml --api flow.sh", 0, &["2 of 2 operations"]);
}

pub(crate) fn bad_scripts_and_postman_collections_are_explained() {
    let project = market("script-errors", SCENARIO);
    for (script, expected) in [
        ("\nPATH=/none; A=$(echo | jq .)\ntrue", "line 2: jq is not installed"),
        ("PATH=/none; curl localhost:9001; true", "line 1: curl is not installed"),
        ("curl localhost:8080; true", "no service publishes; use 9001 (accounts), 9002 (shop)"),
        ("curl -f -X POST localhost:9002/products", "flow.sh ended with status 22; curl: (22)"),
        ("# nothing", "flow.sh has sent no HTTP/1 request"),
        ("curl shop.test; true", "the requests to shop.test, which is no service"),
        ("curl shop:81; true", "the connections to shop:81, which were refused"),
    ] {
        write(&project, "flow.sh", script);
        project.expect("run it.toml --api flow.sh", 2, &[expected]);
    }
    write(&project, "flow.txt", "curl localhost:9001");
    project.expect("run it.toml --api flow.txt", 2, &["must end with `.sh`"]);
    write(&project, "postman.json", r#"{"info": {}, "item": []}"#);
    project.expect("run it.toml --api postman.json", 2, &["Postman", "--api flow.sh"]);
}

pub(crate) fn invented_url_accepts_a_webhook() {
    let run = "run it.toml --seed 1 --api flow.sh --api shop=hooks.yaml";
    let texts = ["3 of 3 operations", "causes more work: post-products-orders after addHook"];
    let output = market("script-hooks", SCENARIO).expect(run, 0, &texts);
    assert!(!output.contains("unresolved"), "{output}");
}

pub(crate) fn test_begins_with_failing_writes_and_lists_what_it_has_not_reached() {
    let project = market("script-missing", SCENARIO);
    let key = "\n[config.session]\nheaders.Authorization = 'Bearer signed-1'";
    write(&project, "it.toml", &(SCENARIO.replace("SERVER", SERVER) + key));
    let first = "work warning failing-writes: 1 write never succeeded: pay hint put curl commands";
    let texts = ["vacuous: no write succeeds;", first, "unresolved: bank.test"];
    project.expect("test it.toml --api shop=payments.yaml", 1, &texts);
    let declared = "test it.toml --jobs 1 --for 10s --set config.client=http \
                    --set config.asks=shop --set config.port=8080";
    let operations = "\n[config.operations]\npay.http = 'POST /payments'";
    let scenario = SCENARIO.replace(", ports = [8080], published.9001 = 8080", "");
    write(&project, "it.toml", &(scenario.replace("SERVER", SERVER) + key + operations));
    project.expect(declared, 1, &["unreached accounts", "shop1: bank.test"]);
}

pub(crate) fn used_up_seat_causes_no_warning() {
    let project = market("script-seat", &SCENARIO.replace("'2s'", "'12s', calm = '10s'"));
    write(&project, "flow.sh", &FLOW.replace("products/5f3a9c01/orders", "seat"));
    let texts = ["succeed once per run: post-seat"];
    let output = project.expect("run it.toml --api flow.sh --seed 1", 0, &texts);
    assert!(!output.contains("stops-succeeding") && !output.contains("failed every"), "{output}");
    let notifies = "--set config.programs.shop.environment.NOTIFIES=yes";
    let run = format!("run it.toml --api flow.sh --seed 1 {notifies}");
    project.expect(&run, 0, &["accounts1:8080 failed every `POST /broken`"]);
}

pub(crate) fn doctor_accepts_a_scenario_with_only_a_login() {
    let keys =
        "config.session.login = ['in']\nconfig.operations.in.http = 'POST /login'\nconfig.start";
    let project = market("login-doctor", &SCENARIO.replace("config.start", keys));
    project.expect("doctor it.toml", 0, &[]);
    project.expect("doctor it.toml --script", 0, &[]);
}

pub(crate) fn doctor_script_starts_no_trial() {
    let keys =
        "config.api = ['flow.sh']\nconfig.operations.post-products.skip = true\nconfig.start";
    let project = market("script-doctor", &SCENARIO.replace("config.start", keys));
    assert_eq!(project.expect("doctor it.toml --script", 0, &[]), "");
}
