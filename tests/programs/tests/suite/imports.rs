//! Tests of programs whose path is in a directory that is private to a node, such as `/tmp`. The
//! node sees the files next to such a program, but unused files must not affect the run.

use crate::harness::TmpDir;
use crate::probe::{PROBE, Probe};
use std::fs;
use std::process::Command;

tests![
    neighbours_larger_than_the_disk_change_nothing,
    neighbours_do_not_change_inode_numbers_after_a_restart,
    directory_of_a_program_stays_writable_among_many_neighbours,
    script_finds_its_module_among_many_scripts,
    script_reads_and_writes_files_beside_it,
    fifo_in_a_mounted_directory_cannot_be_opened,
    host_changes_during_a_run_do_not_reach_a_later_boot,
];

const PRIVATE_DIRECTORIES: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// Writes a file, creating its directory, and returns its path.
fn write(dir: &TmpDir, name: &str, contents: impl AsRef<[u8]>) -> String {
    let path = dir.path().join(name);
    fs::create_dir_all(path.parent().expect("the path is absolute")).expect("the tree is ours");
    fs::write(&path, contents).expect("the tree is ours");
    path.to_string_lossy().into_owned()
}

/// Adds 3 MB of files that are small enough to be copied, and a file that is mounted instead.
fn add_neighbours(dir: &TmpDir) {
    for index in 0..25 {
        write(dir, &format!("file{index}"), vec![1; 60_000]);
        write(dir, &format!("directory{index}/file"), vec![1; 60_000]);
    }
    write(dir, "large", vec![1; 2_000_000]);
}

fn neighbours_larger_than_the_disk_change_nothing() {
    let probe = Probe {
        program: "limits = { disk = '1MB' }",
        faults: "{ at = '2s', nodes = 'n1', crash = { down = '1s', unsynced = 'drop' } }",
        ..PROBE
    };
    let script = "stat -f -c '%b %f' /srv /run; wc -l </proc/mounts; exec sleep 999";
    for parent in PRIVATE_DIRECTORIES {
        let dir = TmpDir::below(parent, "limit");
        let script = write(&dir, "main.sh", script);
        let alone = probe.run("imports-limit", &["sh", &script]).lines("n1");
        assert_eq!(alone.len(), 6, "{parent}");
        add_neighbours(&dir);
        assert_eq!(probe.run("imports-limit", &["sh", &script]).lines("n1"), alone, "{parent}");
    }
}

fn neighbours_do_not_change_inode_numbers_after_a_restart() {
    let dir = TmpDir::new("inodes");
    let script = write(&dir, "main.sh", "touch new; stat -c %i new; exec sleep 999");
    let faults = format!(
        "{{ at = '2s', nodes = 'n1', restart.config.programs.node.command = ['sh', '{script}'] }}"
    );
    let probe = Probe { faults: &faults, ..PROBE };
    let alone = probe.run("imports-inodes", &["sleep", "999"]).lines("n1");
    assert_eq!(alone.len(), 1);
    add_neighbours(&dir);
    assert_eq!(probe.run("imports-inodes", &["sleep", "999"]).lines("n1"), alone);
}

fn directory_of_a_program_stays_writable_among_many_neighbours() {
    let dir = TmpDir::new("wide");
    let script = write(&dir, "main.sh", "echo written >$0.out; cat $0.out; exec sleep 999");
    for index in 0..1_000 {
        write(&dir, &format!("file{index}"), "");
    }
    assert_eq!(PROBE.run("imports-wide", &["sh", &script]).lines("n1"), ["written"]);
}

fn script_finds_its_module_among_many_scripts() {
    let prefix = format!("/dev/shm/squall-test-module-{}", std::process::id());
    let mut files: Vec<_> = (0..300).map(|index| (format!("{prefix}-{index}.sh"), "")).collect();
    files.push((format!("{prefix}-module.sh"), "echo loaded"));
    files.push((format!("{prefix}.sh"), ". ${0%.sh}-module.sh; exec sleep 999"));
    for (path, text) in &files {
        fs::write(path, text).expect("/dev/shm is writable");
    }
    let run = PROBE.run("imports-module", &["sh", &format!("{prefix}.sh")]);
    for (path, _) in &files {
        fs::remove_file(path).expect("the file is ours");
    }
    assert_eq!(run.lines("n1"), ["loaded"]);
}

fn script_reads_and_writes_files_beside_it() {
    let dir = TmpDir::new("beside");
    let script = "cd ${0%/*}/..; cat large lib/large | wc -c
        echo node >>data/state; cat data/state; exec sleep 999";
    let script = write(&dir, "bin/main.sh", script);
    write(&dir, "large", vec![1; 100_000]);
    write(&dir, "lib/large", vec![1; 2_000_000]);
    let state = write(&dir, "data/state", "host\n");
    let lines = PROBE.run("imports-beside", &["sh", &script]).lines("n1");
    assert_eq!(lines, ["2100000", "host", "node"]);
    assert_eq!(fs::read_to_string(state).expect("the file exists"), "host\n");
}

fn fifo_in_a_mounted_directory_cannot_be_opened() {
    let dir = TmpDir::new("fifo");
    let script = "dd if=${0%/*}/lib/fifo iflag=nonblock 2>/dev/null || echo failed; exec sleep 999";
    let script = write(&dir, "main.sh", script);
    write(&dir, "lib/large", vec![1; 2_000_000]);
    let status = Command::new("mkfifo").arg(dir.path().join("lib/fifo")).status();
    assert!(status.expect("coreutils are installed").success());
    assert_eq!(PROBE.run("imports-fifo", &["sh", &script]).lines("n1"), ["failed"]);
}

/// To change the host's files during the run, this test makes `keep` write next to the script.
fn host_changes_during_a_run_do_not_reach_a_later_boot() {
    let dir = TmpDir::new("changes");
    let script = "find ${0%/*} -type f -printf '%P %s\\n' | sort | cksum; exec sleep 999";
    let script = write(&dir, "main.sh", script);
    let probe = Probe {
        faults: "{ at = '2s', nodes = 'n1', restart = { down = '1s' } },
            { at = '6s', nodes = 'n1', wipe = { down = '1s' } }",
        ..PROBE
    };
    let kept = dir.path().join("kept");
    let lines = probe.run_keeping("imports-changes", kept, &["sh", &script]).lines("n1");
    assert_eq!(lines, [lines[0].as_str(); 3]);
}
