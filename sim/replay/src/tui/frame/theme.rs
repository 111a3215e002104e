//! Adapts colours and glyphs to the capabilities of the terminal.
//!
//! No information is conveyed by colour alone, so the screen is readable in monochrome. All colours
//! are readable on both dark and light backgrounds.

use ratatui::buffer::Buffer;
use ratatui::style::{Color, Modifier, Style};

use super::canvas::TextStyle;

/// The number of colours that the terminal supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColorDepth {
    /// No colours. Only bold, dim and reverse video are used.
    None,
    /// The 16 standard ANSI colours.
    Sixteen,
    /// The 256-colour palette.
    Palette,
    /// 24-bit true colour.
    True,
}

/// The colour and glyph settings used to render a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Theme {
    /// The colour depth of the terminal.
    pub depth: ColorDepth,
    /// Whether to draw only ASCII characters.
    pub ascii: bool,
}

/// The ASCII replacement for each Unicode glyph.
const ASCII_FALLBACKS: [(char, char); 39] = [
    ('●', '*'),
    ('○', 'o'),
    ('►', '>'),
    ('◄', '<'),
    ('╳', 'x'),
    ('◆', 't'),
    ('◇', '.'),
    ('✕', 'X'),
    ('↻', '^'),
    ('┃', '#'),
    ('│', '|'),
    ('╎', ':'),
    ('┆', ':'),
    ('─', '-'),
    ('┼', '+'),
    ('⋮', ':'),
    ('‼', '!'),
    ('✓', 'v'),
    ('╌', '-'),
    ('├', '|'),
    ('┤', '|'),
    ('┬', '+'),
    ('┴', '+'),
    ('▁', '.'),
    ('▂', ':'),
    ('▃', '-'),
    ('▄', '='),
    ('▅', '+'),
    ('▆', '*'),
    ('▇', '#'),
    ('█', '@'),
    ('▌', '='),
    ('▲', '^'),
    ('▼', 'v'),
    ('·', '.'),
    ('Δ', 'd'),
    ('…', '~'),
    ('→', '>'),
    ('←', '<'),
];

impl Theme {
    /// Returns the terminal colour and attributes for a text style.
    pub(crate) fn style(self, tone: TextStyle) -> Style {
        let plain = Style::new();
        let (true_color, palette, sixteen) = match tone {
            TextStyle::Plain => return plain,
            TextStyle::Bold => return plain.add_modifier(Modifier::BOLD),
            TextStyle::Dim => return plain.add_modifier(Modifier::DIM),
            TextStyle::Cursor => return plain.add_modifier(Modifier::REVERSED),
            TextStyle::Violation | TextStyle::Removed => ((213, 94, 0), 166, Color::Red),
            TextStyle::Fault => ((176, 132, 0), 136, Color::Magenta),
            TextStyle::Leader => ((0, 135, 215), 32, Color::Blue),
            TextStyle::Added => ((0, 150, 105), 29, Color::Green),
            TextStyle::Changed => ((204, 102, 170), 169, Color::Magenta),
        };
        let bold = matches!(tone, TextStyle::Violation | TextStyle::Leader);
        let plain = if bold { plain.add_modifier(Modifier::BOLD) } else { plain };
        match self.depth {
            ColorDepth::None => plain,
            ColorDepth::Sixteen => plain.fg(sixteen),
            ColorDepth::Palette => plain.fg(Color::Indexed(palette)),
            ColorDepth::True => plain.fg(Color::Rgb(true_color.0, true_color.1, true_color.2)),
        }
    }

    /// Replaces all non-ASCII glyphs in `buffer` if the theme is ASCII-only.
    pub(crate) fn apply_ascii_fallback(self, buffer: &mut Buffer) {
        if !self.ascii {
            return;
        }
        for cell in &mut buffer.content {
            let Some(glyph) = cell.symbol().chars().next().filter(|glyph| !glyph.is_ascii()) else {
                continue;
            };
            let fallback = ASCII_FALLBACKS.iter().find(|(unicode, _)| *unicode == glyph);
            cell.set_char(fallback.map_or('?', |(_, ascii)| *ascii));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the relative luminance of a colour, as defined by WCAG 2.
    fn luminance([red, green, blue]: [u8; 3]) -> f64 {
        let linear = |part: u8| match f64::from(part) / 255.0 {
            dark @ ..=0.039_28 => dark / 12.92,
            light => ((light + 0.055) / 1.055).powf(2.4),
        };
        0.2126 * linear(red) + 0.7152 * linear(green) + 0.0722 * linear(blue)
    }

    #[test]
    fn colors_have_enough_contrast_on_black_and_white() {
        let theme = Theme { depth: ColorDepth::True, ascii: false };
        let tones = [
            TextStyle::Violation,
            TextStyle::Fault,
            TextStyle::Leader,
            TextStyle::Added,
            TextStyle::Removed,
            TextStyle::Changed,
        ];
        for tone in tones {
            let Some(Color::Rgb(red, green, blue)) = theme.style(tone).fg else {
                panic!("{tone:?} has no colour")
            };
            let bright = luminance([red, green, blue]) + 0.05;
            assert!(1.05 / bright >= 3.0 && bright / 0.05 >= 3.0, "{tone:?}: {bright}");
        }
    }
}
