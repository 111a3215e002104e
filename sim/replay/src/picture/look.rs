//! Adapts colours and glyphs to the capabilities of the terminal.
//!
//! No information is conveyed by colour alone, so the screen is readable in monochrome. All colours
//! are readable on both dark and light backgrounds.

use ratatui::buffer::Buffer;
use ratatui::style::{Color, Modifier, Style};

use super::canvas::Tone;

/// The number of colours that the terminal supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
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
pub struct Look {
    /// The colour depth of the terminal.
    pub depth: Depth,
    /// Whether to draw only ASCII characters.
    pub ascii: bool,
}

/// The ASCII replacement for each Unicode glyph.
const ASCII: [(char, char); 39] = [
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

impl Look {
    /// Returns the terminal colour and attributes for a text style.
    pub(crate) fn style(self, tone: Tone) -> Style {
        let plain = Style::new();
        let (true_color, palette, sixteen) = match tone {
            Tone::Plain => return plain,
            Tone::Bold => return plain.add_modifier(Modifier::BOLD),
            Tone::Dim => return plain.add_modifier(Modifier::DIM),
            Tone::Here => return plain.add_modifier(Modifier::REVERSED),
            Tone::Bad | Tone::Minus => ((213, 94, 0), 166, Color::Red),
            Tone::Fault => ((176, 132, 0), 136, Color::Magenta),
            Tone::Lead => ((0, 135, 215), 32, Color::Blue),
            Tone::Plus => ((0, 150, 105), 29, Color::Green),
            Tone::Changed => ((204, 102, 170), 169, Color::Magenta),
        };
        let bold = matches!(tone, Tone::Bad | Tone::Lead);
        let plain = if bold { plain.add_modifier(Modifier::BOLD) } else { plain };
        match self.depth {
            Depth::None => plain,
            Depth::Sixteen => plain.fg(sixteen),
            Depth::Palette => plain.fg(Color::Indexed(palette)),
            Depth::True => plain.fg(Color::Rgb(true_color.0, true_color.1, true_color.2)),
        }
    }

    /// Replaces all non-ASCII glyphs in `buffer` if the theme is ASCII-only.
    pub(crate) fn finish(self, buffer: &mut Buffer) {
        if !self.ascii {
            return;
        }
        for cell in &mut buffer.content {
            let Some(glyph) = cell.symbol().chars().next().filter(|glyph| !glyph.is_ascii()) else {
                continue;
            };
            let other = ASCII.iter().find(|(known, _)| *known == glyph);
            cell.set_char(other.map_or('?', |(_, ascii)| *ascii));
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
    fn every_color_can_be_read_on_black_and_on_white() {
        let look = Look { depth: Depth::True, ascii: false };
        let tones = [Tone::Bad, Tone::Fault, Tone::Lead, Tone::Plus, Tone::Minus, Tone::Changed];
        for tone in tones {
            let Some(Color::Rgb(red, green, blue)) = look.style(tone).fg else {
                panic!("{tone:?} has no colour")
            };
            let bright = luminance([red, green, blue]) + 0.05;
            assert!(1.05 / bright >= 3.0 && bright / 0.05 >= 3.0, "{tone:?}: {bright}");
        }
    }
}
