//! Executes the runs of a search, in forked processes or on threads.

use std::collections::BTreeSet;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use harness_env::Lock;
use serde::{Deserialize, Serialize};

use super::controls::Controls;
use super::finding::Finding;
use super::pool::{Obstacle, Pool};
use crate::model::config::Detail;
use crate::model::outcome::{Reason, different_notes, is_inconclusive, not_deterministic};
use crate::model::schedule::Schedule;
use crate::model::steps::Steps;
use crate::model::suite::{Guidance, Role, Usual};
use crate::model::symptom::Symptom;
use crate::runner::stall::INCONCLUSIVE;
use crate::runner::threads::run_until_failure;
use crate::search::shared::origin::Order;
use crate::search::shared::trace::{Allowance, Execution, Trace};
use crate::state::journal;
use harness_wire::Secrets;

pub(crate) type Run<'a> = dyn Fn(&Order) -> Trial + Sync + 'a;

/// How often a wait for a run looks at [`INTERRUPTED`].
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// It ends every search of this process, as its `real_time_limit` would.
pub static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// An interruption, or the end of `real_time_limit` if it has one. The runs that confirm a failure have none.
#[derive(Clone, Copy, Default)]
pub(super) struct Deadline(Option<Instant>);

#[expect(clippy::disallowed_methods, reason = "the user has asked for a limit in real time")]
impl Deadline {
    pub fn after(limit: Option<Duration>) -> Self {
        Deadline(limit.and_then(|limit| Instant::now().checked_add(limit)))
    }

    /// Returns how long to wait before it can have passed.
    pub fn next_look(self) -> Duration {
        let left =
            self.0.map_or(Duration::MAX, |end| end.saturating_duration_since(Instant::now()));
        if INTERRUPTED.load(Ordering::Relaxed) { Duration::ZERO } else { left.min(LOOK_INTERVAL) }
    }

    pub fn has_passed(self) -> bool {
        self.next_look().is_zero()
    }
}

/// The progress of a search.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The number of finished runs.
    #[cfg_attr(not(feature = "images"), expect(dead_code, reason = "only the command shows it"))]
    pub runs: usize,
    /// What it does now.
    pub text: String,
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
    pub steps: Steps,
    /// The numbers that the test of a study has returned.
    pub numbers: Vec<(String, f64)>,
    /// Whether it has random chaos, which has had no effect.
    pub is_harmless: bool,
    /// Those that its failure can quote.
    pub secrets: Secrets,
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
            secrets: if result.is_err() { transcript.secrets.clone() } else { Secrets::default() },
            verdict: match result {
                Ok(_) => transcript.gap.clone().map_or(Verdict::Passed, Verdict::Inconclusive),
                Err(reason) => Verdict::Failed(reason),
            },
            notes: transcript.snapshot.clone(),
            digest: digest.to_string(),
            timeline: transcript.timeline.clone(),
            warnings: transcript.warnings.clone(),
            trace,
            steps: transcript.steps.clone(),
            is_harmless: transcript.has_chaos_effect == Some(false),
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

    /// A run that has neither passed nor failed is inconclusive.
    pub fn has_failed(&self) -> bool {
        self.symptom().is_some() && !self.failure().is_some_and(is_inconclusive)
    }

    pub fn has_crashed(&self) -> bool {
        matches!(self.verdict, Verdict::Crashed(_) | Verdict::Stuck(_))
    }

    /// Returns why a run has not reached the end of its test.
    pub fn reason(&self) -> Option<&Reason> {
        match &self.verdict {
            Verdict::Passed | Verdict::Inconclusive(_) => None,
            Verdict::Failed(reason) | Verdict::Crashed(reason) | Verdict::Stuck(reason) => {
                Some(reason)
            }
        }
    }

    pub fn failure(&self) -> Option<&str> {
        Some(&self.reason()?.message)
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
    pub show_status: &'a (dyn Fn(Status) + Sync),
    /// Takes the number, the schedule and the message of a failed run, before that is shrunk.
    pub on_failure: &'a (dyn Fn(usize, &Schedule, &str) + Sync),
    /// Takes a finding at once, because a CI job can be stopped before the search ends. Returns whether that goes on.
    pub on_finding: &'a (dyn Fn(&Finding) -> bool + Sync),
    pub memory: Lock<Memory>,
}

