//! Tests of `squall inspect`, and of the cores and stacks of failures. Those that need a debugger
//! are in `.ci/long inspect`.

use crate::harness::{TRIAL, TmpDir};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

tests![
    dump_has_stacks_core_and_both_views_of_files,
    dump_is_private_and_replaces_only_an_earlier_dump,
    dump_omits_whole_files_that_exceed_the_limit,
    dump_at_the_violation_has_the_process_that_failed,
    dump_leaves_the_digest_unchanged_in_every_phase,
    dump_has_the_stalls_of_the_original_run,
    command_passes_on_output_and_exit_code,
    command_runs_without_new_faults_but_with_active_ones,
    invalid_requests_are_refused,
    replay_key_shows_stacks_and_command_output,
    fatal_signal_adds_the_stack_to_the_message_and_leaves_a_core,
    hang_leaves_a_core,
    dump_refuses_an_earlier_dump_with_added_files,
    command_runs_beside_a_program_that_is_not_ready,
    command_finds_the_relative_paths_of_the_scenario,
    stack_names_invalid_calls_and_folds_recursion,
    sweep_groups_crashes_by_function_and_keeps_older_baselines,
    sweep_groups_go_runtime_errors_by_function,
    shrinking_keeps_the_deadlines_of_the_original_run,
    hang_ends_every_command_that_records_a_run,
    time_before_a_hang_is_inspected,
    hang_ends_the_process_when_stderr_is_closed,
    isolated_hang_keeps_its_whole_report,
    sweep_resumes_only_unreported_failures_of_its_scenario,
];

const SOURCE: &str = include_str!("../programs/inspected.c");

/// A working directory with the program and `s.toml`. The directory is in `/tmp`, so that the node
/// has its own copy of the executable.
struct Project(TmpDir);

struct Printed {
    code: i32,
    out: String,
    err: String,
}

impl Project {
    fn new(name: &str, mode: &str, extra: &str) -> Project {
        let dir = TmpDir::new(&format!("inspect-{name}"));
        fs::write(dir.path().join("inspected.c"), SOURCE).expect("the directory is writable");
        let flags = ["-w", "-g", "-O1", "-fomit-frame-pointer", "-pthread", "-o", "server"];
        let mut compiler = Command::new("cc");
        let status = compiler.args(flags).arg("inspected.c").current_dir(dir.path()).status();
        assert!(status.expect("a C compiler is installed").success());
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '2s' }}
            cluster.nodes = 2
            config.programs.node.command = ['./server', '{mode}']
            {extra}"
        );
        fs::write(dir.path().join("s.toml"), scenario).expect("the directory is writable");
        Project(dir)
    }

    /// Runs a subcommand on seed 1. `script` is a shell command for the node.
    fn squall(&self, subcommand: &str, flags: &str, script: Option<&str>) -> Printed {
        let mut arguments = vec![subcommand, "s.toml", "--seed", "1"];
        arguments.extend(flags.split_whitespace());
        arguments.extend(script.into_iter().flat_map(|script| ["--", "sh", "-c", script]));
        self.execute(&arguments)
    }

    fn execute(&self, arguments: &[&str]) -> Printed {
        let output = Command::new(TRIAL).args(arguments).current_dir(self.0.path()).output();
        let output = output.expect("squall-trial starts");
        let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        Printed { code: output.status.code().expect("no signal ends squall"), out, err }
    }

    fn dump(&self, flags: &str) -> String {
        let Printed { code, out, err } = self.squall("inspect", flags, None);
        assert_eq!(code, 0, "{out}{err}");
        out
    }

    fn read(&self, path: &str) -> String {
        let bytes = fs::read(self.0.path().join(path)).unwrap_or_else(|it| panic!("{path}: {it}"));
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn has(&self, path: &str) -> bool {
        self.0.path().join(path).exists()
    }
}

/// Returns the position of the source line with the comment `line: NAME`.
fn position(name: &str) -> String {
    let index = SOURCE.lines().position(|line| line.ends_with(&format!("// line: {name}")));
    format!("inspected.c:{}", index.expect("the comment exists") + 1)
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no `{part}` in:\n{text}")).1;
    }
}

