//! `squall new`: generates a working crate with a protocol, a scenario, tests and a CI workflow.
//!
//! The directory is created atomically, and existing files are never modified.

mod client;
mod compose;
mod program;
mod scenario_file;

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::shell_quote;
use squall_engine::scenario::schema;
use squall_explore::files::relative_path;
use std::fs;
use std::path::{Path, PathBuf};

/// Arguments of `squall new`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct NewArgs {
    /// The directory to create; its last path component becomes the crate name.
    #[arg(value_name = "NAME", required_unless_present_any = ["program", "compose", "client"])]
    path: Option<String>,
    /// Write a scenario for this program instead, such as target/release/my-service or app.py.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["path", "squall"])]
    program: Option<String>,
    /// Write a scenario for the services of this Compose file instead, beside that file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["path", "squall", "program", "port"])]
    compose: Option<PathBuf>,
    /// Write a client program and its scenario instead. They go into the directory NAME, by default
    /// squall-client.
    #[arg(long, value_name = "LANGUAGE")]
    #[arg(conflicts_with_all = ["squall", "program", "compose", "port"])]
    client: Option<client::Language>,
    /// Write a crate with a service on tokio and axum instead, and its simulated tests.
    #[arg(long, conflicts_with_all = ["program", "compose", "client", "port"])]
    tokio: bool,
    /// The port on which the program serves HTTP.
    #[arg(long, value_name = "N", default_value_t = 8080, requires = "program")]
    port: u16,
    /// The source of the crate's squall dependency: a git URL or the path of a checkout. By
    /// default, the repository that this binary was installed from, or else the directory it was
    /// built in.
    #[arg(long, value_name = "GIT|DIR")]
    squall: Option<String>,
}

/// The repository URL from the workspace manifest, or an empty string if there is none.
const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");
/// The checkout in which this binary was built.
const BUILD_CHECKOUT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The template files of a new crate. `@name@`, `@crate@`, `@type@` and `@squall@` are
/// placeholders.
const TEMPLATE_FILES: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("../../../template/Cargo.toml.txt")),
    ("clippy.toml", include_str!("../../../template/clippy.toml.txt")),
    (".cargo/debug.toml", include_str!("../../../template/debug.toml.txt")),
    (".gitignore", include_str!("../../../template/gitignore.txt")),
    (".github/workflows/storms.yml", include_str!("../../../template/workflow.yml.txt")),
    ("src/lib.rs", include_str!("../../../template/lib.rs.txt")),
    ("src/main.rs", include_str!("../../../template/main.rs.txt")),
    ("examples/deploy.rs", include_str!("../../../template/deploy.rs.txt")),
    ("tests/storms.rs", include_str!("../../../template/storms.rs.txt")),
    ("scenarios/crashes.toml", include_str!("../../../template/crashes.toml.txt")),
    ("scenarios/regressions/crashes.txt", include_str!("../../../template/regressions.txt")),
];

/// The template files of `squall new --tokio`.
const TOKIO_FILES: &[(&str, &str)] = &[
    ("Cargo.toml", include_str!("../../../template/tokio/Cargo.toml.txt")),
    (".gitignore", include_str!("../../../template/gitignore.txt")),
    ("src/lib.rs", include_str!("../../../template/tokio/lib.rs")),
    ("src/simulation.rs", include_str!("../../../template/tokio/simulation.rs")),
    ("src/storage.rs", include_str!("../../../template/tokio/storage.rs")),
];

