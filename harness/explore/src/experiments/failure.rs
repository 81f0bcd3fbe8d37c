//! The failures that a story tells, each with the steps that runs have linked to it.

use std::ops::Range;
use std::sync::Arc;

use super::Experiments;
use crate::causes::amount::{has_same_kills, shrinks};
use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::own_factor::step_of_factor;
use crate::counterfactual::{Cause, Role};
use crate::runs::{Focus, RunSummary};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{OutagePeriod, Severity, State};

/// A violation, an outage, or the missed objectives of a run without an outage.
#[derive(Default)]
pub(super) struct Failure<'a> {
    /// Its name in a clause: `the later outage`.
    pub name: &'static str,
    /// `None` for a violation.
    pub outage: Option<&'a OutagePeriod>,
    /// Finds an outage in other runs.
    pub focus: Option<Focus>,
    pub window: Range<f64>,
    pub causes: Vec<&'a Cause>,
    pub barriers: Vec<&'a ButFor>,
    pub worsened_by: Vec<&'a ButFor>,
    /// The steps behind `causes` and `worsened_by`, in order of time.
    pub steps: Vec<TestedStep<'a>>,
}

/// A step without which a failure is absent or smaller.
pub(super) struct TestedStep<'a> {
    /// The index into the run's steps.
    pub index: usize,
    pub at: f64,
    /// Its name in a clause: `the surge step at 12:00:20`.
    pub name: String,
    /// `None` if it only makes the failure worse.
    pub cause: Option<&'a Cause>,
    /// The changes that remove it, together with the steps that are redundant with it.
    pub changes: Vec<&'a ButFor>,
    /// The run with those changes.
    pub without: Arc<RunSummary>,
}

impl TestedStep<'_> {
    /// Whether `state` vanishes or shrinks within `window` in the run without this step.
    pub fn owns(&self, on: &Experiments, state: &State, window: &Range<f64>) -> bool {
        let other = self.without.states.as_deref().unwrap_or_default();
        shrinks_in(on, &self.without, state, window) && !has_same_kills(state, on.states(), other)
    }

    /// Whether `other` is a rule or a response that does not run without this step.
    pub fn provokes(&self, on: &Experiments, other: &TestedStep) -> bool {
        let switch = on.planned(other.index).map(|step| step.switch());
        switch.is_some_and(|switch| self.changes.iter().any(|it| it.omitted.contains(&switch)))
    }
}

/// Whether `state` vanishes or shrinks within `window` in another run.
pub(super) fn shrinks_in(
    on: &Experiments,
    other: &RunSummary,
    state: &State,
    window: &Range<f64>,
) -> bool {
    other.states.as_deref().is_some_and(|other| shrinks(state, on.states(), other, window))
}

impl Failure<'_> {
    /// Whether one of its journeys can depend on the subject of `state`.
    pub(crate) fn depends_on(&self, on: &Experiments, state: &State) -> bool {
        let reaches = |journey: &str| on.calls.can_reach(&[&state.subject], journey);
        self.outage.is_none_or(|it| it.journeys.iter().any(|it| reaches(&it.name)))
    }

    /// Returns the buckets within `window` in which its journeys fail, with their failed requests.
    pub(crate) fn failed_buckets(&self, run: &RunSummary, window: &Range<f64>) -> Vec<(i64, u64)> {
        let journeys = self.outage.iter().flat_map(|it| &it.journeys);
        let buckets = journeys.filter_map(|it| run.failed.get(&it.name)).flatten();
        buckets.filter(|(start, _)| window.contains(&(*start as f64))).copied().collect()
    }

    /// Whether `other` has less than half of the failed requests within `window`.
    pub(crate) fn halves_in(
        &self,
        on: &Experiments,
        other: &RunSummary,
        window: &Range<f64>,
    ) -> bool {
        let failed = |run| self.failed_buckets(run, window).iter().map(|it| it.1).sum::<u64>();
        2 * failed(other) < failed(on.base)
    }

    /// Returns the last time at which a step can affect it. A request counts when it begins.
    pub fn latest(&self, on: &Experiments) -> f64 {
        self.window.end + WIDTH as f64 + on.scenario.workload.patience.as_secs_f64()
    }
}

