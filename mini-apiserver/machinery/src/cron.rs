//! Schedules of CronJobs: five fields, a name such as `@daily`, or `@every` with a duration.

use jiff::civil::{DateTime, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use crate::go;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// A parsed schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    weekdays: u64,
    /// Whether days of the month and of the week are both restricted: then one of them suffices.
    is_either_day: bool,
    /// The seconds of `@every`, and the time from which they count.
    interval: Option<i64>,
    start: i64,
}

impl Schedule {
    /// Parses a schedule.
    ///
    /// # Errors
    /// The message of Kubernetes (github.com/robfig/cron/v3).
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = match text {
            "" => return Err("empty spec string".to_string()),
            "@yearly" | "@annually" => "0 0 1 1 *",
            "@monthly" => "0 0 1 * *",
            "@weekly" => "0 0 * * 0",
            "@daily" | "@midnight" => "0 0 * * *",
            "@hourly" => "0 * * * *",
            text if text.starts_with("@every ") => {
                let duration = &text["@every ".len()..];
                let interval = go::parse_duration(duration).ok_or_else(|| {
                    format!("failed to parse duration {text}: time: invalid duration {duration:?}")
                })?;
                let interval = Some(interval.as_secs().max(1));
                return Ok(Schedule { interval, ..Schedule::default() });
            }
            text if text.starts_with('@') => {
                return Err(format!("unrecognized descriptor: {text}"));
            }
            text => text,
        };
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [minutes, hours, days, months, weekdays] = fields[..] else {
            let found = fields.len();
            return Err(format!(
                "expected exactly 5 fields, found {found}: [{}]",
                fields.join(" ")
            ));
        };
        // A star with a step restricts the days too.
        let is_free =
            |field: &str| field.split(',').any(|it| matches!(it, "*" | "?" | "*/1" | "?/1"));
        Ok(Schedule {
            minutes: field(minutes, 0, 59, &[])?,
            hours: field(hours, 0, 23, &[])?,
            days: field(days, 1, 31, &[])?,
            months: field(months, 1, 12, &MONTHS)?,
            weekdays: field(weekdays, 0, 6, &DAYS)?,
            is_either_day: !is_free(days) && !is_free(weekdays),
            ..Schedule::default()
        })
    }

    /// Sets the time from which the intervals of `@every` count, in Unix seconds.
    #[must_use]
    pub fn since(self, start: i64) -> Self {
        Schedule { start, ..self }
    }

    /// Returns the first time after `after`, both in Unix seconds. An unknown or empty time zone is
    /// UTC. Returns `None` if there is no such time within five years, for example on 30 February.
    pub fn next(&self, after: i64, zone: &str) -> Option<i64> {
        if let Some(interval) = self.interval {
            return Some(after + interval - (after - self.start).rem_euclid(interval));
        }
        let zone = if zone.is_empty() {
            TimeZone::UTC
        } else {
            TimeZone::get(zone).unwrap_or(TimeZone::UTC)
        };
        let start = Timestamp::from_second(after).ok()?.to_zoned_datetime(zone.clone()).datetime();
        let start = start.checked_add(1.minute()).ok()?;
        let mut time = start.date().at(start.hour(), start.minute(), 0, 0);
        let end = start.checked_add(5.years()).ok()?;
        while time < end {
            let midnight = time.date().at(0, 0, 0, 0);
            time = if !has(self.months, time.month()) {
                time.date().first_of_month().at(0, 0, 0, 0).checked_add(1.month()).ok()?
            } else if !self.has_day(time) {
                midnight.checked_add(1.day()).ok()?
            } else if !has(self.hours, time.hour()) {
                midnight.checked_add((i64::from(time.hour()) + 1).hours()).ok()?
            } else if !has(self.minutes, time.minute()) {
                time.checked_add(1.minute()).ok()?
            } else {
                let found = time.to_zoned_datetime(zone.clone()).ok()?.timestamp().as_second();
                if found > after {
                    return Some(found);
                }
                time.checked_add(1.minute()).ok()?
            };
        }
        None
    }

    fn has_day(&self, time: DateTime) -> bool {
        let day = has(self.days, time.day());
        let weekday = has(self.weekdays, Weekday::to_sunday_zero_offset(time.weekday()));
        if self.is_either_day { day || weekday } else { day && weekday }
    }
}

