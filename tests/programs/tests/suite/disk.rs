//! Tests of what survives a kill, a power loss and a restore, with `programs/disk.c`.

use crate::harness::{compiled, is_root};
use crate::probe::{PROBE, Probe};
use std::collections::BTreeSet;
use std::sync::LazyLock;

tests![
    synced_data_survives_power_loss,
    unsynced_changes_are_lost_in_power_loss,
    unsynced_changes_survive_kill,
    links_modes_and_times_survive_power_loss,
    only_ext4_persists_name_of_fsynced_file,
    dirty_data_is_written_back_after_configured_age,
    tear_keeps_some_unsynced_pages,
    retried_fsync_does_not_persist_data_of_failed_one,
    wipe_restores_backup_of_given_age,
    power_loss_empties_only_volatile_directories,
    files_move_between_directories_of_the_disk,
    moves_between_directories_fail_as_on_one_file_system,
    truncated_file_is_written_at_its_last_close,
    power_loss_can_keep_any_version_of_a_mapped_page,
    sampled_versions_of_a_large_mapping_cause_a_warning,
    preallocated_blocks_survive_power_loss,
    go_monitor_wakes_twice_during_each_sync,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/disk.c"));

/// Happens before ext4 would commit its journal by itself, which it does every 5 s.
const POWER_LOSS: Probe<'static> = Probe {
    faults: "{ at = '2s', nodes = 'n1', crash = { down = '1s', unsynced = 'drop' } }",
    ..PROBE
};
const LATE_POWER_LOSS: &str =
    "{ at = '10s', nodes = 'n1', crash = { down = '1s', unsynced = 'drop' } }";
const KILL: Probe<'static> = Probe {
    faults: "{ at = '2s', nodes = 'n1', crash = { down = '1s', unsynced = 'keep' } }",
    ..PROBE
};
const POSIX: &str = "filesystem = 'posix'";

/// Makes a change before the fault, and returns what the program finds after it.
#[track_caller]
fn state_after(test: &str, probe: Probe<'_>, change: &str) -> String {
    let mut lines = probe.run(&format!("disk-{test}"), &[&PROGRAM, change]).lines("n1");
    assert!(lines.len() == 2 && lines[0] == "changed", "{change}: {lines:?}");
    lines.remove(1)
}

fn synced_data_survives_power_loss() {
    let changes = "fsync fdatasync fsync-other-descriptor sync syncfs o-sync o-dsync rwf-dsync \
                   msync mmap-fsync aio-fdsync rename-dir-sync";
    for change in changes.split(' ') {
        for config in ["", POSIX] {
            let state = state_after("synced", Probe { config, ..POWER_LOSS }, change);
            assert_eq!(state, "new", "{change} {config}");
        }
    }
}

fn unsynced_changes_are_lost_in_power_loss() {
    let changes = "write close sync-file-range msync-async fsync-other-file write-after-fsync \
                   rename unlink truncate";
    for change in changes.split(' ') {
        assert_eq!(state_after("unsynced", POWER_LOSS, change), "old", "{change}");
    }
}

fn unsynced_changes_survive_kill() {
    for (change, expected) in
        [("write", "new"), ("msync-async", "new"), ("rename", "new"), ("unlink", "missing")]
    {
        assert_eq!(state_after("kill", KILL, change), expected, "{change}");
    }
}

fn links_modes_and_times_survive_power_loss() {
    let expected = "links 2, same inode 1, mode 640, mtime 1234567, symlink to file";
    assert_eq!(state_after("metadata", POWER_LOSS, "metadata"), expected);
}

fn only_ext4_persists_name_of_fsynced_file() {
    assert_eq!(state_after("name", POWER_LOSS, "create-fsync"), "new");
    let strict = Probe { config: POSIX, ..POWER_LOSS };
    assert_eq!(state_after("name", strict, "create-fsync"), "missing");
    assert_eq!(state_after("name", strict, "create-dir-sync"), "new");
}

fn dirty_data_is_written_back_after_configured_age() {
    let faults = LATE_POWER_LOSS.replace("10s", "45s");
    let late = Probe { duration: "50s", faults: &faults, ..PROBE };
    assert_eq!(state_after("writeback", late, "write"), "new");
    let slow = Probe { config: "writeback = '2m'", ..late };
    assert_eq!(state_after("writeback", slow, "write"), "old");
    let fast = Probe { config: "writeback = '2s'", faults: LATE_POWER_LOSS, ..PROBE };
    assert_eq!(state_after("writeback", fast, "write"), "new");
}

