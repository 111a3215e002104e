//! Tests how a race is explained, and the scripts and issues that are exported from it.

use super::Project;
use super::comparisons::{STOCK, project};
use std::fs;
use std::process::Command;

const FIRST_RACE: &str = "pairs it.toml --jobs 1 --no-shrink --stop-after";
const PYTHON_SHOP: &str = r#"["python3", "-S", "stock.py", "shop"]"#;

fn find_repro(output: &str) -> &str {
    output.split_whitespace().find(|word| word.ends_with(".json")).expect("a repro is named")
}

/// Returns a project whose shop is compiled from `source`.
fn compile(file: &str, source: &str, command: &[&str], scenario: &str) -> Project {
    let project = project(&file.replace('.', "-"), &scenario.replace(PYTHON_SHOP, "['./shop']"));
    fs::write(project.0.join(file), source).expect("cannot write the source");
    let mut build = Command::new(command[0]);
    build.args(&command[1..]).args(["-o", "shop", file]).env("CGO_ENABLED", "0");
    assert!(build.current_dir(&project.0).status().expect("the compiler starts").success());
    project
}

/// The exported script runs as a final check, so that its timing is the same on every host.
pub(crate) fn exported_script_shows_the_race_until_it_is_fixed() {
    let project = Project::new("gift-cards", "");
    let scenario = project.expect("describe programs/gift-cards --toml", 0, &[]);
    fs::write(project.0.join("it.toml"), &scenario).expect("cannot write the scenario");
    let message = [
        "has 70 in `/balance`. If B is sent after A has ended, the result is 40.",
        "wrote `cards.db` between",
        "of the table `cards` has 70 in `balance`",
    ];
    let output = project.expect(&format!("{FIRST_RACE} 1"), 1, &message);
    let trace = find_repro(&output).replace(".json", ".trace");
    let issue = [
        "send A POST \"${URL}/cards/${create_id}/payments\" &",
        "| `show/balance` | `40` | `70` |",
    ];
    project.expect(&format!("export {trace} --format markdown"), 0, &issue);
    let screen = ["* A shop1: write to cards.db", "show/balance | 70 | 40"];
    project.expect(&format!("replay {trace} --headless --size 80x24"), 0, &screen);

    let script = project.expect(&format!("export {trace} --format python"), 0, &["def main("]);
    fs::write(project.0.join("race.py"), script).expect("cannot write the script");
    let check = "[[config.final_checks]]\nname = 'race'\non = 'shop'\n\
                 command = ['python3', '-S', 'race.py', 'http://shop:8080', '--tries', '4']";
    fs::write(project.0.join("it.toml"), scenario + check).expect("cannot write the scenario");
    let run = "run it.toml --seed 1 --logs";
    project.expect(run, 1, &["show has 70, and in sequence 40", "status 1"]);
    let fixed = format!("{run} --set config.programs.shop.environment.FIXED=1");
    project.expect(&fixed, 0, &["saw the difference in 0 of 4 races"]);
}

/// Returns a project with `likes.py` and these further keys of `config`, and the repro of its race.
fn find_lost_like(name: &str, config: &str) -> (Project, String) {
    let scenario = STOCK.replace(", store = 1", "").replace("programs.store", "# programs.store");
    let project = Project::new(name, &(scenario.replace("stock.py", "likes.py") + config));
    for (file, text) in [("likes.py", include_str!("likes.py")), ("edits", "")] {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    let search = format!("{FIRST_RACE} 1 --set config.operations.order.read_back=''");
    let repro = find_repro(&project.expect(&search, 1, &["Both were sent at once"])).to_string();
    (project, repro)
}

pub(crate) fn exports_hide_and_encode_credentials_and_read_gzip() {
    let config = r#"session = { login = ['login'], secrets.password = 'article' }
        operations.login.http = 'GET /login?password={password}'
        operations.order.headers.Authorization = 'Bearer key-5150-abcd'
        operations.order.body = '{"key": "key-5150-abcd"}'
    "#;
    let (project, repro) = find_lost_like("credentials", config);
    let trace = repro.replace(".json", ".trace");
    let texts = [
        "`GET /article` has 1",
        r#"TEST_PASSWORD_in_url=$(printf %s "$TEST_PASSWORD" | jq -Rrs @uri)"#,
        "/login?password=${TEST_PASSWORD_in_url}",
        "$TEST_SECRET_in_json",
    ];
    let export = |format, texts| {
        let text = project.expect(&format!("export {trace} --format {format}"), 0, texts);
        assert!(!text.contains("5150") && !text.contains("=article"), "{text}");
        text
    };
    export("markdown", &texts);
    export("jsonl", &["(hidden)"]);
    fs::write(project.0.join("race.py"), export("python", &[])).expect("cannot write the script");
    let check = "--set config.final_checks=[{name='race',on='shop',command=\
                 ['python3','-S','race.py','http://shop:8080','--tries','1']}] \
                 --set config.programs.shop.environment=\
                 {TEST_PASSWORD='a',TEST_SECRET='b',TEST_AUTHORIZATION='c'}";
    let run = format!("run it.toml --seed 1 --logs --set workload.operations=2 {check}");
    project.expect(&run, 1, &["saw the difference in 1 of 1 races"]);
}

pub(crate) fn edit_that_only_hides_a_race_is_not_verified() {
    let (project, repro) = find_lost_like("hidden-race", "");
    for (edits, code, text) in [
        ("locked", 0, "FIXED"),
        ("constant", 4, "the sequential result has changed: `article/likes` was 2, and is now 1"),
        ("staggered", 4, "could not hold the requests where they had collided, since no step is"),
        ("locked unlogged", 4, "since they have no step"),
    ] {
        fs::write(project.0.join("edits"), edits).expect("cannot write the edits");
        project.expect(&format!("verify {repro}"), code, &[text]);
    }
}

pub(crate) fn races_at_the_same_lines_of_go_are_shown_together() {
    let scenario = format!("{STOCK}operations.buy.http = 'POST /purchases'\n");
    let project = compile("orders.go", include_str!("orders.go"), &["go", "build"], &scenario);
    let texts = [
        "wrote `/stock` on store1 (orders.go:23) between",
        "GET (orders.go:19) and its PUT (orders.go:23).",
        "2 at the same lines as 1: article/stock, after",
    ];
    project.expect(&format!("{FIRST_RACE} 2"), 1, &texts);
    let run = "run it.toml --seed 1 --set config.start=ready --set cluster.clients=1 \
               --set workload.operations=3 --set workload.mix={buy=1}";
    let scenario = scenario.replace(PYTHON_SHOP, "['./shop']").replace("/purchases", "/panic");
    fs::write(project.0.join("it.toml"), scenario).expect("cannot write the scenario");
    project.expect(run, 1, &["no such article, at orders.go:21, during `POST /panic`"]);
}

pub(crate) fn race_in_c_has_the_lines_of_its_debug_information() {
    let project = compile("orders.c", include_str!("orders.c"), &["cc", "-g"], STOCK);
    let texts =
        ["wrote `stock` (orders.c:15) between", "read (orders.c:12) and its write (orders.c:15)."];
    project.expect(&format!("{FIRST_RACE} 1"), 1, &texts);
}
