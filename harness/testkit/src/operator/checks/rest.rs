//! Decides whether a cluster is at rest, and whether a program writes in a storm.
//!
//! A change counts if it changes a compared field. A heartbeat that writes only a time does not, unless it is so
//! frequent that the program must be reacting to its own writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::operator::checks::{self, REST, STORM};
use crate::operator::compare::tolerance::Tolerance;
use crate::operator::state::fields::{changed, dotted};
use crate::operator::state::mirror::Change;
use crate::operator::state::names::stable_key;
use crate::operator::state::objects::without_group;
use crate::operator::state::pattern::Pattern;
use crate::search::{Entry, Violation};

/// The number of changes a second from which those of one object are no heartbeat.
const HEARTBEAT_RATE_MAX: usize = 2;
/// The number of repeated writes a second that no operator needs for a quiet time.
const STORM_RATE: usize = 10;
/// The number of writes of one object, and of all objects, that are a storm however short the time is.
const REPEATS_MAX: usize = 1000;
const WRITES_MAX: usize = 20_000;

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
    quiet: Duration,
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

    /// Describes a cluster that is not at rest.
    pub fn violation(&self, now: Duration) -> Violation {
        let recent = self.since(now.saturating_sub(self.quiet)).iter();
        let places =
            recent.flat_map(|it| it.places.iter().map(|place| (it.key.as_str(), place.as_deref())));
        let places: BTreeSet<_> =
            places.chain(self.restless(now).into_iter().map(|key| (key, None))).collect();
        let details = places.iter().map(|(key, place)| match place {
            Some(place) => format!("{key}: {} changed", dotted(place)),
            None => format!("{key} changed"),
        });
        let title = "the cluster does not come to rest after the workload";
        checks::about(REST, title, details.collect(), places.iter().copied())
    }

    /// Finds a storm in the writes since `start`. A burst is none: it ends, or it writes each object only a few
    /// times.
    pub fn find_storm(
        &self,
        history: &[Entry],
        start: Duration,
        now: Duration,
    ) -> Option<Violation> {
        let writes_since = |time: Duration| {
            let entries = history[history.partition_point(|entry| entry.at < time)..].iter();
            entries.filter(|it| {
                it.is_accepted_write() && !self.tolerance.ignores_object(&it.moment.object)
            })
        };
        let from = start.max(now.saturating_sub(self.quiet));
        let recent: Vec<_> = writes_since(from).collect();
        let limit = STORM_RATE * self.quiet.as_secs() as usize;
        if recent.len() < limit {
            return None;
        }
        // Each request with `generateName` creates another object.
        let is_new =
            |entry: &Entry| entry.moment.verb == "POST" && entry.moment.object.ends_with('-');
        let counts =
            count(recent.iter().filter(|it| !is_new(it)).map(|it| it.moment.object.as_str()));
        let objects = counts.len() + recent.iter().filter(|it| is_new(it)).count();
        let most = counts.values().copied().max().unwrap_or_default();
        let thirds =
            count(recent.iter().map(|it| ((it.at - from) * 3).as_secs() / self.quiet.as_secs()));
        let is_lasting =
            (0..3).all(|third| thirds.get(&third).is_some_and(|count| count * 3 >= limit));
        let repeats = |count: usize| count.saturating_sub(3 * objects);
        let is_storm = (is_lasting && repeats(recent.len()) >= limit)
            || repeats(most) >= REPEATS_MAX
            || writes_since(start).count() >= WRITES_MAX;
        if !is_storm {
            return None;
        }
        let counts = count(recent.iter().map(|it| it.moment.object.trim_end_matches("/status")));
        let (object, most) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        let mut details = vec![
            format!(
                "{} writes of the program in the last {} s",
                recent.len(),
                (now - from).as_secs()
            ),
            format!("{most} of them to {object}"),
        ];
        let keys = self
            .all
            .iter()
            .rev()
            .take_while(|(at, _)| *at >= from)
            .map(|(_, key)| without_group(key));
        details.extend(count(keys).into_keys().map(|key| format!("{key} changed")));
        let title = format!("the program writes more than {STORM_RATE} times a second");
        let object = if object.ends_with('-') { format!("{object}*") } else { object.to_owned() };
        Some(checks::about(STORM, title, details, [(object.as_str(), None)]))
    }
}

fn count<T: Ord>(items: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::state::objects::Stored;
    use crate::search::{History, Kind, Request, Sender};

    const QUIET: Duration = Duration::from_secs(30);

    /// Returns whether writes at this interval are a storm 30 s after their start.
    fn is_storm(count: u32, millis: u64, object: impl Fn(u32) -> String) -> bool {
        let mut history = History::default();
        for number in 0..count {
            let kind =
                Kind::Request(Request { is_write: true, status: Some(200), ..Request::default() });
            history.add(
                Duration::from_millis(millis) * number,
                Sender::default(),
                "PUT",
                &object(number),
                kind,
            );
        }
        Rest::new(QUIET, Tolerance::default())
            .find_storm(&history.entries, Duration::ZERO, QUIET)
            .is_some()
    }

    #[test]
    fn storm_repeats_its_writes_and_does_not_end() {
        let one = |_| "pods/d/p".to_owned();
        assert!(is_storm(600, 50, one));
        assert!(is_storm(1100, 4, one));
        assert!(!is_storm(600, 4, one), "a burst");
        assert!(!is_storm(600, 50, |number| format!("pods/d/p{number}")), "many children");
    }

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
