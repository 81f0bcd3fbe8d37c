//! Finds but-for causes: changes each factor or step alone and repeats the run with the same seed.
//!
//! Both runs are identical up to the first event that differs, so no effect of the factor is
//! earlier.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::role::Role;
use super::{opposite_level, pinned_steps, removal};
use crate::runs::summary::Difference;
use crate::runs::{Extent, RunQuery, RunSummary, Runs, conditioned_seeds};
use crate::wording::phrase;
use harness_analysis::stats::Verdict;
use harness_scenario::outcome::event_kind::{STEP_NO_EFFECT, Tone};
use harness_scenario::outcome::{EventKind, Severity, StepOutcome, TimelineEntry};
use harness_scenario::{Factor, Kind, Scenario};

/// The effect of changing one factor, or of leaving out one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ButFor {
    /// The factor, or the switch of the step: `step.3`.
    pub factor: String,
    /// The description of the step; empty for a factor.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub what: String,
    /// What the change shows. [`super::Explanation::assign_roles`] sets it.
    #[serde(default)]
    pub role: Role,
    /// The kind of the factor.
    pub kind: Kind,
    /// Its level in the run.
    pub from: String,
    /// Its level in the counterfactual.
    pub to: String,
    /// The severity of the counterfactual.
    pub severity: Severity,
    /// Whether the counterfactual reaches the severity to explain. With [`Role::Inconclusive`],
    /// `false` does not mean that the change prevents it.
    pub reaches: bool,
    /// The impact on all journeys in the counterfactual, in lost seconds.
    pub lost_seconds: f64,
    /// Whether the outage ends in the run, but lasts until the end of the counterfactual.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_ends: bool,
    /// The first event that differs; none if the runs are identical.
    pub first: Option<Difference>,
    /// Kinds of events that are only on the timeline of the run.
    pub gone: Vec<String>,
    /// Kinds of events that are only on the timeline of the counterfactual.
    pub new: Vec<String>,
    /// The switches of the other steps and rules that act in the run, and not in the counterfactual.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omitted: Vec<String>,
    /// Whether the rare event occurs in only one of the two runs. Any change can shift its race,
    /// so the comparison then says little about the factor. A search for cut sets says more.
    #[serde(rename = "drawn_anew")]
    pub rare_event_differs: bool,
    /// Whether the severity is reached while operators repeat the steps of the run. None if no
    /// level expresses these steps, a constraint forbids them, or their run is inconclusive.
    #[serde(rename = "held")]
    pub reaches_with_same_steps: Option<bool>,
    /// The command that repeats the counterfactual.
    pub replay: String,
}

impl ButFor {
    /// Returns the change as a value of `--set`.
    pub fn setting(&self) -> String {
        format!("{}={}", self.factor, self.to)
    }

    /// Returns the verdict on the counterfactual.
    pub(crate) fn verdict(&self) -> Verdict {
        match self.role {
            _ if self.reaches => Verdict::Fail,
            Role::Inconclusive => Verdict::Undetermined,
            _ => Verdict::Safe,
        }
    }

    /// Returns a copy with the verdict on another failure, such as one outage.
    pub(crate) fn with_verdict(&self, verdict: Verdict) -> ButFor {
        let role =
            if verdict == Verdict::Undetermined { Role::Inconclusive } else { Role::default() };
        ButFor { reaches: verdict == Verdict::Fail, role, ..self.clone() }
    }

    /// Returns whether the counterfactual is known not to have the failure.
    pub fn passes(&self) -> bool {
        self.verdict() == Verdict::Safe
    }

    /// Returns the name of its severity, or `inconclusive`.
    pub fn result_name(&self) -> &'static str {
        if self.verdict() == Verdict::Undetermined { "inconclusive" } else { self.severity.name() }
    }

    /// Returns whether the factor changes the severity only because the staff act differently.
    pub fn is_mediated(&self, base_reaches: bool) -> bool {
        self.verdict().failed() == Some(!base_reaches)
            && self.reaches_with_same_steps == Some(base_reaches)
    }
}

