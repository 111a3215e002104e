//! Tests of `squall new` and the built-in guide. Also tests loading a catalogue from a directory,
//! which is how generated crates load theirs.

use super::fixture_protocol::catalogue;
use super::harness::{CliEnv, run_cli, run_cli_with_env};
use squall_cli::Catalogue;
use squall_tests::workspace::root;
use std::fs;
use std::path::{Path, PathBuf};

/// Creates an empty scratch directory, removing any previous contents.
fn create_scratch_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("scratch directory can be created");
    dir
}

/// This test does not build the generated crate. The tutorial test builds it and runs its tests.
#[test]
fn new_crate_contains_all_template_files() {
    let path = create_scratch_dir("new").join("one-keeper");
    let output = run_cli(&Catalogue::new(), &format!("new {}", path.display()));
    assert_eq!(output.exit, 0, "{}", output.err);
    assert!(output.out.contains("\nsquall  from "), "{}", output.out);
    let assert_contains = |file: &str, text: &str| {
        let contents = fs::read_to_string(path.join(file)).unwrap_or_else(|_| panic!("no {file}"));
        assert!(contents.contains(text), "{file}:\n{contents}");
    };
    assert_contains("scenarios/crashes.toml", "#:schema ./schema.json\nformat = 1\n");
    assert_contains("scenarios/schema.json", "\"$schema\"");
    assert_contains("scenarios/regressions/crashes.txt", "Seeds that failed before");
    assert_contains("src/lib.rs", "impl Protocol for OneKeeper {");
    assert_contains("tests/storms.rs", "use one_keeper::OneKeeper;");
    assert_contains(".github/workflows/storms.yml", "actions/cache");
    assert_contains(".github/workflows/storms.yml", "upload-artifact");
    assert_contains(".github/workflows/storms.yml", "cargo clippy --all-targets --features cli ");
    assert_contains(".cargo/debug.toml", "[profile.dev.package.one-keeper]");
    assert_contains("clippy.toml", "std::collections::HashMap");
    assert_contains(
        "Cargo.toml",
        "[profile.release]\ndebug-assertions = true\noverflow-checks = true",
    );
    assert_contains("Cargo.toml", "\nsquall-engine = { opt-level = ");
    // A local path dependency does not work on other machines, so the user gets a hint.
    assert_contains(
        "Cargo.toml",
        "Before you share this crate, use the repository:\n# squall = { git = ",
    );
    assert!(output.out.ends_with("or create it with --squall URL\n"), "{}", output.out);
    assert_contains(".gitignore", "/target");
}

#[test]
fn new_crate_can_depend_on_git_url() {
    let path = create_scratch_dir("new-git").join("shared");
    let url = "https://example.org/squall";
    let output = run_cli(&Catalogue::new(), &format!("new {} --squall {url}", path.display()));
    assert!(output.out.ends_with(&format!("squall  from {url}\n")), "{}{}", output.out, output.err);
    let manifest = fs::read_to_string(path.join("Cargo.toml")).expect("the crate has a manifest");
    let dependency = format!("[dependencies]\nsquall = {{ git = \"{url}\" }}\n");
    assert!(manifest.contains(&dependency), "{manifest}");
}

/// The tests of `squall-tokio` compile the crate's sources, and run its tests.
#[test]
fn new_tokio_crate_depends_on_the_tokio_crate() {
    let path = create_scratch_dir("new-tokio").join("store");
    let output = run_cli(&Catalogue::new(), &format!("new --tokio {}", path.display()));
    assert_eq!(output.exit, 0, "{}", output.err);
    let manifest = fs::read_to_string(path.join("Cargo.toml")).expect("the crate has a manifest");
    let source = root().join("sim/tokio").canonicalize().expect("the crate exists");
    let entry = format!("\nsquall-tokio = {{ path = {source:?}, features = [\"axum\", ");
    assert!(manifest.contains(&entry) && manifest.contains("name = \"store\""), "{manifest}");
    assert!(path.join("src/simulation.rs").is_file());
}

#[test]
fn guide_is_available_offline() {
    let output = run_cli(&Catalogue::new(), "help guide");
    assert!(output.out.contains("\n  checks            Choosing checks\n"), "{}", output.out);
    assert!(output.out.contains("\n\n# A first protocol\n"), "{}", output.out);
    assert!(output.out.contains("# What squall cannot find"), "{}", output.out);
    // Hidden doctest lines are not printed.
    assert!(!output.out.contains("# drop("), "{}", output.out);
    assert_eq!(output.exit, 0);
    let page = run_cli(&Catalogue::new(), "help guide checks");
    assert!(page.out.starts_with("# Choosing checks\n") && page.exit == 0, "{}", page.out);
    let misspelled = run_cli(&Catalogue::new(), "help guide chekcs");
    assert!(
        misspelled.err.contains("the guide has no page `chekcs`; its pages are introduction, ")
    );
    assert_eq!(misspelled.exit, 2);
}

