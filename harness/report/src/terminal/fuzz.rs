//! Renders the failures that fuzzing found.

mod attempts;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use super::evidence::{note, seeds};
use super::table::Table;
use super::text::{command, heading, paragraph};
use harness_analysis::stats::wilson;
use harness_explore::counterfactual::removal::describe_action;
use harness_explore::fuzz::{Failure, Finding, SavedFinding, Search};
use harness_scenario::lists::group_by;
use harness_scenario::outcome::{Goal, Severity};
use harness_scenario::{Action, Scenario, escape, stop_options};

type Find<'t> = (&'t SavedFinding<'t>, &'t Finding);

/// Renders the page.
pub fn fuzz_results(scenario: &Scenario, results: &[SavedFinding]) -> String {
    render(scenario, results, "failing schedules")
}

/// Renders the page of a search for failures that outlast the time `quiet`.
pub fn lasting_results(scenario: &Scenario, results: &[SavedFinding], quiet: Duration) -> String {
    let quiet = super::duration(quiet.as_secs_f64());
    render(scenario, results, &format!("schedules that still fail {quiet} after the faults end"))
}

fn render(scenario: &Scenario, results: &[SavedFinding], counted: &str) -> String {
    let findings = findings(results);
    let is_minimal = findings.iter().all(|all| all[0].1.minimal);
    let mut page = counts(scenario, results, counted);
    let mut table =
        Table::new(&["count", "failure", if is_minimal { "minimal schedule" } else { "schedule" }]);
    for all in &findings {
        table.row([all.len().to_string(), failure(all[0].1), kinds(all[0].1)]);
    }
    page += &if table.is_empty() { "  no findings\n".to_owned() } else { table.text() };
    findings.iter().for_each(|all| finding(&mut page, scenario, all));
    page += &unchecked(results);
    let mut unmet = Goal::merge(results.iter().flat_map(|one| &one.search.goals));
    unmet.retain(|goal| !goal.met);
    if !unmet.is_empty() {
        page.push('\n');
        heading(&mut page, "Assertions that no schedule satisfied");
    }
    for Goal { assertion, place, .. } in unmet {
        paragraph(&mut page, "  ", 4, &format!("{assertion}, at {place}"));
    }
    page + &attempts::attempts(results)
}

/// Counts the failing schedules. Only the random ones are a sample, and so have an interval.
fn counts(scenario: &Scenario, results: &[SavedFinding], counted: &str) -> String {
    let (mut page, name) = (String::new(), escape::terminal(&scenario.name));
    let (simple, random): (Vec<&Search>, Vec<_>) =
        results.iter().map(|one| one.search).partition(|it| it.simple.is_some());
    let failing = |all: &[&Search]| all.iter().filter(|it| it.found.is_some()).count();
    let mut evidence = String::new();
    if !simple.is_empty() {
        let _ = writeln!(
            page,
            "{name}: failing single faults: {} of {}",
            failing(&simple),
            simple.len()
        );
    }
    if !random.is_empty() {
        // An inconclusive schedule is no evidence that the system passes.
        let decided = random.iter().filter(|it| it.found.is_some() || it.inconclusive.is_empty());
        let share = match decided.count() {
            0 => "unknown".to_owned(),
            count => wilson(failing(&random) as u64, count as u64).to_string(),
        };
        let _ = writeln!(page, "{name}: {counted}: {share}");
        let seeds = seeds(&Vec::from_iter(random.iter().map(|it| it.seed)));
        evidence = format!("seeds {seeds}; 95 % interval. ");
    }
    let inconclusive = results.iter().filter(|one| !one.search.inconclusive.is_empty()).count();
    if inconclusive > 0 {
        let _ = writeln!(page, "inconclusive schedules: {inconclusive} of {}", results.len());
    }
    evidence +=
        "Each schedule ran with one seed; `anatomy explain` tests a saved schedule with others.";
    note(&mut page, &evidence);
    page
}

/// Groups the schedules with equal failures. The most frequent failure and its smallest schedule come first.
fn findings<'t>(results: &'t [SavedFinding<'t>]) -> Vec<Vec<Find<'t>>> {
    let finds = results.iter().filter_map(|one| Some((one, one.search.found.as_ref()?)));
    // A severity says too little about a failure, so outages are told apart by their faults.
    let key = |(one, found): &Find<'t>| {
        let is_outage = !matches!(found.failure, Failure::Checkers(_));
        (failure(found), one.search.signature.clone(), is_outage.then(|| kinds(found)))
    };
    let mut groups = group_by(finds, |a, b| key(a) == key(b));
    groups.iter_mut().for_each(|all| all.sort_by_key(|(_, it)| (it.injections.len(), !it.minimal)));
    groups.sort_by_key(|all| (std::cmp::Reverse(all.len()), all[0].1.injections.len()));
    groups
}

