//! Where a run stops early: after an act, or at a time (`--until`).
//!
//! The time can also lie in the start-up before the first act or in the final checks after the last one, because
//! violations occur there too.

use std::time::Duration;

use harness_env::WallTime;
use serde::{Deserialize, Serialize};

use crate::outcome::command;
use crate::recipe::time;
use crate::{Outcome, Request, Scenario, escape, suggest};

/// How far a stop time can lie before the first act or after the last one.
const MARGIN: Duration = Duration::from_hours(1);
const NANOS_PER_MILLI: i64 = 1_000_000;

/// When a violation occurred, and what makes it the same as one in another run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ViolationDetail {
    /// When it first showed, in seconds from the scenario's zero.
    pub at: f64,
    /// Tells it from other violations of its checker, without times or machines: an assertion, or a crash message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub identity: String,
}

impl ViolationDetail {
    /// Returns the detail of a violation that its checker identifies.
    pub fn at(at: f64) -> Self {
        ViolationDetail { at, identity: String::new() }
    }
}

impl Scenario {
    /// Returns the canonical spelling of an act name or a time, for [`Request::until`].
    ///
    /// # Errors
    /// The text is neither.
    pub fn parse_until(&self, text: &str) -> Result<String, String> {
        match self.act(text) {
            Some(act) => Ok(act.name.clone()),
            None if text.contains([':', '+']) => self.stop_time(text).map(|at| self.stop_text(at)),
            None if crate::parse_duration(text).is_some() => {
                Err(format!("a relative time starts with `+`; did you mean `+{text}`?"))
            }
            None => {
                let help = suggest::allowed(text, self.acts.iter().map(|act| act.name.as_str()));
                let example = self.stop_text(self.main_act().starts.plus(Duration::from_secs(5)));
                let name = &self.name;
                Err(format!(
                    "`{name}` has no such act, and this is not a time like {example}; {help}"
                ))
            }
        }
    }

    /// Returns the value of `--until` that stops a millisecond before `at`, in seconds from time zero.
    pub(crate) fn until_before(&self, at: f64) -> String {
        let millis = (at * 1e3).round() as i64 - 1;
        let before = WallTime(self.calendar.zero().0 + millis * NANOS_PER_MILLI);
        let text = self.stop_text(before);
        // The gap before an act is not simulated, but a stop at the act's start precedes its first event.
        match self.stop_time(&text) {
            Ok(_) => text,
            Err(_) => self.stop_text(WallTime(before.0 + NANOS_PER_MILLI)),
        }
    }

    fn stop_time(&self, text: &str) -> Result<WallTime, String> {
        time::parse(self, text).or_else(|(mistake, help)| {
            let end = self.acts.last().map(|act| act.starts.plus(act.lasts_at_most()));
            let boot = self.acts.first().map(|it| WallTime(it.starts.0 - MARGIN.as_nanos() as i64));
            let outside = end.into_iter().chain(boot).find_map(|from| {
                let days = [from, from.plus(MARGIN)].into_iter();
                days.filter_map(|day| self.calendar.moment(text, day).ok())
                    .find(|at| (from..=from.plus(MARGIN)).contains(at))
            });
            outside.ok_or_else(|| format!("{mistake}; {help}"))
        })
    }

    /// Formats a clock time, with its date if it would be ambiguous.
    fn stop_text(&self, at: WallTime) -> String {
        let millis = (at.0 - self.calendar.zero().0).div_euclid(NANOS_PER_MILLI);
        let offset = millis as f64 / 1e3;
        let (clock, stamp) = (self.calendar.precise_time(offset), self.calendar.stamp(offset));
        let clock = clock.trim_end_matches(".000");
        let meant = self.calendar.moment(&stamp, at);
        if self.stop_time(clock) == meant { clock.to_owned() } else { stamp }
    }
}

impl Request {
    /// Returns the time at which the run stops, if [`Request::until`] is a time.
    pub fn stop_time(&self) -> Option<WallTime> {
        let until = self.until.as_deref().filter(|it| self.scenario.act(it).is_none())?;
        self.scenario.stop_time(until).ok()
    }
}

impl Outcome {
    /// Returns one item for each violation, or none if an earlier release stored the outcome.
    pub fn violation_details(&self) -> &[ViolationDetail] {
        self.classification.as_ref().map_or_default(|it| &it.violations[..])
    }

    /// Returns the command that stops the run just before a violation and saves its artifacts.
    pub fn stop_command(&self, scenario: &Scenario, violation: usize) -> Option<String> {
        let options = stop_options(scenario, self.violation_details().get(violation)?.at);
        Some(format!("{} {options}", command("run", scenario, &self.settings, self.seed)))
    }

    /// Says where `--until` stopped the run, and which final checks it skipped.
    pub fn describe_stop(&self, scenario: &Scenario) -> Option<String> {
        let until = self.until.as_deref()?;
        let place = if scenario.act(until).is_some() { "after the act" } else { "at" };
        let mut text = format!("the run stopped {place} {until}");
        if let Some(known) = self.classification.as_ref().filter(|it| !it.skipped_checks.is_empty())
        {
            text +=
                &format!("; final checks that did not run: {}", known.skipped_checks.join(", "));
        }
        Some(text)
    }
}

/// Returns the options that stop a run just before `at`, in seconds from time zero.
pub fn stop_options(scenario: &Scenario, at: f64) -> String {
    format!("--until {} --artifacts artifacts", escape::shell(&scenario.until_before(at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario() -> Scenario {
        let text = r#"
            title = "Two nights"
            world = "machines"
            time-zero = 2026-01-05T23:59:00Z
            machine = [{ name = "m", command = "a" }]
            client = [{ command = "b" }]
            act = [
                { name = "eve", starts = 2026-01-01T23:59:00Z, ends = "+20s" },
                { name = "night", starts = 2026-01-05T23:59:00Z, ends = "+55s" },
            ]
        "#;
        Scenario::parse("nights", "nights.toml", text).expect("a valid scenario")
    }

    #[test]
    fn until_is_an_act_or_a_time_of_the_run() {
        for (text, expected) in [
            ("Eve", "eve"),
            ("23:59:13", "23:59:13"),
            ("+1250ms", "23:59:01.250"),
            ("eve+3s", "2026-01-01T23:59:03.000+00:00"),
            ("23:58:50", "23:58:50"),
            ("0:00:04", "00:00:04"),
        ] {
            assert_eq!(scenario().parse_until(text).as_deref(), Ok(expected));
            assert_eq!(scenario().parse_until(expected).as_deref(), Ok(expected));
        }
        for wrong in ["nigth", "", "12:00", "25:00", "+2h", "2026-01-03T23:59:00Z"] {
            assert!(scenario().parse_until(wrong).is_err_and(|it| it.contains("night")), "{wrong}");
        }
    }

    #[test]
    fn until_suggests_a_plus_before_a_duration() {
        for text in ["13s", "1250ms", "1m10s"] {
            let error = scenario().parse_until(text).expect_err(text);
            assert!(error.ends_with(&format!("did you mean `+{text}`?")), "{error}");
        }
    }

    #[test]
    fn stop_before_a_violation_is_never_in_the_gap_between_acts() {
        let times = [17.0, 0.0, 65.002].map(|at| scenario().until_before(at));
        assert_eq!(times, ["23:59:16.999", "23:59:00", "00:00:05.001"]);
    }
}
