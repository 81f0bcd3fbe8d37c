//! Checks that the operator does not repeat its writes in a tight loop.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::Check;
use super::evidence::Settling;
use super::violations;
use crate::operator::compare::steady_state::{Rest, count};
use crate::operator::state::objects::without_group;
use crate::search::{Entry, Violation};

pub(crate) const NAME: &str = "storm";
pub(super) const RULE: &str = "After the faults, the operator does not keep repeating its writes more than 10 times \
    a second. A short burst is allowed.";

/// The number of repeated writes a second that no operator needs for a quiet time.
const STORM_RATE: usize = 10;
/// The number of writes of one object, and of all objects, that are a storm however short the time is.
const REPEATS_MAX: usize = 1000;
const WRITES_MAX: usize = 20_000;

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Storm;

impl Check for Storm {
    fn after_faults(&self, run: &Settling<'_>) -> Option<Violation> {
        find(run.rest, run.history, run.since, run.now)
    }
}

/// Finds a storm in the writes since `start`. A burst is none: it ends, or it writes each object only a few
/// times.
fn find(rest: &Rest, history: &[Entry], start: Duration, now: Duration) -> Option<Violation> {
    let writes_since = |time: Duration| {
        let entries = history[history.partition_point(|entry| entry.at < time)..].iter();
        entries.filter(|it| {
            it.is_accepted_write() && !rest.tolerance.ignores_object(&it.moment.object)
        })
    };
    let from = start.max(now.saturating_sub(rest.quiet));
    let recent: Vec<_> = writes_since(from).collect();
    let limit = STORM_RATE * rest.quiet.as_secs() as usize;
    if recent.len() < limit {
        return None;
    }
    // Each request with `generateName` creates another object.
    let is_new = |entry: &Entry| entry.moment.verb == "POST" && entry.moment.object.ends_with('-');
    let counts = count(recent.iter().filter(|it| !is_new(it)).map(|it| it.moment.object.as_str()));
    let objects = counts.len() + recent.iter().filter(|it| is_new(it)).count();
    let most = counts.values().copied().max().unwrap_or_default();
    let thirds =
        count(recent.iter().map(|it| ((it.at - from) * 3).as_secs() / rest.quiet.as_secs()));
    let is_lasting = (0..3).all(|third| thirds.get(&third).is_some_and(|count| count * 3 >= limit));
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
        format!("{} writes by the operator in the last {} s", recent.len(), (now - from).as_secs()),
        format!("{most} of them to {object}"),
    ];
    let keys = rest.changed_since(from).map(without_group);
    details.extend(count(keys).into_keys().map(|key| format!("{key} changed")));
    let title = format!("the operator writes more than {STORM_RATE} times a second");
    let object = if object.ends_with('-') { format!("{object}*") } else { object.to_owned() };
    Some(violations::about(NAME, title, details, [(object.as_str(), None)]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::compare::tolerance::Tolerance;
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
        let rest = Rest::new(QUIET, Tolerance::default());
        find(&rest, &history.entries, Duration::ZERO, QUIET).is_some()
    }

    #[test]
    fn storm_repeats_its_writes_and_does_not_end() {
        let one = |_| "pods/d/p".to_owned();
        assert!(is_storm(600, 50, one));
        assert!(is_storm(1100, 4, one));
        assert!(!is_storm(600, 4, one), "a burst");
        assert!(!is_storm(600, 50, |number| format!("pods/d/p{number}")), "many children");
    }
}
