//! What a search without a violation has tested.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::time::Duration;

use harness_sim::Digest;
use serde::{Deserialize, Serialize, Serializer};

use crate::search::record::change_coverage::ChangeCoverage;
use crate::search::record::injection::Schedule;
use crate::search::record::result::RunResult;
use crate::search::record::service_gaps::{self, ServiceGap, ServiceGaps};
use crate::text::{abridge, counted, seconds};

/// The number of warnings, and of tolerated differences, that a short summary lists.
pub(super) const LISTED_MAX: usize = 3;
/// The number of characters of a value that it shows.
const VALUE_MAX: usize = 60;

/// The result of a search that found no violation.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// The number of runs with one fault.
    pub single: usize,
    /// The number of possible single-fault runs. It exceeds `single` if the budget was too small to try them all.
    pub possible: usize,
    /// The number of runs with two faults.
    pub pairs: usize,
    /// The number of moments in the baseline run at which a fault can be injected.
    pub moments: usize,
    /// The number of runs in which a fault was not injected because its moment was never reached.
    pub missed: usize,
    /// Every request seen in any run, keyed by verb and object, and whether a fault was ever injected at it.
    pub requests: BTreeMap<String, bool>,
    /// The first request that the apiserver rejected in the baseline run, with its response status. Statuses 404
    /// and 409 are ignored.
    pub rejected: Option<String>,
    /// Values that are not compared because they vary with the seed.
    pub random: Vec<String>,
    /// The total simulated time across all runs.
    pub simulated: Duration,
    /// The baseline run's digest. It depends only on the programs and the seed.
    #[serde(serialize_with = "as_text")]
    pub digest: Digest,
}

fn as_text<S: Serializer>(digest: &Digest, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(digest)
}

/// A [`Summary`] with details of what the search did and did not cover. Displays as the summary that
/// [`OperatorTest::test`](crate::OperatorTest::test) prints.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Coverage {
    /// The search statistics.
    pub summary: Summary,
    /// The number of runs in which a fault was injected but changed nothing.
    pub without_effect: usize,
    /// How often each fault had an effect.
    pub faults: BTreeMap<String, usize>,
    /// Objects and fields that are not compared because they depend on timing even in baseline runs, or change
    /// periodically.
    pub varying: Vec<String>,
    /// The values that each timing-dependent field had in baseline runs.
    pub values: BTreeMap<String, BTreeSet<String>>,
    /// Permissions that the installed manifests grant but no run used.
    pub unused_permissions: BTreeSet<String>,
    /// Warnings from the apiserver and the test, for example about fields that are not modelled.
    pub warnings: BTreeSet<String>,
    /// The number of runs that violate a check, whether their findings are new or accepted.
    pub failed: usize,
    /// The reasons for tolerating a different end state, each with its run count.
    pub tolerated: BTreeMap<String, usize>,
    /// The longest time without a ready endpoint, for each Service that has had one.
    pub availability: BTreeMap<String, ServiceGap>,
    /// The results of spec changes and of an upgrade.
    #[serde(skip_serializing_if = "ChangeCoverage::is_empty")]
    pub changes: ChangeCoverage,
    /// The warnings that come before all other output.
    #[serde(skip)]
    pub(crate) doubts: Vec<String>,
    /// The assertions that some run should meet, each with its warning until one has.
    #[serde(skip)]
    goals: BTreeMap<String, Option<String>>,
}

/// A request that the run without faults lacks: its verb and resource, its name, and the faults that fit it.
pub(crate) type NewRequest = (String, String, Schedule);

/// The result of a passing run, to pass to [`Plan::coverage`](crate::Plan::coverage).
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
    tolerated: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    gaps: ServiceGaps,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    goals: BTreeMap<String, (String, bool)>,
    pub(crate) new_requests: Vec<NewRequest>,
    #[serde(default, skip_serializing_if = "ChangeCoverage::is_empty")]
    changes: ChangeCoverage,
}