/// Creates a new crate, a client, or a scenario for existing programs.
pub(crate) fn create_project(
    options: &NewArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if let Some(program) = &options.program {
        return program::create_program_scenario(program, options.port, console);
    }
    if let Some(file) = &options.compose {
        return compose::create_compose_scenario(file, console);
    }
    if let Some(language) = options.client {
        let path = options.path.as_deref().unwrap_or("squall-client");
        return client::create_client(language, path, console);
    }
    let path = options.path.as_deref().unwrap_or_default();
    let dir = Path::new(path);
    let name = validate_crate_name(dir)?;
    let source = match &options.squall {
        Some(arg) if Path::new(arg).is_relative() => DependencySource::parse(arg)?.relative_to(dir),
        Some(arg) => DependencySource::parse(arg)?,
        None => DependencySource::from_current_binary(),
    };
    if options.tokio {
        return create_tokio_crate(path, name, source, console);
    }
    let files = render_templates(name, &source);
    create_directory(path, &files, console)?;
    let path = shell_quote(path);
    console
        .print_line(&format!("try     cd {path} && SQUALL_SEEDS=20 cargo test --profile quick"))?;
    console.print_line(&format!("test    cd {path} && cargo test"))?;
    console.print_line(&format!(
        "run     cd {path} && cargo run --features cli -- run crashes --seed 1"
    ))?;
    console.print_line(&format!("squall  {}", source.describe()))?;
    Ok(Exit::Fine)
}

fn create_tokio_crate(
    path: &str,
    name: &str,
    source: DependencySource,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let source = match source {
        DependencySource::Directory(squall) => {
            DependencySource::Directory(squall.with_file_name("tokio"))
        }
        other => other,
    };
    let entry = source.to_manifest_entry("squall-tokio", r#", features = ["axum", "hyper"]"#);
    let render = |text: &str| text.replace("@name@", name).replace("@squall@", &entry);
    let files = Vec::from_iter(TOKIO_FILES.iter().map(|(path, text)| (*path, render(text))));
    create_directory(path, &files, console)?;
    console.print_line(&format!("test    cd {} && cargo test", shell_quote(path)))?;
    console.print_line(&format!("read    {} help guide tokio", console.program))?;
    console.print_line(&format!("squall  {}", source.describe()))?;
    Ok(Exit::Fine)
}

fn create_directory(
    path: &str,
    files: &[(&str, String)],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let dir = Path::new(path);
    if dir.exists() {
        return Err(CliError::Usage(format!("{path} already exists")));
    }
    let name = dir.file_name().unwrap_or_default().display();
    let temp_dir = dir.with_file_name(format!(".{name}.{}.part", std::process::id()));
    let result = write_files(&temp_dir, files).and_then(|()| fs::rename(&temp_dir, dir));
    if let Err(error) = result {
        // Ignore errors, since the temporary directory may not have been created.
        let _ = fs::remove_dir_all(&temp_dir);
        return Err(CliError::Usage(format!("cannot create {path}: {error}")));
    }
    console.print_line(&format!("{path}: {} files", files.len()))?;
    Ok(())
}

/// Returns the path and contents of each file in the new crate.
fn render_templates(name: &str, source: &DependencySource) -> Vec<(&'static str, String)> {
    let (module, type_name, squall) =
        (name.replace('-', "_"), protocol_type_name(name), source.to_manifest_entry("squall", ""));
    let schema: serde_json::Value = schema::schema::<serde_json::Value>().into();
    let schema = serde_json::to_string_pretty(&schema).expect("a schema is serializable") + "\n";
    let mut files = vec![("scenarios/schema.json", schema)];
    for (path, text) in TEMPLATE_FILES {
        let text = text.replace("@name@", name).replace("@crate@", &module);
        let text = text.replace("@type@", &type_name).replace("@squall@", &squall);
        files.push((path, text));
    }
    files
}

/// Rust's keywords, including those reserved for future use.
const KEYWORDS: &str = "abstract as async await become box break const continue crate do dyn \
                        else enum extern false final fn for gen if impl in let loop macro match \
                        mod move mut override priv pub ref return self static struct super trait \
                        true try type typeof unsafe unsized use virtual where while yield";
/// Crate names that are already used by Cargo, the compiler or squall.
const RESERVED_NAMES: &str = "alloc build core deps examples incremental proc-macro proc_macro \
     squall squall-check squall-checkers squall-cli squall-engine squall-explore squall-replay \
     squall-runtime squall-tokio std test";

/// Returns the last component of `dir`, or an error if it is not a valid crate name.
fn validate_crate_name(dir: &Path) -> Result<&str, CliError> {
    let name = dir.file_name().and_then(std::ffi::OsStr::to_str).unwrap_or_default();
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_valid = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| is_alphanumeric(c) || "-_".contains(c));
    let is_in = |list: &str| list.split_whitespace().any(|entry| entry == name);
    let reason = if !is_valid {
        "use lower-case letters, digits, - and _, as in `my-protocol`"
    } else if is_in(KEYWORDS) {
        "it is a Rust keyword"
    } else if is_in(RESERVED_NAMES) {
        "the name is reserved"
    } else {
        return Ok(name);
    };
    Err(CliError::Usage(format!("`{name}` is not a valid crate name: {reason}")))
}

