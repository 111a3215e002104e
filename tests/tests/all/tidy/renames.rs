//! Checks that the table of renamed items lists every alias in the `compat` modules.

use super::check_files;
use squall_tests::workspace::read;

#[test]
fn rename_table_lists_every_old_name() {
    let page = read("sim/squall/docs/renamed-items.md");
    check_files("/compat.rs", |path, text| {
        let code =
            text.lines().filter(|line| !line.starts_with("//")).collect::<Vec<_>>().join(" ");
        let tokens: Vec<&str> = code.split(|ch: char| !ch.is_alphanumeric() && ch != '_').collect();
        tokens
            .windows(2)
            .filter(|pair| matches!(pair[0], "as" | "fn" | "const"))
            .map(|pair| pair[1])
            .filter(|name| !name.is_empty() && *name != "fn")
            .filter(|name| !page.contains(&format!("`{name}` →")))
            .map(|name| format!("{path}: `{name}` is not in sim/squall/docs/renamed-items.md"))
            .collect()
    });
}
