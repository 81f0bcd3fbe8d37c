//! The functions that execute runs: in this process, and in the workers of an analysis.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::args::WorkerArgs;
use super::request;
use harness_explore::runs::{Execute, ExecuteFamily, ProgressReporter, RunCache, Runs};
use harness_explore::sweep::pool;
use harness_explore::workers::{Failure, Workers};
use harness_scenario::{Outcome, Request, RunError};
use harness_world::Inspection;

/// Executes a run in this process.
#[derive(Clone, Copy)]
pub enum Runner {
    /// The simulator.
    Simulator,
    /// A function that simulates nothing.
    #[cfg(test)]
    Fake(fn(&Request) -> Result<Outcome, String>),
}

impl Runner {
    /// Executes a request on a new thread.
    pub fn execute(self, request: Request) -> Result<Outcome, RunError> {
        match self {
            Runner::Simulator => pool::execute(harness_world::run, request),
            #[cfg(test)]
            Runner::Fake(run) => pool::execute(run, request).map_err(RunError::Failed),
        }
    }

    /// As [`Runner::execute`], and looks inside the run.
    pub fn inspect(self, request: Request, inspection: Inspection) -> Result<Outcome, RunError> {
        match self {
            Runner::Simulator => {
                pool::execute(|request| harness_world::inspect(request, inspection), request)
            }
            #[cfg(test)]
            Runner::Fake(_) => self.execute(request),
        }
    }
}

/// Becomes true when a worker cannot run a real program. The analyses pass on only the text of that error.
pub type CannotRun = Arc<AtomicBool>;

/// Executes runs.
pub struct Engine {
    /// Executes a run from its start.
    pub execute: Box<Execute<'static>>,
    /// Executes runs with a common beginning, if the workers can.
    pub execute_family: Option<Box<ExecuteFamily<'static>>>,
    /// The value of `--search-luck`.
    pub luck_tries: Option<usize>,
}

impl Engine {
    /// Executes each run with `execute`.
    pub fn new(execute: Box<Execute<'static>>) -> Self {
        Engine { execute, execute_family: None, luck_tries: None }
    }

    /// Executes runs in worker processes. Runs with a common beginning share a worker.
    pub fn of_workers(args: &WorkerArgs, cannot_run: CannotRun) -> Self {
        let single = workers(args);
        let forking = single.clone();
        Engine {
            execute_family: Some(Box::new(move |all, receive| {
                forking.execute_family(all, receive)
            })),
            ..Engine::new(Box::new(move |request| {
                single.execute(request).map_err(|failure| {
                    cannot_run
                        .fetch_or(matches!(failure, Failure::CannotRun(_)), Ordering::Relaxed);
                    failure.into_text()
                })
            }))
        }
    }

    /// Returns the runs of a cache, which this engine completes.
    pub fn runs<'a>(
        &'a self,
        cache: RunCache,
        jobs: usize,
        progress: &'a dyn ProgressReporter,
    ) -> Runs<'a> {
        let runs =
            Runs::new(cache, &self.execute, jobs, progress).with_luck_search(self.luck_tries);
        match &self.execute_family {
            Some(execute_family) => runs.with_families(execute_family),
            None => runs,
        }
    }
}

fn workers(args: &WorkerArgs) -> Workers {
    let running = PathBuf::from(request::RUNNING_PROGRAM);
    Workers {
        program: match args.through {
            Some(_) => std::env::current_exe().unwrap_or(running),
            None => running,
        },
        build: request::program_hash(),
        launcher: args.through.clone(),
        timeout: args.timeout(),
    }
}
