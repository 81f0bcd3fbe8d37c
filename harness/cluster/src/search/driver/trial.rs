//! Executes the runs of a search, in forked processes or on threads.

use std::collections::BTreeSet;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use harness_env::Lock;
use serde::{Deserialize, Serialize};

use super::pool::{Obstacle, Pool};
use crate::model::config::Detail;
use crate::model::outcome::{Reason, different_notes};
use crate::model::schedule::Schedule;
use crate::runner::stall::INCONCLUSIVE;
use crate::runner::threads::run_until_failure;
use crate::search::shared::trace::{Allowance, Execution, Trace};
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

/// How a run has ended.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) enum Verdict {
    #[default]
    Passed,
    /// It has passed, but that means nothing.
    Inconclusive(String),
    Failed(Reason),
    /// Its process has ended early, which loses the trace.
    Crashed(Reason),
    /// The same, because it got stuck in a way that a real system would not. That is neither a pass nor a failure.
    Stuck(Reason),
}

/// What tells a failure from others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Symptom {
    /// The first words of its message, without what varies between runs.
    words: String,
    location: Option<String>,
}

/// Identifies the case that a run has tested.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    failure: Option<String>,
    notes: String,
    digest: String,
    allowances: BTreeSet<Allowance>,
}

/// The result of one run.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Trial {
    pub verdict: Verdict,
    pub notes: String,
    pub digest: String,
    pub timeline: String,
    pub warnings: Vec<String>,
    pub trace: Trace,
    /// What a forked run has printed.
    pub output: String,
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
            verdict: match result {
                Ok(_) => transcript.gap.clone().map_or(Verdict::Passed, Verdict::Inconclusive),
                Err(reason) => Verdict::Failed(reason),
            },
            notes: transcript.snapshot.clone(),
            digest: digest.to_string(),
            timeline: transcript.timeline.clone(),
            warnings: transcript.warnings.clone(),
            trace,
            ..Trial::default()
        }
    }

    /// The simulator and the Rust runtime print their reason last.
    pub(super) fn crashed(status: ExitStatus, output: &str, lines: &str) -> Self {
        let reason = output.lines().rfind(|line| !line.trim().is_empty());
        let reason = reason.map_or_default(|line| format!(", after printing: {line}"));
        let reason = Reason::from(format!("the run's process ended early ({status}){reason}"));
        let verdict = match status.code() {
            Some(INCONCLUSIVE) => Verdict::Stuck(reason),
            _ => Verdict::Crashed(reason),
        };
        Trial { verdict, timeline: journal::of_crashed_run(lines), ..Trial::default() }
    }

    pub fn has_passed(&self) -> bool {
        matches!(self.verdict, Verdict::Passed)
    }

    pub fn has_crashed(&self) -> bool {
        matches!(self.verdict, Verdict::Crashed(_) | Verdict::Stuck(_))
    }

    /// Returns the message of a run that has not reached the end of its test.
    pub fn failure(&self) -> Option<&str> {
        match &self.verdict {
            Verdict::Passed | Verdict::Inconclusive(_) => None,
            Verdict::Failed(reason) | Verdict::Crashed(reason) | Verdict::Stuck(reason) => {
                Some(&reason.message)
            }
        }
    }

    /// Returns why its pass means nothing.
    pub fn gap(&self) -> Option<&str> {
        if let Verdict::Inconclusive(gap) = &self.verdict { Some(gap) } else { None }
    }

    /// Returns `None` if it has not failed.
    pub fn symptom(&self) -> Option<Symptom> {
        match &self.verdict {
            Verdict::Failed(reason) | Verdict::Crashed(reason) => Some(Symptom::of(reason)),
            Verdict::Passed | Verdict::Inconclusive(_) | Verdict::Stuck(_) => None,
        }
    }

    /// Returns `None` if it has crashed.
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        (!self.has_crashed()).then(|| Fingerprint {
            failure: self.failure().map(str::to_owned),
            notes: self.notes.clone(),
            digest: self.digest.clone(),
            allowances: self.trace.allowances.clone(),
        })
    }

    /// Says how a second run of the same schedule differs.
    pub fn difference(&self, again: &Trial) -> Option<String> {
        match (self.failure(), again.failure()) {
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

impl Symptom {
    fn of(Reason { message, location }: &Reason) -> Self {
        let sentence = message.split(['\n', '[', '{']).next().unwrap_or_default();
        let is_value =
            |word: &str| word.contains(|letter: char| letter.is_ascii_digit() || letter == '"');
        let words = sentence.split_whitespace().filter(|word| !is_value(word)).collect();
        Symptom { words, location: location.clone() }
    }
}

#[test]
fn failures_differ_by_words_and_location_but_not_by_values() {
    let at = |message: &str, location: &str| {
        Symptom::of(&Reason { message: message.to_owned(), location: Some(location.to_owned()) })
    };
    for (first, second, is_same) in [
        ("late by 45.1s", "late by 500ms", true),
        ("db-1 lost 9f3a-b", "db-2 lost c4de-f", true),
        ("lost [\"a\"]", "lost []", true),
        ("no key \"tea\"", "no key \"milk\"", true),
        ("differ\n left: A\n right: B", "differ\n left: A\n right: C", true),
        ("a peer failed (b.rs:1:2)", "a peer failed (b.rs:9:2)", true),
        ("error: refused", "error: timed out", false),
    ] {
        assert_eq!(at(first, "a.rs:1:2") == at(second, "a.rs:1:2"), is_same, "{first}");
    }
    assert_ne!(at("lost", "a.rs:1:2"), at("lost", "a.rs:7:2"));
}
