//! The options that several commands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::value_parsers;
use harness_explore::sweep::pool;

/// Options of commands that execute one configuration.
#[derive(Args, Clone, Default)]
pub struct RunOptions {
    /// Set a factor's level or a number's value; `anatomy list SCENARIO` shows both.
    /// `FACTOR=LEVEL@14:40` also moves the factor's steps to that time, and `step.3=off` skips the
    /// third step in the file. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Change the run at a given time. `14:26=luck:3` reseeds all random streams with 3, and
    /// `14:26=luck:3@network` reseeds only the network's. `14:37=FACTOR:LEVEL` changes a level, and
    /// `14:37=FACTOR:now` runs the factor's steps at that time. Can be repeated; together, the
    /// changes form the run's recipe
    #[arg(long, value_name = "TIME=CHANGE")]
    pub then: Vec<String>,
    /// Stop after this act (one of the scenario's time windows), or at a time such as `12:00:13` or
    /// `+90s`. The final checks do not run
    #[arg(long, value_name = "ACT|TIME")]
    pub until: Option<String>,
}

/// Output options shared by `run` and `replay`.
#[derive(Args)]
pub struct OutputArgs {
    /// Save the logs, history, timeline and disks in this directory. It must be new, empty, or from
    /// an earlier --artifacts
    #[arg(long, value_name = "DIR")]
    pub artifacts: Option<PathBuf>,
    /// Print only the result: the verdict for `run`, or whether the digest matches for `replay`
    #[arg(long, short)]
    pub quiet: bool,
    /// Print the full report, with the timeline, service metrics and verdict
    #[arg(long, short, conflicts_with = "quiet")]
    pub verbose: bool,
    /// Print the full report without folding similar timeline entries
    #[arg(long, conflicts_with = "quiet")]
    pub full_timeline: bool,
}

/// Options of commands that execute many runs, each in a process of its own.
#[derive(Args)]
pub struct WorkerArgs {
    /// Number of parallel runs [default: one per core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs)]
    pub jobs: Option<usize>,
    /// Start each worker process through this command, such as `srun -n1`, to use other machines
    #[arg(long, value_name = "CMD...")]
    pub through: Option<String>,
    /// Restart a run that exceeds this wall-clock time. The command fails after three attempts
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = value_parsers::timeout)]
    worker_timeout: Duration,
}

impl WorkerArgs {
    /// Returns the real time after which a worker is lost.
    pub fn timeout(&self) -> Duration {
        self.worker_timeout
    }

    /// Returns the number of parallel runs.
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(pool::default_jobs)
    }
}

/// The option `--json` of commands whose bare `--json` takes no file.
#[derive(Args)]
pub struct JsonArgs {
    /// Print the result as JSON instead of the usual output; `--json=FILE` writes it to a file
    #[arg(id = "json", long, value_name = "FILE", num_args = 0..=1, require_equals = true,
          default_missing_value = "-")]
    pub path: Option<PathBuf>,
}

/// Options of all analyses.
#[derive(Args)]
pub struct AnalysisArgs {
    #[command(flatten)]
    pub workers: WorkerArgs,
    /// Cache directory for runs and results. Cached runs are not repeated [default: .anatomy, or
    /// .anatomy/hunt for `fuzz` without --odds]
    #[arg(long, value_name = "DIR")]
    pub cache: Option<PathBuf>,
    #[command(flatten)]
    pub json: JsonArgs,
}
