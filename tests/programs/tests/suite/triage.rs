//! Tests the sweep browser, the log pane and the rows of real programs through `replay --headless`.

use crate::harness::{TRIAL, TmpDir};
use std::fs;
use std::process::Command;

tests![
    sweep_lists_common_traits_and_reopens_every_failure,
    log_pane_parses_filters_and_folds_lines,
    requests_replace_their_packets,
    trace_without_classes_is_shown_like_one_with_them,
    released_trace_is_shown_as_before,
    payload_is_not_mistaken_for_a_control_packet,
    operation_before_a_fault_is_a_common_trait,
    shrinking_keeps_one_cause_in_one_group,
    seed_with_two_failed_assertions_counts_once,
    shared_files_have_no_secrets,
];

/// A program that cannot restart in one of its modes.
const RESTARTS: &str = r#"
scenario = { protocol = 'programs', duration = '2s' }
cluster.nodes = { db2 = 1 }
faults = [{ at = '1s', crash = { down = '100ms', unsynced = 'keep' }, nodes = 'db21' }]
vary."config.programs.db2.environment.MODE" = ['fast', 'safe']
vary."config.programs.db2.environment.COLOR" = ['red', 'blue']
config.programs.db2.command = ['sh', '-c', '''
echo '{"level":"error","ts":1,"msg":"no peers","tried":3}'
echo 'time=1 level=warn msg="slow \"disk\"" took=7ms'
for n in 1 2 3; do echo "[INFO] tick $n"; done
printf '\033[2J<script>x\a\n'
if [ -e pid ] && [ $MODE = fast ]; then echo 'reusing the pid file'; echo stale; exit 3; fi
: > pid; exec sleep 99''']
"#;

/// A client whose second request gets its response late, and in two segments.
const REQUESTS: &str = r#"
scenario = { protocol = 'programs', duration = '9s' }
cluster.nodes = { app = 1, web = 1 }
faults = [{ at = '2900ms', for = '150ms', partition.isolate = 'web1' }]
config.programs.web.command = ['python3', '-S', '-c', '''
import socket, time
peer = socket.create_server(("", 80)).accept()[0]
while request := peer.recv(999):
    peer.send(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n")
    time.sleep(1 if b"slow" in request else 0)
    peer.send(b"done")''']
config.programs.app.command = ['bash', '-c', '''
sleep 3 & sleep 1; exec 3<>/dev/tcp/web1/80; wait
for path in first slow ping ping ping; do
    env printf "GET /$path HTTP/1.1\r\n\r\n" >&3; read -N 42 <&3; sleep 0.1
done; exit 3''']
"#;

/// A program that cannot restart after a write. Passing runs write only after their crash.
const WRITES: &str = r#"
scenario = { protocol = 'programs', duration = '2s' }
cluster = { nodes = 1, clients = 1 }
workload = { mix = { read = 4, write = 1 }, arrivals.even = '10/s' }
checks = { consistency = 'none', final_reads = false }
faults = [{ at = '250ms', nodes = 'n1', crash = { down = '10ms', unsynced = 'keep' } }]
config.client = 'lines'
config.programs.node.command = ['bash', '-c', '''
[ -e dirty ] && exit 3
while read -r line; do
    [[ $line = *write* ]] && : > dirty
    [[ $line =~ \"id\":[0-9]+ ]] && echo "{$BASH_REMATCH,\"ok\":null}"
done''']
"#;

struct Project(TmpDir);

impl Project {
    fn new(name: &str, scenario: &str) -> Project {
        let dir = TmpDir::new(&format!("triage-{name}"));
        fs::write(dir.path().join("s.toml"), format!("format = 1{scenario}")).unwrap();
        Project(dir)
    }

    #[track_caller]
    fn squall(&self, code: i32, line: &str) -> String {
        let output = Command::new(TRIAL).args(line.split(' ')).current_dir(self.0.path()).output();
        let output = output.expect("squall-trial starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text
    }

    fn screen(&self, source: &str, keys: &str) -> String {
        self.squall(0, &format!("replay {source} --headless --size 110x70 --keys={keys}"))
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.path().join(path)).expect("the file exists")
    }
}

#[track_caller]
fn check(text: &str, present: &[&str], absent: &[&str]) {
    present.iter().for_each(|part| assert!(text.contains(part), "no `{part}` in:\n{text}"));
    absent.iter().for_each(|part| assert!(!text.contains(part), "`{part}` in:\n{text}"));
}

