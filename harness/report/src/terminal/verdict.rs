//! The verdict on a run: severity, reasons, candidates, results of steps, and the command that repeats it.

use std::fmt::Write as _;

use anstyle::Style;

use super::text::{Paint, heading, paint, paragraph, speedup, thousands};
use crate::figures;
use crate::headline::{self, Headline};
use harness_explore::counterfactual::removal::{is_repair, planned};
use harness_explore::story::{clause, ending_steps, fault_duration, phrase, summarize};
use harness_scenario::lists::{group_by, shorten};
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::outcome::{Downtime, Severity, StepResult, TimelineEntry};
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{Action, FaultAction, Outcome, Scenario, escape};

/// `docs/incidents/monzo-2017.md` has the measurement.
pub(crate) const SPED_UP: &str = "the `preemption` setting makes this race far more likely than \
                       in reality: the real client lost it in about 1 of 3,000 read bursts";
/// The number of lines for outages, for failures, and for the periods in which the control plane was down.
const LINES_MAX: usize = 6;

/// Returns the style for the name of a severity.
pub fn severity_style(severity: Severity) -> Style {
    let style = match severity {
        Severity::Ok => Paint::GOOD,
        Severity::Degraded | Severity::Partial => Paint::WARN,
        Severity::Total | Severity::DataLoss => Paint::BAD,
    };
    style.bold()
}

/// Renders the verdict.
pub(super) fn verdict(scenario: &Scenario, outcome: &Outcome) -> String {
    let mut page = super::real_programs::logs(scenario, outcome);
    heading(&mut page, "Verdict");
    lead(&mut page, outcome, headline::reasons(outcome));
    let outages = (1..).zip(figures::outages(scenario, outcome));
    let mut outages: Vec<String> =
        outages.map(|(n, text): (usize, _)| format!("{n}: {text}")).collect();
    shorten(&mut outages, LINES_MAX, |more| format!("and {more} smaller ones"));
    listed(&mut page, "outages", Paint::BAD, &outages);
    listed(&mut page, "failures", Paint::BAD, &figures::failures(scenario, outcome, LINES_MAX));
    downtimes(&mut page, scenario, outcome, LINES_MAX);
    candidates(&mut page, scenario, outcome);
    let mut stuck: Vec<String> = outcome
        .stuck_pools()
        .map(|pool| format!("{} on {} after the act {}", pool.resource, pool.apiserver, pool.act))
        .collect();
    if !stuck.is_empty() {
        let directed = "an input: `race=directed` forces the client's call order, and the \
                 client's own code then loses the quota";
        stuck.push(
            scenario.directed_race(&outcome.settings).map_or(SPED_UP, |_| directed).to_owned(),
        );
    }
    listed(&mut page, "lost quota", Paint::WARN, &stuck);
    findings(&mut page, scenario, outcome, usize::MAX);
    digest(&mut page, outcome);
    let _ = writeln!(page, "  {:12}{}", "speed", speed(outcome));
    replay(&mut page, scenario, outcome);
    page
}

pub(super) fn downtimes(
    page: &mut String,
    scenario: &Scenario,
    outcome: &Outcome,
    lines_max: usize,
) {
    let down =
        |period: &Downtime| format!("control plane: {}", period.describe(&scenario.calendar));
    let mut down: Vec<String> = outcome.downtimes.iter().map(down).collect();
    shorten(&mut down, lines_max, |more| {
        format!("and in {more} later periods, which `--json` lists")
    });
    listed(page, "down", Paint::BAD, &down);
}

