//! The steps of each experiment, and their times.

use std::time::Duration;

use harness_scenario::{Action, ChangeAction, FaultAction, Operation, Programs, ResolvedTarget};

use crate::interactions::candidates::Candidate;
use crate::interactions::stage::Stage;

/// Simulated routes follow a pod at once, which hides a missing `preStop` hook. So while pods are replaced gracefully,
/// kube-proxy catches up only at this interval, in seconds.
const ROUTE_INTERVAL: u64 = 3;
const ROUTE_PAUSE: Duration = Duration::from_millis(2900);
const ROUTE_PAUSES_MAX: u64 = 30;
/// The seconds by which successive seeds postpone such an operation. A volume detaches at the kubelet's next status
/// report, and those are 10 s apart. With one start time, a shift of milliseconds could add 10 s to every seed's loss.
/// Multiples of [`ROUTE_INTERVAL`] keep the full route lag.
const DELAYS: [u64; 3] = [2 * ROUTE_INTERVAL, ROUTE_INTERVAL, 3 * ROUTE_INTERVAL];
/// The seconds after which a simulated engineer gives up on a rollout, and on a drain.
const ROLLOUT_LIMIT: u64 = 20 * 60;
const DRAIN_LIMIT: u64 = 10 * 60;
/// The time beyond that limit for the delay of the operation, and for the engineer's last attempt.
const LIMIT_SLACK: u64 = 30;

/// Returns the step of an operation on a workload with a pod on `node`.
pub(super) fn candidate(operation: Operation, service: &str, node: ResolvedTarget) -> Candidate {
    let action = match operation {
        Operation::Deploy => unreachable!("the deploy has no workload"),
        Operation::Rollout => Action::Deploy {
            service: service.to_owned(),
            version: "anatomy-next".into(),
            replicas: 2,
        },
        Operation::Kill => {
            let pod = ResolvedTarget::Programs(Programs::Service(service.to_owned()), node.into());
            Action::Fault(FaultAction::Kill(pod.into()))
        }
        Operation::Drain => Action::Change(ChangeAction::Drain(node.into())),
        Operation::PowerOff => Action::Fault(FaultAction::PowerOff(node.into())),
    };
    Candidate::of(action.keyword(), service, vec![(0.0, action)])
}

/// Returns the seconds after which an operation has given up, if it replaces pods gracefully.
pub(super) fn patience(operation: Operation) -> Option<u64> {
    match operation {
        Operation::Deploy | Operation::Rollout => Some(ROLLOUT_LIMIT + LIMIT_SLACK),
        Operation::Drain => Some(DRAIN_LIMIT + LIMIT_SLACK),
        Operation::Kill | Operation::PowerOff => None,
    }
}

/// Returns the seconds from the start of the window to an operation.
pub(super) fn delay(operation: Operation, seed: u64) -> f64 {
    patience(operation).map_or(0.0, |_| DELAYS[(seed % DELAYS.len() as u64) as usize] as f64)
}

pub(super) fn lagging_routes(version: &Stage) -> Candidate {
    let proxies = ResolvedTarget::Programs(Programs::Proxies, ResolvedTarget::All.into());
    let pause = Action::Fault(FaultAction::Pause(proxies.into(), ROUTE_PAUSE));
    let count = (version.timing.window / ROUTE_INTERVAL).min(ROUTE_PAUSES_MAX);
    let steps = (0..count).map(|n| ((n * ROUTE_INTERVAL) as f64, pause.clone()));
    Candidate::of("lagging-routes", "", steps.collect())
}
