//! The arguments of the command line. Scripts rely on them: a renamed command or option keeps its
//! old name as an alias.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use super::test::args::TestArgs;
use super::value_parsers::{self, Shard};
use harness_analysis::cutsets::BarrierSearch;
use harness_explore::sweep::pool;
use harness_report::export::Period;
use harness_scenario::outcome::Severity;

/// Tests operators on a simulated cluster, replays production outages on it and explains their causes.
#[derive(Parser)]
#[command(name = "anatomy", version, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Subcommand)]
pub enum Command {
    /// Test an unchanged operator, in any language, under fault schedules in virtual time
    Test(Box<TestArgs>),
    /// List the scenarios with their factors and levels
    List(ListArgs),
    /// Write a scenario file to start from
    New(NewArgs),
    /// Check a scenario file and its settings without a run
    Check(CheckArgs),
    /// Run a scenario and print what happened (the default without a command)
    Run(RunArgs),
    /// Repeat a run and check that it is the same; otherwise print the first different event
    Replay(ReplayArgs),
    /// Run a scenario with many seeds, one line of JSON for each; continues an interrupted sweep
    Sweep(SweepArgs),
    /// Run each seed in two processes and beside other runs, and compare
    Verify(VerifyArgs),
    /// Explain one run: which single changes would have prevented its outage
    Explain(ExplainArgs),
    /// Find the minimal sets of conditions that cause the outage, and the fixes that prevent it
    #[command(alias = "lattice", mut_arg("cache", |arg| arg.alias("out")))]
    Cutsets(CutsetsArgs),
    /// Compare policies for operators over the same seeds
    #[command(alias = "league", mut_arg("cache", |arg| arg.alias("out")))]
    Compare(CompareArgs),
    /// Run a covering array: rows in which every pair or triple of levels occurs
    #[command(mut_arg("cache", |arg| arg.alias("runs")))]
    Cover(CoverArgs),
    /// Inject random faults into a healthy scenario and shrink each failure to a minimal schedule
    #[command(alias = "hunt", mut_arg("cache", |arg| arg.alias("out")))]
    Fuzz(FuzzArgs),
    /// Run a scenario and write a report: one HTML file without external resources
    Report(ReportArgs),
    /// Run a scenario and write it in the format of another tool
    #[command(subcommand)]
    Export(ExportCommand),
    /// Join files of `sweep` or `cover`, each run once; fails if a run has two digests
    Merge(MergeArgs),
    /// Execute one run for another program: a question on standard input, a row on standard output
    Answer,
    /// Execute runs with a common beginning for an analysis
    #[command(hide = true)]
    AnswerFamily,
    /// Execute schedules for `anatomy test --through`
    #[command(hide = true)]
    TestWorker,
}

/// Options of commands that execute one configuration.
#[derive(Args, Clone, Default)]
pub struct RunOptions {
    /// Set the level of a factor or the value of a number; see `anatomy list`. `step.3=off` leaves
    /// out the third step of the file
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// From a time on, other luck (`14:26=luck:3`, `14:26=luck:3@network`) or another level of a step
    /// (`14:37=apiserver-restart:off`; `now` runs the step at that time); repeatable
    #[arg(long, value_name = "TIME=CHANGE")]
    pub then: Vec<String>,
    /// Stop after this act
    #[arg(long, value_name = "ACT")]
    pub until: Option<String>,
}

/// Options of commands that execute many runs, each in a process of its own.
#[derive(Args)]
pub struct WorkerArgs {
    /// Number of parallel runs [default: one for each core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs)]
    pub jobs: Option<usize>,
    /// A command that starts the process of each run, for example on another machine: `srun -n1`
    #[arg(long, value_name = "CMD...")]
    pub through: Option<String>,
    /// Start a run again if it takes longer than this, three times at most
    #[arg(long, value_name = "DURATION", default_value = "1h",
          value_parser = value_parsers::timeout)]
    pub timeout: Duration,
}

