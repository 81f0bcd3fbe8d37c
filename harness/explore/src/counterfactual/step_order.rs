//! Finds pairs of steps whose order matters.
//!
//! Two consecutive steps of the main act swap their times, whatever their symptoms are. A swap also
//! makes one step later and the other earlier, and either can prevent the severity by itself: a power
//! loss that begins later is shorter. So two control runs move each step to its swapped time and keep
//! the order. The order matters only if the swap prevents the severity and neither control does.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::pinned_steps::{StepsTaken, steps_taken};
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_scenario::outcome::Severity;
use harness_scenario::{Factor, Scenario, Settings};

/// The effect of swapping two steps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Swap {
    /// The factor whose step came first.
    pub first: String,
    /// The factor whose step came next.
    pub second: String,
    /// The severity after the swap.
    pub severity: Severity,
    /// Whether the swapped steps reach the severity to explain.
    pub reaches: bool,
    /// Whether both control runs reach the severity. None if the swap reaches it too, if the act
    /// has no room for a control, or if a control is inconclusive.
    #[serde(default)]
    pub controls_reach: Option<bool>,
    /// The command that repeats the run with the swapped steps.
    pub replay: String,
}

impl Swap {
    /// Returns whether the order matters. Only runs that reach the severity are analyzed.
    pub fn matters(&self) -> bool {
        !self.reaches && self.controls_reach == Some(true)
    }

    /// Describes what the runs show; empty if the swap changes nothing.
    pub fn conclusion(&self) -> &'static str {
        match self.controls_reach {
            _ if self.reaches => "",
            Some(true) => "the order matters",
            Some(false) => "due to the time of one step: also in the original order",
            None => "undecided between the order and the times",
        }
    }

    /// Describes the effect on a cut set that contains the steps.
    pub fn describe(&self) -> String {
        let Swap { first, second, .. } = self;
        match (self.reaches, self.matters()) {
            (true, _) => format!("also if {second} comes before {first}"),
            (false, true) => format!("only if {first} comes before {second}"),
            (false, false) => {
                format!("not if {first} and {second} swap their times ({})", self.conclusion())
            }
        }
    }
}

/// A step of the main act that can run at another time.
#[derive(Clone, Debug)]
pub(super) struct MovableStep<'a> {
    pub factor: &'a Factor,
    /// When it ran, in seconds from the scenario's zero.
    pub due: f64,
}

/// Returns the steps of the main act that ran and can be moved, in their order. A level moves all
/// steps of its factor, so factors with steps that did not run are left out.
pub(super) fn movable_steps<'a>(scenario: &'a Scenario, row: &RunSummary) -> Vec<MovableStep<'a>> {
    let (main, settings) = (&scenario.main_act().name, &row.key.settings);
    let mut found: Vec<MovableStep<'a>> = Vec::new();
    for step in row.steps.iter().filter(|step| step.act == *main && step.taken) {
        let factor = scenario.factors.iter().find(|f| Some(&f.name) == step.factor.as_ref());
        let can_be_moved = |factor: &&Factor| {
            steps_taken(scenario, row, &factor.name) == StepsTaken::All
                && with_step_at(scenario, settings, factor, step.due).is_some()
        };
        let Some(factor) = factor.filter(can_be_moved) else { continue };
        if found.iter().all(|other| other.factor.name != factor.name) {
            found.push(MovableStep { factor, due: step.decided_at() });
        }
    }
    found.sort_by(|a, b| a.due.total_cmp(&b.due));
    found
}

/// Returns the level at which the steps of a factor run whatever their symptoms are. No level
/// forces a restart with a canary.
fn forced_level<'a>(factor: &'a Factor, settings: &Settings) -> Option<&'a str> {
    let known = |level: &&str| factor.levels.iter().any(|known| known == level);
    let is_canary = settings.level(&factor.name) == "canary";
    ["forced", "on"].into_iter().find(known).filter(|_| !is_canary)
}

/// Returns the settings with the first step of a factor at `at`, in seconds from the scenario's
/// zero. None if no level expresses this, or if the act has ended by then.
pub(super) fn with_step_at(
    scenario: &Scenario,
    settings: &Settings,
    factor: &Factor,
    at: f64,
) -> Option<Settings> {
    let mut settings = settings.clone();
    let level = forced_level(factor, &settings)?;
    let time = scenario.calendar.time(at);
    settings.set(scenario, &format!("{}={level}@{time}", factor.name)).ok()?;
    Some(settings)
}