/// Derives the protocol's type name from the crate name: `one-keeper` becomes `OneKeeper`. Appends
/// `Protocol` if the template already uses the name, as in `RegisterProtocol`.
fn protocol_type_name(name: &str) -> String {
    let mut camel = String::new();
    for part in name.split(['-', '_']) {
        let mut chars = part.chars();
        camel.extend(chars.next().map(|first| first.to_ascii_uppercase()));
        camel.push_str(chars.as_str());
    }
    let contains_name =
        |text: &str| text.split(|c: char| !c.is_alphanumeric()).any(|token| token == camel);
    if TEMPLATE_FILES.iter().any(|(_, text)| contains_name(text)) {
        camel + "Protocol"
    } else {
        camel
    }
}

/// The source of a new crate's dependency on squall.
#[derive(Debug, PartialEq, Eq)]
enum DependencySource {
    /// A git URL, with an optional manifest key (`branch`, `tag` or `rev`) and its value.
    Git(String, Option<(String, String)>),
    Directory(PathBuf),
    /// The current version on crates.io.
    Registry,
}

impl DependencySource {
    /// Parses a git URL or the path of a squall checkout.
    fn parse(arg: &str) -> Result<DependencySource, CliError> {
        if arg.contains("://") {
            return Ok(DependencySource::Git(arg.to_string(), None));
        }
        // Convert an scp-style address such as `git@example.org:team/squall.git` to a URL, which
        // Cargo requires.
        if let Some((host, path)) = arg.split_once(':')
            && host.contains('@')
        {
            return Ok(DependencySource::Git(format!("ssh://{host}/{path}"), None));
        }
        DependencySource::from_dir(Path::new(arg)).ok_or_else(|| {
            CliError::Usage(format!(
                "--squall {arg}: expected a git URL, or a directory with a checkout of squall"
            ))
        })
    }

    /// Makes the path of a checkout relative to `crate_dir`, which need not exist yet.
    fn relative_to(self, crate_dir: &Path) -> DependencySource {
        match (&self, resolve_future_dir(crate_dir)) {
            (DependencySource::Directory(path), Some(base)) => {
                DependencySource::Directory(relative_path(path, &base))
            }
            _ => self,
        }
    }

    fn from_current_binary() -> DependencySource {
        if !REPOSITORY.is_empty() {
            return DependencySource::Git(REPOSITORY.to_string(), None);
        }
        let build_dir = Path::new(BUILD_CHECKOUT);
        let program = std::env::current_exe().unwrap_or_default();
        let installed = DependencySource::from_install_metadata(build_dir, &program);
        installed
            .or_else(|| DependencySource::from_dir(build_dir))
            .unwrap_or(DependencySource::Registry)
    }

