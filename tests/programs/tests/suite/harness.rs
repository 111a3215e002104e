//! Runs scenarios with `squall-trial`, and compiles the C test programs.

use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const TRIAL: &str = env!("CARGO_BIN_EXE_squall-trial");

/// Returns the reason why this host cannot run programs. Any other failure is left to the tests,
/// so that a bug in the tracer cannot cause them to be skipped.
pub(crate) fn tracing_obstacle() -> Option<String> {
    let scenario = "format = 1
        scenario = { protocol = 'programs', duration = '1s' }
        cluster.nodes = 1
        config.programs.node.command = ['TRIAL', 'idle']";
    // Some test runners start one process per test.
    let name = format!("tracing-{}", std::process::id());
    let output = printed(&name, 1, scenario);
    fs::remove_file(scenario_path(&name)).expect("the scenario was written");
    output.contains("programs cannot run here").then_some(output)
}

pub(crate) fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

fn scenario_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.toml"))
}

/// Runs a scenario and returns its report or its error message. `TRIAL` in the scenario stands for
/// the path of `squall-trial`.
pub(crate) fn printed(name: &str, seed: u64, scenario: &str) -> String {
    printed_by("run", name, seed, scenario)
}

/// Like [`printed`], for any command of `squall-trial` that takes a scenario and a seed.
pub(crate) fn printed_by(command: &str, name: &str, seed: u64, scenario: &str) -> String {
    let file = scenario_path(name);
    fs::write(&file, scenario.replace("TRIAL", TRIAL)).expect("the scratch directory is writable");
    let output = Command::new(TRIAL).arg(command).arg(&file).arg(seed.to_string()).output();
    let output = output.expect("squall-trial starts");
    let bytes = if output.stdout.is_empty() { output.stderr } else { output.stdout };
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Runs a scenario and returns its JSON report. Panics if the scenario could not be run.
pub(crate) fn run_ok(name: &str, seed: u64, scenario: &str) -> Value {
    let output = printed(name, seed, scenario);
    serde_json::from_str(&output).unwrap_or_else(|_| panic!("{name}: {output}"))
}

/// Compiles a C file in the `tests` directory and returns the path of the executable.
pub(crate) fn compiled(source: &str) -> String {
    compiled_as(&source.replace(['/', '.'], "-"), source)
}

/// Like [`compiled`], but names the executable, so that two tests can compile the same source.
pub(crate) fn compiled_as(name: &str, source: &str) -> String {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(source);
    // Another test may be executing the old file, or compiling the same source.
    let (process, thread) = (std::process::id(), std::thread::current().id());
    let partial = program.with_extension(format!("{process}-{thread:?}"));
    let mut compiler = Command::new("cc");
    compiler.args(["-w", "-pthread", "-o"]).arg(&partial).arg(&source).arg("-lrt");
    let status = compiler.status().expect("a C compiler is installed");
    assert!(status.success(), "{} does not compile", source.display());
    fs::rename(partial, &program).expect("the scratch directory is writable");
    program.to_string_lossy().into_owned()
}

pub(crate) fn create_empty_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    if dir.exists() {
        fs::remove_dir_all(&dir).expect("an earlier test run created the directory");
    }
    fs::create_dir_all(&dir).expect("the scratch directory is writable");
    dir
}

/// A temporary directory of the host that every user can read. It is removed when dropped.
pub(crate) struct TmpDir(PathBuf);

impl TmpDir {
    pub(crate) fn new(name: &str) -> TmpDir {
        TmpDir::below("/tmp", name)
    }

    pub(crate) fn below(parent: &str, name: &str) -> TmpDir {
        let path = PathBuf::from(format!("{parent}/squall-test-{name}-{}", std::process::id()));
        fs::create_dir(&path).expect("the parent is writable");
        fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("the directory is ours");
        TmpDir(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Copies a program with a subprocess. If this process wrote the copy, a child that another
    /// test forks would inherit the descriptor, and executing the copy would fail with ETXTBSY.
    pub(crate) fn install(&self, program: &str, name: &str) -> String {
        let copy = self.0.join(name);
        let status = Command::new("install").arg(program).arg(&copy).status();
        assert!(status.expect("coreutils are installed").success());
        copy.to_string_lossy().into_owned()
    }
}

impl Drop for TmpDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Counts the processes whose command line contains `text`.
pub(crate) fn count_processes_matching(text: &str) -> usize {
    let processes = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let command = |path: &Path| fs::read(path.join("cmdline")).unwrap_or_default();
    let matching = processes.filter(|process| {
        let line = String::from_utf8_lossy(&command(&process.path())).replace('\0', " ");
        line.contains(text)
    });
    matching.count()
}
