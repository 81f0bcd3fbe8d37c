//! The functions that execute the runs of an analysis.

use std::path::PathBuf;

use super::args::WorkerArgs;
use super::request;
use harness_explore::runs::{Execute, ExecuteFamily, ProgressReporter, RunCache, Runs};
use harness_explore::workers::Workers;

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
    pub fn of_workers(args: &WorkerArgs) -> Self {
        let workers = workers(args);
        Engine::new(Box::new(move |request| workers.execute(request)))
    }

    /// As [`Engine::of_workers`], but runs with a common beginning share a worker.
    pub fn of_forking_workers(args: &WorkerArgs) -> Self {
        let workers = workers(args);
        let others = workers.clone();
        Engine {
            execute_family: Some(Box::new(move |all, receive| others.execute_family(all, receive))),
            ..Engine::new(Box::new(move |request| workers.execute(request)))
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
        timeout: args.timeout,
    }
}