fn sweep_lists_common_traits_and_reopens_every_failure() {
    let project = Project::new("sweep", RESTARTS);
    let sweep = "sweep s.toml --jobs 1 --no-shrink --seeds";
    project.squall(1, &format!("{sweep} 14"));
    let stored = || fs::read_dir(project.0.path().join("squall-out/failures")).unwrap().count() - 1;
    let (failed, passed) = (stored(), 14 - stored());
    let counts = format!("{failed} of {failed} failures, 0 of {passed} passes");
    let traits =
        ["1 failure group in 14 runs", "MODE = ", "prints `reusing the pid file`", &counts];
    check(
        &project.squall(0, "replay squall-out"),
        &traits,
        &["COLOR", "no peers", "fault: crash", "`stale`"],
    );

    let screen = |keys| project.screen("squall-out", keys);
    check(&screen(""), &["▌ new", &counts, "crash db2"], &[]);
    check(&screen("lG<Enter>L"), &["* reusing the pid file", "E  no peers"], &["* no peers"]);
    check(&screen("lG<Enter>q"), &[&format!("Repro {0} of {0}", failed + 1)], &[]);
    check(&screen("lGs"), &["shrink: exit code 0"], &[]);
    check(&screen("lG"), &["-small.json", "crash db2"], &[]);
    check(&project.squall(1, "verify squall-out"), &["-small.json"], &[]);
    check(&screen("b<Enter>"), &["▌ known"], &[]);
    check(&project.read("known.json"), &["stale"], &[]);

    // Four runs are too few to compare failures with passes. The new sweep deletes the previous
    // sweep's repros, except the one that the user made.
    project.squall(1, &format!("{sweep} 4"));
    check(&project.squall(0, "replay squall-out"), &["in 4 runs"], &["passes"]);
    check(&screen("l"), &[&format!("Repro 1 of {}", stored())], &[]);
    check(&project.squall(2, "replay squall-out --at 3"), &["omit --seed, --set and --at"], &[]);
    fs::write(project.0.path().join("squall-out/failures/index.json"), "{").unwrap();
    check(&project.squall(2, "replay squall-out"), &["index.json: not an index", "line 1"], &[]);
}

fn log_pane_parses_filters_and_folds_lines() {
    let project = Project::new("logs", RESTARTS);
    let run = "s.toml --seed 1 --set config.programs.db2.environment.MODE=fast";
    project.squall(1, &format!("run {run} --trace s.trace"));
    let screen = |keys: &str| project.screen("s.trace", &format!("Lz{keys}"));
    let lines = ["E  no peers tried=3", "W  slow \"disk\" took=7ms", "I  3x tick 1", "<script>x"];
    check(&screen(""), &lines, &["tick 2", "\x1b", "\x07", "in no passing run"]);
    check(&screen("r"), &["tick 2"], &["3x"]);
    check(&screen("/level:warn<Space>node:db2<Enter>"), &lines[..2], &["tick"]);
    check(&screen("/T.CK<Space>[2]<Enter>"), &["tick 2"], &["tick 1", "peers"]);
    check(&screen("/(<Enter>"), &["invalid expression", "peers"], &[]);
    check(&screen("/node:x<Enter>"), &["no node or kind is named `x`"], &[]);
    check(&screen("g"), &["seed 1  #1 "], &[]);
    check(&screen(">>"), &["\n 4x "], &[]);

    project.squall(0, "report s.trace");
    check(&project.read("s.html"), &["<td>db2</td>", "&lt;script&gt;x"], &["<td>db21"]);
    check(&project.squall(0, &format!("inspect {run} --at 500ms")), &["\ndb2"], &["\ndb21"]);
}

fn requests_replace_their_packets() {
    let project = Project::new("requests", REQUESTS);
    check(&project.squall(1, "run s.toml --seed 1 --logs --trace s.trace"), &[], &["elapsed_ns"]);
    let rows = project.screen("s.trace", "<Esc>");
    let packets = ["connects to port 80", "retransmits GET /first", "acknowledges"];
    check(&rows, &["GET /first → 200 OK done", "GET /slow → (1.0 s) 200 OK done"], &packets);
    assert_eq!([rows.matches("/slow").count(), rows.matches("/ping").count()], [1, 1], "{rows}");
    check(&project.screen("s.trace", "pg"), &packets, &["→ 200"]);
}

