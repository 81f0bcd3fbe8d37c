//! Decides which injections end, and when.
//!
//! The decision reads the actions and not their generator, so a new action with a `duration` is a
//! trigger without an entry here. An unknown action counts as a change that stays.

use harness_scenario::{Action, ChangeAction, FaultAction, parse_duration};

/// The time that a schedule leaves for restarts, in seconds. The run shows when they really end.
const RESTART_SECONDS: f64 = 60.0;

/// Returns the seconds until all of `steps` have ended; none if one of them stays.
pub(super) fn length(steps: &[(f64, Action)]) -> Option<f64> {
    let end = |(at, action): &(f64, Action)| {
        let has_pair = steps.iter().any(|(other_at, other)| {
            (other_at > at && is_undone_by(action, other))
                || (other_at < at && is_undone_by(other, action))
        });
        Some(at + own_length(action).or(has_pair.then_some(0.0))?)
    };
    steps.iter().try_fold(0.0, |last: f64, step| Some(last.max(end(step)?)))
}

/// Returns the seconds after which an action ends without another step.
pub(super) fn own_length(action: &Action) -> Option<f64> {
    match action {
        Action::Fault(fault) => fault.lasts().map(|time| time.as_secs_f64()),
        Action::RestartApiservers | Action::EtcdRollingRestart => Some(RESTART_SECONDS),
        Action::RestartMesh { within } => Some(within.as_secs_f64() + RESTART_SECONDS),
        // Their `duration` is that of each machine.
        Action::Change(ChangeAction::UpgradeMasters(..) | ChangeAction::UpgradeNodes(..)) => None,
        _ => duration(action),
    }
}

/// Returns the key `duration` of an action in seconds.
fn duration(action: &Action) -> Option<f64> {
    Some(parse_duration(action.to_table().get("duration")?.as_str()?)?.as_secs_f64())
}

fn is_undone_by(action: &Action, later: &Action) -> bool {
    match (action, later) {
        (Action::Fault(FaultAction::PowerOff(off)), Action::Fault(FaultAction::PowerOn(on))) => {
            off == on
        }
        (Action::Change(ChangeAction::Drain(off)), Action::Change(ChangeAction::Uncordon(on))) => {
            off == on
        }
        (Action::Change(ChangeAction::Configure(changed, _)), Action::Rollback { service }) => {
            changed == service
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use harness_scenario::ResolvedTarget::Member;

    #[test]
    fn injection_ends_only_if_each_step_ends_or_is_undone() {
        let off = || (0.0, Action::Fault(FaultAction::PowerOff(Member(1).into())));
        let on = |n| (40.0, Action::Fault(FaultAction::PowerOn(Member(n).into())));
        let full = |time| (5.0, Action::Fault(FaultAction::DiskFull(Member(1).into(), time)));
        assert_eq!(length(&[off(), on(1)]), Some(40.0));
        assert_eq!(length(&[full(Some(Duration::from_secs(90))), off(), on(1)]), Some(95.0));
        assert_eq!(length(&[off(), on(2)]), None);
        assert_eq!(length(&[full(None)]), None);
        assert_eq!(length(&[(0.0, Action::DeleteEmptyServices)]), None);
    }
}
