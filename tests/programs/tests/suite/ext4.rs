//! Compares nodes with real ext4, whose behaviour `long/ext4.py` has recorded in `../../ext4`.
//!
//! The tracer's unit tests check the disk model against the same recordings. These tests check that
//! the syscall handlers tell the model the right things.

use crate::harness::{compiled, create_empty_dir};
use crate::probe::{PROBE, Probe};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

tests![power_loss_leaves_recorded_states, direct_io_and_preallocation_match_recording];

/// The number of sequences in one run, each of which ends with a power loss.
const SEQUENCES_PER_RUN: usize = 100;

#[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
fn read_recording(name: &str) -> String {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/ext4");
    let directory = PathBuf::from(std::env::var_os("SQUALL_EXT4_CASES").unwrap_or(stored.into()));
    fs::read_to_string(directory.join(name)).expect("the recording exists")
}

/// Returns the files' state after each sequence and a power loss with `unsynced = "drop"`.
fn states_after_power_loss(program: &str, sequences: &[&str]) -> Vec<String> {
    let file = create_empty_dir("ext4-sequences").join("sequences");
    fs::write(&file, sequences.join("\n")).expect("the scratch directory is writable");
    let crash = |second| {
        format!(
            "{{ at = '{second}s', nodes = 'n1', crash = {{ down = '1ms', unsynced = 'drop' }} }}"
        )
    };
    let faults = (1..=sequences.len()).map(crash).collect::<Vec<_>>().join(", ");
    // Syncs are nearly instant, as in the disk model's unit tests, where only `pause` takes time.
    let config = "[disk]\nsync = '1us'";
    let probe = Probe { duration: "120s", faults: &faults, config, ..PROBE };
    probe.run("ext4-power-loss", &[program, "boot", &file.to_string_lossy()]).lines("n1")
}

fn power_loss_leaves_recorded_states() {
    let (recorded, differences) =
        (read_recording("recorded.txt"), read_recording("differences.txt"));
    let differences: BTreeMap<_, _> =
        differences.lines().filter_map(|line| line.split_once(' ')).collect();
    let cases = recorded.lines().map(|line| line.split_once(" => ").expect("a case has a state"));
    let (sequences, native): (Vec<_>, Vec<_>) = cases.unzip();
    let program = compiled("programs/file_operations.c");
    let runs = sequences.chunks(SEQUENCES_PER_RUN);
    let states: Vec<_> = runs.flat_map(|it| states_after_power_loss(&program, it)).collect();
    assert!(states.len() == sequences.len() && states.len() >= 300, "{} states", states.len());
    let mut failures = Vec::new();
    for (index, state) in states.iter().enumerate() {
        let difference = differences.get((index + 1).to_string().as_str());
        let expected = difference.unwrap_or(&native[index]);
        if state != expected && state != native[index] {
            failures
                .push(format!("{}\n  expected {expected}\n  found    {state}", sequences[index]));
        }
    }
    assert!(failures.is_empty(), "{} cases differ:\n{}", failures.len(), failures.join("\n"));
}

fn direct_io_and_preallocation_match_recording() {
    let (program, expected) = (compiled("programs/blocks.c"), read_recording("blocks.txt"));
    // The tracer tracks files differently if a run can lose power or fill the disk.
    let power_loss = "{ at = '19s', nodes = 'n1', crash = { unsynced = 'drop' } }";
    let full = "{ at = '15s', for = '1s', nodes = 'n1', disk = { full = true } }";
    for faults in ["", power_loss, full] {
        let probe = Probe { faults, program: "limits.disk = '32MB'", ..PROBE };
        let run = probe.run("ext4-blocks", &[&program, "stay"]);
        let mut output = run.raw_output("n1");
        // The program runs again after the power loss.
        output.truncate(expected.len());
        if run.outcome.to_string().contains("O_DIRECT on a host before Linux 6.6") {
            let preallocation =
                |text: &str| text.split("== reserved_blocks").nth(1).map(String::from);
            assert_eq!(preallocation(&output), preallocation(&expected), "{faults}");
        } else {
            assert_eq!(output, expected, "{faults}");
        }
    }
}
