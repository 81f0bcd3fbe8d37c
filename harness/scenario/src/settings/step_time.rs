//! Settings that move steps to another time: `mesh-restart=forced@14:40`.
//!
//! The time after the `@` is that of the factor's first step; its later steps keep their distance.
//! The time is a part of the level, so that cached runs and replay commands contain it.

use std::time::Duration;

use crate::{Act, Calendar, Scenario, Settings, Step, parse_duration};

fn first_step<'a>(act: &'a Act, factor: &str) -> Option<&'a Step> {
    act.steps.iter().find(|step| step.factor.as_deref() == Some(factor))
}

/// Parses a clock time or an offset. Returns the duration from the beginning of the act.
pub(crate) fn parse(calendar: &Calendar, act: &Act, time: &str) -> Option<Duration> {
    if let Some(offset) = time.trim_start().strip_prefix('+') {
        return parse_duration(offset);
    }
    let on = |day| calendar.moment(time, day).ok().filter(|wall| *wall >= act.starts);
    let after_midnight = || {
        let wall = on(act.starts.plus(Duration::from_hours(24)));
        wall.filter(|wall| wall.since(act.starts) <= act.lasts_at_most())
    };
    on(act.starts).or_else(after_midnight).map(|wall| wall.since(act.starts))
}

/// Checks a time for the steps of a factor. An error has a message and the allowed values.
pub(crate) fn check(scenario: &Scenario, factor: &str, time: &str) -> Result<(), (String, String)> {
    let mut acts = scenario.acts.iter().filter(|act| first_step(act, factor).is_some());
    let (Some(act), None) = (acts.next(), acts.next()) else {
        let message = format!("`{factor}` has no steps, or steps in several acts");
        return Err((message, "omit the `@` and the time".to_owned()));
    };
    let help = "expected a clock time like 14:40 or 14:40:30 on the day of the act, or an offset \
                like +2m from its beginning";
    let Some(at) = parse(&scenario.calendar, act, time) else {
        return Err((format!("`{time}` is not a time in the act {}", act.name), help.to_owned()));
    };
    if at > act.lasts_at_most() {
        let message = format!("{time} is later than the end of the act {}", act.name);
        return Err((message, help.to_owned()));
    }
    Ok(())
}

impl Scenario {
    /// Returns the time of a step with `settings`, from the beginning of the act.
    pub fn step_time(&self, act: &Act, step: &Step, settings: &Settings) -> Duration {
        let moved = step.factor.as_deref().and_then(|factor| {
            let to = parse(&self.calendar, act, settings.start_override(factor)?)?;
            Some(to + step.at.saturating_sub(first_step(act, factor)?.at))
        });
        moved.unwrap_or(step.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::find;

    fn set(given: &str) -> Result<(Scenario, Settings), String> {
        let scenario = find("monzo-2017").expect("a valid built-in scenario");
        let mut settings = scenario.defaults();
        settings.set(&scenario, given).map_err(|error| error.to_string())?;
        Ok((scenario, settings))
    }

    fn times(given: &str, act: &str, factor: &str) -> Vec<u64> {
        let (scenario, settings) = set(given).expect(given);
        let act = scenario.act(act).expect("an act");
        let steps = act.steps.iter().filter(|step| step.factor.as_deref() == Some(factor));
        steps.map(|step| scenario.step_time(act, step, &settings).as_secs()).collect()
    }

    #[test]
    fn time_after_a_level_moves_the_step() {
        assert_eq!(times("mesh-restart=forced", "outage", "mesh-restart"), [19 * 60]);
        assert_eq!(times("mesh-restart=forced@14:40", "outage", "mesh-restart"), [33 * 60]);
        assert_eq!(times("mesh-restart=forced@+2m", "outage", "mesh-restart"), [120]);
    }

    #[test]
    fn later_steps_of_a_factor_keep_their_distance_to_the_first() {
        assert_eq!(times("etcd-restart=on", "morning", "etcd-restart"), [60, 97, 97, 97]);
        for time in ["09:02", "9:02", " 9:02 AM", "+2 min", "8:02 UTC"] {
            let times = times(&format!("Etcd-Restart=On@{time}"), "morning", "etcd-restart");
            assert_eq!(times, [120, 157, 157, 157], "{time}");
        }
    }

    #[test]
    fn level_is_the_text_before_the_time() {
        let (_, settings) = set("mesh-restart=forced@14:40:30").expect("a time");
        assert_eq!(settings.level("mesh-restart"), "forced");
        assert_eq!(settings.start_override("mesh-restart"), Some("14:40:30"));
        assert_eq!(settings.start_override("ledger-deploy"), None);
    }

    #[test]
    fn invalid_time_is_rejected_with_the_reason() {
        for (given, message) in [
            ("mesh-restart=forced@quarter past", "`quarter past` is not a time in the act outage"),
            ("mesh-restart=forced@", "`` is not a time in the act outage"),
            ("mesh-restart=forced@13:00", "`13:00` is not a time in the act outage"),
            ("mesh-restart=forced@16:00", "16:00 is later than the end of the act outage"),
            ("linkerd=0.9.1@14:40", "`linkerd` has no steps"),
            ("mesh-restart=sometimes@14:40", "`mesh-restart` has no level `sometimes`"),
        ] {
            let error = set(given).expect_err(given);
            assert!(error.contains(message), "{error}");
        }
    }
}