fn dump_has_stacks_core_and_both_views_of_files() {
    let project = Project::new("views", "serve", "");
    let report = project.dump("--at 750ms --node n2");
    let gdb = "$ gdb squall-inspect/n2/bin.2/server squall-inspect/n2/core.2";
    let stacks = ["thread 2", "main at ", "thread 3", "wait_for_work at ", &position("wait")];
    assert_in_order(&report, &[&stacks[..], &["worker at ", gdb]].concat());
    assert_eq!(project.read("squall-inspect/n2/files/srv/state"), "7\n");
    assert_eq!(project.read("squall-inspect/n2/durable/srv/state"), "0\n");
    let core = project.read("squall-inspect/n2/core.2");
    assert!(core.starts_with("\x7fELF") && core.contains("heap at tick 7"));
    assert!(!project.has("squall-inspect/n1"));
}

fn assert_private(path: &Path) {
    if path.is_symlink() {
        return;
    }
    let mode = path.metadata().expect("the file exists").permissions().mode() & 0o777;
    assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    fs::read_dir(path).into_iter().flatten().flatten().for_each(|it| assert_private(&it.path()));
}

fn dump_is_private_and_replaces_only_an_earlier_dump() {
    let project = Project::new("private", "serve", "");
    project.dump("--at 150ms");
    assert_private(&project.0.path().join("squall-inspect"));
    project.dump("--at 250ms --node n1");
    assert_eq!(project.read("squall-inspect/n1/files/srv/state"), "2\n");
    assert!(!project.has("squall-inspect/n2"));

    fs::create_dir(project.0.path().join("mine")).unwrap();
    fs::write(project.0.path().join("mine/notes"), "kept").unwrap();
    let refused = project.squall("inspect", "--at 3 --out mine", None);
    assert_eq!((refused.code, &*project.read("mine/notes")), (2, "kept"));
    assert_in_order(&refused.err, &["cannot write mine: it has files that are not from"]);
    assert_eq!(fs::read_dir(project.0.path()).unwrap().count(), 5, "nothing partial is left");
}

fn dump_omits_whole_files_that_exceed_the_limit() {
    let project = Project::new("limit", "serve", "");
    let report = project.dump("--at 150ms --node n1 --dump-limit 10kB");
    assert_in_order(&report, &["not written: n1/core.2: it exceeds", "wait_for_work"]);
    assert!(!project.has("squall-inspect/n1/core.2") && !report.contains("gdb"));
    assert_eq!(project.read("squall-inspect/n1/files/srv/state"), "1\n");
}

fn dump_at_the_violation_has_the_process_that_failed() {
    for (mode, ending) in [("exit", "ended with status 3"), ("crash", "was ended by SIGSEGV")] {
        let project = Project::new(mode, mode, "");
        let report = project.dump("");
        assert_in_order(&report, &[ending, "apply_entry at", &position("main"), "exit-1/core.2"]);
        let core = report.split_whitespace().find(|word| word.ends_with("exit-1/core.2"));
        assert!(project.read(core.unwrap()).contains("heap at tick 5"));
    }
}

fn dump_leaves_the_digest_unchanged_in_every_phase() {
    // The final check extends the run. The scenario allows the first crash, so the run continues.
    let extra = "config.programs.node.restart = 'on-failure'
        config.final_checks = [{ name = 'wait', on = 'n1', command = ['sleep', '1'] }]
        checks.allow = ['unexpected-exit']";
    let project = Project::new("digest", "exit", extra);
    let run = || {
        let Printed { out, err, .. } = project.squall("run", "--json --dump-limit 0B", None);
        serde_json::from_str::<Value>(&out).unwrap_or_else(|_| panic!("{out}{err}"))
    };
    let before = run();
    let (events, digest) = (&before["events"], before["digest"].as_str().expect("it is text"));
    let report = project.dump(&format!("--at {events}"));
    assert_in_order(&report, &[&format!("after #{events},"), digest, "ended with status 3"]);
    assert_eq!(project.squall("inspect", "--at 250ms --node n1", Some("rm state")).code, 0);
    assert_eq!(run()["digest"], digest);
}

