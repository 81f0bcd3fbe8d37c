//! Executes runs in forked processes, one for each job, and warm where that gives the same result.
//!
//! A *cold* run starts at the beginning of the test, and defines the result. A *warm* run is a copy of its job's
//! [origin](crate::search::shared::origin). Only a warm run that passes is used:
//!
//! * An origin first repeats the baseline, which has to equal the cold one. It does so again from time to time, which
//!   shows state that its runs pass on to each other.
//! * A warm run that leaves a real file behind is the last one.
//! * A warm run that fails, is inconclusive or crashes is repeated cold, and the two have to be equal.
//! * After a difference or an obstacle, all runs are cold.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use harness_sim::fork::first_readable;

use super::process::Process;
use super::trial::{Deadline, Run, Trial};
use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::runner::settings::WarmStarts;
use crate::search::shared::beginning::Beginning;
use crate::search::shared::origin::{self, Order, Reply};

/// An origin repeats the baseline after its first other run, and then after this many.
const CHECK_INTERVAL: usize = 64;

pub(super) struct Pool {
    jobs: Vec<Job>,
    setting: WarmStarts,
    /// The run whose beginning the origins have.
    baseline: Option<Baseline>,
    obstacle: Option<Obstacle>,
}

/// Why all further runs are cold.
#[derive(Clone)]
pub(super) struct Obstacle {
    pub reason: String,
    /// Whether a warm run has had a wrong result, so that earlier ones may have passed wrongly.
    pub taints_results: bool,
}

struct Baseline {
    schedule: Schedule,
    beginning: Beginning,
    cold: Trial,
}

struct Job {
    stem: PathBuf,
    origin: Option<Origin>,
    step: Option<Step>,
    /// The order with its position in the batch. A step without one only keeps the origin alive.
    order: Option<(usize, Order)>,
}

struct Origin {
    process: Process,
    stream: UnixStream,
    /// The number of its orders so far.
    orders: usize,
    _files: TemporaryFiles,
}

/// The list of an origin's temporary files. They are removed after its process has ended.
struct TemporaryFiles(PathBuf);

impl Drop for TemporaryFiles {
    fn drop(&mut self) {
        let paths = serde_json::from_slice::<Vec<PathBuf>>(&fs::read(&self.0).unwrap_or_default());
        for path in paths.iter().flatten().chain([&self.0]) {
            _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
        }
    }
}

enum Step {
    /// An origin repeats the baseline.
    Check,
    Warm,
    /// With the warm run that it confirms.
    Cold(Process, Option<Box<Trial>>),
}

impl Pool {
    /// The runs leave their results in `directory`.
    pub fn new(directory: &Path, setting: WarmStarts, jobs: usize) -> Self {
        let job = |index: usize| {
            let stem = directory.join(index.to_string());
            Job { stem, origin: None, step: None, order: None }
        };
        let jobs = (0..jobs).map(job).collect();
        Pool { jobs, setting, baseline: None, obstacle: None }
    }

    pub fn obstacle(&self) -> Option<Obstacle> {
        self.obstacle.clone()
    }

    /// Returns whether the runs that begin like this one could be warm, but are not.
    pub fn lacks_baseline(&self, schedule: &Schedule) -> bool {
        self.setting != WarmStarts::Off && self.obstacle.is_none() && !self.shares(schedule)
    }

    /// From now on, the runs that begin like this cold one are warm, and no others.
    pub fn set_baseline(&mut self, schedule: &Schedule, cold: &Trial) {
        let Some(beginning) = cold.trace.beginning.filter(|_| self.lacks_baseline(schedule)) else {
            return;
        };
        for job in &mut self.jobs {
            assert!(job.order.is_none(), "no batch is running");
            job.step = None;
            job.origin = None;
        }
        self.baseline =
            Some(Baseline { schedule: schedule.clone(), beginning, cold: cold.clone() });
    }

    fn shares(&self, schedule: &Schedule) -> bool {
        let shares =
            |baseline: &Baseline| baseline.beginning.is_shared(&baseline.schedule, schedule);
        self.baseline.as_ref().is_some_and(shares)
    }

