//! `squall schema`: prints the JSON schema of scenario files or repro files.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::unknown_protocol_error;
use squall_engine::scenario::schema;
use squall_explore::repro::Repro;

/// Arguments of `squall schema`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SchemaArgs {
    /// Include this protocol's [config] table; by default, [config] accepts any keys.
    #[arg(conflicts_with = "repro")]
    protocol: Option<String>,
    /// Print the schema of repro files instead.
    #[arg(long)]
    repro: bool,
}

/// Prints the JSON schema of scenario files, or of repros.
pub(crate) fn print_schema(
    catalogue: &Catalogue,
    options: &SchemaArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let schema = match options.protocol.as_deref() {
        None if options.repro => Repro::schema(),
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
