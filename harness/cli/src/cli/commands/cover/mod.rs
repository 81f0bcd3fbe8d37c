//! `anatomy cover`: runs a covering array of factor levels.

pub mod args;

use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::cli::engine::Engine;
use crate::cli::error::CliError;
use crate::cli::value_parsers::Shard;
use crate::cli::{analysis, output, request};
use args::CoverArgs;
use harness_analysis::cover::{Coverage, Grid, generate, initial_rows, measure};
use harness_explore::counterfactual::opposite_level;
use harness_explore::formats;
use harness_explore::runs::{Extent, RunQuery, RunSummary};
use harness_explore::sweep::RunKey;
use harness_report::terminal::Table;
use harness_scenario::outcome::Severity;
use harness_scenario::{Constraint, Scenario, Settings, escape};

/// A row of the covering array with its result.
#[derive(Serialize)]
struct Line<'l> {
    levels: BTreeMap<&'l str, &'l str>,
    seed: u64,
    severity: Severity,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    inconclusive: &'l [String],
    digest: &'l str,
    replay: &'l str,
    #[serde(flatten)]
    key: RunKey,
}

/// A factor and its levels, in the order of the grid.
type Axis<'s> = (&'s str, Vec<&'s str>);

/// Runs the rows of a covering array.
pub fn run(args: &CoverArgs, engine: &Engine) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    let seed = args.seed.unwrap_or(scenario.seed);
    if let Some(path) = &args.out {
        analysis::check_format("--out", formats::ROW, path)?;
    }
    args.analysis.json.check(formats::ROW)?;
    let factors = levels(&scenario);
    let grid = grid(&scenario, &factors, &args.forbid)?;
    // At level 0 a factor is absent; level 1 is the scenario's default.
    let on: Vec<usize> = factors.iter().map(|(_, levels)| 1.min(levels.len() - 1)).collect();
    let strength = usize::from(args.strength);
    let initial = initial_rows(&grid, &on);
    let rows = generate(&grid, strength, &initial.rows);
    let coverage = measure(&grid, strength, &rows);
    if !coverage.is_proven() {
        return Err(CliError::Failed(format!("the rows miss some combinations: {coverage:?}")));
    }
    let dropped: Vec<String> =
        initial.impossible.iter().map(|row| describe_initial(&factors, &on, row)).collect();
    let summary = summary(&scenario, &factors, rows.len(), &coverage, &dropped);
    let summary =
        format!("{summary}each row is one run with seed {seed}; other seeds can differ\n");
    let rows: Vec<Vec<usize>> = Shard::of(args.shard, rows.into_iter()).collect();
    let settings: Vec<Settings> = rows
        .iter()
        .map(|row| {
            factors.iter().zip(row).fold(scenario.defaults(), |settings, ((name, levels), n)| {
                opposite_level::with(&scenario, &settings, name, levels[*n])
            })
        })
        .collect();
    let progress = analysis::Bar::of(&scenario, args.analysis.workers.jobs());
    let runs = analysis::runs(&scenario, &args.analysis, engine, &progress)?;
    let clock = analysis::Clock::start();
    let queries: Vec<RunQuery> =
        settings.iter().map(|s| RunQuery::new(s.clone(), seed, Extent::FullRun)).collect();
    let results = runs.execute("covering array rows", &queries).map_err(CliError::Failed)?;
    output::print_message(&analysis::cost(&runs.stats(), clock.seconds()));

    let line = |(n, row): (usize, &std::sync::Arc<RunSummary>)| {
        let levels = factors.iter().zip(&rows[n]).map(|((name, levels), l)| (*name, levels[*l]));
        let line = Line {
            levels: levels.collect(),
            seed,
            severity: row.severity,
            inconclusive: &row.inconclusive,
            digest: &row.digest,
            replay: &row.replay,
            // An equivalent run with other levels can be in the cache.
            key: RunKey { settings: settings[n].clone(), ..row.key.clone() },
        };
        serde_json::to_string(&formats::ROW.stamp(&line)).map(|text| text + "\n")
    };
    let lines: Result<String, _> = results.iter().enumerate().map(line).collect();
    let lines =
        lines.map_err(|error| CliError::Failed(format!("cannot write a row as JSON: {error}")))?;
    if let Some(path) = &args.out {
        output::save("--out", path, lines.as_bytes());
    }
    if args.analysis.json.is_printed() {
        output::print_message(&summary);
    }
    args.analysis.json.print(&lines, || summary + "\n" + &table(&scenario, &settings, &results));
    Ok(0)
}

