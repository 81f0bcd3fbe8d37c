//! The result of a search, and its text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use super::coverage::Places;
use crate::model::kinds::Chaos;
use crate::model::observed::Tally;
use crate::model::wording::{Library, Phrase, Wording};
use crate::runner::settings::Shard;
use crate::search::shared::trace::{Allowance, Counts};

const STATEMENTS_SHOWN: usize = 20;

/// A [search](crate::Builder::search) that found no failure. `Display` says what it tried and what it did not.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(default)]
pub struct Search {
    /// The number of runs.
    pub runs: usize,
    pub(super) is_pinned: bool,
    pub(super) shard: Option<Shard>,
    /// The number of different inputs that ran without faults.
    pub(super) inputs: usize,
    /// The number of those that got faults.
    pub(super) baselines: usize,
    /// The first of them.
    pub(super) baseline: Counts,
    pub(super) places: Places,
    pub(super) variations: usize,
    pub(super) dates: Coverage,
    /// Those of the operations.
    pub(super) orders: Coverage,
    /// The crossings after which the test also fails on ordinary days.
    pub(super) expired: BTreeSet<String>,
    pub(super) singles: Coverage,
    pub(super) pairs: Coverage,
    pub(super) triples: Coverage,
    pub(super) random: usize,
    pub(super) races: usize,
    pub(super) stalls: Coverage,
    /// The kinds of points for stalls that each victim has had.
    pub(super) stall_kinds: BTreeMap<String, BTreeSet<String>>,
    /// The kinds of each `chaos` call that have not had an effect in any run.
    pub(super) ineffective: BTreeSet<Allowance>,
    /// Those that could have had one, but did not get a run.
    pub(super) untried: BTreeSet<Allowance>,
    /// The statements that `DatabaseError` cannot fail.
    pub(super) unreached: BTreeSet<String>,
    /// The connections that cannot be read.
    pub(super) unread: BTreeSet<String>,
    pub(super) is_out_of_time: bool,
    pub(super) tally: Tally,
    /// The runs that have started from a snapshot.
    pub(super) warm_runs: usize,
    /// Whether each of them was repeated cold.
    pub(super) is_verified: bool,
    /// Why the search has stopped using snapshots.
    pub(super) obstacle: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coverage {
    pub tried: usize,
    pub candidates: usize,
}

impl AddAssign for Coverage {
    fn add_assign(&mut self, other: Coverage) {
        self.tried += other.tried;
        self.candidates += other.candidates;
    }
}

impl Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.tried, self.candidates)
    }
}

/// Shows the summary, which is what a test that has expected a failure should print.
impl std::fmt::Debug for Search {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self}")
    }
}

impl Display for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_pinned {
            return f.write_str("the pinned schedule passed");
        }
        write!(f, "no failure in {} runs{}", self.runs, self.describe_coverage(&Library))
    }
}

impl Search {
    /// Returns indented lines, each after a line break.
    pub(super) fn describe_coverage(&self, wording: &dyn Wording) -> String {
        let Search { baseline, variations, singles, pairs, triples, random, .. } = self;
        let Counts { calls, points_without_repeats, .. } = baseline;
        let mut text = String::new();
        if let Some(Shard { index, count }) = self.shard {
            text += &format!("\n  shard {index}/{count}; these numbers count only its own runs");
        }
        if self.inputs > 0 {
            let Search { inputs, baselines, .. } = self;
            text += &format!("\n  different inputs: {inputs}; also with faults: {baselines}");
        }
        text += &self.places.describe(&self.tally.suite, wording);
        let has_only_stalls = singles.candidates == 0 && self.stalls.candidates > 0;
        if !has_only_stalls {
            text += &format!(
                "\n  reads, writes and syncs in the baseline: {calls}; distinct moments for a fault: {points_without_repeats}\
             \n  single faults: {singles}; pairs: {pairs}; triples: {triples}; random schedules: {random}"
            );
        }
        text +=
            &format!("\n  without faults, but with split reads and in other orders: {variations}");
        if self.dates.candidates > 0 {
            text += &format!("; across midnight and other dates: {}", self.dates);
        }
        if self.orders.candidates > 0 {
            text += &format!("\n  orders of the operations: {}", self.orders);
        }
        if self.races > 0 {
            text += &format!(
                "\n  with preemption or a stalled task in a simulated client: {}",
                self.races
            );
        }
        if !self.stall_kinds.is_empty() {
            let describe = |(victim, kinds): (_, &BTreeSet<String>)| {
                format!("{victim} at {}", Vec::from_iter(kinds.iter().cloned()).join(", "))
            };
            let kinds = Vec::from_iter(self.stall_kinds.iter().map(describe)).join("; ");
            text += &format!("\n  stalled threads: {} ({kinds})", self.stalls);
        }
        if let Some(obstacle) = &self.obstacle {
            text += &format!("\n  no warm starts, because {obstacle}");
        } else if self.warm_runs > 0 {
            let verified = if self.is_verified { ", each equal to its cold run" } else { "" };
            text += &format!("\n  warm starts: {}{verified}", self.warm_runs);
        }
        text + &self.tally.describe() + &self.describe_gaps(wording)
    }

    /// Like [`Self::describe_coverage`], for what a larger budget may not change.
    pub(super) fn describe_gaps(&self, wording: &dyn Wording) -> String {
        let mut lines = Vec::new();
        if self.is_out_of_time {
            lines.push(format!("stopped early by {}", wording.say(Phrase::RealTimeLimit)));
        }
        let mut kinds = BTreeMap::<_, Vec<_>>::new();
        for allowance @ Allowance { target, kind } in &self.ineffective {
            let mark = if self.untried.contains(allowance) { " (not tried)" } else { "" };
            kinds.entry(target).or_default().push(format!("{}{mark}", wording.name(*kind)));
        }
        for (target, mut kinds) in kinds {
            kinds.sort();
            lines.push(format!("never had an effect on {target}: {}", kinds.join(", ")));
        }
        if !self.unread.is_empty() {
            let connections = Vec::from_iter(self.unread.iter().map(String::as_str)).join(", ");
            lines.push(format!("could not read: {connections}"));
        }
        let kind = wording.name(Chaos::DatabaseError);
        let unreached = self.unreached.iter().take(STATEMENTS_SHOWN);
        lines.extend(unreached.map(|sql| format!("left out: {kind} for {sql}")));
        if let more @ 1.. = self.unreached.len().saturating_sub(STATEMENTS_SHOWN) {
            lines.push(format!("left out: {kind} for {more} more statements"));
        }
        if let Some(first) = self.expired.first() {
            lines.push(format!(
                "left out: the dates from {first} on, because the test then also fails at noon"
            ));
        }
        if self.baseline.async_changes > 0 {
            lines.push(format!(
                "left out: crashes and pauses before file changes in async code ({} in the baseline), which stops \
                 only at an `await`; use `tokio::fs` or `Program::function`",
                self.baseline.async_changes
            ));
        }
        lines.iter().map(|line| format!("\n  {line}")).collect()
    }
}
