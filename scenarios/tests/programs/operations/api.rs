//! Tests sessions, and operations that are derived from an API description.

use super::Project;
use std::fs;

const RUN: &str = "run it.toml --seed 1 --api notes.yaml";

fn notes(name: &str, operations: &str) -> Project {
    let project = Project::new(name, &format!("{}{operations}", include_str!("notes.toml")));
    for (file, text) in
        [("notes.py", include_str!("notes.py")), ("notes.yaml", include_str!("notes.yaml"))]
    {
        fs::write(project.0.join(file), text).expect("cannot write the server");
    }
    project
}

pub(crate) fn derived_operations_find_lost_writes_that_the_control_keeps() {
    let project = notes("derived", "");
    let report = [
        "9 of 12 operations succeed without faults",
        "read back: addBook, addNote",
        "left out: burnBooks (DELETE /v1/books): deletes what `addBook` has created",
        "left out: post-logout (POST /v1/logout): ends the session",
        "failed creation: post-coupons request: POST /v1/coupons {\"code\": ",
        "`http://example.com/a.json` is in another file",
    ];
    let text =
        project.expect("describe it.toml --toml --api http://localhost:8080/openapi", 0, &report);
    let (scenario, _) = text.split_once("api: booting").expect("the report follows the scenario");
    fs::write(project.0.join("all.toml"), scenario).expect("cannot write the scenario");
    let run = |options: &str, code, texts: &[&str]| {
        project.expect(&format!("run all.toml --seed 1 {options}"), code, texts)
    };
    assert!(!run("--deny-warnings", 0, &["acknowledged writes"]).contains(" 0 acknowledged"));
    run("BUG=renames", 1, &["has nothing in `/title`"]);
    run("BUG=expires", 0, &["the run without faults does no better"]);
    run("BUG=accepts", 0, &["read back 0 acknowledged writes"]);
    run("BUG=forgets --set config.operations.addNote.read_back=''", 0, &[]);
    let conflicts = "BUG=conflicts --set workload.mix={addBook=1,post-report=2} \
                     --set config.operations.post-report.skip=false \
                     --set config.programs.shop.environment.LEAST";
    run(&format!("{conflicts}=0"), 1, &["`post-report` has failed"]);
    run(&format!("{conflicts}=8"), 0, &["409 Conflict"]);

    let lost = ["at the end `getNote` gets 404", "config.operations.addNote.read_back"];
    project.expect(&format!("{RUN} BUG=forgets --pin it.json"), 1, &lost);
    assert!(!project.expect("report it.json --quick", 0, &[]).contains("api: "));
    let page = fs::read_to_string(project.0.join("it.html")).expect("the report exists");
    assert!(page.contains("`getNote` gets 404") && !page.contains("hunter2"));
}

pub(crate) fn trial_takes_overrides_and_survives_an_operation_that_ends_the_server() {
    let project =
        notes("overrides", "post-coupons.args.code.choice = ['FREE']\nburnBooks.skip = true");
    let texts = ["9 of 12 operations", "post-report (POST /v1/report): after it,", "status 3"];
    assert!(
        !project.expect(&format!("{RUN} BUG=exits"), 0, &texts).contains("post-coupons request")
    );
    // Without a login, only a request can show that the account has stopped working.
    let fixed =
        "--set config.session.login=[] --set config.session.setup=['signup','form','login']";
    project.expect(
        &format!("{RUN} BUG=bans {fixed} --set faults=[]"),
        0,
        &["report): after it, `GET /v1/books` gets 404"],
    );
    project.expect(&format!("{RUN} --set config.operations.addBok.skip=true"), 2, &["`addBook`?"]);
    project.expect("run it.toml --api http://example.com/a.json", 2, &["nothing else is fetched"]);
}

pub(crate) fn read_back_waits_for_a_value_in_a_shared_session() {
    let operations = r#"
        get = { http = "GET /v1/books/{id}", args.id.result = "add/book/id" }
        [config.operations.add]
        http = "POST /v1/books"
        body = '{"title": "{title}"}'
        args.title.text = "t{number}"
        read_back = "get"
        expect = { "/title" = "{title}", "/state" = "printed" }"#;
    let project = notes("flow", operations);
    let run = "run it.toml --seed 1 --set config.client=http --set config.port=8080";
    project.expect(&format!("{run} --set config.session.shared=true"), 0, &["acknowledged writes"]);
    project.expect(
        &format!("{run} BUG=stalls"),
        1,
        &["has \"new\" in `/state`, and not `printed`"],
    );
    for (setting, message) in [
        ("session.login=['logon']", "`logon` is not an operation"),
        ("session.headers.A='{b}'", "no operation has `capture.b`"),
        ("operations.form.capture.csrf.regex=a", "`regex` has a group"),
        ("operations.get.server=shop", "must be a kind of node and a port"),
    ] {
        project.expect(&format!("{run} --set config.{setting}"), 2, &[message]);
    }
}