impl WorkerArgs {
    /// Returns the number of parallel runs.
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(pool::default_jobs)
    }
}

#[derive(Args)]
pub struct ListArgs {
    /// The name of a built-in scenario, or the path of a file [default: all built-in scenarios]
    pub scenario: Option<String>,
}

#[derive(Args)]
pub struct NewArgs {
    /// The name of the scenario: the file is NAME.toml, and must not exist
    pub name: String,
    /// A built-in scenario or a file to copy [default: a small example]
    #[arg(long, value_name = "SCENARIO")]
    pub from: Option<String>,
}

#[derive(Args)]
pub struct CheckArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    #[command(flatten)]
    pub options: RunOptions,
}

#[derive(Args)]
pub struct RunArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// Write the outcome as JSON; `-` writes it to standard output instead of the timeline
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write every event, one line of JSON each
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Write a report to a temporary file and open it in the browser
    #[arg(long)]
    pub open: bool,
    /// Print only the verdict
    #[arg(long, short)]
    pub quiet: bool,
    /// Print only the success ratio of a journey in its `worst` ten seconds (the default), its
    /// `first-minute` or its `last-minute`
    #[arg(long, value_name = "JOURNEY[@PERIOD]", conflicts_with_all = ["quiet", "json"],
          value_parser = value_parsers::journey_period)]
    pub success_ratio: Option<(String, Period)>,
    /// First try other luck until the scenario's rare event occurs, at most this often [default: 100]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "100", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    /// The folder that stores the tries [default: .anatomy]
    #[arg(long, value_name = "DIR", requires = "search_luck")]
    pub cache: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Workers of --search-luck")]
    pub workers: WorkerArgs,
}

#[derive(Args)]
pub struct VerifyArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The number of seeds from 0, or the seeds from A up to, but not including, B
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B", required_unless_present = "random",
          value_parser = value_parsers::count_or_range)]
    pub seeds: Option<Range<u64>>,
    /// Instead, draw this many scenarios, or those from A to B, and check the laws of every run
    #[arg(long, value_name = "N|A..B", conflicts_with_all = ["scenario", "set", "then", "until"],
          value_parser = value_parsers::count_or_range)]
    pub random: Option<Range<u64>>,
    /// The folder for the random scenarios that break a law
    #[arg(long, value_name = "DIR", default_value = ".anatomy/laws", requires = "random")]
    pub out: PathBuf,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
}

#[derive(Args)]
pub struct ReplayArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    /// The seed of the run
    #[arg(long, value_name = "N", value_parser = value_parsers::seed)]
    pub seed: u64,
    /// The digest of the run: 32 hexadecimal digits, or at least the first 8
    #[arg(long, value_name = "DIGEST", value_parser = value_parsers::digest)]
    pub digest: String,
    #[command(flatten)]
    pub options: RunOptions,
}

#[derive(Args)]
pub struct SweepArgs {
    /// The name of a built-in scenario, or the path of a file
    pub scenario: String,
    /// The seeds from A up to, but not including, B
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "A..B", value_parser = value_parsers::range)]
    pub seeds: Range<u64>,
    /// Run every seed with each of these values of a number, and print a map of recovery and
    /// collapse: `workers=3..9:2`, which includes 9, or `workers=3,4,8`; repeatable, up to 10,000 cells
    #[arg(long, value_name = "NAME=FROM..TO:STEP")]
    pub range: Vec<String>,
    /// Run only the I-th of N parts; join their files with `anatomy merge`
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file for the results; seeds that it already contains are skipped
    #[arg(long, value_name = "FILE.jsonl")]
    pub out: PathBuf,
}

