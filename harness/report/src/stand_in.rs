//! What the card stand-in did during a run.

use std::collections::BTreeSet;

use harness_explore::story::thousands;
use harness_scenario::outcome::TimelineEntry;
use harness_scenario::outcome::event_kind::{RECONCILED, STANDIN_OFF, STANDIN_ON};

/// Whether any data centre approves payments without the ledger at a time.
pub(crate) fn is_active(timeline: &[TimelineEntry], at: f64) -> bool {
    let mut active = BTreeSet::new();
    for entry in timeline.iter().take_while(|it| it.at <= at) {
        match entry.kind.as_str() {
            STANDIN_ON => active.insert(&entry.machine),
            STANDIN_OFF => active.remove(&entry.machine),
            _ => continue,
        };
    }
    !active.is_empty()
}

/// Says what the stand-in approved, if it was ever active.
pub(crate) fn describe(timeline: &[TimelineEntry]) -> Option<String> {
    timeline.iter().find(|it| it.kind == STANDIN_ON)?;
    let replays = timeline.iter().filter(|it| it.kind == RECONCILED);
    let booked: u64 = replays.filter_map(|it| it.field("payments")?.parse::<u64>().ok()).sum();
    let later = (booked > 0).then(|| format!("; the ledger booked {} later", thousands(booked)));
    Some(format!("a fallback (Stand-in) approved card payments{}", later.unwrap_or_default()))
}
