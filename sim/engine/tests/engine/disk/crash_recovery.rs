//! Property test of crash recovery. After a crash, each log, slot and file must be in a state that
//! it had at some point between the last completed sync and the crash. This must hold for a crash
//! at any step and for every policy for unsynced writes.

use crate::laws::fixed_seed_config;
use crate::script::{plan, run_plan};
use proptest::prelude::*;
use std::fmt::Debug;

#[derive(Clone, Copy, Debug)]
enum DiskOp {
    Append,
    Cut(u64),
    Slot,
    File,
    Sync,
    Begin,
    SyncFile,
}

fn op_strategy() -> impl Strategy<Value = DiskOp> {
    prop_oneof![
        4 => Just(DiskOp::Append),
        2 => (0u64..8).prop_map(DiskOp::Cut),
        4 => Just(DiskOp::Slot),
        3 => Just(DiskOp::File),
        2 => Just(DiskOp::Sync),
        3 => Just(DiskOp::Begin),
        1 => Just(DiskOp::SyncFile),
    ]
}

/// The contents of the log, the slot and the file.
#[derive(Clone, Debug, Default, PartialEq)]
struct DiskState {
    log: Vec<u64>,
    slot: Option<u64>,
    file: String,
}

/// Applies `op` to `state` and returns the equivalent script command. `number` determines the value
/// that is written.
fn apply_op(state: &mut DiskState, op: DiskOp, number: u64) -> String {
    match op {
        DiskOp::Append => {
            state.log.push(number);
            format!("log {number}")
        }
        DiskOp::Cut(length) => {
            state.log.truncate(length as usize);
            format!("cut {length}")
        }
        DiskOp::Slot => {
            state.slot = Some(number);
            format!("slot {number}")
        }
        DiskOp::File => {
            let character = char::from(b'a' + (number % 26) as u8);
            state.file.push(character);
            format!("append f {character}")
        }
        DiskOp::Sync => "sync".to_string(),
        DiskOp::Begin => "begin".to_string(),
        DiskOp::SyncFile => "sync f".to_string(),
    }
}

/// Counts how many operations a node started, and how many it synced, between its boot and its
/// crash.
#[derive(Debug, Default)]
struct SyncProgress {
    started: usize,
    synced: usize,
    file_synced: usize,
}

/// Extracts the sync progress from the transcript lines between a boot and a crash. Each group of
/// operations runs in one handler.
fn parse_sync_progress(lines: &[&str], groups: &[Vec<DiskOp>]) -> SyncProgress {
    let mut progress = SyncProgress::default();
    let mut async_syncs = Vec::new();
    let mut completed_syncs = 0;
    let (mut done, mut blocking) = (0, Vec::new());
    for line in lines {
        if line.contains("n1 timer") {
            let group = groups.get(blocking.len()).map_or(&[][..], Vec::as_slice);
            let indexed_ops = group.iter().enumerate();
            let syncs: Vec<(usize, DiskOp)> = indexed_ops
                .filter(|(_, op)| matches!(op, DiskOp::Sync | DiskOp::SyncFile))
                .map(|(at, op)| (done + at, *op))
                .collect();
            let indexed_ops = group.iter().enumerate();
            async_syncs.extend(
                indexed_ops.filter(|(_, op)| matches!(op, DiskOp::Begin)).map(|(at, _)| done + at),
            );
            done += group.len();
            blocking.push(syncs);
        } else if line.contains("n1 synced") {
            let (at, op) = blocking.last_mut().expect("a handler is running").remove(0);
            match op {
                DiskOp::Sync => progress.synced = progress.synced.max(at),
                _ => progress.file_synced = progress.file_synced.max(at),
            }
        } else if line.contains("told of its sync") {
            progress.synced = progress.synced.max(async_syncs[completed_syncs]);
            completed_syncs += 1;
        }
    }
    progress.started = done;
    progress.file_synced = progress.file_synced.max(progress.synced);
    progress
}

/// Checks that `recovered` matches at least one state in `range`. Only the selected component of
/// each state (the log, the slot or the file) is compared.
fn check_matches_some_state<T: PartialEq + Debug>(
    states: &[DiskState],
    range: std::ops::RangeInclusive<usize>,
    recovered: &T,
    component: impl Fn(&DiskState) -> T,
) -> Result<(), TestCaseError> {
    let legal: Vec<T> = states[range].iter().map(component).collect();
    prop_assert!(
        legal.contains(recovered),
        "recovered {:?}, expected one of {:?}",
        recovered,
        legal
    );
    Ok(())
}

