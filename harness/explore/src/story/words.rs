//! The words of a story for events, steps, changes and numbers.

use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::removal::planned;
use crate::runs::RunSummary;
use crate::wording::phrase;
use harness_scenario::causes::announcements;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{Link, StepOutcome, TimelineEntry};
use harness_scenario::{Action, FaultAction, Scenario, describe_duration, known_names};

/// Describes an entry as a clause: with its actor, unless its text is a whole sentence.
pub fn clause(entry: &TimelineEntry) -> String {
    let has_actor = entry.kind.starts_with("step.") && !FaultAction::is_reported_by(&entry.kind);
    match entry.kind.as_str() {
        // Its actor is usually a crowd.
        "step.surge" => format!("a surge {}", entry.text),
        "step.chaos" => format!("{} {}", entry.actor, entry.text),
        kinds::PROGRAM_WROTE | kinds::DRAIN_BLOCKED | kinds::RULE_ENDED => {
            format!("{} {}", entry.actor, phrase(entry))
        }
        _ if has_actor => format!("{} {}", entry.actor, entry.text),
        _ if entry.step.is_some() => entry.text.clone(),
        _ => phrase(entry),
    }
}

/// As [`clause`], and says if a rule acts.
pub(super) fn step(scenario: &Scenario, run: &RunSummary, entry: &TimelineEntry) -> String {
    if !entry.step.is_some_and(|n| is_rule(scenario, &run.steps[n])) {
        return clause(entry);
    }
    let rule = match entry.actor.as_str() {
        "rule" => "an assumed rule".to_owned(),
        name => format!("assumed rule {name}"),
    };
    match entry.kind.as_str() {
        kinds::RULE_STOPPED => format!("anatomy stops {rule} because it keeps firing"),
        kind if FaultAction::is_reported_by(kind) => format!("{} (by {rule})", entry.text),
        _ => format!("{rule} {}", entry.text),
    }
}

/// Describes a link as a clause. A fault with a duration has it.
pub(super) fn link(scenario: &Scenario, run: &RunSummary, link: &Link) -> String {
    let Some(entry) = link.entry.and_then(|n| run.timeline.get(n)).filter(|_| link.text.is_empty())
    else {
        return link.text.clone();
    };
    let mut text = step(scenario, run, entry);
    if entry.kind == "step.slow-link" {
        text.insert_str(0, "there is ");
    } else if entry.kind == "step.heal"
        && !entry.step.is_some_and(|n| is_rule(scenario, &run.steps[n]))
    {
        // The logged text mentions power even if no machine lost it.
        text = format!("{} ends all faults", entry.actor);
    }
    text += &fault_duration(scenario, &run.steps, entry);
    text + &link.entry.and_then(|n| repetitions(scenario, run, n)).unwrap_or_default()
}

/// Returns ` for 30 s` if an entry announces a fault with a duration that its text lacks, and otherwise nothing.
pub fn fault_duration(scenario: &Scenario, steps: &[StepOutcome], entry: &TimelineEntry) -> String {
    if let Some((Action::Fault(fault), _)) = entry.announced_step(scenario, steps)
        && !matches!(fault, FaultAction::Pause(..))
        && let Some((_, duration)) =
            fault.clone().durations_mut().into_iter().find(|it| it.0 == "duration")
    {
        return format!(" for {}", describe_duration(duration.as_secs_f64()));
    }
    String::new()
}

/// Says how often a rule acts, if the entry `n` is the first of several actions.
fn repetitions(scenario: &Scenario, run: &RunSummary, n: usize) -> Option<String> {
    let all = Vec::from_iter(announcements(&run.timeline, &run.steps, run.timeline[n].step?));
    let [first, .., last] = all[..] else { return None };
    let [from, until] = [first, last].map(|it| scenario.calendar.time(run.timeline[it].at));
    (first == n).then(|| match from == until {
        true => format!(", and {} more like it", all.len() - 1),
        false => format!(", the first of {} actions until {until}", all.len()),
    })
}

fn is_rule(scenario: &Scenario, step: &StepOutcome) -> bool {
    planned(scenario, step).is_some_and(|step| step.rule.is_some())
}

/// Returns whether a change removes a step that the run took.
pub(super) fn removes_step(scenario: &Scenario, run: &RunSummary, change: &ButFor) -> bool {
    let mut taken = run.steps.iter().filter(|it| it.taken).filter_map(|it| planned(scenario, it));
    change.to == "off" && taken.any(|step| step.is_switched_by(&change.factor))
}

/// Describes a change by what it does, and then by its setting: `with linkerd 1.0.0`.
pub(super) fn change(scenario: &Scenario, run: &RunSummary, change: &ButFor) -> String {
    let ButFor { factor, to, .. } = change;
    let is_own =
        |step: &&StepOutcome| planned(scenario, step).is_some_and(|it| it.is_switched_by(factor));
    let mut steps = run.steps.iter().filter(is_own).filter(|step| step.taken || to != "off");
    if let Some(step) = steps.next() {
        let table = step.action_in(scenario).map_or_default(|action| action.to_table());
        let service = table.get("service").and_then(toml::Value::as_str);
        let service = service.map_or_default(|name| format!(" for {name}"));
        let with = if to == "off" { "without" } else { "with" };
        let more = if steps.next().is_some() { " and its related steps" } else { "" };
        if is_rule(scenario, step) {
            let name = if step.actor == "rule" { step.keyword() } else { &step.actor };
            return format!("{with} rule {name}{more} ({factor}={to})");
        }
        let n = run.steps.iter().position(|other| std::ptr::eq(other, step));
        let entry = n.and_then(|n| run.records().announcement(n));
        let at = entry.map_or(step.decided_at(), |entry| run.timeline[entry].at);
        let at = scenario.calendar.time_and_day(at);
        return format!(
            "{with} the {} step{service} at {at}{more} ({factor}={to})",
            step.keyword()
        );
    }
    match super::setting::describe(&scenario.source, factor, to) {
        Some(key) => format!("with {key} ({factor}={to})"),
        None if known_names::components(scenario.world).any(|name| name == factor) => {
            format!("with {factor} {to}")
        }
        None => format!("with {factor}={to}"),
    }
}

/// Joins alternatives: `a, b, or c`.
pub(super) fn either(mut texts: Vec<String>) -> String {
    match texts.pop() {
        Some(last) if !texts.is_empty() => format!("{}, or {last}", texts.join(", ")),
        last => last.unwrap_or_default(),
    }
}

/// Describes a latency in seconds: `12 ms`, `1.01 s`, `2 min`.
pub fn latency(seconds: f64) -> String {
    match seconds {
        ..0.9995 => format!("{:.0} ms", seconds * 1e3),
        ..9.995 => format!("{} s", (seconds * 100.0).round() / 100.0),
        _ => describe_duration(seconds),
    }
}

/// Formats a number with commas: `5,700`.
pub fn thousands(n: u64) -> String {
    match n {
        ..1000 => n.to_string(),
        _ => format!("{},{:03}", thousands(n / 1000), n % 1000),
    }
}