fn failure(found: &Finding) -> String {
    match &found.failure {
        Failure::Severity(target) => found.severity.max(*target).name().to_owned(),
        Failure::Lasting(severity) => format!("{}, lasting", severity.name()),
        Failure::Checkers(names) => {
            let is_loss = found.severity == Severity::DataLoss;
            let severity = if is_loss { Severity::DataLoss.name() } else { "violation" };
            format!("{severity}: {}", Vec::from_iter(names.iter().cloned()).join(", "))
        }
    }
}

fn kinds(found: &Finding) -> String {
    if found.injections.is_empty() {
        return "none: the seed fails without injected faults".to_owned();
    }
    let count = |same: &[&str]| match same.len() {
        1 => same[0].to_owned(),
        count => format!("{count} × {}", same[0]),
    };
    Vec::from_iter(found.kinds().chunk_by(|a, b| a == b).map(count)).join(" + ")
}

/// Shows the smallest schedule of a finding, and names those that reach the same failure with other faults.
fn finding(page: &mut String, scenario: &Scenario, all: &[Find]) {
    let (one, found) = all[0];
    page.push('\n');
    match one.search.simple {
        Some(_) => heading(page, &format!("Single fault: {}", one.search.name())),
        None => heading(page, &format!("Seed {}", one.search.seed)),
    }
    for injection in &found.injections {
        let at = scenario.calendar.offset_of(scenario.main_act().starts) + injection.at;
        let first = format!("  {}  ", scenario.calendar.time(at));
        paragraph(page, &first, 12, &steps(&injection.steps));
    }
    found.loss.iter().flat_map(|it| it.lines()).for_each(|loss| paragraph(page, "  ", 2, loss));
    if !found.minimal {
        paragraph(
            page,
            "  ",
            2,
            "(may not be minimal: the budget or the time ran out, or a smaller schedule is inconclusive)",
        );
    }
    if found.repeats == Some(false) {
        let text = "Two runs with this seed differ, so the command may not fail every time.";
        paragraph(page, "  ", 2, text);
    }
    let replay = one.replay.as_deref().unwrap_or_default();
    command(page, 2, replay);
    if let Some(at) = one.search.violated_at {
        paragraph(page, "  ", 2, "To stop just before the violation:");
        command(page, 2, &format!("{replay} {}", stop_options(scenario, at)));
    }
    for (index, (other, found)) in all.iter().enumerate().skip(1) {
        let includes =
            |(_, known): &Find| known.kinds().iter().all(|it| found.kinds().contains(it));
        if !all[..index].iter().any(includes) {
            let faults =
                other.search.simple.as_ref().map_or_else(|| kinds(found), |_| other.search.name());
            paragraph(page, "  ", 2, &format!("The same failure with {faults}:"));
            command(page, 2, other.replay.as_deref().unwrap_or_default());
        }
    }
}

/// Names the schedules without a failure for which a checker has no result.
fn unchecked(results: &[SavedFinding]) -> String {
    let (mut page, mut all) = (String::new(), BTreeMap::<_, Vec<&SavedFinding>>::new());
    for one in results {
        let search = one.search;
        let why = search.inconclusive.first().or(search.unchecked.as_ref());
        why.into_iter().for_each(|why| all.entry(why).or_default().push(one));
    }
    if all.is_empty() {
        return page;
    }
    page.push('\n');
    heading(&mut page, "Unchecked schedules");
    for (why, all) in all {
        let (simple, random): (Vec<_>, Vec<_>) =
            all.iter().map(|one| one.search).partition(|it| it.simple.is_some());
        let mut names = Vec::from_iter(simple.into_iter().map(Search::name));
        let random = Vec::from_iter(random.iter().map(|it| it.seed));
        let noun = if random.len() == 1 { "seed" } else { "seeds" };
        names.extend((!random.is_empty()).then(|| format!("{noun} {}", seeds(&random))));
        paragraph(&mut page, "  ", 4, &format!("{}: {why}", names.join("; ")));
        if let Some(replay) = all.iter().find_map(|one| one.replay.as_ref()) {
            command(&mut page, 4, &format!("{replay} --artifacts artifacts"));
        }
    }
    let remedy = "They do not count as failing. To shrink those in which the system stops responding, add a [[check]].";
    paragraph(&mut page, "  ", 2, remedy);
    page
}

/// Describes steps like the scenario file: `deploy service=trial version=v1, 2 min later scale …`.
fn steps(steps: &[(f64, Action)]) -> String {
    let steps = steps.iter().map(|(later, action)| {
        let when = if *later > 0.0 {
            format!("{} later ", super::duration(*later))
        } else {
            String::new()
        };
        when + &describe_action(action)
    });
    steps.collect::<Vec<_>>().join(", ")
}
