//! `squall schema` and `squall man`: print the JSON schemas and the man pages.

use crate::args::definition;
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::inputs::near;
use squall_engine::scenario::schema;
use squall_explore::repro::Repro;

/// Prints the JSON schema of scenario files, or of repros.
pub(crate) fn schema(
    catalogue: &Catalogue,
    protocol: Option<&str>,
    repro: bool,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let schema = match protocol {
        None if repro => Repro::schema(),
        None => schema::schema::<serde_json::Value>().into(),
        Some(name) => match catalogue.subject(name) {
            Some(subject) => subject.schema(),
            None => return Err(Stop::Words(unknown_protocol(catalogue, name))),
        },
    };
    let text = serde_json::to_string_pretty(&schema).expect("a schema is serializable");
    console.line(&text)?;
    Ok(Exit::Fine)
}

fn unknown_protocol(catalogue: &Catalogue, name: &str) -> String {
    let told = format!("no protocol named `{name}`");
    let known: Vec<&str> = catalogue.subjects().map(|(name, _)| name).collect();
    let near = near(name, &known);
    match near.is_empty() {
        true => format!("{told}; the protocols are {}", known.join(", ")),
        false => format!("{told}; did you mean {}?", near.join(" or ")),
    }
}

/// Prints the man page of squall or of one subcommand.
pub(crate) fn man(command: Option<&str>, console: &mut Console<'_>) -> Result<Exit, Stop> {
    let mut whole = definition();
    whole.build();
    let page = match command {
        None => whole,
        Some(name) => {
            let shown = whole.get_subcommands().filter(|command| !command.is_hide_set());
            let names: Vec<String> = shown.map(|command| command.get_name().to_string()).collect();
            let found = whole.find_subcommand(name).cloned();
            found.ok_or_else(|| {
                Stop::Words(format!(
                    "no command named `{name}`; the commands are {}",
                    names.join(", ")
                ))
            })?
        }
    };
    let mut text = Vec::new();
    clap_mangen::Man::new(page).render(&mut text)?;
    console.say(&String::from_utf8_lossy(&text))?;
    Ok(Exit::Fine)
}
