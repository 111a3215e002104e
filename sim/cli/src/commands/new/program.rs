//! `squall new --program`: generates a scenario for an existing program.

use super::scenario_file::{self, command_examples};
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::shell_quote;
use squall_config::toml::{quote, quote_all};
use std::path::Path;

const TEMPLATE: &str = include_str!("../../../template/program.toml.txt");

/// The directories that are searched for the program.
const SEARCH_DIRS: [&str; 4] = [".", "target/release", "target/debug", "bin"];

/// The interpreter command for each script file extension.
const INTERPRETERS: [(&str, &[&str]); 5] = [
    ("py", &["python3"]),
    ("js", &["node"]),
    ("mjs", &["node"]),
    ("rb", &["ruby"]),
    ("jar", &["java", "-jar"]),
];

/// Writes a scenario for a program that listens on a port.
pub(super) fn create_program_scenario(
    program: &str,
    port: u16,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let command = find_program_command(program)?;
    let stem = Path::new(program).file_stem().and_then(|stem| stem.to_str()).unwrap_or("program");
    let path = format!("{stem}.toml");
    let about = format!("{stem} stays available while its servers crash and are partitioned");
    let text = TEMPLATE
        .replace("@examples@", &command_examples(&format!("server:{port}")))
        .replace("@clocks@", &scenario_file::clocks_table())
        .replace("@port@", &port.to_string())
        .replace("@about@", &quote(&about))
        .replace("@command@", &quote_all(&command));
    scenario_file::create(Path::new(&path), &text)?;
    let (program, path) = (console.program.clone(), shell_quote(&path));
    let run = format!("run     {program} run {path} --seeds 10");
    console.print_line(&format!("{path}: three servers, whose clients GET / on port {port}"))?;
    console.print_line(&run)?;
    let edit = "edit    the environment, your own tests and the faults:";
    console.print_line(&format!("{edit} `{program} help guide setup`"))?;
    Ok(Exit::Fine)
}

/// Locates the program and returns the command that starts it.
fn find_program_command(program: &str) -> Result<Vec<String>, CliError> {
    let found = SEARCH_DIRS.iter().map(|dir| Path::new(dir).join(program));
    let Some(path) = found.into_iter().find(|path| path.is_file()) else {
        return Err(CliError::Usage(format!(
            "program `{program}` not found in this directory or in {}; build it, or give its path",
            SEARCH_DIRS[1..].join(", ")
        )));
    };
    Ok(command_for_file(&path))
}

/// Returns the command line that runs a file, including the interpreter for a script.
fn command_for_file(path: &Path) -> Vec<String> {
    let extension = path.extension().and_then(|extension| extension.to_str());
    let interpreter = INTERPRETERS.iter().find(|(name, _)| Some(*name) == extension);
    let mut command: Vec<String> = interpreter
        .map(|(_, args)| args.iter().map(|arg| (*arg).to_string()).collect())
        .unwrap_or_default();
    // Keep the `./` prefix of an executable so that it is not looked up in `PATH`.
    let path = if command.is_empty() { path } else { path.strip_prefix(".").unwrap_or(path) };
    command.push(path.display().to_string());
    command
}

#[cfg(test)]
mod tests {
    use super::command_for_file;
    use std::path::Path;

    #[test]
    fn command_includes_interpreter_and_path() {
        let cases = [
            ("./server", "./server"),
            ("target/release/server", "target/release/server"),
            ("./app.py", "python3 app.py"),
            ("bin/app.jar", "java -jar bin/app.jar"),
            ("/opt/server.js", "node /opt/server.js"),
        ];
        for (path, command) in cases {
            assert_eq!(command_for_file(Path::new(path)).join(" "), command);
        }
    }
}
