//! Converts a rendered frame to an SVG image.

use ratatui::buffer::{Buffer, Cell};
use ratatui::style::{Color, Modifier};
use squall_check::markup::escape_markup;
use std::fmt::Write;

const CELL_WIDTH: f32 = 8.4;
const CELL_HEIGHT: f32 = 17.0;
const FOREGROUND: &str = "#d8dee9";
const BACKGROUND: &str = "#15191f";

/// Converts a rendered frame to an SVG image in the colours of a dark terminal.
#[must_use]
pub fn frame_to_svg(buffer: &Buffer) -> String {
    let (columns, rows) = (buffer.area.width, buffer.area.height);
    let (width, height) =
        (f32::from(columns) * CELL_WIDTH + 16.0, f32::from(rows) * CELL_HEIGHT + 12.0);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\">\n\
         <style>text {{ font: 14px ui-monospace, monospace; white-space: pre }}</style>\n\
         <rect width=\"100%\" height=\"100%\" fill=\"{BACKGROUND}\"/>\n"
    );
    for (y, row) in buffer.content.chunks(usize::from(columns).max(1)).enumerate() {
        let mut x = 0;
        for run in row.chunk_by(|one, other| one.style() == other.style()) {
            write_cells(&mut svg, run, x, y);
            x += run.len();
        }
    }
    svg + "</svg>\n"
}

/// Writes a sequence of adjacent cells that share one style.
fn write_cells(svg: &mut String, run: &[Cell], column: usize, row: usize) {
    let text: String = run.iter().map(Cell::symbol).collect();
    let style = run.first().map(Cell::style).unwrap_or_default();
    let is = |modifier| style.add_modifier.contains(modifier);
    if text.trim().is_empty() && !is(Modifier::REVERSED) {
        return;
    }
    let color = style.fg.and_then(color_to_hex).unwrap_or_else(|| FOREGROUND.to_string());
    let (x, y) = (8.0 + column as f32 * CELL_WIDTH, 6.0 + row as f32 * CELL_HEIGHT);
    let width = run.len() as f32 * CELL_WIDTH;
    let mut text_color = color.clone();
    if is(Modifier::REVERSED) {
        let _ = write!(
            svg,
            "<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{CELL_HEIGHT}\" \
             fill=\"{color}\"/>"
        );
        text_color = BACKGROUND.to_string();
    }
    let weight = if is(Modifier::BOLD) { " font-weight=\"700\"" } else { "" };
    let faint = if is(Modifier::DIM) { " opacity=\"0.6\"" } else { "" };
    let _ = writeln!(
        svg,
        "<text x=\"{x}\" y=\"{}\" textLength=\"{width}\" \
         fill=\"{text_color}\"{weight}{faint}>{}</text>",
        y + 13.0,
        escape_markup(&text)
    );
}

fn color_to_hex(color: Color) -> Option<String> {
    let (red, green, blue) = match color {
        Color::Rgb(red, green, blue) => (red, green, blue),
        Color::Indexed(166) | Color::Red => (213, 94, 0),
        Color::Indexed(136) | Color::Magenta => (176, 132, 0),
        Color::Indexed(32) | Color::Blue => (0, 135, 215),
        Color::Indexed(29) | Color::Green => (0, 150, 105),
        Color::Indexed(169) => (204, 102, 170),
        _ => return None,
    };
    Some(format!("#{red:02x}{green:02x}{blue:02x}"))
}

#[cfg(test)]
mod tests {
    use super::super::canvas::TextStyle;
    use super::super::theme::{ColorDepth, Theme};
    use super::*;

    #[test]
    fn palette_colors_export_as_their_true_colors() {
        use TextStyle::{Added, Changed, Fault, Leader, Violation};
        for style in [Violation, Fault, Leader, Added, Changed] {
            let hex = |depth| Theme { depth, ascii: false }.style(style).fg.and_then(color_to_hex);
            assert_eq!(hex(ColorDepth::Palette), hex(ColorDepth::True), "{style:?}");
            assert!(hex(ColorDepth::Sixteen).is_some(), "{style:?}");
        }
    }
}