    /// See [`Executor::execute`](super::trial::Executor::execute).
    pub fn run_until(
        &mut self,
        run: &Run<'_>,
        orders: &[Order],
        is_last: &dyn Fn(&Trial) -> bool,
        deadline: Deadline,
        announce: &dyn Fn(usize),
    ) -> io::Result<Vec<Trial>> {
        let mut trials = Vec::new();
        let mut early = BTreeMap::new();
        let mut started = 0;
        let mut end = orders.len();
        while trials.len() < end {
            while started < end
                && !deadline.has_passed()
                && let Some(index) = self.jobs.iter().position(|job| job.step.is_none())
            {
                self.jobs[index].order = Some((started, orders[started].clone()));
                self.start(run, index)?;
                started += 1;
            }
            announce(trials.len());
            let Some(index) = self.first_ready(deadline)? else { break };
            if let Some((position, trial)) = self.advance(run, index)? {
                if is_last(&trial) {
                    end = end.min(position + 1);
                }
                early.insert(position, trial);
            }
            while trials.len() < end
                && let Some(trial) = early.remove(&trials.len())
            {
                trials.push(trial);
            }
        }
        for job in &mut self.jobs {
            job.order = None;
            // Ending a warm run would cost its origin.
            job.step.take_if(|step| matches!(step, Step::Cold(..)));
        }
        Ok(trials)
    }

    /// Waits for a job whose step has ended.
    fn first_ready(&self, deadline: Deadline) -> io::Result<Option<usize>> {
        let busy = self.jobs.iter().enumerate();
        let (indexes, endings): (Vec<_>, Vec<_>) =
            busy.filter_map(|(index, job)| Some((index, job.ending()?))).unzip();
        loop {
            let ready = first_readable(&endings, Some(deadline.next_look()))?;
            if ready.is_some() || deadline.has_passed() {
                return Ok(ready.map(|ready| indexes[ready]));
            }
        }
    }

    /// Takes the first step of a job's order, if it has one.
    fn start(&mut self, run: &Run<'_>, index: usize) -> io::Result<()> {
        if self.obstacle.is_some() {
            self.jobs[index].origin = None;
        }
        let Some((_, order)) = &self.jobs[index].order else { return Ok(()) };
        // A report has the messages and the output of the whole run.
        if self.obstacle.is_some() || order.detail.has_report || !self.shares(&order.schedule) {
            return self.jobs[index].start_cold(run, None);
        }
        let baseline = self.baseline.as_ref().expect("the order shares its beginning");
        self.jobs[index].start_warm(run, &baseline.schedule)
    }

    /// Ends a job's step. Returns the result of its order, or else takes the next step.
    fn advance(&mut self, run: &Run<'_>, index: usize) -> io::Result<Option<(usize, Trial)>> {
        let job = &mut self.jobs[index];
        match job.step.take().expect("an idle job is never ready") {
            Step::Check => {
                let cold = &self.baseline.as_ref().expect("an origin has a baseline").cold;
                let obstacle = match job.finish_warm()? {
                    Ok(warm) => compare(&warm, cold, "the baseline"),
                    Err(reason) => Some(Obstacle { reason, taints_results: false }),
                };
                self.meet(obstacle);
                self.start(run, index)?;
            }
            Step::Warm => match job.finish_warm()? {
                Ok(warm) if warm.has_passed() && self.setting != WarmStarts::Verify => {
                    return Ok(job.deliver(Trial { is_warm: true, ..warm }));
                }
                Ok(warm) => job.start_cold(run, Some(warm))?,
                Err(reason) => {
                    self.meet(Some(Obstacle { reason, taints_results: false }));
                    self.start(run, index)?;
                }
            },
            Step::Cold(process, warm) => {
                let (position, order) = job.order.take().expect("it would have been dropped");
                let mut cold = process.finish(order.detail.has_report)?;
                if let Some(warm) = warm {
                    let obstacle =
                        compare(&warm, &cold, &format!("`{}`", order.schedule.one_line()));
                    cold.is_warm = obstacle.is_none();
                    self.meet(obstacle);
                }
                return Ok(Some((position, cold)));
            }
        }
        Ok(None)
    }