fn tear_keeps_some_unsynced_pages() {
    let faults = POWER_LOSS.faults.replace("drop", "tear");
    let state = |seed| state_after("tear", Probe { seed, faults: &faults, ..PROBE }, "pages");
    let states: BTreeSet<String> = (1..=8).map(state).collect();
    assert!(states.contains("mixed"), "{states:?}");
    assert_eq!(state_after("tear", POWER_LOSS, "pages"), "old");
}

fn retried_fsync_does_not_persist_data_of_failed_one() {
    let error = "{ at = '2s', for = '2s', nodes = 'n1', disk = { sync_error = '100%' } }";
    let faults = format!("{error}, {LATE_POWER_LOSS}");
    let probe = Probe { faults: &faults, ..PROBE };
    assert_eq!(state_after("sync-error", probe, "retry-fsync"), "old");
    assert_eq!(state_after("sync-error", probe, "retry-write"), "new");
}

fn wipe_restores_backup_of_given_age() {
    // The program changes the file after 5 s.
    for (age, expected) in [("7s", "old"), ("2s", "new")] {
        let wipe = format!("wipe = {{ down = '1s', backup = '{age}' }}");
        let faults = format!("{{ at = '10s', nodes = 'n1', {wipe} }}");
        let probe = Probe { faults: &faults, ..PROBE };
        assert_eq!(state_after("backup", probe, "late-fsync"), expected, "{age}");
    }
}

fn power_loss_empties_only_volatile_directories() {
    let synced = "/tmp new, /var/tmp new, /run missing, /dev/shm missing";
    assert_eq!(state_after("dirs", POWER_LOSS, "dirs-synced"), synced);
    assert_eq!(state_after("dirs", POWER_LOSS, "dirs"), synced.replace("new", "missing"));
    assert_eq!(state_after("dirs", KILL, "dirs"), synced.replace("missing", "new"));
}

fn files_move_between_directories_of_the_disk() {
    for change in ["tmp-rename", "tmp-link", "tmp-tmpfile", "tmp-directory"] {
        for config in ["", POSIX] {
            let state = state_after("move", Probe { config, ..POWER_LOSS }, change);
            assert_eq!(state, "new", "{change} {config}");
        }
    }
}

fn moves_between_directories_fail_as_on_one_file_system() {
    let program = if is_root() { "user = 'nobody'" } else { "" };
    let errors = state_after("failing-moves", Probe { program, ..KILL }, "failing-moves");
    assert_eq!(errors.trim(), "EACCES EACCES ENOENT EEXIST EEXIST EXDEV EXDEV");
}

fn truncated_file_is_written_at_its_last_close() {
    let closes = "rewrite-duplicate by-close-range by-exec by-exit by-signal by-group by-munmap";
    for change in closes.split(' ') {
        assert_eq!(state_after("last-close", POWER_LOSS, change), "new", "{change}");
    }
    for change in ["kept-by-exec", "kept-by-dup2", "kept-by-mapping", "kept-outside-group"] {
        assert_eq!(state_after("last-close", POWER_LOSS, change), "", "{change}");
    }
}

fn power_loss_can_keep_any_version_of_a_mapped_page() {
    let faults = POWER_LOSS.faults.replace("drop", "reorder");
    let state =
        |seed| state_after("versions", Probe { seed, faults: &faults, ..PROBE }, "versions");
    let states: BTreeSet<String> = (1..=12).map(state).collect();
    assert_eq!(Vec::from_iter(states), ["mid", "new", "old"]);
}

fn sampled_versions_of_a_large_mapping_cause_a_warning() {
    let faults = POWER_LOSS.faults.replace("drop", "reorder");
    let run = |seed, change| {
        Probe { seed, faults: &faults, ..PROBE }.run("disk-sampled", &[&PROGRAM, change])
    };
    assert!(!run(1, "versions").outcome.to_string().contains("sampled-stores"));
    let mut runs = (1..=12).map(|seed| run(seed, "versions-large"));
    let found = runs.find(|run| run.lines("n1")[1] == "mid").expect("a run keeps that version");
    assert!(found.outcome.to_string().contains("sampled-stores"));
}

fn preallocated_blocks_survive_power_loss() {
    let full = "{ at = '10s', for = '1s', nodes = 'n1', disk = { full = true } }";
    for faults in [POWER_LOSS.faults, &format!("{}, {full}", POWER_LOSS.faults)] {
        let state = state_after("blocks", Probe { faults, ..PROBE }, "preallocate");
        assert_eq!(state, "2048 blocks", "{faults}");
    }
}

/// Otherwise, no other goroutine of a Go program would run until the sync has returned.
fn go_monitor_wakes_twice_during_each_sync() {
    let lines = PROBE.run("disk-go-monitor", &[&compiled("programs/go_monitor.c")]).lines("n1");
    assert_eq!(lines, ["fsync: often", "fdatasync: often", "O_DSYNC: often", "idle: rarely"]);
}
