//! Suggests the command line that was meant, where clap has no suggestion of its own.

use crate::commands::guide::has_page;
use crate::ops::inputs::{find_scenario_key, parse_seed};
use crate::output::formatting::shell_quote;
use clap::error::{ContextKind, ErrorKind};
use squall_engine::scenario::error::closest_match;
use std::ffi::OsString;

/// Returns a replacement for clap's error message, if any. `args` includes the program name.
pub(super) fn explain(error: &clap::Error, args: &[OsString]) -> Option<String> {
    let words: Vec<&str> = args.iter().skip(1).filter_map(|it| it.to_str()).collect();
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let name = error.get(ContextKind::InvalidSubcommand)?.to_string();
            let advice = match words[..] {
                ["help", page] if has_page(page) => suggest(&format!("squall help guide {page}")),
                ["version"] => suggest("squall --version"),
                _ if error.get(ContextKind::SuggestedSubcommand).is_some() => return None,
                [first, ..] | ["help", first] if first == name => advise_command(&name),
                _ => return None,
            };
            Some(format!("unrecognized subcommand '{name}'; {advice}"))
        }
        ErrorKind::UnknownArgument => {
            let argument = error.get(ContextKind::InvalidArg)?.to_string();
            let meant = find_meant_option(&argument, &words)?;
            Some(format!("unexpected argument '{argument}' found; {}", suggest(&meant)))
        }
        ErrorKind::MissingRequiredArgument if words == ["test"] => Some(
            "`squall test` needs a Compose project or a scenario; to run your existing tests, use \
             `squall exec COMMAND`"
                .to_string(),
        ),
        _ => None,
    }
}

fn suggest(meant: &str) -> String {
    format!("did you mean `{meant}`?")
}

fn advise_command(name: &str) -> String {
    let root = super::clap_command();
    let visible = root.get_subcommands().filter(|it| !it.is_hide_set());
    match closest_match(name, visible.map(clap::Command::get_name)) {
        Some(command) => suggest(&format!("squall {command}")),
        _ if name.contains(['/', '.']) => suggest(&format!("squall run {}", shell_quote(name))),
        _ => "`squall --help` lists the commands".to_string(),
    }
}

/// Recognises a seed without its flag, and a scenario key that is written as a flag.
fn find_meant_option(argument: &str, words: &[&str]) -> Option<String> {
    let root = super::clap_command();
    let command = words.iter().find_map(|word| root.find_subcommand(word))?;
    let has_flag = |flag| command.get_arguments().any(|it| it.get_long() == Some(flag));
    if parse_seed(argument).is_ok() && has_flag("seed") {
        return Some(format!("--seed {argument}"));
    }
    let key = find_scenario_key(&argument.strip_prefix("--")?.replace('-', "_"))?;
    let mut parts = words.iter().flat_map(|word| word.splitn(2, '='));
    parts.find(|part| *part == argument);
    let value = parts.next().filter(|it| !it.starts_with('-')).unwrap_or("VALUE");
    has_flag("set").then(|| format!("--set {}", shell_quote(&format!("{key}={value}"))))
}
