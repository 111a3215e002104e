//! Differential tests: each program in `tests/differential` prints the same natively and as a node.

use crate::harness::{compiled, create_empty_dir};
use crate::probe::{PROBE, Probe};
use std::collections::BTreeMap;
use std::process::{Command, Stdio};

/// Defines one test for each C file.
macro_rules! families {
    ($($family:ident),*) => {
        tests![$($family),*];
        $(fn $family() {
            compare(stringify!($family));
        })*
    };
}

families![
    signals,
    processes,
    futexes,
    timers,
    pipes,
    polling,
    ipc,
    tcp,
    udp,
    socket_options,
    ipv6,
    files
];

fn compare(family: &str) {
    let name = format!("differential-{family}");
    let program = compiled(&format!("differential/{family}.c"));
    let mut native = Command::new(&program);
    native.current_dir(create_empty_dir(&name)).stdin(Stdio::null());
    let native = native.output().expect("the program starts");
    let expected = String::from_utf8_lossy(&native.stdout);
    assert!(native.status.success(), "the native run failed:\n{expected}");

    let run = Probe { duration: "10m", ..PROBE }.run(&name, &[&program, "stay"]);
    let actual = run.raw_output("n1");
    let ending = &run.outcome["ending"];
    assert!(actual == expected, "{}the run ended with {ending}", differences(&expected, &actual));
    assert_eq!(*ending, "passed");
}

/// Groups lines by the heading of their case, so that a missing line affects only that case.
fn cases(output: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut cases: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut heading = "";
    for line in output.lines() {
        if line.starts_with("== ") {
            heading = line;
        }
        cases.entry(heading).or_default().push(line);
    }
    cases
}

fn differences(native: &str, traced: &str) -> String {
    let (native, traced) = (cases(native), cases(traced));
    let mut text = String::new();
    for (heading, expected) in native {
        let Some(actual) = traced.get(heading) else {
            text += &format!("{heading}: not reached\n");
            continue;
        };
        for index in 0..expected.len().max(actual.len()) {
            let [expected, actual] =
                [&expected, actual].map(|lines| lines.get(index).copied().unwrap_or("(nothing)"));
            if expected != actual {
                text += &format!("{heading}\n  native: {expected}\n  traced: {actual}\n");
            }
        }
    }
    text
}