/// Lists each checker's first violations, each followed by the command that stops just before it.
fn violations(page: &mut String, scenario: &Scenario, outcome: &Outcome, per_checker: usize) {
    let all = &outcome.violations;
    let groups = group_by(0..all.len(), |one, other| all[*one].checker == all[*other].checker);
    let mut shown =
        Vec::from_iter(groups.iter().flat_map(|it| it.iter().copied().take(per_checker)));
    shown.sort_unstable();
    for (position, &index) in shown.iter().enumerate() {
        let violation = &all[index];
        let text = format!("{}: {}", violation.checker, violation.text);
        let lines = Vec::from_iter(text.lines().map(str::to_owned));
        listed(page, if index == 0 { "violations" } else { "" }, Paint::BAD, &lines);
        let [own, next] =
            [position, position + 1].map(|n| outcome.stop_command(scenario, *shown.get(n)?));
        if let Some(command) = own.filter(|it| Some(it) != next.as_ref()) {
            let _ = writeln!(
                page,
                "{:14}{} {}",
                "",
                paint(Paint::DIM, "stop before:"),
                escape::terminal(&command)
            );
        }
    }
    if shown.len() < all.len() {
        listed(
            page,
            "",
            Paint::BAD,
            &[format!("and {} more from the same checks", all.len() - shown.len())],
        );
    }
}

/// Lists the violations, the steps that did not work, and the limits of the checks.
pub(super) fn findings(
    page: &mut String,
    scenario: &Scenario,
    outcome: &Outcome,
    per_checker: usize,
) {
    let calendar = &scenario.calendar;
    listed(
        page,
        "no effect",
        Paint::WARN,
        &[outcome.without_effect(calendar), idle_luck(scenario, outcome)].concat(),
    );
    for (name, result) in [("failed", StepResult::Failed), ("unfinished", StepResult::Unfinished)] {
        let steps = outcome.steps_with(result).map(|step| step.describe(calendar));
        listed(page, name, Paint::WARN, &steps.collect::<Vec<_>>());
    }
    listed(page, "stopped", Paint::WARN, &outcome.stopped_rules(calendar));
    violations(page, scenario, outcome, per_checker);
    let down = outcome.real_programs.iter().flat_map(|it| &it.down);
    listed(page, "servers", Paint::WARN, &Vec::from_iter(down.map(|it| it.text.clone())));
    if let Some(operations) = outcome.operations() {
        listed(page, "operations", Paint::DIM, &[operations.describe()]);
        listed(page, "no recovery", Paint::WARN, operations.stalled_writes.as_slice());
    }
    listed(page, "unchecked", Paint::WARN, outcome.describe_stop(scenario).as_slice());
    outcome.real_programs.iter().for_each(|it| listed(page, "programs", Paint::DIM, &it.notes));
    let not_exact =
        outcome.not_exact().map(|why| format!("{why}; the same seed can give a different run"));
    listed(page, "not exact", Paint::WARN, not_exact.as_slice());
}

pub(super) fn digest(page: &mut String, outcome: &Outcome) {
    let _ = writeln!(page, "  {:12}{}", "digest", outcome.digest);
}

pub(super) fn replay(page: &mut String, scenario: &Scenario, outcome: &Outcome) {
    let again = if outcome.not_exact().is_some() { "try again" } else { "replay" };
    let _ = writeln!(page, "  {again:12}{}", escape::terminal(&outcome.replay(scenario)));
}

pub(super) fn headline_style(headline: Headline) -> Style {
    match headline {
        Headline::Severity(severity) => severity_style(severity),
        Headline::Violation => Paint::BAD.bold(),
        Headline::Inconclusive => Paint::WARN.bold(),
    }
}

/// Renders the headline and its reasons.
pub(super) fn lead(page: &mut String, outcome: &Outcome, mut reasons: Vec<String>) {
    let headline = Headline::of(outcome);
    if reasons.is_empty() {
        let caveat = if outcome.real_programs.as_ref().is_some_and(|it| it.unchecked.is_some()) {
            ", but operations are not checked"
        } else if outcome.operations().is_some_and(|it| it.stalled_writes.is_some()) {
            ", but writes fail at the end"
        } else if outcome.real_programs.as_ref().is_some_and(|it| !it.down.is_empty()) {
            ", but a server is down at the end"
        } else if !outcome.downtimes.is_empty() {
            ", but the control plane was down"
        } else if outcome.classification.as_ref().is_some_and(|it| !it.skipped_checks.is_empty()) {
            ", but final checks did not run"
        } else {
            ""
        };
        reasons.push(format!("all objectives met{caveat}"));
    }
    listed(page, headline.name(), headline_style(headline), &reasons);
    if headline != Headline::Inconclusive {
        listed(page, Headline::Inconclusive.name(), Paint::WARN, &outcome.inconclusive);
    }
}

