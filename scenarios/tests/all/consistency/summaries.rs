//! Checks the text that other checks have already produced: no table has an empty column, no
//! report has a path of this machine, and `shrink` claims only what it did.

use super::shell::{Output, Shell};

/// Asserts that `shrink` says `SHRUNK` exactly if a number fell, and gives a reason otherwise.
pub(super) fn assert_shrink_is_honest(shrink: &Output) {
    if !shrink.stdout.contains("\nSHRUNK ") {
        assert!(shrink.stdout.contains("why it is no smaller:\n  * "), "{shrink}");
        return;
    }
    let lines = shrink.stdout.lines().skip_while(|line| !line.ends_with(" after")).skip(1);
    let rows: Vec<Vec<&str>> = lines.take_while(|line| !line.is_empty()).map(split_cells).collect();
    assert!(rows.iter().any(|row| row[1] != row[2]), "nothing is smaller: {shrink}");
    assert!(rows.iter().all(|row| row[1..] != ["0", "0"]), "a row of zeros: {shrink}");
}

/// Asserts that the table of phases, if `run` printed one, has no empty column.
pub(super) fn assert_phase_table_is_filled(run: &Output) {
    let mut lines = run.stdout.lines().skip_while(|line| !line.starts_with("  phases "));
    lines.next();
    let rows: Vec<Vec<&str>> =
        lines.take_while(|line| line.starts_with("    ")).map(split_cells).collect();
    assert_eq!(find_empty_column(&rows), None, "{run}");
}

/// Asserts that an HTML report has no empty column and no path of this machine.
pub(super) fn assert_report_is_clean(shell: &Shell, file: &str) {
    let page = shell.read(file);
    for table in page.split("<div class=\"wide\"><table").skip(1) {
        let table = table.split("</table>").next().unwrap_or_default();
        let rows: Vec<Vec<&str>> = table.split("<tr").skip(1).map(split_html_cells).collect();
        assert_eq!(find_empty_column(&rows), None, "{file}: {table}");
    }
    assert_has_no_host_path(shell, file);
}

pub(super) fn assert_has_no_host_path(shell: &Shell, file: &str) {
    let text = shell.read(file);
    for path in shell.host_paths() {
        assert!(!text.contains(&path), "{file} contains {path}");
    }
}

/// Splits a line of a text table, whose columns are at least two spaces apart.
fn split_cells(line: &str) -> Vec<&str> {
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

fn split_html_cells(row: &str) -> Vec<&str> {
    row.split("<td>").skip(1).filter_map(|cell| cell.split("</td>").next()).collect()
}

fn find_empty_column(rows: &[Vec<&str>]) -> Option<usize> {
    let count = rows.iter().map(Vec::len).max()?;
    let is_empty = |row: &Vec<&str>, column: usize| {
        row.get(column).is_none_or(|cell| ["", "-"].contains(&cell.trim()))
    };
    (0..count).find(|column| rows.iter().all(|row| is_empty(row, *column)))
}