/// Changes each factor alone.
///
/// # Errors
/// As [`Runs::execute`].
pub fn but_for(
    runs: &Runs,
    base: &Arc<RunSummary>,
    target: Severity,
) -> Result<Vec<ButFor>, String> {
    let scenario = runs.scenario().clone();
    let settings = &base.key.settings;
    let flips = opposite_level::flippable_factors(runs, settings).into_iter();
    let flips = flips.map(|(factor, level)| Ok((factor, best_level(runs, base, factor, level)?)));
    let flips: Vec<(&Factor, &str)> = flips.collect::<Result<_, String>>()?;
    let query = |(factor, level): &(&Factor, &str)| query(&scenario, base, &factor.name, level);
    let queries: Vec<RunQuery> = flips.iter().map(query).collect();
    let rows = runs.execute("but for each factor", &queries)?;

    let responses = pinned_steps::until_severity(base, target);
    let pin = |n: usize| {
        let (factor, level) = flips[n];
        let settings = &queries[n].settings;
        let pinned = pinned_steps::pin_steps(&scenario, &responses, settings, Some(&factor.name))?;
        let description = format!("{}={level} with the same responses", factor.name);
        runs.allows(&description, &pinned).then_some(pinned)
    };
    let pinned: Vec<(usize, RunQuery)> = (0..flips.len())
        // Without the rare event, the responses have nothing to react to.
        .filter(|n| !rare_event_differs(&scenario, base, &rows[*n]))
        .filter_map(|n| Some((n, RunQuery::new(pin(n)?, base.seed, Extent::UntilSeverity(target)))))
        .collect();
    let pinned_queries: Vec<RunQuery> = pinned.iter().map(|(_, query)| query.clone()).collect();
    let pinned_rows = runs.execute("with the same responses", &pinned_queries)?;

    let effects = flips.iter().zip(&rows).enumerate().map(|(n, ((factor, level), row))| {
        let pinned = pinned.iter().position(|(of, _)| *of == n).map(|at| &pinned_rows[at]);
        ButFor {
            reaches_with_same_steps: pinned.and_then(|row| runs.judge(row, target).failed()),
            ..compare(runs, base, row, target, (&factor.name, factor.kind, level))
        }
    });
    Ok(effects.collect())
}

/// Returns the level to compare with. The levels of a setting in braces have no order, so it is the
/// one with the mildest conclusive run. Any other factor has `opposite`.
fn best_level<'f>(
    runs: &Runs,
    base: &RunSummary,
    factor: &'f Factor,
    opposite: &'f str,
) -> Result<&'f str, String> {
    let (scenario, settings) = (runs.scenario(), &base.key.settings);
    if factor.levels.len() < 3 || opposite == "off" || !scenario.parameters.contains(&factor.name) {
        return Ok(opposite);
    }
    let others = factor.levels.iter().filter(|level| *level != settings.level(&factor.name));
    let others = others.map(|level| (level.as_str(), query(scenario, base, &factor.name, level)));
    let (levels, queries): (Vec<&str>, Vec<RunQuery>) =
        others.filter(|(_, query)| scenario.forbidden(&query.settings).is_none()).unzip();
    let rows = runs.execute("each level of a setting", &queries)?;
    let ranked = rows.iter().zip(levels).map(|(row, level)| {
        (!runs.is_conclusive(row), row.severity, row.lost_seconds() as u64, level)
    });
    Ok(ranked.min().map_or(opposite, |(.., level)| level))
}

/// Leaves out each step of the run alone, unless [`but_for`] does so with its factor.
/// `factors` has those results. If switching a factor off alters the rare event, omitting one of its
/// steps would only repeat the race, so its steps are tested together.
pub(crate) fn but_for_steps(
    runs: &Runs,
    base: &RunSummary,
    target: Severity,
    factors: &[ButFor],
) -> Result<Vec<ButFor>, String> {
    let scenario = runs.scenario();
    let flips = opposite_level::flippable_factors(runs, &base.key.settings);
    let mut steps = removal::separately_removed(runs, base, &flips);
    for change in factors.iter().filter(|it| it.rare_event_differs && it.to == "off") {
        steps.retain(|step| !step.is_switched_by(&change.factor));
    }
    let switches: Vec<String> = steps.iter().map(|step| step.switch()).collect();
    let queries: Vec<RunQuery> =
        switches.iter().map(|switch| query(scenario, base, switch, "off")).collect();
    let rows = runs.execute("but for each step", &queries)?;
    let effects = switches.iter().zip(&rows).filter_map(|(switch, row)| {
        let (act, step) = scenario.switched_step(switch)?;
        Some(ButFor {
            what: removal::describe_step(scenario, act, step),
            ..compare(runs, base, row, target, (switch, removal::kind_of(step), "off"))
        })
    });
    Ok(effects.collect())
}

