//! Tests of `squall new`, the built-in guide, and loading a catalogue from a directory, as a
//! generated crate does.

use super::desk::{World, say, say_in};
use super::office::catalogue;
use squall::Catalogue;
use squall_tests::workspace::root;
use std::fs;
use std::path::{Path, PathBuf};

/// Creates an empty scratch directory, removing any previous contents.
fn scratch(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("scratch directory can be created");
    folder
}

/// The tutorial test checks that the generated crate builds and passes its tests.
#[test]
fn a_new_crate_has_everything_that_its_author_needs() {
    let path = scratch("new").join("one-keeper");
    let said = say(&Catalogue::new(), &format!("new {}", path.display()));
    assert_eq!(said.exit, 0, "{}", said.err);
    assert!(said.out.contains("\nsquall  from "), "{}", said.out);
    let has = |file: &str, text: &str| {
        let whole = fs::read_to_string(path.join(file)).unwrap_or_else(|_| panic!("no {file}"));
        assert!(whole.contains(text), "{file}:\n{whole}");
    };
    has("scenarios/crashes.toml", "#:schema ./schema.json\nformat = 1\n");
    has("scenarios/schema.json", "\"$schema\"");
    has("scenarios/regressions/crashes.txt", "Seeds that failed before");
    has("src/lib.rs", "impl Protocol for OneKeeper {");
    has("tests/storms.rs", "use one_keeper::OneKeeper;");
    has(".github/workflows/storms.yml", "actions/cache");
    has(".github/workflows/storms.yml", "upload-artifact");
    has(".github/workflows/storms.yml", "cargo clippy --all-targets --features cli ");
    has("clippy.toml", "std::collections::HashMap");
    has("Cargo.toml", "[profile.dev.package.\"*\"]\nopt-level = 3");
    // A local path dependency does not work on other machines, so the user gets a hint.
    has("Cargo.toml", "Before you share this crate, name the repository:\n# squall = { git = ");
    assert!(said.out.ends_with("or create it with --squall URL\n"), "{}", said.out);
    has(".gitignore", "/target");
}

#[test]
fn a_new_crate_can_depend_on_a_git_address() {
    let path = scratch("new-git").join("shared");
    let address = "https://example.org/squall";
    let said = say(&Catalogue::new(), &format!("new {} --squall {address}", path.display()));
    assert!(said.out.ends_with(&format!("squall  from {address}\n")), "{}{}", said.out, said.err);
    let manifest = fs::read_to_string(path.join("Cargo.toml")).expect("the crate has a manifest");
    let dependency = format!("[dependencies]\nsquall = {{ git = \"{address}\" }}\n");
    assert!(manifest.contains(&dependency), "{manifest}");
}

#[test]
fn the_guide_is_there_without_a_network() {
    let said = say(&Catalogue::new(), "help guide");
    assert!(said.out.contains("\n  checks          Choosing checks\n"), "{}", said.out);
    assert!(said.out.contains("\n\n# A first protocol\n"), "{}", said.out);
    assert!(said.out.contains("# What squall cannot find"), "{}", said.out);
    // Hidden doctest lines are not printed.
    assert!(!said.out.contains("# drop("), "{}", said.out);
    assert_eq!(said.exit, 0);
    let page = say(&Catalogue::new(), "help guide checks");
    assert!(page.out.starts_with("# Choosing checks\n") && page.exit == 0, "{}", page.out);
    let wrong = say(&Catalogue::new(), "help guide chekcs");
    assert!(wrong.err.contains("the guide has no page `chekcs`; its pages are first-protocol, "));
    assert_eq!(wrong.exit, 2);
}

/// On a terminal, the guide prints a page index whose descriptions match the README.
#[test]
fn on_a_terminal_the_guide_begins_with_a_list_of_its_pages() {
    let on_terminal = |arguments: &str| {
        let world = World { columns: Some(100), ..World::default() };
        say_in(&Catalogue::new(), arguments, &world)
    };
    let readme = fs::read_to_string(root().join("README.md")).expect("path exists");
    let list = on_terminal("help guide").out;
    let mut pages = 0;
    for line in list.lines().filter_map(|line| line.strip_prefix("  ")) {
        let (name, about) = line.split_once(' ').expect("a name and a description");
        let link = format!("[{name}](sim/squall/guide/{name}.md) ({})", about.trim_start());
        assert!(readme.contains(&link), "the README has no {link}");
        pages += 1;
    }
    assert_eq!(pages, readme.matches(".md) (").count(), "{list}");
    assert_eq!(on_terminal("guide").out, list);
    assert_eq!(on_terminal("guide checks").out, say(&Catalogue::new(), "help guide checks").out);
    assert_eq!(on_terminal("guide all").out, say(&Catalogue::new(), "help guide").out);
}

#[test]
fn the_lints_of_a_new_crate_are_those_of_this_project() {
    let lints = |path: &str| {
        let text = fs::read_to_string(root().join(path)).expect("path exists");
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_string).collect::<Vec<_>>()
    };
    assert_eq!(lints("sim/cli/template/clippy.toml.txt"), lints("clippy.toml"));
}

#[test]
fn what_cannot_be_made_is_refused() {
    let folder = scratch("refused");
    let here = folder.display();
    let check = |arguments: &str, want: &str| {
        let said = say(&Catalogue::new(), arguments);
        assert_eq!((said.err.as_str(), said.exit), (format!("squall: {want}\n").as_str(), 2));
    };
    check(&format!("new {here}"), &format!("{here} already exists"));
    let named = |name: &str, why: &str| {
        let want = format!("`{name}` cannot be the name of a crate: {why}");
        check(&format!("new {here}/{name}"), &want);
    };
    named("9Lives", "use lower-case letters, digits, - and _, as in `my-protocol`");
    named("async", "it is a keyword of Rust");
    named("std", "the name is taken");
    check(
        &format!("new {here}/mine --squall {here}"),
        &format!("--squall {here}: expected a git address, or a folder with a checkout of squall"),
    );
    assert_eq!(fs::read_dir(&folder).expect("path exists").count(), 0);
}

#[test]
fn a_catalogue_has_every_scenario_of_a_folder() {
    let folder = scratch("folder");
    let (_, text) = catalogue().scenarios().next().expect("the office has scenarios");
    fs::create_dir(folder.join("deep")).expect("mkdir succeeds");
    for path in ["first.toml", "deep/second.toml", "deep/notes.txt"] {
        fs::write(folder.join(path), text).expect("file is writable");
    }
    let whole = catalogue().folder(&folder);
    let names: Vec<&str> = whole.scenarios().map(|(name, _)| name).collect();
    assert!(names.contains(&"first") && names.contains(&"deep/second"), "{names:?}");
    assert_eq!(names.len(), catalogue().scenarios().count() + 2);

    let missing = folder.join("missing");
    let said = say(&catalogue().folder(&missing), "list");
    assert!(said.err.starts_with(&format!("squall: {}: ", missing.display())), "{}", said.err);
    assert_eq!((said.err.lines().count(), said.exit), (1, 2));
}
