//! The protocol of Redis (RESP2 and RESP3).

use super::{
    Call, Decoder, Delivery, Description, Detail, Event, Labelling, Output, ParseError, Payload,
    Protocol, Side, Status, Undecodable,
};
use crate::base::text::shorten;
use serde_json::Value;
use std::collections::VecDeque;

pub(super) const PROTOCOL: Protocol =
    Protocol { detect, labelling: Labelling::Segment(describe_segment), revision: 0 };

/// How many bytes of a line are kept. Without [`Detail::Contents`], this also limits a string.
const MAX_KEPT: usize = 200;
/// How many strings of a value are shown.
const MAX_SHOWN: usize = 7;
/// The deepest nesting of arrays in a reply to a client of squall.
const MAX_DEPTH: u32 = 32;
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

/// The line with which an element begins.
enum Header<'a> {
    Text(&'a str),
    Error(&'a str),
    Integer(&'a str),
    /// A string of this many bytes follows. -1 is nil.
    Bulk(i64),
    /// This many elements follow. -1 is nil.
    Array(i64),
    /// A null, boolean, double or big number of RESP3.
    OtherScalar,
    /// A verbatim string or a bulk error of RESP3, with its length.
    OtherBulk(i64),
    /// A set, push, map or attribute of RESP3, with the number of elements that follow.
    OtherAggregate(i64),
}

impl Header<'_> {
    fn parse(line: &str) -> Option<Header<'_>> {
        let (kind, rest) = line.split_at_checked(1)?;
        let count = || rest.parse::<i64>().ok();
        Some(match kind {
            "+" => Header::Text(rest),
            "-" => Header::Error(rest),
            ":" => Header::Integer(rest),
            "$" => Header::Bulk(count()?),
            "*" => Header::Array(count()?),
            "_" | "#" | "," | "(" => Header::OtherScalar,
            "=" | "!" => Header::OtherBulk(count()?),
            "~" | ">" => Header::OtherAggregate(count()?),
            "%" => Header::OtherAggregate(count()?.checked_mul(2)?),
            "|" => Header::OtherAggregate(count()?.checked_mul(2)? + 1),
            _ => return None,
        })
    }
}

fn detect(side: Side, first: &[u8]) -> Option<Box<dyn Decoder>> {
    if side == Side::Client && first.starts_with(b"*") {
        Some(Box::new(Resp::default()))
    } else {
        None
    }
}

#[derive(Default)]
struct Resp {
    /// The value that each [`Side`] is sending.
    readers: [ValueReader; 2],
    /// For each command without a reply, how it takes messages from a queue, if it does.
    polls: VecDeque<Option<Poll>>,
}

/// A command whose reply can deliver a message of a list or a stream.
struct Poll {
    /// The key, unless the reply begins with it.
    key: Option<String>,
    /// How many strings of the reply precede the first message.
    skipped: usize,
    awaits_ack: bool,
}

impl Poll {
    fn of_command(words: &[Payload]) -> Option<Poll> {
        let is_word = |word: &Payload, text: &str| word.bytes.eq_ignore_ascii_case(text.as_bytes());
        let key = || words.get(1).map(|key| to_text(&key.bytes));
        let (key, skipped, awaits_ack) = match &*to_text(&words.first()?.bytes).to_uppercase() {
            "LPOP" | "RPOP" | "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" => (key(), 0, false),
            "BLPOP" | "BRPOP" | "LMPOP" | "BLMPOP" | "XREAD" => (None, 1, false),
            "XREADGROUP" => (None, 1, !words.iter().any(|word| is_word(word, "NOACK"))),
            "XCLAIM" => (key(), 0, true),
            // The reply begins with a cursor.
            "XAUTOCLAIM" => (key(), 1, true),
            _ => return None,
        };
        Some(Poll { key, skipped, awaits_ack })
    }

    fn to_delivery(&self, reply: &[Payload]) -> Option<Delivery> {
        let message = reply.get(self.skipped..).filter(|strings| !strings.is_empty())?;
        let words = Vec::from_iter(message.iter().map(|string| &string.bytes[..]));
        Some(Delivery {
            topic: self.key.clone().unwrap_or_else(|| to_text(&reply[0].bytes)),
            awaits_ack: self.awaits_ack,
            body: Payload::new(&words.join(&b' ')),
        })
    }
}

impl Decoder for Resp {
    fn feed(&mut self, side: Side, mut bytes: &[u8], out: &mut Output) -> Result<(), Undecodable> {
        let reader = &mut self.readers[side as usize];
        let keeps_strings = side == Side::Client && out.detail == Detail::Contents;
        while !bytes.is_empty() {
            let input = bytes;
            let is_complete = reader.read(&mut bytes, keeps_strings)?;
            if side == Side::Server && !reader.is_push() {
                out.body(0, &input[..input.len() - bytes.len()]);
            }
            if is_complete {
                let value = std::mem::take(reader);
                out.describe(|| Description::Content(value.describe()));
                if keeps_strings {
                    self.polls.push_back(Poll::of_command(&value.strings));
                } else if !value.is_push()
                    && let Some(Some(poll)) = self.polls.pop_front()
                    && let Some(delivery) = poll.to_delivery(&value.strings)
                {
                    out.push(Event::Delivery(delivery.into()));
                }
                match side {
                    Side::Client => value.emit_command(out),
                    Side::Server => value.emit_reply(out),
                }
            }
        }
        Ok(())
    }
}

