//! What a search without a violation has tested.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::time::Duration;

use harness_sim::Digest;
use serde::{Deserialize, Serialize, Serializer};

use super::RunResult;

/// The number of requests without a fault, and of places that are not compared, that a summary lists.
const LISTED_MAX: usize = 8;

/// The result of a search that found no violation.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// The number of runs with one fault.
    pub single: usize,
    /// The number of runs with one fault that are possible. If it is larger than `single`, the number of
    /// schedules was too small for all of them.
    pub possible: usize,
    /// The number of runs with two faults.
    pub pairs: usize,
    /// The number of moments of the run without faults.
    pub moments: usize,
    /// The number of runs in which a fault was not injected, because its moment did not occur.
    pub missed: usize,
    /// The requests of all runs, by verb and object, and whether any run injected a fault at them. Faults
    /// reach only requests that the run without faults has too.
    pub requests: BTreeMap<String, bool>,
    /// The first request that the apiserver rejected in the run without faults, with the status of the
    /// answer. 404 and 409 do not count.
    pub rejected: Option<String>,
    /// Values that are not compared, because they are random: they differ between runs with different seeds.
    pub random: Vec<String>,
    /// The simulated time of all runs.
    pub simulated: Duration,
    /// The digest of the run without faults. It depends only on the programs and the seed.
    #[serde(serialize_with = "as_text")]
    pub digest: Digest,
}

fn as_text<S: Serializer>(digest: &Digest, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(digest)
}

/// A [`Summary`] with the gaps of the search. It prints as the text of [`Test::test`](super::Test::test).
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Coverage {
    /// The figures of the search.
    pub summary: Summary,
    /// The number of runs in which a fault was injected but changed nothing.
    pub without_effect: usize,
    /// How often each fault had an effect.
    pub faults: BTreeMap<String, usize>,
    /// Objects and fields that are not compared, because they differ between runs without faults that have other
    /// timing, or change periodically.
    pub varying: Vec<String>,
    /// The permissions that the installed manifests grant and no run has used.
    pub unused_permissions: BTreeSet<String>,
    /// The warnings of the apiserver and of the test, for example about fields without behaviour.
    pub warnings: BTreeSet<String>,
}

/// What [`Plan::coverage`](super::Plan::coverage) needs of a run without a violation.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Passed {
    /// The number of faults of the schedule.
    scheduled: usize,
    /// The number of faults whose moment did not occur.
    missed: usize,
    /// The faults that had an effect.
    effects: Vec<String>,
    requests: BTreeMap<String, bool>,
    permissions: BTreeSet<String>,
    warnings: BTreeSet<String>,
    simulated: Duration,
}

impl Passed {
    pub(crate) fn new(run: RunResult, scheduled: usize) -> Self {
        let mut requests = BTreeMap::new();
        for entry in run.history.iter().filter(|entry| entry.request().is_some()) {
            *requests.entry(entry.name()).or_default() |= entry.has_effect;
        }
        let effects = run.history.iter().filter(|it| it.has_effect).filter_map(|it| it.fault);
        Passed {
            scheduled,
            missed: run.missed.len(),
            effects: effects.map(|fault| fault.name().to_owned()).collect(),
            requests,
            permissions: run.used_permissions,
            warnings: run.warnings,
            simulated: run.simulated,
        }
    }
}

impl Coverage {
    pub(crate) fn new(summary: Summary) -> Self {
        Coverage {
            summary,
            without_effect: 0,
            faults: BTreeMap::new(),
            varying: Vec::new(),
            unused_permissions: BTreeSet::new(),
            warnings: BTreeSet::new(),
        }
    }

    pub(crate) fn add(&mut self, run: Passed) {
        let summary = &mut self.summary;
        summary.single += usize::from(run.scheduled == 1);
        summary.pairs += usize::from(run.scheduled == 2);
        summary.missed += usize::from(run.missed > 0);
        summary.simulated += run.simulated;
        for (request, is_reached) in run.requests {
            *summary.requests.entry(request).or_default() |= is_reached;
        }
        self.without_effect += usize::from(run.effects.len() + run.missed < run.scheduled);
        run.effects.into_iter().for_each(|fault| *self.faults.entry(fault).or_default() += 1);
        self.unused_permissions.retain(|permission| !run.permissions.contains(permission));
        self.warnings.extend(run.warnings);
    }

    /// Returns the text of the summary. `took` is the real time of the search.
    pub(crate) fn describe(&self, took: Option<Duration>) -> String {
        let Summary {
            single, possible, pairs, moments, missed, rejected, random, simulated, ..
        } = &self.summary;
        let hours = simulated.as_secs_f64() / 3600.0;
        let took = took.map(|took| format!(" in {:.1} s", took.as_secs_f64())).unwrap_or_default();
        let mut text = format!(
            "no violation in {} runs: one fault in {single}, two in {pairs}, at {moments} moments\n\
             {hours:.1} simulated hours{took}\n",
            single + pairs + 1,
        );
        let mut line = |line: String| _ = writeln!(text, "{line}");
        if single < possible {
            line(format!("{single} of {possible} possible runs with one fault were executed"));
        }
        if single + pairs == 0 {
            line("warning: no schedule was executed".to_owned());
        }
        let effects: usize = self.faults.values().sum();
        let faults = if effects == 1 { "fault" } else { "faults" };
        let kinds = if self.faults.len() == 1 { "kind" } else { "kinds" };
        line(format!("{effects} {faults} of {} {kinds} had an effect", self.faults.len()));
        if self.without_effect > 0 {
            line(format!("in {} runs, a fault had no effect", self.without_effect));
        }
        if *missed > 0 {
            line(format!("in {missed} runs, a fault was not injected: its moment did not occur"));
        }
        if !random.is_empty() {
            line(format!("not compared, because the values are random: {}", random.join(", ")));
        }
        if let Some(request) = rejected {
            line(format!("warning: without faults, the apiserver rejects {request}"));
        }
        self.warnings.iter().for_each(|warning| line(format!("warning: {warning}")));
        let requests = &self.summary.requests;
        let unreached: Vec<_> = requests.iter().filter(|it| !*it.1).map(|it| it.0).collect();
        if unreached.is_empty() {
            line(format!("faults reached all {} requests", requests.len()));
        }
        let heading =
            format!("no fault reached {} of {} requests", unreached.len(), requests.len());
        list(&mut text, &heading, unreached, LISTED_MAX);
        let heading = "not compared, because they vary without faults too";
        list(&mut text, heading, self.varying.iter().collect(), LISTED_MAX);
        let unused = self.unused_permissions.iter().collect();
        list(&mut text, "granted permissions that no run used", unused, usize::MAX);
        text
    }
}

fn list(text: &mut String, heading: &str, items: Vec<&String>, limit: usize) {
    if !items.is_empty() {
        let _ = writeln!(text, "{heading}:");
    }
    for item in items.iter().take(limit) {
        let _ = writeln!(text, "  {item}");
    }
    if items.len() > limit {
        let _ = writeln!(text, "  … {} more", items.len() - limit);
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None))
    }
}