/// Lists what may have led to the severity, and how to test it.
fn candidates(page: &mut String, scenario: &Scenario, outcome: &Outcome) {
    if outcome.severity == Severity::Ok {
        if !outcome.violations.is_empty() {
            suggest_explain(page, scenario, outcome);
        }
        return;
    }
    let (steps, events): (Vec<_>, Vec<_>) =
        outcome.causal_chain.iter().partition(|link| link.kind.starts_with("step."));
    let (onset, run) = (last_onset(scenario, outcome), summarize(scenario, outcome));
    let ending = ending_steps(&run);
    let is_response = |link: &&TimelineEntry| {
        let step = link.step.and_then(|n| planned(scenario, outcome.steps.get(n)?));
        let undoes =
            step.is_some_and(|it| is_repair(it) || matches!(it.action, Action::Rollback { .. }));
        let is_during =
            outcome.missed_objectives(scenario).is_some_and(|missed| link.at > missed.from);
        // A step can end one outage and begin the next.
        let begins = run
            .outages
            .iter()
            .any(|it| ((it.start - 2 * WIDTH) as f64..it.decided_at(scenario)).contains(&link.at));
        let ends = link.step.is_some_and(|n| ending.contains(&n)) && !begins;
        // A fault or a rule can make an outage worse at any time.
        let can_worsen =
            FaultAction::is_injected_by(&link.kind) || step.is_some_and(|it| it.rule.is_some());
        ends || (link.at >= onset && !can_worsen) || (undoes && is_during)
    };
    let (later, earlier): (Vec<_>, Vec<_>) = steps.into_iter().partition(is_response);
    let lists = [("candidates", &earlier), ("signs", &events), ("later steps", &later)];
    let lists = lists.map(|(name, links)| (name, describe_links(scenario, outcome, links)));
    // The story has the few that the states lead to.
    if lists[0].1.len() > LINES_MAX && outcome.accounts.iter().any(|it| !it.chains.is_empty()) {
        let text = format!(
            "{} steps precede the failures; see the timeline, or `chain` in the JSON",
            earlier.len()
        );
        listed(page, "candidates", Paint::HEAD, &[text]);
    } else {
        lists.iter().for_each(|(name, lines)| listed(page, name, Paint::HEAD, lines));
    }
    suggest_explain(page, scenario, outcome);
}

fn suggest_explain(page: &mut String, scenario: &Scenario, outcome: &Outcome) {
    let has_factors = scenario.factors.iter().any(|factor| factor.levels.len() > 1);
    if outcome.settings.recipe(scenario).into_iter().flatten().any(|change| !change.is_luck()) {
        let note = "one run cannot show which of these mattered. `explain` supports only \
                    reseeding, so move the other --then changes into the file, or use --set";
        return listed(page, "untested", Paint::DIM, &[note.to_owned()]);
    }
    let note = match scenario.acts.iter().all(|act| act.steps.is_empty()) {
        true if has_factors => {
            "the run has no steps. To repeat it with each factor at another level:"
        }
        true => {
            "the run has no steps. To test a setting, make it a factor \
             (docs/outages/capacity-and-load.md), and run:"
        }
        false if outcome.severity == Severity::Ok => "to find the steps that cause the violation:",
        false => "one run cannot show which of these mattered. To repeat it without each step:",
    };
    listed(page, "untested", Paint::DIM, &[note.to_owned()]);
    let _ = writeln!(page, "{:14}{}", "", escape::terminal(&outcome.explain_command(scenario)));
}

/// Returns the time from which a step can only have prolonged or ended the failures.
fn last_onset(scenario: &Scenario, outcome: &Outcome) -> f64 {
    let patience = scenario.workload.patience.as_secs_f64();
    let worse = outcome
        .reached
        .iter()
        .map(|one| one.at.map_or(f64::MAX, |at| (at + WIDTH) as f64 + patience));
    let outages = outcome.outages();
    let onsets = outages.iter().map(|outage| outage.decided_at(scenario));
    // Missed objectives without an outage can each have their own cause.
    let missed = outcome.missed_objectives(scenario).filter(|_| outages.is_empty());
    onsets.chain(worse).chain(missed.map(|missed| missed.to - patience)).fold(f64::MIN, f64::max)
}

