//! `squall new --program`: generates a scenario for an existing program.

use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::words::quoted;
use std::fs::File;
use std::io::Write;
use std::path::Path;

const TEMPLATE: &str = include_str!("../template/program.toml.txt");

/// The directories that are searched for the program.
const FOLDERS: [&str; 4] = [".", "target/release", "target/debug", "bin"];

/// The interpreter command for each script file extension.
const INTERPRETERS: [(&str, &[&str]); 5] = [
    ("py", &["python3"]),
    ("js", &["node"]),
    ("mjs", &["node"]),
    ("rb", &["ruby"]),
    ("jar", &["java", "-jar"]),
];

/// Writes a scenario for a program that listens on a port.
pub(crate) fn new(program: &str, port: u16, console: &mut Console<'_>) -> Result<Exit, Stop> {
    let command = command(program)?;
    let stem = Path::new(program).file_stem().and_then(|stem| stem.to_str()).unwrap_or("program");
    let path = format!("{stem}.toml");
    let words: Vec<String> = command.iter().map(|word| format!("{word:?}")).collect();
    let text = TEMPLATE.replace("@name@", stem).replace("@port@", &port.to_string());
    let text = text.replace("@command@", &words.join(", "));
    let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => Stop::Words(format!("{path} already exists")),
        _ => Stop::Words(format!("cannot create {path}: {error}")),
    })?;
    let (program, path) = (console.program.clone(), quoted(&path));
    let run = format!("run     {program} run {path} --seeds 10");
    console.line(&format!("{path}: three servers, whose clients GET / on port {port}"))?;
    console.line(&run)?;
    let edit = "edit    the client, the files and the faults:";
    console.line(&format!("{edit} `{program} help guide programs`"))?;
    Ok(Exit::Fine)
}

/// Locates the program and returns the command that starts it.
fn command(program: &str) -> Result<Vec<String>, Stop> {
    let found = FOLDERS.iter().map(|folder| Path::new(folder).join(program));
    let Some(path) = found.into_iter().find(|path| path.is_file()) else {
        return Err(Stop::Words(format!(
            "program `{program}` not found in this directory or in {}; build it, or give its path",
            FOLDERS[1..].join(", ")
        )));
    };
    Ok(words(&path))
}

/// Returns the command line that runs a file, including the interpreter for a script.
fn words(path: &Path) -> Vec<String> {
    let ending = path.extension().and_then(|ending| ending.to_str());
    let interpreter = INTERPRETERS.iter().find(|(name, _)| Some(*name) == ending);
    let mut command: Vec<String> = interpreter
        .map(|(_, words)| words.iter().map(|word| (*word).to_string()).collect())
        .unwrap_or_default();
    // Keep the `./` prefix of an executable so that it is not looked up in `PATH`.
    let path = if command.is_empty() { path } else { path.strip_prefix(".").unwrap_or(path) };
    command.push(path.display().to_string());
    command
}

#[cfg(test)]
mod tests {
    use super::words;
    use std::path::Path;

    #[test]
    fn a_command_names_its_files_from_here() {
        let told = [
            ("./server", "./server"),
            ("target/release/server", "target/release/server"),
            ("./app.py", "python3 app.py"),
            ("bin/app.jar", "java -jar bin/app.jar"),
            ("/opt/server.js", "node /opt/server.js"),
        ];
        for (path, command) in told {
            assert_eq!(words(Path::new(path)).join(" "), command);
        }
    }
}
