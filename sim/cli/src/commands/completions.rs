//! `squall completions`: generates a shell completion script that includes scenario, protocol and
//! model names.

use crate::args::{ArgValues, clap_command_with_values};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use clap_complete::Shell;
use squall_check::command::MODELS;

/// Arguments of `squall completions`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// The shell to generate completions for.
    shell: Shell,
}

/// Prints a completion script that includes the names in the catalogue.
pub(crate) fn print_completions(
    catalogue: &Catalogue,
    options: &CompletionsArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let shell = options.shell;
    let scenarios: Vec<&str> = catalogue.scenarios().map(|(name, _)| name).collect();
    let protocols: Vec<&str> = catalogue.subjects().map(|(name, _)| name).collect();
    let models: Vec<&str> = MODELS.iter().map(|(name, _)| *name).collect();
    let all = [&*scenarios, &*protocols, &*models].concat();
    let names: [ArgValues<'_>; 11] = [
        ("list", "pattern", &scenarios),
        ("describe", "name", &all),
        ("run", "scenarios", &scenarios),
        ("sweep", "scenarios", &scenarios),
        ("replay", "source", &scenarios),
        ("report", "source", &scenarios),
        ("export", "source", &scenarios),
        ("shrink", "what", &scenarios),
        ("explain", "what", &scenarios),
        ("schema", "protocol", &protocols),
        ("check", "model", &models),
    ];
    let mut definition = clap_command_with_values(&names);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut definition, "squall", &mut script);
    let mut script = String::from_utf8_lossy(&script).into_owned();
    for (command, argument, names) in &names {
        let command = definition.find_subcommand(command).expect("the subcommand exists");
        let flag = command.get_opts().any(|flag| flag.get_id() == argument).then_some(*argument);
        add_argument_values(&mut script, shell, (command.get_name(), flag, names));
    }
    let commands = names.map(|(command, ..)| command);
    match shell {
        Shell::Elvish => {
            let break_line = format!("if (has-value [{}] $word) {{ break }}", commands.join(" "));
            insert_line_after(&mut script, "set command = $command';'$word\n", &break_line);
        }
        Shell::PowerShell => {
            let break_line =
                format!("if ($element.Value -in '{}') {{ break }}", commands.join("', '"));
            insert_line_after(&mut script, "  $element.Value\n", &break_line);
        }
        _ => {}
    }
    console.print(&script)?;
    Ok(Exit::Fine)
}

/// Adds the completion values that `clap_complete` omits. It omits them for positional arguments in
/// fish, and for all arguments in Elvish and PowerShell.
fn add_argument_values(
    script: &mut String,
    shell: Shell,
    (command, flag, names): (&str, Option<&str>, &[&str]),
) {
    match (shell, flag) {
        (Shell::Fish, None) => {
            let (using, names) = ("__fish_squall_using_subcommand", names.join(" "));
            *script += &format!("complete -c squall -n \"{using} {command}\" -a \"{names}\"\n");
        }
        (Shell::Elvish, flag) => {
            let mut line = format!("put {}", names.join(" "));
            if let Some(flag) = flag {
                line = format!("if (eq $words[-2] --{flag}) {{ {line} }}");
            }
            insert_line_after(script, &format!("&'squall;{command}'= {{\n"), &line);
        }
        (Shell::PowerShell, flag) => {
            let names = names.join("', '");
            let mut line = format!("'{names}' | ForEach-Object {{ [CompletionResult]::new($_) }}");
            if let Some(flag) = flag {
                line = format!("if (\"$commandAst\" -match '--{flag}\\s*\\S*$') {{ {line} }}");
            }
            insert_line_after(script, &format!("'squall;{command}' {{\n"), &line);
        }
        _ => {}
    }
}

/// Inserts `line` after the first occurrence of `anchor`. Does nothing if this version of
/// `clap_complete` does not emit the anchor.
fn insert_line_after(script: &mut String, anchor: &str, line: &str) {
    if let Some(at) = script.find(anchor) {
        script.insert_str(at + anchor.len(), &format!("            {line}\n"));
    }
}
