//! The laws for what the verdict says about failures: their reasons, and the times of the control plane.

use harness_scenario::Outcome;
use harness_scenario::outcome::{ComponentState, DowntimeKind, failure_totals};

use super::Finding;

/// Checks that the recorded failures of each bucket are exactly its failed requests.
pub(super) fn are_complete(outcome: &Outcome) -> Finding {
    for journey in &outcome.journeys {
        let own = || outcome.failures.iter().filter(|series| series.journey == journey.name);
        if let Some(series) = own().find(|series| series.failure.service.is_empty()) {
            return Err(format!("requests of {} fail at no place: {series:?}", journey.name));
        }
        for bucket in &journey.buckets {
            let totals = failure_totals(own(), &(bucket.start..bucket.start + 1));
            let explained: u64 = totals.iter().map(|total| total.requests).sum();
            if explained != bucket.failed() {
                let (name, start, failed) = (&journey.name, bucket.start, bucket.failed());
                return Err(format!(
                    "{failed} requests of {name} fail from {start} s, and {explained} have a reason"
                ));
            }
        }
    }
    Ok(outcome.journeys.iter().any(|journey| journey.success_ratio < 1.0))
}

/// Checks that no apiserver runs for longer than a failed start while the verdict says that none does.
pub(super) fn none_runs_while_down(outcome: &Outcome) -> Finding {
    /// The seconds for which a process may run unnoticed.
    const START_MAX: f64 = 5.0;
    let end = outcome.acts.last().map_or(0.0, |act| act.end);
    let changes: Vec<_> =
        outcome.state_changes.iter().filter(|change| change.process == "kube-apiserver").collect();
    for (n, start) in
        changes.iter().enumerate().filter(|(_, it)| it.state == ComponentState::Running)
    {
        let stop = changes[n + 1..].iter().find(|next| next.machine == start.machine);
        let stop = stop.map_or(end, |stop| stop.at);
        for (down, _) in
            outcome.classified_downtimes().filter(|it| it.1 == DowntimeKind::NO_APISERVER)
        {
            let both = down.end.unwrap_or(end).min(stop) - down.start.max(start.at);
            if both > START_MAX {
                let machine = &start.machine;
                return Err(format!(
                    "{machine} runs one for {both:.0} s of the time in which {}",
                    down.why
                ));
            }
        }
    }
    Ok(!changes.is_empty())
}

#[cfg(test)]
mod tests {
    use harness_scenario::outcome::{ControlPlanePart, Downtime, StateChange, fixtures};

    use super::*;

    #[test]
    fn running_apiserver_breaks_the_law_however_the_downtime_is_worded() {
        let mut outcome = fixtures::outcome(&fixtures::request());
        let (machine, process) = ("master-1".to_owned(), "kube-apiserver".to_owned());
        outcome.state_changes =
            vec![StateChange { at: 0.0, machine, process, state: ComponentState::Running }];
        let (part, why) = (ControlPlanePart::Apiservers, "reworded".to_owned());
        outcome.downtimes = vec![Downtime { part, start: 10.0, end: Some(60.0), why }];
        for has_breaks in [false, true] {
            let kind = DowntimeKind { has_breaks, ..DowntimeKind::NO_APISERVER };
            outcome.classification.get_or_insert_default().downtimes = vec![kind];
            assert_eq!(none_runs_while_down(&outcome).is_ok(), has_breaks);
        }
    }
}