impl Passed {
    pub(crate) fn new(run: &RunResult, scheduled: usize) -> Self {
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
            permissions: run.used_permissions.clone(),
            warnings: run.warnings.clone(),
            tolerated: run.tolerated.clone(),
            gaps: run.gaps.clone(),
            goals: run.goals.clone(),
            changes: run.changes.clone(),
            new_requests: Vec::new(),
            simulated: run.simulated,
        }
    }
}

/// Returns a line for each Service, the longest gap first.
pub(crate) fn describe_gaps(all: &ServiceGaps, is_verbose: bool) -> Vec<String> {
    let mut gaps = Vec::from_iter(all);
    gaps.sort_by_key(|(_, it)| Reverse(it.longest));
    let hidden = if is_verbose { 0 } else { gaps.split_off(LISTED_MAX.min(gaps.len())).len() };
    let lines = gaps.into_iter().map(|(service, ServiceGap { longest, baseline, schedule })| {
        let cause = if longest > baseline && !schedule.is_empty() {
            format!(", after {schedule}")
        } else {
            String::new()
        };
        format!(
            "longest time without a ready endpoint: {service} {} (baseline {}){cause}",
            seconds(*longest),
            seconds(*baseline)
        )
    });
    lines
        .chain((hidden > 0).then(|| format!("… and {}", counted(hidden, "more Service"))))
        .collect()
}