    /// Keeps the first obstacle, unless a later one is worse.
    fn meet(&mut self, obstacle: Option<Obstacle>) {
        let weight = |obstacle: &Option<Obstacle>| obstacle.as_ref().map(|it| it.taints_results);
        if weight(&obstacle) > weight(&self.obstacle) {
            self.obstacle = obstacle;
        }
    }
}

impl Job {
    fn ending(&self) -> Option<BorrowedFd<'_>> {
        Some(match self.step.as_ref()? {
            Step::Cold(process, _) => process.ending(),
            Step::Check | Step::Warm => {
                self.origin.as_ref().expect("it makes the run").stream.as_fd()
            }
        })
    }

    fn deliver(&mut self, trial: Trial) -> Option<(usize, Trial)> {
        self.order.take().map(|(position, _)| (position, trial))
    }

    fn start_cold(&mut self, run: &Run<'_>, warm: Option<Trial>) -> io::Result<()> {
        if let Some((_, order)) = &self.order {
            let process = Process::start(&self.stem, order.detail.has_report, || run(order))?;
            self.step = Some(Step::Cold(process, warm.map(Box::new)));
        }
        Ok(())
    }

    fn start_warm(&mut self, run: &Run<'_>, baseline: &Schedule) -> io::Result<()> {
        let check = Order::new(baseline, Detail::RESULT);
        let (mut origin, step, order) = match (self.origin.take(), &self.order) {
            (Some(origin), _) if origin.orders % CHECK_INTERVAL == 2 => {
                (origin, Step::Check, &check)
            }
            (Some(origin), Some((_, order))) => (origin, Step::Warm, order),
            _ => (Origin::start(&self.stem, run, &check)?, Step::Check, &check),
        };
        origin.orders += 1;
        // If the origin has ended, the end of its stream shows that.
        _ = origin::send(&origin.stream, order);
        self.origin = Some(origin);
        self.step = Some(step);
        Ok(())
    }

    /// The inner error says why runs cannot be copied.
    fn finish_warm(&mut self) -> io::Result<Result<Trial, String>> {
        let origin = self.origin.take().expect("it has made the run");
        Ok(match origin::receive::<Reply>(&origin.stream) {
            Ok(Ok(())) => {
                let trial = self.origin.insert(origin).process.take_result()?;
                trial.trace.leak.clone().map_or(Ok(trial), Err)
            }
            Ok(Err(reason)) => Err(reason),
            Err(_) => match origin.process.finish(false)? {
                trial if trial.has_crashed() => Ok(trial),
                _ => Err("the process of the snapshot has ended early".to_owned()),
            },
        })
    }
}

impl Origin {
    fn start(stem: &Path, run: &Run<'_>, baseline: &Order) -> io::Result<Self> {
        let (stream, other) = UnixStream::pair()?;
        let name = format!("origin-{}", stem.file_name().unwrap_or_default().display());
        let list = stem.with_file_name(format!("{name}-files"));
        let process = Process::start(&stem.with_file_name(name), false, || {
            origin::become_origin(other, list.clone());
            run(baseline)
        })?;
        Ok(Origin { process, stream, orders: 0, _files: TemporaryFiles(list) })
    }
}

/// `subject` names their schedule.
fn compare(warm: &Trial, cold: &Trial, subject: &str) -> Option<Obstacle> {
    if warm.has_crashed() {
        let failure = warm.failure().unwrap_or_default();
        let reason = format!("only a warm run of {subject} has crashed: {failure}");
        return (!cold.has_crashed()).then_some(Obstacle { reason, taints_results: false });
    }
    let is_equal = warm.digest == cold.digest
        && warm.notes == cold.notes
        && warm.gap() == cold.gap()
        && warm.symptom() == cold.symptom();
    let reason = format!("a warm run of {subject} differs from the cold one");
    (!is_equal).then_some(Obstacle { reason, taints_results: true })
}