/// Returns the levels of every factor: first the one at which it is absent, then the default, then
/// the others.
fn levels(scenario: &Scenario) -> Vec<Axis<'_>> {
    let ordered = |factor: &'_ harness_scenario::Factor| -> Vec<usize> {
        let absent = opposite_level::absent_level(factor);
        let mut order: Vec<usize> = (0..factor.levels.len()).collect();
        order.sort_by_key(|n| match factor.levels[*n].as_str() {
            level if Some(level) == absent => 0,
            level if level == factor.default_level() => 1,
            _ => 2,
        });
        order
    };
    let factors = scenario.factors.iter().map(|factor| {
        let levels = ordered(factor).into_iter().map(|n| factor.levels[n].as_str()).collect();
        (factor.name.as_str(), levels)
    });
    factors.collect()
}

/// Returns all combinations of levels except those that the scenario or `given` forbids.
fn grid(scenario: &Scenario, factors: &[Axis], given: &[String]) -> Result<Grid, CliError> {
    let read = |given: &String| {
        Constraint::read(scenario, given)
            .map_err(|error| CliError::Usage(format!("--forbid {given}: {error}")))
    };
    let given: Vec<Constraint> = given.iter().map(read).collect::<Result<_, _>>()?;
    let index = |(name, level): (&String, &String)| {
        let factor = factors.iter().position(|(known, _)| known == name);
        let factor = factor.expect("a constraint names factors of its scenario");
        let level = factors[factor].1.iter().position(|known| known == level);
        (factor, level.expect("a constraint names levels of its factors"))
    };
    let free = Grid::new(factors.iter().map(|(_, levels)| levels.len()).collect());
    let grid = scenario
        .constraints
        .iter()
        .chain(&given)
        .fold(free, |grid, constraint| grid.forbid(constraint.forbid.iter().map(index)));
    if grid.can_hold(&[]) {
        return Ok(grid);
    }
    Err(CliError::Usage("--forbid: the constraints together forbid every row".to_owned()))
}

/// Describes the case that an initial row tests.
fn describe_initial(factors: &[Axis], on: &[usize], row: &[usize]) -> String {
    if row.iter().all(|level| *level == 0) {
        return "every factor absent".to_owned();
    }
    match row.iter().zip(on).position(|(level, on)| level != on) {
        None => "every factor present".to_owned(),
        Some(n) => format!("every factor present except {}", factors[n].0),
    }
}

/// Describes the coverage of the rows, and the combinations that constraints exclude.
fn summary(
    scenario: &Scenario,
    factors: &[Axis],
    rows: usize,
    coverage: &Coverage,
    dropped: &[String],
) -> String {
    let Coverage { strength, covered, impossible, .. } = coverage;
    let what = if *strength == 2 { "pairs" } else { "triples" };
    let name = escape::terminal(&scenario.name);
    let mut page =
        format!("{name}: {rows} rows cover all {covered} allowed {what} of levels (100 %)\n");
    if !impossible.is_empty() {
        let count = impossible.len();
        let _ = writeln!(page, "constraints exclude {count} {what}:");
    }
    for tuple in impossible {
        let levels = tuple.iter().map(|(factor, level)| {
            let (name, levels) = &factors[*factor];
            format!("{name}={}", levels[*level])
        });
        let _ = writeln!(page, "  {}", escape::terminal(&levels.collect::<Vec<_>>().join(" ")));
    }
    if !dropped.is_empty() {
        page += "constraints exclude these initial rows, so their cases are not tested:\n";
    }
    for row in dropped {
        let _ = writeln!(page, "  {row}");
    }
    page
}

/// The severity alone would call a run `ok` whose checks failed or had no result.
fn describe_result(run: &RunSummary) -> String {
    match run.severity {
        Severity::Ok if !run.violations.is_empty() => "violation".to_owned(),
        severity if run.inconclusive.is_empty() => severity.name().to_owned(),
        Severity::Ok => "inconclusive".to_owned(),
        severity => format!("{}, inconclusive", severity.name()),
    }
}

fn table(
    scenario: &Scenario,
    settings: &[Settings],
    results: &[std::sync::Arc<RunSummary>],
) -> String {
    let mut table = Table::new(&["severity", "changed levels"]);
    for (settings, row) in settings.iter().zip(results) {
        let changed: Vec<String> =
            settings.non_defaults(scenario).map(|(name, to)| format!("{name}={to}")).collect();
        let changed = if changed.is_empty() { "none".to_owned() } else { changed.join(" ") };
        table.row([describe_result(row), changed]);
    }
    table.text()
}
