//! A search for the command `anatomy search`. Its process has no other work, so it forks the runs itself.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use harness_env::Lock;
use serde::Serialize;

use super::coverage::State;
use super::finding::{Finding, Kind};
use super::isolation::Subject;
use super::pool::Pool;
use super::stages::{self, Outcome, Task};
use super::summary::{Coverage, Search};
use super::trial::{Executor, INTERRUPTED, Status};
use crate::model::config::Config;
use crate::model::place::PlaceKind;
use crate::model::schedule::Schedule;
use crate::model::symptom::Symptom;
use crate::model::wording::Wording;
use crate::runner::activity;
use crate::runner::settings::Shard;
use crate::state::directory::{Directory, PARENT};
use harness_wire::Secrets;

/// The settings that a test takes from its variables.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of parallel runs.
    pub jobs: usize,
    /// The index of a part, and the number of parts.
    pub shard: Option<(usize, usize)>,
    /// The seed of the baseline. Each finding's schedule has it.
    pub seed: Option<u64>,
    /// The directory for logs, files and packets.
    pub artifacts: Option<PathBuf>,
    /// The names of the settings in messages.
    pub wording: &'static dyn Wording,
    /// Those that no program has among its words or variables.
    pub secrets: Secrets,
}

/// The directory of the command's searches. It is removed when this is dropped.
#[derive(Debug)]
pub struct Workspace {
    path: PathBuf,
    _directory: Directory,
}

impl Workspace {
    /// Creates it.
    ///
    /// # Errors
    /// The temporary directory cannot be written.
    pub fn new() -> io::Result<Self> {
        let directory = Directory::default();
        let path = directory.create("")?;
        *PARENT.lock() = Some(path.clone());
        activity::keep_in(&path);
        Ok(Workspace { path, _directory: directory })
    }

    /// Returns a function that says what slow work is under way, as the end of a line of progress.
    pub fn activity(&self) -> impl Fn() -> String + Send + use<> {
        let path = self.path.clone();
        move || activity::read(&path)
    }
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

/// What a failure of a search means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// A schedule of the search has caused it.
    Found,
    /// A given schedule has failed.
    Pinned,
    /// The search can say nothing.
    Inconclusive,
    /// A program or a run cannot even start.
    CannotStart,
}

/// A failure of a search. Its texts have no secrets, except for the last two.
#[derive(Clone, Debug)]
pub struct Report {
    /// What it means.
    pub meaning: Meaning,
    /// The reason.
    pub message: String,
    /// The words of the reason that do not vary between runs.
    pub title: String,
    /// The minimal schedule.
    pub schedule: Schedule,
    /// The reason, the schedule, the timeline and the replay command.
    pub text: String,
    /// The title, for comparisons.
    pub unmasked_title: String,
    /// The reason, for comparisons.
    pub unmasked_message: String,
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
    /// The same for other programs.
    pub tried: Tried,
    /// The failure that has ended it, unless [`Front::finding`] has got that.
    pub failure: Option<Report>,
    /// What is not simulated faithfully.
    pub warnings: Vec<String>,
    /// What the process of a replay has printed.
    pub output: String,
}

/// What a search has tried. `docs/search.md` documents these keys of the command's result.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Tried {
    places: Vec<TriedPlace>,
    schedules: BTreeMap<&'static str, Coverage>,
    excuses: BTreeMap<String, usize>,
    excused_checks: BTreeMap<String, usize>,
}

#[derive(Clone, Debug, Serialize)]
struct TriedPlace {
    kind: PlaceKind,
    name: String,
    state: State,
}

impl Tried {
    fn new(summary: &Search, secrets: &Secrets) -> Self {
        let (Search { singles, pairs, triples, stalls, dates, .. }, suite) =
            (summary, &summary.tally.suite);
        let places = summary.places.states(suite);
        let mask = |counts: &BTreeMap<String, usize>| {
            counts.iter().map(|(text, runs)| (secrets.mask(text), *runs)).collect()
        };
        let schedules = [
            ("singles", singles),
            ("pairs", pairs),
            ("triples", triples),
            ("stalls", stalls),
            ("dates", dates),
        ];
        Tried {
            places: places
                .map(|(place, state)| TriedPlace {
                    kind: place.kind,
                    name: secrets.mask(&place.name),
                    state,
                })
                .collect(),
            schedules: schedules.map(|(name, coverage)| (name, *coverage)).into(),
            excuses: mask(&suite.excuses),
            excused_checks: mask(&suite.excused_checks),
        }
    }
}

pub(crate) fn search(
    config: &Config,
    subject: &Subject<'_>,
    (workspace, options): (&Workspace, &Options),
    front: &dyn Front,
) -> Searched {
    let shard =
        options.shard.filter(|(_, count)| *count > 1).map(|(index, count)| Shard { index, count });
    let seed = config.schedule.as_ref().map_or(options.seed, |pin| pin.seed);
    let task = Task { shard, ..Task::new(config, seed.unwrap_or(config.seed)) };
    let report = |finding: &Finding| {
        let line = finding.schedule.one_line();
        let failure = finding.clone().into_failure(config, &front.pin(&line), &front.replay(&line));
        let meaning = match finding.kind {
            _ if finding.reason.cannot_start => Meaning::CannotStart,
            Kind::Found { .. } | Kind::NotShrunk { .. } => Meaning::Found,
            Kind::Pinned => Meaning::Pinned,
            Kind::Baseline | Kind::Unusable => Meaning::Inconclusive,
        };
        Report {
            meaning,
            title: finding.title.clone(),
            text: failure.to_string(),
            message: if meaning == Meaning::CannotStart {
                finding.message.clone()
            } else {
                failure.message
            },
            schedule: finding.schedule.clone(),
            unmasked_title: Symptom::of(&finding.reason).title,
            unmasked_message: finding.reason.message.clone(),
        }
    };
    (subject.warm_up)();
    let pool = Lock::new(Pool::new(&workspace.path, task.warm_starts, options.jobs));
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
        memory: Lock::default(),
    };
    let Outcome { mut summary, findings, warnings, output, .. } = stages::search(&task, &executor);
    let failure = findings
        .last()
        .filter(|it| !matches!(it.kind, Kind::Found { .. } | Kind::NotShrunk { .. }));
    summary.is_out_of_time &= !INTERRUPTED.load(Ordering::Relaxed);
    let coverage = match summary.is_pinned {
        true => summary.tally.describe(),
        false => summary.describe_coverage(config.wording),
    };
    Searched {
        runs: summary.runs,
        excused: summary.tally.suite.excused(),
        coverage: config.secrets.mask(&coverage),
        tried: Tried::new(&summary, &config.secrets),
        failure: failure.map(report),
        warnings,
        output: config.secrets.mask(&output),
    }
}
