//! Tests that a node is isolated from the host. They read the node's credentials and mounts, and
//! touch only files and sockets that they created.

use crate::harness::{TRIAL, TmpDir, create_empty_dir, is_root};
use crate::lifecycle::PROGRAM;
use crate::probe::{PROBE, Probe};
use serde_json::Value;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

tests![
    node_has_no_capability_on_host,
    node_shares_no_namespace_with_host,
    every_writable_mount_is_private,
    unix_socket_of_host_is_unreachable,
    nodes_have_separate_temporary_directories,
    program_below_tmp_runs_with_private_tmp,
    files_beside_a_program_change_neither_free_space_nor_mounts,
    unprivileged_user_can_run_programs_when_root,
    masked_proc_is_reported_with_its_remedy,
];

fn shell_output(test: &str, script: &str) -> Vec<String> {
    let script = format!("{script}; exec sleep 999");
    PROBE.run(&format!("isolation-{test}"), &["sh", "-c", &script]).lines("n1")
}

fn node_has_no_capability_on_host() {
    // Capabilities apply only within a user namespace, which the next test shows to be private.
    // CAP_SYS_MODULE, CAP_SYS_RAWIO, CAP_SYS_ADMIN, CAP_SYS_BOOT and CAP_SYS_TIME must be absent
    // even there: with CAP_SYS_ADMIN, a node could make its mounts writable.
    let forbidden: u64 = [16, 17, 21, 22, 25].iter().map(|bit| 1_u64 << bit).sum();
    let sets = shell_output("capabilities", "grep ^Cap /proc/self/status");
    assert_eq!(sets.len(), 5, "{sets:?}");
    for set in &sets {
        let (_, mask) = set.split_once('\t').expect("a tab follows the name");
        let mask = u64::from_str_radix(mask, 16).expect("the mask is hexadecimal");
        assert_eq!(mask & forbidden, 0, "{set}");
    }
    let map = shell_output("uid-map", "cat /proc/self/uid_map");
    assert!(!map.is_empty());
    for range in &map {
        let count = range.split_whitespace().nth(2).expect("a range has three fields");
        assert_ne!(count, u32::MAX.to_string(), "the node is in the initial user namespace");
        assert!(is_root() || count == "1", "{map:?}");
    }
}

fn node_shares_no_namespace_with_host() {
    let links = ["user", "mnt", "pid", "net", "ipc", "uts"].map(|it| format!("/proc/self/ns/{it}"));
    let inside = shell_output("namespaces", &format!("readlink {}", links.join(" ")));
    assert_eq!(inside.len(), links.len(), "{inside:?}");
    for (link, inside) in links.iter().zip(inside) {
        assert_ne!(fs::read_link(link).expect("/proc is mounted"), Path::new(&inside));
    }
}

fn every_writable_mount_is_private() {
    const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
    let mounts = shell_output("mounts", "cat /proc/self/mountinfo");
    let mut writable = Vec::new();
    for mount in &mounts {
        let fields: Vec<&str> = mount.split(' ').collect();
        let (path, options) = (fields[4], fields[5]);
        assert!(!mount.contains(" shared:"), "mounts would propagate: {mount}");
        let is_harmless = path.strip_prefix("/dev/").is_some_and(|name| DEVICES.contains(&name));
        if options.starts_with("ro") || is_harmless {
            continue;
        }
        let kinds = [" - tmpfs ", " - devpts ", " - proc "];
        assert!(kinds.iter().any(|kind| mount.contains(kind)), "{mount}");
        writable.push(path);
    }
    writable.retain(|path| !path.contains("clock"));
    writable.sort_unstable();
    assert_eq!(writable, ["/dev/pts", "/dev/shm", "/proc", "/run", "/srv", "/tmp", "/var"]);
}

