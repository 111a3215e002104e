//! A streaming parser for EDN and JSON. JSON is parsed as EDN with a colon after each key.
//!
//! All EDN syntax is accepted. Tags are ignored, so a tagged element parses as its inner value.

use super::detect::is_json;
use super::event::{Field, Fields};
use super::{Datum, FormatError};
use std::io::{BufRead, BufReader, Read};

/// The maximum nesting depth of collections.
const DEPTH_MAX: u32 = 64;

/// Parses history entries, given either as consecutive top-level maps or inside a list.
pub(super) struct Forms<R> {
    /// Always wrapped in a `BufReader`, so that peeking at a byte needs no dynamic call.
    source: BufReader<R>,
    is_json: bool,
    line: u64,
    /// The line on which the current entry starts.
    began: u64,
    /// The most recently read token or string.
    word: Vec<u8>,
    /// The closing delimiter of the enclosing list of entries, if any.
    list: Option<u8>,
}

/// Parses the first form in `text`. Returns nil if there is none.
pub(super) fn first_form(text: &str, line: u64) -> Result<Datum, FormatError> {
    let mut forms = Forms::new(text.as_bytes(), is_json(text));
    (forms.line, forms.began) = (line, line);
    if forms.skip()? { Ok(Datum::Nil) } else { forms.value(0) }
}

impl<R: Read> Forms<R> {
    /// Creates a parser that starts at line 1 of `source`.
    pub(super) fn new(source: R, is_json: bool) -> Self {
        let source = BufReader::new(source);
        Forms { source, is_json, line: 1, began: 1, word: Vec::new(), list: None }
    }

    /// Reads the next entry into `fields`. Returns its starting line, or `None` at the end of the
    /// input.
    pub(super) fn next(&mut self, fields: &mut Fields) -> Result<Option<u64>, FormatError> {
        loop {
            if self.skip()? {
                return match self.list {
                    None => Ok(None),
                    Some(end) => {
                        let end = char::from(end);
                        self.error(format!("unexpected end of file: the list has no closing `{end}`"))
                    }
                };
            }
            self.began = self.line;
            match self.peek()? {
                byte if byte == self.list => {
                    self.bump();
                    self.list = None;
                }
                Some(b'{') => {
                    self.bump();
                    self.fields(fields)?;
                    return Ok(Some(self.began));
                }
                Some(open @ (b'[' | b'(')) if self.list.is_none() => {
                    self.bump();
                    self.list = Some(if open == b'[' { b']' } else { b')' });
                }
                Some(b'#') => {
                    self.bump();
                    self.skip_tag(0)?;
                }
                _ => self.skip_mark()?,
            }
        }
    }

    /// Skips a byte order mark between entries, which occurs when Windows files are concatenated.
    /// Any other value that is not an entry is an error.
    fn skip_mark(&mut self) -> Result<(), FormatError> {
        let found = self.value(1)?;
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
        Err(FormatError::line(self.line, problem))
    }