/// Swaps each step of a run with the next one. Steps at the same time have no order, and swaps that
/// a constraint forbids or whose run is inconclusive are left out.
///
/// # Errors
/// As [`Runs::execute`].
pub fn order(runs: &Runs, base: &Arc<RunSummary>, target: Severity) -> Result<Vec<Swap>, String> {
    let scenario = runs.scenario().clone();
    let steps = movable_steps(&scenario, base);
    let ordered = steps.windows(2).filter(|two| two[0].due < two[1].due);
    let swapped = ordered.filter_map(|two| {
        let (first, second) = (&two[0], &two[1]);
        let once = with_step_at(&scenario, &base.key.settings, first.factor, second.due)?;
        let settings = with_step_at(&scenario, &once, second.factor, first.due)?;
        let what = format!("{} before {}", second.factor.name, first.factor.name);
        runs.allows(&what, &settings).then_some((two, settings))
    });
    let swapped: Vec<_> = swapped.collect();
    let extent = Extent::UntilSeverity(target);
    let queries: Vec<RunQuery> = swapped
        .iter()
        .map(|(_, settings)| RunQuery::new(settings.clone(), base.seed, extent.clone()))
        .collect();
    let rows = runs.execute("swapped steps", &queries)?;
    let mut swaps = Vec::new();
    for ((two, _), row) in swapped.iter().zip(rows).filter(|((two, _), row)| is_swapped(two, row)) {
        let Some(reaches) = runs.judge(&row, target).failed() else { continue };
        let controls = controls(&scenario, &base.key.settings, &two[0], &two[1]);
        let controls_reach = match controls.filter(|_| !reaches) {
            Some(controls) => {
                let queries = controls.map(|one| RunQuery::new(one, base.seed, extent.clone()));
                let rows = runs.execute("moved steps in their order", &queries)?;
                match runs.share(&rows, target) {
                    share if share.hits < share.runs => Some(false),
                    share => (share.runs == rows.len() as u64).then_some(true),
                }
            }
            None => None,
        };
        swaps.push(Swap {
            first: two[0].factor.name.clone(),
            second: two[1].factor.name.clone(),
            severity: row.severity,
            reaches,
            controls_reach,
            replay: row.replay.clone(),
        });
    }
    Ok(swaps)
}

/// Whether the second of two steps began first in a run. An operator looks for the symptom even before
/// a forced step, which takes time.
fn is_swapped(two: &[MovableStep], row: &RunSummary) -> bool {
    let began = |step: &MovableStep| {
        let is_own = |n: usize| row.steps[n].factor.as_ref() == Some(&step.factor.name);
        let announced = row.timeline.iter().find(|entry| entry.step.is_some_and(is_own));
        let decided = (0..row.steps.len()).find(|n| is_own(*n)).map(|n| row.steps[n].decided_at());
        announced.map(|entry| entry.at).or(decided).unwrap_or(f64::MAX)
    };
    began(&two[1]) <= began(&two[0])
}

/// Returns the settings with the first step at the time of the second, and those with the second at
/// the time of the first. The other step keeps its side and, as far as the act allows, its distance.
fn controls(
    scenario: &Scenario,
    settings: &Settings,
    first: &MovableStep,
    second: &MovableStep,
) -> Option<[Settings; 2]> {
    let act = scenario.main_act();
    let start = scenario.calendar.offset_of(act.starts);
    let end = start + act.lasts_at_most().as_secs_f64();
    let distance = second.due - first.due;
    let at = |one: f64, other: f64| {
        let once = with_step_at(scenario, settings, first.factor, one)?;
        with_step_at(scenario, &once, second.factor, other)
    };
    // At the very end of the act, a step would have no time to take effect.
    let later = second.due + distance.min((end - second.due) / 2.0).floor();
    let earlier = (first.due - distance).max(start);
    let controls = [at(second.due, later)?, at(earlier, first.due)?];
    // Steps with the same time run in the order of the file, which may be either.
    (later > second.due && earlier < first.due).then_some(controls)
}