fn command_passes_on_output_and_exit_code() {
    let project = Project::new("command", "serve", "");
    let at = "--at 350ms --node n2";
    let Printed { code, out, err } =
        project.squall("inspect", at, Some("hostname; cat state; printf no >&2; exit 42"));
    assert_eq!((code, &*out, &*err), (42, "n2\n3\n", "no"));
    assert_eq!(project.squall("inspect", at, Some("kill -TERM $$")).code, 143);
    let signalled = project.squall("inspect", at, Some("kill -QUIT 2"));
    assert_eq!((signalled.code, &*signalled.err), (0, "n2 | ticks at SIGQUIT: 3\n"));
    let late = project.squall("inspect", &format!("{at} --timeout 5s"), Some("echo a; sleep 9"));
    assert_eq!((late.code, &*late.out), (2, "a\n"));
    assert_in_order(&late.err, &["did not end within 5s"]);
    assert!(!project.has("squall-inspect"));
}

fn command_runs_without_new_faults_but_with_active_ones() {
    let faults = "faults = [
        { at = '100ms', for = '1s', nodes = 'n1', disk = { full = true } },
        { at = '600ms', nodes = 'n1', crash = { down = '1s' } },
    ]";
    let project = Project::new("faults", "serve", faults);
    let script = "echo a >new || echo full; sleep 3.1; echo b >new; cat new state";
    let Printed { code, out, err } =
        project.squall("inspect", "--at 350ms --node n1", Some(script));
    assert_eq!((code, &*out), (0, "full\nb\n34\n"), "{err}");
    let down = project.squall("inspect", "--at 601ms --node n1", Some("true"));
    assert_in_order(&down.err, &["n1 is down at #"]);
    assert_in_order(&project.dump("--at 601ms --node n1"), &["n1 (down)", "files: "]);
}

fn invalid_requests_are_refused() {
    let project = Project::new("invalid", "serve", "");
    for (flags, expected) in [
        ("--at 99999", "--at 99999: the run has events 1 to "),
        ("--at 1h", "the run ends at 2000"),
        ("--at soon", "expected an event from 1"),
        ("--at 3 --node n7", "--node n7: expected one of n1, n2"),
        ("--at 9 --node n1 --node n2 -- true", "a command runs on one node"),
        ("--at 9 --node n1 -- no-such-program", "no-such-program is not installed"),
        ("--at 9 --node n1 -- ./no-such-program", "cannot execute ./no-such-program"),
    ] {
        let Printed { code, err, .. } = project.squall("inspect", flags, None);
        assert!(code == 2 && err.contains(expected), "{flags}: {code} {err}");
    }
    assert!(!project.has("squall-inspect"));
}

fn replay_key_shows_stacks_and_command_output() {
    let project = Project::new("replay", "serve", "");
    let screen = |keys: &str| {
        project.execute(&["replay", "s.toml", "--seed=1", "--headless", "--at=12", "--keys", keys])
    };
    assert_in_order(&screen("icat").out, &["(Enter, or a command): cat"]);
    assert_in_order(&screen("i<Enter>").out, &["Inspect", "after #12", "wait_for_work"]);
    assert_in_order(&screen("iecho $((6 * 7))<Enter>").out, &["exit code 0", "\n 42"]);
    assert_in_order(&screen("i<Enter><Esc>").out, &["Space-time"]);

    project.squall("run", "--trace s.trace", None);
    let from_trace = project.execute(&["inspect", "s.trace", "--at=350ms", "--", "cat", "state"]);
    assert_eq!(from_trace.out, "3\n", "{}", from_trace.err);
}

