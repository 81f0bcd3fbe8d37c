//! Renders the failures that fuzzing found.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use super::evidence::{note, seeds};
use super::table::Table;
use super::text::{command, heading, paragraph};
use harness_analysis::stats::wilson;
use harness_explore::counterfactual::removal::describe_action;
use harness_explore::fuzz::{Failure, Finding, SavedFinding};
use harness_scenario::outcome::{Goal, Severity};
use harness_scenario::{Action, Scenario, escape};

type Find<'t> = (&'t SavedFinding<'t>, &'t Finding);

/// Renders the page.
pub fn fuzz_results(scenario: &Scenario, results: &[SavedFinding]) -> String {
    render(scenario, results, "failing schedules")
}

/// Renders the page of a search for failures that outlast the time `quiet`.
pub fn lasting_results(scenario: &Scenario, results: &[SavedFinding], quiet: Duration) -> String {
    let quiet = super::duration(quiet.as_secs_f64());
    render(scenario, results, &format!("schedules that still fail {quiet} after their end"))
}

fn render(scenario: &Scenario, results: &[SavedFinding], counted: &str) -> String {
    let mut page = String::new();
    let finds =
        results.iter().filter_map(|one| one.search.found.as_ref().map(|found| (one, found)));
    let finds: Vec<Find> = finds.collect();
    let share = wilson(finds.len() as u64, results.len() as u64);
    let _ = writeln!(page, "{}: {counted}: {share}", escape::terminal(&scenario.name));
    let seeds = seeds(&results.iter().map(|one| one.search.seed).collect::<Vec<_>>());
    let inconclusive = results.iter().filter(|one| !one.search.inconclusive.is_empty()).count();
    if inconclusive > 0 {
        let _ = writeln!(page, "inconclusive schedules: {inconclusive} of {}", results.len());
    }
    let (claim, column) = match finds.iter().all(|(_, found)| found.minimal) {
        true => (", and is minimal for that seed", "minimal schedule"),
        false => ("", "schedule"),
    };
    let evidence = format!(
        "seeds {seeds}; 95 % interval. Each schedule ran with its own seed only{claim}; \
         `anatomy explain` tests a saved schedule with others."
    );
    note(&mut page, &evidence);
    // Schedules with the same kinds of injections and the same failure are one row.
    let mut sorts: BTreeMap<(Vec<&str>, Failure, bool), Vec<Find>> = BTreeMap::new();
    for (one, found) in finds {
        let failure = match &found.failure {
            Failure::Severity(target) => Failure::Severity(found.severity.max(*target)),
            other => other.clone(),
        };
        sorts
            .entry((found.kinds(), failure, found.severity == Severity::DataLoss))
            .or_default()
            .push((one, found));
    }
    let mut sorts: Vec<_> = sorts.into_iter().collect();
    sorts.sort_by_key(|((kinds, ..), all)| (std::cmp::Reverse(all.len()), kinds.len()));
    let mut table = Table::new(&["count", "failure", column]);
    for ((kinds, failure, is_loss), all) in &sorts {
        let how = match failure {
            Failure::Severity(severity) => severity.name().to_owned(),
            Failure::Lasting(severity) => format!("{}, lasting", severity.name()),
            Failure::Checkers(names) => {
                let severity = if *is_loss { Severity::DataLoss.name() } else { "violation" };
                format!("{severity}: {}", names.iter().cloned().collect::<Vec<_>>().join(", "))
            }
        };
        let kinds = match kinds.is_empty() {
            true => "none: the seed fails without injections".to_owned(),
            false => {
                let count = |same: &[&str]| match same.len() {
                    1 => same[0].to_owned(),
                    count => format!("{count} × {}", same[0]),
                };
                Vec::from_iter(kinds.chunk_by(|a, b| a == b).map(count)).join(" + ")
            }
        };
        table.row([all.len().to_string(), how, kinds]);
    }
    page += &table.text();
    for (_, all) in &sorts {
        let Some((one, found)) = all.first() else { continue };
        page.push('\n');
        heading(&mut page, &format!("Seed {}", one.search.seed));
        for injection in &found.injections {
            let at = scenario.calendar.offset_of(scenario.main_act().starts) + injection.at;
            let first = format!("  {}  ", scenario.calendar.time(at));
            paragraph(&mut page, &first, 12, &steps(&injection.steps));
        }
        found
            .loss
            .iter()
            .flat_map(|it| it.lines())
            .for_each(|loss| paragraph(&mut page, "  ", 2, loss));
        if !found.minimal {
            paragraph(&mut page, "  ", 2, "(may not be minimal: the budget ran out)");
        }
        if found.repeats == Some(false) {
            paragraph(
                &mut page,
                "  ",
                2,
                "Two runs with this seed differ, so the command may not fail every time.",
            );
        }
        command(&mut page, 2, one.replay.as_deref().unwrap_or_default());
    }
    page += &unchecked(results);
    let mut unmet = Goal::merge(results.iter().flat_map(|one| &one.search.goals));
    unmet.retain(|goal| !goal.met);
    if !unmet.is_empty() {
        page.push('\n');
        heading(&mut page, "Assertions that no schedule has met");
    }
    for Goal { assertion, place, .. } in unmet {
        paragraph(&mut page, "  ", 4, &format!("{assertion}, at {place}"));
    }
    page
}

/// Names the seeds without a failure for which a checker has no result.
fn unchecked(results: &[SavedFinding]) -> String {
    let (mut page, mut all) = (String::new(), BTreeMap::<_, Vec<u64>>::new());
    for search in results.iter().map(|one| one.search) {
        let why = search.inconclusive.first().or(search.unchecked.as_ref());
        why.into_iter().for_each(|why| all.entry(why).or_default().push(search.seed));
    }
    if all.is_empty() {
        return page;
    }
    page.push('\n');
    heading(&mut page, "Schedules that are not checked");
    for (why, all) in all {
        let noun = if all.len() == 1 { "seed" } else { "seeds" };
        paragraph(&mut page, "  ", 4, &format!("{noun} {}: {why}", seeds(&all)));
    }
    let remedy = "They do not count as failing. To save and shrink those in which the system stops responding, add a [[check]].";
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
