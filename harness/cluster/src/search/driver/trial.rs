//! Executes the runs of a search, in forked processes or on threads.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use harness_env::Lock;
use serde::{Deserialize, Serialize};

use super::pool::{Obstacle, Pool};
use crate::model::config::Detail;
use crate::model::outcome::different_notes;
use crate::model::schedule::Schedule;
use crate::runner::stall::INCONCLUSIVE;
use crate::runner::threads::run_until_failure;
use crate::search::shared::trace::{Execution, Trace};
use crate::state::journal;

pub(crate) type Run<'a> = dyn Fn(&Schedule, Detail) -> Trial + Sync + 'a;

/// The end of `real_time_limit`, if there is one.
#[derive(Clone, Copy, Default)]
pub(super) struct Deadline(Option<Instant>);

#[expect(clippy::disallowed_methods, reason = "the user has asked for a limit in real time")]
impl Deadline {
    pub fn after(limit: Option<Duration>) -> Self {
        Deadline(limit.and_then(|limit| Instant::now().checked_add(limit)))
    }

    pub fn remaining(self) -> Option<Duration> {
        Some(self.0?.saturating_duration_since(Instant::now()))
    }

    pub fn has_passed(self) -> bool {
        self.remaining().is_some_and(|time| time.is_zero())
    }
}

/// The result of one run.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Trial {
    pub failure: Option<String>,
    pub notes: String,
    pub digest: String,
    pub timeline: String,
    pub warnings: Vec<String>,
    /// Why a pass means nothing.
    pub gap: Option<String>,
    pub trace: Trace,
    /// What a forked run has printed.
    pub output: String,
    /// Whether its process ended early, which loses the trace.
    pub has_crashed: bool,
    /// Whether it got stuck in a way that a real system would not. That is neither a pass nor a failure.
    pub is_stuck: bool,
    /// Whether it has started from a snapshot.
    pub is_warm: bool,
}

impl Trial {
    pub fn new<T>(Execution { result, digest, transcript, trace }: Execution<T>) -> Self {
        if result.is_ok()
            && let Some(line) = &transcript.artifacts
        {
            eprintln!("{line}");
        }
        Trial {
            failure: result.err(),
            notes: transcript.snapshot.clone(),
            digest: digest.to_string(),
            timeline: transcript.timeline.clone(),
            warnings: transcript.warnings.clone(),
            gap: transcript.gap.clone(),
            trace,
            ..Trial::default()
        }
    }

    /// The simulator and the Rust runtime print their reason last.
    pub(super) fn crashed(status: ExitStatus, output: &str, lines: &str) -> Self {
        let reason = output.lines().rfind(|line| !line.trim().is_empty());
        let reason = reason.map_or_default(|line| format!(", after printing: {line}"));
        Trial {
            failure: Some(format!("the run's process ended early ({status}){reason}")),
            timeline: journal::of_crashed_run(lines),
            has_crashed: true,
            is_stuck: status.code() == Some(INCONCLUSIVE),
            ..Trial::default()
        }
    }

    pub fn has_passed(&self) -> bool {
        self.failure.is_none() && self.gap.is_none()
    }

    /// Returns what tells its failure from others, or `None` if it has not failed.
    pub fn symptom(&self) -> Option<String> {
        self.failure.as_deref().filter(|_| !self.is_stuck).map(without_values)
    }

    /// Identifies the case that a run has tested, unless it has crashed.
    pub fn fingerprint(&self) -> Option<String> {
        let Trial { failure, notes, digest, trace, .. } = self;
        (!self.has_crashed).then(|| format!("{failure:?} {notes} {digest} {:?}", trace.allowances))
    }

    /// Says how a second run of the same schedule differs.
    pub fn difference(&self, again: &Trial) -> Option<String> {
        match (&self.failure, &again.failure) {
            (Some(_), Some(_)) => None,
            (Some(failure), None) => Some(format!("no failure, unlike the first ({failure})")),
            (None, Some(failure)) => Some(format!("a failure ({failure})")),
            _ if self.notes != again.notes => Some(different_notes(&self.notes, &again.notes)),
            _ => (self.digest != again.digest).then(|| "different network traffic".to_owned()),
        }
    }
}