fn fatal_signal_adds_the_stack_to_the_message_and_leaves_a_core() {
    let [store, apply, main] = ["store", "apply", "main"].map(position);
    let stack = format!(
        "store_entry at {store}, called by apply_entry at {apply}, called by main at {main}"
    );
    for (mode, signal) in [("crash", "got SIGSEGV"), ("handler", "got SIGABRT")] {
        let project = Project::new(&format!("signal-{mode}"), mode, "");
        let json = project.squall("run", "--json --dump-limit 0B", None).out;
        assert_in_order(&json, &[signal, &stack]);
        assert!(!project.has("squall-cores"));
        let report = project.squall("run", "", None).out;
        assert_in_order(&report, &["inspect s.toml --seed 1", "core    gdb squall-cores/n"]);
        let core = report.split_whitespace().find(|word| word.ends_with("/core.2"));
        assert!(project.read(core.unwrap()).contains("heap at tick 5"));
        assert_private(&project.0.path().join("squall-cores"));
    }
    let project = Project::new("no-signal", "exit", "");
    assert_eq!(project.squall("run", "", None).code, 1);
    assert!(!project.has("squall-cores"));
}

fn hang_leaves_a_core() {
    let project = Project::new("hang", "hang", "");
    let Printed { code, err, .. } = project.squall("run", "--handler-timeout 5s", None);
    assert_eq!(code, 4, "{err}");
    assert_in_order(&err, &["apply_entry", "core: gdb squall-cores/hang/bin.2/server"]);
    assert!(project.read("squall-cores/hang/core.2").contains("heap at tick 5"));
    assert_in_order(&project.dump("--at 4"), &["wait_for_work"]);
}

fn hang_ends_every_command_that_records_a_run() {
    let project = Project::new("hang-commands", "hang", "");
    for (command, flags) in [
        ("inspect", ""),
        ("inspect", "--isolate"),
        ("inspect", "--at 1s"),
        ("replay", "--headless"),
        ("export", "--format jsonl --isolate"),
        ("report", ""),
        ("export", "--format jsonl"),
    ] {
        let flags = format!("{flags} --handler-timeout 2s");
        let Printed { code, err, .. } = project.squall(command, &flags, None);
        assert!(code == 4 && err.contains("has not returned for 2 s"), "{command} {flags}: {err}");
    }
}

fn time_before_a_hang_is_inspected() {
    let project = Project::new("before-hang", "hang", "");
    project.dump("--at 250ms");
    assert_eq!(project.read("squall-inspect/n1/files/srv/state"), "2\n");
}

fn hang_ends_the_process_when_stderr_is_closed() {
    let project = Project::new("hang-pipe", "hang", "");
    let (reader, writer) = std::io::pipe().expect("a pipe can be created");
    drop(reader);
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "60", TRIAL]);
    command.args("shrink s.toml --seed 1 --handler-timeout 2s".split(' '));
    let output = command.current_dir(project.0.path()).stderr(writer).output();
    assert_eq!(output.expect("timeout starts").status.code(), Some(4));
}

