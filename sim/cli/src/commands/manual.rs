//! `squall schema` and `squall man`: print the JSON schemas and the man pages.

use crate::args::clap_command;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::suggest_names;
use squall_engine::scenario::schema;
use squall_explore::repro::Repro;

/// Prints the JSON schema of scenario files, or of repros.
pub(crate) fn print_schema(
    catalogue: &Catalogue,
    protocol: Option<&str>,
    repro: bool,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let schema = match protocol {
        None if repro => Repro::schema(),
        None => schema::schema::<serde_json::Value>().into(),
        Some(name) => match catalogue.subject(name) {
            Some(subject) => subject.schema(),
            None => return Err(CliError::Usage(unknown_protocol_error(catalogue, name))),
        },
    };
    let text = serde_json::to_string_pretty(&schema).expect("a schema is serializable");
    console.print_line(&text)?;
    Ok(Exit::Fine)
}

fn unknown_protocol_error(catalogue: &Catalogue, name: &str) -> String {
    let message = format!("no protocol named `{name}`");
    let known: Vec<&str> = catalogue.subjects().map(|(name, _)| name).collect();
    let suggestions = suggest_names(name, &known);
    match suggestions.is_empty() {
        true => format!("{message}; the protocols are {}", known.join(", ")),
        false => format!("{message}; did you mean {}?", suggestions.join(" or ")),
    }
}

/// Prints the man page of squall or of one subcommand.
pub(crate) fn print_man_page(
    command: Option<&str>,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut root = clap_command();
    root.build();
    let page = match command {
        None => root,
        Some(name) => {
            let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
            let names: Vec<String> =
                visible.map(|command| command.get_name().to_string()).collect();
            let found = root.find_subcommand(name).cloned();
            found.ok_or_else(|| {
                CliError::Usage(format!(
                    "no command named `{name}`; the commands are {}",
                    names.join(", ")
                ))
            })?
        }
    };
    let mut text = Vec::new();
    clap_mangen::Man::new(page).render(&mut text)?;
    console.print(&String::from_utf8_lossy(&text))?;
    Ok(Exit::Fine)
}
