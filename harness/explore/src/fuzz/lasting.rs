//! The search for failures that stay after their triggers have ended.
//!
//! All triggers end before the quiet time, the last part of the main act. A run counts only if its
//! steps really ended by then, and it still fails at its end.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;

use super::generators::{self, Generator};
use super::schedule::{INJECTION_PART, Injection, Schedule, draw_count, draw_swarm};
use super::search::{Failure, IsLate, Open, Plan, Search, search_schedule};
use super::triggers;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_scenario::outcome::StepOutcome;
use harness_scenario::{End, describe_duration};

/// A minute to recover, and the minute that is judged.
const QUIET_MIN: Duration = Duration::from_mins(2);
/// The part of the main act that must remain for triggers.
const TRIGGER_TIME_MIN: Duration = Duration::from_secs(60);
/// How often a generator draws to get a trigger that ends in time.
const DRAWS_MAX: usize = 8;

/// A search for lasting failures.
#[derive(Clone, Copy, Debug)]
pub struct LastingSearch<'p> {
    plan: &'p Plan,
    quiet: Duration,
}

impl<'p> LastingSearch<'p> {
    /// Creates a search. The default of `quiet` is 40 % of the main act, and at least two minutes.
    ///
    /// # Errors
    /// The quiet time is too short, or the main act has no fixed end or no room for it.
    pub fn new(plan: &'p Plan, quiet: Option<Duration>) -> Result<Self, String> {
        let act = plan.scenario.main_act();
        let (name, length) = (&act.name, act.lasts_at_most());
        if !matches!(act.end, End::At(_)) {
            return Err(format!("act {name} needs `ends`, because `settle-time` can end it early"));
        }
        let quiet = quiet.unwrap_or(length.mul_f64(1.0 - INJECTION_PART).max(QUIET_MIN));
        let text = |time: Duration| describe_duration(time.as_secs_f64());
        if quiet < QUIET_MIN {
            return Err(format!("the quiet time must be at least {}", text(QUIET_MIN)));
        }
        if length.saturating_sub(quiet) < TRIGGER_TIME_MIN {
            let [length, triggers, quiet] = [length, TRIGGER_TIME_MIN, quiet].map(text);
            return Err(format!(
                "act {name} lasts {length}, but needs {triggers} for triggers and a quiet time \
                 of {quiet}"
            ));
        }
        Ok(LastingSearch { plan, quiet })
    }

    /// Returns the least time between the end of the last trigger and the end of a run.
    pub fn quiet(&self) -> Duration {
        self.quiet
    }

    /// Checks that the scenario's own steps end before the quiet time. Otherwise no run would count.
    ///
    /// # Errors
    /// A step ends later, or the scenario cannot run.
    pub fn check_quiet_time(&self, seed: u64, runs: &Runs) -> Result<(), String> {
        let (scenario, row) = (&self.plan.scenario, self.execute(runs, seed)?);
        let Some(step) = self.late_step(&row) else { return Ok(()) };
        Err(format!(
            "step {} at {} overlaps the quiet time (the last {}); remove the step or lengthen \
             the act",
            step.keyword(),
            scenario.calendar.time(step.decided_at()),
            describe_duration(self.quiet.as_secs_f64())
        ))
    }

    /// Draws the triggers of a seed.
    pub fn draw(&self, seed: u64) -> Schedule {
        let mut rng = Rng::from_key(derive(seed, "lasting"));
        let mut all = generators::of(&self.plan.scenario);
        all.retain(|generator| self.draw_trigger(generator, &mut rng).is_some());
        let some = draw_swarm(&all, &mut rng);
        let mut injections: Vec<Injection> = (0..draw_count(&mut rng))
            .filter_map(|_| self.draw_trigger(rng.pick(&some)?, &mut rng))
            .collect();
        injections.sort_by(|a, b| a.at.total_cmp(&b.at));
        Schedule { injections }
    }

