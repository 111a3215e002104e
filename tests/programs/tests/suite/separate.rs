//! Tests that each node behaves as a machine of its own, with `programs/separate.c`.

use crate::harness::{compiled, create_empty_dir};
use crate::probe::{PROBE, Probe};
use std::fs::File;
use std::sync::LazyLock;

tests![
    locks_on_host_files_are_private_to_a_node,
    inotify_shows_nothing_of_other_nodes,
    nodes_have_their_own_machine_ids_and_addresses,
    unknown_names_do_not_exist_unless_a_name_server_is_down,
    root_may_exceed_limits_on_buffers_and_locked_memory,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/separate.c"));

const TWO_NODES: Probe<'static> = Probe { cluster: "nodes = 2", ..PROBE };

/// Returns the results that the macro `SHOW` has printed.
fn results(lines: &[String]) -> Vec<&str> {
    lines.iter().filter_map(|line| Some(line.rsplit_once(": ")?.1)).collect()
}

/// Creates a file that is too large to be copied into a node.
fn create_host_file(test: &str) -> (File, String) {
    let path = create_empty_dir(&format!("{test}-files")).join("shared");
    let file = File::create(&path).expect("the directory is writable");
    file.set_len(2 << 20).expect("the file is writable");
    (file, path.to_string_lossy().into_owned())
}

fn locks_on_host_files_are_private_to_a_node() {
    let (file, path) = create_host_file("separate-locks");
    file.lock().expect("the file is new");
    let run = TWO_NODES.run("separate-locks", &[&PROGRAM, "locks", &path]);
    for node in ["n1", "n2"] {
        assert_eq!(results(&run.lines(node)), ["0", "1", "0", "0", "0", "0"], "{node}");
    }
}

fn inotify_shows_nothing_of_other_nodes() {
    let (_, path) = create_host_file("separate-inotify");
    let run = TWO_NODES.run("separate-inotify", &[&PROGRAM, "watches", &path]);
    assert_eq!([run.lines("n1"), run.lines("n2")], [["b has cookie 1"]; 2]);
}

fn nodes_have_their_own_machine_ids_and_addresses() {
    let script = "cat /sys/class/net/eth0/address /etc/machine-id 2>/dev/null; exec sleep 999";
    let run = TWO_NODES.run("separate-identity", &["sh", "-c", script]);
    let (first, second) = (run.lines("n1"), run.lines("n2"));
    assert_eq!([&first[0], &second[0]], ["02:00:0a:00:00:01", "02:00:0a:00:00:02"]);
    // A node has a machine id only if the host has one.
    assert!(first.iter().zip(&second).all(|(one, other)| one != other), "{first:?}");
}

fn unknown_names_do_not_exist_unless_a_name_server_is_down() {
    let lines = PROBE.run("separate-names", &[&PROGRAM, "names"]).lines("n1");
    assert_eq!(lines, ["EAI_NONAME", "EAI_NONAME", "10.0.0.1", "EAI_AGAIN"]);
}

/// The expected values are those of Linux for a process with all capabilities, which the user who
/// runs the tests may lack.
fn root_may_exceed_limits_on_buffers_and_locked_memory() {
    let probe = Probe { program: "user = 'root'", ..PROBE };
    let lines = probe.run("separate-privileges", &[&PROGRAM, "privileges"]).lines("n1");
    let expected = ["16777216", "2147483646", "2304", "18000", "7", "0", "EINVAL", "0", "ENOMEM"];
    assert_eq!(results(&lines), expected);
}
