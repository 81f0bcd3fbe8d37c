//! What a run has exercised: its inputs, the calls of its workloads and the conditions that it met.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::outcome::inconclusive;

/// A summary or a failure names this many conditions.
const CONDITIONS_SHOWN: usize = 10;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    /// In the order in which the test has drawn them.
    pub inputs: Vec<Drawn>,
    /// Whether a strategy did not have the value that the schedule asked for.
    pub lacks_input: bool,
    /// Each condition that the run has evaluated, and whether it was ever true.
    pub conditions: BTreeMap<String, bool>,
    /// `None` without a workload.
    pub calls: Option<CallCounts>,
    /// A hash of each two consecutive calls with their outcomes, without numbers.
    pub patterns: BTreeSet<u64>,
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
    calls: Option<CallCounts>,
}

impl Tally {
    pub fn add(&mut self, run: &Observed) {
        for (name, is_met) in &run.conditions {
            *self.conditions.entry(name.clone()).or_default() += usize::from(*is_met);
        }
        if let Some(CallCounts { all, succeeded, without_effect, disturbed }) = run.calls {
            let total = self.calls.get_or_insert_default();
            total.all += all;
            total.succeeded += succeeded;
            total.without_effect += without_effect;
            total.disturbed += disturbed;
        }
    }

    /// Returns the failure of runs whose workloads have tested nothing.
    pub fn no_success(&self) -> Option<String> {
        let calls = self.calls.filter(|calls| calls.succeeded == 0)?.all;
        Some(inconclusive(&format!(
            "none of the {calls} calls of the workload succeeded, so any history would pass. Wait until the \
             service is ready, and check the errors of the calls"
        )))
    }

    /// Names the conditions that no run has met.
    pub fn unmet(&self) -> Option<String> {
        let names = self.conditions.iter().filter(|(_, runs)| **runs == 0);
        list(names.map(|(name, _)| name.clone()).collect())
    }

    /// Returns indented lines, each after a line break.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        if let Some(CallCounts { all, succeeded, without_effect, disturbed }) = self.calls {
            let unknown = all - succeeded - without_effect;
            text += &format!(
                "\n  calls: {all}; overlapping a fault: {disturbed}; succeeded: {succeeded}; without effect: \
                 {without_effect}; unknown: {unknown}"
            );
        }
        let mut rarest = Vec::from_iter(&self.conditions);
        rarest.sort_by_key(|(_, runs)| **runs);
        let counts = list(rarest.iter().map(|(name, runs)| format!("{name}: {runs}")).collect());
        text + &counts.map(|counts| format!("\n  runs that met {counts}")).unwrap_or_default()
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