/// Options of all analyses.
#[derive(Args)]
pub struct AnalysisArgs {
    #[command(flatten)]
    pub workers: WorkerArgs,
    /// The folder that stores runs and results; a stored run is not repeated [default: .anatomy,
    /// for `fuzz` without --odds .anatomy/hunt]
    #[arg(long, value_name = "DIR")]
    pub cache: Option<PathBuf>,
    /// Write the result as JSON to standard output
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
#[command(mut_arg("cache", |arg| arg.alias("out")))]
pub struct ExplainArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Set the level of a factor, with a time if needed (`forced@14:40`), or the value of a number
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// From a time on, other luck: `14:26=luck:3`; repeatable
    #[arg(long, value_name = "TIME=luck:N")]
    pub then: Vec<String>,
    /// The severity to explain: degraded, partial, total or data-loss [default: that of the run]
    #[arg(long, value_name = "SEVERITY", value_parser = value_parsers::target)]
    pub target: Option<Severity>,
    /// Number of seeds over which necessity and sufficiency are counted; 0 skips this
    #[arg(long, alias = "pairs", default_value_t = 0, value_name = "N")]
    pub necessity_seeds: usize,
    /// Find the time window in which each step causes or prevents the outage (many runs)
    #[arg(long, alias = "timing")]
    pub time_windows: bool,
    /// Find when the outage was sealed, by whose luck, and the last moment for each action, with this
    /// number of futures for each conclusion (many runs) [default: 10]
    #[arg(long, value_name = "FUTURES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub sealed: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct CutsetsArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The severity that a cut set causes: degraded, partial, total or data-loss
    #[arg(long, value_name = "SEVERITY", default_value = "total",
          value_parser = value_parsers::target)]
    pub target: Severity,
    /// The factors, or steps as `step.N` [default: all factors with two levels; without any, all
    /// steps]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',')]
    pub factors: Option<Vec<String>>,
    /// Human factors whose steps run unconditionally in the second search [default: those in the
    /// cut sets of the first]
    #[arg(long, alias = "force", value_name = "A,B,..", value_delimiter = ',')]
    pub force_steps: Option<Vec<String>>,
    /// Set the level of a factor or the value of a number in all cells
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Count a cell as failing if one seed in five fails: nine times as many runs
    #[arg(long)]
    pub strict: bool,
    /// Maximum number of cells in each search
    #[arg(long, default_value_t = 200, value_name = "N")]
    pub budget: usize,
    /// How thoroughly to search for undeclared barriers: minimal, cut-sets, safe-sets or exhaustive
    #[arg(long, alias = "scrutiny", value_name = "HOW", default_value = "cut-sets",
          value_parser = value_parsers::barrier_search)]
    pub barrier_search: BarrierSearch,
    /// Number of new seeds that confirm each result
    #[arg(long, alias = "fresh", default_value_t = 2, value_name = "N")]
    pub confirm_seeds: usize,
    /// The cost of changing a factor, for planning fixes: a number, or `never` [default: 1]
    #[arg(long, value_name = "FACTOR=N")]
    pub cost: Vec<String>,
    /// Find the time window in which each step of a cut set has its effect (many runs)
    #[arg(long, alias = "timing")]
    pub time_windows: bool,
    /// Try other luck for each seed until the scenario's rare event occurs, at most this often
    /// [default: 10]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct CompareArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// A file with [[policy]] tables, or a folder of such files, in place of the built-in policies;
    /// the others are compared with the first one
    #[arg(long, value_name = "PATH")]
    pub policies: Option<PathBuf>,
    /// The range of seeds; those for which the scenario's rare event does not occur are skipped
    #[arg(long, value_name = "A..B", default_value = "0..40", value_parser = value_parsers::range)]
    pub seeds: Range<u64>,
    /// Also run unsafe variants of each operator step, with this number of seeds
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub variants: usize,
    /// Set the level of a factor or the value of a number for all policies
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Try other luck for each seed until the scenario's rare event occurs, at most this often
    /// [default: 10]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct CoverArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The strength: 2 covers all pairs of levels, 3 all triples
    #[arg(short = 't', long, value_name = "2|3", default_value_t = 2,
          value_parser = clap::value_parser!(u8).range(2..=3))]
    pub strength: u8,
    /// Levels that must not occur together, in addition to the scenario's constraints; repeatable
    #[arg(long, value_name = "FACTOR=LEVEL,..")]
    pub forbid: Vec<String>,
    /// Random seed of every row [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Run only the I-th of N parts; join their files with `anatomy merge`
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    /// The file for the rows, one line of JSON each
    #[arg(long, value_name = "FILE.jsonl")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct FuzzArgs {
    /// The name of a built-in scenario, or the path of a file; it must be healthy without faults
    #[arg(default_value = "ordinary-day")]
    pub scenario: String,
    /// The seeds: each one generates a schedule and is the seed of its runs
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "A..B", default_value = "0..50",
          value_parser = value_parsers::range)]
    pub seeds: Range<u64>,
    /// The severity that counts as a failure, besides violations: degraded, partial, total or
    /// data-loss
    #[arg(long, value_name = "SEVERITY", default_value = "partial",
          value_parser = value_parsers::target)]
    pub target: Severity,
    /// Set the level of a factor or the value of a number; see `anatomy list`
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Maximum number of runs for shrinking one schedule
    #[arg(long, value_name = "N", default_value_t = 60)]
    pub budget: usize,
    /// Inject nothing, and estimate the probability that the scenario itself fails, by copying the runs
    /// that come closer to a failure
    #[arg(long, conflicts_with = "budget")]
    pub odds: bool,
    /// Inject only triggers that end, and report only failures that stay for this quiet time after
    /// the last one [default: 40 % of the main act, at least 2m]
    #[arg(long, value_name = "DURATION", require_equals = true, conflicts_with = "odds",
          value_parser = value_parsers::timeout)]
    pub lasting: Option<Option<Duration>>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct ReportArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(long = "run", value_name = "SCENARIO", default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file for the report [default with --open: a file in the folder for temporary files]
    #[arg(long, short, value_name = "FILE.html", required_unless_present = "open")]
    pub out: Option<PathBuf>,
    /// Open the report in the browser
    #[arg(long)]
    pub open: bool,
    /// The cache of `anatomy explain`, to include its result
    #[arg(long, value_name = "DIR")]
    pub explanation: Option<PathBuf>,
    /// The cache of `anatomy cutsets`, to include all its results
    #[arg(long, alias = "lattice", value_name = "DIR")]
    pub cutsets: Option<PathBuf>,
    /// The cache of `anatomy compare`, to include its result
    #[arg(long, alias = "league", value_name = "DIR")]
    pub comparison: Option<PathBuf>,
    /// The file of `anatomy sweep --range`, to include its map
    #[arg(long, value_name = "FILE.jsonl")]
    pub sweep: Option<PathBuf>,
    /// Also write a picture of the cluster in the middle of the outage
    #[arg(long, value_name = "FILE.svg")]
    pub picture: Option<PathBuf>,
    /// Also write the post-mortem as Markdown
    #[arg(long, value_name = "FILE.md")]
    pub markdown: Option<PathBuf>,
    /// Write a summary of the run and its files as JSON to standard output
    #[arg(long)]
    pub json: bool,
}

#[derive(Subcommand)]
pub enum ExportCommand {
    /// A trace for Perfetto (FILE.pftrace) or Chrome's trace viewer (FILE.json)
    Trace(ExportArgs),
    /// A journal of Chaos Toolkit (FILE.json)
    Ctk(ExportArgs),
    /// An experiment of Chaos Toolkit, for `chaos run` (FILE.json)
    CtkExperiment(ExportArgs),
}

#[derive(Args)]
pub struct ExportArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// Random seed [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file; its extension decides the format of a trace
    #[arg(long, short, value_name = "FILE")]
    pub out: PathBuf,
    /// Write a summary of the run and its files as JSON to standard output
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct MergeArgs {
    /// Files of `sweep` or `cover`
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The file for the joined lines
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
}
