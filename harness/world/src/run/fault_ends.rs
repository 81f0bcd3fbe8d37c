//! Finds the end of each injected fault, for the report's chart of operations.

use std::collections::BTreeMap;

use harness_env::WallTime;
use harness_scenario::outcome::StepOutcome;
use harness_scenario::{Action, FaultAction, Scenario};
use harness_sim::{ComponentState, Event, FaultReport, StateChange};

/// Returns the ends in seconds from the scenario's zero, by the id of the event that announced the fault. A fault
/// that outlasts the scenario ends at infinity, and an instantaneous one has no entry.
pub(super) fn fault_ends(
    scenario: &Scenario,
    events: &[Event],
    steps: &[StepOutcome],
    faults: &[FaultReport],
    changes: &[StateChange],
) -> BTreeMap<usize, f64> {
    let offset = |wall: Option<i64>| {
        wall.map_or(f64::INFINITY, |it| scenario.calendar.offset_of(WallTime(it)))
    };
    // The simulator records power losses and pauses as states, and knows nothing about commands.
    let end_of_state = |event: &Event, state: ComponentState| {
        let begun =
            changes.iter().enumerate().filter(|(_, it)| it.wall == event.wall && it.state == state);
        let ends = begun.map(|(n, first)| {
            let is_end = |it: &&StateChange| {
                it.machine == first.machine && it.process == first.process && it.state != state
            };
            offset(changes[n..].iter().find(is_end).map(|it| it.wall))
        });
        ends.reduce(f64::max)
    };
    let end_of_command = |event: &Event| {
        let process = event.process_id?;
        let step = steps.iter().find(|it| it.process_id == Some(process))?;
        let action = step.action_in(scenario)?;
        matches!(action, Action::Fault(FaultAction::Command(_, _, Some(_), Some(_))))
            .then(|| step.ended.unwrap_or(f64::INFINITY))
    };
    let end = |event: &Event| match event.kind.as_str() {
        "step.power-off" => end_of_state(event, ComponentState::PoweredOff),
        "step.pause" => end_of_state(event, ComponentState::Paused),
        _ => {
            let own = faults.iter().filter(|it| it.cause == Some(event.id));
            own.map(|it| offset(it.wall.1)).reduce(f64::max).or_else(|| end_of_command(event))
        }
    };
    let announcements = events.iter().filter(|it| FaultAction::is_injected_by(&it.kind));
    announcements.filter_map(|event| Some((event.id as usize, end(event)?))).collect()
}