    /// Runs the triggers of a seed, and shrinks them to the fewest steps if the failure lasts.
    ///
    /// # Errors
    /// As [`fuzz_seed`](super::fuzz_seed).
    pub fn fuzz_seed(
        &self,
        seed: u64,
        open: Open<'_, '_>,
        is_late: IsLate,
    ) -> Result<Search, String> {
        let drawn = self.draw(seed).injections;
        let parts = Schedule { injections: drawn.iter().flat_map(split).collect() };
        let first = std::cell::OnceCell::new();
        let search = search_schedule(
            self.plan,
            seed,
            &parts,
            is_late,
            |row| self.failure(row),
            |changed| {
                let row = self.execute(&open(changed, seed)?, seed)?;
                first.get_or_init(|| Arc::clone(&row));
                Ok(row)
            },
        )?;
        let first = first.into_inner().expect("the whole schedule has run");
        let attempts =
            super::attempts::of(self.plan, &Schedule { injections: drawn.clone() }, &first)?;
        let search = Search { attempts, ..search };
        let mut search = super::search::with_whole_run(self.plan, search, open)?;
        if let Some(found) = &mut search.found {
            found.injections = join(&found.injections);
        }
        Ok(Search { drawn: drawn.len(), ..search })
    }

    fn draw_trigger(&self, generator: &Generator, rng: &mut Rng) -> Option<Injection> {
        let scenario = &self.plan.scenario;
        let span = (scenario.main_act().lasts_at_most() - self.quiet).as_secs();
        (0..DRAWS_MAX).find_map(|_| {
            let steps = generator.draw(rng, scenario)?;
            let room = span.saturating_sub(triggers::length(&steps)?.ceil() as u64);
            let at = (room > 0).then(|| rng.below(room) as f64)?;
            Some(Injection { kind: generator.name.to_owned(), at, steps })
        })
    }

    fn execute(&self, runs: &Runs, seed: u64) -> Result<Arc<RunSummary>, String> {
        let query = RunQuery::new(self.plan.settings.clone(), seed, Extent::FullRun);
        Ok(runs.execute("fuzzing", &[query])?.remove(0))
    }

    fn failure(&self, row: &RunSummary) -> Option<Failure> {
        // Lost data stays lost, whatever the journeys show.
        let losses = || row.violations.iter().filter(|violation| violation.data_loss);
        if losses().next().is_some() {
            return Some(Failure::Checkers(losses().map(|one| one.checker.clone()).collect()));
        }
        let target = self.plan.target;
        let lasts = row.final_severity >= target && self.late_step(row).is_none();
        lasts.then_some(Failure::Lasting(target))
    }

    /// Returns a step that had not ended when the quiet time began. A step ends with its fault.
    fn late_step<'r>(&self, row: &'r RunSummary) -> Option<&'r StepOutcome> {
        let begins = row.ended() - self.quiet.as_secs_f64();
        let mut steps = row.steps.iter().filter(|step| step.taken && step.result.may_matter());
        steps.find(|step| step.ended.is_none_or(|ended| ended > begins))
    }
}

/// Divides an injection into the parts that shrinking may remove. A step stays with its repair.
fn split(injection: &Injection) -> Vec<Injection> {
    if injection.steps.iter().any(|(_, action)| triggers::own_length(action).is_none()) {
        return vec![injection.clone()];
    }
    let steps = injection.steps.iter();
    steps.map(|step| Injection { steps: vec![step.clone()], ..injection.clone() }).collect()
}

/// Joins the remaining parts of each injection.
fn join(parts: &[Injection]) -> Vec<Injection> {
    let whole = |parts: &[Injection]| Injection {
        steps: parts.iter().flat_map(|part| part.steps.clone()).collect(),
        ..parts[0].clone()
    };
    parts.chunk_by(|a, b| (&a.kind, a.at) == (&b.kind, b.at)).map(whole).collect()
}

#[cfg(test)]
mod tests;
