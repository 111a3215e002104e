//! Formats numbers, durations and lists for human readers.

use squall_engine::measure::Distribution;

pub(crate) use squall_check::markup::{format_count, format_node_count, format_number};
pub(crate) use squall_explore::text::{
    shell_quote, shell_quote_path, to_single_line, truncate_middle, wrap_list, wrap_words,
};

/// Column at which prose output is wrapped.
pub(crate) const WIDTH: usize = 100;

/// Formats nanoseconds with three significant digits in a suitable unit, such as `12.3 ms` or
/// `30 s`.
pub(crate) fn format_duration(nanos: u64) -> String {
    let units = [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000), ("ns", 1)];
    let fits = |(_, size): &(&str, u64)| nanos >= *size;
    let (unit, size) = units.into_iter().find(fits).unwrap_or(("s", 1));
    format!("{} {unit}", format_ratio(nanos, size))
}

/// Formats a quotient with about three significant digits and no trailing zeros, such as `12.3`,
/// `0.5` or `630`.
pub(crate) fn format_ratio(dividend: u64, divisor: u64) -> String {
    let whole = dividend / divisor;
    let decimals = match whole {
        0..10 => 2,
        10..100 => 1,
        _ => 0,
    };
    let scale = 10u128.pow(decimals);
    let scaled = (u128::from(dividend) * scale + u128::from(divisor / 2)) / u128::from(divisor);
    let whole = format_number(u64::try_from(scaled / scale).unwrap_or(u64::MAX));
    let fraction = format!("{:0width$}", scaled % scale, width = decimals as usize);
    match fraction.trim_end_matches('0') {
        "" => whole,
        fraction => format!("{whole}.{fraction}"),
    }
}

/// Formats a number of faults of one kind, such as `2 crashes` or `2 disk faults`.
pub(crate) fn format_fault_count(total: u64, kind: &str) -> String {
    match kind {
        "crash" | "join" | "partition" | "pause" | "restart" | "wipe" => format_count(total, kind),
        _ => format_count(total, &format!("{kind} fault")),
    }
}

/// Formats a rate with two significant digits, such as `630,000/s`, or `12/min` or `40/h` if it is
/// low. Returns `None` if no time has passed.
pub(crate) fn format_rate(count: u64, nanos: u64) -> Option<String> {
    let per =
        |seconds: u128| (u128::from(count) * seconds * 1_000_000_000).checked_div(nanos.into());
    let mut units = [(1, "s"), (60, "min")].into_iter();
    let (seconds, name) =
        units.find(|(seconds, _)| count == 0 || per(*seconds) >= Some(2)).unwrap_or((3_600, "h"));
    let exact = u64::try_from(per(seconds)?).unwrap_or(u64::MAX);
    let unit = 10u64.pow(exact.checked_ilog10().unwrap_or(0).saturating_sub(1));
    Some(format!("{}/{name}", format_number((exact + unit / 2) / unit * unit)))
}

/// Formats a distribution, such as `p50 12.3 ms, p99 80 ms, max 1.2 s`. Returns `None` if there are
/// no samples.
pub(crate) fn format_distribution(samples: &Distribution, is_duration: bool) -> Option<String> {
    let format_value =
        |value: u64| if is_duration { format_duration(value) } else { format_number(value) };
    let (p50, p99) = (samples.quantile(500)?, samples.quantile(990)?);
    let max = samples.max()?;
    Some(format!("p50 {}, p99 {}, max {}", format_value(p50), format_value(p99), format_value(max)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_three_significant_digits() {
        let cases = [
            (0, "0 s"),
            (999, "999 ns"),
            (1_500, "1.5 us"),
            (12_345_678, "12.3 ms"),
            (999_999_999, "1,000 ms"),
            (1_204_000_000, "1.2 s"),
            (30_000_000_000, "30 s"),
            (123_400_000_000, "123 s"),
        ];
        for (nanos, expected) in cases {
            assert_eq!(format_duration(nanos), expected);
        }
    }

    #[test]
    fn formats_numbers_rates_and_plurals() {
        assert_eq!(format_number(1_204_551), "1,204,551");
        assert_eq!(format_number(999), "999");
        assert_eq!(format_rate(1_204, 1_900_000).as_deref(), Some("630,000/s"));
        assert_eq!(format_rate(7, 1_000_000_000).as_deref(), Some("7/s"));
        assert_eq!(format_rate(3, 10_000_000_000).as_deref(), Some("18/min"));
        assert_eq!(format_rate(1, 90_000_000_000).as_deref(), Some("40/h"));
        assert_eq!(format_rate(7, 0), None);
        assert_eq!(format_count(2, "crash"), "2 crashes");
        assert_eq!(format_count(2, "registry"), "2 registries");
        assert_eq!(format_count(2, "delay"), "2 delays");
    }

    #[test]
    fn shell_quoting_escapes_special_characters() {
        assert_eq!(shell_quote("network.loss=5%"), "network.loss=5%");
        assert_eq!(shell_quote("a b"), "'a b'");
        assert_eq!(shell_quote("it's"), r"'it'\''s'");
        assert_eq!(shell_quote(""), "''");
        assert_eq!(shell_quote_path("-a b.json"), "'./-a b.json'");
    }
}
