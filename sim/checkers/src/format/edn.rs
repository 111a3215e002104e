//! A streaming parser for EDN and JSON. JSON is parsed as EDN with a colon after each key.
//!
//! All EDN syntax is accepted. Tags are ignored, so a tagged element parses as its inner value.

use super::detect::is_json;
use super::event::{EntryFields, Field};
use super::{Datum, FormatError};
use std::io::{BufRead, BufReader, Read};

/// The maximum nesting depth of collections.
const DEPTH_MAX: u32 = 64;

/// Parses history entries, given either as consecutive top-level maps or inside a list.
pub(super) struct EdnParser<R> {
    /// Always wrapped in a `BufReader`, so that peeking at a byte needs no dynamic call.
    source: BufReader<R>,
    is_json: bool,
    line: u64,
    /// The line on which the current entry starts.
    entry_line: u64,
    /// The most recently read token or string.
    token: Vec<u8>,
    /// The closing delimiter of the enclosing list of entries, if any.
    list_end: Option<u8>,
}

/// Parses the first form in `text`. Returns nil if there is none.
pub(super) fn parse_first_form(text: &str, line: u64) -> Result<Datum, FormatError> {
    let mut parser = EdnParser::new(text.as_bytes(), is_json(text));
    (parser.line, parser.entry_line) = (line, line);
    if parser.skip_whitespace()? { Ok(Datum::Nil) } else { parser.parse_value(0) }
}

impl<R: Read> EdnParser<R> {
    /// Creates a parser that starts at line 1 of `source`.
    pub(super) fn new(source: R, is_json: bool) -> Self {
        let source = BufReader::new(source);
        EdnParser { source, is_json, line: 1, entry_line: 1, token: Vec::new(), list_end: None }
    }

    /// Reads the next entry into `fields`. Returns its starting line, or `None` at the end of the
    /// input.
    pub(super) fn next_entry(
        &mut self,
        fields: &mut EntryFields,
    ) -> Result<Option<u64>, FormatError> {
        loop {
            if self.skip_whitespace()? {
                return match self.list_end {
                    None => Ok(None),
                    Some(end) => {
                        let end = char::from(end);
                        self.error(format!(
                            "unexpected end of file: the list has no closing `{end}`"
                        ))
                    }
                };
            }
            self.entry_line = self.line;
            match self.peek()? {
                byte if byte == self.list_end => {
                    self.bump();
                    self.list_end = None;
                }
                Some(b'{') => {
                    self.bump();
                    self.parse_fields(fields)?;
                    return Ok(Some(self.entry_line));
                }
                Some(open @ (b'[' | b'(')) if self.list_end.is_none() => {
                    self.bump();
                    self.list_end = Some(if open == b'[' { b']' } else { b')' });
                }
                Some(b'#') => {
                    self.bump();
                    self.skip_tag(0)?;
                }
                _ => self.skip_bom()?,
            }
        }
    }

    /// Skips a byte order mark between entries, which occurs when Windows files are concatenated.
    /// Any other value that is not an entry is an error.
    fn skip_bom(&mut self) -> Result<(), FormatError> {
        let found = self.parse_value(1)?;
        if found.text() == Some("\u{feff}") {
            return Ok(());
        }
        let example = match self.is_json {
            true => r#"{"process": 0, "type": "invoke", "f": "read", "value": null}"#,
            false => "{:process 0, :type :invoke, :f :read, :value nil}",
        };
        self.error(format!("expected an entry such as {example}, found {found}"))
    }

    fn error<T>(&self, problem: impl AsRef<str>) -> Result<T, FormatError> {
        Err(FormatError::at_line(self.line, problem))
    }

    fn unexpected_eof<T>(&self) -> Result<T, FormatError> {
        self.error(format!(
            "unexpected end of file in the entry that begins on line {}",
            self.entry_line
        ))
    }

    #[inline(always)]
    fn peek(&mut self) -> Result<Option<u8>, FormatError> {
        match self.source.buffer().first() {
            Some(byte) => Ok(Some(*byte)),
            None => self.refill(),
        }
    }

    #[cold]
    fn refill(&mut self) -> Result<Option<u8>, FormatError> {
        Ok(self.source.fill_buf().map_err(FormatError::Unreadable)?.first().copied())
    }

    /// Consumes the byte that was just peeked.
    fn bump(&mut self) {
        self.source.consume(1);
    }

    fn next_byte(&mut self) -> Result<Option<u8>, FormatError> {
        let byte = self.peek()?;
        self.source.consume(usize::from(byte.is_some()));
        self.line += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }

