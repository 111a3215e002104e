//! Detects how this program was invoked, so that printed commands can be pasted into a shell.

use squall_explore::text::shell_quote;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Returns the command that starts this program: its name, its path, or a `cargo run` invocation.
pub(crate) fn program_invocation() -> String {
    let argv0 = std::env::args_os().next().map_or_else(|| PathBuf::from("squall"), PathBuf::from);
    let is_cargo_run = std::env::var_os("CARGO").is_some();
    let package =
        std::env::var_os("CARGO_MANIFEST_DIR").filter(|_| is_cargo_run).map(PathBuf::from);
    let cwd = std::env::current_dir().unwrap_or_default();
    let cargo_command = package.and_then(|package| cargo_run_command(&argv0, &package, &cwd));
    cargo_command.unwrap_or_else(|| shell_quote(&argv0.to_string_lossy()))
}

/// Returns the `cargo run` command that starts the binary `argv0` (such as `target/debug/NAME`)
/// from `cwd`. Returns `None` if the binary does not belong to `package`. `cargo run` is preferred
/// to the binary's path because it rebuilds changed code.
fn cargo_run_command(argv0: &Path, package: &Path, cwd: &Path) -> Option<String> {
    let name = argv0.file_stem()?.to_str()?;
    let profile = argv0.parent()?.file_name()?.to_str()?;
    let manifest: Table = std::fs::read_to_string(package.join("Cargo.toml")).ok()?.parse().ok()?;
    let text = |table: &Value, key: &str| Some(table.get(key)?.as_str()?.to_string());
    let package_name = text(manifest.get("package")?, "name")?;
    let listed = manifest.get("bin").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let bin_entry = listed.iter().find(|bin| text(bin, "name").as_deref() == Some(name));
    // Cargo also discovers binaries in `src/bin` and `src/main.rs` automatically.
    let bin_dir = package.join("src/bin");
    let is_main = |bin: &Value| text(bin, "path").as_deref() == Some("src/main.rs");
    let has_main = package.join("src/main.rs").is_file() && !listed.iter().any(is_main);
    if bin_entry.is_none() && !(has_main && name == package_name) && !bin_dir.join(name).exists() {
        return None;
    }
    let mut command = "cargo run".to_string();
    let nearest = cwd.ancestors().find(|dir| dir.join("Cargo.toml").is_file());
    if nearest != Some(package) {
        let path = package.strip_prefix(cwd).unwrap_or(package).join("Cargo.toml");
        command += &format!(" --manifest-path {}", shell_quote(&path.to_string_lossy()));
    }
    if listed.len() + usize::from(has_main) > 1 || bin_dir.exists() {
        command += &format!(" --bin {name}");
    }
    command += &match profile {
        "debug" => String::new(),
        "release" => " --release".to_string(),
        other => format!(" --profile {other}"),
    };
    let features = bin_entry.and_then(|bin_entry| bin_entry.get("required-features")?.as_array());
    let features: Vec<&str> = features.into_iter().flatten().filter_map(Value::as_str).collect();
    if !features.is_empty() {
        command += &format!(" --features {}", features.join(","));
    }
    Some(command + " --")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn cargo_run_command_is_derived_from_manifest() {
        let root = std::env::temp_dir().join(format!("squall-program-{}", std::process::id()));
        let package = root.join("mine");
        fs::create_dir_all(package.join("src")).expect("failed to create temp directory");
        let write = |path: &str, text: &str| {
            fs::write(package.join(path), text).expect("failed to write file");
        };
        let new = include_str!("../../template/Cargo.toml.txt").replace("@name@", "mine");
        write("Cargo.toml", &new.replace("@squall@", ""));
        write("src/main.rs", "");
        let check = |argv0: &str, cwd: &Path, want: Option<&str>| {
            assert_eq!(
                cargo_run_command(Path::new(argv0), &package, cwd).as_deref(),
                want,
                "{argv0}"
            );
        };
        check("target/debug/mine", &package, Some("cargo run --features cli --"));
        let inside = package.join("src");
        check("../target/release/mine", &inside, Some("cargo run --release --features cli --"));
        let outside = "cargo run --manifest-path mine/Cargo.toml --features cli --";
        check("mine/target/debug/mine", &root, Some(outside));
        check("squall", &package, None);
        check("target/debug/examples/other", &package, None);

        write("Cargo.toml", "[package]\nname = \"mine\"\n[[bin]]\nname = \"storms\"\n");
        check("target/slim/mine", &package, Some("cargo run --bin mine --profile slim --"));
        check("target/debug/storms", &package, Some("cargo run --bin storms --"));
        fs::remove_dir_all(&root).expect("failed to remove temp directory");
    }
}
