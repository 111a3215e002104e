//! Tests that experiments and seeds send what the API trial has learned, and that it is kept.

use super::Project;
use std::fs;

const SCENARIO: &str = r#"format = 1
scenario = { protocol = "programs", duration = "1s", calm = "100ms" }
cluster = { nodes = { shop = 1 }, clients = 1 }
workload.pace = "10ms"

[config]
start = "shared"
api = ["board.yaml"]
programs.shop = { command = ["python3", "-S", "board.py"], ready.port = 8080 }
"#;
const OPERATIONS: [&str; 7] = ["add", "addLane", "finish", "link", "patch", "put", "start"];

fn board(name: &str) -> Project {
    let project = Project::new(name, SCENARIO);
    for (file, text) in
        [("board.py", include_str!("board.py")), ("board.yaml", include_str!("board.yaml"))]
    {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    project
}

pub(crate) fn experiments_send_single_fields_etags_and_swapped_ids() {
    let project = board("learned");
    for (operation, text) in [
        ("put", "get/"),
        ("patch", "the result is status 412 and status 200"),
        ("link", "the result is status 200 and status 409"),
    ] {
        let others = Vec::from_iter(OPERATIONS.into_iter().filter(|own| *own != operation));
        let ignore = format!("--set config.compare.ignore=['{}']", others.join("','"));
        // The other failure is a lost write, since the board keeps its data in memory.
        let sweep = "sweep it.toml --strategy pairs --jobs 1 --stop-after 2";
        let pair = format!("{operation}+{operation}");
        let output = project.expect(&format!("{sweep} {ignore}"), 1, &[text, &pair]);
        assert_eq!(output.contains("reusing the trial"), operation != "put", "{output}");
    }
}

pub(crate) fn seeds_send_the_setup_of_an_operation() {
    let project = board("learned-setup");
    let mix = "--set workload.mix={add=1,list=1,start=1,finish=30}";
    let texts = ["10 of 10 operations", "POST /cards/{id}/finish"];
    project.expect(&format!("run it.toml --seeds 1 {mix}"), 0, &texts);
    let invalid = "--set config.api=[] --set config.client=http --set config.port=8080 \
                   --set config.operations.a={http='GET\t/',setup=['b']}";
    project.expect(&format!("run it.toml {invalid}"), 2, &["`setup` needs the names"]);
}

pub(crate) fn trial_continues_in_the_next_test_until_the_programs_change() {
    let project = board("learned-stored");
    let finished_tasks = || {
        project.expect("test it.toml --for 1ns", 4, &["the next test continues it"]);
        let text = fs::read_to_string(project.0.join("squall-out/trial.json")).expect("a trial");
        let stored: serde_json::Value = text.parse().expect("the trial is JSON");
        stored["it.toml"]["stage"]["unfinished"]["finished_tasks"].as_u64()
    };
    assert_eq!([finished_tasks(), finished_tasks()], [Some(1), Some(2)]);
    fs::rename(project.0.join("board.py"), project.0.join("module.py")).expect("cannot rename");
    let importer = "import runpy\nrunpy.run_module('module', run_name='__main__')";
    fs::write(project.0.join("board.py"), importer).expect("cannot write the server");
    assert_eq!(finished_tasks(), Some(1));
    fs::write(project.0.join("test.log"), "unread").expect("cannot write the log");
    assert_eq!(finished_tasks(), Some(2));
    let edited = format!("{}\n# edited\n", include_str!("board.py"));
    fs::write(project.0.join("module.py"), edited).expect("cannot write the module");
    assert_eq!(finished_tasks(), Some(1));
}

pub(crate) fn test_is_vacuous_if_only_a_request_without_arguments_works() {
    let project = board("learned-vacuous");
    let paths = "{ /lanes: { post: {} }, '/cards/{card}/finish': { post: {} } }";
    let description = format!("swagger: '2.0'\npaths: {paths}\n");
    fs::write(project.0.join("board.yaml"), description).expect("cannot write the description");
    project.expect("describe it.toml --toml --set scenario.calm=1s", 2, &["a key of `config`"]);
    let with_header = "describe it.toml --toml --set config.operations.post-lanes.headers.A=b";
    project.expect(with_header, 0, &["1 of 2 operations", "A = "]);
    project.expect("test it.toml --for 5s", 1, &["no write succeeds"]);
}
