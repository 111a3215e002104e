//! Formats the commands that `squall run` suggests after a verdict.

use super::RunArgs;
use crate::output::formatting::{shell_quote, shell_quote_path};
use std::ops::RangeInclusive;

/// Formats the command that repeats a run.
pub(super) fn format_rerun_command(
    program: &str,
    name: &str,
    seed: u64,
    options: &RunArgs,
) -> String {
    format_run_command(program, name, &format!("--seed {seed}"), options)
}

/// Formats the command that repeats a range of seeds.
pub(super) fn format_rerun_range_command(
    program: &str,
    name: &str,
    seeds: &RangeInclusive<u64>,
    options: &RunArgs,
) -> String {
    let (first, last) = (seeds.start(), seeds.end());
    format_run_command(program, name, &format!("--seeds {first}..={last}"), options)
}

pub(super) fn format_run_command(
    program: &str,
    name: &str,
    seeds: &str,
    options: &RunArgs,
) -> String {
    format_command(program, "run", name, seeds, options)
}

pub(super) fn format_command(
    program: &str,
    subcommand: &str,
    name: &str,
    seeds: &str,
    options: &RunArgs,
) -> String {
    let sets: String =
        options.settings().iter().map(|set| format!(" --set {}", shell_quote(set))).collect();
    let flags = options.limit.format_flags() + &format_log_flag(subcommand, options);
    format!("{program} {subcommand} {} {seeds}{sets}{flags}", shell_quote_path(name))
}

/// Formats the command that passes a repro to `subcommand`.
pub(super) fn format_repro_command(
    program: &str,
    subcommand: &str,
    path: &str,
    options: &RunArgs,
) -> String {
    let flags = options.limit.format_flags() + &format_log_flag(subcommand, options);
    let deny = if options.deny_warnings && subcommand == "run" { " --deny-warnings" } else { "" };
    format!("{program} {subcommand} {}{deny}{flags}", shell_quote_path(path))
}

/// Formats `--log` for a suggested command that accepts it.
fn format_log_flag(subcommand: &str, options: &RunArgs) -> String {
    if matches!(subcommand, "run" | "replay") { options.log.format_flag() } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Command, ParsedArgs, parse};
    use std::ffi::OsString;

    fn parse_command(line: &str) -> Command {
        match parse(line.split(' ').map(OsString::from)) {
            ParsedArgs::Command(_, command) => *command,
            _ => panic!("{line}: not a valid command"),
        }
    }

    #[test]
    fn suggested_commands_keep_handler_timeout() {
        for (given, subcommand, expected) in [
            ("", "run", ""),
            (" --handler-timeout 5m", "run", " --handler-timeout 5m"),
            (" --handler-timeout 5m", "explain", " --handler-timeout 5m"),
            (" --handler-timeout 5m --isolate", "shrink", " --isolate --handler-timeout 5m"),
            (" --handler-timeout 5m --isolate", "replay", " --isolate --handler-timeout 5m"),
        ] {
            let Command::Run(options) = parse_command(&format!("squall run a/b{given}")) else {
                panic!("expected the run command");
            };
            let for_seed = format_command("squall", subcommand, "a/b", "--seed 7", &options);
            assert_eq!(for_seed, format!("squall {subcommand} a/b --seed 7{expected}"));
            let for_repro = format_repro_command("squall", subcommand, "a.json", &options);
            assert_eq!(for_repro, format!("squall {subcommand} a.json{expected}"));
            // The subcommand must accept every option that is suggested for it.
            parse_command(&for_seed);
            parse_command(&for_repro);
        }
    }
}
