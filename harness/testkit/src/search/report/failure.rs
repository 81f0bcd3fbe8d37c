//! The failure of a test, for callers that need more than its text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::comparison::Comparison;
use super::timeline;
use crate::search::record::injection::Schedule;
use crate::search::record::result::RunResult;
use crate::search::record::violation::{Basis, HOST, Remedy, Violation};
use crate::text::counted;

/// The number of settings that a report proposes for all faults.
const REMEDIES_MAX: usize = 2;
/// The number of other schedules that a report names.
const SIMILAR_MAX: usize = 3;

/// A run that failed a check, as returned by [`OperatorTest::run`](crate::OperatorTest::run). Displays as the full report.
pub struct Failure(pub(crate) Box<FailedRun>);

#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct FailedRun {
    pub violation: Violation,
    pub schedule: Schedule,
    /// The other schedules with the same likely cause.
    pub similar: Vec<Schedule>,
    /// The differences that only those schedules have.
    pub further: BTreeSet<String>,
    /// The number of runs up to this one. Those without faults count as two.
    pub runs: usize,
    /// See [`RunResult::steps`].
    pub steps: u64,
    /// Whether the schedule gives the same run each time.
    pub is_repeatable: bool,
    pub comparison: Comparison,
    /// It can have many megabytes, so a worker does not return it.
    #[serde(skip)]
    pub timeline: Arc<str>,
    pub state: Option<BTreeMap<String, serde_json::Value>>,
    /// The reason for which a project has accepted it.
    pub reason: Option<String>,
    /// Whether this is the replay of an accepted finding. It still fails, so it has no `reason`.
    #[serde(skip)]
    pub is_accepted_replay: bool,
    /// Whether this is a replay that passed, but without one of its faults. There is no finding to accept then.
    #[serde(skip)]
    pub is_incomplete_replay: bool,
    /// The warnings about the run without faults.
    pub doubts: Vec<String>,
    /// The name of the test, for the command that replays the run.
    pub test: String,
}

impl FailedRun {
    pub fn to_failure(&self) -> Failure {
        Failure(Box::new(self.clone()))
    }
}

impl Failure {
    /// Describes a run with a violation. `good` is the run without faults, unless that has failed.
    pub(crate) fn new(
        run: &RunResult,
        schedule: &Schedule,
        runs: usize,
        good: Option<&RunResult>,
    ) -> Self {
        let has_fault = run.history.iter().any(|entry| entry.fault.is_some());
        Failure(Box::new(FailedRun {
            violation: run.violation.clone().unwrap_or_default(),
            schedule: schedule.clone(),
            runs,
            steps: run.steps(),
            is_repeatable: true,
            comparison: Comparison::new(run, good.filter(|_| has_fault)),
            timeline: timeline::describe(run).into(),
            state: run.state.clone(),
            test: std::thread::current().name().unwrap_or_default().to_owned(),
            ..FailedRun::default()
        }))
    }

    pub(crate) fn without_faults(run: &RunResult, runs: usize) -> Self {
        Failure::new(run, &Schedule::default(), runs, None)
    }

    /// Describes a test that cannot use its files.
    pub(crate) fn of_host(why: String) -> Self {
        let violation = Some(Violation::new(HOST, why, Vec::new()));
        Failure::without_faults(&RunResult { violation, ..RunResult::default() }, 0)
    }

    /// Returns a one-sentence description of the violation.
    pub fn title(&self) -> &str {
        &self.0.violation.title
    }

    /// Returns the evidence for the violation, such as the objects that differ.
    pub fn details(&self) -> &[String] {
        &self.0.violation.details
    }

    /// Returns whether the test itself is wrong, such as an expression or a command.
    #[doc(hidden)]
    pub fn is_mistake(&self) -> bool {
        self.0.violation.is_mistake
    }

    /// Returns what went wrong, without values and times.
    pub fn differences(&self) -> Vec<String> {
        let words = self.0.violation.symptoms.iter().map(|it| it.split_whitespace());
        let mut all = Vec::from_iter(words.map(|words| words.collect::<Vec<_>>().join(" ")));
        all.sort();
        all.dedup();
        all
    }

