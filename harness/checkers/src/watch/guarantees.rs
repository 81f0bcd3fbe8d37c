//! One check for each guarantee of a watch.

use std::collections::BTreeSet;

use anatomy_proto::mvccpb::event::EventType;
use anatomy_proto::mvccpb::{Event, KeyValue};

use super::history::{History, is_requested};
use super::{Watch, revision};

/// Returns a description of the first violation.
type Check = fn(&Watch, &History) -> Option<String>;

/// The name and the check of each guarantee. The first six names are those of etcd's documentation
/// (learning/api_guarantees, "Watch APIs"). The last three guarantees follow from the API
/// reference, `WatchCreateRequest`.
pub(super) const GUARANTEES: [(&str, Check); 9] = [
    ("ordered", ordered),
    ("unique", unique),
    ("reliable", reliable),
    ("atomic", atomic),
    ("resumable", resumable),
    ("bookmarkable", bookmarkable),
    ("filtered", filtered),
    ("correct about previous values", previous),
    ("genuine", genuine),
];

fn key(event: &Event) -> &[u8] {
    event.kv.as_ref().map_or(&[], |kv| &kv.key)
}

fn describe(event: &Event) -> String {
    let name = String::from_utf8_lossy(key(event));
    match event.r#type() {
        EventType::Put => {
            let value = event.kv.as_ref().map(|kv| String::from_utf8_lossy(&kv.value));
            format!("put {name}={} at revision {}", value.unwrap_or_default(), revision(event))
        }
        EventType::Delete => format!("delete {name} at revision {}", revision(event)),
    }
}

/// Events arrive in the order of their revisions.
fn ordered(watch: &Watch, _: &History) -> Option<String> {
    let mut last = 0;
    watch.events().find_map(|event| {
        if revision(event) < last {
            return Some(format!("{} arrived after revision {last}", describe(event)));
        }
        last = revision(event);
        None
    })
}

/// No event arrives twice.
fn unique(watch: &Watch, _: &History) -> Option<String> {
    let mut seen = BTreeSet::new();
    let again = watch.events().find(|event| !seen.insert((revision(event), key(event))))?;
    Some(format!("{} arrived twice", describe(again)))
}

/// Returns the first revision in `from..=to` without an event that arrived.
fn missing(watch: &Watch, history: &History, from: i64, to: i64) -> Option<i64> {
    let arrived: BTreeSet<i64> = watch.events().map(revision).collect();
    history.revisions(from, to, &watch.request).into_iter().find(|at| !arrived.contains(at))
}

fn describe_missing(watch: &Watch, history: &History, at: i64) -> String {
    let event = history.of(at, &watch.request).first().map(|event| describe(event));
    event.unwrap_or_else(|| format!("revision {at}"))
}

/// No event between two events that arrived is missing.
fn reliable(watch: &Watch, history: &History) -> Option<String> {
    let first = watch.events().map(revision).next();
    let last = watch.events().map(revision).max();
    let complete_until = watch.complete_until.filter(|_| !is_canceled(watch));
    // With `complete_until`, the watch had time to receive everything from its start to that revision.
    let from = if complete_until.is_some() { watch.first_revision() } else { first };
    let (from, to) = (from?, last.max(complete_until)?);
    let at = missing(watch, history, from, to)?;
    let event = describe_missing(watch, history, at);
    Some(match last.filter(|last| *last > at) {
        Some(last) => format!("{event} is missing, but revision {last} arrived"),
        None => format!("{event} is missing at the end of the run"),
    })
}

fn is_canceled(watch: &Watch) -> bool {
    watch.responses.iter().any(|response| response.canceled)
}

/// All events of a revision arrive in one list.
fn atomic(watch: &Watch, history: &History) -> Option<String> {
    let mut closed = 0;
    for list in watch.lists() {
        let revisions: BTreeSet<i64> = list.events.iter().map(|event| revision(event)).collect();
        for at in &revisions {
            if *at == closed {
                return Some(format!("revision {at} arrived in two separate responses"));
            }
            let here: BTreeSet<&[u8]> = list
                .events
                .iter()
                .filter(|event| revision(event) == *at)
                .map(|event| key(event))
                .collect();
            let all =
                if history.covers(*at) { history.of(*at, &watch.request) } else { Vec::new() };
            if let Some(event) = all.into_iter().find(|event| !here.contains(key(event))) {
                return Some(format!(
                    "a response contains revision {at} without {}",
                    describe(event)
                ));
            }
        }
        closed = revisions.last().copied().unwrap_or(closed);
    }
    None
}

