//! The local clock of a scenario.
//!
//! Offsets count from the scenario's time zero, which has a fixed offset from UTC. Output shows the
//! local time at that offset. A time-zone database is not needed: no scenario contains a change to
//! or from summer time.

use std::ops::RangeInclusive;

use harness_env::WallTime;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

use crate::time::written::WrittenTime;

/// The years of a scenario. The simulated clocks count nanoseconds since 1970 in 63 bits, and
/// the machines start before the first act.
const YEARS: RangeInclusive<i16> = 1971..=2200;
const EXPECTED: &str = "expected a clock time like \"14:10\" or \"14:10:30\", or a date and time \
                        like 2017-10-27T14:10:00+01:00";

/// The time zero of a scenario and its local clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Calendar {
    zero: WallTime,
    offset: Offset,
    is_offset_assumed: bool,
}

impl Calendar {
    /// Formats a clock time, with its day unless that is the day of time zero.
    pub fn time_and_day(&self, at: f64) -> String {
        match self.date(at) == self.date(0.0) {
            true => self.time(at),
            false => format!("{} on {}", self.time(at), self.day(at)),
        }
    }

    /// Returns the calendar with this time zero. Without an offset it is in UTC.
    ///
    /// # Errors
    /// The text is no date.
    pub(crate) fn new(zero: &str) -> Result<Self, String> {
        let Some(WrittenTime { date: Some(date), time, offset }) = WrittenTime::parse(zero) else {
            return Err("expected a date and time like 2017-10-27T14:10:00+01:00".to_owned());
        };
        let (is_offset_assumed, offset) = (offset.is_none(), offset.unwrap_or(Offset::UTC));
        Ok(Calendar { zero: wall_time(date.to_datetime(time), offset)?, offset, is_offset_assumed })
    }

    /// Returns time zero.
    pub fn zero(&self) -> WallTime {
        self.zero
    }

    /// Returns the seconds from time zero to `wall`; negative before it.
    pub fn offset_of(&self, wall: WallTime) -> f64 {
        (wall.0 as f64 - self.zero.0 as f64) / 1e9
    }

    /// Formats a clock time: `14:10:00`.
    pub fn time(&self, at: f64) -> String {
        self.civil(at).strftime("%H:%M:%S").to_string()
    }

    /// Formats a clock time with milliseconds: `14:10:00.250`.
    pub fn precise_time(&self, at: f64) -> String {
        self.civil((at * 1e3).round() / 1e3).strftime("%H:%M:%S%.3f").to_string()
    }

    /// Formats a clock time without seconds: `14:10`.
    pub fn minute(&self, at: f64) -> String {
        self.civil(at).strftime("%H:%M").to_string()
    }

    /// Formats a date: `Fri 27 Oct 2017`.
    pub fn date(&self, at: f64) -> String {
        self.civil(at).strftime("%a %-d %b %Y").to_string()
    }

    /// Returns the date without the year: `Fri 27 Oct`.
    pub fn day(&self, at: f64) -> String {
        self.civil(at).strftime("%a %-d %b").to_string()
    }

    /// Formats a time as in RFC 3339: `2017-10-27T14:10:00.000+01:00`.
    pub fn stamp(&self, at: f64) -> String {
        format!("{:.3}", self.timestamp(at).display_with_offset(self.offset))
    }

    /// Returns the local clock time in seconds from midnight.
    pub fn second_of_day(&self, at: f64) -> f64 {
        let time = self.civil(at).time();
        let (hour, minute, second) = (time.hour(), time.minute(), time.second());
        f64::from(hour) * 3600.0 + f64::from(minute) * 60.0 + f64::from(second)
    }

    fn civil(&self, at: f64) -> DateTime {
        self.offset.to_datetime(self.timestamp(at))
    }

    fn timestamp(&self, at: f64) -> Timestamp {
        // `as` saturates, and jiff can represent every i64 of nanoseconds.
        let nanos = self.zero.0.saturating_add((at * 1e9).round() as i64);
        Timestamp::from_nanosecond(i128::from(nanos)).unwrap_or(Timestamp::UNIX_EPOCH)
    }

    /// Returns the moment of a written time. Without a date it is on the date of `day`, and without
    /// an offset it has the local one.
    pub(crate) fn moment(&self, written: &str, day: WallTime) -> Result<WallTime, String> {
        let written = WrittenTime::parse(written).ok_or(EXPECTED)?;
        if self.is_offset_assumed && written.offset.is_some_and(|offset| offset != Offset::UTC) {
            return Err("this time has a UTC offset, so `time-zero` needs one too".to_owned());
        }
        let offset = written.offset.unwrap_or(self.offset);
        let day = offset.to_datetime(self.timestamp(self.offset_of(day))).date();
        wall_time(written.date.unwrap_or(day).to_datetime(written.time), offset)
    }
}

fn wall_time(time: DateTime, offset: Offset) -> Result<WallTime, String> {
    let stamp = offset.to_timestamp(time).ok().filter(|_| YEARS.contains(&time.year()));
    let nanos = stamp.and_then(|stamp| i64::try_from(stamp.as_nanosecond()).ok());
    let expected = || format!("expected a year from {} to {}", YEARS.start(), YEARS.end());
    nanos.map(WallTime).ok_or_else(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn london() -> Calendar {
        Calendar::new("2017-10-27T14:10:00+01:00").expect("a calendar")
    }

    #[test]
    fn calendar_formats_local_time() {
        let calendar = london();
        assert_eq!(calendar.zero().unix(), 1_509_109_800);
        assert_eq!(calendar.time(0.0), "14:10:00");
        assert_eq!(calendar.time(3780.0), "15:13:00");
        assert_eq!(calendar.date(-14.0 * 86_400.0), "Fri 13 Oct 2017");
    }

    #[test]
    fn clock_time_is_resolved_on_the_date_of_a_moment() {
        let calendar = london();
        for written in ["15:31", "3:31 pm", "14:31 UTC", "2017-10-27 15:31", "2017-10-27T14:31:00Z"]
        {
            let at = calendar.moment(written, calendar.zero()).expect(written);
            assert_eq!(calendar.offset_of(at), 81.0 * 60.0, "{written}");
        }
    }

    #[test]
    fn time_zero_without_an_offset_is_utc_and_excludes_other_offsets() {
        let calendar = Calendar::new("2017-10-27T14:10:00").expect("a local time");
        assert_eq!(calendar.stamp(0.0), "2017-10-27T14:10:00.000+00:00");
        let error = calendar.moment("14:10+01:00", calendar.zero()).expect_err("two clocks");
        assert!(error.contains("`time-zero` needs one too"), "{error}");
    }

    #[test]
    fn time_zero_needs_a_date_that_clocks_can_show() {
        for wrong in ["14:10:00", "1970-01-01", "2201-01-01", "9999-12-31T23:59:59Z"] {
            assert!(Calendar::new(wrong).is_err(), "{wrong}");
        }
    }
}
