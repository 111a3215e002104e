//! Renders HTML tables that have no empty columns.

/// A table row. The cells are HTML, so their text must already be escaped.
pub(super) struct Row {
    pub(super) class: Option<&'static str>,
    pub(super) cells: Vec<String>,
}

/// Renders a table without the columns that are empty in every row. `headings` may be empty.
pub(super) fn render_table(headings: &[&str], rows: &[Row]) -> String {
    let is_used = |column: usize| {
        rows.iter().any(|row| row.cells.get(column).is_some_and(|cell| !cell.is_empty()))
    };
    let count = rows.iter().map(|row| row.cells.len()).max().unwrap_or(0);
    let columns: Vec<usize> = (0..count).filter(|column| is_used(*column)).collect();
    let mut table = String::from("<div class=\"wide\"><table>\n");
    if !headings.is_empty() {
        let cells = columns.iter().map(|column| format!("<th>{}</th>", headings[*column]));
        table += &format!("<tr>{}</tr>\n", cells.collect::<String>());
    }
    for row in rows {
        let class = row.class.map(|class| format!(" class=\"{class}\"")).unwrap_or_default();
        let cells = columns.iter().map(|column| format!("<td>{}</td>", row.cells[*column]));
        table += &format!("<tr{class}>{}</tr>\n", cells.collect::<String>());
    }
    table + "</table></div>\n"
}
