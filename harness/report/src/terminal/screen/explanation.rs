//! The summary of `explain`: the changes that would have helped, and the tested story.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::overview;
use crate::storyline;
use crate::terminal::text::{Paint, paint, paragraph, wrap};
use crate::terminal::verdict::listed;
use crate::terminal::{explanation, width};
use harness_explore::counterfactual::but_for::ButFor;
use harness_explore::counterfactual::{Explanation, Role};
use harness_explore::runs::RunSummary;
use harness_explore::story::describe_change;
use harness_scenario::lists::{distinct, group_by, shorten};
use harness_scenario::outcome::{Severity, StepResult, Violation, command};
use harness_scenario::{Scenario, escape, known_names};

/// The number of table rows.
const CHANGES_MAX: usize = 12;

/// Renders the summary of `found`, which explains `run` and is stored in the directory `cache`.
pub fn explanation_screen(
    scenario: &Scenario,
    run: &RunSummary,
    found: &Explanation,
    cache: &str,
) -> String {
    let mut page = match run.shows_nothing() {
        true => format!(
            "{}, seed {}: inconclusive, so no change was tested\n",
            escape::terminal(&found.scenario),
            found.seed
        ),
        false => explanation::severity_line(scenario, found),
    };
    let mut story = overview(scenario, run, &storyline::lines(scenario, run, Some(found)), &[]);
    story.pop();
    let changes = table(&storyline::changes(found)) + &other_changes(scenario, run, found);
    for block in [changes, story, remarks(scenario, run, found)] {
        if !block.is_empty() {
            page += &(block + "\n");
        }
    }
    // Only their own options produce these two.
    explanation::windows(&mut page, scenario, found);
    explanation::necessity(&mut page, found);
    let report = command("report", scenario, &found.settings, found.seed);
    let next = format!("{report} --explanation {} --open", escape::shell(cache));
    let _ = writeln!(page, "{}    {}", paint(Paint::HEAD, "next"), escape::terminal(&next));
    if let Some(terms) = terms(found) {
        paragraph(&mut page, &format!("{}   ", paint(Paint::DIM, "terms")), 8, &terms);
    }
    let _ = writeln!(
        page,
        "{}    --verbose prints every experiment; ✓ marks what they confirm",
        paint(Paint::DIM, "more")
    );
    page + &explanation::replay_line(found)
}

/// Defines lost time and the severities in the table, if the run had failed requests.
fn terms(found: &Explanation) -> Option<String> {
    let table = found.attribution().filter(|it| it.failed > 0)?;
    let severities = table.changes.iter().map(|row| row.severity).chain([found.severity]);
    let mut terms = vec!["lost time: the time that journeys spent failing, summed".to_owned()];
    for severity in BTreeSet::from_iter(severities) {
        let meaning = match severity {
            Severity::Degraded => "a journey misses its objective",
            Severity::Partial => "a critical journey mostly fails for a minute",
            Severity::Total => "almost every request to the cluster fails for a minute",
            Severity::Ok | Severity::DataLoss => continue,
        };
        terms.push(format!("{}: {meaning}", severity.name()));
    }
    Some(terms.join("; "))
}

/// Renders the changes. Unlike in a [`Table`](crate::terminal::Table), the first column wraps too.
pub(super) fn table(rows: &[[String; 4]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let shown = &rows[..rows.len().min(CHANGES_MAX)];
    let widest = |n: usize| shown.iter().map(|row| row[n].chars().count()).fold(6, usize::max);
    let (left, middle) = (widest(0).min(width() * 2 / 5 + 2), widest(1));
    let line = |change: &str, failed: &str, severity: &str, result: &str| {
        format!("  {change:left$}  {failed:>middle$}  {severity:9} {result}").trim_end().to_owned()
    };
    let mut page = paint(Paint::DIM, &line("change", "failed", "severity", "result")) + "\n";
    for [change, failed, severity, result] in shown {
        let cells = [
            wrap(change, left),
            vec![failed.clone()],
            vec![severity.clone()],
            wrap(result, width().saturating_sub(left + middle + 16)),
        ];
        for n in 0..cells[0].len().max(cells[3].len()) {
            let [change, failed, severity, result] =
                cells.each_ref().map(|it| it.get(n).map_or("", String::as_str));
            let _ = writeln!(page, "{}", line(change, failed, severity, result));
        }
    }
    if rows.len() > shown.len() {
        let _ = writeln!(page, "  and {} more", rows.len() - shown.len());
    }
    page
}

/// Lists the tested changes that are neither in the table nor among the remarks.
fn other_changes(scenario: &Scenario, run: &RunSummary, found: &Explanation) -> String {
    let mut page = String::new();
    let Some(all) = found.attribution() else { return page };
    let shown = Vec::from_iter(all.changes.iter().flat_map(|it| &it.set).chain(&all.undecided));
    let rest = found.changes().filter(|it| {
        it.role != Role::Inconclusive && !is_worse(found, it) && !shown.contains(&&it.setting())
    });
    let (useless, helpful): (Vec<_>, Vec<_>) = rest.partition(|it| {
        it.rare_event_differs || (it.role == Role::Unchanged && !found.is_cause(it))
    });
    for (label, changes) in [("also helps", helpful), ("no help", useless)] {
        let texts = Vec::from_iter(changes.iter().map(|change| describe(scenario, run, change)));
        listed(&mut page, label, Paint::DIM, &texts);
    }
    let in_table = found.changes().filter(|change| shown.contains(&&change.setting()));
    let docs = in_table
        .filter_map(|change| Some(format!("{}: {}", change.factor, factor_doc(scenario, change)?)));
    listed(&mut page, "factors", Paint::DIM, &distinct(docs));
    listed(&mut page, "undecided", Paint::WARN, storyline::undecided(found).as_slice());
    if all.changes.iter().any(|it| it.directed) {
        let text = "race=directed forces the race, so chance does not explain those rows";
        listed(&mut page, "note", Paint::DIM, &[text.to_owned()]);
    }
    page
}

/// Describes a change, and the factor if its name is all that the description has.
fn describe(scenario: &Scenario, run: &RunSummary, change: &ButFor) -> String {
    let text = describe_change(scenario, run, change);
    factor_doc(scenario, change).map_or(text.clone(), |doc| format!("{text}: {doc}"))
}

/// Returns the description of a changed factor that neither switches a step nor is a version.
fn factor_doc<'s>(scenario: &'s Scenario, change: &ButFor) -> Option<&'s str> {
    let factor = scenario.factors.iter().find(|factor| factor.name == change.factor)?;
    let is_plain = scenario.steps().any(|step| step.is_switched_by(&factor.name))
        || known_names::components(scenario.world).any(|name| name == factor.name);
    (!is_plain && !factor.doc.is_empty()).then_some(&factor.doc)
}