    /// Skips whitespace, commas and comments. Returns true at the end of the input.
    #[inline(always)]
    fn skip_whitespace(&mut self) -> Result<bool, FormatError> {
        let starts_form = |byte: &u8| {
            *byte > b' ' && !matches!(byte, b',' | b';') && !(*byte == b':' && self.is_json)
        };
        let gap = match self.source.buffer() {
            [byte, ..] if starts_form(byte) => 0,
            [b' ' | b',', byte, ..] if starts_form(byte) => 1,
            [b',', b' ', byte, ..] if starts_form(byte) => 2,
            _ => return self.skip_whitespace_slow(),
        };
        self.source.consume(gap);
        Ok(false)
    }

    fn skip_whitespace_slow(&mut self) -> Result<bool, FormatError> {
        while let Some(byte) = self.peek()? {
            match byte {
                b'\n' => {
                    self.line += 1;
                    self.bump();
                }
                b' ' | b'\t' | b'\r' | b',' => self.bump(),
                b':' if self.is_json => self.bump(),
                b';' => while !matches!(self.next_byte()?, Some(b'\n') | None) {},
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Parses the fields of an entry after its opening brace.
    fn parse_fields(&mut self, fields: &mut EntryFields) -> Result<(), FormatError> {
        loop {
            if self.skip_whitespace()? {
                return self.unexpected_eof();
            }
            match self.peek()?.unwrap_or_default() {
                b'}' => {
                    self.bump();
                    return Ok(());
                }
                b':' => {
                    self.bump();
                    self.read_token()?;
                }
                b'"' => {
                    self.bump();
                    self.read_string()?;
                }
                _ => {
                    if self.parse_form(1)?.is_none() {
                        continue;
                    }
                    self.token.clear();
                }
            }
            let field = Field::from_name(&self.token);
            self.skip_whitespace()?;
            if self.peek()? == Some(b'}') {
                return self.error("an entry has a field without a value");
            }
            let value = self.parse_value(1)?;
            if let Some(field) = field {
                fields.set(field, value);
            }
        }
    }

    /// Parses the next form, skipping forms discarded with `#_`.
    #[inline(always)]
    fn parse_value(&mut self, depth: u32) -> Result<Datum, FormatError> {
        loop {
            if let Some(form) = self.parse_form(depth)? {
                return Ok(form);
            }
        }
    }

    /// Parses one form. Returns `None` if the form is discarded with `#_`.
    fn parse_form(&mut self, depth: u32) -> Result<Option<Datum>, FormatError> {
        if depth > DEPTH_MAX {
            return self.error("lists are nested too deeply");
        }
        if self.skip_whitespace()? {
            return self.unexpected_eof();
        }
        let byte = self.peek()?.unwrap_or_default();
        if !matches!(byte, b'[' | b'(' | b'{' | b'"' | b'#' | b':' | b'\\' | b']' | b')' | b'}') {
            self.read_token()?;
            return Ok(Some(Datum::from_token(self.token_str()?)));
        }
        self.bump();
        Ok(Some(match byte {
            b'[' => Datum::List(self.parse_sequence(b']', depth)?),
            b'(' => Datum::List(self.parse_sequence(b')', depth)?),
            b'{' => self.parse_map(depth)?,
            b'"' => {
                self.read_string()?;
                Datum::from_text(self.token_str()?)
            }
            b':' => {
                self.read_token()?;
                Datum::from_text(self.token_str()?)
            }
            b'#' => return self.parse_dispatch(depth),
            b'\\' => {
                self.read_token()?;
                if self.token.is_empty() {
                    let byte = self.next_byte()?;
                    self.token.extend(byte);
                }
                Datum::Text(self.token_str()?.to_owned())
            }
            _ => return self.error(format!("unexpected `{}`", char::from(byte))),
        }))
    }

    /// Parses the syntax after a `#`: a set, a discarded form or a tagged value.
    fn parse_dispatch(&mut self, depth: u32) -> Result<Option<Datum>, FormatError> {
        match self.peek()? {
            Some(b'{') => {
                self.bump();
                let mut members = self.parse_sequence(b'}', depth)?;
                members.sort();
                Ok(Some(Datum::List(members)))
            }
            Some(b'#') => {
                self.read_token()?;
                Ok(Some(Datum::Text(self.token_str()?.to_owned())))
            }
            _ => {
                let is_discarded = self.skip_tag(depth)?;
                if is_discarded { Ok(None) } else { self.parse_form(depth + 1) }
            }
        }
    }

    /// Skips the tag after a `#`. For `#_`, also skips the discarded value and returns true.
    fn skip_tag(&mut self, depth: u32) -> Result<bool, FormatError> {
        if self.peek()? == Some(b'_') {
            self.bump();
            self.parse_value(depth + 1)?;
            return Ok(true);
        }
        self.read_token()?;
        Ok(false)
    }

    fn parse_sequence(&mut self, end: u8, depth: u32) -> Result<Vec<Datum>, FormatError> {
        let mut items = Vec::new();
        loop {
            self.skip_whitespace()?;
            if self.peek()? == Some(end) {
                self.bump();
                return Ok(items);
            }
            items.extend(self.parse_form(depth + 1)?);
        }
    }

    fn parse_map(&mut self, depth: u32) -> Result<Datum, FormatError> {
        let items = self.parse_sequence(b'}', depth)?;
        if items.len() % 2 != 0 {
            return self.error("a map has a key without a value");
        }
        let mut pairs = Vec::with_capacity(items.len() / 2);
        let mut items = items.into_iter();
        while let (Some(key), Some(value)) = (items.next(), items.next()) {
            pairs.push((key, value));
        }
        // Sort by key so that maps with the same pairs compare equal.
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(Datum::Map(pairs))
    }

    /// Returns the most recently read token or string.
    fn token_str(&self) -> Result<&str, FormatError> {
        std::str::from_utf8(&self.token)
            .or_else(|_| self.error("not UTF-8: save the file as UTF-8"))
    }

    /// Reads an unquoted token into `self.token`.
    fn read_token(&mut self) -> Result<(), FormatError> {
        self.token.clear();
        loop {
            let buffer = self.source.fill_buf().map_err(FormatError::Unreadable)?;
            let length =
                buffer.iter().position(|byte| is_token_delimiter(*byte)).unwrap_or(buffer.len());
            self.token.extend_from_slice(&buffer[..length]);
            let is_done = length < buffer.len() || buffer.is_empty();
            self.source.consume(length);
            if is_done {
                return Ok(());
            }
        }
    }

    /// Reads a string into `self.token`, starting after the opening quote.
    fn read_string(&mut self) -> Result<(), FormatError> {
        self.token.clear();
        loop {
            let buffer = self.source.fill_buf().map_err(FormatError::Unreadable)?;
            if buffer.is_empty() {
                return self.unexpected_eof();
            }
            let end = buffer.iter().position(|byte| matches!(byte, b'"' | b'\\'));
            let unescaped = &buffer[..end.unwrap_or(buffer.len())];
            self.line += unescaped.iter().filter(|byte| **byte == b'\n').count() as u64;
            self.token.extend_from_slice(unescaped);
            let (length, stop) = (unescaped.len(), end.map(|end| buffer[end]));
            self.source.consume(length + usize::from(stop.is_some()));
            match stop {
                Some(b'"') => return Ok(()),
                Some(_) => self.read_escape()?,
                None => {}
            }
        }
    }

    /// Reads the escape sequence after a backslash in a string.
    fn read_escape(&mut self) -> Result<(), FormatError> {
        let byte = match self.next_byte()?.unwrap_or(b'\\') {
            b'n' => b'\n',
            b't' => b'\t',
            b'r' => b'\r',
            b'b' => 8,
            b'f' => 12,
            b'u' => {
                let c = self.read_code_point()?;
                self.token.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                return Ok(());
            }
            other => other,
        };
        self.token.push(byte);
        Ok(())
    }

    /// Reads the character of a `\u` escape, including the second `\u` of a surrogate pair.
    fn read_code_point(&mut self) -> Result<char, FormatError> {
        let first = self.read_code_unit()?;
        let mut units = vec![first];
        if (0xd800..0xdc00).contains(&first) && self.peek()? == Some(b'\\') {
            self.bump();
            self.next_byte()?;
            units.push(self.read_code_unit()?);
        }
        match char::decode_utf16(units).next() {
            Some(Ok(c)) => Ok(c),
            _ => self.error(format!("`\\u{first:04x}` is an unpaired surrogate")),
        }
    }

    fn read_code_unit(&mut self) -> Result<u16, FormatError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.next_byte()?.and_then(|byte| char::from(byte).to_digit(16));
            let Some(digit) = digit else {
                return self.error("expected four hexadecimal digits after `\\u`");
            };
            unit = unit << 4 | digit as u16;
        }
        Ok(unit)
    }
}

fn is_token_delimiter(byte: u8) -> bool {
    const ENDS: [bool; 256] = {
        let (mut ends, mut rest) = ([false; 256], b" \t\n\x0c\r,;\"()[]{}".as_slice());
        while let [byte, others @ ..] = rest {
            (ends[*byte as usize], rest) = (true, others);
        }
        ends
    };
    ENDS[usize::from(byte)]
}
