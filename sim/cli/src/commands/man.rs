//! `squall man`: prints the man pages.

use crate::args::clap_command;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};

/// Arguments of `squall man`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ManArgs {
    /// Print the man page of this subcommand.
    command: Option<String>,
}

/// Prints the man page of squall or of one subcommand.
pub(crate) fn print_man_page(
    options: &ManArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mut root = clap_command();
    root.build();
    let page = match options.command.as_deref() {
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
