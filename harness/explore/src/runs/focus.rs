//! Decides whether another run has one outage of a run, whatever its severity is.
//!
//! Other seeds and settings shift an outage, so its times cannot be compared exactly. A journey has
//! the same failure if it fails after its previous outage, and before both its next one and the next
//! step. A later failure may be the work of that step, which cannot have caused this outage, unless it
//! takes most of the same time.

use std::ops::Range;

use super::summary::RunSummary;
use harness_scenario::Scenario;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{FailingJourney, OutagePeriod};

/// What an analysis studies in place of a severity.
#[derive(Clone, Debug)]
pub(crate) enum Subject {
    Outage(Box<Focus>),
    /// Any violation that the checker with this name finds.
    Violation(String),
}

impl Subject {
    /// Returns since when a run has it. Checkers judge a run at its end.
    pub fn since_in(&self, run: &RunSummary) -> Option<i64> {
        match self {
            Subject::Outage(focus) => focus.period_in(run).map(|period| period.start),
            Subject::Violation(checker) => {
                run.violations.iter().any(|it| it.checker == *checker).then(|| run.ended() as i64)
            }
        }
    }
}

/// One outage as the target of an analysis.
#[derive(Clone, Debug)]
pub struct Focus {
    /// The outage.
    pub outage: OutagePeriod,
    /// For each of its journeys, the time in which a failure counts as the same.
    windows: Vec<Range<i64>>,
}

impl Focus {
    /// Selects an outage of a run by its number, from 1 for the largest loss.
    ///
    /// # Errors
    /// The run has fewer outages.
    pub fn of(scenario: &Scenario, run: &RunSummary, number: usize) -> Result<Self, String> {
        let Some(outage) = number.checked_sub(1).and_then(|n| run.outages.get(n)) else {
            let calendar = &scenario.calendar;
            let all =
                (1..).zip(&run.outages).map(|(n, one)| format!("{n}: {}", one.describe(calendar)));
            let all = all.reduce(|all, one| format!("{all}; {one}"));
            let all = all.unwrap_or_else(|| "no journey fails for a minute".to_owned());
            return Err(format!("the run with seed {} has no outage {number} ({all})", run.seed));
        };
        let (decided, patience) =
            (outage.decided_at(scenario), scenario.workload.patience.as_secs_f64());
        let steps = run.steps.iter().filter(|step| step.result.may_matter());
        let later = steps.map(|step| step.decided_at()).filter(|at| *at >= decided);
        let next_step =
            later.map(|at| ((at - patience) / WIDTH as f64).floor() as i64 * WIDTH).min();
        let window = |own: &FailingJourney| {
            let others = periods(run, &own.name);
            let before = others.clone().map(|one| one.end).filter(|end| *end <= own.start).max();
            let next = others.map(|one| one.start).filter(|start| *start >= own.end).min();
            let next = next.map(|start| start.midpoint(own.end)).into_iter().chain(next_step).min();
            let end = next.map_or(i64::MAX, |next| next.max(own.start + 2 * WIDTH));
            before.map_or(i64::MIN, |end| end.midpoint(own.start))..end
        };
        Ok(Focus { windows: outage.journeys.iter().map(window).collect(), outage: outage.clone() })
    }

    /// Returns the periods of a run in which a journey of the outage has the same failure.
    fn matches<'r>(&self, run: &'r RunSummary) -> Vec<&'r FailingJourney> {
        let journeys = self.outage.journeys.iter().zip(&self.windows);
        let found = journeys.filter_map(|(own, window)| {
            let is_within = |one: &&FailingJourney| {
                let shared = one.end.min(own.end) - one.start.max(own.start);
                (one.start < window.end && one.end > window.start)
                    || 4 * shared > 3 * (own.end - own.start)
            };
            periods(run, &own.name)
                .filter(is_within)
                .min_by_key(|one| one.start.abs_diff(own.start))
        });
        found.collect()
    }

    /// Returns the lost time of the outages of a run that have its failures.
    pub(crate) fn lost_in(&self, run: &RunSummary) -> f64 {
        let found = self.matches(run);
        let own =
            run.outages.iter().filter(|it| it.journeys.iter().any(|one| found.contains(&one)));
        own.map(|outage| outage.lost_seconds).sum()
    }

    /// Returns the time of the outage in a run; none unless most of its journeys fail.
    pub(crate) fn period_in(&self, run: &RunSummary) -> Option<Range<i64>> {
        let found = self.matches(run);
        let (start, end) =
            (found.iter().map(|one| one.start).min()?, found.iter().map(|one| one.end).max()?);
        (2 * found.len() > self.windows.len()).then_some(start..end)
    }
}

fn periods<'r>(
    run: &'r RunSummary,
    journey: &str,
) -> impl Iterator<Item = &'r FailingJourney> + Clone {
    run.outages.iter().flat_map(|outage| &outage.journeys).filter(move |one| one.name == journey)
}
