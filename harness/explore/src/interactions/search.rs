//! Runs the baseline, each candidate alone and the pairs, and then confirms the top pairs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use crate::saved_scenario;
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, escape};

use super::candidates::Candidate;
use super::planner;
use super::result::{Cell, Coverage, Finding, Interactions, Single, Trial, loss};
use super::selection::Selection;
use super::stage::{Stage, file_stem};
use crate::counterfactual::Mechanism;
use crate::runs::{Extent, RunQuery, RunSummary, Runs};

/// The pairs that the default budget adds to those that cover the kinds.
const EXTRA_PAIRS: usize = 100;
/// At most this many pairs are repeated for each finding that is asked for.
const ATTEMPTS_PER_FINDING: usize = 2;

/// The options of a search.
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximum number of ordered pairs.
    pub budget: Option<usize>,
    /// The maximum number of findings.
    pub top: usize,
    /// The number of fresh seeds for each top pair.
    pub confirm: usize,
    /// The smallest excess loss that counts, in seconds.
    pub min_excess: f64,
    /// The directory in which the caller saves the pairs.
    pub directory: PathBuf,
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

/// Opens the runs of a scenario.
type Open<'o, 'r> = &'o dyn Fn(&Arc<Scenario>) -> Result<Runs<'r>, String>;

/// Searches for harmful pairs among the selected candidates.
///
/// # Errors
/// See [`SearchError`].
pub fn search(
    stage: &Stage,
    selection: &Selection,
    options: &Options,
    open: Open<'_, '_>,
) -> Result<Interactions, SearchError> {
    let candidates = &selection.candidates;
    if candidates.len() < 2 {
        let why = "fewer than two candidates are selected; widen --only, --skip or --targets";
        return Err(SearchError::Invalid(why.to_owned()));
    }
    let catalog = stage.catalog(candidates).map_err(SearchError::Invalid)?;
    // The window is too short to show a slow failure, so the scenario also runs at its full length.
    let whole =
        RunQuery::new(stage.settings.clone(), stage.seed, Extent::UntilSeverity(Severity::Partial));
    let itself = open(&stage.scenario).map_err(SearchError::Invalid)?;
    let whole = itself.execute("baseline", &[whole]);
    let whole = whole.map_err(|why| SearchError::Unhealthy(format!("its run fails: {why}")))?;
    check_health(&stage.scenario, &whole[0])?;

    let runs = open(&catalog.scenario).map_err(SearchError::Invalid)?;
    let execute = |what: &str, keys: Vec<[Option<usize>; 2]>| {
        let query =
            |key: &_| Ok(RunQuery::new(catalog.settings(*key)?, stage.seed, Extent::FullRun));
        let queries = keys.iter().map(query).collect::<Result<Vec<_>, String>>()?;
        runs.expect_runs(queries.iter().filter(|it| !runs.is_cached(it)).count());
        let rows = runs.execute(what, &queries)?;
        Ok::<_, String>(BTreeMap::from_iter(keys.into_iter().zip(rows)))
    };
    let firsts = (0..candidates.len()).map(Some).chain([None]).map(|it| [it, None]);
    let mut rows = execute("candidates alone", firsts.collect())?;
    let (baseline, factor) = (rows[&[None, None]].clone(), Some(catalog.factor()));
    check_health(&catalog.scenario, &baseline)?;
    let singles = Vec::from_iter(candidates.iter().enumerate().map(|(n, candidate)| {
        let run = &rows[&[Some(n), None]];
        Single {
            candidate: candidate.clone(),
            loss: loss(run, &baseline),
            severity: run.severity,
            has_effect: run.steps.iter().any(|it| it.factor == factor && it.result.may_matter()),
            is_outage: run.severity >= Severity::Partial || !run.violations.is_empty(),
            inconclusive: run.inconclusive.clone(),
        }
    }));

    let order = planner::order(&singles);
    let budget = options.budget.unwrap_or(order.covering + EXTRA_PAIRS);
    let (tried, untried) = order.pairs.split_at(budget.min(order.pairs.len()));
    let keys = tried.iter().flat_map(|&[a, b]| [[None, Some(b)], [Some(a), Some(b)]]);
    rows.extend(execute("pairs", Vec::from_iter(BTreeSet::from_iter(keys)))?);
    let mut cells = Vec::new();
    for &[a, b] in tried {
        let keys = [[None, None], [Some(a), None], [None, Some(b)], [Some(a), Some(b)]];
        let pair = [&candidates[a], &candidates[b]];
        let [first, second] = pair.map(Candidate::name);
        let trial = Trial::of(keys.map(|key| &*rows[&key]), options.min_excess);
        let usual = options.directory.join(file_stem(pair) + ".toml");
        let file = saved_scenario::free_path(&usual, &stage.pair(pair).text).map_err(|error| {
            SearchError::Invalid(format!("--cache {}: {error}", usual.display()))
        })?;
        let edited = (file != usual).then_some(usual);
        cells.push(Cell { first, second, candidates: [a, b], trial, file, edited });
    }
    cells.sort_by(|a, b| a.trial.rank(&b.trial));

    let (findings, unconfirmed) = confirm_top(stage, candidates, &cells, options, open)?;
    let kinds = |pairs: &[[usize; 2]]| {
        BTreeSet::from_iter(pairs.iter().map(|it| it.map(|n| candidates[n].kind.clone())))
    };
    let not_tried = Coverage {
        pairs: untried.iter().map(|it| it.map(|n| candidates[n].name())).collect(),
        kind_pairs: kinds(untried).difference(&kinds(tried)).cloned().collect(),
        over_limit: selection.over_limit.clone(),
        excluded: selection.excluded.clone(),
    };
    Ok(Interactions {
        scenario: stage.scenario.name.clone(),
        seed: stage.seed,
        timing: stage.timing,
        min_excess: options.min_excess,
        findings,
        unconfirmed,
        candidates: singles,
        cells,
        not_tried,
    })
}

