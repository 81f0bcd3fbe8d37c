//! A search for the command `anatomy search`. Its process has no other work, so it forks the runs itself.

use std::io;
use std::path::PathBuf;

use harness_env::Lock;

use super::isolation::Subject;
use super::pool::Pool;
use super::stages::{self, Outcome, Task};
use super::summary::{Finding, Kind};
use super::trial::{Executor, Status};
use crate::model::config::Config;
use crate::model::schedule::Schedule;
use crate::runner::settings::Shard;
use crate::state::directory::{Directory, PARENT};

/// The settings that a test takes from its variables.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The number of parallel runs.
    pub jobs: usize,
    /// The index of a part, and the number of parts.
    pub shard: Option<(usize, usize)>,
    /// The seed of the baseline. Each finding's schedule has it.
    pub seed: Option<u64>,
    /// The directory for logs, files and packets.
    pub artifacts: Option<PathBuf>,
}

/// The user's side of such a search.
pub trait Front: Sync {
    /// Returns the command line that replays a schedule.
    fn replay(&self, schedule: &str) -> String;
    /// Returns the line that says how to keep a schedule.
    fn pin(&self, schedule: &str) -> String;
    /// Takes the progress.
    fn status(&self, status: Status);
    /// Takes the first line and the schedule of a failed run, before that is shrunk.
    fn failure(&self, run: usize, message: &str, schedule: &str);
    /// Takes a finding as soon as it is shrunk. Returns whether the search goes on.
    fn finding(&self, report: Report) -> bool;
}

/// A failure of a search.
#[derive(Clone, Debug)]
pub struct Report {
    /// Whether a fault has caused it. Otherwise the search could say nothing.
    pub is_finding: bool,
    /// Whether a given schedule has failed.
    pub is_pinned: bool,
    /// The reason.
    pub message: String,
    /// The words of the reason that do not vary between runs.
    pub symptom: String,
    /// The minimal schedule.
    pub schedule: Schedule,
    /// The reason, the schedule, the timeline and the replay command.
    pub text: String,
}

/// The result of such a search.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The number of runs, without those that shrink or confirm a failure.
    pub runs: usize,
    /// Those in which a failure of the suite has not counted.
    pub excused: usize,
    /// What was tried, as indented lines.
    pub coverage: String,
    /// The failure that has ended it, unless [`Front::finding`] has got that.
    pub failure: Option<Report>,
    /// What is not simulated faithfully.
    pub warnings: Vec<String>,
    /// What the process of a replay has printed.
    pub output: String,
}

pub(crate) fn search(
    config: &Config,
    subject: &Subject<'_>,
    options: &Options,
    front: &dyn Front,
) -> io::Result<Searched> {
    let temporary = Directory::default();
    let directory = temporary.create("")?;
    *PARENT.lock() = Some(directory.clone());
    let shard =
        options.shard.filter(|(_, count)| *count > 1).map(|(index, count)| Shard { index, count });
    let seed = config.schedule.as_ref().map_or(options.seed, |pin| pin.seed);
    let task = Task { shard, ..Task::new(config, seed.unwrap_or(config.seed)) };
    let report = |finding: &Finding| {
        let line = finding.schedule.one_line();
        let failure =
            finding.clone().into_failure(config.seed, &front.pin(&line), &front.replay(&line));
        Report {
            is_finding: !matches!(finding.kind, Kind::Baseline | Kind::Unusable),
            is_pinned: matches!(finding.kind, Kind::Pinned),
            symptom: finding.symptom(),
            text: failure.to_string(),
            message: failure.message,
            schedule: finding.schedule.clone(),
        }
    };
    (subject.warm_up)();
    let pool = Lock::new(Pool::new(&directory, task.warm_starts, options.jobs));
    let (show_status, on_finding) =
        (&|status| front.status(status), &|finding: &Finding| front.finding(report(finding)));
    let executor = Executor {
        run: subject.run,
        pool: Some(pool),
        show_status,
        on_failure: &|run, schedule, message| {
            front.failure(run, message.lines().next().unwrap_or_default(), &schedule.one_line());
        },
        on_finding,
        recovery: Lock::default(),
    };
    let Outcome { summary, findings, warnings, output, .. } = stages::search(&task, &executor);
    let failure = findings
        .last()
        .filter(|it| !matches!(it.kind, Kind::Found { .. } | Kind::NotShrunk { .. }));
    drop(executor);
    *PARENT.lock() = None;
    Ok(Searched {
        runs: summary.runs,
        excused: summary.tally.suite.excused(),
        coverage: if summary.is_pinned {
            summary.tally.describe()
        } else {
            summary.describe_coverage()
        },
        failure: failure.map(report),
        warnings,
        output,
    })
}
