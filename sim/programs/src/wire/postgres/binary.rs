//! Converts values from PostgreSQL's binary format to its text format.

use crate::wire::sql::format_time;

// The OIDs of built-in types, from the catalogue `pg_type`.
const BOOL: u32 = 16;
const INT8: u32 = 20;
const INT2: u32 = 21;
const INT4: u32 = 23;
const OID: u32 = 26;
const FLOAT4: u32 = 700;
const FLOAT8: u32 = 701;
const DATE: u32 = 1082;
const TIME: u32 = 1083;
const TIMESTAMP: u32 = 1114;
const TIMESTAMPTZ: u32 = 1184;
const NUMERIC: u32 = 1700;
const UUID: u32 = 2950;
const JSONB: u32 = 3802;

const MICROSECONDS_PER_DAY: i64 = 86_400_000_000;
/// The most decimal digits that a `numeric` may have on either side of its point to be converted.
const MAX_NUMERIC_DIGITS: i16 = 64;

/// Returns `None` for other types, and for a value that is invalid in its type.
pub(super) fn to_text(oid: u32, bytes: &[u8]) -> Option<String> {
    Some(match (oid, bytes) {
        (BOOL, [byte]) => (*byte != 0).to_string(),
        (INT2, _) => i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (INT4, _) => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (INT8, _) => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (OID, _) => u32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (FLOAT4, _) => f32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (FLOAT8, _) => f64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        (DATE, _) => match i32::from_be_bytes(bytes.try_into().ok()?) {
            i32::MAX => "infinity".to_string(),
            i32::MIN => "-infinity".to_string(),
            days => format_date(days.into()),
        },
        (TIME, _) => format_time(u64::from_be_bytes(bytes.try_into().ok()?)),
        (TIMESTAMP, _) => format_timestamp(i64::from_be_bytes(bytes.try_into().ok()?), ""),
        (TIMESTAMPTZ, _) => format_timestamp(i64::from_be_bytes(bytes.try_into().ok()?), "+00"),
        (NUMERIC, _) => format_numeric(bytes)?,
        (UUID, _) => {
            let mut text = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            for offset in [20, 16, 12, 8] {
                text.insert(offset, '-');
            }
            text
        }
        (JSONB, [1, json @ ..]) => String::from_utf8_lossy(json).into_owned(),
        _ => return None,
    })
}

/// Formats the microseconds since 2000-01-01.
fn format_timestamp(microseconds: i64, zone: &str) -> String {
    match microseconds {
        i64::MAX => "infinity".to_string(),
        i64::MIN => "-infinity".to_string(),
        _ => {
            let date = format_date(microseconds.div_euclid(MICROSECONDS_PER_DAY));
            let time = format_time(microseconds.rem_euclid(MICROSECONDS_PER_DAY).cast_unsigned());
            format!("{date} {time}{zone}")
        }
    }
}

/// Formats the days since 2000-01-01.
fn format_date(days: i64) -> String {
    // Years that begin on 1 March have their leap day last, as do the cycles of 4 and 400 years.
    let since_march = days - 60;
    let mut year = 2000 + 400 * since_march.div_euclid(146_097);
    let mut day = since_march.rem_euclid(146_097);
    for (years, length, max_count) in [(100, 36_524, 3), (4, 1461, 24), (1, 365, 3)] {
        let count = (day / length).min(max_count);
        year += count * years;
        day -= count * length;
    }
    let mut month = 3;
    for length in [31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31] {
        if day < length {
            break;
        }
        day -= length;
        month += 1;
    }
    if month > 12 {
        year += 1;
        month -= 12;
    }
    format!("{year:04}-{month:02}-{:02}", day + 1)
}

/// Formats a number whose digits have base 10,000. `weight` is the exponent of the first one.
fn format_numeric(bytes: &[u8]) -> Option<String> {
    let (words, _) = bytes.as_chunks();
    let (header, digits) = words.split_first_chunk()?;
    let [_count, weight, sign, scale] = header.map(i16::from_be_bytes);
    let sign = match sign.cast_unsigned() {
        0 => "",
        0x4000 => "-",
        0xc000 => return Some("NaN".to_string()),
        _ => return None,
    };
    if weight >= MAX_NUMERIC_DIGITS / 4 || !(0..=MAX_NUMERIC_DIGITS).contains(&scale) {
        return None;
    }
    let format_digit = |exponent: i16| {
        let index = usize::try_from(i32::from(weight) - i32::from(exponent)).ok();
        let digit = index.and_then(|index| digits.get(index));
        format!("{:04}", digit.map_or(0, |digit| u16::from_be_bytes(*digit)))
    };
    let whole: String = (0..=weight).rev().map(format_digit).collect();
    let whole = whole.trim_start_matches('0');
    let fraction: String = (1..=scale / 4 + 1).map(|place| format_digit(-place)).collect();
    let point = if scale == 0 { "" } else { "." };
    Some(format!("{sign}{whole:0>1}{point}{}", &fraction[..scale as usize]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_values_become_text() {
        let uuid = 0x0123_4567_89ab_cdef_0011_2233_4455_6677_u128.to_be_bytes();
        let cases: [(u32, &[u8], &str); 15] = [
            (BOOL, &[1], "true"),
            (INT4, b"abcd", "1633837924"),
            (INT8, &(-7_i64).to_be_bytes(), "-7"),
            (FLOAT4, &0.1_f32.to_be_bytes(), "0.1"),
            (FLOAT8, &600_f64.to_be_bytes(), "600"),
            (UUID, &uuid, "01234567-89ab-cdef-0011-223344556677"),
            (DATE, &59_i32.to_be_bytes(), "2000-02-29"),
            (DATE, &36_584_i32.to_be_bytes(), "2100-03-01"),
            (TIMESTAMP, &(-1_i64).to_be_bytes(), "1999-12-31 23:59:59.999999"),
            (TIMESTAMP, &i64::MAX.to_be_bytes(), "infinity"),
            (TIMESTAMPTZ, &789_004_861_000_000_i64.to_be_bytes(), "2025-01-01 00:01:01+00"),
            (NUMERIC, b"\0\x03\0\x01\x40\0\0\x02\0\x01\x09\x29\x1a\x2c", "-12345.67"),
            (NUMERIC, b"\0\x01\xff\xfe\0\0\0\x05\x13\x88", "0.00005"),
            (NUMERIC, b"\0\x01\0\x01\0\0\0\0\0\x02", "20000"),
            (JSONB, b"\x01{}", "{}"),
        ];
        for (oid, bytes, expected) in cases {
            assert_eq!(to_text(oid, bytes).as_deref(), Some(expected));
        }
        assert_eq!(to_text(FLOAT8, &[0; 4]), None);
    }
}
