//! The functions that execute runs: in this process, and in the workers of an analysis.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::args::WorkerArgs;
use super::request;
use harness_explore::runs::{Execute, ExecuteFamily, ProgressReporter, RunCache, Runs};
use harness_explore::sweep::pool;
use harness_explore::workers::{Failure, Workers};
use harness_scenario::internal::RunError;
use harness_scenario::outcome::migration;
use harness_scenario::{Outcome, Request};
use harness_world::Inspection;

/// Executes a run in this process.
#[derive(Clone, Copy)]
pub enum Runner {
    /// The simulator.
    Simulator,
    /// The function of another program. Its errors are strings.
    Given(harness_scenario::Runner),
}

impl Runner {
    /// Executes a request on a new thread.
    pub fn execute(self, request: Request) -> Result<Outcome, RunError> {
        let Runner::Given(runner) = self else {
            return pool::execute_with(harness_world::try_run, request);
        };
        pool::execute(runner, request).map_err(migration::run_error)
    }

    /// As [`Runner::execute`], and looks inside the run if this is the simulator.
    pub fn inspect(self, request: Request, inspection: Inspection) -> Result<Outcome, RunError> {
        match self {
            Runner::Given(_) => self.execute(request),
            Runner::Simulator => {
                pool::execute_with(|it| harness_world::inspect(it, inspection), request)
            }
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

    /// Executes each run in a process of its own.
    pub fn of_workers(args: &WorkerArgs, cannot_run: CannotRun) -> Self {
        let workers = workers(args);
        Engine::new(Box::new(move |request| {
            workers.execute_or_failure(request).map_err(|failure| {
                cannot_run.fetch_or(matches!(failure, Failure::CannotRun(_)), Ordering::Relaxed);
                failure.into_text()
            })
        }))
    }

    /// As [`Engine::of_workers`], but runs with a common beginning share a worker.
    pub fn of_forking_workers(args: &WorkerArgs, cannot_run: CannotRun) -> Self {
        let workers = workers(args);
        Engine {
            execute_family: Some(Box::new(move |all, receive| {
                workers.execute_family(all, receive)
            })),
            ..Engine::of_workers(args, cannot_run)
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