/// A watch from a revision that is not compacted delivers everything from that revision on.
fn resumable(watch: &Watch, history: &History) -> Option<String> {
    let start = watch.request.start_revision;
    let before = watch.events().find(|event| start > 0 && revision(event) < start);
    if let Some(event) = before {
        return Some(format!("{} arrived, but the watch starts at {start}", describe(event)));
    }
    let mut next = start;
    for list in watch.lists() {
        let compacted = list.response.compact_revision;
        if list.response.canceled && compacted > 0 && next >= compacted {
            return Some(format!(
                "it was canceled because of the compaction at {compacted}, but had already reached {next}"
            ));
        }
        let last = list.events.iter().map(|event| revision(event)).max();
        next = next.max(last.map_or(0, |last| last + 1));
    }
    let first = watch.events().map(revision).next()?;
    let at = missing(watch, history, start, first).filter(|_| start > 0)?;
    let event = describe_missing(watch, history, at);
    Some(format!("the watch from {start} began with revision {first} instead of {event}"))
}

/// When progress to a revision is notified, every event up to that revision has arrived.
fn bookmarkable(watch: &Watch, history: &History) -> Option<String> {
    let starts = watch.first_revision()?;
    let mut arrived = BTreeSet::new();
    let mut notified = 0;
    for list in watch.lists() {
        if let Some(event) = list.events.iter().find(|event| revision(event) <= notified) {
            return Some(format!("{} arrived after progress to {notified}", describe(event)));
        }
        arrived.extend(list.events.iter().map(|event| revision(event)));
        if list.is_progress() {
            notified = notified.max(list.revision);
            let due = history.revisions(starts, notified, &watch.request);
            if let Some(at) = due.into_iter().find(|at| !arrived.contains(at)) {
                let event = describe_missing(watch, history, at);
                return Some(format!("progress to {notified} arrived before {event}"));
            }
        }
    }
    None
}

/// Only events of the requested keys and kinds arrive.
fn filtered(watch: &Watch, _: &History) -> Option<String> {
    let other = watch.events().find(|event| !is_requested(&watch.request, event))?;
    Some(format!("{} was not requested", describe(other)))
}

/// An event contains the previous pair if and only if the watch requests it.
fn previous(watch: &Watch, history: &History) -> Option<String> {
    watch.events().find_map(|event| {
        let shown = event.prev_kv.as_ref();
        if !watch.request.prev_kv {
            return shown
                .map(|_| format!("{} has a prev_kv that was not requested", describe(event)));
        }
        let at = revision(event);
        let was = history.before(at, key(event))?;
        let compacted = shown.is_none() && history.may_be_compacted(at);
        // A revision without any recorded event can have put or deleted the key.
        let (since, was) = was;
        let mut between = since + 1..at;
        let unrecorded = match shown {
            Some(kv) => {
                let at = kv.mod_revision;
                !creates_key(event) && between.contains(&at) && !history.has_event(at)
            }
            None => creates_key(event) && between.any(|between| !history.has_event(between)),
        };
        if shown == was || compacted || unrecorded {
            return None;
        }
        let text = |pair: Option<&KeyValue>| match pair {
            Some(kv) => {
                let value = String::from_utf8_lossy(&kv.value);
                format!("{value} at revision {}", kv.mod_revision)
            }
            None => "none".to_owned(),
        };
        let (event, shown, was) = (describe(event), text(shown), text(was));
        Some(format!("the prev_kv of {event} is {shown} instead of {was}"))
    })
}

/// Whether the event says that it created the key.
fn creates_key(event: &Event) -> bool {
    event.r#type() == EventType::Put
        && event.kv.as_ref().is_some_and(|kv| kv.create_revision == kv.mod_revision)
}

/// Each event equals the event in the history.
fn genuine(watch: &Watch, history: &History) -> Option<String> {
    watch.events().filter(|event| history.covers(revision(event))).find_map(|event| {
        let Some(real) = history.event(revision(event), key(event)) else {
            return Some(format!("{} never happened", describe(event)));
        };
        // The pair of a deletion has only a key and a revision.
        let same = event.r#type() == real.r#type()
            && (event.r#type() == EventType::Delete || event.kv == real.kv);
        (!same).then(|| format!("{} arrived instead of {}", describe(event), describe(real)))
    })
}
