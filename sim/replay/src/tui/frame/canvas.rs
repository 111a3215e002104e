//! Primitives for drawing styled text, horizontal rules and panel rows into a cell buffer.

use super::theme::Theme;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use squall_explore::text::truncate_end;

/// The semantic role of a piece of text, which the theme maps to a colour and font style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextStyle {
    Plain,
    Bold,
    Dim,
    Cursor,
    Violation,
    Fault,
    Leader,
    Added,
    Removed,
    Changed,
}

/// A string and its text style.
pub(crate) type Span = (String, TextStyle);

/// One line of a panel, as a list of styled strings.
pub(crate) type Row = Vec<Span>;

pub(crate) fn plain_span(text: impl Into<String>) -> Span {
    (text.into(), TextStyle::Plain)
}

/// A cell buffer together with the theme used to draw into it.
pub(crate) struct Canvas<'a> {
    pub(crate) buffer: &'a mut Buffer,
    pub(crate) theme: Theme,
}

impl Canvas<'_> {
    pub(crate) fn width(&self) -> u16 {
        self.buffer.area.width
    }

    pub(crate) fn height(&self) -> u16 {
        self.buffer.area.height
    }

    /// Draws `text` at the given position, clipped to the canvas.
    pub(crate) fn draw_text(&mut self, x: u16, y: u16, text: &str, tone: TextStyle) {
        let Some(available) = self.width().checked_sub(x).filter(|_| y < self.height()) else {
            return;
        };
        let style = self.theme.style(tone);
        self.buffer.set_stringn(x, y, text, usize::from(available), style);
    }

    pub(crate) fn draw_glyph(&mut self, x: u16, y: u16, glyph: char, tone: TextStyle) {
        let style = self.theme.style(tone);
        if let Some(cell) = self.buffer.cell_mut((x, y)) {
            cell.set_char(glyph).set_style(style);
        }
    }

    /// Draws a horizontal rule with an optional heading.
    pub(crate) fn draw_rule(&mut self, y: u16, x: u16, width: u16, heading: &str) {
        self.draw_text(x, y, &"─".repeat(usize::from(width)), TextStyle::Dim);
        if !heading.is_empty() {
            let text = truncate_end(heading, usize::from(width.saturating_sub(4)));
            self.draw_text(x + 2, y, &format!("{text} "), TextStyle::Plain);
            self.draw_text(x + 1, y, " ", TextStyle::Plain);
        }
    }

    /// Draws the rows of a panel, clipped to `area`.
    pub(crate) fn draw_rows(&mut self, area: Rect, rows: &[Row]) {
        for (y, row) in (area.y..area.bottom()).zip(rows) {
            let mut x = area.x;
            for (text, tone) in row {
                let left = usize::from(area.right().saturating_sub(x));
                let text = truncate_end(text, left);
                self.draw_text(x, y, &text, *tone);
                x += text.chars().count() as u16;
            }
        }
    }
}