impl Coverage {
    pub(crate) fn new(summary: Summary) -> Self {
        Coverage {
            summary,
            without_effect: 0,
            faults: BTreeMap::new(),
            varying: Vec::new(),
            values: BTreeMap::new(),
            unused_permissions: BTreeSet::new(),
            warnings: BTreeSet::new(),
            failed: 0,
            tolerated: BTreeMap::new(),
            availability: BTreeMap::new(),
            doubts: Vec::new(),
            goals: BTreeMap::new(),
            changes: ChangeCoverage::default(),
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
        self.without_effect +=
            usize::from(run.effects.len() + run.missed + run.changes.executed < run.scheduled);
        self.changes.merge(run.changes);
        run.effects.into_iter().for_each(|fault| *self.faults.entry(fault).or_default() += 1);
        self.unused_permissions.retain(|permission| !run.permissions.contains(permission));
        self.warnings.extend(run.warnings);
        service_gaps::merge(&mut self.availability, run.gaps);
        for (name, (place, is_met)) in run.goals {
            let text = format!("no run satisfied the assertion {name}, at {place}");
            let warning = self.goals.entry(name).or_insert(Some(text));
            match warning.take_if(|_| is_met) {
                Some(former) => _ = self.warnings.remove(&former),
                None => self.warnings.extend(warning.clone()),
            }
        }
        run.tolerated.into_iter().for_each(|why| *self.tolerated.entry(why).or_default() += 1);
    }

    /// Returns `false` for a test that has only changed specs or upgraded.
    fn has_faults(&self) -> bool {
        self.changes.executed == 0 || self.changes.executed < self.summary.single
    }

    /// Returns the lists of a summary with their headings.
    fn lists(&self) -> [(String, Vec<&String>); 3] {
        let requests = &self.summary.requests;
        let unreached: Vec<_> =
            requests.iter().filter(|it| !*it.1 && self.has_faults()).map(|it| it.0).collect();
        let hidden: Vec<_> = self.summary.random.iter().chain(&self.varying).collect();
        let unused: Vec<_> = self.unused_permissions.iter().collect();
        let places = counted(hidden.len(), "place");
        [
            (
                format!("{} of {} requests never had a fault", unreached.len(), requests.len()),
                unreached,
            ),
            (format!("not compared, because they vary between baseline runs: {places}"), hidden),
            (format!("no run used {}", counted(unused.len(), "granted permission")), unused),
        ]
    }

    fn other_warnings(&self) -> Vec<String> {
        let rejected = self.summary.rejected.iter();
        let rejected = rejected.map(|it| format!("in the baseline, the apiserver rejects {it}"));
        let others = self.warnings.iter().filter(|it| !self.doubts.contains(it));
        rejected.chain(others.cloned()).map(|it| format!("warning: {it}")).collect()
    }

    /// Returns whether the short summary only counts something.
    pub(crate) fn has_lists(&self) -> bool {
        self.availability.len() > LISTED_MAX
            || self.lists().iter().any(|(_, items)| !items.is_empty())
            || self.changes.has_lists()
            || self.other_warnings().len().max(self.tolerated.len()).max(self.values.len())
                > LISTED_MAX
    }

    /// Returns the text of the summary, without the doubts. `took` is the real time of the search.
    pub(crate) fn describe(&self, took: Option<Duration>, is_verbose: bool) -> String {
        let Summary { single, possible, pairs, missed, simulated, requests, .. } = &self.summary;
        let hours = simulated.as_secs_f64() / 3600.0;
        let took = took.map_or_default(|took| format!(" in {:.1} s", took.as_secs_f64()));
        let result = match self.failed {
            0 => "no violation in".to_owned(),
            failed => format!("a violation in {failed} of"),
        };
        let two = if *pairs > 0 { format!(", {pairs} with two") } else { String::new() };
        let changes = &self.changes;
        let (faults, possible) = (single - changes.executed, possible - changes.possible);
        let kinds = [
            (changes.executed > 0).then(|| format!(", {} with a change", changes.executed)),
            self.has_faults().then(|| format!(", {faults} with one fault{two}")),
        ];
        let kinds: String = kinds.into_iter().flatten().collect();
        let mut text = format!(
            "{result} {}: 1 baseline{kinds}\n{hours:.1} simulated hours{took}\n",
            counted(single + pairs + 1, "run"),
        );
        text += &changes.describe(is_verbose);
        let mut line = |line: String| _ = writeln!(text, "{line}");
        if changes.executed < changes.possible {
            line(format!(
                "{} of {} possible changes were executed",
                changes.executed, changes.possible
            ));
        }
        if faults < possible {
            line(format!("{faults} of {possible} possible runs with one fault were executed"));
        }
        if single + pairs == 0 {
            line("warning: no schedule was executed".to_owned());
        }
        let effects = counted(self.faults.values().sum(), "fault");
        let mut effects =
            format!("{effects} of {} had an effect", counted(self.faults.len(), "kind"));
        for (runs, what) in [(self.without_effect, "had none"), (*missed, "was never triggered")] {
            effects
                .extend((runs > 0).then(|| format!("; in {}, one {what}", counted(runs, "run"))));
        }
        if self.has_faults() {
            line(effects);
        }
        describe_gaps(&self.availability, is_verbose).into_iter().for_each(&mut line);
        let tolerated = self.tolerated.iter();
        let tolerated =
            tolerated.map(|(why, runs)| format!("tolerated in {}: {why}", counted(*runs, "run")));
        let values = self.values.iter().map(|(field, values)| {
            let values = Vec::from_iter(values.iter().map(|it| abridge(it, VALUE_MAX)));
            format!("in baseline runs, {field} is {}", values.join(" or "))
        });
        for (mut lines, noun) in [
            (tolerated.collect(), "reason"),
            (values.collect(), "field"),
            (self.other_warnings(), "warning"),
        ] {
            if !is_verbose && lines.len() > LISTED_MAX {
                let more = lines.split_off(LISTED_MAX - 1).len();
                lines.push(format!("… and {more} more {noun}s"));
            }
            lines.into_iter().for_each(&mut line);
        }
        if requests.values().all(|is_reached| *is_reached) {
            line(format!("faults reached all {} requests", requests.len()));
        }
        for (heading, items) in self.lists().into_iter().filter(|it| !it.1.is_empty()) {
            line(heading);
            items.iter().filter(|_| is_verbose).for_each(|item| line(format!("  {item}")));
        }
        text
    }
}

/// `{:#}` also lists what is not compared, the requests without a fault and the unused permissions.
impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.doubts.iter().try_for_each(|doubt| writeln!(f, "warning: {doubt}"))?;
        f.write_str(&self.describe(None, f.alternate()))
    }
}
