//! The laws of stories: a scenario gets one harmful change, or a harmful pair, among harmless steps.
//!
//! Only a false statement breaks a law. A story that omits a cause, the reason or the end is
//! incomplete. The checks count failed requests, and share no threshold with the attribution.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use harness_scenario::outcome::{OutagePeriod, State};
use harness_scenario::{Outcome, Request};

use super::plant::harm;
use super::views::Render;
use super::{Case, Checker, Law, figures, request};
use crate::attribution::Attribution;
use crate::causes::amount::are_peers;
use crate::causes::mechanism::Mechanism;
use crate::counterfactual::Explanation;
use crate::explain::{Plan, explain};
use crate::runs::summary::is_gone;
use crate::runs::{Extent, NoProgress, RunCache, RunQuery, RunSummary, Runs};
use crate::story::{self, Basis, Line, LineKind};

/// One single change in so many is also explained, which takes about twenty runs.
const EXPLAINED: u64 = 7;

/// The laws that hold for a planted case, and what its story lacks.
pub(super) type Checked = (&'static [Law], Vec<&'static str>);

/// The run of a planted case that has done harm.
struct Planted<'a> {
    runs: &'a Runs<'a>,
    run: &'a RunSummary,
    outage: &'a OutagePeriod,
    outcome: &'a Outcome,
    render: Render,
}

impl Checker<'_> {
    /// Checks the story of the planted change with a number.
    pub(super) fn story(
        &self,
        number: u64,
        path: &Path,
        render: Render,
    ) -> Result<Checked, String> {
        self.with_run(&Case::plant(number), path, render, |case| {
            let (lines, mut has_end) = (case.recorded()?, true);
            let mut has_step = lines.iter().any(|it| case.actor(it) == "culprit");
            if number % EXPLAINED == EXPLAINED - 1 {
                let lines = case.explained()?.lines;
                (has_step, has_end) = (case.tested_culprits(&lines) > 0, case.has_end(&lines));
            }
            // The wording itself is under test here. A mismatch does not break the law.
            let story = story::story(case.runs.scenario(), case.run, None);
            let is_told = |words: &&str| story.iter().any(|it| it.text.contains(words));
            let has_reason = harm(number).3.iter().any(is_told);
            let lacks =
                missing([("the step", has_step), ("the reason", has_reason), ("the end", has_end)]);
            Ok((if lacks.is_empty() { &Law::OF_STORIES } else { &[Law::TrueStory] }, lacks))
        })
    }

    /// Checks the explanation of the planted pair with a number.
    pub(super) fn pair(&self, number: u64, path: &Path, render: Render) -> Result<Checked, String> {
        self.with_run(&Case::plant_pair(number), path, render, |case| {
            case.recorded()?;
            let Attribution { lines, interactions, .. } = case.explained()?;
            for (n, _) in case.run.steps.iter().enumerate().filter(|it| it.1.actor == "culprit") {
                // The other step does most of the harm alone, so this is no pair.
                if 2 * failed(&*case.without(n)?, case.period()) > case.outage.failed {
                    return Ok((&[], Vec::new()));
                }
            }
            let has_both = case.tested_culprits(&lines) == 2;
            let lacks = missing([
                ("a cause", has_both),
                (
                    "the mechanism",
                    interactions.iter().any(|it| it.mechanism != Mechanism::default()),
                ),
                ("the end", case.has_end(&lines)),
            ]);
            let laws: &'static [Law] = &Law::OF_PAIRS;
            Ok((&laws[..1 + usize::from(has_both) + usize::from(lacks.is_empty())], lacks))
        })
    }

    /// Runs a case, and checks it unless it does no harm.
    fn with_run(
        &self,
        case: &Case,
        path: &Path,
        render: Render,
        check: impl FnOnce(&Planted) -> Result<Checked, String>,
    ) -> Result<Checked, String> {
        let (request, directory) = (request(case, path)?, path.with_extension("runs"));
        // An interrupted check of another build may have left its runs here.
        let _ = std::fs::remove_dir_all(&directory);
        let cache = RunCache::open(&directory, &request.scenario, "laws");
        let first = OnceLock::new();
        let execute = |request: &Request| {
            (self.execute)(request).inspect(|it| _ = first.get_or_init(|| it.clone()))
        };
        let runs = Runs::new(cache.map_err(|why| why.to_string())?, execute, 1, &NoProgress);
        let query = RunQuery::new(request.settings, request.seed, Extent::FullRun);
        let checked = runs.reference("the planted case", &query).and_then(|run| {
            let outcome = first.get().ok_or("the cache of the planted case is not empty")?;
            match run.outages.first().or(run.degradation.as_ref()) {
                Some(outage) => check(&Planted { runs: &runs, run: &run, outage, outcome, render }),
                None => Ok((&[], Vec::new())),
            }
        });
        let _ = std::fs::remove_dir_all(directory);
        checked
    }
}

