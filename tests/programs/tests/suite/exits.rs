//! Tests of programs that exit. Any thread can terminate the process, and the violation reports how
//! the process terminated.

use crate::harness::{compiled, run_ok};
use serde_json::{Value, json};
use std::sync::LazyLock;

tests![
    any_thread_can_terminate_process,
    crash_report_quotes_panic_line_and_normalizes_cause,
    ansi_colour_codes_are_stripped_from_quoted_output,
    inline_script_accepts_crlf_line_endings,
];

fn violation(name: &str, config: &str) -> Value {
    let protocol = if config.contains("workload") { "maelstrom" } else { "programs" };
    let text = format!(
        "format = 1\n[scenario]\nprotocol = '{protocol}'\nduration = '5s'
        [cluster]\nnodes = 1\n{config}"
    );
    let mut outcome = run_ok(name, 1, &text)["outcome"].take();
    let mut violation = outcome["ending"]["violated"].take();
    violation["cause"] = outcome["cause"].take();
    assert_eq!((&violation["property"], &violation["reason"]), (&json!("runs"), &json!("ended")));
    violation
}

fn script(name: &str, script: &str) -> Value {
    let files = format!("files.'run.sh' = '''\n{script}'''");
    violation(name, &format!("[config.programs.node]\ncommand = ['sh', 'run.sh']\n{files}"))
}

fn any_thread_can_terminate_process() {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/exit.c"));
    for (how, expected) in [
        ("exit", "ended with status 7"),
        ("success", "ended with status 0"),
        ("abort", "was ended by SIGABRT"),
        ("kill", "was ended by SIGKILL"),
        ("segv", "was ended by SIGSEGV"),
        ("assert", "Assertion `strcmp(how, \"assert\")' failed."),
    ] {
        for table in ["[config.programs.node]", "[config]\nworkload = 'echo'"] {
            let config = format!("{table}\ncommand = ['{}', '{how}']", *PROGRAM);
            let violation = violation("thread-exit", &config);
            let sentence = violation["sentence"].as_str().unwrap_or_default();
            assert!(sentence.contains(expected), "{table} {how}: {violation}");
        }
    }
}

fn crash_report_quotes_panic_line_and_normalizes_cause() {
    let crash = |message: &str, status: u8| {
        script(
            "panic",
            &format!("echo up; sleep 1; echo 'panic: {message}'; seq 20; exit {status}"),
        )
    };
    let first = crash("order 17 charged twice", 2);
    let sentence = "sh on n1 ended with status 2; it printed: panic: order 17 charged twice";
    assert_eq!(first["sentence"], sentence);
    assert_eq!(first["cause"], "node ended with status 2: panic: order … charged twice");
    assert_eq!(first["cause"], crash("order 4096 charged twice", 2)["cause"]);
    assert_ne!(first["cause"], crash("order 17 charged twice", 3)["cause"]);
    assert_ne!(first["cause"], crash("order 17 lost", 2)["cause"]);
}

fn ansi_colour_codes_are_stripped_from_quoted_output() {
    let violation = script("colours", r"printf '\033[1;31mERROR\033[0m disk\n'; exit 3");
    assert_eq!(violation["sentence"], "sh on n1 ended with status 3; its last lines: ERROR disk");
}

fn inline_script_accepts_crlf_line_endings() {
    let violation = script("crlf", "sleep 1\r\nexit 5\r\n");
    assert_eq!(violation["sentence"], "sh on n1 ended with status 5; it printed nothing");
}
