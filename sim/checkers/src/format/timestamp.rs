//! Parses ISO 8601 timestamps and the similar formats that Go, Python, Java and PostgreSQL print.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Timestamp {
    /// Nanoseconds since the Unix epoch: in UTC if the timestamp has a time zone, otherwise in
    /// local time.
    pub(super) nanos: i128,
    pub(super) has_zone: bool,
}

/// Parses a timestamp such as `2026-01-01T10:00:01.5+02:00`. A space may replace the `T`, and a
/// comma may replace the decimal point. The separators and the time zone are optional. Precision
/// beyond nanoseconds is truncated.
pub(super) fn parse(text: &str) -> Option<Timestamp> {
    let mut scanner = Scanner(text.trim());
    let days = scanner.parse_date()?;
    if !scanner.skip_any_of(&['T', 't', ' ']) {
        return None;
    }
    let seconds = scanner.parse_time_of_day()?;
    let fraction = scanner.parse_fraction()?;
    let has_zone = !scanner.0.is_empty();
    let offset = if has_zone { scanner.parse_utc_offset()? } else { 0 };
    let seconds = days * 86_400 + seconds - offset;
    Some(Timestamp { nanos: i128::from(seconds) * 1_000_000_000 + i128::from(fraction), has_zone })
}

/// A cursor over the remaining input.
struct Scanner<'t>(&'t str);

impl Scanner<'_> {
    fn skip_any_of(&mut self, any_of: &[char]) -> bool {
        let Some(rest) = self.0.strip_prefix(any_of) else { return false };
        self.0 = rest;
        true
    }

    fn parse_digits(&mut self, count: usize, max: i64) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        self.0 = rest;
        digits.parse().ok().filter(|number| *number <= max)
    }

    /// Parses a date and returns the number of days since 1970-01-01.
    fn parse_date(&mut self) -> Option<i64> {
        let year = self.parse_digits(4, 9999)?;
        self.skip_any_of(&['-', '/']);
        let month = self.parse_digits(2, 12)?;
        self.skip_any_of(&['-', '/']);
        let day = self.parse_digits(2, 31)?;
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let lengths = [31, 28 + i64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        let month = usize::try_from(month - 1).ok()?;
        if !(1..=lengths[month]).contains(&day) {
            return None;
        }
        let leap_days_before = |year: i64| (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
        let new_year = (year - 1970) * 365 + leap_days_before(year) - leap_days_before(1970);
        Some(new_year + lengths[..month].iter().sum::<i64>() + day - 1)
    }

    /// Parses a time of day and returns the seconds since midnight. The seconds field is optional
    /// because Java omits it when it is zero.
    fn parse_time_of_day(&mut self) -> Option<i64> {
        let hour = self.parse_digits(2, 23)?;
        self.skip_any_of(&[':']);
        let minute = self.parse_digits(2, 59)?;
        let has_seconds =
            self.skip_any_of(&[':']) || self.0.starts_with(|c: char| c.is_ascii_digit());
        if !has_seconds && self.0.starts_with(['.', ',']) {
            return None;
        }
        let second = if has_seconds { self.parse_digits(2, 60)? } else { 0 };
        Some(hour * 3600 + minute * 60 + second)
    }

    /// Parses optional fractional seconds and returns them as nanoseconds.
    fn parse_fraction(&mut self) -> Option<i64> {
        if !self.skip_any_of(&['.', ',']) {
            return Some(0);
        }
        let length = self.0.bytes().take_while(u8::is_ascii_digit).count();
        let (digits, rest) = self.0.split_at(length);
        self.0 = rest;
        let kept = length.min(9);
        Some(digits[..kept].parse::<i64>().ok()? * 10_i64.pow(9 - kept as u32))
    }

    /// Parses a UTC offset and returns the seconds ahead of UTC. A zone name may follow a numeric
    /// offset. On its own, a name other than UTC or GMT is ambiguous and is rejected.
    fn parse_utc_offset(&mut self) -> Option<i64> {
        self.skip_any_of(&[' ']);
        if matches!(self.0, "Z" | "z" | "UTC" | "GMT" | "Z[UTC]") {
            return Some(0);
        }
        let sign = if self.0.starts_with('-') { -1 } else { 1 };
        if !self.skip_any_of(&['+', '-']) {
            return None;
        }
        let hours = self.parse_digits(2, 23)?;
        let has_minutes =
            self.skip_any_of(&[':']) || self.0.starts_with(|c: char| c.is_ascii_digit());
        let minutes = if has_minutes { self.parse_digits(2, 59)? } else { 0 };
        let is_complete = self.0.is_empty() || self.0.starts_with([' ', '[']);
        is_complete.then_some(sign * (hours * 3600 + minutes * 60))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from `date -u -d TEXT +%s`.
    #[test]
    fn timestamps_count_from_the_unix_epoch() {
        for (text, seconds) in [
            ("1970-01-01T00:00:00Z", 0_i128),
            ("1969-12-31T23:59:59Z", -1),
            ("2000-02-29T12:00:00Z", 951_825_600),
            ("2026-01-01T10:00:01Z", 1_767_261_601),
            ("2100-03-01T00:00Z", 4_107_542_400),
        ] {
            let expected = Timestamp { nanos: seconds * 1_000_000_000, has_zone: true };
            assert_eq!(parse(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn equivalent_formats_parse_to_same_timestamp() {
        let expected = Timestamp { nanos: 1_767_261_601_250_000_000, has_zone: true };
        for text in [
            "2026-01-01T10:00:01.25Z",
            "2026-01-01t10:00:01.2500000009z",
            "2026-01-01T12:00:01,250+02:00",
            "2026-01-01T15:30:01.25+0530",
            "2025-12-31 23:00:01.25-11",
            "20260101T100001.25Z",
            "2026-01-01 10:00:01.25 UTC",
            "2026-01-01 11:00:01.25 +0100 CET m=+0.001",
            "2026-01-01T11:00:01.250+01:00[Europe/Paris]",
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        let local = Timestamp { has_zone: false, ..expected };
        assert_eq!(parse("2026-01-01 10:00:01,250"), Some(local));
    }

    #[test]
    fn impossible_and_ambiguous_timestamps_are_rejected() {
        for text in [
            "2026-02-29T10:00:00Z",
            "2026-00-01T10:00:00Z",
            "2026-01-00T10:00:00Z",
            "2026-01-01T25:00:00Z",
            "2026-01-01T10:00:00.Z",
            "2026-01-01T10:00.5Z",
            "2026-01-01T10:00:00+1",
            "2026-01-01 10:00:00 CST",
            "2026-01-01 10:00:00 PM",
            "01/02/2026 10:00:00",
            "2026-01-01",
            "202é-01-01T10:00:00Z",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
