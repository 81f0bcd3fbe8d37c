//! What a run tells the search.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_sim::Digest;
use serde::{Deserialize, Serialize};

use super::beginning::Beginning;
use super::pins::Anchor;
use super::points::Point;
use super::races::Races;
use super::stalls::{Rivals, Stalls};
use crate::model::kinds::Chaos;
use crate::model::member::Member;
use crate::model::observed::Observed;
use crate::model::outcome::{Reason, Transcript};
use crate::model::schedule::{Ending, Fault, Moment, Schedule};
use crate::model::wording::{Phrase, Wording};

/// Everything that remains of a run.
pub(crate) struct Execution<T> {
    pub result: Result<T, Reason>,
    pub digest: Digest,
    pub transcript: Transcript,
    pub trace: Trace,
}

/// One kind of fault in one `chaos` call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Allowance {
    pub target: String,
    pub kind: Chaos,
}

/// A fault that has started.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The time since the start of chaos.
    pub at: Duration,
    /// `None` if it has outlasted the test.
    pub lasted: Option<Duration>,
    pub allowances: Vec<Allowance>,
    /// Whether it stopped a program, or affected a packet, a disk or a clock.
    pub has_effect: bool,
    /// The message at which it started.
    pub anchor: Option<Anchor>,
    /// Its victim's latest read or write.
    pub last_transfer: Option<Moment>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Trace {
    /// By the fault's index.
    pub(crate) starts: Vec<Option<Start>>,
    pub(crate) allowances: BTreeSet<Allowance>,
    /// Those of them for which the run has a point.
    pub(crate) offered: BTreeSet<Allowance>,
    /// When chaos has begun.
    pub(crate) start: Duration,
    /// The time from the start of chaos to its end.
    pub(crate) length: Duration,
    /// The same to the end of the test.
    pub(crate) end: Duration,
    /// When a program has said something new during the run's only fault, counted from that fault's start.
    pub(crate) reactions: Vec<Duration>,
    /// Where another fault could start: anywhere in a baseline, or during the last fault and its recovery.
    pub(crate) points: Vec<Point>,
    pub(crate) stalls: Stalls,
    pub(crate) races: Races,
    /// The victims at the start of each window, each with the zone of its host.
    pub(crate) victims: BTreeMap<String, String>,
    pub(crate) operations: Vec<String>,
    /// The faults that have started, as a cut set has them.
    pub(crate) members: BTreeSet<Member>,
    /// The faults of random chaos.
    pub(crate) transcribed: Vec<Fault>,
    pub(crate) counts: Counts,
    /// The SQL that a baseline has sent where `DatabaseError` is allowed, and whether that could ever fail it.
    pub(crate) statements: BTreeMap<String, bool>,
    /// The connections of a baseline's victims that cannot be read, such as `api -> db (TLS)`.
    pub(crate) unread: BTreeSet<String>,
    /// Why a later copy of the same snapshot could see something that this run has left.
    pub(crate) leak: Option<String>,
    pub(crate) observed: Observed,
    /// A hash of what its programs have said. Two runs with the same one have probably tested the same.
    pub(crate) behaviour: u64,
    /// The number of its reads, writes and calls on files.
    pub(crate) work: usize,
    /// Whether faults may start only at some places.
    pub(crate) is_narrowed: bool,
    /// `None` if a snapshot at the first `chaos` call would save little.
    pub(crate) beginning: Option<Beginning>,
}

/// The totals of a run, including the points that were dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub calls: usize,
    pub points_without_repeats: usize,
    /// The faults that could start at all points.
    pub faults: usize,
    /// The file changes before which a host could not be stopped.
    pub async_changes: usize,
}

impl Trace {
    /// Returns whether any fault could start in this run.
    pub fn has_points(&self) -> bool {
        !self.points.is_empty() || self.stalls.rivals != Rivals::None || self.races.can_stall()
    }

    /// Returns whether a run with another beginning has to boot real programs again.
    pub fn boots_programs(&self) -> bool {
        self.beginning.is_some_and(|beginning| beginning.has_programs)
    }

    /// Marks the faults of this run's schedule that have not lasted for their duration.
    pub fn with_real_ends(&self, schedule: &Schedule) -> Schedule {
        let mut schedule = schedule.clone();
        for (fault, start) in schedule.faults.iter_mut().zip(&self.starts) {
            if let Some(start) = start.as_ref().filter(|_| fault.ending != Ending::AfterRival) {
                let is_cut =
                    start.lasted.unwrap_or(self.end.saturating_sub(start.at)) < fault.duration;
                fault.ending = if is_cut { Ending::Early } else { Ending::OnTime };
            }
        }
        schedule
    }

    /// Returns the kinds of the faults that have started.
    pub fn kinds(&self) -> BTreeSet<Chaos> {
        let allowances = self.starts.iter().flatten().flat_map(|start| &start.allowances);
        allowances.map(|allowance| allowance.kind).collect()
    }

    /// Returns the error for a pinned input or fault that has not tested anything.
    pub fn missing_item(&self, schedule: &Schedule, wording: &dyn Wording) -> Option<String> {
        let [not_allowed, remedy] =
            [Phrase::NotAllowed, Phrase::ReplacePin].map(|it| wording.say(it));
        let is_drawn = |name: &str| self.observed.inputs.iter().any(|input| input.name == name);
        if let Some(name) = schedule.inputs.shrunk.keys().find(|name| !is_drawn(name)) {
            return Some(format!("the test did not draw the pinned input {name:?}; {remedy}"));
        }
        if let Some(name) = schedule.skipped.iter().find(|it| !self.operations.contains(it)) {
            return Some(format!("the test has no operation {name:?} to skip; {remedy}"));
        }
        if let Some(index) = self.starts.iter().position(Option::is_none) {
            let fault = &schedule.faults[index];
            return Some(format!(
                "the pinned fault \"{fault}\" did not occur. A name is wrong, the test no longer reaches this \
                 point, or {not_allowed}; {remedy}"
            ));
        }
        let fault =
            &schedule.faults[self.starts.iter().flatten().position(|start| !start.has_effect)?];
        let cause = match fault.duration {
            Duration::ZERO => "add its duration, as in `, for 500ms`, or ",
            _ => "",
        };
        Some(format!("the pinned fault \"{fault}\" had no effect; {cause}{remedy}"))
    }
}
