//! Tests of the rules that make virtual time pass, with `programs/pacing.c`.

use crate::harness::compiled;
use crate::probe::{PROBE, Probe};
use std::sync::LazyLock;

tests![
    idle_go_runtime_wakes_only_for_its_timers,
    busy_node_slows_down_although_its_threads_block,
    thread_can_stall_at_munmap,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/pacing.c"));

fn run(mode: &str, program: &str) -> Vec<String> {
    let probe = Probe { duration: "1s", program, ..PROBE };
    probe.run(&format!("pacing-{mode}"), &[&PROGRAM, mode]).lines("n1")
}

fn elapsed_millis(mode: &str, program: &str) -> u64 {
    run(mode, program)[0].parse().expect("the program prints a number")
}

fn idle_go_runtime_wakes_only_for_its_timers() {
    let expected = [
        "37 ms took 37, with 0 wake-ups",
        "100 ms took 100, with 0 wake-ups",
        "37 ms took 38, with 0 wake-ups",
        "10 wake-ups in another syscall",
    ];
    assert_eq!(run("go", ""), expected);
}

fn busy_node_slows_down_although_its_threads_block() {
    // The node sleeps for 5 ms four times in its first 80,000 syscalls, then once every 1,000.
    let millis = elapsed_millis("overload", "");
    assert!((65..=85).contains(&millis), "{millis}");
}

fn thread_can_stall_at_munmap() {
    assert_eq!(elapsed_millis("munmap", ""), 0);
    assert!(elapsed_millis("munmap", "limits.stall = '50%'") > 5);
}