fn trace_without_classes_is_shown_like_one_with_them() {
    let project = Project::new("classes", REQUESTS);
    project.squall(1, "run s.toml --seed 1 --trace new.trace");
    let unzipped = Command::new("gzip").arg("-dc").arg(project.0.path().join("new.trace")).output();
    let new = String::from_utf8(unzipped.expect("gzip is installed").stdout).unwrap();
    check(&new, &[r#""has_classes":true"#, r#""class":{"topic":"connect"}"#], &[]);
    let old = new.replace("classes\":", "unknown\":").replace("\"class\":", "\"unknown\":");
    fs::write(project.0.path().join("old.trace"), old).unwrap();
    for keys in ["j", "<Esc>", "pg"] {
        let screen = project.screen("old.trace", keys).replace("old.trace", "new.trace");
        assert_eq!(screen, project.screen("new.trace", keys));
    }
}

/// The expected screens are the output of squall 0.1.4.
fn released_trace_is_shown_as_before() {
    let project = Project::new("released", "");
    let trace = include_bytes!("../../../released/01cbaad/programs.trace");
    fs::write(project.0.path().join("s.trace"), trace).unwrap();
    let replay = "replay s.trace --headless --size 110x40";
    let screens =
        ["<Esc>G", "pg"].map(|keys| project.squall(0, &format!("{replay} --keys={keys}")));
    assert_eq!(screens.concat(), include_str!("released_screens.txt"));
}

fn payload_is_not_mistaken_for_a_control_packet() {
    let scenario = "
        scenario = { protocol = 'programs', duration = '2s' }
        cluster.nodes = { app = 1, web = 1 }
        config.programs.web.command = ['sleep', '99']
        config.programs.app.command = ['bash', '-c', 'echo accepts > /dev/udp/web1/53; sleep 99']";
    let project = Project::new("payload", scenario);
    project.squall(0, "run s.toml --seed 1 --trace s.trace");
    check(&project.screen("s.trace", "g"), &["accepts"], &[]);
}

fn shrinking_keeps_one_cause_in_one_group() {
    let scenario = "
        scenario = { protocol = 'programs', duration = '2s' }
        cluster.nodes = 1
        config.programs.node.command = ['sh', '-c', 'mkdir lock && exec sleep 99']
        vary.faults = [
            [{ at = '1s', nodes = 'n1', crash = { down = '100ms', unsynced = 'keep' } }],
            [{ at = '1s', nodes = 'n1', restart = { down = '100ms' } }],
        ]";
    let project = Project::new("variants", scenario);
    project.squall(1, "sweep s.toml --jobs 1 --grid --seeds 1");
    let screen = project.screen("squall-out", "b<Enter>l");
    check(&screen, &["1 failure group in 2 runs", "Repro 1 of 4"], &[]);
    assert_eq!(project.read("known.json").matches("fingerprint").count(), 2);
}

fn operation_before_a_fault_is_a_common_trait() {
    let project = Project::new("order", WRITES);
    project.squall(1, "sweep s.toml --seeds 12 --jobs 1 --no-shrink");
    let order = "Write, then a crash fault: 7 of 7 failures, 0 of 5 passes";
    check(&project.squall(0, "replay squall-out"), &[order], &["Read", "operation:"]);
}

fn seed_with_two_failed_assertions_counts_once() {
    let scenario = r#"
        scenario = { protocol = 'programs', duration = '1s' }
        cluster = { nodes = 1, clients = 0 }
        config.programs.node.command = ['sh', '-c', """for id in a b; do sleep 0.1
            echo '{brace}"antithesis_assert":{brace}"id":"'$id'","assert_type":"always",\
            "hit":true,"must_hit":true,"condition":false}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
            done; exec sleep 99"""]"#;
    let project = Project::new("rates", scenario);
    project.squall(1, "sweep s.toml --seeds 3 --jobs 1 --no-shrink");
    check(
        &project.squall(0, "replay squall-out"),
        &["2 failure groups in 3 runs", "100.0%"],
        &["50.0%"],
    );
}

fn shared_files_have_no_secrets() {
    let scenario = "
        scenario = { protocol = 'programs', duration = '2s' }
        cluster = { nodes = 1, clients = 0 }
        config.from_host = ['TOKEN']
        [config.programs.node]
        command = ['sh', '-c', '[ $NEW ] || exec sleep 99; exit 1', 'hunter1']
        environment.TOKEN = 'hunter2'
        files.key = 'hunter3'
        [[faults]]
        at = '1s'
        nodes = 'n1'
        restart = { down = '100ms', config.programs.node.environment.NEW = 'hunter4' }";
    let (project, set) =
        (Project::new("secrets", scenario), "--set config.programs.node.environment.A=hunter5");
    let output =
        project.squall(1, &format!("run s.toml --seed 1 {set} --pin s.json --trace s.trace"));
    assert_eq!(output.matches("secrets of this host: TOKEN").count(), 1, "{output}");
    check(
        &project.squall(1, &format!("sweep s.toml --seeds 1 --no-shrink {set}")),
        &["host: TOKEN"],
        &[],
    );
    for source in ["s.trace", &format!("s.toml --seed 1 {set}"), "squall-out --quick"] {
        project.squall(0, &format!("report {source} --html s.html"));
        check(&project.read("s.html"), &["runs"], &["hunter"]);
    }
    // A repro would also list its commands on standard error, which is not part of the export.
    check(&project.squall(0, "export s.trace --format jsonl"), &["restart"], &["hunter"]);
}
