//! Finds the last moment at which an action of operators would have prevented the severity.
//!
//! An action runs a repair or a reaction at once, or leaves out a step that is no fault. Only the act in which the
//! severity begins is searched. Runs with the luck of the run itself try a few instants, and bisect after the last one
//! that helps. Futures with and without the action then show how much of that is chance.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::futures::Futures;
use super::{LastMoment, Prevention};
use crate::counterfactual::opposite_level::with;
use crate::counterfactual::removal::{is_repair, planned};
use crate::runs::RunSummary;
use harness_analysis::stats::Verdict;
use harness_env::WallTime;
use harness_scenario::outcome::StepOutcome;
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{Act, Action, Kind, Step};

/// The number of instants that are tried before the bisection.
const GRID: u64 = 6;
/// The bisection ends at this part of the searched time, or at a second.
const PARTS: u64 = 100;

/// An action and its runs.
struct Search {
    effect: Effect,
    /// The instants to try next.
    next: Vec<WallTime>,
    tried: BTreeMap<WallTime, Arc<RunSummary>>,
}

/// Returns the last moment for each action.
pub(super) fn last_moments(futures: &Futures) -> Result<Vec<LastMoment>, String> {
    let since = futures.base.since(futures.target).map_or(f64::MAX, |since| since as f64);
    let begun = futures.acts.iter().rfind(|(act, _)| futures.offset(act.starts) <= since);
    let Some((act, seconds)) = begun.or(futures.acts.first()) else { return Ok(Vec::new()) };
    let mut searches = candidates(futures, act, *seconds);
    let resolution = (seconds / PARTS).max(1);
    while searches.iter().any(|search| !search.next.is_empty()) {
        let recipes =
            searches.iter().flat_map(|one| one.next.iter().map(|at| vec![one.change(*at)]));
        let mut rows = futures.execute("actions at other times", recipes)?.into_iter();
        for search in &mut searches {
            search.tried.extend(search.next.drain(..).zip(rows.by_ref()));
            if let (Effect::Now(_), Some((last, Some(late)))) =
                (&search.effect, search.ends(futures))
            {
                let gap = late.since(last).as_secs();
                search
                    .next
                    .extend((gap > resolution).then(|| last.plus(Duration::from_secs(gap / 2))));
            }
        }
    }
    // Inconclusive runs have limited the bisection, but do not show that an action is too late.
    for search in &mut searches {
        search.tried.retain(|_, row| futures.judge(row) != Verdict::Undetermined);
    }
    searches.retain(|search| !search.tried.is_empty());
    searches.iter().map(|search| search.conclude(futures)).collect()
}

/// Returns the actions of an act, each with its first instants.
fn candidates(futures: &Futures, act: &Act, seconds: u64) -> Vec<Search> {
    let (runs, scenario) = (futures.runs, futures.runs.scenario());
    let is_allowed = |name: &str, level: &str| {
        runs.allows(&format!("{name}={level}"), &with(scenario, futures.settings, name, level))
    };
    let mut instants: Vec<(Effect, Vec<WallTime>)> = Vec::new();
    let mut add =
        |effect: Effect, at: WallTime| match instants.iter_mut().find(|(e, _)| *e == effect) {
            Some((_, all)) if all.contains(&at) => {}
            Some((_, all)) => all.push(at),
            None => instants.push((effect, vec![at])),
        };
    for (index, step) in act.steps.iter().enumerate().filter(|(_, s)| s.action != Action::Report) {
        let factor =
            scenario.factors.iter().find(|factor| Some(&factor.name) == step.factor.as_ref());
        let factor = factor.filter(|factor| scenario.decides_only_steps(&factor.name));
        let name = factor.map_or_else(|| step.switch(), |factor| factor.name.clone());
        let has_level =
            |level: &str| factor.is_none_or(|one| one.levels.iter().any(|l| l == level));
        let is_human = factor.is_some_and(|factor| factor.kind == Kind::Human);
        let running =
            ["forced", "on"].into_iter().find(|level| factor.is_some() && has_level(level));
        if (is_human || step.symptom.is_some() || is_repair(step))
            && running.is_none_or(|level| is_allowed(&name, level))
        {
            for n in 0..GRID {
                let offset = Duration::from_secs((seconds - 1) * n / (GRID - 1));
                add(Effect::Now(name.clone()), act.starts.plus(offset));
            }
        }
        let due = scenario.step_time(act, step, futures.settings);
        let mut outcomes = futures.base.steps.iter();
        let is_taken = outcomes.any(|one| one.act == act.name && one.index == index && one.taken);
        if is_taken
            && is_deliberate(step)
            && due.as_secs() < seconds
            && has_level("off")
            && is_allowed(&name, "off")
        {
            add(Effect::Level { name, level: "off".to_owned() }, act.starts.plus(due));
        }
    }
    let search = |(effect, next)| Search { effect, next, tried: BTreeMap::new() };
    instants.into_iter().map(search).collect()
}

/// Whether operators could have left a step out. A fault is not theirs, unless it answers a symptom.
fn is_deliberate(step: &Step) -> bool {
    !is_repair(step) && (step.symptom.is_some() || !matches!(step.action, Action::Fault(_)))
}

impl Search {
    fn change(&self, at: WallTime) -> Change {
        Change { at, effect: self.effect.clone() }
    }

    /// Returns the last instant at which the action helps, and the next tried one.
    fn ends(&self, futures: &Futures) -> Option<(WallTime, Option<WallTime>)> {
        let (last, _) = self.tried.iter().rfind(|(_, row)| futures.judge(row) == Verdict::Safe)?;
        Some((*last, self.tried.keys().copied().find(|at| at > last)))
    }

    /// Returns until when the action at `at` was open. A level must be set before its step is due, but the
    /// run is the same until the operator decides.
    fn open_until(&self, futures: &Futures, at: WallTime) -> WallTime {
        let (scenario, due) = (futures.runs.scenario(), futures.offset(at));
        let Effect::Level { name, .. } = &self.effect else { return at };
        let is_own = |step: &&StepOutcome| {
            let is_switched = planned(scenario, step).is_some_and(|it| it.is_switched_by(name));
            step.taken && is_switched && (step.due - due).abs() < 1.0
        };
        let waited = futures.base.steps.iter().filter(is_own).map(|step| step.waited as u64).min();
        at.plus(Duration::from_secs(waited.unwrap_or(0)))
    }

    fn conclude(&self, futures: &Futures) -> Result<LastMoment, String> {
        let prevention = |(at, too_late): (WallTime, Option<WallTime>)| {
            let until = self.open_until(futures, at);
            let lucks = (1..=futures.count as u64).map(|number| Change::luck(until, number));
            let with = lucks.clone().map(|luck| vec![luck, self.change(at)]);
            let recipes = with.chain(lucks.map(|luck| vec![luck]));
            let rows = futures.execute("futures with an action", recipes)?;
            let (with, without) = rows.split_at(futures.count);
            Ok::<_, String>(Prevention {
                at: futures.offset(until),
                too_late: too_late.map(|at| futures.offset(at)),
                with: futures.share(with),
                without: futures.share(without),
                replay: self.tried[&at].replay.clone(),
            })
        };
        let last = self.ends(futures).map(prevention).transpose()?;
        Ok(LastMoment { action: self.effect.to_string(), tried: self.tried.len(), last })
    }
}
