//! `squall new --client`: generates a client program with one function for each operation.

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::shell_quote;

const SCENARIO: &str = include_str!("../../../template/client/scenario.toml.txt");
const SERVER: &str = include_str!("../../../template/client/server.py");
const GO_FILES: &[(&str, &str)] = &[
    ("go.mod", "module client\n\ngo 1.21\n"),
    ("main.go", include_str!("../../../template/client/main.go")),
    ("squall.go", include_str!("../../../template/client/squall.go")),
];
const PYTHON_FILES: &[(&str, &str)] = &[
    ("client.py", include_str!("../../../template/client/client.py")),
    ("squall.py", include_str!("../../../template/client/squall.py")),
];

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum Language {
    Go,
    Python,
}

pub(super) fn create_client(
    language: Language,
    path: &str,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let (sources, command, build) = match language {
        Language::Go => (GO_FILES, r#"["./client"]"#, "go build && "),
        Language::Python => (PYTHON_FILES, r#"["python3", "client.py"]"#, ""),
    };
    let scenario = SCENARIO.replace("@command@", command);
    let mut files = vec![("scenario.toml", scenario), ("server.py", SERVER.to_string())];
    files.extend(sources.iter().map(|(name, text)| (*name, text.to_string())));
    super::create_directory(path, &files, console)?;
    let (program, path) = (console.program.clone(), shell_quote(path));
    console.print_line(&format!(
        "run     cd {path} && {build}{program} run scenario.toml --seeds 4"
    ))?;
    let edit = "edit    the operations, and replace server.py by your system:";
    console.print_line(&format!("{edit} `{program} help guide operations`"))?;
    Ok(Exit::Fine)
}