    /// Returns the git repository of this binary, if it was installed with `cargo install --git`.
    /// Cargo builds such a binary in `CARGO_HOME/git/checkouts/NAME/COMMIT`. It records the URL in
    /// `.crates2.json` in the install root.
    fn from_install_metadata(build_dir: &Path, program: &Path) -> Option<DependencySource> {
        let checkouts = build_dir.ancestors().find(|dir| dir.ends_with("git/checkouts"))?;
        let commit = build_dir.strip_prefix(checkouts).ok()?.iter().nth(1)?.to_str()?;
        let roots = [program.ancestors().nth(2), checkouts.ancestors().nth(2)];
        roots.into_iter().flatten().find_map(|root| {
            let list = fs::read_to_string(root.join(".crates2.json")).ok()?;
            let list: serde_json::Value = serde_json::from_str(&list).ok()?;
            let mut packages = list.get("installs")?.as_object()?.keys();
            // Example key: `squall-scenarios 0.1.0
            // (git+https://example.org/squall?branch=next#COMMIT)`
            packages.find_map(|package| {
                let (_, source) = package.split_once(" (git+")?;
                let (address, built) = source.strip_suffix(')')?.rsplit_once('#')?;
                built.starts_with(commit).then(|| DependencySource::from_cargo_url(address))
            })
        })
    }

    /// Parses a git URL as Cargo records it, with an optional query such as `?branch=next`.
    fn from_cargo_url(address: &str) -> DependencySource {
        let parts = address.rsplit_once('?').and_then(|(address, at)| {
            let (key, value) = at.split_once('=')?;
            Some((address, (key.to_string(), value.to_string())))
        });
        match parts {
            Some((address, at)) => DependencySource::Git(address.to_string(), Some(at)),
            None => DependencySource::Git(address.to_string(), None),
        }
    }

    /// Finds the `squall` crate, given either the root of a checkout or the crate's own directory.
    fn from_dir(from_dir: &Path) -> Option<DependencySource> {
        for path in [from_dir.join("sim/squall"), from_dir.to_path_buf()] {
            let manifest = fs::read_to_string(path.join("Cargo.toml")).unwrap_or_default();
            if manifest.lines().any(|line| line == "name = \"squall\"") {
                return fs::canonicalize(path).ok().map(DependencySource::Directory);
            }
        }
        None
    }

    /// Formats the dependency on the crate `name` for `Cargo.toml`. `more` has its other keys, each
    /// after a comma.
    fn to_manifest_entry(&self, name: &str, more: &str) -> String {
        let version = env!("CARGO_PKG_VERSION");
        let entry = |source: String| format!("{name} = {{ {source}{more} }}");
        match self {
            DependencySource::Git(address, None) => entry(format!("git = {address:?}")),
            DependencySource::Git(address, Some((key, value))) => {
                entry(format!("git = {address:?}, {key} = {value:?}"))
            }
            DependencySource::Directory(path) if path.is_relative() => {
                entry(format!("path = {:?}", path.display().to_string()))
            }
            DependencySource::Directory(path) => format!(
                "# This path exists on one machine only. Before you share this crate, use the \
                 repository:\n# {}\n{}",
                entry("git = \"https://…\"".to_string()),
                entry(format!("path = {:?}", path.display().to_string()))
            ),
            DependencySource::Registry if more.is_empty() => format!("{name} = {version:?}"),
            DependencySource::Registry => entry(format!("version = {version:?}")),
        }
    }

    /// Describes the source to the user, with a warning if the source is a local path.
    fn describe(&self) -> String {
        match self {
            DependencySource::Git(address, _) => format!("from {address}"),
            DependencySource::Directory(path) if path.is_relative() => {
                format!("from {}, relative to the crate", path.display())
            }
            DependencySource::Directory(path) => format!(
                "from {}, on this machine only; before you share the crate, name the repository in \
                 Cargo.toml, or create it with --squall URL",
                path.display()
            ),
            DependencySource::Registry => "from crates.io".to_string(),
        }
    }
}

