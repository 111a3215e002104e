//! Converts the parameters of a prepared statement from MySQL's binary protocol to text.

use super::packets::{read_bytes, read_integer};
use crate::wire::Payload;
use crate::wire::sql::format_time;

// The values of `enum_field_types` that are not sent as length-encoded strings.
const TINY: u8 = 1;
const SHORT: u8 = 2;
const LONG: u8 = 3;
const FLOAT: u8 = 4;
const DOUBLE: u8 = 5;
const NULL: u8 = 6;
const TIMESTAMP: u8 = 7;
const LONGLONG: u8 = 8;
const INT24: u8 = 9;
const DATE: u8 = 10;
const TIME: u8 = 11;
const DATETIME: u8 = 12;
const YEAR: u8 = 13;

#[derive(Clone, Copy)]
pub(super) struct Type {
    code: u8,
    is_unsigned: bool,
}

/// The start of a list of parameters or query attributes, before their values.
pub(super) struct Header<'a> {
    null_bitmap: &'a [u8],
    /// `None` if the types are those of the previous execution.
    pub(super) types: Option<Vec<Type>>,
}

impl<'a> Header<'a> {
    pub(super) fn read(bytes: &mut &'a [u8], count: usize, has_names: bool) -> Option<Header<'a>> {
        let null_bitmap = bytes.split_off(..count.div_ceil(8))?;
        if *bytes.split_off_first()? == 0 {
            return Some(Header { null_bitmap, types: None });
        }
        let mut types = Vec::new();
        for _ in 0..count {
            let &[code, flags] = bytes.split_off(..2)?.first_chunk()?;
            types.push(Type { code, is_unsigned: flags & 0x80 != 0 });
            if has_names {
                read_bytes(bytes)?;
            }
        }
        Some(Header { null_bitmap, types: Some(types) })
    }

    /// Removes the value at `index` from `bytes`. The inner `None` is `NULL`.
    pub(super) fn read_value(
        &self,
        bytes: &mut &[u8],
        index: usize,
        kind: Type,
    ) -> Option<Option<Payload>> {
        if kind.code == NULL || self.null_bitmap.get(index / 8)? >> (index % 8) & 1 == 1 {
            return Some(None);
        }
        let text = match kind.code {
            TINY => format_integer(bytes, 1, kind)?,
            SHORT | YEAR => format_integer(bytes, 2, kind)?,
            LONG | INT24 => format_integer(bytes, 4, kind)?,
            LONGLONG => format_integer(bytes, 8, kind)?,
            FLOAT => f32::from_bits(read_integer(bytes, 4)? as u32).to_string(),
            DOUBLE => f64::from_bits(read_integer(bytes, 8)?).to_string(),
            DATE | DATETIME | TIMESTAMP => format_date(read_bytes(bytes)?, kind),
            TIME => format_duration(read_bytes(bytes)?),
            _ => return Some(Some(Payload::new(read_bytes(bytes)?))),
        };
        Some(Some(Payload::new(text.as_bytes())))
    }
}

fn format_integer(bytes: &mut &[u8], size: usize, kind: Type) -> Option<String> {
    let value = read_integer(bytes, size)?;
    let unused_bits = 64 - 8 * size;
    let signed = (value << unused_bits).cast_signed() >> unused_bits;
    Some(if kind.is_unsigned { value.to_string() } else { signed.to_string() })
}

/// Reads a field of a date or a time. A client omits the last fields if they are 0.
fn read_field(fields: &mut &[u8], size: usize) -> u64 {
    read_integer(fields, size).unwrap_or(0)
}

fn format_date(mut fields: &[u8], kind: Type) -> String {
    let [year, month, day] = [2, 1, 1].map(|size| read_field(&mut fields, size));
    let date = format!("{year:04}-{month:02}-{day:02}");
    if kind.code == DATE { date } else { format!("{date} {}", format_clock(fields, 0)) }
}

fn format_duration(mut fields: &[u8]) -> String {
    let [is_negative, days] = [1, 4].map(|size| read_field(&mut fields, size));
    let sign = if is_negative == 0 { "" } else { "-" };
    format!("{sign}{}", format_clock(fields, days))
}

fn format_clock(mut fields: &[u8], days: u64) -> String {
    let [hours, minutes, seconds, microseconds] =
        [1, 1, 1, 4].map(|size| read_field(&mut fields, size));
    let seconds = ((days * 24 + hours) * 60 + minutes) * 60 + seconds;
    format_time(seconds.saturating_mul(1_000_000).saturating_add(microseconds))
}