fn parse_recovered_state(line: &str) -> DiskState {
    let text_between = |from: &str, to: &str| {
        let rest = line.split_once(from).map_or("", |(_, rest)| rest);
        rest.split_once(to).map_or("", |(part, _)| part).to_string()
    };
    let numbers = |text: &str| -> Vec<u64> {
        text.split(',').filter_map(|number| number.trim().parse().ok()).collect()
    };
    let file = text_between("file ", " end");
    DiskState {
        log: numbers(&text_between("log [", "]")),
        slot: text_between("slot Some(", ")").parse().ok(),
        file: if file == "none" { String::new() } else { file },
    }
}

/// Returns the initial state followed by the state after each operation. Operations are numbered
/// from `first`.
fn expected_states(groups: &[Vec<DiskOp>], first: u64, mut state: DiskState) -> Vec<DiskState> {
    let mut states = vec![state.clone()];
    for (op, number) in groups.iter().flatten().zip(first..) {
        apply_op(&mut state, *op, number);
        states.push(state.clone());
    }
    states
}

/// Builds a script of chained timer handlers, each of which runs one group of operations.
fn build_handler_chain(groups: &[Vec<DiskOp>], first: u64) -> String {
    let (mut script, mut numbers) = (String::new(), first..);
    for (group, timer) in groups.iter().zip(first..) {
        let numbered = group.iter().zip(&mut numbers);
        let steps: Vec<String> =
            numbered.map(|(op, number)| apply_op(&mut DiskState::default(), *op, number)).collect();
        script.push_str(&format!(
            "n1 timer {timer}: set {} 700us; {}\n",
            timer + 1,
            steps.join("; ")
        ));
    }
    script
}

fn crash_fault(name: &str, step: u64, unsynced: &str) -> String {
    format!(
        "fault {{ name = \"{name}\", step = {step}, nodes = \"n1\",
         + crash = {{ down = \"1ms\", unsynced = \"{unsynced}\" }} }}\n"
    )
}

fn op_groups_strategy() -> impl Strategy<Value = Vec<Vec<DiskOp>>> {
    proptest::collection::vec(proptest::collection::vec(op_strategy(), 1..5), 4..14)
}

/// Checks that the state recovered at a restart existed between the last completed sync and the
/// crash, and returns that state.
fn check_recovery(
    lines: &[&str],
    restart: &str,
    groups: &[Vec<DiskOp>],
    states: &[DiskState],
) -> Result<DiskState, TestCaseError> {
    let progress = parse_sync_progress(lines, groups);
    let recovered = parse_recovered_state(&restart.replace(" · ", " "));
    check_matches_some_state(
        states,
        progress.synced..=progress.started,
        &recovered.log,
        |state| state.log.clone(),
    )?;
    check_matches_some_state(
        states,
        progress.synced..=progress.started,
        &recovered.slot,
        |state| state.slot,
    )?;
    check_matches_some_state(
        states,
        progress.file_synced..=progress.started,
        &recovered.file,
        |state| state.file.clone(),
    )?;
    Ok(recovered)
}

proptest! {
    #![proptest_config(fixed_seed_config(400))]
    #[test]
    fn recovered_state_existed_between_last_sync_and_crash(
        first in op_groups_strategy(),
        second in op_groups_strategy(),
        step in 3u64..45,
        more in 1u64..30,
        seed in any::<u64>(),
        unsynced in proptest::sample::select(vec!["random", "random", "tear", "drop", "keep"]),
    ) {
        let mut script = "set disk.sync=300us..2ms\nset cluster.nodes=1
            n1 start: set 1 0s
            n1 restart: note log; note slot; note file; note read f; note end; set 1001 0s\n"
            .to_string();
        script.push_str(&build_handler_chain(&first, 1));
        script.push_str(&build_handler_chain(&second, 1001));
        script.push_str(&crash_fault("die", step, unsynced));
        script.push_str(&crash_fault("die-again", step + more, "random"));
        let transcript = run_plan(plan(&script, seed)).transcript;
        let lines: Vec<&str> = transcript.lines().collect();
        let find_line = |pattern: &str, from: usize| {
            let found = lines[from..].iter().position(|line| line.contains(pattern))?;
            Some(from + found)
        };
        let Some(crash) = find_line("n1 crashes", 0) else { return Ok(()) };
        let restart = find_line("restarts", crash).expect("the node restarts");
        let states_before = expected_states(&first, 1, DiskState::default());
        let recovered = check_recovery(&lines[..crash], lines[restart], &first, &states_before)?;
        let Some(crash) = find_line("n1 crashes", restart) else { return Ok(()) };
        let second_restart = find_line("restarts", crash).expect("the node restarts again");
        let states_after = expected_states(&second, 1001, recovered);
        check_recovery(&lines[restart..crash], lines[second_restart], &second, &states_after)?;
    }
}
