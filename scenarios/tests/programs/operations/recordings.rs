//! Tests operations from a browser's recording and from a test, on a server-rendered application.

use super::Project;
use std::fs;

const PASSWORD: &str = "open-sesame";

pub(super) fn wiki(name: &str) -> Project {
    let project = Project::new(name, include_str!("wiki.toml"));
    for (file, text) in [
        ("wiki.py", include_str!("wiki.py")),
        ("wiki_test.py", include_str!("wiki_test.py")),
        ("wiki.har", include_str!("wiki.har")),
    ] {
        fs::write(project.0.join(file), text).expect("cannot write the project");
    }
    project
}

pub(crate) fn recording_of_pages_finds_a_duplicate_and_the_fix_passes() {
    let project = wiki("recorded");
    let sweep = "sweep it.toml --api wiki.har --strategy pairs --jobs 1 --stop-after 1 --no-shrink";
    let texts = ["3 of 3 operations", "post-pages+post-pages", "status 302 and status 200"];
    project.expect(sweep, 1, &texts);
    let trial = fs::read_to_string(project.0.join("squall-out/trial.json")).expect("a trial");
    assert!(!trial.contains(PASSWORD), "{trial}");
    project.expect(sweep, 1, &["reusing the trial", texts[2]]);
    let fixed = format!("{sweep} --set config.programs.wiki.environment.FIXED='1'");
    project.expect(&fixed, 0, &["get-pages/input/csrf"]);
}

pub(crate) fn recorded_session_survives_a_crash_and_hides_its_password() {
    let project = wiki("recorded-seeds");
    let described = project.expect("describe it.toml --toml --api wiki.har", 0, &["login_page"]);
    let start = described.find("config.operations").expect("the scenario has operations");
    assert!(!described[start..].contains(PASSWORD), "{described}");
    let (_, token) = include_str!("wiki.har").split_once("csrf=").expect("a form has a token");
    assert!(!described.contains(&token[..24]), "{described}");
    let crash = "--set faults=[{at='300ms',nodes='wiki',crash={down='100ms',unsynced='keep'}}]";
    let mix = "--set workload.mix={post-pages=1,post-pages-row=1,post-pages-delete=3}";
    let run = format!("run it.toml --api wiki.har --seed 1 {crash} {mix} --pin it.json");
    project.expect(&run, 0, &["repros have the recorded passwords", "POST /pages/{page}/delete"]);
    project.expect("report it.json --html it.html", 0, &[]);
    let report = fs::read_to_string(project.0.join("it.html")).expect("the report exists");
    assert!(!report.contains(PASSWORD));
    let events = project.expect("export it.json --format jsonl", 0, &["login with (hidden)"]);
    assert!(!events.contains(PASSWORD));
}

pub(crate) fn missing_account_and_bad_recordings_are_explained() {
    let project = wiki("recorded-errors");
    let other = "run it.toml --api wiki.har --set config.programs.wiki.environment.PASSWORD=other";
    project.expect(other, 2, &["a redirect to the login page", "`init` command"]);
    fs::write(project.0.join("empty.har"), r#"{"log": {"entries": []}}"#).expect("cannot write");
    project.expect("run it.toml --api empty.har", 2, &["no recorded request can be an operation"]);
    let huge = fs::File::create(project.0.join("huge.har")).expect("cannot write");
    huge.set_len(1 << 30).expect("cannot extend the file");
    project.expect("run it.toml --api huge.har", 2, &["at most 512 MiB"]);
    fs::remove_file(project.0.join("huge.har")).expect("cannot remove the file");
    project.expect("run it.toml --api wiki", 2, &["give it `test = true`"]);
}

pub(crate) fn requests_of_a_test_become_operations() {
    let driver = "{name='suite',on='wiki',test=true,command=['python3','-S','wiki_test.py']}";
    let describe = format!("describe it.toml --toml --api suite --set config.drivers=[{driver}]");
    let texts = ["3 of 3 operations", "login-form, login", "post-pages-row/pages"];
    wiki("recorded-test").expect(&describe, 0, &texts);
}