    fn unfinished<T>(&self) -> Result<T, FormatError> {
        self.error(format!("unexpected end of file in the entry that begins on line {}", self.began))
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

    fn take(&mut self) -> Result<Option<u8>, FormatError> {
        let byte = self.peek()?;
        self.source.consume(usize::from(byte.is_some()));
        self.line += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }

    /// Skips whitespace, commas and comments. Returns true at the end of the input.
    #[inline(always)]
    fn skip(&mut self) -> Result<bool, FormatError> {
        let begins = |byte: &u8| {
            *byte > b' ' && !matches!(byte, b',' | b';') && !(*byte == b':' && self.is_json)
        };
        let gap = match self.source.buffer() {
            [byte, ..] if begins(byte) => 0,
            [b' ' | b',', byte, ..] if begins(byte) => 1,
            [b',', b' ', byte, ..] if begins(byte) => 2,
            _ => return self.skip_more(),
        };
        self.source.consume(gap);
        Ok(false)
    }

    fn skip_more(&mut self) -> Result<bool, FormatError> {
        while let Some(byte) = self.peek()? {
            match byte {
                b'\n' => {
                    self.line += 1;
                    self.bump();
                }
                b' ' | b'\t' | b'\r' | b',' => self.bump(),
                b':' if self.is_json => self.bump(),
                b';' => while !matches!(self.take()?, Some(b'\n') | None) {},
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Parses the fields of an entry after its opening brace.
    fn fields(&mut self, fields: &mut Fields) -> Result<(), FormatError> {
        loop {
            if self.skip()? {
                return self.unfinished();
            }
            match self.peek()?.unwrap_or_default() {
                b'}' => {
                    self.bump();
                    return Ok(());
                }
                b':' => {
                    self.bump();
                    self.read_word()?;
                }
                b'"' => {
                    self.bump();
                    self.read_text()?;
                }
                _ => {
                    if self.form(1)?.is_none() {
                        continue;
                    }
                    self.word.clear();
                }
            }
            let field = Field::named(&self.word);
            self.skip()?;
            if self.peek()? == Some(b'}') {
                return self.error("an entry has a field without a value");
            }
            let value = self.value(1)?;
            if let Some(field) = field {
                fields.set(field, value);
            }
        }
    }

    /// Parses the next form, skipping forms discarded with `#_`.
    #[inline(always)]
    fn value(&mut self, depth: u32) -> Result<Datum, FormatError> {
        loop {
            if let Some(form) = self.form(depth)? {
                return Ok(form);
            }
        }
    }

    /// Parses one form. Returns `None` if the form is discarded with `#_`.
    fn form(&mut self, depth: u32) -> Result<Option<Datum>, FormatError> {
        if depth > DEPTH_MAX {
            return self.error("lists are nested too deeply");
        }
        if self.skip()? {
            return self.unfinished();
        }
        let byte = self.peek()?.unwrap_or_default();
        if !matches!(byte, b'[' | b'(' | b'{' | b'"' | b'#' | b':' | b'\\' | b']' | b')' | b'}') {
            self.read_word()?;
            return Ok(Some(Datum::of_word(self.spelled()?)));
        }
        self.bump();
        Ok(Some(match byte {
            b'[' => Datum::List(self.sequence(b']', depth)?),
            b'(' => Datum::List(self.sequence(b')', depth)?),
            b'{' => self.map(depth)?,
            b'"' => {
                self.read_text()?;
                Datum::of_text(self.spelled()?)
            }
            b':' => {
                self.read_word()?;
                Datum::of_text(self.spelled()?)
            }
            b'#' => return self.tagged(depth),
            b'\\' => {
                self.read_word()?;
                if self.word.is_empty() {
                    let letter = self.take()?;
                    self.word.extend(letter);
                }
                Datum::Text(self.spelled()?.to_owned())
            }
            _ => return self.error(format!("unexpected `{}`", char::from(byte))),
        }))
    }

    /// Parses the syntax after a `#`: a set, a discarded form or a tagged value.
    fn tagged(&mut self, depth: u32) -> Result<Option<Datum>, FormatError> {
        match self.peek()? {
            Some(b'{') => {
                self.bump();
                let mut members = self.sequence(b'}', depth)?;
                members.sort();
                Ok(Some(Datum::List(members)))
            }
            Some(b'#') => {
                self.read_word()?;
                Ok(Some(Datum::Text(self.spelled()?.to_owned())))
            }
            _ => {
                let is_discarded = self.skip_tag(depth)?;
                if is_discarded { Ok(None) } else { self.form(depth + 1) }
            }
        }
    }

    /// Skips the tag after a `#`. For `#_`, also skips the discarded value and returns true.
    fn skip_tag(&mut self, depth: u32) -> Result<bool, FormatError> {
        if self.peek()? == Some(b'_') {
            self.bump();
            self.value(depth + 1)?;
            return Ok(true);
        }
        self.read_word()?;
        Ok(false)
    }

    fn sequence(&mut self, end: u8, depth: u32) -> Result<Vec<Datum>, FormatError> {
        let mut items = Vec::new();
        loop {
            self.skip()?;
            if self.peek()? == Some(end) {
                self.bump();
                return Ok(items);
            }
            items.extend(self.form(depth + 1)?);
        }
    }

    fn map(&mut self, depth: u32) -> Result<Datum, FormatError> {
        let items = self.sequence(b'}', depth)?;
        if items.len() % 2 != 0 {
            return self.error("a map has a key without a value");
        }
        let mut pairs = Vec::with_capacity(items.len() / 2);
        let mut items = items.into_iter();
        while let (Some(key), Some(value)) = (items.next(), items.next()) {
            pairs.push((key, value));
        }
        // Sort by key so that maps with the same pairs compare equal.
        pairs.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(Datum::Map(pairs))
    }

    /// Returns the most recently read token or string.
    fn spelled(&self) -> Result<&str, FormatError> {
        std::str::from_utf8(&self.word).or_else(|_| self.error("not UTF-8: save the file as UTF-8"))
    }

    /// Reads an unquoted token into `self.token`.
    fn read_word(&mut self) -> Result<(), FormatError> {
        self.word.clear();
        loop {
            let buffer = self.source.fill_buf().map_err(FormatError::Unreadable)?;
            let length = buffer.iter().position(|byte| ends_word(*byte)).unwrap_or(buffer.len());
            self.word.extend_from_slice(&buffer[..length]);
            let is_over = length < buffer.len() || buffer.is_empty();
            self.source.consume(length);
            if is_over {
                return Ok(());
            }
        }
    }

    /// Reads a string into `self.token`, starting after the opening quote.
    fn read_text(&mut self) -> Result<(), FormatError> {
        self.word.clear();
        loop {
            let buffer = self.source.fill_buf().map_err(FormatError::Unreadable)?;
            if buffer.is_empty() {
                return self.unfinished();
            }
            let end = buffer.iter().position(|byte| matches!(byte, b'"' | b'\\'));
            let plain = &buffer[..end.unwrap_or(buffer.len())];
            self.line += plain.iter().filter(|byte| **byte == b'\n').count() as u64;
            self.word.extend_from_slice(plain);
            let (length, stop) = (plain.len(), end.map(|end| buffer[end]));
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
        let byte = match self.take()?.unwrap_or(b'\\') {
            b'n' => b'\n',
            b't' => b'\t',
            b'r' => b'\r',
            b'b' => 8,
            b'f' => 12,
            b'u' => {
                let letter = self.code_point()?;
                self.word.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                return Ok(());
            }
            other => other,
        };
        self.word.push(byte);
        Ok(())
    }

    /// Reads the character of a `\u` escape, including the second `\u` of a surrogate pair.
    fn code_point(&mut self) -> Result<char, FormatError> {
        let first = self.code_unit()?;
        let mut units = vec![first];
        if (0xd800..0xdc00).contains(&first) && self.peek()? == Some(b'\\') {
            self.bump();
            self.take()?;
            units.push(self.code_unit()?);
        }
        match char::decode_utf16(units).next() {
            Some(Ok(letter)) => Ok(letter),
            _ => self.error(format!("`\\u{first:04x}` is an unpaired surrogate")),
        }
    }

    fn code_unit(&mut self) -> Result<u16, FormatError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.take()?.and_then(|byte| char::from(byte).to_digit(16));
            let Some(digit) = digit else {
                return self.error("expected four hexadecimal digits after `\\u`");
            };
            unit = unit << 4 | digit as u16;
        }
        Ok(unit)
    }
}

fn ends_word(byte: u8) -> bool {
    const ENDS: [bool; 256] = {
        let (mut ends, mut rest) = ([false; 256], b" \t\n\x0c\r,;\"()[]{}".as_slice());
        while let [byte, others @ ..] = rest {
            (ends[*byte as usize], rest) = (true, others);
        }
        ends
    };
    ENDS[usize::from(byte)]
}
