//! Tests that the signals of the tracer do not affect a run.

use crate::compose::Project;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::process::Command;

const SCENARIO: &str = "format = 1
    scenario = { protocol = 'programs', duration = '6s', calm = '1s' }
    cluster.nodes = 1
    config.programs.node.image = './image'
    [[faults]]
    at = '1s'
    nodes = 'n1'
    crash = { down = '500ms', unsynced = 'tear' }";
const SCRIPT: &str = "while sleep 0.5; do cat /data/1? | cat >/data/new; sync; date; done";

/// Returns true if `pid` is a child of `parent` that has installed a handler for SIGALRM.
fn is_tracer(pid: Pid, parent: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let caught = field("SigCgt:").and_then(|mask| u64::from_str_radix(mask, 16).ok());
    field("PPid:") == Some(&parent.to_string())
        && caught.is_some_and(|mask| mask & 1 << (Signal::SIGALRM as i32 - 1) != 0)
}

fn find_tracer(parent: u32) -> Option<Pid> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.map(Pid::from_raw).find(|pid| is_tracer(*pid, parent))
}

fn digest(output: &str) -> String {
    let mut records = output.lines().flat_map(serde_json::from_str::<Value>);
    let digest = records.find_map(|record| Some(record["digest"].as_str()?.to_string()));
    digest.unwrap_or_else(|| panic!("no digest in {output}"))
}

pub(crate) fn flood_of_sigalrm_leaves_the_digest_unchanged() {
    let mut files = vec![("bin/main".to_string(), SCRIPT.to_string())];
    files.extend((0..300).map(|index| (format!("data/{index}"), "x".repeat(4000))));
    let settings = json!({"Cmd": ["main"], "Volumes": {"/data": {}}});
    // After each wipe, the tracer copies the volume from the image again.
    let wipe = |at| format!("\n[[faults]]\nat = '{at}ms'\nnodes = 'n1'\nwipe.down = '50ms'");
    let scenario = SCENARIO.to_string() + &String::from_iter((2000..4000).step_by(100).map(wipe));
    let project = Project::new("flood", "").with("it.toml", scenario).with_image(&settings, &files);
    let arguments = "run it.toml --seed 1 --json";
    let expected = digest(&project.expect(0, arguments));

    let report = project.0.join("report.json");
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments.split(' ')).current_dir(&project.0);
    command.env_clear().env("XDG_CACHE_HOME", project.0.join("cache"));
    command.stdout(File::create(&report).expect("cannot create the report"));
    let (mut squall, mut sent) = (command.spawn().expect("squall starts"), 0);
    while squall.try_wait().expect("squall is a child").is_none() {
        let Some(tracer) = find_tracer(squall.id()) else { continue };
        while is_tracer(tracer, squall.id()) && kill(tracer, Signal::SIGALRM).is_ok() {
            sent += 1;
        }
    }
    assert_eq!(squall.wait().expect("squall is a child").code(), Some(0));
    assert_eq!(digest(&fs::read_to_string(report).expect("the report exists")), expected);
    assert!(sent > 0, "the tracer was never found");
}
