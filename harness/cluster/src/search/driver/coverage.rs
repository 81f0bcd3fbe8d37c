//! Says which statements, requests and files have had their first faults.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::summary::Coverage;
use crate::model::place::{Place, PlaceKind};

const GAPS_SHOWN: usize = 5;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Places {
    counts: BTreeMap<PlaceKind, Coverage>,
    /// The names of the others, the most important first.
    missing: Vec<String>,
}

impl Places {
    /// A place that lacks a fault has its cost.
    pub fn set(&mut self, gaps: &BTreeMap<Place, Option<u32>>) {
        self.counts.clear();
        for (place, gap) in gaps {
            *self.counts.entry(place.kind).or_default() +=
                Coverage { tried: gap.is_none().into(), candidates: 1 };
        }
        let mut missing =
            Vec::from_iter(gaps.iter().filter_map(|(place, gap)| Some(((*gap)?, &place.name))));
        missing.sort();
        self.missing = missing.into_iter().map(|(_, name)| name.clone()).collect();
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self) -> String {
        let count = |(kind, coverage): (&PlaceKind, &Coverage)| {
            let noun = match kind {
                PlaceKind::Statement => "statements",
                PlaceKind::Request => "requests",
                PlaceKind::File => "files",
            };
            format!("{noun}: {coverage}")
        };
        if self.counts.is_empty() {
            return String::new();
        }
        let mut text =
            format!("\n  covered {}", Vec::from_iter(self.counts.iter().map(count)).join("; "));
        if !self.missing.is_empty() {
            text += "\n  not covered; raise `budget` or ANATOMY_SCHEDULES, or aim with `only_at`:";
            text.extend(self.missing.iter().take(GAPS_SHOWN).map(|name| format!("\n    {name}")));
        }
        if let more @ 1.. = self.missing.len().saturating_sub(GAPS_SHOWN) {
            text += &format!("\n    and {more} more");
        }
        text
    }
}