fn isolated_hang_keeps_its_whole_report() {
    let project = Project::new("hang-isolated", "hang", "");
    for command in ["run s.toml --seed 1", "sweep s.toml --seeds 1 --no-shrink"] {
        let line = format!("{command} --isolate --handler-timeout 3s");
        let Printed { code, out, err } = project.execute(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(code, 4, "{out}{err}");
        assert_in_order(&out, &["has not returned for 3 s", "\n", "apply_entry", "\n"]);
    }
}

fn sweep_resumes_only_unreported_failures_of_its_scenario() {
    let project = Project::new("resume", "exit", "");
    for (name, mode) in [("hang.toml", "'hang'"), ("pass.toml", "'serve'")] {
        let scenario = project.read("s.toml").replace("'exit'", mode);
        fs::write(project.0.path().join(name), scenario).expect("the directory is writable");
    }
    let sweep = |scenarios: &str, code: i32, is_resumed: bool| {
        let line = format!("sweep {scenarios} --seeds 1 --jobs 1 --no-shrink --handler-timeout 3s");
        let printed = project.execute(&line.split(' ').collect::<Vec<_>>());
        let got = (printed.code, printed.err.contains("resumed"));
        assert_eq!(got, (code, is_resumed), "{scenarios}: {}{}", printed.out, printed.err);
        printed.out
    };
    // A later sweep does not resume a failure that was already reported, even after a hang.
    sweep("s.toml", 1, false);
    sweep("hang.toml", 4, false);
    sweep("s.toml", 1, false);
    // A hang leaves a failure unreported. Only a sweep with the same scenario and overrides resumes
    // that failure.
    sweep("s.toml hang.toml", 4, false);
    sweep("pass.toml", 0, false);
    sweep("s.toml --set scenario.duration=200ms", 0, false);
    assert_in_order(&sweep("s.toml", 1, true), &["1 group of failures in 1 of 1 run"]);
    sweep("s.toml", 1, false);
}

fn dump_has_the_stalls_of_the_original_run() {
    let limits = "config.programs.node.limits = { stall = '30%', max_stall = '20ms' }";
    let project = Project::new("stalls", "serve", limits);
    let run: Value = serde_json::from_str(&project.squall("run", "--json", None).out).unwrap();
    let digest = run["digest"].as_str().expect("a run has a digest");
    let dump = project.dump("");
    assert!(dump.contains(&format!(", digest {digest}")), "{digest}\n{dump}");
    assert!(!dump.contains("warning"), "{dump}");
}

fn dump_refuses_an_earlier_dump_with_added_files() {
    let project = Project::new("added", "serve", "");
    project.dump("--at 150ms --node n1 --out dump");
    for (added, entry) in
        [("notes", "notes"), ("n2/mine", "n2"), (".hidden/a", ".hidden"), ("n1/mine", "n1/mine")]
    {
        let path = project.0.path().join("dump").join(added);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "kept").unwrap();
        let refused = project.squall("inspect", "--at 250ms --out dump", None);
        assert_eq!((refused.code, &*project.read(&format!("dump/{added}"))), (2, "kept"));
        assert_in_order(&refused.err, &[&format!("not from an earlier dump, such as {entry}")]);
        let elsewhere = project.0.path().join(entry.replace('/', "-"));
        fs::rename(project.0.path().join("dump").join(entry), elsewhere).unwrap();
    }
    project.dump("--at 250ms --out dump");
}

fn command_runs_beside_a_program_that_is_not_ready() {
    let ready = "config.programs.node.ready = { prints = 'ready', within = '1s' }";
    for start in ["boot", "ready"] {
        let extra = format!("{ready}\nconfig.start = '{start}'");
        let project = Project::new(&format!("stuck-{start}"), "stuck", &extra);
        let report = project.squall("run", "", None).out;
        assert_in_order(&report, &["not ready within 1s", "inspect s.toml --seed 1"]);
        assert_in_order(&project.dump(""), &["wait_for_work at", "start at"]);
        let Printed { code, out, err } =
            project.squall("inspect", "", Some("sleep 5; kill -QUIT 2; echo sent"));
        assert_eq!((code, &*out), (0, "sent\n"), "{start}: {err}");
        assert_in_order(&err, &["| ticks at SIGQUIT: 0"]);
    }
}

fn command_finds_the_relative_paths_of_the_scenario() {
    let project = Project::new("relative", "serve", "");
    let scenario = project.0.path().join("s.toml");
    for directory in [project.0.path(), Path::new("/")] {
        let mut command = Command::new(TRIAL);
        command.arg("inspect").arg(&scenario).current_dir(directory);
        let output = command.args(["--seed=1", "--at=9", "--", "./server", "exit"]).output();
        let output = output.expect("squall-trial starts");
        assert_eq!(output.status.code(), Some(3), "{output:?}");
    }
}

fn stack_names_invalid_calls_and_folds_recursion() {
    for (mode, expected) in [
        ("null", "in [null function pointer] (0x0), called by start at".to_string()),
        ("wild", "in [invalid address] (0x10), called by start at".to_string()),
        ("recurse", format!("recurse at {} (recursive)\"", position("recurse"))),
    ] {
        let project = Project::new(mode, mode, "");
        let json = project.squall("run", "--json --dump-limit 0B", None).out;
        assert_in_order(&json.replace("(recursive).", "(recursive)"), &[&expected]);
    }
}