pub(super) struct Executor<'a> {
    pub run: &'a Run<'a>,
    /// Without it, runs are threads.
    pub pool: Option<Lock<Pool>>,
    /// Takes a line about the progress of the search.
    pub show_status: &'a (dyn Fn(String) + Sync),
    /// Prints a finding at once, because a CI job can be stopped before the search ends.
    pub show_finding: &'a (dyn Fn(String) + Sync),
}

impl Executor<'_> {
    pub fn shares_memory(&self) -> bool {
        self.pool.is_none()
    }

    /// See [`Pool::lacks_baseline`].
    pub fn lacks_baseline(&self, schedule: &Schedule) -> bool {
        self.pool.as_ref().is_some_and(|pool| pool.lock().lacks_baseline(schedule))
    }

    /// See [`Pool::set_baseline`].
    pub fn set_baseline(&self, schedule: &Schedule, cold: &Trial) {
        if let Some(pool) = &self.pool {
            pool.lock().set_baseline(schedule, cold);
        }
    }

    pub fn obstacle(&self) -> Option<Obstacle> {
        self.pool.as_ref()?.lock().obstacle()
    }

    pub fn run_one(&self, schedule: &Schedule, detail: Detail) -> Trial {
        self.run_before(Deadline::default(), schedule, detail).expect("it has no deadline")
    }

    pub fn run_before(
        &self,
        deadline: Deadline,
        schedule: &Schedule,
        detail: Detail,
    ) -> Option<Trial> {
        self.run_until(std::slice::from_ref(schedule), detail, &|_| true, deadline, &|_| ()).pop()
    }

    /// Returns the results in order, up to and including the first that `is_last` accepts, or until the deadline.
    /// `announce` gets the index of each run that it waits for.
    pub fn run_until(
        &self,
        schedules: &[Schedule],
        detail: Detail,
        is_last: &(dyn Fn(&Trial) -> bool + Sync),
        deadline: Deadline,
        announce: &(dyn Fn(usize) + Sync),
    ) -> Vec<Trial> {
        if let Some(pool) = &self.pool {
            let trials =
                pool.lock().run_until(self.run, schedules, detail, is_last, deadline, announce);
            return trials.expect("cannot execute a run");
        }
        // Nothing can end a thread.
        let waiting = schedules.iter().enumerate().take_while(|_| !deadline.has_passed());
        let run = |(index, schedule)| {
            announce(index);
            (self.run)(schedule, detail)
        };
        run_until_failure(waiting, run, is_last)
    }
}

/// Returns the words and the source location of a failure message, without what varies between runs.
fn without_values(message: &str) -> String {
    let mut ends = message.lines().filter_map(|line| Some(line.rsplit_once(" (")?.1));
    let location = ends.find(|end| end.contains(".rs:")).unwrap_or_default();
    let sentence = message.split(['\n', '[', '{']).next().unwrap_or_default();
    let is_value =
        |word: &str| word.contains(|letter: char| letter.is_ascii_digit() || letter == '"');
    let words = sentence.split_whitespace().filter(|word| !is_value(word));
    String::from_iter(words.chain([location]))
}

#[test]
fn failures_differ_by_words_and_location_but_not_by_values() {
    for (first, second, is_same) in [
        ("late by 45.1s (a.rs:1:2)", "late by 500ms (a.rs:1:2)", true),
        ("db-1 lost 9f3a-b (a.rs:1:2)", "db-2 lost c4de-f (a.rs:1:2)", true),
        ("lost [\"a\"] (a.rs:1:2)", "lost [] (a.rs:1:2)", true),
        ("no key \"tea\"", "no key \"milk\"", true),
        ("differ\n left: A\n right: B (a.rs:1:2)", "differ\n left: A\n right: C (a.rs:1:2)", true),
        ("lost (a.rs:1:2)", "lost (a.rs:7:2)", false),
        ("error: refused", "error: timed out", false),
    ] {
        assert_eq!(without_values(first) == without_values(second), is_same, "{first}");
    }
}
