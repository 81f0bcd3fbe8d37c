//! Renders the explanation of a run.

use super::evidence::{assumed, note};
use super::table::Table;
use super::text::{command, duration, heading, paint, paragraph};
use super::verdict::severity_style;
use super::{assumption_legend, mark_assumption, skipped};
use crate::headline::Headline;
use harness_explore::counterfactual::but_for::ButFor;
use harness_explore::counterfactual::{Cause, Explanation};
use harness_scenario::outcome::Severity;
use harness_scenario::{Scenario, escape};

/// Renders the page.
pub fn explained(scenario: &Scenario, found: &Explanation) -> String {
    let mut page = severity_line(scenario, found) + "\n";
    if !found.story.is_empty() {
        page += &(super::story::story(&found.story) + "\n");
    }
    assumed(&mut page, &found.assumptions);
    violations(&mut page, found);
    outages(&mut page, scenario, found);
    causes(&mut page, found);
    latent(&mut page, scenario, found);
    but_for(&mut page, scenario, found);
    order(&mut page, found);
    windows(&mut page, scenario, found);
    necessity(&mut page, found);
    skipped(&mut page, &found.skipped);
    page + &replay_line(found)
}

pub(super) fn severity_line(scenario: &Scenario, found: &Explanation) -> String {
    let severity = match found.severity {
        Severity::Ok if !found.violations.is_empty() => {
            paint(super::Paint::BAD.bold(), Headline::Violation.name())
        }
        severity => paint(severity_style(severity), severity.name()),
    };
    let (name, seed) = (escape::terminal(&found.scenario), found.seed);
    let target = (found.target != found.severity).then(|| format!(", {}", found.target.name()));
    let since = found
        .since
        .map(|at| format!("{} since {}", target.unwrap_or_default(), clock(scenario, at as f64)));
    let lost = duration(found.impact.iter().map(|impact| impact.lost_seconds).sum());
    let since = since.unwrap_or_default();
    format!("{name}, seed {seed}: {severity}{since}, lost time {lost} in the whole run\n")
}

pub(super) fn replay_line(found: &Explanation) -> String {
    format!("replay  {}\n", escape::terminal(&found.replay))
}

fn clock(scenario: &Scenario, at: f64) -> String {
    let calendar = &scenario.calendar;
    let zero = calendar.date(0.0);
    let date = Some(calendar.date(at)).filter(|date| *date != zero);
    let day = date.map_or_default(|_| format!("{} ", calendar.day(at)));
    format!("{day}{}", calendar.time(at))
}

fn add_cause(page: &mut String, found: &Explanation, cause: &Cause, target: &str) {
    if cause.same_as.is_some() {
        return;
    }
    for (n, name) in cause.conditions.iter().enumerate() {
        let or = if n > 0 { "or " } else { "" };
        paragraph(page, "  ", 2, &format!("{or}{}", found.describe_condition(name)));
    }
    paragraph(page, "    ", 4, &cause.describe_evidence_for(target));
    command(page, 4, &cause.replay);
}

fn violations(page: &mut String, found: &Explanation) {
    for one in &found.violations {
        heading(
            page,
            &format!("Causes of the violation of {}", escape::terminal(&one.first.checker)),
        );
        one.causes.iter().for_each(|cause| add_cause(page, found, cause, "this violation"));
        one.describe_limits().for_each(|limit| paragraph(page, "  ", 2, limit));
        page.push('\n');
    }
}

fn outages(page: &mut String, scenario: &Scenario, found: &Explanation) {
    for (n, one) in found.distinct_outages().iter().enumerate() {
        heading(page, &format!("Causes of outage {}", n + 1));
        let (what, lost) =
            (one.outage.describe(&scenario.calendar), duration(one.outage.lost_seconds));
        paragraph(page, "  ", 2, &format!("The outage of {what}, lost time {lost}:"));
        one.causes.iter().for_each(|cause| add_cause(page, found, cause, "this outage"));
        for limit in one.describe_limits() {
            paragraph(page, "  ", 2, limit);
        }
        found.describe_worsening(one).iter().for_each(|text| paragraph(page, "  ", 4, text));
        page.push('\n');
    }
}

fn causes(page: &mut String, found: &Explanation) {
    heading(page, &format!("Causes of {}", found.target.name()));
    let (established, others): (Vec<_>, Vec<_>) =
        found.causes.iter().partition(|cause| cause.is_established());
    let add = |page: &mut String, cause: &Cause| add_cause(page, found, cause, found.target.name());
    established.into_iter().for_each(|cause| add(page, cause));
    for limit in found.describe_limits() {
        paragraph(page, "  ", 2, &limit);
    }
    page.push('\n');
    if !others.is_empty() {
        heading(page, "Undecided candidates");
        others.into_iter().for_each(|cause| add(page, cause));
        page.push('\n');
    }
}