fn check_health(scenario: &Scenario, run: &RunSummary) -> Result<(), SearchError> {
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

/// Repeats the worst cells, and returns the confirmed and the unconfirmed ones. Two kinds get only one
/// finding, so that one mechanism with many targets does not hide the others.
fn confirm_top(
    stage: &Stage,
    candidates: &[Candidate],
    cells: &[Cell],
    options: &Options,
    open: Open<'_, '_>,
) -> Result<(Vec<Finding>, Vec<Finding>), SearchError> {
    let kinds = |cell: &Cell| BTreeSet::from(cell.candidates.map(|n| &candidates[n].kind));
    let (mut confirmed, mut others) = (Vec::<Finding>::new(), Vec::new());
    for cell in cells.iter().filter(|it| it.trial.interacts) {
        let attempts = confirmed.len() + others.len();
        if confirmed.len() == options.top || attempts == options.top * ATTEMPTS_PER_FINDING {
            break;
        }
        if confirmed.iter().all(|it| kinds(&it.cell) != kinds(cell)) {
            let finding =
                repeat(stage, cell.candidates.map(|n| &candidates[n]), cell, options, open)?;
            if finding.is_confirmed() { confirmed.push(finding) } else { others.push(finding) }
        }
    }
    confirmed.sort_by(|a, b| a.cell.trial.rank(&b.cell.trial));
    Ok((confirmed, others))
}

/// Runs the scenario file of a pair with the search's seed and with fresh ones.
fn repeat(
    stage: &Stage,
    pair: [&Candidate; 2],
    cell: &Cell,
    options: &Options,
    open: Open<'_, '_>,
) -> Result<Finding, SearchError> {
    let (scenario, settings) = stage.four_runs(pair)?;
    let seeds = (0..=options.confirm as u64).map(|n| stage.seed.wrapping_add(n));
    let queries =
        seeds.flat_map(|seed| settings.clone().map(|it| RunQuery::new(it, seed, Extent::FullRun)));
    let runs = open(&scenario).map_err(SearchError::Invalid)?;
    let rows = runs.execute("confirming the top pairs", &Vec::from_iter(queries))?;
    let rows = Vec::from_iter(rows.iter().map(|it| &**it));
    let (own, fresh) = rows.as_chunks::<4>().0.split_first().expect("the runs of the first seed");

    let (file, seed) = (escape::shell(&cell.file.to_string_lossy()), stage.seed);
    let arguments = settings[3].to_arguments(&scenario);
    // A run with real programs may not be exact.
    let replay = match scenario.has_real_programs(&settings[3]) {
        true => format!("anatomy run {file} --seed {seed}{arguments}"),
        false => {
            format!("anatomy replay {file} --seed {seed} --digest {}{arguments}", own[3].digest)
        }
    };
    Ok(Finding {
        cell: Cell { trial: Trial::of(*own, options.min_excess), ..cell.clone() },
        confirmations: fresh.iter().map(|it| Trial::of(*it, options.min_excess)).collect(),
        mechanism: Mechanism::of(*own),
        replay,
    })
}
