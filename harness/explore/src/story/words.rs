//! The words of a story for events, steps, changes and numbers.

use crate::counterfactual::but_for::ButFor;
use crate::counterfactual::removal::planned;
use crate::runs::RunSummary;
use crate::wording::phrase;
use harness_scenario::outcome::event_kind as kinds;
use harness_scenario::outcome::{Link, StepOutcome, TimelineEntry, meta};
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

/// As [`clause`], without the detail.
pub fn short_clause(entry: &TimelineEntry) -> String {
    let mut short = TimelineEntry { text: entry.summary().to_owned(), ..entry.clone() };
    short.fields.remove(meta::DETAIL);
    clause(&short)
}

/// As [`clause`], and says if a rule acts.
pub(super) fn step(scenario: &Scenario, run: &RunSummary, entry: &TimelineEntry) -> String {
    if !entry.step.is_some_and(|n| is_rule(scenario, &run.steps[n])) {
        return clause(entry);
    }
    let rule = match entry.actor.as_str() {
        "rule" => "an assumed rule".to_owned(),
        name => format!("the assumed rule {name}"),
    };
    match entry.kind.as_str() {
        kinds::RULE_STOPPED => format!("anatomy stops {rule} for acting without end"),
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
    }
    text + &fault_duration(scenario, &run.steps, entry)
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

/// Says how often the entry `n` recurs: as the action of a rule, or as the first of a series.
fn repetitions(scenario: &Scenario, run: &RunSummary, n: usize) -> Option<String> {
    let entry = &run.timeline[n];
    let Some(step) = entry.step else {
        let (count, end) = (entry.field(meta::SERIES_COUNT)?, entry.field(meta::SERIES_END)?);
        return Some(format!(", with {count} such reports until {end}"));
    };
    let all = Vec::from_iter(super::chain::announcements(run, step));
    let [first, .., last] = all[..] else { return None };
    let until = scenario.calendar.time(run.timeline[last].at);
    (first == n).then(|| format!(", the first of {} actions until {until}", all.len()))
}

/// Returns the most pods that the autoscaler of an entry allows, unless a step can have changed that.
fn autoscaler_limit(scenario: &Scenario, entry: &TimelineEntry) -> Option<String> {
    if entry.kind != kinds::POD_AUTOSCALED
        || scenario.steps().any(|it| matches!(it.action, Action::Object(_)))
    {
        return None;
    }
    let (service, mut objects) = (entry.service()?, scenario.manifests.objects.iter());
    let own = objects.find(|it| it["spec"]["scaleTargetRef"]["name"] == service)?;
    Some(format!(", of at most {}", own["spec"]["maxReplicas"].as_u64()?))
}

fn is_rule(scenario: &Scenario, step: &StepOutcome) -> bool {
    planned(scenario, step).is_some_and(|step| step.rule.is_some())
}

/// Tells entries of the timeline in their order, each with its time unless the one before has it. Only with
/// `counts_events` does it say how often an event recurs.
pub(super) fn sequence(
    scenario: &Scenario,
    run: &RunSummary,
    entries: &[usize],
    counts_events: bool,
) -> String {
    tell(
        scenario,
        run,
        &Vec::from_iter(entries.iter().map(|n| super::chain::link_of(run, *n))),
        counts_events,
    )
}

/// As [`sequence`], for links.
pub(super) fn tell(
    scenario: &Scenario,
    run: &RunSummary,
    links: &[Link],
    counts_events: bool,
) -> String {
    let (mut clauses, mut before) = (Vec::new(), String::new());
    let (calendar, mut day) = (&scenario.calendar, scenario.calendar.day(0.0));
    for one in links {
        let mut what = link(scenario, run, one);
        if let Some(n) = one.entry.filter(|n| one.text.is_empty() && *n < run.timeline.len()) {
            what.extend(
                repetitions(scenario, run, n).filter(|_| counts_events || one.step.is_some()),
            );
            what.extend(autoscaler_limit(scenario, &run.timeline[n]));
        }
        let is_early = run.acts.first().is_some_and(|act| one.at < act.start);
        let time = match is_early {
            true => "in the warm-up".to_owned(),
            false => format!("at {}", scenario.calendar.time_and_day(one.at)),
        };
        // After an event of another day, a time alone would be read as one of that day.
        let is_back = !is_early
            && std::mem::replace(&mut day, calendar.day(one.at)) != day
            && day == calendar.day(0.0);
        clauses.push(if time == before {
            format!("then {what}")
        } else if is_back {
            format!("{time} on {day} {what}")
        } else {
            format!("{time} {what}")
        });
        before = time;
    }
    clauses.join("; ")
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
        let table = step.action_in(scenario).map(|action| action.to_table()).unwrap_or_default();
        let service = table.get("service").and_then(toml::Value::as_str);
        let service = service.map_or(String::new(), |name| format!(" of {name}"));
        let with = if to == "off" { "without" } else { "with" };
        let more = if steps.next().is_some() { " and those that belong to it" } else { "" };
        if is_rule(scenario, step) {
            let name = if step.actor == "rule" { step.keyword() } else { &step.actor };
            return format!("{with} the rule {name}{more} ({factor}={to})");
        }
        let n = run.steps.iter().position(|other| std::ptr::eq(other, step));
        let entry = n.and_then(|n| super::chain::announcement(run, n));
        let at = entry.map_or(step.decided_at(), |entry| run.timeline[entry].at);
        let at = scenario.calendar.time_and_day(at);
        return format!(
            "{with} the step {}{service} at {at}{more} ({factor}={to})",
            step.keyword()
        );
    }
    match key_of(scenario, factor, to) {
        Some(key) => format!("with {key} ({factor}={to})"),
        None if known_names::components(scenario.world).any(|name| name == factor) => {
            format!("with {factor} {to}")
        }
        None => format!("with {factor}={to}"),
    }
}

/// Describes the first key that has a factor in braces, at a level: `api-grace = none for dns`.
fn key_of(scenario: &Scenario, factor: &str, level: &str) -> Option<String> {
    fn find(table: &toml::Table, braces: &str, owner: &str) -> Option<(String, String, String)> {
        let named = ["service", "name"].iter().find_map(|key| table.get(*key)?.as_str());
        let is_control_plane =
            table.get("action").and_then(toml::Value::as_str) == Some("configure-control-plane");
        let owner = named.unwrap_or(if is_control_plane { "the control plane" } else { owner });
        table.iter().filter(|(key, _)| !["doc", "summary"].contains(&key.as_str())).find_map(
            |(key, value)| {
                let inner = match key.as_str() {
                    "control-plane" => "the control plane",
                    "nodes" => "the workers",
                    _ => owner,
                };
                match value {
                    toml::Value::String(text) if text.contains(braces) => {
                        Some((key.clone(), text.clone(), owner.to_owned()))
                    }
                    toml::Value::Table(table) => find(table, braces, inner),
                    toml::Value::Array(all) => {
                        all.iter().find_map(|one| find(one.as_table()?, braces, inner))
                    }
                    _ => None,
                }
            },
        )
    }
    let braces = format!("{{{factor}}}");
    let (key, text, owner) = find(&scenario.source.parse().ok()?, &braces, "a step")?;
    Some(format!("{key} = {} for {owner}", text.replace(&braces, level)))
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