/// What an [`Executor`] has learnt from its runs.
#[derive(Default)]
pub(super) struct Memory {
    usual: Usual,
    /// Why it cannot execute runs. They then end as at a deadline.
    pub breakdown: Option<std::io::Error>,
}

impl Executor<'_> {
    /// Returns the failure of a test whose second run of a schedule differs from the first.
    pub fn explain_difference(
        &self,
        schedule: &Schedule,
        first: &Trial,
        again: &Trial,
    ) -> Option<String> {
        let difference = first.difference(again)?;
        // Steps take time, so a second run has none until they are needed.
        let third = || first.steps.all.as_ref().and_then(|_| self.run_one(schedule, Detail::STEPS));
        let diff = third().and_then(|third| first.steps.diff(&third.steps));
        Some(not_deterministic(&difference, diff, self.pool.is_none()))
    }

    /// See [`Pool::lacks_baseline`].
    pub fn lacks_baseline(&self, schedule: &Schedule) -> bool {
        self.pool.as_ref().is_some_and(|pool| pool.lock().lacks_baseline(schedule))
    }

    /// See [`Pool::set_baseline`].
    pub fn set_baseline(&self, schedule: &Schedule, cold: &Trial) {
        self.learn_usual(cold);
        if let Some(pool) = &self.pool {
            pool.lock().set_baseline(schedule, cold);
        }
    }

    /// Tells all further runs what a suite does without faults. Returns whether that is news.
    pub fn learn_usual(&self, baseline: &Trial) -> bool {
        let usual = baseline.suite().map_or_default(Usual::of);
        std::mem::replace(&mut self.memory.lock().usual, usual.clone()) != usual
    }

    pub fn obstacle(&self) -> Option<Obstacle> {
        self.pool.as_ref()?.lock().obstacle()
    }

    /// Returns `None` after an interruption.
    pub fn run_one(&self, schedule: &Schedule, detail: Detail) -> Option<Trial> {
        self.run_before(Deadline::default(), schedule, detail)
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
        let order = |schedule: &Schedule| {
            let role = if detail.has_report || schedule.faults.is_empty() {
                Role::Alone
            } else {
                Role::Probe
            };
            Order {
                guidance: Guidance { role, usual: self.memory.lock().usual.clone() },
                ..Order::new(schedule, detail)
            }
        };
        let (orders, mut trials) = (Vec::from_iter(schedules.iter().map(order)), Vec::new());
        loop {
            let (done, is_end) =
                (trials.len(), |trial: &Trial| trial.has_alarm() || is_last(trial));
            trials.extend(
                self.execute(&orders[done..], &is_end, deadline, &|index| announce(done + index)),
            );
            let is_new = trials.len() > done;
            let Some(suspect) = trials.pop_if(|trial| is_new && trial.has_alarm()) else {
                return trials;
            };
            let controls = Controls { executor: self, order: &orders[trials.len()], deadline };
            let Some(judged) = controls.judge(suspect) else { return trials };
            if is_last(trials.push_mut(judged)) {
                return trials;
            }
        }
    }

    /// The same without the [controls](Controls) of a suite.
    pub fn execute(
        &self,
        orders: &[Order],
        is_last: &(dyn Fn(&Trial) -> bool + Sync),
        deadline: Deadline,
        announce: &(dyn Fn(usize) + Sync),
    ) -> Vec<Trial> {
        if self.memory.lock().breakdown.is_some() {
            return Vec::new();
        } else if let Some(pool) = &self.pool {
            let trials = pool.lock().run_until(self.run, orders, is_last, deadline, announce);
            return trials
                .map_err(|error| self.memory.lock().breakdown = Some(error))
                .unwrap_or_default();
        }
        // Nothing can end a thread.
        let waiting = orders.iter().enumerate().take_while(|_| !deadline.has_passed());
        let run = |(index, order)| {
            announce(index);
            (self.run)(order)
        };
        run_until_failure(waiting, run, is_last)
    }
}
