//! Finds the time window in which a step leads to the severity of the run.
//!
//! Bisection finds both ends, which assumes that there is one window. Five more runs with the step
//! between the ends check this assumption; if one of them does not reach the severity, the window
//! has holes. An inconclusive run limits the bisection, but its time is not reported as safe.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::step_order::{MovableStep, movable_steps, with_step_at};
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_analysis::stats::Verdict;
use harness_scenario::outcome::Severity;
use harness_scenario::{Calendar, End};

/// The precision of the ends is a fortieth of the act, within these seconds.
const RESOLUTION_MIN: i64 = 5;
const RESOLUTION_MAX: i64 = 120;
/// The number of times to check between the ends.
const INNER_SAMPLES: i64 = 5;

/// The times at which a step leads to the severity. All are seconds from the scenario's zero.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The factor of the step.
    pub factor: String,
    /// The time of the step in the run.
    pub taken: i64,
    /// The earliest time in the window.
    pub earliest: i64,
    /// The latest time before the window; none if that run is inconclusive, or the first time tried is in it.
    pub not_yet: Option<i64>,
    /// The latest time in the window.
    pub latest: i64,
    /// The earliest time after the window; none if that run is inconclusive, or the last time tried is in it.
    pub no_more: Option<i64>,
    /// Times between the ends that do not lead to the severity.
    pub holes: Vec<i64>,
}

impl Window {
    fn without_times(mut self, times: &[i64]) -> Self {
        self.not_yet.take_if(|time| times.contains(time));
        self.no_more.take_if(|time| times.contains(time));
        self.holes.retain(|time| !times.contains(time));
        self
    }

    /// Returns the times that were tried and do not lead to the severity, in order.
    pub fn excluded(&self) -> impl Iterator<Item = i64> {
        self.not_yet.into_iter().chain(self.holes.iter().copied()).chain(self.no_more)
    }

    /// Describes the window by times that were tried: `mesh-restart from 14:07:00 until 15:20:00, not
    /// at 15:21:30`.
    pub fn describe(&self, calendar: &Calendar) -> String {
        let clock = |at: i64| calendar.time(at as f64);
        let excluded: Vec<String> = self.excluded().map(clock).collect();
        let but = match excluded.is_empty() {
            true => String::new(),
            false => format!(", not at {}", excluded.join(", ")),
        };
        let (from, until) = (clock(self.earliest), clock(self.latest));
        format!("{} from {from} until {until}{but} (a few times tried, with one seed)", self.factor)
    }
}

fn resolution(start: i64, end: i64) -> i64 {
    ((end - start) / 40).clamp(RESOLUTION_MIN, RESOLUTION_MAX)
}

/// The search for one window, without the runs themselves.
#[derive(Clone, Debug)]
pub struct WindowSearch {
    resolution: i64,
    taken: i64,
    start: i64,
    end: i64,
    earliest: i64,
    not_yet: Option<i64>,
    latest: i64,
    no_more: Option<i64>,
    began: bool,
    inside: bool,
    holes: Vec<i64>,
}

impl WindowSearch {
    /// Starts a search between `start` and `end`. `taken` is a time in the window.
    pub fn new(start: i64, taken: i64, end: i64) -> Self {
        WindowSearch {
            resolution: resolution(start, end),
            taken,
            start: start.min(taken),
            end: end.max(taken),
            earliest: taken,
            not_yet: None,
            latest: taken,
            no_more: None,
            began: false,
            inside: false,
            holes: Vec::new(),
        }
    }

    /// Returns the times to simulate next; none at the end of the search.
    pub fn next(&self) -> Vec<i64> {
        let mut times = Vec::new();
        if !self.began {
            times.extend([self.start, self.end]);
            times.retain(|time| *time != self.taken);
            return times;
        }
        let middle = |a: i64, b: i64| (b - a > self.resolution).then_some(a + (b - a) / 2);
        times.extend(self.not_yet.and_then(|not_yet| middle(not_yet, self.earliest)));
        times.extend(self.no_more.and_then(|no_more| middle(self.latest, no_more)));
        if times.is_empty() && !self.inside {
            let step = (self.latest - self.earliest) / (INNER_SAMPLES + 1);
            times
                .extend((1..=INNER_SAMPLES).filter(|_| step > 0).map(|n| self.earliest + n * step));
        }
        times
    }