fn missing(parts: [(&'static str, bool); 3]) -> Vec<&'static str> {
    parts.into_iter().filter(|it| !it.1).map(|it| it.0).collect()
}

fn has_one_name_twice(text: &str) -> bool {
    let subjects =
        text.split_once(" combine").and_then(|(subjects, _)| subjects.split_once(" and "));
    subjects.is_some_and(|(one, other)| one.eq_ignore_ascii_case(other))
}

/// Returns the requests that failed in a period.
fn failed(run: &RunSummary, period: Range<i64>) -> u64 {
    run.failed.values().flatten().filter(|it| period.contains(&it.0)).map(|it| it.1).sum()
}

impl Planted<'_> {
    fn period(&self) -> Range<i64> {
        self.outage.start..self.outage.end
    }

    fn actor(&self, line: &Line) -> &str {
        line.step.map_or("", |n| &self.run.steps[n].actor)
    }

    fn run_with(&self, set: &[String]) -> Result<Arc<RunSummary>, String> {
        let mut settings = self.run.key.settings.clone();
        for given in set {
            settings.set(self.runs.scenario(), given).map_err(|why| why.to_string())?;
        }
        let query = RunQuery::new(settings, self.run.seed, Extent::FullRun);
        Ok(self.runs.execute("checking the story", &[query])?.remove(0))
    }

    fn without(&self, step: usize) -> Result<Arc<RunSummary>, String> {
        let planned = self.run.steps[step].planned_in(self.runs.scenario());
        self.run_with(planned.map(|step| format!("{}=off", step.switch())).as_slice())
    }

    fn tested_culprits(&self, lines: &[Line]) -> usize {
        let tested =
            lines.iter().filter(|it| it.kind == LineKind::Step && it.basis == Basis::Tested);
        tested.filter(|it| self.actor(it) == "culprit").count()
    }

    /// Whether the lines have the planted repair as a tested end, or else the end of a planted step.
    fn has_end(&self, lines: &[Line]) -> bool {
        let has_repair = self.run.steps.iter().any(|it| it.actor == "repairer");
        let is_planted = |line: &Line| match has_repair {
            true => self.actor(line) == "repairer" && line.basis == Basis::Tested,
            false => self.actor(line) == "culprit",
        };
        !self.outage.has_ended || lines.iter().any(|it| it.kind == LineKind::End && is_planted(it))
    }

    /// Returns the checked lines of `run`.
    fn recorded(&self) -> Result<Vec<Line>, String> {
        let lines = story::lines(self.runs.scenario(), self.run);
        self.check_views(None, &lines)?;
        self.check_lines(&lines).map(|()| lines)
    }

    /// Returns the checked result of `explain`.
    fn explained(&self) -> Result<Attribution, String> {
        let (settings, seed) = (self.run.key.settings.clone(), self.run.seed);
        let plan = Plan { settings, seed, target: None, pairs: 0, timing: false };
        let found = explain(self.runs, &plan)?;
        for cause in story::preventing_causes(self.runs.scenario(), self.run, &found, self.outage) {
            let changes = found.changes_named(&cause.conditions);
            let set = Vec::from_iter(changes.iter().map(|it| format!("{}={}", it.factor, it.to)));
            if !is_gone(failed(&*self.run_with(&set)?, self.period()), self.outage) {
                return Err(format!(
                    "requests of the outage still fail with {}",
                    set.join(" and ")
                ));
            }
        }
        let attribution = found.attribution().ok_or("the explanation has no story")?;
        let first = self.run.periods.iter().find(|period| period.severity >= found.target);
        if first.is_some_and(|period| period.is_severe() && found.since != Some(period.start)) {
            return Err("`explain` and `run` give different starts".to_owned());
        }
        self.check_views(Some(&found), &attribution.lines)?;
        self.check_interactions(&found, attribution)?;
        self.check_lines(&attribution.lines).map(|()| attribution.clone())
    }

    /// Checks that all views agree and follow the lines, and that none has a step whose removal changes nothing.
    fn check_views(&self, found: Option<&Explanation>, lines: &[Line]) -> Result<(), String> {
        let scenario = self.runs.scenario();
        let refuted = found.map_or_default(|it| it.refuted_steps(scenario, self.run));
        if let Some(line) = lines.iter().find(|it| it.step.is_some_and(|n| refuted.contains(&n))) {
            return Err(format!("the story links a refuted step: {}", line.text));
        }
        let steps =
            refuted.iter().filter_map(|n| story::step_line(scenario, self.run, *n, Basis::Tested));
        let texts = Vec::from_iter(steps.map(|it| it.text));
        let passages = (self.render)(scenario, self.outcome, found);
        figures::views_agree(scenario, self.outcome, &passages)?;
        figures::ends_after_its_fix(scenario, self.outcome, lines)?;
        figures::edges_are_true(scenario, self.outcome)?;
        let mut parts = passages.iter().filter(|passage| !passage.is_page());
        parts.try_for_each(|passage| passage.check(lines, &texts))
    }

    /// Checks that neither cause alone has a state that is said to need both.
    fn check_interactions(
        &self,
        found: &Explanation,
        attribution: &Attribution,
    ) -> Result<(), String> {
        for pair in &attribution.interactions {
            for change in found.changes_named(&pair.conditions) {
                let alone = self.run_with(&[change.setting()])?;
                for state in &pair.mechanism.only_with_both {
                    let until = state.start.max(self.outage.end as f64);
                    if alone
                        .states
                        .iter()
                        .flatten()
                        .any(|it| are_peers(it, state) && it.overlaps(state.start, until))
                    {
                        return Err(format!("{} with {} too", state.describe(), change.setting()));
                    }
                }
            }
        }
        Ok(())
    }

    fn check_lines(&self, lines: &[Line]) -> Result<(), String> {
        if !lines.iter().filter_map(|it| it.at).is_sorted() {
            return Err("the story is not in order of time".to_owned());
        }
        for (n, line) in lines.iter().enumerate() {
            if let Some(mistake) = self.mistake(lines, n)? {
                return Err(format!("the story {mistake}: {}", line.text));
            }
        }
        Ok(())
    }

    /// Returns whether the repair in line `n` is only blamed for harm that it really does, such as
    /// the requests that a restart drops. An earlier chain must already explain the outage.
    fn is_side_effect(&self, lines: &[Line], n: usize) -> Result<bool, String> {
        let effects = Vec::from_iter((0..lines.len()).filter(|it| lines[*it].causes.contains(&n)));
        let mut holds = !effects.is_empty() && lines[..n].iter().any(|it| !it.causes.is_empty());
        for effect in effects {
            holds = holds && self.needs_its_steps(lines, effect)?;
        }
        Ok(holds)
    }

    /// Says what is false about line `n`.
    fn mistake(&self, lines: &[Line], n: usize) -> Result<Option<&'static str>, String> {
        let (line, total) = (&lines[n], self.outage.failed);
        let is_step_of = |it: &Line, actor| it.kind == LineKind::Step && self.actor(it) == actor;
        Ok(match (line.kind, self.actor(line), line.step) {
            (LineKind::Step | LineKind::End, "bystander", Some(step)) => {
                let all = |run: &RunSummary| failed(run, i64::MIN..i64::MAX);
                let difference = all(&*self.without(step)?).abs_diff(all(self.run));
                (10 * difference <= total).then_some("names a harmless step")
            }
            (LineKind::Step, "repairer", _) => {
                let has_culprit = lines.iter().any(|it| is_step_of(it, "culprit"));
                (!has_culprit && !self.is_side_effect(lines, n)?)
                    .then_some("takes the repair for the cause")
            }
            (LineKind::End, actor, Some(step))
                if line.basis == Basis::Tested && actor != "culprit" =>
            {
                let later = |run: &RunSummary| failed(run, self.outage.end..i64::MAX);
                (later(&*self.without(step)?) <= later(self.run))
                    .then_some("names a useless repair")
            }
            _ if has_one_name_twice(&line.text) => Some("gives two steps one name"),
            (LineKind::State, ..) if line.basis == Basis::Tested => {
                (!self.needs_its_steps(lines, n)?).then_some("links a state to the wrong step")
            }
            _ => None,
        })
    }

    /// Whether the state of line `n` is smaller in the run without the steps that lead to it.
    fn needs_its_steps(&self, lines: &[Line], n: usize) -> Result<bool, String> {
        let Some(state) = lines[n].state.and_then(|it| self.run.states.as_ref()?.get(it)) else {
            return Ok(false);
        };
        let (mut seen, mut open, mut set) = (vec![false; lines.len()], vec![n], Vec::new());
        while let Some(n) = open.pop() {
            if !std::mem::replace(&mut seen[n], true) {
                let step = lines[n].step.filter(|_| lines[n].kind == LineKind::Step);
                let step = step.and_then(|it| self.run.steps[it].planned_in(self.runs.scenario()));
                set.extend(step.map(|it| format!("{}=off", it.switch())));
                open.extend(&lines[n].causes);
            }
        }
        let (from, to) = (state.start, state.end.unwrap_or(self.run.ended()));
        let size = |it: &State| it.seconds_within(from, to) + it.count as f64;
        let other = self.run_with(&set)?;
        let same = other.states.iter().flatten().filter(|it| it.key() == state.key());
        Ok(same.filter(|it| it.overlaps(from, to)).map(size).sum::<f64>() < size(state))
    }
}
