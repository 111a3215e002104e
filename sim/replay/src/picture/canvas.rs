//! Primitives for drawing styled text, horizontal rules and panel rows into a cell buffer.

use super::look::Look;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use squall_explore::text::cut;

/// The semantic role of a piece of text, which the theme maps to a colour and font style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    Bold,
    Dim,
    Here,
    Bad,
    Fault,
    Lead,
    Plus,
    Minus,
    Changed,
}

/// A string and its text style.
pub(crate) type Span = (String, Tone);

/// One line of a panel, as a list of styled strings.
pub(crate) type Row = Vec<Span>;

pub(crate) fn span(text: impl Into<String>) -> Span {
    (text.into(), Tone::Plain)
}

/// A cell buffer together with the theme used to draw into it.
pub(crate) struct Canvas<'a> {
    pub(crate) buffer: &'a mut Buffer,
    pub(crate) look: Look,
}

impl Canvas<'_> {
    pub(crate) fn width(&self) -> u16 {
        self.buffer.area.width
    }

    pub(crate) fn height(&self) -> u16 {
        self.buffer.area.height
    }

    /// Draws `text` at the given position, clipped to the canvas.
    pub(crate) fn put(&mut self, x: u16, y: u16, text: &str, tone: Tone) {
        let Some(room) = self.width().checked_sub(x).filter(|_| y < self.height()) else { return };
        let style = self.look.style(tone);
        self.buffer.set_stringn(x, y, text, usize::from(room), style);
    }

    pub(crate) fn glyph(&mut self, x: u16, y: u16, glyph: char, tone: Tone) {
        let style = self.look.style(tone);
        if let Some(cell) = self.buffer.cell_mut((x, y)) {
            cell.set_char(glyph).set_style(style);
        }
    }

    /// Draws a horizontal rule with an optional heading.
    pub(crate) fn rule(&mut self, y: u16, x: u16, width: u16, heading: &str) {
        self.put(x, y, &"─".repeat(usize::from(width)), Tone::Dim);
        if !heading.is_empty() {
            let text = cut(heading, usize::from(width.saturating_sub(4)));
            self.put(x + 2, y, &format!("{text} "), Tone::Plain);
            self.put(x + 1, y, " ", Tone::Plain);
        }
    }

    /// Draws the rows of a panel, clipped to `area`.
    pub(crate) fn rows(&mut self, room: Rect, rows: &[Row]) {
        for (y, row) in (room.y..room.bottom()).zip(rows) {
            let mut x = room.x;
            for (text, tone) in row {
                let left = usize::from(room.right().saturating_sub(x));
                let text = cut(text, left);
                self.put(x, y, &text, *tone);
                x += text.chars().count() as u16;
            }
        }
    }
}
