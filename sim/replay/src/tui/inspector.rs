//! The inspector (key `i`): runs a user's command at the selected event, and shows the result.

use crate::tui::frame::{Theme, render_text_page};
use crate::tui::keys::Key;
use ratatui::buffer::Buffer;
use squall_check::markup::is_unsafe_char;

const PAGE_ROWS: usize = 15;
const COLUMNS_PER_SCROLL: usize = 20;

pub(crate) enum Inspector {
    /// The user is typing the command.
    Prompt(String),
    /// The command was submitted but has not run yet. An empty command requests a dump.
    Requested(String),
    Result(Page),
    /// The whole text of a log line.
    Line(String),
}

pub(crate) struct Page {
    lines: Vec<String>,
    top: usize,
    left: usize,
}

impl Inspector {
    pub(crate) fn for_result(lines: &[String]) -> Inspector {
        let printable = |it: char| if is_unsafe_char(it) { ' ' } else { it };
        let clean = |line: &String| line.replace('\t', "    ").chars().map(printable).collect();
        Inspector::Result(Page { lines: lines.iter().map(clean).collect(), top: 0, left: 0 })
    }

    /// Applies a key. Returns `None` if the key closes the inspector.
    pub(crate) fn handle_key(mut self, key: Key) -> Option<Inspector> {
        match (&mut self, key) {
            (_, Key::Escape)
            | (Inspector::Line(_), _)
            | (Inspector::Result(_), Key::Char('q' | 'i')) => return None,
            (Inspector::Prompt(text), Key::Enter) => {
                return Some(Inspector::Requested(text.trim().to_string()));
            }
            (Inspector::Prompt(text), Key::Backspace) => drop(text.pop()?),
            (Inspector::Prompt(text), Key::Char(ch)) => text.push(ch),
            (Inspector::Result(page), _) => page.scroll(key),
            _ => {}
        }
        Some(self)
    }
}

impl Page {
    fn scroll(&mut self, key: Key) {
        let last = self.lines.len().saturating_sub(PAGE_ROWS);
        match key {
            Key::Char('j') | Key::Down => self.top += 1,
            Key::Char('k') | Key::Up => self.top = self.top.saturating_sub(1),
            Key::Char(' ') | Key::PageDown | Key::Ctrl('d') => self.top += PAGE_ROWS,
            Key::PageUp | Key::Ctrl('u') => self.top = self.top.saturating_sub(PAGE_ROWS),
            Key::Char('g') | Key::Home => self.top = 0,
            Key::Char('G') | Key::End => self.top = last,
            Key::Char('l') | Key::Right => self.left += COLUMNS_PER_SCROLL,
            Key::Char('h') | Key::Left => self.left = self.left.saturating_sub(COLUMNS_PER_SCROLL),
            _ => {}
        }
        self.top = self.top.min(self.lines.len().saturating_sub(1));
    }

    pub(crate) fn render(&self, size: (u16, u16), theme: Theme) -> Buffer {
        let visible = self.lines.iter().skip(self.top).take(size.1.into());
        let rows: Vec<String> = visible.map(|it| it.chars().skip(self.left).collect()).collect();
        render_text_page("Inspect  Esc closes, h j k l scroll", &rows, size, theme)
    }
}