/// Reads one command or reply, with its nested elements.
#[derive(Default)]
struct ValueReader {
    /// The value's first line, once that is complete.
    first_line: Option<String>,
    /// The start of the current line.
    line: Vec<u8>,
    /// The value's bulk strings. The last one is incomplete while `remaining_bytes` is not 0.
    strings: Vec<Payload>,
    /// The number of bytes left in a bulk string, including its line ending.
    remaining_bytes: usize,
    /// The number of elements left, summed over all levels of nesting.
    remaining_elements: usize,
}

impl ValueReader {
    /// Consumes `input` up to the end of a line or a string. Returns true if that ends the value.
    /// Unless `keeps_strings` is set, keeps only what a description needs.
    fn read(&mut self, input: &mut &[u8], keeps_strings: bool) -> Result<bool, Undecodable> {
        if self.remaining_bytes > 0 {
            self.read_string(input, keeps_strings);
        } else {
            let end = input.iter().position(|byte| *byte == b'\n');
            let (piece, rest) = input.split_at(end.map_or(input.len(), |end| end + 1));
            *input = rest;
            self.line.extend(piece.iter().take(MAX_KEPT - self.line.len()));
            if end.is_none() {
                return Ok(false);
            }
            self.begin_element(keeps_strings).ok_or(Undecodable)?;
        }
        Ok(self.remaining_bytes == 0 && self.remaining_elements == 0)
    }

    fn read_string(&mut self, input: &mut &[u8], keeps_strings: bool) {
        let (piece, rest) = input.split_at(self.remaining_bytes.min(input.len()));
        let mut length = piece.len().min(self.remaining_bytes.saturating_sub(2));
        *input = rest;
        self.remaining_bytes -= piece.len();
        let string = self.strings.last_mut().expect("the header has added a string");
        if !keeps_strings {
            length = length.min(MAX_KEPT.saturating_sub(string.bytes.len()));
        }
        string.append(&piece[..length]);
    }

    fn begin_element(&mut self, keeps_strings: bool) -> Option<()> {
        let line = to_text(&self.line);
        let to_size = |count: i64| u32::try_from(count).ok().map(|count| count as usize);
        self.line.clear();
        self.remaining_elements = self.remaining_elements.saturating_sub(1);
        match Header::parse(&line)? {
            Header::Text(_) | Header::Error(_) | Header::Integer(_) | Header::OtherScalar => {}
            Header::Bulk(-1) | Header::Array(-1) => {}
            Header::Bulk(length) | Header::OtherBulk(length) => {
                self.remaining_bytes = to_size(length)? + 2;
                // The last string stands for all that are not kept.
                let max_kept = if keeps_strings { 1 + Call::MAX_ARGUMENTS } else { MAX_SHOWN };
                if self.strings.len() <= max_kept {
                    self.strings.push(Payload::default());
                }
            }
            Header::Array(count) | Header::OtherAggregate(count) => {
                self.remaining_elements = self.remaining_elements.checked_add(to_size(count)?)?;
            }
        }
        self.first_line.get_or_insert(line);
        Some(())
    }

    /// Returns true for a message of RESP3 that is no reply to a command.
    fn is_push(&self) -> bool {
        self.first_line.as_ref().map_or(&self.line[..], String::as_bytes).starts_with(b">")
    }

    fn describe(&self) -> String {
        if self.is_push() {
            return String::new();
        }
        if self.strings.is_empty() {
            let line = self.first_line.as_deref().unwrap_or_default();
            return if line == "$-1" { "nil".to_string() } else { shorten(line) };
        }
        let shown = self.strings.iter().take(MAX_SHOWN);
        let mut words: Vec<String> = shown.map(|string| to_text(&string.bytes)).collect();
        if self.strings.len() > MAX_SHOWN {
            words.push("…".to_string());
        }
        shorten(&words.join(" "))
    }

    fn emit_command(self, out: &mut Output) {
        let word = |index: usize| {
            let string = self.strings.get(index);
            string.map_or(String::new(), |string| to_text(&string.bytes).to_uppercase())
        };
        let mut call = Call::new("redis", word(0), String::new());
        // After these commands, replies no longer correspond to commands.
        let is_upgrade = call.verb.ends_with("SUBSCRIBE")
            || matches!(&*call.verb, "MONITOR" | "SYNC" | "PSYNC")
            || call.verb == "CLIENT" && word(1) == "REPLY";
        if out.detail == Detail::Contents {
            let arguments = self.strings.into_iter().skip(1).take(Call::MAX_ARGUMENTS);
            call.arguments = arguments.map(Some).collect();
        }
        out.call(0, call);
        if is_upgrade {
            out.push(Event::Upgrade);
        }
    }