/// Returns the worst violation, and then the two largest outages in order of time.
pub(super) fn all<'a>(on: &Experiments<'a>) -> Result<Vec<Failure<'a>>, String> {
    let (base, found) = (on.base, on.found);
    let of_outage = |name, outage: &'a OutagePeriod, causes| Failure {
        name,
        outage: Some(outage),
        window: outage.start as f64..outage.end as f64,
        causes: usable(causes),
        ..Failure::default()
    };
    let mut all = Vec::new();
    for (number, one) in (1..=2).zip(&found.outages) {
        all.push(Failure {
            focus: Some(Focus::of(&on.scenario, base, number)?),
            barriers: found.changes_named(&one.barriers),
            worsened_by: found.changes_named(&one.worsened_by),
            ..of_outage("the outage", &one.outage, &one.causes)
        });
    }
    all.sort_by(|one, other| one.window.start.total_cmp(&other.window.start));
    if let [earlier, later] = &mut all[..] {
        (earlier.name, later.name) = ("the earlier outage", "the later outage");
    }
    let with_role = |role| found.changes().filter(move |it| it.role == role);
    if let Some(period) = &base.degradation
        && found.reaches
        && found.target != Severity::DataLoss
    {
        let is_removal = |it: &&ButFor| it.from != "off" && !it.rare_event_differs;
        all.push(Failure {
            barriers: with_role(Role::Barrier).collect(),
            worsened_by: with_role(Role::Improves).filter(is_removal).collect(),
            ..of_outage("the degradation", period, &found.causes)
        });
    }
    if let Some(worst) = base.violations.iter().min_by_key(|it| !it.data_loss) {
        let own = found.violations.iter().find(|it| it.first.checker == worst.checker);
        let violation = Failure {
            name: "the violation",
            window: base.acts.first().map_or(0.0, |act| act.start)..base.ended(),
            causes: usable(own.map_or(&found.causes, |own| &own.causes)),
            ..Failure::default()
        };
        all.insert(0, violation);
    }
    for failure in &mut all {
        failure.steps = tested_steps(on, failure)?;
    }
    Ok(all)
}

/// Leaves out untested causes, and those whose removal may have shifted the rare event by chance.
pub(super) fn usable(causes: &[Cause]) -> Vec<&Cause> {
    causes.iter().filter(|it| it.tested && !it.rare_event_differs).collect()
}

fn tested_steps<'a>(
    on: &Experiments<'a>,
    failure: &Failure<'a>,
) -> Result<Vec<TestedStep<'a>>, String> {
    let mut all = Vec::new();
    for (index, outcome) in on.base.steps.iter().enumerate() {
        let Some((step, (_, at))) = on.planned(index).zip(on.step_line(index)) else { continue };
        let removal = on.found.removal_of(step).map(|it| &it.factor);
        let removes = |name: &String| Some(name) == removal;
        // A factor can set a value of a step that the failure does not need.
        let is_needed = on
            .found
            .removal_of(step)
            .is_none_or(|it| !matches!(it.role, Role::Unchanged | Role::Worsens));
        let sets =
            |name: &String| is_needed && step_of_factor(&on.scenario, name) == Some(step.number);
        // If no single step of a factor is needed, the factor's steps are a cause together.
        let groups = |name: &String| {
            let names = failure.causes.iter().flat_map(|it| &it.conditions);
            let mut needed = names.filter_map(|it| on.scenario.switched_step(it));
            step.is_switched_by(name) && !needed.any(|(_, it)| it.factor == step.factor)
        };
        let find = |matches: &dyn Fn(&String) -> bool| {
            failure.causes.iter().copied().find(|it| it.conditions.iter().any(matches))
        };
        let is_early = outcome.result.may_matter()
            && failure.outage.is_none_or(|it| at < it.decided_at(&on.scenario));
        let indirect = || find(&sets).or_else(|| find(&groups)).filter(|_| is_early);
        let cause = find(&removes).or_else(indirect);
        let changes = match cause {
            Some(cause) => on.found.changes_named(&cause.conditions),
            None => failure.worsened_by.iter().copied().filter(|it| removes(&it.factor)).collect(),
        };
        if changes.is_empty() || on.refuted.contains(&index) {
            continue;
        }
        let name = match step.rule {
            Some(_) => format!("the rule {}", step.actor),
            None => format!("the {} step at {}", outcome.keyword(), on.time(at)),
        };
        let is_twin = |other: &usize| {
            let time = on.step_line(*other).map(|(_, at)| on.time(at));
            on.base.steps[*other].keyword() == outcome.keyword() && time == Some(on.time(at))
        };
        let has_twin = step.rule.is_none() && (0..on.base.steps.len()).filter(is_twin).count() > 1;
        let name = if has_twin { format!("{name} ({})", step.switch()) } else { name };
        let without = on.run_with(&changes)?;
        all.push(TestedStep { index, at, name, cause, changes, without });
    }
    all.sort_by(|one, other| one.at.total_cmp(&other.at));
    Ok(all)
}
