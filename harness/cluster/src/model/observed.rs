//! What a run has exercised: its inputs, the calls of its workloads and the conditions that it met.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::outcome::inconclusive;
use super::schedule::Schedule;
use super::suite::SuiteRun;
use super::suite_tally::SuiteTally;

/// A summary or a failure names this many conditions.
const CONDITIONS_SHOWN: usize = 10;
/// Faults alone can leave fewer calls of one kind without any known outcome.
const UNKNOWN_CALLS_MAX: usize = 10;

/// The calls by their workload's place in the source, and by the variant of their operation.
type Workloads = BTreeMap<String, BTreeMap<String, CallCounts>>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    /// In the order in which the test has drawn them.
    pub inputs: Vec<Drawn>,
    /// Whether a strategy did not have the value that the schedule asked for.
    pub lacks_input: bool,
    /// Each condition that the run has evaluated, and whether it was ever true.
    pub conditions: BTreeMap<String, bool>,
    pub workloads: Workloads,
    /// A hash of each two consecutive calls with their outcomes, without numbers.
    pub patterns: BTreeSet<u64>,
    pub suite: Option<SuiteRun>,
    /// The time zones that programs have loaded, in that order.
    pub zones: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Drawn {
    pub name: String,
    pub checksum: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CallCounts {
    pub all: usize,
    pub succeeded: usize,
    pub without_effect: usize,
    /// Those that overlapped a fault of the search.
    pub disturbed: usize,
}

impl CallCounts {
    fn plus(self, other: &Self) -> Self {
        CallCounts {
            all: self.all + other.all,
            succeeded: self.succeeded + other.succeeded,
            without_effect: self.without_effect + other.without_effect,
            disturbed: self.disturbed + other.disturbed,
        }
    }

    fn unknown(self) -> usize {
        self.all - self.succeeded - self.without_effect
    }
}

impl Observed {
    pub fn met(&self) -> impl Iterator<Item = &str> {
        self.conditions.iter().filter(|(_, is_met)| **is_met).map(|(name, _)| name.as_str())
    }
}

/// The totals of several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// The number of runs that met each condition.
    conditions: BTreeMap<String, usize>,
    workloads: Workloads,
    pub suite: SuiteTally,
}

impl Tally {
    pub fn add(&mut self, run: &Observed) {
        run.suite.iter().for_each(|suite| self.suite.add(suite));
        for (name, is_met) in &run.conditions {
            *self.conditions.entry(name.clone()).or_default() += usize::from(*is_met);
        }
        for (place, variants) in &run.workloads {
            let totals = self.workloads.entry(place.clone()).or_default();
            for (variant, calls) in variants {
                let total = totals.entry(variant.clone()).or_default();
                *total = total.plus(calls);
            }
        }
    }

    fn calls(&self) -> CallCounts {
        let all = self.workloads.values().flat_map(BTreeMap::values);
        all.fold(CallCounts::default(), CallCounts::plus)
    }

    /// Returns the failure of runs in which a workload, or one of its operations, has tested nothing.
    pub fn no_success(&self) -> Option<String> {
        let problem = self.workloads.iter().find_map(|(place, variants)| {
            let total = variants.values().fold(CallCounts::default(), CallCounts::plus);
            if total.all == 0 {
                return Some(format!("the workload at {place} has no operations"));
            } else if total.succeeded == 0 {
                return Some(format!(
                    "none of the {} calls of the workload at {place} succeeded, so any history would pass. Wait \
                     until the service is ready, and check the errors of the calls",
                    total.all
                ));
            }
            let (variant, calls) = variants
                .iter()
                .find(|(_, calls)| calls.unknown() == calls.all && calls.all > UNKNOWN_CALLS_MAX)?;
            Some(format!(
                "all {} `{variant}` calls of the workload at {place} have an unknown outcome. Check their errors. \
                 If the service should reject them, return `Error::no_effect`",
                calls.all
            ))
        });
        problem.map(|problem| inconclusive(&problem))
    }

    /// As [`Tally::no_success`], for the replay of a schedule. A fix may leave its faults or its shrunk input
    /// without a successful call.
    pub fn no_success_in(&self, schedule: &Schedule) -> Option<String> {
        self.no_success()
            .filter(|_| schedule.fault_count() == 0 && schedule.inputs.shrunk.is_empty())
    }

    /// Names the conditions that no run has met.
    pub fn unmet(&self) -> Option<String> {
        let names = self.conditions.iter().filter(|(_, runs)| **runs == 0);
        list(names.map(|(name, _)| name.clone()).collect())
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self) -> String {
        let mut text = self.suite.describe();
        if !self.workloads.is_empty() {
            let calls @ CallCounts { all, succeeded, without_effect, disturbed } = self.calls();
            let unknown = calls.unknown();
            text += &format!(
                "\n  calls: {all}; overlapping a fault: {disturbed}; succeeded: {succeeded}; without effect: \
                 {without_effect}; unknown: {unknown}"
            );
        }
        let mut rarest = Vec::from_iter(&self.conditions);
        rarest.sort_by_key(|(_, runs)| **runs);
        let counts = list(rarest.iter().map(|(name, runs)| format!("{name}: {runs}")).collect());
        text + &counts.map_or_default(|counts| format!("\n  runs that met {counts}"))
    }
}

impl<'a> FromIterator<&'a Observed> for Tally {
    fn from_iter<I: IntoIterator<Item = &'a Observed>>(runs: I) -> Self {
        let mut tally = Tally::default();
        runs.into_iter().for_each(|run| tally.add(run));
        tally
    }
}

/// Returns the failure of a search or a sweep with these [unmet](Tally::unmet) conditions.
pub(crate) fn never_met(names: String) -> String {
    format!(
        "no run met {names}. The runs did not test what they should; change the inputs or the faults, or allow \
         more runs"
    )
}

fn list(mut items: Vec<String>) -> Option<String> {
    if items.len() > CONDITIONS_SHOWN {
        let rest = items.drain(CONDITIONS_SHOWN..).len();
        items.push(format!("and {rest} more"));
    }
    (!items.is_empty()).then(|| items.join("; "))
}
