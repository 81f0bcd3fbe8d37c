//! The search with one seed: draws a schedule, runs it, and shrinks it if it fails.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Serialize;

use super::attempts::{self, Attempt};
use super::schedule::{Injection, Schedule};
use super::simple::SimpleSchedule;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};
use harness_analysis::cutsets::StopReason;
use harness_analysis::shrink::{Faults, shrink};
use harness_analysis::stats::Verdict;
use harness_scenario::outcome::{Goal, Severity};
use harness_scenario::{Scenario, Settings, Source};

/// The input of a search.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The text of the healthy scenario.
    pub source: Source,
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// Its settings.
    pub settings: Settings,
    /// A run fails if it reaches this severity or violates an invariant.
    pub target: Severity,
    /// The maximum number of runs for shrinking one schedule.
    pub budget: usize,
}

/// The failure of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// These checkers report violations.
    #[serde(rename = "oracles")]
    Checkers(BTreeSet<String>),
    /// It reaches the target severity.
    Severity(Severity),
    /// It still has the target severity after the quiet time.
    Lasting(Severity),
}

/// The result of a seed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Search {
    /// The seed.
    pub seed: u64,
    /// The number of injections in its schedule.
    pub drawn: usize,
    /// The failure, if there is one.
    pub found: Option<Finding>,
    /// The number of runs that the search needed, including cached ones.
    pub runs: usize,
    /// The assertions of real programs that some run should meet.
    #[serde(rename = "assertions", skip_serializing_if = "Vec::is_empty")]
    pub goals: Vec<Goal>,
    /// Why the operations of a schedule without a failure could not be checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<String>,
    /// Why a schedule without a failure is inconclusive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub inconclusive: Vec<String>,
    /// The scenario text of an inconclusive schedule.
    #[serde(skip)]
    pub inconclusive_text: Option<String>,
    /// Its single fault, if the schedule is a simple one and was not drawn from the seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub simple: Option<SingleFault>,
    /// What became of the injections of the whole schedule.
    #[serde(rename = "tried")]
    pub attempts: Vec<Attempt>,
    /// The checker and the identity of each violation of the finding. Equal failures have equal signatures.
    #[serde(skip)]
    pub signature: BTreeSet<(String, String)>,
    /// The time of the finding's first violation, in seconds from the scenario's zero.
    #[serde(skip)]
    pub violated_at: Option<f64>,
}

/// The fault of a simple schedule.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SingleFault {
    /// The kind of injection.
    pub kind: String,
    /// Its role or machines; `None` if they are random.
    pub target: Option<String>,
}

impl Search {
    /// Names the schedule: `seed 3` or `pause on leader`.
    pub fn name(&self) -> String {
        match &self.simple {
            Some(SingleFault { kind, target: Some(target) }) => format!("{kind} on {target}"),
            Some(SingleFault { kind, target: None }) => kind.clone(),
            None => format!("seed {}", self.seed),
        }
    }
}

/// A failing schedule.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Finding {
    /// The failure.
    #[serde(rename = "broken")]
    pub failure: Failure,
    /// The injections that are left after shrinking.
    #[serde(rename = "troubles")]
    pub injections: Vec<Injection>,
    /// Whether the run succeeds without any one of them.
    pub minimal: bool,
    /// With real programs, whether a second run was the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<bool>,
    /// The severity of the whole run with them, which can be above the target.
    pub severity: Severity,
    /// The first violation of each checker in that run, in a line each. Without one, what users lose, and where
    /// their requests fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<String>,
    /// The text of the scenario with the injections, and with the settings of the search as its defaults.
    pub text: String,
}

/// The result of a seed with the file of its finding.
#[derive(Serialize)]
pub struct SavedFinding<'s> {
    /// The result.
    #[serde(flatten)]
    pub search: &'s Search,
    /// The scenario file of the finding, or of an inconclusive schedule.
    pub file: Option<PathBuf>,
    /// The command that runs the file.
    pub replay: Option<String>,
}

impl Finding {
    /// Returns the sorted kinds of its injections, to group similar findings.
    pub fn kinds(&self) -> Vec<&str> {
        let mut kinds: Vec<&str> = self.injections.iter().map(|one| one.kind.as_str()).collect();
        kinds.sort_unstable();
        kinds
    }
}

/// Opens the run cache of a changed scenario and a seed.
pub type Open<'o, 'm> = &'o (dyn Fn(&Arc<Scenario>, u64) -> Result<Runs<'m>, String> + Sync);

/// Returns whether the search is out of time, so that shrinking must stop.
pub(super) type IsLate<'a> = &'a dyn Fn() -> bool;

