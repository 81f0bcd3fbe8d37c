//! A random schedule of injections, and the scenario that contains it.

use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;
use serde::{Serialize, Serializer};

use super::generators::{self, Generator, Steps};
use harness_scenario::{Action, NewStep, Scenario, Source};

/// The number of injections.
const COUNT: std::ops::RangeInclusive<u64> = 4..=12;
/// The part of the main act in which injections begin. The rest shows whether the system recovers.
pub(super) const INJECTION_PART: f64 = 0.6;

/// An injection.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Injection {
    /// Its kind: the name of its generator.
    pub kind: String,
    /// Its beginning, in seconds from the beginning of the main act.
    pub at: f64,
    /// Its actions, with delays from `at`.
    #[serde(serialize_with = "serialize_steps")]
    pub steps: Steps,
}

/// Writes each action as in a scenario file.
fn serialize_steps<S: Serializer>(steps: &Steps, serializer: S) -> Result<S::Ok, S::Error> {
    let steps = steps.iter().map(|(delay, action)| (delay, action.to_table()));
    steps.collect::<Vec<_>>().serialize(serializer)
}

/// Injections in order of time.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    /// The injections.
    pub injections: Vec<Injection>,
}

impl Schedule {
    /// Draws the schedule of a seed.
    pub fn draw(scenario: &Scenario, seed: u64) -> Self {
        let mut rng = Rng::from_key(derive(seed, "hunt"));
        let some = draw_swarm(&generators::of(scenario), &mut rng);
        Schedule::draw_from(&some, scenario, &mut rng)
    }

    /// Draws injections of these kinds.
    pub(super) fn draw_from(some: &[&Generator], scenario: &Scenario, rng: &mut Rng) -> Self {
        let span = scenario.main_act().lasts_at_most().mul_f64(INJECTION_PART);
        let count = draw_count(rng);
        let mut injections = Vec::new();
        for _ in 0..count {
            let Some(generator) = rng.pick(some).copied() else { break };
            // Whole seconds, so that the text of the scenario contains the exact time.
            let at = rng.duration(Duration::ZERO..span).as_secs() as f64;
            let kind = generator.name.to_owned();
            let steps = generator.draw(rng, scenario);
            injections.extend(steps.map(|steps| Injection { kind, at, steps }));
        }
        injections.sort_by(|a, b| a.at.total_cmp(&b.at));
        Schedule { injections }
    }

    /// Returns the schedule with only the injections at these indices.
    pub fn only(&self, indices: impl IntoIterator<Item = usize>) -> Self {
        Schedule { injections: indices.into_iter().map(|n| self.injections[n].clone()).collect() }
    }

    /// Adds the injections to the main act of a scenario.
    ///
    /// # Errors
    /// The new scenario is invalid.
    pub(crate) fn apply_to(
        &self,
        source: &Source,
        scenario: &Scenario,
    ) -> Result<(Source, Scenario), String> {
        let steps = self.timed_steps(scenario).map(|(index, at, action)| {
            let doc = Some(format!("drawn: {}", self.injections[index].kind));
            NewStep { at, actor: "chance", action, factor: None, doc }
        });
        source.edit(|editor| {
            editor.insert_steps(scenario.main_act(), steps);
            Ok(())
        })
    }

    /// Returns each action with the index of its injection and its time in the main act.
    pub(super) fn timed_steps(
        &self,
        scenario: &Scenario,
    ) -> impl Iterator<Item = (usize, f64, &Action)> {
        // A short act ends before some faults would.
        let end = scenario.main_act().lasts_at_most().as_secs() as f64;
        self.injections.iter().enumerate().flat_map(move |(index, it)| {
            it.steps.iter().map(move |(delay, action)| (index, (it.at + delay).min(end), action))
        })
    }
}

/// Draws the generators of one schedule: about half of all, and at least one.
pub(super) fn draw_swarm<'g>(all: &[&'g Generator], rng: &mut Rng) -> Vec<&'g Generator> {
    let mut some = all.to_vec();
    some.retain(|_| rng.chance(0.5));
    if some.is_empty() {
        some.extend(rng.pick(all));
    }
    some
}

/// Draws the number of injections.
pub(super) fn draw_count(rng: &mut Rng) -> u64 {
    COUNT.start() + rng.below(COUNT.end() - COUNT.start() + 1)
}
