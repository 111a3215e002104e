//! Finds the ends of the commands and replies in a Redis connection (RESP2 and RESP3).

use super::transcript::push_text;
use super::{Event, Status};
use crate::preview;

/// How many bytes of a line or a string are kept.
const MAX_KEPT: usize = 200;
const MAX_WORDS: usize = 8;
/// The Redis error codes that indicate a problem with the server rather than with the command.
const SERVER_ERRORS: [&str; 9] = [
    "BUSY",
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
];

/// Decodes one direction of a connection.
#[derive(Default)]
pub(super) struct Resp {
    is_client: bool,
    /// The start of the current line or string.
    text: Vec<u8>,
    /// The number of bytes left in a bulk string, including its line ending.
    remaining_bytes: usize,
    /// The number of elements left in the current value, summed over all levels of nesting.
    remaining_elements: usize,
    /// The first line of the current value, and its first few bulk strings.
    words: Vec<String>,
}

impl Resp {
    pub(super) fn for_commands() -> Resp {
        Resp { is_client: true, ..Resp::default() }
    }

    /// Decodes the next bytes. Returns `None` if they are not RESP.
    pub(super) fn feed(&mut self, mut input: &[u8], events: &mut Vec<Event>) -> Option<()> {
        while !input.is_empty() {
            let is_string = self.remaining_bytes > 0;
            let length = if is_string {
                self.remaining_bytes
            } else {
                input.iter().position(|byte| *byte == b'\n').unwrap_or(input.len()) + 1
            };
            let piece = input.split_off(..length.min(input.len()))?;
            self.text.extend(piece.iter().take(MAX_KEPT - self.text.len()));
            self.remaining_bytes = self.remaining_bytes.saturating_sub(piece.len());
            if piece.len() < length {
                break;
            }
            let text = String::from_utf8_lossy(self.text.trim_ascii_end()).into_owned();
            self.text.clear();
            if !is_string {
                self.begin_element(&text)?;
            }
            if self.words.is_empty() || is_string && self.words.len() < MAX_WORDS {
                self.words.push(text);
            } else if is_string && self.words.len() == MAX_WORDS {
                self.words.push("…".to_string());
            }
            if self.remaining_bytes == 0 && self.remaining_elements == 0 {
                self.end_value(events);
            }
        }
        Some(())
    }

    fn begin_element(&mut self, line: &str) -> Option<()> {
        let (kind, rest) = line.split_at_checked(1)?;
        let count = || rest.parse::<u32>().ok().map(|count| count as usize);
        self.remaining_elements = self.remaining_elements.saturating_sub(1);
        match kind {
            "+" | "-" | ":" | "_" | "#" | "," | "(" => {}
            "$" | "*" if rest == "-1" => {}
            "$" | "=" | "!" => self.remaining_bytes = count()? + 2,
            "*" | "~" | ">" => self.remaining_elements += count()?,
            "%" => self.remaining_elements += 2 * count()?,
            "|" => self.remaining_elements += 2 * count()? + 1,
            _ => return None,
        }
        Some(())
    }

    fn end_value(&mut self, events: &mut Vec<Event>) {
        let words = std::mem::take(&mut self.words);
        push_text(events, || match words.as_slice() {
            [first, ..] if first.starts_with('>') => String::new(),
            [only] if only == "$-1" => "nil".to_string(),
            [only] => preview::shorten(only),
            _ => preview::shorten(&words[1..].join(" ")),
        });
        if self.is_client {
            let word =
                |index| words.get(index).map_or(String::new(), |it: &String| it.to_uppercase());
            events.push(Event::begin(0, word(1)));
            // After these commands, replies no longer correspond to commands.
            if word(1).ends_with("SUBSCRIBE")
                || matches!(
                    (&*word(1), &*word(2)),
                    ("MONITOR" | "SYNC" | "PSYNC", _) | ("CLIENT", "REPLY")
                )
            {
                events.push(Event::Upgrade);
            }
        } else if let Some(error) = words[0].strip_prefix('-') {
            let blames_server = SERVER_ERRORS.contains(&error.split(' ').next().unwrap_or(error));
            let status = if blames_server { Status::Failed } else { Status::Rejected };
            events.extend([Event::Status(0, status(preview::shorten(error))), Event::End(0)]);
        } else if !words[0].starts_with('>') {
            events.push(Event::End(0));
        }
    }
}
