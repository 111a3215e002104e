//! Dates of the Gregorian calendar, in UTC.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The years whose Unix time in nanoseconds fits into an `i64`, with room for a run.
const YEARS: RangeInclusive<i64> = 1970..=2200;

/// A date, written as `"2026-03-01"`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Date {
    year: i64,
    month: i64,
    day: i64,
}

/// Returns the first day and the number of days of each month in [`YEARS`].
fn months() -> impl Iterator<Item = (Date, i64)> {
    YEARS.flat_map(|year| {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let lengths = [31, 28 + i64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        (1..).map(move |month| Date { year, month, day: 1 }).zip(lengths)
    })
}

impl Date {
    pub(crate) const SECONDS: i64 = 86_400;

    /// Returns the date if it exists and is in the supported years.
    #[must_use]
    pub fn new(year: i64, month: i64, day: i64) -> Option<Date> {
        let (_, length) = months().find(|(first, _)| (first.year, first.month) == (year, month))?;
        (1..=length).contains(&day).then_some(Date { year, month, day })
    }

    /// Returns the first date that begins after a Unix time.
    #[must_use]
    pub fn after(unix_seconds: i64) -> Option<Date> {
        let mut days = unix_seconds / Date::SECONDS + 1;
        for (first, length) in months() {
            if (0..length).contains(&days) {
                return Some(Date { day: days + 1, ..first });
            }
            days -= length;
        }
        None
    }

    /// Returns the Unix time at which the date begins.
    #[must_use]
    pub fn unix_seconds(self) -> i64 {
        let earlier = months().take_while(|(first, _)| *first != Date { day: 1, ..self });
        (earlier.map(|(_, length)| length).sum::<i64>() + self.day - 1) * Date::SECONDS
    }
}

impl Default for Date {
    /// Returns the date on which a run begins without `clocks.start`.
    fn default() -> Date {
        Date { year: 2025, month: 1, day: 1 }
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:02}-{:02}", self.year, self.month, self.day)
    }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Date, String> {
        let mut numbers = text.split('-').map(|part| part.parse().ok());
        let mut parse = || Date::new(numbers.next()??, numbers.next()??, numbers.next()??);
        parse().filter(|date| date.to_string() == text).ok_or_else(|| {
            let (first, last) = YEARS.into_inner();
            format!("`{text}` is not a date from {first} to {last}, such as 2026-03-01")
        })
    }
}