fn unix_socket_of_host_is_unreachable() {
    let dir = create_empty_dir("isolation-socket");
    // The full path may be too long for `sun_path`.
    let handle = fs::File::open(&dir).expect("the directory exists");
    let path = format!("/proc/self/fd/{}/socket", handle.as_raw_fd());
    let listener = UnixListener::bind(&path).expect("the directory is writable");
    listener.set_nonblocking(true).expect("the listener is open");
    UnixStream::connect(&path).expect("the host can connect");
    listener.accept().expect("the host has connected");

    let command: [&str; 3] = [&PROGRAM, "connect-unix", &dir.to_string_lossy()];
    let lines = PROBE.run("isolation-socket", &command).lines("n1");
    assert!(lines.len() == 1 && lines[0].starts_with("unreachable: "), "{lines:?}");
    assert_eq!(listener.accept().err().map(|error| error.kind()), Some(ErrorKind::WouldBlock));
}

fn nodes_have_separate_temporary_directories() {
    let dir = TmpDir::new("separate");
    fs::write(dir.path().join("marker"), "host\n").expect("the directory is writable");
    // The script builds the path, since paths that a command names stay visible to the node.
    let name = dir.path().file_name().expect("the directory has a name").to_string_lossy();
    let script = format!(
        "cd /tmp; mkdir -p {name}; echo {{name}} >>{name}/marker; sleep 1; cat {name}/marker
        exec sleep 999"
    );
    let run = Probe { cluster: "nodes = 2", ..PROBE }.run("isolation-tmp", &["sh", "-c", &script]);
    assert_eq!([run.lines("n1"), run.lines("n2")], [["n1"], ["n2"]]);
    assert_eq!(fs::read_to_string(dir.path().join("marker")).expect("the file exists"), "host\n");
}

fn program_below_tmp_runs_with_private_tmp() {
    let dir = TmpDir::new("program");
    let program = dir.install(&PROGRAM, "machine");
    let run = PROBE.run("isolation-below-tmp", &[&program, "write-tmp"]);
    assert_eq!(run.lines("n1"), ["created a file in /tmp"]);
}

fn files_beside_a_program_change_neither_free_space_nor_mounts() {
    let dir = TmpDir::new("neighbours");
    let program = dir.install(&PROGRAM, "machine");
    let script = format!("test -x {program} && stat -f -c %f /srv && wc -l </proc/mounts");
    let before = shell_output("neighbours", &script);
    assert_eq!(before.len(), 2, "{before:?}");
    for (name, size) in [("small", 100_000), ("large", 2_000_000)] {
        let path = Path::new(&program).with_file_name(name);
        fs::write(path, vec![1; size]).expect("the directory is ours");
    }
    assert_eq!(shell_output("neighbours", &script), before);
}

fn masked_proc_is_reported_with_its_remedy() {
    let script = "mount --bind /dev/null /proc/uptime && \"$0\" doctor long/images/boot.toml";
    let output = Command::new("unshare").args(["-rm", "sh", "-c", script, TRIAL]).output().unwrap();
    let remedy = "masks /proc/uptime; a container needs `--security-opt=systempaths=unconfined`";
    assert!(String::from_utf8_lossy(&output.stdout).contains(remedy), "{output:?}");
}

fn unprivileged_user_can_run_programs_when_root() {
    let dir = TmpDir::new("unprivileged");
    let (trial, file) = (dir.install(TRIAL, "trial"), dir.path().join("scenario.toml"));
    let scenario = format!(
        "format = 1
        faults = [{{ at = '2s', nodes = 'n1', crash = {{ down = '1s', unsynced = 'drop' }} }}]
        scenario = {{ protocol = 'programs', duration = '5s' }}
        cluster = {{ nodes = 1, clients = 2 }}
        config.client = 'redis'
        config.programs.node.command = ['{trial}', 'serve', 'synced']
        config.programs.node.ready.port = 6379
        workload.arrivals.even = '20/s'"
    );
    fs::write(&file, scenario).expect("the directory is writable");
    fs::set_permissions(&file, Permissions::from_mode(0o644)).expect("the file is ours");
    let mut command = Command::new(&trial);
    command.arg("run").arg(&file).arg("1").current_dir(dir.path()).uid(65534).gid(65534);
    let output = command.output().expect("squall-trial starts");
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(report["outcome"]["ending"], "passed", "{}", report["outcome"]);
    let history = report["history"].as_array().expect("the report has a history");
    assert!(history.iter().filter(|operation| operation["ended"] == "ok").count() > 40);
}
