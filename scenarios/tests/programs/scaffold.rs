//! Tests the workflow for a user's own program, from `squall new --program` to the first verdict.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const SERVER: &str = "import http.server as web
web.ThreadingHTTPServer(('', 8080), web.SimpleHTTPRequestHandler).serve_forever()
";

pub(crate) fn new_command_generates_runnable_scenario_for_program() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("own-program");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("cannot create the scratch directory");
    fs::write(dir.join("app.py"), SERVER).expect("cannot write the file");
    let squall = |arguments: &str| -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(arguments.split(' ')).current_dir(&dir).output().expect("squall starts")
    };
    let created = squall("new --program app.py");
    assert_eq!(created.status.code(), Some(0), "{}", String::from_utf8_lossy(&created.stderr));
    let again = squall("new --program app.py");
    let output = String::from_utf8_lossy(&again.stderr);
    assert_eq!((again.status.code(), &*output), (Some(2), "squall: app.toml already exists\n"));
    let output = squall("new --program nothing");
    let output = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.starts_with("squall: program `nothing` not found in this directory"),
        "{output}"
    );

    let run = squall("run app.toml --seed 1");
    let output = String::from_utf8_lossy(&run.stdout) + String::from_utf8_lossy(&run.stderr);
    assert_eq!(run.status.code(), Some(0), "{output}");
    assert!(output.contains("\npassed: 30 s simulated"), "{output}");
    assert!(output.contains("\n  faults  "), "{output}");
    // Run the same scenario through the test API, then again with a port that has no listener.
    let check =
        squall::programs(dir.join("app.toml")).with_executable(env!("CARGO_BIN_EXE_squall"));
    check.clone().seeds(0..2).holds();
    check.clone().seeds(0..1).set("config.port=81").finds("progress");
    let dying_thread = "import threading\nthreading.Timer(1, lambda: 1 / 0).start()\n";
    fs::write(dir.join("app.py"), format!("{dying_thread}{SERVER}"))
        .expect("cannot write the file");
    check.seeds(0..1).finds("logs");
}