    /// Returns the minimal schedule, in the format that [`OperatorTest::replay`](crate::OperatorTest::replay) accepts. It is empty
    /// if the baseline run failed.
    pub fn schedule(&self) -> String {
        self.0.schedule.to_string()
    }

    /// Returns the other schedules that probably show the same bug.
    pub fn other_schedules(&self) -> Vec<String> {
        self.0.similar.iter().map(ToString::to_string).collect()
    }

    /// Returns the differences that only the other schedules have, such as the same damage to other objects.
    pub fn other_differences(&self) -> Vec<String> {
        self.0.further.iter().cloned().collect()
    }

    /// Returns the names of the faults in the minimal schedule, such as `kill`.
    pub fn faults(&self) -> Vec<&'static str> {
        self.0.schedule.0.iter().map(|injection| injection.fault.name()).collect()
    }

    /// Returns the number of runs up to and including this one. The baseline counts as two.
    pub fn runs(&self) -> usize {
        self.0.runs
    }

    /// Returns the name of the failed check, which is a general check or one of your own.
    ///
    /// The name is `workload` or `install` if that phase failed, and `host` if the program cannot run in the
    /// simulator.
    pub fn check(&self) -> &str {
        &self.0.violation.check
    }

    /// Returns what it rests on: `check`, `object`, `repaired` or `value`, from the strongest to the weakest.
    #[doc(hidden)]
    pub fn basis(&self) -> &'static str {
        self.0.violation.basis.name()
    }

    /// Returns that as a sentence.
    #[doc(hidden)]
    pub fn describe_basis(&self) -> String {
        let Violation { basis, controls, .. } = self.0.violation;
        let runs = (controls > 0)
            .then(|| format!("; {} did not explain it", counted(controls, "control run")));
        let is_change = basis == Basis::Value && self.0.schedule.change().is_some();
        let basis = if is_change {
            "the end state differs from a fresh installation"
        } else {
            basis.describe()
        };
        format!("evidence: {basis}{}", runs.unwrap_or_default())
    }

    /// Returns the settings that together would make this run pass. It is empty if one of your own checks failed.
    pub fn remedies(&self) -> &[Remedy] {
        &self.0.violation.remedies
    }

    /// Returns the recorded reason if the finding is accepted. The reason can be empty.
    pub fn reason(&self) -> Option<&str> {
        self.0.reason.as_deref()
    }

    /// Returns `false` if rerunning the schedule produced different requests.
    pub fn is_repeatable(&self) -> bool {
        self.0.is_repeatable
    }

    /// Returns the run's requests and events.
    ///
    /// With `is_short`, it includes only the writes that differ from the baseline, and nearby errors.
    pub fn timeline(&self, is_short: bool) -> String {
        if is_short { self.0.comparison.describe() } else { self.0.timeline.to_string() }
    }

    /// Returns the rows of both runs, for a page.
    #[doc(hidden)]
    pub fn comparison(&self) -> serde_json::Value {
        serde_json::to_value(&self.0.comparison).expect("all keys are strings")
    }

    /// Returns a sentence for each fault.
    #[doc(hidden)]
    pub fn sentences(&self) -> Vec<String> {
        self.0.schedule.0.iter().map(|injection| injection.describe()).collect()
    }

    /// Returns whether the test itself failed, for example to write its cache. There is no run to show then.
    pub(crate) fn is_test_error(&self) -> bool {
        self.0.runs == 0
    }

    /// Returns whether injected faults have led to it. Only such a finding can be accepted or confirmed.
    #[doc(hidden)]
    pub fn can_be_accepted(&self) -> bool {
        !self.0.schedule.0.is_empty() && self.check() != HOST && !self.0.is_incomplete_replay
    }

    /// Formats the report with this replay command, and with this separator and wording for the remedies.
    #[doc(hidden)]
    pub fn report_with(
        &self,
        replay_command: &str,
        separator: &str,
        remedy: impl Fn(&Remedy) -> String,
    ) -> String {
        let FailedRun { schedule, runs, .. } = &*self.0;
        let gap = if self.details().is_empty() { "" } else { "\n" };
        let mut text = format!("{}\n{gap}", self.title());
        for detail in self.details() {
            let _ = writeln!(text, "  {detail}");
        }
        if self.is_test_error() {
            return text;
        } else if schedule.0.is_empty() {
            let _ = writeln!(text, "\nno fault was injected");
        } else if !self.0.is_incomplete_replay {
            let faults = schedule.change().is_none().then(|| counted(schedule.0.len(), "fault"));
            let heading = if faults.is_some() { "minimal schedule" } else { "change" };
            // A replay counts only the baseline's two runs.
            let found = (*runs > 2).then(|| format!("found in run {runs}"));
            let _ = match Vec::from_iter(faults.into_iter().chain(found)).join(", ").as_str() {
                "" => writeln!(text, "\n{heading}"),
                facts => writeln!(text, "\n{heading} ({facts})"),
            };
            for line in self.sentences().into_iter().chain(self.describe_similar()) {
                let _ = writeln!(text, "  {line}");
            }
        }
        let replay = match self.is_repeatable() {
            true => "replay with all requests",
            false => "two runs of this schedule differ, so this command may give another result",
        };
        let timeline = self.timeline(true);
        let heading = if timeline.is_empty() { "" } else { "\ntimeline\n" };
        let _ = writeln!(text, "{heading}{timeline}\n{replay}\n  {replay_command}");
        if self.can_be_accepted() {
            let _ = writeln!(text, "\n{}", self.describe_basis());
        }
        let words: Vec<_> = self.remedies().iter().map(&remedy).collect();
        let line = words.join(separator);
        if self.0.is_accepted_replay || self.reason().is_some() {
            let _ = writeln!(text, "this finding is accepted, so it does not fail a search");
        } else if self.can_be_accepted() {
            let accept = remedy(&Remedy::Accept);
            let _ =
                writeln!(text, "if the operator is correct, accept this finding with\n  {accept}");
            // A whole object can be all that the program makes.
            let is_wide = |it: &Remedy| matches!(it, Remedy::Ignore(it) if !it.contains(":."));
            if (1..=REMEDIES_MAX).contains(&words.len()) && !self.remedies().iter().any(is_wide) {
                let _ = writeln!(text, "or tolerate it in every run with\n  {line}");
            }
        } else if !words.is_empty() {
            let _ =
                writeln!(text, "\nif the operator is correct, accept this finding with\n  {line}");
        }
        text
    }

    /// Names some of the other schedules. Those at other requests come first, since they can have another cause.
    fn describe_similar(&self) -> Vec<String> {
        let FailedRun { schedule, similar, .. } = &*self.0;
        let request = |schedule: &Schedule| {
            schedule.0.last().map(|it| (it.moment.verb.clone(), it.moment.object.clone()))
        };
        let mut seen = BTreeSet::from([request(schedule)]);
        let (new, known): (Vec<_>, Vec<_>) =
            similar.iter().partition(|it| seen.insert(request(it)));
        let part = if similar.len() > SIMILAR_MAX { ", such as" } else { "" };
        let heading = format!("also found by {}{part}", counted(similar.len(), "other schedule"));
        let lines = new.into_iter().chain(known).take(SIMILAR_MAX).map(|it| format!("  {it}"));
        let further = &self.0.further;
        let further = (!further.is_empty())
            .then(|| format!("those also show: {}", super::findings::summarize(further.iter())));
        (!similar.is_empty()).then_some(heading).into_iter().chain(lines).chain(further).collect()
    }

    /// Returns the report for `cargo test`.
    pub(crate) fn report_of_library(&self) -> String {
        let [schedule, test] =
            [&self.schedule(), &self.0.test].map(|it| harness_env::shell::quote(it));
        let command = format!(
            "ANATOMY_SCHEDULE={schedule} cargo test {test} -- --exact --nocapture{}",
            anatomy_cluster::internal::ignored_flag()
        );
        self.report_with(&command, "", |remedy| match remedy {
            Remedy::Accept => format!("ANATOMY_ACCEPT=1 {command}"),
            other => other.to_string(),
        })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.doubts.iter().try_for_each(|doubt| writeln!(f, "warning: {doubt}"))?;
        f.write_str(&self.report_of_library())
    }
}

/// The report, because `unwrap` and a test that returns a `Result` print this form.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

impl Serialize for Schedule {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
    }
}
