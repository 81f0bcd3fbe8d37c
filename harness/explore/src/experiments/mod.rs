//! Links the recorded states of a run to its steps by experiment. Every link that this module adds
//! rests on a run with the same seed, and never on closeness in time.
//!
//! * `failure`: the violation and the outages to explain, with their tested steps
//! * `findings`: confirms, adds and refutes the edges of the cause graph
//! * `retests`: repeats with a directed race the changes that also alter the rare event
//! * `pairs`: how two causes interact
//! * `end`: what ends an outage, and whether it outlasts its trigger
//! * `loops`: states that sustain each other
//! * `reactions`: what the cluster did by itself, if the outage needed it
//! * `variant`: the edited scenarios that `end`, `loops` and `reactions` run
//! * `table`: the changes that prevent or reduce a failure

mod end;
mod failure;
mod findings;
mod loops;
mod pairs;
mod reactions;
mod retests;
mod table;
#[cfg(test)]
mod tests;
mod variant;

use std::sync::Arc;

use crate::attribution::Attribution;
use crate::counterfactual::Explanation;
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::cause_search::run_without;
use crate::runs::{RunSummary, Runs};
use crate::story::{self, Line};
use crate::wording::{Basis, Sentence, sentence};
use findings::Findings;
use harness_scenario::causes::Graph;
use harness_scenario::outcome::State;
use harness_scenario::{Calls, Scenario, Step};
pub(crate) use retests::Retests;

/// The run to explain, and the means to repeat it with changes.
struct Experiments<'a> {
    runs: &'a Runs<'a>,
    /// The scenario with the run's values in place of its braces.
    scenario: Scenario,
    calls: Calls,
    base: &'a RunSummary,
    found: &'a Explanation,
    retests: &'a Retests,
    /// The steps whose removal changes nothing.
    refuted: Vec<usize>,
}

impl Experiments<'_> {
    /// Returns the states that can be attributed.
    fn states(&self) -> &[State] {
        self.base.states.as_deref().unwrap_or_default()
    }

    fn planned(&self, step: usize) -> Option<&Step> {
        self.base.steps[step].planned_in(&self.scenario)
    }

    fn run_with(&self, changes: &[&ButFor]) -> Result<Arc<RunSummary>, String> {
        run_without(self.runs, self.base, changes)
    }

    fn time(&self, at: f64) -> String {
        self.scenario.calendar.time_and_day(at)
    }

    /// Returns the line that reports a step, with the step's time.
    fn step_line(&self, step: usize) -> Option<(Line, f64)> {
        let line = story::step_line(&self.scenario, self.base, step, Basis::Tested)?;
        let at = line.at?;
        Some((line, at))
    }
}

/// The results of the experiments.
pub(crate) struct Attributed {
    pub graph: Graph,
    pub story: Vec<Sentence>,
}

/// Runs the experiments.
pub(crate) fn attribute(
    runs: &Runs,
    base: &RunSummary,
    found: &Explanation,
    retests: &Retests,
) -> Result<Attributed, String> {
    let scenario = runs.scenario().with_settings(&base.key.settings)?;
    let calls = Calls::of(&scenario, &base.key.settings);
    let refuted = found.refuted_steps(&scenario, base);
    let on = Experiments { runs, scenario, calls, base, found, retests, refuted };
    let mut findings = Findings::new(&on)?;
    let attribution = attribution(&on, &mut findings)?;
    Ok(Attributed { graph: findings.graph, story: sentences(&on, attribution) })
}

/// Returns the story, whose first sentence holds the attribution.
fn sentences(on: &Experiments, attribution: Attribution) -> Vec<Sentence> {
    let mut story =
        story::sentences(on.runs.scenario(), on.base, Some(on.found), &attribution.lines);
    if story.is_empty() {
        return story;
    }
    for row in attribution.changes.iter().filter(|it| it.directed) {
        story.push(sentence(Basis::Tested, format!("running {} {}", row.text, row.result())));
    }
    story[0].attribution = Some(Box::new(attribution));
    story
}

fn attribution(on: &Experiments, findings: &mut Findings) -> Result<Attribution, String> {
    let (failures, mut interactions) = (failure::all(on)?, Vec::new());
    for failure in &failures {
        findings.add_steps(on, failure);
    }
    for failure in &failures {
        pairs::add(on, failure, findings, &mut interactions)?;
        let tail = end::tail(on, failure);
        let window = tail.as_ref().map_or(&failure.window, |tail| &tail.window);
        let feedback = loops::find(on, failure, window)?;
        let mut needed = feedback.as_ref().map_or_default(|it| it.states.clone());
        if let Some(tail) = &tail {
            needed.extend(tail.add(on, failure, feedback.as_ref(), findings));
        }
        findings.add_states(on, failure, &needed);
        if let Some(feedback) = &feedback {
            findings.add_loop(on, failure, &feedback.edges);
            findings.add_note(feedback.describe(on));
        }
        reactions::add(on, failure, findings)?;
        end::add(on, failure, tail.as_ref(), findings)?;
    }
    findings.add_retests(on);
    Ok(Attribution {
        lines: findings.lines(on),
        undecided: on.retests.undecided.clone(),
        interactions,
        failed: table::failed(on.base),
        changes: table::rows(on, &failures)?,
    })
}