/// Sweeps eight seeds into a new baseline, and returns the causes in it.
fn sweep_causes(project: &Project) -> Vec<String> {
    let sweep = "sweep s.toml --seeds 8 --no-shrink --baseline known.json --write-baseline";
    project.execute(&sweep.split(' ').collect::<Vec<_>>());
    let text = project.read("known.json");
    let causes = text.split("\"cause\": \"").skip(1).filter_map(|rest| rest.split('"').next());
    causes.map(String::from).collect()
}

fn sweep_groups_crashes_by_function_and_keeps_older_baselines() {
    let project = Project::new("groups", "either", "");
    let cause = |function| format!("node was ended by SIGSEGV, in function {function}");
    assert_eq!(sweep_causes(&project), ["first_bug", "second_bug"].map(cause));

    let known = project.read("known.json");
    let exit_code_with = |baseline: String| {
        fs::write(project.0.path().join("known.json"), baseline).unwrap();
        let sweep = "sweep s.toml --seeds 8 --no-shrink --baseline known.json";
        project.execute(&sweep.split(' ').collect::<Vec<_>>()).code
    };
    let older = known.replace(", in function first_bug", "").replace("second_bug", "other");
    assert_eq!(exit_code_with(older), 0);
    assert_eq!(exit_code_with(known.replace("second_bug", "other")), 1);
}

fn sweep_groups_go_runtime_errors_by_function() {
    let project = Project::new("go-groups", "serve", "");
    let script = r"
        name=$(shuf -n 1 -e 'main.alpha' 'example.com/db.(*Store).Put')
        printf '%s\n' 'panic: runtime error: nil' '' 'goroutine 7 [running]:' 'main.again.func1()' \
            'panic({0x1, 0x2})' 'sync.(*Mutex).Lock(...)' $name'(0x0)' 'main.main()' \
            'goroutine 8 [sleep]:' 'panic({0x1})' 'main.idle()'
        exit 2";
    fs::write(project.0.path().join("go.sh"), script).unwrap();
    let scenario = project.read("s.toml").replace("'./server', 'serve'", "'sh', 'go.sh'");
    fs::write(project.0.path().join("s.toml"), scenario).unwrap();
    let cause = |function| {
        format!("node ended with status 2: panic: runtime error: nil, in function {function}")
    };
    assert_eq!(sweep_causes(&project), ["example.com/db.(*Store).Put", "main.alpha"].map(cause));
}

fn shrinking_keeps_the_deadlines_of_the_original_run() {
    let project = Project::new("deadlines", "serve", "");
    let server = "config.programs.node = { command = ['sh', 'a.sh'], ready.prints = 'up' }";
    let driver = "config.programs.node.command = ['sleep', '999']
        config.drivers = [{ name = 'load', on = 'n1', command = ['sh', 'a.sh'] }]";
    for (config, broken, fixed) in [
        (server, "sleep 999", "sleep 7; echo up; sleep 999"),
        (server, "exit 1", "sleep 7; echo up; sleep 999"),
        (driver, "exit 1", "sleep 69"),
    ] {
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '10s', calm = '1s' }}
            cluster = {{ nodes = 1, clients = 0 }}
            {config}"
        );
        let write = |name, text: &str| fs::write(project.0.path().join(name), text).unwrap();
        write("s.toml", &scenario);
        write("a.sh", broken);
        let shrunk = project.squall("shrink", "--out small.json", None);
        assert_in_order(&shrunk.out, &["scenario.duration"]);
        assert_eq!(project.execute(&["run", "small.json"]).code, 1);
        write("a.sh", fixed);
        let Printed { code, out, err } = project.execute(&["run", "small.json"]);
        assert_eq!(code, 0, "{out}{err}");
        fs::remove_file(project.0.path().join("small.json")).unwrap();
    }
}
