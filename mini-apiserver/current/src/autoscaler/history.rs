//! Slows an autoscaler down by its earlier proposals and changes. Follows the normalization in `horizontal.go`.

use std::time::Duration;

use mini_apiserver_common::rest_client::accessors::{items, number};
use serde_json::{Value, json};
use tokio::time::Instant;

/// `--horizontal-pod-autoscaler-downscale-stabilization`.
const DOWN_WINDOW_SECONDS: i64 = 300;
/// The longest window and the longest period that the API allows.
const MEMORY: Duration = Duration::from_hours(1);

#[derive(Default)]
pub(super) struct History {
    proposals: Vec<(Instant, i64)>,
    changes: Vec<(Instant, i64)>,
}

fn recent(all: &[(Instant, i64)], seconds: i64, now: Instant) -> impl Iterator<Item = i64> {
    let window = Duration::from_secs(seconds.max(0) as u64);
    all.iter().filter(move |(at, _)| now - *at < window).map(|(_, value)| *value)
}

impl History {
    pub(super) fn record_change(&mut self, pods: i64, now: Instant) {
        self.changes.retain(|(at, _)| now - *at < MEMORY);
        self.changes.push((now, pods));
    }

    /// Records a proposal, and returns the number of pods that `behavior` allows.
    pub(super) fn limit(
        &mut self,
        behavior: &Value,
        current: i64,
        proposed: i64,
        now: Instant,
    ) -> i64 {
        if self.proposals.is_empty() {
            self.proposals.push((now, current));
        }
        self.proposals.retain(|(at, _)| now - *at < MEMORY);
        let window = |rules: &str, default| {
            let seconds = number(&behavior[rules], "/stabilizationWindowSeconds");
            recent(&self.proposals, seconds.unwrap_or(default), now)
        };
        let lowest = window("scaleUp", 0).fold(proposed, i64::min);
        let highest = window("scaleDown", DOWN_WINDOW_SECONDS).fold(proposed, i64::max);
        self.proposals.push((now, proposed));
        match current.clamp(lowest, highest) {
            _ if behavior.is_null() => highest.min((2 * current).max(4)),
            up if up > current => {
                up.min(current + self.allowed(&behavior["scaleUp"], current, 1, now))
            }
            down => down.max(current - self.allowed(&behavior["scaleDown"], current, -1, now)),
        }
    }

    /// Returns by how many pods the policies let the target change in the direction of `sign`.
    fn allowed(&self, rules: &Value, current: i64, sign: i64, now: Instant) -> i64 {
        let policy =
            |kind: &str, value| json!({ "type": kind, "value": value, "periodSeconds": 15 });
        let defaults = [policy("Percent", 100), policy("Pods", 4)];
        let policies = match items(rules, "/policies") {
            [] => &defaults,
            own => own,
        };
        let each = policies.iter().map(|policy| {
            let period = number(policy, "/periodSeconds").unwrap_or(0);
            let changed: i64 = recent(&self.changes, period, now).sum();
            let value = number(policy, "/value").unwrap_or(0);
            let pods = match policy["type"] == "Percent" {
                true => ((current - changed) * value + 99) / 100,
                false => value,
            };
            (pods - sign * changed).max(0)
        });
        match rules["selectPolicy"].as_str() {
            Some("Disabled") => None,
            Some("Min") => each.min(),
            _ => each.max(),
        }
        .unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_doubles_at_most_and_shrinks_after_five_minutes() {
        let (mut history, start) = (History::default(), Instant::now());
        let mut limit = |seconds, current, proposed| {
            history.limit(&Value::Null, current, proposed, start + Duration::from_secs(seconds))
        };
        assert_eq!([limit(0, 1, 9), limit(15, 4, 9), limit(30, 8, 9)], [4, 8, 9]);
        assert_eq!([limit(45, 9, 2), limit(315, 9, 2), limit(330, 9, 2)], [9, 9, 2]);
    }

    #[test]
    fn policy_limits_the_pods_in_its_period() {
        let policy = json!([{ "type": "Pods", "value": 2, "periodSeconds": 60 }]);
        let behavior = json!({ "scaleUp": { "policies": policy } });
        let (mut history, start) = (History::default(), Instant::now());
        assert_eq!(history.limit(&behavior, 1, 9, start), 3);
        history.record_change(2, start);
        let later = [15, 60].map(|seconds| start + Duration::from_secs(seconds));
        assert_eq!(later.map(|now| history.limit(&behavior, 3, 9, now)), [3, 5]);
    }
}