/// Returns the failure of a run.
pub(super) fn failure(row: &RunSummary, target: Severity) -> Option<Failure> {
    if !row.violations.is_empty() {
        let names = row.violations.iter().map(|violation| violation.checker.to_string());
        return Some(Failure::Checkers(names.collect()));
    }
    row.reaches(target).then_some(Failure::Severity(target))
}

pub(super) fn signature(row: &RunSummary) -> BTreeSet<(String, String)> {
    let identity = |n: usize| row.violation_details.get(n).map(|it| it.identity.clone());
    let violations = row.violations.iter().enumerate();
    violations.map(|(n, it)| (it.checker.clone(), identity(n).unwrap_or_default())).collect()
}

/// Whether two failures have a checker in common, or the same severity.
fn is_same_failure(found: &Failure, wanted: &Failure) -> bool {
    match (found, wanted) {
        (Failure::Checkers(these), Failure::Checkers(those)) => !these.is_disjoint(those),
        _ => found == wanted,
    }
}

/// Runs a scenario.
pub(super) fn execute(plan: &Plan, runs: &Runs, seed: u64) -> Result<Arc<RunSummary>, String> {
    let question = match plan.target {
        // Lost data is detected only at the end of a run.
        Severity::DataLoss => Extent::FullRun,
        target => Extent::UntilSeverity(target),
    };
    let query = RunQuery::new(plan.settings.clone(), seed, question);
    let mut rows = runs.execute("fuzzing", &[query])?;
    Ok(rows.remove(0))
}

/// Draws the schedule of a seed, runs it, and shrinks it if it fails. `open` must return caches for
/// the same target severity, at which runs stop. Kinds that had no effect in the `simple` schedules are
/// not drawn, and failures that are known from there are not shrunk.
///
/// # Errors
/// As [`Runs::execute`], or the scenario with the schedule is invalid.
pub fn fuzz_seed(
    plan: &Plan,
    seed: u64,
    simple: &[Search],
    open: Open<'_, '_>,
    is_late: IsLate,
) -> Result<Search, String> {
    if plan.scenario.has_real_programs(&plan.settings) {
        let search = super::real_programs::fuzz_seed(plan, seed, simple, open, is_late)?;
        return with_whole_run(plan, search, open);
    }
    let (schedule, first) = (Schedule::draw(&plan.scenario, seed), OnceCell::new());
    let search = search_schedule(
        plan,
        seed,
        &schedule,
        is_late,
        |row| failure(row, plan.target),
        |changed| {
            let row = execute(plan, &open(changed, seed)?, seed)?;
            first.get_or_init(|| Arc::clone(&row));
            Ok(row)
        },
    )?;
    let attempts = attempts::of(plan, &schedule, first.get().expect("the whole schedule has run"))?;
    with_whole_run(plan, Search { attempts, ..search }, open)
}

/// Runs a simple schedule. `seed` must have passed [`check_baseline`], which shows that a finding is minimal.
pub fn fuzz_simple(
    plan: &Plan,
    seed: u64,
    simple: &SimpleSchedule,
    open: Open<'_, '_>,
) -> Result<Search, String> {
    let target = if simple.is_total { Severity::DataLoss } else { plan.target };
    let plan = &Plan { budget: 0, target, ..plan.clone() };
    let schedule = Schedule { injections: vec![simple.injection.clone()] };
    let mut search = super::real_programs::search(plan, (seed, schedule), &[], open, &|| false)?;
    search.found.iter_mut().for_each(|found| found.minimal = true);
    search.simple =
        Some(SingleFault { kind: simple.injection.kind.clone(), target: simple.target.clone() });
    with_whole_run(plan, search, open)
}

/// Adds what the whole run of a finding shows. Those of the search stop at the target.
pub(super) fn with_whole_run(
    plan: &Plan,
    mut search: Search,
    open: Open<'_, '_>,
) -> Result<Search, String> {
    if let Some(found) = &mut search.found {
        let schedule = Schedule { injections: found.injections.clone() };
        let (source, changed) = schedule.apply_to(&plan.source, &plan.scenario)?;
        let changed = Arc::new(changed);
        let query = RunQuery::new(plan.settings.clone(), search.seed, Extent::FullRun);
        let row = open(&changed, search.seed)?.execute("fuzzing", &[query])?.remove(0);
        let mut violations = Vec::from_iter(row.violations.iter());
        violations.dedup_by_key(|it| it.checker.clone());
        let violations = violations.iter().map(|it| format!("{}: {}", it.checker, it.text));
        let violations = Some(Vec::from_iter(violations).join("\n")).filter(|it| !it.is_empty());
        found.loss = violations.or_else(|| crate::story::largest_loss(&changed, &row));
        found.severity = row.severity;
        search.signature = signature(&row);
        search.violated_at = row.violation_details.iter().map(|it| it.at).reduce(f64::min);
        found.text = saved_text(plan, source)?;
    }
    Ok(search)
}