/// Describes links of the causal chain, those of one second and actor in one line.
fn describe_links(scenario: &Scenario, outcome: &Outcome, links: &[&TimelineEntry]) -> Vec<String> {
    let is_same = |one: &&TimelineEntry, next: &&TimelineEntry| {
        (&one.actor, &one.kind) == (&next.actor, &next.kind) && next.at - one.at < 1.0
    };
    let describe = |links: &[&TimelineEntry]| {
        let describe = |(n, link): (usize, &&TimelineEntry)| {
            let text = if n == 0 { clause(link) } else { phrase(link) };
            text + &fault_duration(scenario, &outcome.steps, link)
                + describe_result(scenario, outcome, link)
        };
        let texts: Vec<String> = links.iter().enumerate().map(describe).collect();
        let at = scenario.calendar.time_and_day(onset_of(outcome, links[0]));
        format!("{at}: {}", texts.join(", "))
    };
    links.chunk_by(is_same).map(describe).collect()
}

/// Returns when a failure began, which can be up to a minute before a program reports it.
fn onset_of(outcome: &Outcome, sign: &TimelineEntry) -> f64 {
    let links = outcome.accounts.iter().flat_map(|it| &it.chains).flat_map(|it| &it.links);
    let is_own = |n: usize| outcome.timeline.get(n).is_some_and(|it| it.is_same_event(sign));
    links.filter(|it| it.entry.is_some_and(is_own)).map(|it| it.at).fold(sign.at, f64::min)
}

/// Returns a remark on the step of a link. The result of a rule is not that of its first action.
fn describe_result(scenario: &Scenario, outcome: &Outcome, link: &TimelineEntry) -> &'static str {
    let Some(step) = link.origin.as_ref().and(link.step).and_then(|n| outcome.steps.get(n)) else {
        return "";
    };
    match step.result {
        _ if planned(scenario, step).is_some_and(|it| it.rule.is_some()) => " (assumed rule)",
        StepResult::Failed => " (failed)",
        StepResult::Unfinished => " (unfinished)",
        _ => "",
    }
}

/// Describes the changes of luck for machines on which no program ever ran.
fn idle_luck(scenario: &Scenario, outcome: &Outcome) -> Vec<String> {
    let describe = |change: Change| {
        let Effect::Luck { actor: Some(actor), .. } = &change.effect else { return None };
        let is_idle = outcome.machines.iter().any(|machine| machine.name == *actor)
            && !outcome
                .state_changes
                .iter()
                .any(|one| one.machine == *actor && !one.process.is_empty());
        is_idle.then(|| format!("--then {}: no program ran on {actor}", change.text(scenario)))
    };
    outcome.settings.recipe(scenario).into_iter().flatten().filter_map(describe).collect()
}

/// Describes each entry of the causal chain: untested steps and observed failures. Empty if the severity is `ok`.
pub fn causal_chain(scenario: &Scenario, outcome: &Outcome) -> Vec<String> {
    if outcome.severity == Severity::Ok {
        return Vec::new();
    }
    let describe = |link: &TimelineEntry| {
        let (date, time) = (scenario.calendar.date(link.at), scenario.calendar.time(link.at));
        format!("{date}, {time}: {}{}", clause(link), describe_result(scenario, outcome, link))
    };
    outcome.causal_chain.iter().map(describe).collect()
}

pub(super) fn listed(page: &mut String, name: &str, style: Style, items: &[String]) {
    let width = (name.len() + 1).max(12);
    for (n, item) in items.iter().enumerate() {
        let first = match n {
            0 => format!("  {}", paint(style, &format!("{name:width$}"))),
            _ => " ".repeat(width + 2),
        };
        paragraph(page, &first, width + 2, item);
    }
}

fn speed(outcome: &Outcome) -> String {
    let (simulated, wall) = (outcome.sim_seconds, outcome.wall_seconds);
    let times = format!("{} simulated s in {wall:.1} s", thousands(simulated.round() as u64));
    if wall > 0.0 { format!("{times} = {}", speedup(simulated / wall)) } else { times }
}