fn is_worse(found: &Explanation, change: &ButFor) -> bool {
    let loses_more =
        change.role == Role::Worsens && !change.rare_event_differs && !found.is_cause(change);
    loses_more || change.severity > found.severity
}

/// Lists the run's warnings, and the results and limits that the table does not show.
fn remarks(scenario: &Scenario, run: &RunSummary, found: &Explanation) -> String {
    let mut page = String::new();
    let mut add = |label, style, texts: Vec<String>| listed(&mut page, label, style, &texts);
    let violation = |same: Vec<&Violation>| {
        let more = (same.len() > 1).then(|| format!(" (and {} more)", same.len() - 1));
        let text = same[0].text.lines().next().unwrap_or_default().trim_end_matches(':');
        format!("{}: {text}{}", same[0].checker, more.unwrap_or_default())
    };
    let violations = group_by(&run.violations, |one, other| one.checker == other.checker);
    add("violations", Paint::BAD, violations.into_iter().map(violation).collect());
    let unknown = found.changes().filter(|it| it.role == Role::Inconclusive);
    let unknown = unknown.map(|it| format!("the run {}", describe_change(scenario, run, it)));
    add("inconclusive", Paint::WARN, run.inconclusive.iter().cloned().chain(unknown).collect());
    for (label, result) in [
        ("no effect", StepResult::NoEffect),
        ("failed", StepResult::Failed),
        ("unfinished", StepResult::Unfinished),
    ] {
        let steps = run.steps.iter().filter(|step| step.result == result);
        add(label, Paint::WARN, steps.map(|step| step.describe(&scenario.calendar)).collect());
    }
    if found.target != found.severity || found.attribution().is_none() {
        let causes = found.causes.iter().filter(|it| it.is_established() && it.same_as.is_none());
        let causes =
            causes.map(|it| format!("of {}: {}", found.target.noun(), found.describe_cause(it)));
        add("causes", Paint::HEAD, causes.collect());
    }
    let worse = found.changes().filter(|it| is_worse(found, it)).map(|it| {
        let harm = if it.severity > found.severity { it.severity.noun() } else { "more lost time" };
        format!("{harm} {}", describe(scenario, run, it))
    });
    add("worse", Paint::WARN, worse.collect());

    let of_outages = found.distinct_outages().iter().flat_map(|one| {
        let outage = one.outage.describe(&scenario.calendar);
        one.describe_limits().map(move |limit| format!("{outage}: {limit}"))
    });
    let of_violations = found.violations.iter().flat_map(|one| {
        one.describe_limits().map(|limit| format!("{}: {limit}", one.first.checker))
    });
    let of_target = found
        .describe_limits()
        .into_iter()
        .filter(|_| found.reaches || (run.violations.is_empty() && run.inconclusive.is_empty()));
    add("limits", Paint::WARN, distinct(of_target.chain(of_violations).chain(of_outages)));
    let mut skipped = found.skipped.clone();
    shorten(&mut skipped, 3, |more| format!("and {more} more runs that constraints forbid"));
    add("excluded", Paint::WARN, skipped);
    add("assumed", Paint::WARN, vec![found.assumptions.join(", ")]);
    page
}
