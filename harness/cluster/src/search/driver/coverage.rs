//! Says which statements, requests and files have had their first faults, and which of those runs have counted.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::summary::Coverage;
use crate::model::place::{Place, PlaceKind};
use crate::model::suite_tally::SuiteTally;
use crate::model::wording::{Phrase, Wording};

const GAPS_SHOWN: usize = 5;

/// Each place, and whether it has had its first faults. The untried places come last, the most important first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Places(Vec<(Place, bool)>);

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum State {
    Covered,
    /// It is a write, and each run in which it has failed or was repeated has an excuse.
    NotJudged,
    NotTried,
}

impl Places {
    /// A place that lacks a fault has its cost.
    pub fn set(&mut self, gaps: &BTreeMap<Place, Option<u32>>) {
        let mut all = Vec::from_iter(gaps);
        all.sort_by_key(|(place, gap)| (**gap, &place.name));
        self.0 = all.into_iter().map(|(place, gap)| (place.clone(), gap.is_none())).collect();
    }

    pub fn states<'a>(&'a self, suite: &'a SuiteTally) -> impl Iterator<Item = (&'a Place, State)> {
        self.0.iter().map(|(place, is_tried)| {
            // A long name has lost its end.
            let is_write = |write: &str| {
                let name = place.name.split_once(": ").map_or("", |(_server, name)| name);
                name.strip_suffix('…').map_or(name == write, |start| write.starts_with(start))
            };
            let state = match is_tried {
                _ if suite.unjudged_writes().any(is_write) => State::NotJudged,
                true => State::Covered,
                false => State::NotTried,
            };
            (place, state)
        })
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self, suite: &SuiteTally, wording: &dyn Wording) -> String {
        let mut counts = BTreeMap::<_, Coverage>::new();
        for (place, state) in self.states(suite) {
            *counts.entry(place.kind).or_default() +=
                Coverage { tried: (state == State::Covered).into(), candidates: 1 };
        }
        let count = |(kind, coverage): (PlaceKind, Coverage)| {
            let noun = match kind {
                PlaceKind::Statement => "statements",
                PlaceKind::Request => "requests",
                PlaceKind::File => "files",
            };
            format!("{noun}: {coverage}")
        };
        if counts.is_empty() {
            return String::new();
        }
        let mut text =
            format!("\n  covered {}", Vec::from_iter(counts.into_iter().map(count)).join("; "));
        let [budget, only_at, check] =
            [Phrase::Budget, Phrase::OnlyAt, Phrase::Check].map(|it| wording.say(it));
        for (wanted, heading) in [
            (
                State::NotJudged,
                format!("not judged, because each failure or repeat was excused; add a {check}"),
            ),
            (State::NotTried, format!("not tried; raise {budget}, or aim with {only_at}")),
        ] {
            let names =
                Vec::from_iter(self.states(suite).filter(|it| it.1 == wanted).map(|it| &it.0.name));
            text.extend((!names.is_empty()).then(|| format!("\n  {heading}:")));
            text.extend(names.iter().take(GAPS_SHOWN).map(|name| format!("\n    {name}")));
            if let more @ 1.. = names.len().saturating_sub(GAPS_SHOWN) {
                text += &format!("\n    and {more} more");
            }
        }
        text
    }
}