fn has(bits: u64, value: i8) -> bool {
    bits & (1 << value) != 0
}

/// Parses a field to the bits of its values.
fn field(text: &str, least: u32, most: u32, names: &[&str]) -> Result<u64, String> {
    let number = |part: &str| {
        let name = names.iter().position(|name| part.eq_ignore_ascii_case(name));
        match (name, part.parse::<u32>()) {
            (Some(at), _) => Ok(at as u32 + least),
            (None, Ok(number)) => Ok(number),
            (None, Err(_)) => Err(format!(
                "failed to parse int from {part}: strconv.Atoi: parsing {part:?}: invalid syntax"
            )),
        }
    };
    let mut bits = 0;
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let (range, step) = match part.split_once('/') {
            Some((range, step)) => (range, Some(number(step)?)),
            None => (part, None),
        };
        let (first, last) = match range.split_once('-') {
            _ if matches!(range, "*" | "?") => (least, most),
            Some((first, last)) => (number(first)?, number(last)?),
            // `3/10` means from 3 on.
            None if step.is_some() => (number(range)?, most),
            None => (number(range)?, number(range)?),
        };
        if first < least {
            return Err(format!("beginning of range ({first}) below minimum ({least}): {part}"));
        }
        if last > most {
            return Err(format!("end of range ({last}) above maximum ({most}): {part}"));
        }
        if first > last {
            return Err(format!(
                "beginning of range ({first}) beyond end of range ({last}): {part}"
            ));
        }
        let step = step.unwrap_or(1);
        if step == 0 {
            return Err(format!("step of range should be a positive number: {part}"));
        }
        for value in (first..=last).step_by(step as usize) {
            bits |= 1 << value;
        }
    }
    Ok(bits)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn next_time_satisfies_all_fields() {
        for (schedule, after, expected) in [
            ("*/5 * * * *", "2026-12-17T22:01:00Z", "2026-12-17T22:05:00Z"),
            ("0 0 * * *", "2026-12-31T00:00:00Z", "2027-01-01T00:00:00Z"),
            ("30 4 1,15 * 5", "2026-12-02T00:00:00Z", "2026-12-04T04:30:00Z"),
            ("0 0 */10 * 5", "2026-12-02T00:00:00Z", "2026-12-04T00:00:00Z"),
            ("0 9 * * mon-fri", "2026-12-18T10:00:00Z", "2026-12-21T09:00:00Z"),
            ("0 0 29 2 *", "2026-01-01T00:00:00Z", "2028-02-29T00:00:00Z"),
        ] {
            let second = |text: &str| text.parse::<Timestamp>().unwrap().as_second();
            let schedule = Schedule::parse(schedule).unwrap();
            assert_eq!(schedule.next(second(after), ""), Some(second(expected)), "{schedule:?}");
        }
        assert_eq!(Schedule::parse("0 0 30 2 *").unwrap().next(0, ""), None);
    }

    #[test]
    fn intervals_count_from_the_start() {
        let schedule = Schedule::parse("@every 1m30.5s").unwrap().since(1000);
        assert_eq!([1000, 1089, 1090].map(|it| schedule.next(it, "").unwrap()), [1090, 1090, 1180]);
    }

    #[test]
    fn times_follow_the_time_zone_with_its_daylight_saving() {
        let schedule = Schedule::parse("0 9 * * *").unwrap();
        for (after, expected) in [
            ("2026-12-17T10:00:00Z", "2026-12-18T08:00:00Z"),
            ("2026-07-01T10:00:00Z", "2026-07-02T07:00:00Z"),
        ] {
            let second = |text: &str| text.parse::<Timestamp>().unwrap().as_second();
            assert_eq!(schedule.next(second(after), "Europe/Berlin"), Some(second(expected)));
        }
    }

    #[test]
    fn invalid_schedule_gives_the_message_of_kubernetes() {
        let error = Schedule::parse("often").unwrap_err();
        assert_eq!(error, "expected exactly 5 fields, found 1: [often]");
        for text in ["60 * * * *", "* * 0 * *", "5-1 * * * *", "*/0 * * * *", "@often"] {
            assert!(Schedule::parse(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn parser_never_panics(text in "[0-9*/,a-z@ -]{0,20}") {
            let _ = Schedule::parse(&text);
        }
    }
}