    fn emit_reply(self, out: &mut Output) {
        if let Some(Header::Error(error)) = self.first_line.as_deref().and_then(Header::parse) {
            let code = error.split(' ').next().unwrap_or(error);
            let status =
                if SERVER_ERRORS.contains(&code) { Status::Failed } else { Status::Rejected };
            out.code(0, || code.to_string());
            out.push(Event::Status(0, status(shorten(error))));
        }
        if !self.is_push() {
            out.push(Event::End(0));
        }
    }
}

fn to_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned()
}

/// Returns the elements of a segment's commands or replies, without their length prefixes.
fn describe_segment(bytes: &[u8]) -> Option<String> {
    if !matches!(bytes.first()?, b'*' | b'$' | b'+' | b'-' | b':') || !bytes.ends_with(b"\r\n") {
        return None;
    }
    let text = std::str::from_utf8(&bytes[..bytes.len().min(1000)]).ok()?;
    let is_length =
        |line: &&str| matches!(Header::parse(line), Some(Header::Bulk(_) | Header::Array(_)));
    let words: Vec<&str> = text.split("\r\n").filter(|line| !is_length(line)).collect();
    let words = words.join(" ");
    Some(if words.trim().is_empty() { "nil".to_string() } else { words.trim().to_string() })
}

pub(crate) fn encode_command(words: &[String]) -> Vec<u8> {
    let mut text = format!("*{}\r\n", words.len());
    for word in words {
        text += &format!("${}\r\n{word}\r\n", word.len());
    }
    text.into_bytes()
}

/// Takes one reply in RESP2 from `input`, and returns it as JSON, or the text of an error reply.
pub(crate) fn parse_reply(input: &mut &[u8]) -> Result<Result<Value, String>, ParseError> {
    parse_element(input, 0)
}

fn parse_element(input: &mut &[u8], depth: u32) -> Result<Result<Value, String>, ParseError> {
    const MALFORMED: ParseError = ParseError::Malformed("a reply in RESP2");
    let bytes = *input;
    let end = bytes.windows(2).position(|pair| pair == b"\r\n").ok_or(ParseError::Incomplete)?;
    let line = String::from_utf8_lossy(&bytes[..end]);
    *input = &bytes[end + 2..];
    Ok(Ok(match Header::parse(&line).ok_or(MALFORMED)? {
        Header::Error(error) => return Ok(Err(error.to_string())),
        Header::Text(text) => text.into(),
        Header::Integer(digits) => digits.parse::<i64>().map_err(|_| MALFORMED)?.into(),
        Header::Bulk(-1) | Header::Array(-1) => Value::Null,
        Header::Bulk(length @ 0..) => {
            let text = input.split_off(..length as usize + 2).ok_or(ParseError::Incomplete)?;
            String::from_utf8_lossy(&text[..length as usize]).into()
        }
        Header::Array(count @ 0..) if depth < MAX_DEPTH => {
            let mut items = Vec::new();
            for _ in 0..count {
                items.push(parse_element(input, depth + 1)?.unwrap_or_else(Value::from));
            }
            items.into()
        }
        _ => return Err(MALFORMED),
    }))
}

#[cfg(test)]
mod tests {
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::transcribe;

    #[test]
    fn only_a_poll_that_gets_a_message_is_a_delivery() {
        let encode =
            |line: &str| super::encode_command(&Vec::from_iter(line.split(' ').map(String::from)));
        let read_group = "XREADGROUP GROUP g c STREAMS jobs >";
        let commands =
            ["GET a", "BRPOP b 1", "LPOP c", read_group, read_group].map(encode).concat();
        let replies = "$1\r\nx\r\n*-1\r\n$1\r\ny\r\n*1\r\n*2\r\n$4\r\njobs\r\n*0\r\n\
                       *1\r\n*2\r\n$4\r\njobs\r\n\
                       *1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nk\r\n$1\r\nv\r\n";
        let mut lines = transcribe(&[], &[(Client, &commands), (Server, replies.as_bytes())]);
        lines.retain(|line| line.starts_with("DELIVER"));
        assert_eq!(lines, ["DELIVER c y", "DELIVER jobs 1-0 k v, awaits an ack"]);
    }

    #[test]
    fn commands_and_replies_are_decoded_around_pushes() {
        let commands = b"*3\r\n$3\r\nset\r\n$0\r\n\r\n$3\r\na\r\n\r\n*1\r\n$4\r\nEXEC\r\n";
        let replies = b"*1\r\n$2\r\nok\r\n>1\r\n+push\r\n-OOM no\r\n";
        let expected = [
            r"redis SET '' 'a\r\n'",
            "redis EXEC",
            r"Body *1\r\n$2\r\nok\r\n",
            "End(0)",
            r"Body -OOM no\r\n",
            r#"Code(0, "OOM")"#,
            r#"Status(0, Failed("OOM no"))"#,
            "End(0)",
        ];
        assert_eq!(transcribe(&[], &[(Client, commands), (Server, replies)]), expected);
    }
}