/// Returns the query for the run with one change, compared with `base`.
fn query(scenario: &Scenario, base: &RunSummary, name: &str, level: &str) -> RunQuery {
    let settings = opposite_level::with(scenario, &base.key.settings, name, level);
    RunQuery {
        against: Some(base.digest.clone()),
        ..RunQuery::new(settings, base.seed, Extent::FullRun)
    }
}

/// Compares `base` with the run that has the factor or step `name` at `level`.
fn compare(
    runs: &Runs,
    base: &RunSummary,
    row: &RunSummary,
    target: Severity,
    (name, kind, level): (&str, Kind, &str),
) -> ButFor {
    let scenario = runs.scenario();
    let (gone, new) = changed(base, row);
    let first = row.divergence_from(&base.digest).map(|first| {
        let is_early = base.acts.first().is_some_and(|act| first.at < act.start);
        match is_early || scenario.parameters.contains(name) {
            true => first_on_the_timeline(first, base, row),
            false => name_omitted_step(first, &base.steps, &row.steps),
        }
    });
    let (here, there) = (removal::taken_steps(scenario, base), removal::taken_steps(scenario, row));
    let omitted = here
        .iter()
        .filter(|it| !it.is_switched_by(name) && there.iter().all(|o| o.number != it.number));
    let mut change = ButFor {
        omitted: omitted.map(|step| step.switch()).collect(),
        factor: name.to_owned(),
        what: String::new(),
        role: Role::default(),
        kind,
        from: base.key.settings.level(name).to_owned(),
        to: level.to_owned(),
        severity: row.severity,
        reaches: row.reaches(target),
        lost_seconds: row.lost_seconds(),
        never_ends: base.outage.is_some_and(|outage| outage.ended.is_some())
            && row.outage.is_some_and(|outage| outage.ended.is_none()),
        first,
        gone,
        new,
        rare_event_differs: rare_event_differs(scenario, base, row),
        reaches_with_same_steps: None,
        replay: row.replay.clone(),
    };
    let seems_to_help =
        !change.reaches || by_impact(&change, base.severity, base.lost_seconds()) == Role::Improves;
    if seems_to_help && !runs.is_conclusive(row) {
        change.role = Role::Inconclusive;
    }
    change
}

/// Replaces the first difference by the first entry that only one timeline has. A setting changes the
/// packets that build the cluster, long before it has an effect.
fn first_on_the_timeline(first: &Difference, base: &RunSummary, other: &RunSummary) -> Difference {
    /// The seconds by which the same event can shift.
    const SHIFT: f64 = 30.0;
    let start = base.acts.first().map_or(f64::MIN, |act| act.start);
    let only_in = |one: &RunSummary, other: &RunSummary| {
        let is_shared = |entry: &TimelineEntry| {
            other.timeline.iter().any(|same| {
                // A step that runs in both has another entry where it has no effect.
                let is_same_step = [&same.kind, &entry.kind].iter().any(|it| *it == STEP_NO_EFFECT)
                    && same.actor == entry.actor
                    && (same.at - entry.at).abs() < 1.0;
                is_same_step
                    || (&same.kind, same.service()) == (&entry.kind, entry.service())
                        && (same.at - entry.at).abs() <= SHIFT
            })
        };
        one.timeline.iter().find(|entry| entry.at >= start && !is_shared(entry)).cloned()
    };
    let gone =
        only_in(base, other).map(|entry| (entry.at, format!("no longer: {}", phrase(&entry))));
    let new = only_in(other, base).map(|entry| (entry.at, format!("new: {}", phrase(&entry))));
    let found = gone.into_iter().chain(new).min_by(|one, other| one.0.total_cmp(&other.0));
    let (at, text) =
        found.unwrap_or((start, "and later, the timelines have the same events".to_owned()));
    Difference { index: first.index, at, text }
}

/// Replaces the first difference by the first step that the other run has omitted until then. An
/// omitted step without a symptom logs nothing, so the next packet or event can be much later.
fn name_omitted_step(
    first: &Difference,
    base: &[StepOutcome],
    other: &[StepOutcome],
) -> Difference {
    // A rule whose condition never holds has no time of its own.
    let is_omitted = |step: &&StepOutcome| {
        other.iter().any(|same| same.id() == step.id() && !same.taken && same.symptom.is_none())
    };
    let omitted =
        base.iter().filter(|it| it.taken && it.decided_at() <= first.at).filter(is_omitted);
    let Some(step) = omitted.min_by(|a, b| a.decided_at().total_cmp(&b.decided_at())) else {
        return first.clone();
    };
    let text = format!("{}: {} does not run", step.actor, step.keyword());
    Difference { index: first.index, at: step.decided_at(), text }
}