#[test]
fn guide_prints_one_section() {
    let section = run_cli(&Catalogue::new(), "help guide checks#test-your-checks").out;
    assert!(section.starts_with("## Test your checks\n"), "{section}");
    assert!(section.contains("\n2. Make") && !section.contains("\n## "), "{section}");
    let missing = run_cli(&Catalogue::new(), "help guide checks#none");
    assert!(missing.exit == 2 && missing.err.contains("no section `none`"), "{}", missing.err);
}

/// On a terminal, the guide prints a page index whose topics and pages match the README.
#[test]
fn guide_prints_page_index_on_terminal() {
    let on_terminal = |arguments: &str| {
        let env = CliEnv { columns: Some(100), ..CliEnv::default() };
        run_cli_with_env(&Catalogue::new(), arguments, &env)
    };
    let readme = fs::read_to_string(root().join("README.md")).expect("path exists");
    let list = on_terminal("help guide").out;
    let mut table = String::from("| topic | pages |\n|---|---|\n");
    for group in list.split("\n\n").skip(1) {
        let (topic, pages) = group.split_once(":\n").expect("a topic and its pages");
        let link = |line: &str| {
            let (name, _) = line.trim().split_once(' ').expect("a name and a description");
            format!("[{name}](sim/squall/guide/{name}.md)")
        };
        let links: Vec<String> = pages.lines().map(link).collect();
        table += &format!("| {topic} | {} |\n", links.join(", "));
    }
    assert!(readme.contains(&format!("{table}\n")), "the README should have:\n{table}");
    assert_eq!(on_terminal("guide").out, list);
    assert_eq!(
        on_terminal("guide checks").out,
        run_cli(&Catalogue::new(), "help guide checks").out
    );
    assert_eq!(on_terminal("guide all").out, run_cli(&Catalogue::new(), "help guide").out);
}

#[test]
fn template_lints_match_workspace_lints() {
    let lints = |path: &str| {
        let text = fs::read_to_string(root().join(path)).expect("path exists");
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_string).collect::<Vec<_>>()
    };
    assert_eq!(lints("sim/cli/template/clippy.toml.txt"), lints("clippy.toml"));
}

#[test]
fn new_rejects_invalid_names_and_paths() {
    let dir = create_scratch_dir("refused");
    let parent = dir.display();
    let check = |arguments: &str, want: &str| {
        let output = run_cli(&Catalogue::new(), arguments);
        assert_eq!((output.err.as_str(), output.exit), (format!("squall: {want}\n").as_str(), 2));
    };
    check(&format!("new {parent}"), &format!("{parent} already exists"));
    let check_name = |name: &str, reason: &str| {
        let want = format!("`{name}` is not a valid crate name: {reason}");
        check(&format!("new {parent}/{name}"), &want);
    };
    check_name("9Lives", "use lower-case letters, digits, - and _, as in `my-protocol`");
    check_name("async", "it is a Rust keyword");
    check_name("std", "the name is reserved");
    check(
        &format!("new {parent}/mine --squall {parent}"),
        &format!("--squall {parent}: expected a git URL, or a directory with a checkout of squall"),
    );
    assert_eq!(fs::read_dir(&dir).expect("path exists").count(), 0);
}

#[test]
fn catalogue_loads_all_scenarios_from_directory() {
    let dir = create_scratch_dir("folder");
    let (_, text) = catalogue().scenarios().next().expect("the office has scenarios");
    fs::create_dir(dir.join("deep")).expect("mkdir succeeds");
    for path in ["first.toml", "deep/second.toml", "deep/notes.txt"] {
        fs::write(dir.join(path), text).expect("file is writable");
    }
    let extended = catalogue().scenario_dir(&dir);
    let names: Vec<&str> = extended.scenarios().map(|(name, _)| name).collect();
    assert!(names.contains(&"first") && names.contains(&"deep/second"), "{names:?}");
    assert_eq!(names.len(), catalogue().scenarios().count() + 2);

    let missing = dir.join("missing");
    let output = run_cli(&catalogue().scenario_dir(&missing), "list");
    assert!(output.err.starts_with(&format!("squall: {}: ", missing.display())), "{}", output.err);
    assert_eq!((output.err.lines().count(), output.exit), (1, 2));
}
