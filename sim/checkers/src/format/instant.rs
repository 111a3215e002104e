//! Parses the time of an entry, which is either a number in the file's own unit or a timestamp.

use super::{Datum, FormatError, timestamp};
use std::fmt;

/// A point in time on the clock that a history file uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant {
    /// The time in billionths of the file's unit. For timestamps, the unit is seconds.
    billionths: i128,
    /// The name of the field that the time was read from.
    pub(crate) field: &'static str,
    pub(super) notation: Notation,
}

/// The notation of a time value. Instants in different notations are not comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Notation {
    Number,
    ZonedTimestamp,
    LocalTimestamp,
}

const BILLION: i128 = 1_000_000_000;

impl Instant {
    /// Returns the instant that is `units` later, measured in the file's time unit.
    pub(crate) fn add_units(self, units: f64) -> Instant {
        let billionths = self.billionths.saturating_add((units * BILLION as f64) as i128);
        Instant { billionths, ..self }
    }

    /// Parses the value of a time field.
    pub(super) fn parse(
        datum: &Datum,
        field: &'static str,
        line: u64,
    ) -> Result<Instant, FormatError> {
        let parsed = match datum {
            Datum::Number(number) => Some((i128::from(*number) * BILLION, Notation::Number)),
            Datum::Word(text) | Datum::Text(text) => parse_text(text),
            _ => None,
        };
        let Some((billionths, notation)) = parsed else {
            let problem = format!(
                "{datum} is not a time; write a number, or an ISO 8601 timestamp such as \
                 2026-01-31T10:00:00.5Z"
            );
            return Err(FormatError::in_field(line, field, problem));
        };
        Ok(Instant { billionths, field, notation })
    }

    /// Formats a message fragment stating that this instant precedes `later`, such as
    /// `5 is before 7,` or `it is 2 s before`.
    pub(super) fn describe_before(self, later: Instant) -> String {
        if self.notation == Notation::Number {
            return format!(
                "{} is before {},",
                format_units(self.billionths),
                format_units(later.billionths)
            );
        }
        format!("it is {} s before", format_units(later.billionths - self.billionths))
    }
}

fn parse_text(text: &str) -> Option<(i128, Notation)> {
    if let Ok(number) = text.parse::<f64>() {
        return number.is_finite().then_some(((number * BILLION as f64) as i128, Notation::Number));
    }
    let parsed = timestamp::parse(text)?;
    let notation =
        if parsed.has_zone { Notation::ZonedTimestamp } else { Notation::LocalTimestamp };
    Some((parsed.nanos, notation))
}

fn format_units(billionths: i128) -> String {
    match billionths % BILLION {
        0 => (billionths / BILLION).to_string(),
        _ => (billionths as f64 / BILLION as f64).to_string(),
    }
}

impl fmt::Display for Notation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Notation::Number => "a number",
            Notation::ZonedTimestamp => "a timestamp with a time zone",
            Notation::LocalTimestamp => "a timestamp without a time zone",
        })
    }
}
