//! The instant of a change: a clock time, `+2m` in the main act, or `ACT+2m`.

use harness_env::WallTime;

use super::Mistake;
use crate::settings::step_time;
use crate::{Act, Scenario, format_duration};

/// Parses an instant. A clock time that several acts contain means that of the main act.
pub(crate) fn parse(scenario: &Scenario, written: &str) -> Result<WallTime, Mistake> {
    let written = written.trim();
    let inside = |act: &Act, time: &str| {
        let offset = step_time::parse(&scenario.calendar, act, time)?;
        (offset <= act.lasts_at_most()).then(|| act.starts.plus(offset))
    };
    let named = written.rfind('+').and_then(|plus| {
        let (name, offset) = written.split_at(plus);
        let name = name.trim();
        Some((if name.is_empty() { scenario.main_act() } else { scenario.act(name)? }, offset))
    });
    let mut found: Vec<(WallTime, &Act)> = match named {
        Some((act, offset)) => inside(act, offset).map(|at| (at, act)).into_iter().collect(),
        None => match inside(scenario.main_act(), written) {
            Some(at) => return Ok(at),
            None => scenario.acts.iter().filter_map(|a| Some((inside(a, written)?, a))).collect(),
        },
    };
    found.dedup_by_key(|(at, _)| *at);
    match found[..] {
        [(at, _)] => Ok(at),
        [] => Err((format!("`{written}` is not a time in an act"), describe_acts(scenario))),
        [(at, one), (_, other), ..] => Err((
            format!("`{written}` is a time in the acts {} and {}", one.name, other.name),
            format!("name the act, as in {}", with_act(one, at)),
        )),
    }
}

fn describe_acts(scenario: &Scenario) -> String {
    let clock = |wall| scenario.calendar.time(scenario.calendar.offset_of(wall));
    let describe = |act: &Act| {
        let (starts, ends) = (clock(act.starts), clock(act.starts.plus(act.lasts_at_most())));
        format!("{} ({starts} to {ends})", act.name)
    };
    let acts: Vec<String> = scenario.acts.iter().map(describe).collect();
    format!("expected a clock time or ACT+DURATION in {}", acts.join(", "))
}

fn with_act(act: &Act, at: WallTime) -> String {
    match at == act.starts {
        true => format!("{}+0s", act.name),
        false => format!("{}+{}", act.name, format_duration(at.since(act.starts))),
    }
}

/// Formats an instant: as a clock time if that is exact and has one meaning.
pub(super) fn format(scenario: &Scenario, at: WallTime) -> String {
    let clock = scenario.calendar.time(scenario.calendar.offset_of(at));
    match scenario.acts.iter().rfind(|act| act.starts <= at) {
        Some(act) if parse(scenario, &clock) != Ok(at) => with_act(act, at),
        _ => clock,
    }
}