/// Returns the canonical path that `dir` will have once it and its parents are created.
fn resolve_future_dir(dir: &Path) -> Option<PathBuf> {
    let dir = std::path::absolute(dir).ok()?;
    let existing = dir.ancestors().find(|ancestor| ancestor.exists())?;
    Some(fs::canonicalize(existing).ok()?.join(dir.strip_prefix(existing).ok()?))
}

fn write_files(dir: &Path, files: &[(&str, String)]) -> std::io::Result<()> {
    for (path, text) in files {
        let path = dir.join(path);
        fs::create_dir_all(path.parent().unwrap_or(dir))?;
        fs::write(path, text)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_name_avoids_template_collisions() {
        for (name, want) in [
            ("one-keeper", "OneKeeper"),
            ("raft_3", "Raft3"),
            ("register", "RegisterProtocol"),
            ("message", "MessageProtocol"),
            ("catalogue", "CatalogueProtocol"),
            ("option", "OptionProtocol"),
        ] {
            assert_eq!(protocol_type_name(name), want);
        }
    }

    #[test]
    fn dependency_source_is_parsed_from_git_url_or_directory() {
        let git = |arg: &str| {
            DependencySource::parse(arg).ok().map(|source| source.to_manifest_entry("squall", ""))
        };
        let want = |address: &str| Some(format!("squall = {{ git = \"{address}\" }}"));
        assert_eq!(git("https://example.org/squall"), want("https://example.org/squall"));
        assert_eq!(git("git@example.org:a/squall.git"), want("ssh://git@example.org/a/squall.git"));
        let root = Path::new(BUILD_CHECKOUT);
        let (checkout, crate_dir) = (
            DependencySource::from_dir(root),
            DependencySource::from_dir(&root.join("sim/squall")),
        );
        assert!(checkout.is_some() && checkout == crate_dir, "{checkout:?} {crate_dir:?}");
        assert_eq!(DependencySource::from_dir(&root.join("sim/cli")), None);
    }

    #[test]
    fn relative_checkout_is_relative_to_the_new_crate() {
        let source = DependencySource::parse("../..").expect("tests run in sim/cli");
        let entry = source.relative_to(Path::new("new/keeper")).to_manifest_entry("squall", "");
        assert_eq!(entry, r#"squall = { path = "../../../squall" }"#);
    }

    /// The fixture uses the `.crates2.json` format of Cargo 1.95.
    #[test]
    fn repository_is_read_from_install_metadata() {
        let home = std::env::temp_dir().join(format!("squall-home-{}", std::process::id()));
        fs::create_dir_all(&home).expect("failed to create temp directory");
        let commit = "0906727c1f0de5b1a9f6a3a1f1a7d0f1b2c3d4e5";
        let check = |source: &str, want: Option<&str>| {
            let list = format!(
                "{{\"installs\": {{\"other 0.2.0 (registry+https://example.org/index)\": {{}}, \
                 \"squall-scenarios 0.1.0 ({source}#{commit})\": {{\"bins\": [\"squall\"]}}}}}}"
            );
            fs::write(home.join(".crates2.json"), list).expect("failed to write file");
            let build_dir = home.join("git/checkouts/squall-1a2b/0906727/sim/cli/../..");
            for program in [home.join("bin/squall"), PathBuf::from("/elsewhere/squall")] {
                let found = DependencySource::from_install_metadata(&build_dir, &program);
                assert_eq!(
                    found.map(|source| source.to_manifest_entry("squall", "")).as_deref(),
                    want
                );
            }
            assert_eq!(
                DependencySource::from_install_metadata(
                    Path::new(BUILD_CHECKOUT),
                    &home.join("bin/squall")
                ),
                None
            );
        };
        let address = "git+https://example.org/squall";
        check(address, Some("squall = { git = \"https://example.org/squall\" }"));
        let branch = "squall = { git = \"https://example.org/squall\", branch = \"next\" }";
        check(&format!("{address}?branch=next"), Some(branch));
        check("path+file:///somewhere", None);
        fs::remove_dir_all(&home).expect("failed to remove temp directory");
    }
}
