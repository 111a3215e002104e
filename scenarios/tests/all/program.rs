//! Tests the workflow for a user's own program, from `squall new --program` to the first verdict.

mod keep;

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const SERVER: &str = "import http.server as web
web.ThreadingHTTPServer(('', 8080), web.SimpleHTTPRequestHandler).serve_forever()
";

#[test]
fn a_program_gets_a_scenario_that_runs() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-program");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("cannot create the scratch directory");
    fs::write(folder.join("app.py"), SERVER).expect("cannot write the file");
    let squall = |words: &str| -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(words.split(' ')).current_dir(&folder).output().expect("squall starts")
    };
    let made = squall("new --program app.py");
    assert_eq!(made.status.code(), Some(0), "{}", String::from_utf8_lossy(&made.stderr));
    let again = squall("new --program app.py");
    let said = String::from_utf8_lossy(&again.stderr);
    assert_eq!((again.status.code(), &*said), (Some(2), "squall: app.toml already exists\n"));
    let said = squall("new --program nothing");
    let said = String::from_utf8_lossy(&said.stderr).into_owned();
    assert!(said.starts_with("squall: there is no program `nothing` in this folder"), "{said}");

    let ran = squall("run app.toml --seed 1");
    let said = String::from_utf8_lossy(&ran.stdout) + String::from_utf8_lossy(&ran.stderr);
    if said.contains("programs cannot run here") {
        return eprintln!("not tested: {said}");
    }
    assert_eq!(ran.status.code(), Some(0), "{said}");
    assert!(said.contains("\npassed: 30 s simulated"), "{said}");
    // Run the same scenario through the test API, then again with a port that has no listener.
    let check = squall::programs(folder.join("app.toml")).by(env!("CARGO_BIN_EXE_squall"));
    check.clone().seeds(0..2).holds();
    check.seeds(0..1).set("config.port=81").finds("progress");
}
