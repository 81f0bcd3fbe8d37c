//! Counts what weakens a passing test of programs: panics, faults that outlast the workload, and idle invariants.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::text::counted;

/// The number of distinct panics that a summary lists.
const LISTED_MAX: usize = 3;

/// The counts of one or more runs.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Tally {
    panics: usize,
    runs_with_panics: usize,
    /// The first distinct panics, each with the schedule that first caused it.
    examples: Vec<(String, String)>,
    /// For each fault, how often it began during the workload, and how often it then outlasted it.
    faults: BTreeMap<String, (usize, usize)>,
    /// Whether the test has invariants, but the baseline run logged nothing.
    pub lacks_events: bool,
}

impl Tally {
    pub fn is_empty(&self) -> bool {
        *self == Tally::default()
    }

    /// Adds a panic to the tally of a single run.
    pub fn add_panic(&mut self, text: String, schedule: String) {
        self.panics += 1;
        self.runs_with_panics = 1;
        self.add_example((text, schedule));
    }

    /// Adds a fault that began during the workload.
    pub fn add_fault(&mut self, name: &str, outlasts_workload: bool) {
        let (all, late) = self.faults.entry(name.to_owned()).or_default();
        *all += 1;
        *late += usize::from(outlasts_workload);
    }

    fn add_example(&mut self, example: (String, String)) {
        if self.examples.len() < LISTED_MAX && self.examples.iter().all(|it| it.0 != example.0) {
            self.examples.push(example);
        }
    }

    pub fn merge(&mut self, other: Tally) {
        self.panics += other.panics;
        self.lacks_events |= other.lacks_events;
        self.runs_with_panics += other.runs_with_panics;
        other.examples.into_iter().for_each(|it| self.add_example(it));
        for (name, (all, late)) in other.faults {
            let sum = self.faults.entry(name).or_default();
            *sum = (sum.0 + all, sum.1 + late);
        }
    }

    /// Returns the warnings, one on each line.
    pub fn describe(&self) -> String {
        let count = (self.panics > 0).then(|| {
            let panics = counted(self.panics, "panic");
            let runs = counted(self.runs_with_panics, "run");
            format!("{panics} in {runs}; add .fail_on_panic() to fail the test on a panic")
        });
        let examples = self.examples.iter().map(|(text, schedule)| match schedule.as_str() {
            "" => format!("{text}, without any fault"),
            _ => format!("{text}, after `{schedule}`"),
        });
        // A fault at the last request outlasts any workload, so a minority is no reason to warn.
        let late = self.faults.iter().filter(|(_, (all, late))| 2 * late > *all);
        let late = late.map(|(name, (all, late))| {
            format!(
                "`{name}` outlasted the workload in {late} of {}; lengthen the workload to test the recovery",
                counted(*all, "injection")
            )
        });
        let silent = self.lacks_events.then(|| {
            "the invariants saw no log event in the baseline run; log with `tracing` at INFO or above".to_owned()
        });
        let warnings = count.into_iter().chain(examples).chain(late).chain(silent);
        warnings.map(|it| format!("warning: {it}\n")).collect()
    }
}