/// Returns whether the rare event occurs in only one of two runs.
pub(crate) fn rare_event_differs(
    scenario: &Scenario,
    base: &RunSummary,
    other: &RunSummary,
) -> bool {
    scenario.rare_event.as_ref().is_some_and(|event| {
        conditioned_seeds::occurred(event, base) != conditioned_seeds::occurred(event, other)
    })
}

/// Returns the kinds of events that are on only one of two timelines. Passing failures of the warm-up do not count.
fn changed(base: &RunSummary, other: &RunSummary) -> (Vec<String>, Vec<String>) {
    let kinds = |row: &RunSummary| -> BTreeSet<String> {
        let start = row.acts.first().map_or(f64::MIN, |act| act.start);
        let counts = |entry: &&TimelineEntry| {
            let kind = EventKind::find(&entry.kind);
            entry.at >= start
                || kind
                    .is_none_or(|it| it.is_lasting || !matches!(it.tone, Tone::Bad | Tone::Action))
        };
        row.timeline.iter().filter(counts).map(|entry| entry.kind.clone()).collect()
    };
    let (old, new) = (kinds(base), kinds(other));
    (old.difference(&new).cloned().collect(), new.difference(&old).cloned().collect())
}

/// Smaller differences in lost time count as noise: an election or a retry shifts by that much.
const NOISE_SECONDS: f64 = 20.0;
/// The same as a share of the lost time of the run.
const NOISE_SHARE: f64 = 0.05;

/// Returns whether a change removes something that the run has. Each level of a factor without `off` is
/// something, in whichever order the file lists them.
pub(crate) fn is_removal(scenario: &Scenario, change: &ButFor) -> bool {
    let factor = scenario.factors.iter().find(|factor| factor.name == change.factor);
    change.to == "off"
        || factor.is_none_or(|factor| opposite_level::absent_level(factor) != Some("off"))
}

/// Whether a loss is smaller than that of the run by more than noise.
pub(crate) fn is_less(lost_seconds: f64, of_run: f64) -> bool {
    of_run - lost_seconds > NOISE_SECONDS.max(NOISE_SHARE * of_run)
}

/// Compares a change with the severity and the lost time of the run.
pub(crate) fn by_impact(change: &ButFor, severity: Severity, lost_seconds: f64) -> Role {
    let noise = NOISE_SECONDS.max(NOISE_SHARE * lost_seconds);
    match change.lost_seconds - lost_seconds {
        _ if change.severity > severity => Role::Worsens,
        _ if change.severity < severity => Role::Improves,
        _ if change.never_ends => Role::Worsens,
        more if more > noise => Role::Worsens,
        more if more < -noise => Role::Improves,
        _ => Role::Unchanged,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_difference_names_the_step_that_runs_only_in_the_base_run() {
        let steps = |taken: [bool; 2]| -> Vec<StepOutcome> {
            let step = |(index, action): (usize, &str)| StepOutcome {
                index,
                due: 5.0,
                actor: "cloud".to_owned(),
                action: action.to_owned(),
                taken: taken[index],
                ..StepOutcome::default()
            };
            ["pause", "kill"].into_iter().enumerate().map(step).collect()
        };
        let first = |at: f64, base, other| {
            let first = Difference { index: 0, at, text: "next".to_owned() };
            name_omitted_step(&first, &steps(base), &steps(other)).text
        };
        assert_eq!(first(5.0, [true, true], [false, true]), "cloud: pause does not run");
        assert_eq!(first(5.001, [false, true], [false, false]), "cloud: kill does not run");
        assert_eq!(first(5.0, [false, false], [false, true]), "next");
        assert_eq!(first(4.9, [true, true], [false, true]), "next");
        let packet = Difference { index: 0, at: 9.0, text: "next".to_owned() };
        let named = name_omitted_step(&packet, &steps([true, true]), &steps([false, true]));
        assert_eq!((named.at, named.text.as_str()), (5.0, "cloud: pause does not run"));

        // The first step is a rule that watches from the start, and acts only after the second.
        let (mut base, mut other) = (steps([true, true]), steps([false, false]));
        (base[0].due, base[0].waited, other[0].due) = (0.0, 8.0, 0.0);
        let named = name_omitted_step(&packet, &base, &other);
        assert_eq!((named.at, named.text.as_str()), (5.0, "cloud: kill does not run"));
    }
}
