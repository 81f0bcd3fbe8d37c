//! Durations as people type them, as files contain them, and as the output describes them.

use std::time::Duration;

/// The longest duration.
const DURATION_MAX: Duration = Duration::from_hours(30 * 24);
const SECOND: u128 = 1_000_000_000;

/// The units in nanoseconds, each with its names.
const UNITS: [(u128, &[&str]); 7] = [
    (86_400 * SECOND, &["d", "day", "days"]),
    (3600 * SECOND, &["h", "hr", "hrs", "hour", "hours"]),
    (60 * SECOND, &["m", "min", "mins", "minute", "minutes"]),
    (SECOND, &["s", "sec", "secs", "second", "seconds"]),
    (1_000_000, &["ms", "msec", "msecs", "millisecond", "milliseconds"]),
    (1000, &["us", "µs", "μs", "microsecond", "microseconds"]),
    (1, &["ns", "nanosecond", "nanoseconds"]),
];

/// Parses a duration of at most 30 days: `250ms`, `90 s`, `1 h 30 min`, `1.5 hours`, `0:01:30`.
///
/// A number without a unit, `1:30` and `1,500 ms` are ambiguous, and so they are no durations.
///
/// The parser of `jiff` does not fit: it reads `1,500 ms` as 1.5 ms, and rejects `1.5 days`, `.5s` and `30s1m`,
/// which saved scenarios can contain.
pub fn parse_duration(written: &str) -> Option<Duration> {
    let written = written.trim().to_lowercase();
    let nanos = match written.split(':').collect::<Vec<_>>()[..] {
        [terms] => sum(terms)?,
        [hours, minutes, seconds] => {
            let parts = [(hours, 3600), (minutes, 60), (seconds, 1)];
            let nanos = parts.into_iter().map(|(number, unit)| scale(number, unit * SECOND));
            nanos.sum::<Option<u128>>()?
        }
        _ => return None,
    };
    Some(Duration::from_nanos(u64::try_from(nanos).ok()?)).filter(|all| *all <= DURATION_MAX)
}

/// Adds up numbers with units.
fn sum(mut rest: &str) -> Option<u128> {
    let mut total = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let (unit, _) = UNITS.iter().find(|(_, names)| names.contains(&&after[..end]))?;
        total += scale(number, *unit)?;
        if end == after.len() {
            return Some(total);
        }
        let next = after[end..].trim_prefix(',').trim_start();
        rest = next.trim_prefix("and ");
    }
}

/// Multiplies a decimal number by a unit, without the rounding of floating-point numbers.
pub(super) fn scale(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.get(..fraction.len().min(12))?;
    if !number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return None;
    }
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    Some(u128::from(digits) * unit / 10_u128.pow(fraction.len() as u32))
}

/// Formats a duration for a file, in the largest unit up to minutes without a remainder.
pub fn format_duration(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let mut units = UNITS[2..].iter();
    let (unit, names) = units.find(|(unit, _)| nanos.is_multiple_of(*unit)).expect("1 divides it");
    format!("{}{}", nanos / unit, names[0])
}

/// Describes a duration in seconds: `12 d 20 h`, `1 h 21 min`, `31 s`.
pub fn describe_duration(seconds: f64) -> String {
    let whole = seconds.round().max(0.0) as u64;
    let (days, hours) = (whole / 86_400, whole / 3600 % 24);
    let (minutes, seconds) = (whole / 60 % 60, whole % 60);
    match (days, hours, minutes, seconds) {
        (0, 0, 0, s) => format!("{s} s"),
        (0, 0, m, 0) => format!("{m} min"),
        (0, 0, m, s) => format!("{m} min {s} s"),
        (0, h, 0, _) => format!("{h} h"),
        (0, h, m, _) => format!("{h} h {m} min"),
        (d, 0, _, _) => format!("{d} d"),
        (d, h, _, _) => format!("{d} d {h} h"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn usual_spellings_of_a_duration_are_equal() {
        for written in [
            "90s",
            "90 s",
            " 90\u{a0}Seconds ",
            "1m30s",
            "30s1m",
            "1 min 30 s",
            "1 minute and 30 seconds",
            "1 min, 30 sec",
            "1.5 MIN",
            "0.025h",
            "90000ms",
            "0:01:30",
        ] {
            assert_eq!(parse_duration(written), Some(Duration::from_secs(90)), "{written}");
        }
        assert_eq!(parse_duration("0.1 ms"), Some(Duration::from_micros(100)));
        assert_eq!(parse_duration(".5s"), Some(Duration::from_millis(500)));
        assert_eq!(parse_duration("1.5 days"), Some(Duration::from_hours(36)));
        assert_eq!(parse_duration("30 days"), Some(DURATION_MAX));
    }

    #[test]
    fn ambiguous_negative_or_excessive_duration_is_rejected() {
        let ambiguous = ["5", "1:30", "1,500 ms", "1 500 ms", "1h30", "1.2.3s", "1 month"];
        let others = ["", "s", ".s", "5x", "-5s", "31d", "99999999999s", "4000000000h", "é", "5s,"];
        for wrong in ambiguous.into_iter().chain(others) {
            assert_eq!(parse_duration(wrong), None, "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn formatted_and_described_durations_are_read_back(nanos in 0..1_u64 << 50, s in 0..3600_u32) {
            let duration = Duration::from_nanos(nanos);
            prop_assert_eq!(parse_duration(&format_duration(duration)), Some(duration));
            let described = describe_duration(s.into());
            prop_assert_eq!(parse_duration(&described), Some(Duration::from_secs(s.into())));
        }

        #[test]
        fn arbitrary_duration_is_read_without_a_panic(text in "[0-9.:, éµa-z]{0,40}") {
            prop_assert!(parse_duration(&text).is_none_or(|all| all <= DURATION_MAX));
        }
    }
}