    /// Records for each time of [`WindowSearch::next`] whether it leads to the severity.
    pub(crate) fn record_results(&mut self, tried: &[(i64, bool)]) {
        let ends_are_found = self.began && self.ends_are_found();
        for (time, leads) in tried.iter().copied() {
            if ends_are_found {
                if !leads {
                    self.holes.push(time);
                }
            } else if time < self.taken {
                if leads { self.earliest = time } else { self.not_yet = Some(time) }
            } else if leads {
                self.latest = time;
            } else {
                self.no_more = Some(time);
            }
        }
        self.inside |= ends_are_found;
        self.began = true;
    }

    fn ends_are_found(&self) -> bool {
        self.not_yet.is_none_or(|not_yet| self.earliest - not_yet <= self.resolution)
            && self.no_more.is_none_or(|no_more| no_more - self.latest <= self.resolution)
    }

    pub(super) fn window(self, factor: &str) -> Window {
        let WindowSearch { taken, earliest, not_yet, latest, no_more, holes, .. } = self;
        let factor = factor.to_owned();
        Window { factor, taken, earliest, not_yet, latest, no_more, holes }
    }
}

/// Finds the windows of all steps of the main act that ran and can be moved. Steps whose forced
/// level a constraint forbids are left out.
///
/// # Errors
/// As [`Runs::execute`].
pub fn windows(
    runs: &Runs,
    base: &Arc<RunSummary>,
    target: Severity,
) -> Result<Vec<Window>, String> {
    let scenario = runs.scenario().clone();
    let act = scenario.main_act();
    let start = scenario.calendar.offset_of(act.starts);
    let end = match act.end {
        End::At(end) => scenario.calendar.offset_of(end),
        End::Settled { .. } => base.ended(),
    };
    let mut steps = movable_steps(&scenario, base);
    steps.retain(|step| {
        // Constraints do not depend on the time of a step.
        let settings = with_step_at(&scenario, &base.key.settings, step.factor, step.due);
        let what = format!("{} at another time", step.factor.name);
        settings.is_some_and(|settings| runs.allows(&what, &settings))
    });
    let search = |step: &MovableStep| {
        // A step at the very end of the act would have no effect within the run.
        let (start, end) = (start.ceil() as i64, end.floor() as i64);
        WindowSearch::new(start, step.due.round() as i64, end - resolution(start, end))
    };
    let mut searches: Vec<WindowSearch> = steps.iter().map(search).collect();
    let mut inconclusive = vec![Vec::new(); searches.len()];
    loop {
        let mut points = Vec::new();
        for (n, search) in searches.iter().enumerate() {
            points.extend(search.next().into_iter().map(|time| (n, time)));
        }
        if points.is_empty() {
            break;
        }
        let query = |(n, time): &(usize, i64)| {
            let settings = &base.key.settings;
            let settings = with_step_at(&scenario, settings, steps[*n].factor, *time as f64)
                .ok_or_else(|| format!("{} cannot be moved", steps[*n].factor.name))?;
            Ok::<_, String>(RunQuery::new(settings, base.seed, Extent::UntilSeverity(target)))
        };
        let queries: Vec<RunQuery> = points.iter().map(query).collect::<Result<_, _>>()?;
        let rows = runs.execute("steps at other times", &queries)?;
        let mut tried: Vec<Vec<(i64, bool)>> = vec![Vec::new(); searches.len()];
        for ((n, time), row) in points.into_iter().zip(rows) {
            let verdict = runs.judge(&row, target);
            inconclusive[n].extend((verdict == Verdict::Undetermined).then_some(time));
            tried[n].push((time, verdict == Verdict::Fail));
        }
        for (search, tried) in searches.iter_mut().zip(tried) {
            if !tried.is_empty() {
                search.record_results(&tried);
            }
        }
    }
    let found = searches.into_iter().zip(&steps);
    let found = found.map(|(search, step)| search.window(&step.factor.name));
    Ok(found.zip(inconclusive).map(|(window, times)| window.without_times(&times)).collect())
}
