//! Renders when an outage was sealed. The HTML report uses the same sentences.

use super::evidence::note;
use super::table::Table;
use super::text::{command, heading, paragraph};
use harness_explore::sealing::{ActorLuck, LastMoment, Moment, Sealing};
use harness_scenario::{Calendar, Scenario};

/// The limits of the method.
pub(crate) const METHOD: &str = "A future is a copy of this run that is reseeded at a given \
    time. Sealed is a statistical claim, no stronger than the interval shown. The same futures \
    were used to choose the times, and the 95 % intervals are not adjusted for that.";

/// Renders the page.
pub fn sealing(scenario: &Scenario, found: &Sealing) -> String {
    let (mut page, calendar) = (String::new(), &scenario.calendar);
    heading(&mut page, &format!("Probability of {} over time", found.describe_target()));
    for sentence in describe(calendar, found) {
        paragraph(&mut page, "  ", 2, &sentence);
    }
    if let Some(escape) = found.last_open().and_then(|open| open.escape.as_ref()) {
        paragraph(&mut page, "  ", 2, "The last future that avoids it:");
        command(&mut page, 4, escape);
    }
    let mut table = Table::new(&["reseeded at", "futures that reach it"]);
    for moment in &found.instants {
        table.row([calendar.time_and_day(moment.at), moment.share.to_string()]);
    }
    page += &format!("\n{}", table.text());
    note(&mut page, METHOD);
    if !found.actions.is_empty() {
        heading(&mut page, "Last chance for each action");
    }
    for action in &found.actions {
        paragraph(&mut page, "  ", 2, &describe_action(calendar, found, action));
        if let Some(last) = &action.last {
            command(&mut page, 4, &last.replay);
        }
    }
    page
}

/// Describes the instant of the sealing, the jumps and the actors.
pub(crate) fn describe(calendar: &Calendar, found: &Sealing) -> Vec<String> {
    let target = &found.describe_target();
    let at = |moment: &Moment| calendar.time_and_day(moment.at);
    let mut sentences = vec![match (found.last_open(), found.sealed()) {
        (Some(open), Some(sealed)) => format!(
            "Sealed between {} and {}: {} of the futures reach {target} before, and {} after.",
            at(open),
            at(sealed),
            open.share,
            sealed.share
        ),
        (None, Some(start)) => format!(
            "Sealed from the start: {} of the futures from {} reach {target}.",
            start.share,
            at(start)
        ),
        (Some(open), None) => format!(
            "Not sealed at any tested time: {} of the futures from {} reach {target}.",
            open.share,
            at(open)
        ),
        (None, None) => "No tested time has a conclusive future.".to_owned(),
    }];
    for (from, to) in found.jumps().into_iter().filter(|(from, _)| Some(*from) != found.last_open())
    {
        let (before, after) = (at(from), at(to));
        sentences.push(format!(
            "The probability rises from {} at {before} to {} at {after}.",
            from.share, to.share
        ));
    }
    if let Some(open) = found.last_open().filter(|_| !found.actors.is_empty()) {
        sentences.push(describe_actors(&at(open), target, &found.actors));
    }
    sentences
}

fn describe_actors(at: &str, target: &str, actors: &[ActorLuck]) -> String {
    let (deciding, others): (Vec<_>, Vec<_>) =
        actors.iter().partition(|one| one.share.hits < one.share.runs);
    let deciding = deciding.iter().map(|one| format!("{} {}", one.actor, one.share));
    let mut parts: Vec<String> = deciding.collect();
    if let Some(first) = others.first() {
        let names: Vec<&str> = others.iter().map(|one| one.actor.as_str()).collect();
        parts.push(format!("{} {} each", names.join(", "), first.share));
    }
    format!(
        "Futures that reach {target} if only one actor is reseeded at {at}: {}.",
        parts.join("; ")
    )
}

/// Describes the last moment for an action.
pub(crate) fn describe_action(calendar: &Calendar, found: &Sealing, action: &LastMoment) -> String {
    let (name, target) = (&action.action, found.describe_target());
    let Some(last) = &action.last else {
        let instants = if action.tried == 1 { "start time" } else { "start times" };
        return format!("{name} does not prevent {target} ({} {instants} tried).", action.tried);
    };
    let late = last.too_late.map(|at| format!(", but not at {}", calendar.time_and_day(at)));
    let is_shown = last.with.high < last.without.low;
    let caveat = if is_shown { "" } else { " The difference could be due to chance." };
    format!(
        "{name} prevents {target} in this run at {}{}. Futures from then that reach it: {} with the \
         action, {} without.{caveat}",
        calendar.time_and_day(last.at),
        late.unwrap_or_default(),
        last.with,
        last.without
    )
}
