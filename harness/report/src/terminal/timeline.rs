//! The timeline of a run, grouped by act.

use std::fmt::Write as _;

use super::text::{Paint, duration, heading, paint, paragraph};
use harness_explore::counterfactual::removal::planned;
use harness_explore::story::fault_duration;
use harness_scenario::outcome::event_kind::{ETCD_LEADER, Lane};
use harness_scenario::outcome::{ActSpan, EventKind, TimelineEntry, meta};
use harness_scenario::{Calendar, Outcome, Scenario};

/// Longer names of actors are cut. `kube-controller-manager on master-1` fits.
const ACTOR_WIDTH_MAX: usize = 36;
/// A rule with more entries of one kind in an act has one line for them.
const RULE_ENTRIES_MAX: usize = 3;
/// The number of reasons per entry.
const REASONS_MAX: usize = 2;

/// Renders the timeline. With `folds`, one line stands for similar entries.
pub(super) fn timeline(scenario: &Scenario, outcome: &Outcome, folds: bool) -> String {
    let mut page = String::new();
    let calendar = &scenario.calendar;
    let actors = outcome.timeline.iter().map(|entry| entry.actor.chars().count());
    let actor_width = actors.max().unwrap_or(0).min(ACTOR_WIDTH_MAX);
    let (mut before, mut has_folded): (Option<&ActSpan>, _) = (None, false);
    for act in &outcome.acts {
        act_heading(&mut page, scenario, act, before);
        let is_in_act = |entry: &&TimelineEntry| {
            outcome.acts.iter().rev().find(|a| a.start <= entry.at) == Some(act)
        };
        let with_duration = |entry: &TimelineEntry| TimelineEntry {
            text: entry.text.clone() + &fault_duration(scenario, &outcome.steps, entry),
            ..entry.clone()
        };
        let entries = Vec::from_iter(outcome.timeline.iter().filter(is_in_act).map(with_duration));
        let entries = Vec::from_iter(&entries);
        if folds {
            let is_rule = |n: usize| {
                let step = outcome.steps.get(n).and_then(|step| planned(scenario, step));
                step.is_some_and(|step| step.rule.is_some())
            };
            for group in fold(&entries, is_rule) {
                has_folded |= group.len() > 1;
                line(&mut page, scenario, outcome, &folded(calendar, &group), actor_width);
            }
        } else {
            entries.iter().for_each(|entry| line(&mut page, scenario, outcome, entry, actor_width));
        }
        if entries.is_empty() {
            let _ = writeln!(page, "  {}", paint(Paint::DIM, "no events"));
        }
        before = Some(act);
    }
    if has_folded {
        let _ =
            writeln!(page, "  {}", paint(Paint::DIM, "--full-timeline prints the folded lines"));
    }
    page
}

/// Returns a text without its numbers.
fn pattern(text: &str) -> String {
    text.chars().filter(|c| !c.is_ascii_digit()).collect()
}

/// Groups the entries that differ only in their machines and numbers, as long as no step lies between
/// them. Each change of a leader, an alert or a journey keeps its line. The many actions of a rule are
/// one group, whatever their items are.
fn fold<'e>(
    entries: &[&'e TimelineEntry],
    is_rule: impl Fn(usize) -> bool,
) -> Vec<Vec<&'e TimelineEntry>> {
    let (mut groups, mut open): (Vec<Vec<&TimelineEntry>>, usize) = (Vec::new(), 0);
    for entry in entries {
        let is_repetition =
            |other: &TimelineEntry| (other.step, &other.kind) == (entry.step, &entry.kind);
        if entry.step.is_some_and(&is_rule)
            && entries.iter().filter(|it| is_repetition(it)).count() > RULE_ENTRIES_MAX
        {
            match groups[open..].iter_mut().find(|group| is_repetition(group[0])) {
                Some(group) => group.push(entry),
                None => groups.push(vec![entry]),
            }
            continue;
        }
        let lane = EventKind::find(&entry.kind).map(|kind| kind.lane);
        let stands_alone = entry.step.is_some()
            || matches!(lane, Some(Lane::Monitoring | Lane::Clients))
            || entry.kind == ETCD_LEADER;
        let is_similar = |group: &&mut Vec<&TimelineEntry>| {
            !stands_alone
                && group[0].kind == entry.kind
                && pattern(&group[0].text) == pattern(&entry.text)
        };
        match groups[open..].iter_mut().find(is_similar) {
            Some(group) => group.push(entry),
            None => groups.push(vec![entry]),
        }
        if entry.kind.starts_with("step.") {
            open = groups.len();
        }
    }
    groups
}

