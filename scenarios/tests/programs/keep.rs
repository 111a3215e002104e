//! Checks that `--keep` saves the files of the requested run only, and that runs leave no temporary
//! files behind.

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::fs;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A scratch directory that contains the scenario `it.toml`. The scenario's only node writes to the
/// file `data` and then runs a script.
struct ScenarioDir(PathBuf);

impl ScenarioDir {
    fn new(name: &str, script: &str) -> ScenarioDir {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("keep-{name}"));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(path.join("tmp")).expect("cannot create the scratch directory");
        let scenario = format!(
            "format = 1
            [scenario]
            protocol = 'programs'
            duration = '3s'
            [cluster]
            nodes = 1
            [config]
            keep = 'kept'
            [config.programs.node]
            command = ['sh', '-c', 'echo written >data; echo began; sleep 1; {script}']"
        );
        fs::write(path.join("it.toml"), scenario).expect("cannot write the file");
        ScenarioDir(path)
    }

    fn squall_command(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(arguments.split(' ')).current_dir(&self.0).env("TMPDIR", self.0.join("tmp"));
        command
    }

    /// Runs a command, checks its exit code, and returns its standard output.
    fn run(&self, arguments: &str, code: i32) -> String {
        let output = self.squall_command(arguments).output().expect("squall starts");
        assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
        self.assert_no_temporary_files();
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn assert_no_temporary_files(&self) {
        assert_eq!(fs::read_dir(self.0.join("tmp")).expect("cannot list tmp").count(), 0);
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap_or_default()
    }
}

pub(crate) fn only_requested_run_writes_to_keep_directory() {
    let dir = ScenarioDir::new("reruns", "exit 2");
    dir.run("run it.toml --seed 1 --check-determinism", 1);
    assert_eq!(dir.read("kept/n1/data"), "written\n");
    fs::write(dir.0.join("kept/n1/data"), "untouched").expect("cannot write the file");
    dir.run("shrink it.toml --seed 1 --out small.json", 0);
    dir.run("run small.json", 1);
    dir.run("explain small.json", 0);
    dir.run("sweep it.toml --seeds 2 --jobs 1", 1);
    dir.run("run it.toml --seeds 2", 2);
    dir.run("run small.json --keep other", 1);
    assert_eq!(dir.read("kept/n1/data"), "untouched");
    assert_eq!(dir.read("other/n1/data"), "written\n");
    dir.run("run it.toml --seed 1 --keep isolated --isolate", 1);
    dir.run("run it.toml --seeds 1..2 --keep range", 1);
    assert_eq!(dir.read("isolated/n1/data") + &dir.read("range/n1/data"), "written\nwritten\n");
    assert_eq!(dir.read("kept/n1/data"), "untouched");
    dir.run("run it.toml --seeds 1..2", 1);
    assert_eq!(dir.read("kept/n1/data"), "written\n");
}

pub(crate) fn hung_run_keeps_files_and_prints_events() {
    let dir = ScenarioDir::new("hang", "while :; do :; done");
    // The handler timeout must expire before the tracer interrupts the busy loop, which it does
    // after 2 s of CPU time. The timeout is therefore set to less than half of that.
    let events = dir.run("run it.toml --seed 1 --events --handler-timeout 900ms", 4);
    assert!(events.contains("prints began"), "{events}");
    assert_eq!(dir.read("kept/n1/data"), "written\n");
}

pub(crate) fn interrupted_run_keeps_files() {
    let dir = ScenarioDir::new("interrupt", "while :; do :; done");
    let mut command = dir.squall_command("run it.toml --seed 1");
    let mut run = command.process_group(0).stdout(Stdio::null()).spawn().expect("squall starts");
    while !dir.read("kept/said.jsonl").contains("began") {
        assert_eq!(run.try_wait().expect("cannot poll squall"), None);
        std::thread::yield_now();
    }
    killpg(Pid::from_raw(run.id() as i32), Signal::SIGINT).expect("cannot signal squall");
    assert_eq!(run.wait().expect("squall exits").signal(), Some(Signal::SIGINT as i32));
    assert_eq!(dir.read("kept/n1/data"), "written\n");
    assert_eq!(dir.read("kept/printed/n1"), "began\n");
    dir.assert_no_temporary_files();
}