/// Runs a schedule, and shrinks it if it fails. `run` executes a changed scenario.
pub(super) fn search_schedule(
    plan: &Plan,
    seed: u64,
    schedule: &Schedule,
    is_late: IsLate,
    failure_of: impl Fn(&RunSummary) -> Option<Failure>,
    run: impl Fn(&Arc<Scenario>) -> Result<Arc<RunSummary>, String>,
) -> Result<Search, String> {
    let Plan { source, scenario, budget, .. } = plan;
    let mut runs = 0;
    let mut evaluate = |faults: &Faults| -> Result<Arc<RunSummary>, String> {
        let some = schedule.only(faults.iter().copied());
        let (_, changed) = some.apply_to(source, scenario)?;
        runs += 1;
        run(&Arc::new(changed))
    };
    let all: Faults = (0..schedule.injections.len()).collect();
    let whole = evaluate(&all)?;
    let found = match failure_of(&whole) {
        None => None,
        Some(wanted) => {
            let mut error = None;
            let shrunk = shrink(all.len(), *budget, |faults| {
                // The whole schedule is known to fail.
                if *faults == all {
                    return Ok(Verdict::Fail);
                }
                if is_late() {
                    return Ok(Verdict::Undetermined);
                }
                let row = evaluate(faults).map_err(|why| {
                    error = Some(why);
                    StopReason::Interrupted
                })?;
                let is_same =
                    failure_of(&row).is_some_and(|failure| is_same_failure(&failure, &wanted));
                Ok(row.verdict(is_same))
            });
            if let Some(why) = error {
                return Err(why);
            }
            // Without a budget, the schedule stays whole.
            let (least, minimal) = match shrunk {
                Ok(Some(shrunk)) => (shrunk.faults, shrunk.minimal),
                Ok(None) | Err(_) => (all, false),
            };
            let least = schedule.only(least);
            let (source, _) = least.apply_to(source, scenario)?;
            let (injections, text) = (least.injections, source.text);
            Some(Finding {
                failure: wanted,
                injections,
                minimal,
                repeats: None,
                severity: plan.target,
                loss: None,
                text,
            })
        }
    };
    let drawn = schedule.injections.len();
    let mut search = Search {
        seed,
        drawn,
        found,
        runs,
        goals: Vec::new(),
        unchecked: None,
        inconclusive: Vec::new(),
        inconclusive_text: None,
        simple: None,
        attempts: Vec::new(),
        signature: BTreeSet::new(),
        violated_at: None,
    };
    if search.found.is_none() {
        search.unchecked.clone_from(&whole.unchecked);
        search.inconclusive.clone_from(&whole.inconclusive);
    }
    if !search.inconclusive.is_empty() {
        search.inconclusive_text = Some(saved_text(plan, schedule.apply_to(source, scenario)?.0)?);
    }
    Ok(search)
}

/// Returns the text of a scenario, with the search's settings as its defaults.
fn saved_text(plan: &Plan, source: Source) -> Result<String, String> {
    match plan.settings.non_defaults(&plan.scenario).next() {
        Some(_) => {
            let edited = source.edit(|editor| {
                editor.set_defaults(&plan.settings);
                Ok(())
            });
            Ok(edited?.0.text)
        }
        None => Ok(source.text),
    }
}

/// Checks that the scenario does not fail without injections. `runs` records an inconclusive run.
///
/// # Errors
/// It fails, or cannot run.
pub fn check_baseline(plan: &Plan, seed: u64, runs: &Runs) -> Result<(), String> {
    let row = execute(plan, runs, seed)?;
    let found = failure(&row, plan.target);
    runs.judge_by(&row, found.is_some());
    match found {
        None => Ok(()),
        Some(Failure::Severity(_) | Failure::Lasting(_)) => {
            let is_open = row.stopped_at.is_some() && row.severity < Severity::Total;
            let bound = if is_open { "at least " } else { "" };
            Err(format!("its severity is {bound}{}", row.severity.name()))
        }
        Some(Failure::Checkers(checkers)) => {
            let named: Vec<String> = checkers.into_iter().collect();
            Err(format!("violations: {}", named.join(", ")))
        }
    }
}
