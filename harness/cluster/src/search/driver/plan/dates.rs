//! Plans the runs in which the wall clock reaches a special moment during the test.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::civil::{Date, date};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::candidate::Passed;
use crate::model::schedule::{Crossing, Schedule};
use crate::search::shared::durations::whole_millis;

/// The days that begin at those midnights. All are after the default start, on which disks are prepared.
const NEW_YEAR: Date = date(2028, 1, 1);
/// The leap day, the day after it, an ordinary day, and the day after a month of 30 days.
const OTHER_DAYS: [Date; 4] =
    [date(2028, 2, 29), date(2028, 3, 1), date(2027, 1, 15), date(2027, 5, 1)];
const FIRST_DAY: Date = date(2027, 1, 2);
/// A program that lists time zones opens hundreds.
const ZONES_MAX: usize = 3;

/// Returns the schedules for a baseline, the most telling first.
pub(crate) fn crossings(Passed { schedule, trace, .. }: &Passed) -> Vec<Schedule> {
    let midnight = |day: Date, zone: &TimeZone| {
        day.to_zoned_datetime(zone.clone()).expect("it is a valid day").timestamp()
    };
    let mut moments = vec![midnight(NEW_YEAR, &TimeZone::UTC)];
    // In-process hosts have the zone of this process.
    let names = trace.observed.zones.iter().cloned().chain(std::env::var("TZ"));
    let zones = names.filter_map(|name| {
        let name = name.trim_prefix(":").trim_prefix("posix/");
        TimeZone::get(name).or_else(|_| TimeZone::posix(name)).ok()
    });
    let is_utc = |zone: &TimeZone| {
        midnight(NEW_YEAR, zone) == moments[0] && changes(zone, moments[0]).next().is_none()
    };
    let zones = Vec::from_iter(zones.filter(|zone| !is_utc(zone)).take(ZONES_MAX));
    moments.extend(zones.iter().flat_map(|zone| changes(zone, midnight(FIRST_DAY, zone))));
    moments.push(midnight(OTHER_DAYS[0], &TimeZone::UTC));
    moments.extend(zones.iter().map(|zone| midnight(NEW_YEAR, zone)));
    moments.extend(OTHER_DAYS[1..].iter().map(|day| midnight(*day, &TimeZone::UTC)));
    let mut known = BTreeSet::new();
    moments.retain(|moment| known.insert(*moment));

    // Half of the test's time, and then the calls after a half, a quarter and three quarters of its work.
    let calls = Vec::from_iter(BTreeSet::from_iter(trace.points.iter().map(|point| point.at)));
    let at_calls = [2, 1, 3].map(|quarters| calls.get(calls.len() * quarters / 4).copied());
    let times = [trace.length / 2].into_iter().chain(at_calls.into_iter().flatten());
    let mut schedules = Vec::new();
    for (round, time) in times.enumerate() {
        let after = whole_millis(trace.start + time) + Duration::from_millis(1);
        // The end of the year is also that of a month and of a day.
        for moment in moments.iter().take(if round < 2 { usize::MAX } else { 1 }) {
            let crossing = Some(Crossing { second: moment.as_second(), after });
            let schedule = Schedule { crossing, ..schedule.clone() };
            schedules.extend(Some(schedule).filter(|it| !schedules.contains(it)));
        }
    }
    schedules
}

/// Returns the changes of daylight saving time within a year.
fn changes(zone: &TimeZone, start: Timestamp) -> impl Iterator<Item = Timestamp> {
    let end = start + SignedDuration::from_hours(365 * 24);
    zone.following(start).map(|change| change.timestamp()).take_while(move |it| *it < end)
}

/// Returns the runs that have to pass for the failure of this one to count: half a day before its crossing, and on the
/// day after the next. Whatever has expired stays so, whereas a bug of 29 February ends with that day.
pub(crate) fn controls(schedule: &Schedule) -> Vec<Schedule> {
    const HOUR: i64 = 3600;
    let moved = |Crossing { second, after }| {
        [-12 * HOUR, 36 * HOUR].map(|shift| Some(Crossing { second: second + shift, after }))
    };
    schedule
        .crossing
        .into_iter()
        .flat_map(moved)
        .map(|crossing| Schedule { crossing, ..schedule.clone() })
        .collect()
}

#[test]
fn loaded_zone_adds_its_changes_and_its_midnight() {
    let mut run = Passed::default();
    run.trace.observed.zones = ["UTC", "Europe/Berlin", "tzdata.zi"].map(str::to_owned).into();
    let lines = Vec::from_iter(crossings(&run).iter().map(Schedule::one_line));
    let expected = [
        "2028-01-01T00:00:00Z",
        "2027-03-28T01:00:00Z",
        "2027-10-31T01:00:00Z",
        "2028-02-29T00:00:00Z",
        "2027-12-31T23:00:00Z",
    ];
    assert_eq!(lines[..5], expected.map(|moment| format!("reach {moment} after 1ms")));
}

#[test]
fn zone_can_be_a_posix_rule() {
    let mut run = Passed::default();
    run.trace.observed.zones = vec!["CET-1CEST,M3.5.0,M10.5.0/3".to_owned()];
    assert_eq!(crossings(&run)[2].one_line(), "reach 2027-10-31T01:00:00Z after 1ms");
}
