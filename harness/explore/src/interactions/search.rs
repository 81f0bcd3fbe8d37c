//! Drives a search: the baseline, the earlier findings, the screening, the confirmation and the fixes.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, Source};

use super::check::{self, Base, Earlier, Input, Status};
use super::confirmation::{Confirmation, Confirmed};
use super::planner::EXTRA_PAIRS;
use super::result::Interactions;
use super::runner::{Open, Runner, duration};
use super::selection::Selection;
use super::stage::Stage;
use super::{blocked, fixes, screening, suspects};
use crate::runs::{Extent, RunQuery, RunSummary};
use crate::saved_scenario;

/// Roughly the runs that confirm a finding and test its fixes.
const RUNS_PER_FINDING: usize = 20;

/// The options of a search.
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximum number of ordered pairs.
    pub budget: Option<usize>,
    /// The maximum number of single faults to report, and of pairs.
    pub top: usize,
    /// The number of fresh seeds for each finding.
    pub confirm: usize,
    /// The smallest excess loss that counts, in seconds.
    pub min_excess: f64,
    /// The directory in which the caller saves the pairs.
    pub directory: PathBuf,
    /// Whether to test manifest edits.
    pub tests_fixes: bool,
    /// The result to compare with.
    pub against: Option<Earlier>,
}

impl Options {
    /// Returns the usual path for a generated scenario.
    pub fn path(&self, source: &Source) -> PathBuf {
        self.directory.join(format!("{}.toml", source.name))
    }

    /// Returns that path, or another if the user has edited the file there.
    pub(super) fn free_path(&self, source: &Source) -> Result<PathBuf, SearchError> {
        let usual = self.path(source);
        saved_scenario::free_path(&usual, &source.text)
            .map_err(|error| SearchError::Invalid(format!("--cache {}: {error}", usual.display())))
    }
}

/// Why a search has no result.
#[derive(Debug, PartialEq, Eq)]
pub enum SearchError {
    /// The scenario fails without any candidate, for this reason.
    Unhealthy(String),
    /// The scenario, the options or the cache cannot be used.
    Invalid(String),
    /// A run has failed.
    Failed(String),
}

impl From<String> for SearchError {
    fn from(why: String) -> Self {
        SearchError::Failed(why)
    }
}

/// Searches for harmful single faults and pairs among the selected candidates.
///
/// # Errors
/// See [`SearchError`].
pub fn search(
    stage: &Stage,
    selection: &Selection,
    options: &Options,
    open: Open<'_, '_>,
) -> Result<Interactions, SearchError> {
    if selection.candidates.is_empty() {
        let why = "no candidate is selected; widen --only or --skip";
        return Err(SearchError::Invalid(why.to_owned()));
    }
    let earlier = options.against.as_ref();
    let base = earlier.map(|it| Base::of(it, stage)).transpose()?.flatten();
    open(&stage.scenario)
        .map_err(SearchError::Invalid)?
        .expect_runs(expected_runs(stage, selection, options));
    let background = background_loss(&*healthy_run(stage, open)?);
    let runner = &Runner { open, options, background };
    let rechecked = earlier.map(|it| it.cases.iter().map(|case| check::rerun(runner, stage, case)));
    let rechecked: Option<Vec<_>> = rechecked.map(Result::from_iter).transpose()?;

    let screening = screening::screen(runner, stage, selection)?;
    let mut confirmation =
        Confirmation { runner, stage, base: base.as_ref(), found: Confirmed::default() };
    for collect in [suspects::singles, suspects::pairs] {
        let mut suspects = collect(stage, &screening, options.min_excess);
        if let Some(base) = &base {
            base.screen(runner, &selection.candidates, &mut suspects)?;
        }
        confirmation.confirm(&suspects::group(suspects))?;
    }
    blocked::confirm(&mut confirmation, &screening)?;
    let Confirmed { mut weaknesses, pairs, unconfirmed_pairs, unreported } = confirmation.found;
    for n in 0..weaknesses.len() {
        let (weakness, known) = weaknesses[..=n].split_last_mut().expect("at least one");
        if rechecked.iter().flatten().any(|it| it.case.title == weakness.case.title) {
            weakness.status.get_or_insert(Status::StillFailing);
        }
        // The edits reduce losses. None of them unblocks an operation.
        let is_only_blocked =
            weakness.case.blocked.is_some() && weakness.case.loss < options.min_excess;
        if options.tests_fixes && stage.scenario.manifests.is_given && !is_only_blocked {
            weakness.fix = Some(fixes::find(runner, stage, weakness, known)?);
        }
    }
    weaknesses.sort_by(|a, b| {
        b.has_violation.cmp(&a.has_violation).then(b.case.loss.total_cmp(&a.case.loss))
    });
    let combination = fixes::combine(runner, stage, &weaknesses)?;
    Ok(Interactions {
        scenario: stage.scenario.name.clone(),
        seed: stage.seed,
        timing: stage.timing,
        min_excess: options.min_excess,
        restart_hazard: super::restart::hazard(stage, options, open)?,
        weaknesses,
        rechecked,
        all_fixes: None,
        combination,
        unreported,
        findings: pairs,
        unconfirmed: unconfirmed_pairs,
        candidates: screening.singles,
        cells: screening.cells,
        not_tried: screening.not_tried,
        input: Input::of(stage),
    })
}

/// Checks the scenario at its full length, because the window is too short to show a slow failure.
pub(super) fn healthy_run(
    stage: &Stage,
    open: Open<'_, '_>,
) -> Result<Arc<RunSummary>, SearchError> {
    let query =
        RunQuery::new(stage.settings.clone(), stage.seed, Extent::UntilSeverity(Severity::Partial));
    let runs = open(&stage.scenario).map_err(SearchError::Invalid)?;
    let runs = runs.execute("baseline", &[query]);
    let runs = runs.map_err(|why| SearchError::Unhealthy(format!("its run fails: {why}")))?;
    check_health(&stage.scenario, &runs[0])?;
    Ok(runs[0].clone())
}

/// Returns the lost time per second of a healthy run.
pub(super) fn background_loss(run: &RunSummary) -> f64 {
    run.lost_seconds() / duration(run).max(1.0)
}

/// Estimates the runs of a whole search.
fn expected_runs(stage: &Stage, selection: &Selection, options: &Options) -> usize {
    let singles = selection.candidates.len();
    let kinds = BTreeSet::from_iter(selection.candidates.iter().map(|it| &it.kind)).len();
    let budget = options.budget.or(stage.pair_budget()).unwrap_or(kinds * kinds + EXTRA_PAIRS);
    let pairs = budget.min(singles * (singles - 1));
    let findings = options.top.min(singles) + options.top.min(pairs);
    // A pair's second half also runs alone.
    1 + singles + pairs + singles.min(pairs / 2) + findings * RUNS_PER_FINDING
}

pub(super) fn check_health(scenario: &Scenario, run: &RunSummary) -> Result<(), SearchError> {
    let why = if let Some(violation) = run.violations.first() {
        format!("{} reports a violation: {}", violation.checker, violation.text)
    } else if run.severity > Severity::Ok {
        let bound = if run.stopped_at.is_some() { "at least " } else { "" };
        let loss = crate::story::largest_loss(scenario, run).unwrap_or_default();
        format!("its severity is {bound}{}. {loss}", run.severity.name())
    } else if let Some(why) = run.inconclusive.first() {
        format!("its run is inconclusive: {why}")
    } else {
        return Ok(());
    };
    Err(SearchError::Unhealthy(why))
}
