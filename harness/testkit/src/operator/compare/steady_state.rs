//! Decides whether a cluster has reached a steady state.
//!
//! A change counts if it changes a compared field. A heartbeat that writes only a time does not, unless it is so
//! frequent that the program must be reacting to its own writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::tolerance::Tolerance;
use crate::operator::state::fields::changed;
use crate::operator::state::mirror::Change;
use crate::operator::state::names::stable_key;
use crate::operator::state::pattern::Pattern;

/// The number of changes a second from which those of one object are no heartbeat.
const HEARTBEAT_RATE_MAX: usize = 2;

/// A change of compared fields.
struct Activity {
    /// Its index among all changes.
    index: usize,
    at: Duration,
    /// The key of the object without a generated name.
    key: String,
    /// The changed places; `[None]` if the object was created or removed.
    places: Vec<Option<String>>,
}

/// The changes of a run that count.
pub(crate) struct Rest {
    pub quiet: Duration,
    pub tolerance: Tolerance,
    /// The time and key of each change so far.
    all: Vec<(Duration, String)>,
    activities: Vec<Activity>,
}

impl Rest {
    pub fn new(quiet: Duration, tolerance: Tolerance) -> Self {
        Rest { quiet, tolerance, all: Vec::new(), activities: Vec::new() }
    }

    /// Reads those of all changes of the run that are new.
    pub fn update(&mut self, changes: &[Change]) {
        for (index, change) in changes.iter().enumerate().skip(self.all.len()) {
            let key = stable_key(&change.key, change.object().value());
            let places = match (&change.before, &change.after) {
                (Some(before), Some(after)) => {
                    changed(before.fields(&key), after.fields(&key)).cloned().map(Some).collect()
                }
                _ => vec![None],
            };
            self.all.push((change.at, change.key.clone()));
            self.add(Activity { index, at: change.at, key, places });
        }
    }

    fn add(&mut self, mut activity: Activity) {
        activity.places.retain(|place| match place {
            Some(place) => !self.tolerance.ignores_place(&activity.key, place),
            None => !self.tolerance.ignores_object(&activity.key),
        });
        if !activity.places.is_empty() {
            self.activities.push(activity);
        }
    }

    /// Returns the time of the last change that counts.
    pub fn last(&self) -> Duration {
        self.activities.last().map_or(Duration::ZERO, |activity| activity.at)
    }

    /// Returns the times and indices of the changes that count before `time`, the latest first.
    pub fn before(&self, time: Duration) -> impl Iterator<Item = (Duration, usize)> {
        self.activities.iter().rev().filter(move |it| it.at <= time).map(|it| (it.at, it.index))
    }

    fn since(&self, time: Duration) -> &[Activity] {
        &self.activities[self.activities.partition_point(|activity| activity.at < time)..]
    }

    /// Returns the objects that have changed more often during the last quiet time than a heartbeat does.
    pub fn restless(&self, now: Duration) -> Vec<&str> {
        let recent = self.all.iter().rev().take_while(|(at, _)| *at + self.quiet >= now);
        let limit = HEARTBEAT_RATE_MAX * self.quiet.as_secs() as usize;
        let frequent =
            count(recent.map(|(_, key)| key.as_str())).into_iter().filter(|it| it.1 > limit);
        frequent.map(|(key, _)| key).filter(|key| !self.tolerance.ignores_object(key)).collect()
    }

    /// Returns whether nothing has changed for the quiet time.
    pub fn is_quiet(&self, now: Duration) -> bool {
        now >= self.last() + self.quiet && self.restless(now).is_empty()
    }

    /// Returns whether a spec has changed, or an object was created or removed. No heartbeat does that.
    pub fn has_work_since(&self, time: Duration) -> bool {
        let mut places = self.since(time).iter().flat_map(|activity| &activity.places);
        places.any(|place| place.as_ref().is_none_or(|place| place.starts_with("/spec")))
    }

    /// Accepts from now on, and for the past, what has changed more than once since `time`.
    pub fn accept_periodic(&mut self, time: Duration) {
        let patterns = self.since(time).iter().flat_map(|Activity { key, places, .. }| {
            places.iter().map(move |place| match (place, key.rsplit_once('/')) {
                // Objects that come and go can have a time in their names.
                (None, Some((collection, name))) => {
                    let fixed =
                        name.split(|it: char| it.is_ascii_digit()).next().unwrap_or_default();
                    let name = if fixed == name { name.to_owned() } else { format!("{fixed}*") };
                    Pattern::of(&format!("{collection}/{name}"), None)
                }
                _ => Pattern::of(key, place.as_deref()),
            })
        });
        let periodic: Vec<_> =
            count(patterns).into_iter().filter(|it| it.1 > 1).map(|it| it.0).collect();
        self.tolerance.periodic.extend(periodic);
        std::mem::take(&mut self.activities).into_iter().for_each(|activity| self.add(activity));
    }

    /// Returns the objects and places that have changed during the last quiet time.
    pub fn unsettled(&self, now: Duration) -> BTreeSet<(&str, Option<&str>)> {
        let recent = self.since(now.saturating_sub(self.quiet)).iter();
        let places =
            recent.flat_map(|it| it.places.iter().map(|place| (it.key.as_str(), place.as_deref())));

        places.chain(self.restless(now).into_iter().map(|key| (key, None))).collect()
    }

    /// Returns the key of each change since `time`, whether it counts or not.
    pub fn changed_since(&self, time: Duration) -> impl Iterator<Item = &str> {
        self.all.iter().rev().take_while(move |(at, _)| *at >= time).map(|(_, key)| key.as_str())
    }
}

/// Counts the occurrences of each item.
pub(crate) fn count<T: Ord>(items: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::state::objects::Stored;

    const QUIET: Duration = Duration::from_secs(30);

    #[test]
    fn heartbeat_is_rest_unless_it_is_frequent() {
        for (millis, is_quiet) in [(22_000, true), (1000, true), (125, false)] {
            let object = |number: u64| {
                Some(Stored::of_value(json!({ "at": 1_483_228_800_000 + number * millis }), None))
            };
            let change = |number| {
                let at = Duration::from_millis(number * millis);
                Change {
                    at,
                    key: "pages/d/p".to_owned(),
                    before: object(number),
                    after: object(number + 1),
                }
            };
            let mut rest = Rest::new(QUIET, Tolerance::default());
            rest.update(&(0..60_000 / millis).map(change).collect::<Vec<_>>());
            assert_eq!(rest.is_quiet(2 * QUIET), is_quiet, "{millis}");
        }
    }
}
