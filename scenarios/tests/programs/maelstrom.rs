//! Tests `squall maelstrom test`.

use std::fs;
use std::path::Path;
use std::process::Command;

pub(crate) fn maelstrom_test_writes_reproducible_scenario() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("maelstrom");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("cannot create the scratch directory");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/programs/tests/maelstrom");
    let bin = root.join("echo.py").to_string_lossy().into_owned();
    let test = ["maelstrom", "test", "-w", "echo", "--bin", &bin, "--time-limit", "5"];
    let run = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        let output = command.args(arguments).current_dir(&dir).output().expect("squall starts");
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        (output.status.code(), text(output.stdout), text(output.stderr))
    };
    let (exit, first, stderr) = run(&[&test[..], &["--seed", "7", "--json"]].concat());
    assert_eq!(exit, Some(0), "{stderr}");
    assert!(stderr.contains("scenario written to maelstrom-echo.toml"), "{stderr}");
    let again = run(&["run", "maelstrom-echo.toml", "--seed", "7", "--json"]).1;
    let digest = |line: &str| {
        let run: serde_json::Value = serde_json::from_str(line).expect("invalid JSON");
        run["digest"].as_str().map(str::to_string)
    };
    assert_eq!(digest(&first), digest(&again));
    fs::write(dir.join("maelstrom-echo.toml"), "mine").expect("cannot write the file");
    let (exit, _, stderr) = run(&test);
    assert_eq!(exit, Some(2));
    assert!(stderr.contains("name another with --scenario"), "{stderr}");
}