fn latent(page: &mut String, scenario: &Scenario, found: &Explanation) {
    if found.latent_conditions.is_empty() {
        return;
    }
    heading(page, "Latent conditions");
    for one in &found.latent_conditions {
        let first = format!("  {:19}  ", clock(scenario, one.since));
        paragraph(page, &first, 23, &format!("{}: {}{}", one.on, one.what, one.caveat()));
        let moments =
            [(one.relation(), &one.revealed), ("noticed", &one.noticed), ("ended", &one.ended)];
        for (word, moment) in moments {
            let Some((at, what)) = moment else { continue };
            let first = format!("    {word:11} {:8}  ", clock(scenario, *at));
            paragraph(page, &first, 26, what);
        }
    }
    page.push('\n');
}

fn but_for(page: &mut String, scenario: &Scenario, found: &Explanation) {
    heading(page, "Counterfactuals");
    let heads = [
        "factor or step",
        "level",
        "severity",
        "lost time",
        "result; the first event that differs",
    ];
    let mut table = Table::new(&heads);
    for one in found.changes() {
        let first = match &one.first {
            Some(event) => format!("{} {}", clock(scenario, event.at), event.text),
            None => "identical run".to_owned(),
        };
        let effect = remarks(found, one).into_iter().chain([first]).collect::<Vec<_>>().join("; ");
        let severity = one.result_name().to_owned();
        let (factor, lost) = (mark_assumption(scenario, &one.factor), duration(one.lost_seconds));
        table.row([factor, one.to.clone(), severity, lost, effect]);
    }
    *page += &table.text();
    for one in &found.steps {
        paragraph(page, "  ", 4, &format!("{}: {}", one.factor, one.what));
    }
    assumption_legend(page, scenario);
    let seed = found.seed;
    note(page, &format!("Each row is one run with seed {seed}; `--set NAME=LEVEL` repeats it."));
}

fn remarks(found: &Explanation, one: &ButFor) -> Vec<String> {
    let mut remarks = vec![found.describe_role(one)];
    if one.is_mediated(found.reaches) {
        remarks.push("only because responders act differently".to_owned());
    }
    if one.rare_event_differs {
        remarks.push("the rare event differs between these two runs".to_owned());
    }
    remarks
}

fn order(page: &mut String, found: &Explanation) {
    if found.order.is_empty() {
        return;
    }
    heading(page, "Swapped steps");
    let mut table = Table::new(&["first", "second", "severity", "result"]);
    for swap in &found.order {
        let result = swap.conclusion();
        let severity = swap.severity.name().to_owned();
        table.row([swap.second.clone(), swap.first.clone(), severity, result.to_owned()]);
    }
    *page += &table.text();
    page.push('\n');
}

pub(super) fn windows(page: &mut String, scenario: &Scenario, found: &Explanation) {
    if found.windows.is_empty() {
        return;
    }
    heading(page, &format!("Time windows for {}", found.target.name()));
    let mut table = Table::new(&["step", "taken", "from", "until", "not at"]);
    for one in &found.windows {
        let time = |at: i64| clock(scenario, at as f64);
        table.row([
            one.factor.clone(),
            time(one.taken),
            time(one.earliest),
            time(one.latest),
            one.excluded().map(time).collect::<Vec<_>>().join(", "),
        ]);
    }
    *page += &table.text();
    note(
        page,
        "Each listed time was tested with this seed, as were five times between `from` and `until`.",
    );
}

pub(super) fn necessity(page: &mut String, found: &Explanation) {
    let Some(seeds) = &found.seeds else { return };
    heading(page, "Necessity and sufficiency");
    let chosen = match seeds.conditioned {
        true => format!("with the rare event, among the first {}", seeds.tried),
        false => "consecutive".to_owned(),
    };
    let listed: Vec<_> = seeds.seeds.iter().map(u64::to_string).collect();
    paragraph(page, "  ", 2, &format!("seeds {}: {chosen}", listed.join(", ")));
    let mut table = Table::new(&["factor", "level", "necessity", "sufficiency", "rare event"]);
    for one in &found.necessity {
        let rare = one.seeds_with_event.map_or_default(|n| format!("{n} of {}", one.pairs.seeds()));
        let (necessary, sufficient) = (one.necessity.to_string(), one.sufficiency.to_string());
        table.row([one.factor.clone(), one.to.clone(), necessary, sufficient, rare]);
    }
    *page += &table.text();
    let target = found.target.noun();
    let legend = format!(
        "necessity: share of the seeds with {target} that the change prevents; sufficiency: of \
         the seeds without {target} after the change, the share with {target} before it; 95 % intervals"
    );
    note(page, &legend);
}
