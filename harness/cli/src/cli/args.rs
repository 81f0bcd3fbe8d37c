//! The options that several commands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::value_parsers;
use harness_explore::sweep::pool;

/// Options of commands that execute one configuration.
#[derive(Args, Clone, Default)]
pub struct RunOptions {
    /// Set the level of a factor or the value of a number; `anatomy list SCENARIO` shows both.
    /// `FACTOR=LEVEL@14:40` also moves the factor's steps to that time, and `step.3=off` leaves out
    /// the third step of the file. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Change the run from a given time on. `14:26=luck:3` switches to other random numbers (luck;
    /// each number gives different ones), and `14:26=luck:3@network` switches only those of the
    /// network. `14:37=FACTOR:LEVEL` changes a level, and `14:37=FACTOR:now` runs the factor's
    /// steps at that time. Can be repeated; the list of changes is called the recipe of the run
    #[arg(long, value_name = "TIME=CHANGE")]
    pub then: Vec<String>,
    /// Stop after this act (one of the scenario's time windows), or at a time such as `12:00:13` or
    /// `+90s`. The final checks do not run
    #[arg(long, value_name = "ACT|TIME")]
    pub until: Option<String>,
}

/// Options of commands that execute many runs, each in a process of its own.
#[derive(Args)]
pub struct WorkerArgs {
    /// Number of parallel runs [default: one for each core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs)]
    pub jobs: Option<usize>,
    /// Start each worker process through this command, such as `srun -n1`, to use other machines
    #[arg(long, value_name = "CMD...")]
    pub through: Option<String>,
    /// Restart a run that takes more real time than this; the command fails after three attempts
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = value_parsers::timeout)]
    worker_timeout: Duration,
    /// The same as --worker-timeout
    #[arg(long, value_name = "DURATION", conflicts_with = "worker_timeout",
          value_parser = value_parsers::timeout)]
    timeout: Option<Duration>,
}

impl WorkerArgs {
    /// Returns the real time after which a worker is lost.
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(self.worker_timeout)
    }

    /// Returns the number of parallel runs.
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(pool::default_jobs)
    }
}

/// The option `--json` of commands whose bare `--json` takes no file.
#[derive(Args)]
pub struct JsonArgs {
    /// Print the result as JSON in place of the usual output; `--json=FILE` writes it to a file
    #[arg(id = "json", long, value_name = "FILE", num_args = 0..=1, require_equals = true,
          default_missing_value = "-")]
    pub path: Option<PathBuf>,
}

/// Options of all analyses.
#[derive(Args)]
pub struct AnalysisArgs {
    #[command(flatten)]
    pub workers: WorkerArgs,
    /// The folder that stores runs and results; a stored run is not repeated [default: .anatomy,
    /// or for `fuzz` without --odds .anatomy/hunt]
    #[arg(long, value_name = "DIR")]
    pub cache: Option<PathBuf>,
    #[command(flatten)]
    pub json: JsonArgs,
}