/// Returns the first entry of a group with the number of the others, and one reason of each kind.
fn folded(calendar: &Calendar, group: &[&TimelineEntry]) -> TimelineEntry {
    let mut entry = group[0].clone();
    if let [_, .., last] = group {
        entry.text +=
            &format!(" (and {} more like it until {})", group.len() - 1, calendar.time(last.at));
    }
    let reasons = entry.because.chunk_by(|one, next| pattern(one) == pattern(next));
    let reasons = reasons.map(|similar| match similar.len() {
        1 => similar[0].clone(),
        count => format!("{} (and {} more like it)", similar[0], count - 1),
    });
    entry.because = reasons.collect();
    entry
}

fn act_heading(page: &mut String, scenario: &Scenario, act: &ActSpan, before: Option<&ActSpan>) {
    if let Some(before) = before {
        let _ = writeln!(page);
        let jump = format!("{} later", duration(act.start - before.end));
        let _ = writeln!(page, "  {}", paint(Paint::DIM, &jump));
    }
    let date = scenario.calendar.date(act.start);
    let known = scenario.act(&act.name);
    let doc = known.map(|act| act.doc.as_str()).filter(|doc| !doc.is_empty());
    let doc = doc.unwrap_or(&act.name);
    let assumed = known.is_some_and(|act| act.assumption);
    let assumed = if assumed { " (assumption)" } else { "" };
    heading(page, &format!("{date} · {doc}{assumed}"));
}

/// Cuts the name of a program, and keeps that of its machine.
fn shorten(entry: &TimelineEntry, width: usize) -> String {
    let actor = entry.actor.as_str();
    if actor.chars().count() <= width {
        return actor.to_owned();
    }
    let machine = entry.field(meta::PROGRAM).map(|_| format!(" on {}", entry.machine));
    let machine = machine.filter(|it| it.len() < width / 2).unwrap_or_default();
    let program: String = actor.chars().take(width - machine.chars().count() - 1).collect();
    format!("{program}…{machine}")
}

fn line(
    page: &mut String,
    scenario: &Scenario,
    outcome: &Outcome,
    entry: &TimelineEntry,
    actor_width: usize,
) {
    let calendar = &scenario.calendar;
    let actor = shorten(entry, actor_width);
    let indent = 2 + 8 + 2 + actor_width + 2;
    let padding = actor_width - actor.chars().count() + 2;
    let actor = paint(Paint::ACTOR, &actor);
    let first = format!("  {}  {actor}{:padding$}", calendar.time(entry.at), "");
    let text = if entry.text.is_empty() { &entry.kind } else { &entry.text };
    paragraph(page, &first, indent, text);
    let more = entry.because.len().saturating_sub(REASONS_MAX);
    let more = (more > 0).then(|| format!("of {more} more like this"));
    let step = entry.step.and_then(|n| planned(scenario, outcome.steps.get(n)?));
    for because in entry.because.iter().take(REASONS_MAX).chain(&more) {
        // The author's description of a step need not be worded as a reason.
        let label =
            if step.is_some_and(|step| step.doc == *because) { "note:  " } else { "because" };
        let first = format!("{:indent$}{} ", "", paint(Paint::DIM, label));
        paragraph(page, &first, indent + 8, because);
    }
}
