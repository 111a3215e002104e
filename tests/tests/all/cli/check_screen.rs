//! Tests that `squall check` puts the offending operation first and keeps to one screen.

use super::fixture_protocol::catalogue;
use super::harness::{CliEnv, CommandOutput, TempDir, run_cli_with_env};

fn format_operation(process: u32, function: &str, argument: &str, result: &str) -> String {
    format!(
        "{{:process {process}, :type :invoke, :f :{function}, :value {argument}}}\n\
         {{:process {process}, :type :ok, :f :{function}, :value {result}}}\n"
    )
}

/// Returns a counter history whose evidence is all of its 60 additions.
fn wrong_sum() -> String {
    format_operation(0, "add", "1", "1").repeat(60) + &format_operation(1, "read", "nil", "59")
}

fn check_on_terminal(arguments: &str, input: &str) -> CommandOutput {
    let env = CliEnv { input, columns: Some(80), ..CliEnv::default() };
    run_cli_with_env(&catalogue(), &format!("check {arguments}"), &env)
}

fn count_rows(output: &CommandOutput) -> usize {
    let lines = output.out.lines().chain(output.err.lines());
    lines.map(|line| line.chars().count().div_ceil(80).max(1)).sum()
}

#[test]
fn long_evidence_is_shortened_unless_full_is_given() {
    let long = format!("\"{}\"", "word ".repeat(900));
    let long_value = format_operation(0, "write", &long, &long)
        + &format_operation(1, "read", "nil", &format!("\"{}\"", "x".repeat(4_000)));
    for history in [wrong_sum(), long_value] {
        let (short, full) =
            (check_on_terminal("-", &history), check_on_terminal("- --full", &history));
        assert_eq!((short.exit, full.exit), (1, 1), "{}", short.err);
        assert!(count_rows(&short) < 24 && count_rows(&full) > 24, "{}", short.out);
        assert!(short.out.ends_with("add --full to see everything\n"), "{}", short.out);
        assert!(!full.out.contains(['…']) && !full.out.contains("--full"), "{}", full.out);
        let second = short.out.lines().skip(1).find(|line| !line.starts_with(' '));
        assert!(
            second.is_some_and(|line| line.starts_with("offending operation: c1")),
            "{}",
            short.out
        );
    }
}

#[test]
fn violation_in_large_directory_comes_first() {
    let dir = TempDir::new("many-histories");
    for number in 0..40 {
        dir.write_file(&format!("{number}.edn"), format_operation(0, "write", "1", "1"));
    }
    let bad = dir.write_file("z.edn", wrong_sum());
    let output = check_on_terminal(&dir.path().display().to_string(), "");
    assert!(output.out.starts_with(&bad) && count_rows(&output) < 24, "{}", output.out);
    assert!(output.out.contains("\n41 files: 40 ok, 1 violated"), "{}", output.out);
}
