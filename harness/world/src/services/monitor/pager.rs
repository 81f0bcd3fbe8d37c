//! Decides when an alert fires and resolves.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::services::metrics::Count;

/// An alert fires below this success rate in the last minute. The bank's thresholds are unknown;
/// these equal the scenario's definition of an outage and its end.
const FIRE_BELOW: f64 = 0.5;
/// An alert resolves above this success rate.
const RESOLVE_ABOVE: f64 = 0.95;
/// The evaluation ignores journeys with fewer requests.
const REQUESTS_MIN: u64 = 3;

/// Returns the success ratio of each journey with enough requests.
pub fn success_ratios(minute: BTreeMap<String, Count>) -> BTreeMap<String, f64> {
    let ratio = |(journey, count): (String, Count)| {
        let requests = count.ok + count.failed;
        (requests >= REQUESTS_MIN).then(|| (journey, count.ok as f64 / requests as f64))
    };
    minute.into_iter().filter_map(ratio).collect()
}

/// An alert for a failing journey.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    /// The journey.
    pub journey: String,
    /// When it fired, in seconds since the Unix epoch by the monitor's clock.
    pub since: i64,
    /// The success rate in the last minute.
    pub success: f64,
}

/// A change of an alert.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The alert fires.
    Fired(Alert),
    /// The alert is resolved.
    Resolved(Alert),
}

/// The alerts that fire.
#[derive(Debug, Default)]
pub struct Pager {
    alerts: BTreeMap<String, Alert>,
}

impl Pager {
    /// Evaluates the last minute. `now` is in seconds since the Unix epoch.
    pub fn evaluate(&mut self, now: i64, minute: BTreeMap<String, Count>) -> Vec<Change> {
        let mut changes = Vec::new();
        for (journey, success) in success_ratios(minute) {
            match self.alerts.get_mut(&journey) {
                None if success < FIRE_BELOW => {
                    let alert = Alert { journey: journey.clone(), since: now, success };
                    self.alerts.insert(journey, alert.clone());
                    changes.push(Change::Fired(alert));
                }
                None => {}
                Some(alert) => alert.success = success,
            }
        }
        let (over, on): (BTreeMap<_, _>, _) = std::mem::take(&mut self.alerts)
            .into_iter()
            .partition(|(_, alert)| alert.success > RESOLVE_ABOVE);
        self.alerts = on;
        changes.extend(over.into_values().map(Change::Resolved));
        changes
    }

    /// The alerts that fire, sorted by journey.
    pub fn alerts(&self) -> Vec<Alert> {
        self.alerts.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_fires_below_half_and_resolves_above_95_percent() {
        let mut pager = Pager::default();
        let mut evaluate = |now, ok, failed| {
            pager.evaluate(now, BTreeMap::from([("pay".to_owned(), Count { ok, failed })]))
        };
        let alert = |success| Alert { journey: "pay".into(), since: 20, success };
        assert_eq!(evaluate(0, 0, 2), [], "two requests are too few");
        assert_eq!(evaluate(10, 5, 5), []);
        assert_eq!(evaluate(20, 4, 6), [Change::Fired(alert(0.4))]);
        assert_eq!(evaluate(30, 0, 9), [], "it is raised once");
        assert_eq!(evaluate(40, 9, 1), []);
        assert_eq!(evaluate(50, 0, 0), [], "silence clears nothing");
        assert_eq!(evaluate(60, 19, 1), [], "not above");
        assert_eq!(evaluate(70, 20, 0), [Change::Resolved(alert(1.0))]);
        assert_eq!(pager.alerts(), []);
    }
}
