//! Dates and clock times as people type them and as TOML writes them.

use jiff::civil::{Date, Time};
use jiff::tz::Offset;

use crate::time::duration::scale;

/// A date, a clock time, or both. A date alone has the time midnight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WrittenTime {
    pub date: Option<Date>,
    pub time: Time,
    pub offset: Option<Offset>,
}

impl WrittenTime {
    /// Parses `9:05`, `2:10:30 pm`, `14:10 UTC`, `2017-10-27` or `2017-10-27T14:10:00+01:00`.
    pub fn parse(written: &str) -> Option<Self> {
        let written = written.trim().to_lowercase();
        let (first, rest) = written.split_once(['t', ' ']).unwrap_or((&written, ""));
        let (date, rest) = match date(first) {
            Some(date) => (Some(date), rest.trim()),
            None => (None, written.as_str()),
        };
        if date.is_some() && rest.is_empty() {
            return Some(WrittenTime { date, time: Time::midnight(), offset: None });
        }
        let (clock, offset) = match rest.find(['z', 'u', 'g', '+', '-']) {
            Some(zone) => (&rest[..zone], Some(offset(&rest[zone..])?)),
            None => (rest, None),
        };
        Some(WrittenTime { date, time: time(clock.trim())?, offset })
    }
}

/// Parses a date. The year comes first, because `01/02/2024` is ambiguous.
fn date(text: &str) -> Option<Date> {
    let [year, month, day] = text.split(['-', '/']).collect::<Vec<_>>()[..] else { return None };
    let year = year.parse().ok().filter(|_| year.len() == 4)?;
    Date::new(year, number(month)?, number(day)?).ok()
}

fn time(text: &str) -> Option<Time> {
    let halves = [("am", 0), ("a.m.", 0), ("pm", 12), ("p.m.", 12)];
    let half = halves.iter().find_map(|(name, hours)| Some((text.strip_suffix(name)?, *hours)));
    let clock = half.map_or(text, |(clock, _)| clock.trim_end());
    let (hour, minute, second) = match clock.split(':').collect::<Vec<_>>()[..] {
        [hour] if half.is_some() => (hour, "00", "00"),
        [hour, minute] => (hour, minute, "00"),
        [hour, minute, second] => (hour, minute, second),
        _ => return None,
    };
    let hour = match (number(hour)?, half) {
        (hour, None) => hour,
        (hour @ 1..=12, Some((_, hours))) => hour % 12 + hours,
        _ => return None,
    };
    let whole = second.split('.').next()?;
    let nanos = scale(second, 1_000_000_000)? % 1_000_000_000;
    // `14:1` can be a typing error for `14:10`.
    let two_digits = |text: &str| number(text).filter(|_| text.len() == 2);
    Time::new(hour, two_digits(minute)?, two_digits(whole)?, nanos as i32).ok()
}

/// Parses `z`, `utc`, `+01:00`, `-0500` or `utc+1`.
fn offset(text: &str) -> Option<Offset> {
    let rest = ["z", "utc", "gmt"].iter().find_map(|name| text.strip_prefix(name)).unwrap_or(text);
    let (sign, digits) = match rest.split_at_checked(1) {
        None if rest.is_empty() => return Some(Offset::UTC),
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        _ => return None,
    };
    let compact = digits.split_at_checked(2).filter(|_| digits.len() == 4);
    let (hours, minutes) = digits.split_once(':').or(compact).unwrap_or((digits, "0"));
    let (hours, minutes) = (number(hours)?, number(minutes).filter(|minutes| *minutes < 60)?);
    Offset::from_seconds(sign * (i32::from(hours) * 3600 + i32::from(minutes) * 60)).ok()
}

/// Parses one or two digits.
fn number(text: &str) -> Option<i8> {
    let is_plain = text.len() <= 2 && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_plain)
}

#[cfg(test)]
mod tests {
    use jiff::civil;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn usual_spellings_of_a_clock_time_are_read() {
        for (written, hour, minute) in [
            ("9:05", 9, 5),
            (" 09:05:00 ", 9, 5),
            ("09:05:00.000", 9, 5),
            ("9:05 AM", 9, 5),
            ("9:05p.m.", 21, 5),
            ("12 am", 0, 0),
            ("12:30 pm", 12, 30),
        ] {
            let time = civil::time(hour, minute, 0, 0);
            let expected = WrittenTime { date: None, time, offset: None };
            assert_eq!(WrittenTime::parse(written), Some(expected), "{written}");
        }
    }

    #[test]
    fn date_and_offset_are_read() {
        let (date, time) = (Some(civil::date(2024, 5, 14)), civil::time(9, 5, 0, 0));
        for (written, hours) in [
            ("2024-05-14T09:05:00Z", Some(0)),
            ("2024-05-14 9:05 UTC", Some(0)),
            ("2024-05-14T09:05:00+02:00", Some(2)),
            ("2024-5-14 9:05 am -0700", Some(-7)),
            ("2024/05/14 09:05 GMT+1", Some(1)),
            ("2024-05-14T09:05", None),
        ] {
            let expected = WrittenTime { date, time, offset: hours.map(jiff::tz::offset) };
            assert_eq!(WrittenTime::parse(written), Some(expected), "{written}");
        }
    }

    #[test]
    fn ambiguous_or_impossible_time_is_rejected() {
        let clocks = ["", "14", "14:1", "25:00", "14:60", "14:10:00:00", "ab:cd", "+1:+1", "13 pm"];
        let others = ["9.05", "9:05 CST", "01/02/2024 9:05", "2024-02-30", "9:05+1:99"];
        for wrong in clocks.into_iter().chain(others) {
            assert_eq!(WrittenTime::parse(wrong), None, "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_time_is_read_without_a_panic(text in "[-+0-9:./ éTZapmutc]{0,30}") {
            let _ = WrittenTime::parse(&text);
        }
    }
}
