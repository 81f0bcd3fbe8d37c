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

const FIRST_STEPS: &str = "\
A scenario is a file that describes a cluster and an incident, as steps in one or more time \
windows (acts). Its factors are conditions that can differ between runs, and the levels of a \
factor are its possible values. The seed decides all random numbers of a run.

To begin, run `anatomy new mine` and then `anatomy run mine.toml`, or read `anatomy test --help` \
to test an operator. The manual is docs/README.md in the repository.";

const TEST_NOTES: &str = "\
The first runs have no faults, and give the expected end state of the cluster. Each further run \
injects a schedule of faults at the operator's requests, and has to reach the same state. A \
finding is a failed check, with the fewest faults that cause it. The exit status is 0 if the test \
passes, 1 for a new finding or lost workers, and 2 for wrong usage or a program that cannot run \
in virtual time.

Example:
  anatomy test --install config/crd --apply sample.yaml -- ./bin/manager

The tutorial is docs/testing-executables.md, and the reference is docs/anatomy-test.md. For the
faults and the checks, see docs/operator-faults.md.";

const RUN_NOTES: &str = "\
The output ends with a verdict, which grades the run with a severity: ok, degraded, partial, \
total or data-loss. The exit status is 0 however severe the outage is, and 1 if the run violates \
an invariant.

See docs/verdict.md for the output, and docs/what-if.md for --then and --search-luck.";

const EXPLAIN_NOTES: &str = "\
The command repeats the run without each step, and with each factor at another level. It then \
tests the changes that prevent the outage with other seeds, to rule out chance.

See docs/analyses.md, and docs/what-if.md for --then and --sealed.";

const CUTSETS_NOTES: &str = "\
The command runs combinations of levels (cells) with several seeds each. A minimal cut set is a \
set of conditions that together cause the outage, and of which none can be left out. A fix is a \
set of changes that breaks every cut set. See docs/analyses.md.";

const ANSWER_NOTES: &str = "\
This command lets another job system execute runs. Only the key `scenario` is required:

  echo '{\"scenario\": \"quiet-etcd\", \"seed\": 1, \"set\": [\"etcd=3.4\"]}' | anatomy answer

The exit status is 0 for a complete outcome, and 2 if the input is wrong or the run panics. After \
any other status, retry the run. See docs/many-machines.md.";

/// Simulates a Kubernetes cluster to test operators under faults and to explain outages.
#[derive(Parser)]
#[command(name = "anatomy", version, max_term_width = 100, after_help = FIRST_STEPS)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Subcommand)]
pub enum Command {
    /// Test an unchanged Kubernetes operator, in any language, under injected faults
    #[command(after_help = TEST_NOTES)]
    Test(Box<TestArgs>),
    /// List the built-in scenarios with their acts, factors and levels
    List(ListArgs),
    /// Write a scenario file to start from
    New(NewArgs),
    /// Check a scenario file and its settings without running it
    Check(CheckArgs),
    /// Run a scenario and print what happened (the default command)
    #[command(after_help = RUN_NOTES)]
    Run(RunArgs),
    /// Repeat an earlier run and check that it is the same; if not, print the first different event
    Replay(ReplayArgs),
    /// Run a scenario with many seeds and write one line of JSON for each run
    Sweep(SweepArgs),
    /// Check that runs are deterministic: run each seed in two processes and compare the runs
    Verify(VerifyArgs),
    /// Find the single changes that would have prevented the outage of one run
    #[command(after_help = EXPLAIN_NOTES)]
    Explain(ExplainArgs),
    /// Find the minimal sets of conditions that cause the outage, and the fixes that prevent it
    #[command(after_help = CUTSETS_NOTES)]
    #[command(alias = "lattice", mut_arg("cache", |arg| arg.alias("out")))]
    Cutsets(CutsetsArgs),
    /// Compare responses of the on-call staff (policies) over the same seeds
    #[command(alias = "league", mut_arg("cache", |arg| arg.alias("out")))]
    Compare(CompareArgs),
    /// Run a scenario with a small set of settings that contains every pair or triple of levels
    #[command(mut_arg("cache", |arg| arg.alias("runs")))]
    Cover(CoverArgs),
    /// Inject random faults into a healthy scenario, and shrink each failure to the faults it needs
    #[command(alias = "hunt", mut_arg("cache", |arg| arg.alias("out")))]
    Fuzz(FuzzArgs),
    /// Run a scenario and write a report as one self-contained HTML file
    Report(ReportArgs),
    /// Run a scenario and write the run in the format of another tool
    #[command(subcommand)]
    Export(ExportCommand),
    /// Join result files of `sweep` or `cover`; fail if they disagree about a run
    Merge(MergeArgs),
    /// Read the settings of one run as JSON from standard input, and print its outcome as JSON
    #[command(after_help = ANSWER_NOTES)]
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
    /// Stop after this act, which is one of the scenario's time windows
    #[arg(long, value_name = "ACT")]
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
    /// Show only this scenario: the name of a built-in one, or the path of a file
    pub scenario: Option<String>,
}

#[derive(Args)]
pub struct NewArgs {
    /// The name of the scenario. The command writes NAME.toml, which must not exist yet
    pub name: String,
    /// Copy this built-in scenario or file [default: a small example]
    #[arg(long, value_name = "SCENARIO")]
    pub from: Option<String>,
    /// Write a scenario for the Kubernetes manifests in this file or folder, such as the output of
    /// `helm template`
    #[arg(long, value_name = "PATH", conflicts_with = "from")]
    pub from_manifests: Option<PathBuf>,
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
    /// Write the outcome as JSON to this file; `-` prints the JSON in place of the usual output
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write every event of the run to this file, as one line of JSON each
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Write a report to a temporary file and open it in the browser
    #[arg(long)]
    pub open: bool,
    /// Print only the verdict: the severity, the outages and their possible causes
    #[arg(long, short)]
    pub quiet: bool,
    /// Print every entry of the timeline; by default, similar ones are folded into one line
    #[arg(long, conflicts_with = "quiet")]
    pub full_timeline: bool,
    /// Print only the success ratio of a journey (a kind of user request). PERIOD is `worst` (its
    /// worst ten seconds, the default), `first-minute` or `last-minute`
    #[arg(long, value_name = "JOURNEY[@PERIOD]", conflicts_with_all = ["quiet", "json"],
          value_parser = value_parsers::journey_period)]
    pub success_ratio: Option<(String, Period)>,
    /// Try other random numbers (luck) until the scenario's rare event occurs, and show that run.
    /// The rare event is a chance event that the outage needs, such as a lost race. The search
    /// fails after TRIES tries [default: 100]
    #[arg(long, value_name = "TRIES", num_args = 0..=1, require_equals = true,
          default_missing_value = "100", value_parser = value_parsers::tries)]
    pub search_luck: Option<usize>,
    /// The folder that stores the tries of --search-luck [default: .anatomy]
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
    /// The seeds to check: the first N, or those from A up to, but not including, B. Required,
    /// except with --random and with --against, whose default is 0..5
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "N|A..B", required_unless_present_any = ["random", "against"],
          value_parser = value_parsers::count_or_range)]
    pub seeds: Option<Range<u64>>,
    /// Test anatomy itself: generate the first N random scenarios, or those with the numbers from A
    /// up to B, and check the laws that must hold for every run
    #[arg(long, value_name = "N|A..B", conflicts_with_all = ["scenario", "set", "then", "until"],
          value_parser = value_parsers::count_or_range)]
    pub random: Option<Range<u64>>,
    /// Compare the simulated etcd with the real one at PATH: run each seed on both, and show what
    /// the clients saw
    #[arg(long, value_name = "etcd=PATH", conflicts_with = "random")]
    pub against: Option<String>,
    /// The folder in which random scenarios that break a law are saved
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
    /// The digest (hash) that the run printed: 32 hexadecimal digits, or at least the first 8. It
    /// is valid only for the build that printed it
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
    /// Run every seed with each of these values of one of the scenario's numbers, and print a map
    /// that shows where the system recovers. `workers=3..9:2` means 3, 5, 7 and 9, and
    /// `workers=3,4,8` is a list. Can be repeated, for up to 10,000 combinations
    #[arg(long, value_name = "NAME=FROM..TO:STEP")]
    pub range: Vec<String>,
    /// Divide the runs into N parts and execute only part I, counted from 0; `anatomy merge` joins
    /// the files of the parts
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub workers: WorkerArgs,
    #[command(flatten)]
    pub options: RunOptions,
    /// The file for the results. Runs that it already contains are skipped, so you can continue an
    /// interrupted sweep
    #[arg(long, value_name = "FILE.jsonl")]
    pub out: PathBuf,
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
    /// Set the level of a factor or the value of a number; `anatomy list SCENARIO` shows both.
    /// `FACTOR=LEVEL@14:40` also moves the factor's steps to that time. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Explain the run that switches to other random numbers (luck) at this time, as in
    /// `14:26=luck:3`. Can be repeated
    #[arg(long, value_name = "TIME=luck:N")]
    pub then: Vec<String>,
    /// The severity to explain: degraded, partial, total or data-loss [default: that of the run]
    #[arg(long, value_name = "SEVERITY", value_parser = value_parsers::target)]
    pub target: Option<Severity>,
    /// Also run this many seeds with and without each factor, to count how often the factor is
    /// necessary for the outage and how often it is sufficient
    #[arg(long, alias = "pairs", default_value_t = 0, value_name = "N")]
    pub necessity_seeds: usize,
    /// Also move each step that has a factor to other times, to find the times at which it leads to
    /// the outage (needs many runs)
    #[arg(long, alias = "timing")]
    pub time_windows: bool,
    /// Also find when the outage was sealed (became unavoidable), whose random numbers decided it,
    /// and until when each action would have helped (needs many runs). A future is a continuation
    /// of the run with other random numbers, and each conclusion rests on FUTURES of them [default:
    /// 10]
    #[arg(long, value_name = "FUTURES", num_args = 0..=1, require_equals = true,
          default_missing_value = "10", value_parser = value_parsers::tries)]
    pub sealed: Option<usize>,
    /// With --sealed: study one outage in place of a severity. N is its number in the verdict of
    /// `anatomy run` with the same seed and settings
    #[arg(long, value_name = "N", requires = "sealed", conflicts_with = "target")]
    pub outage: Option<usize>,
    #[command(flatten)]
    pub analysis: AnalysisArgs,
}

#[derive(Args)]
pub struct CutsetsArgs {
    /// The name of a built-in scenario, or the path of a file
    #[arg(default_value = "monzo-2017")]
    pub scenario: String,
    /// The severity that counts as a failure: degraded, partial, total or data-loss
    #[arg(long, value_name = "SEVERITY", default_value = "total",
          value_parser = value_parsers::target)]
    pub target: Severity,
    /// Find the causes of one outage in place of a severity. N is its number in the verdict of
    /// `anatomy run` with the same settings
    #[arg(long, value_name = "N", conflicts_with = "target")]
    pub outage: Option<usize>,
    /// The factors to vary; `step.3` names the third step of the file [default: all factors with
    /// two or more levels, or all steps if there is no such factor]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',')]
    pub factors: Option<Vec<String>>,
    /// A second search runs the steps of these factors even if the staff see no symptom, to show
    /// what makes the steps themselves harmful [default: the factors of the kind `human` in the cut
    /// sets of the first search]
    #[arg(long, alias = "force", value_name = "A,B,..", value_delimiter = ',')]
    pub force_steps: Option<Vec<String>>,
    /// Set the level of a factor or the value of a number; `anatomy list SCENARIO` shows both. For
    /// a factor that the search varies, this is its level in the cells that contain it. Can be
    /// repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// Count a combination as failing even if only one seed in five fails; this needs about nine
    /// times as many runs
    #[arg(long)]
    pub strict: bool,
    /// The maximum number of combinations that each search evaluates
    #[arg(long, default_value_t = 200, value_name = "N")]
    pub budget: usize,
    /// How thoroughly to search for factors that prevent the outage (barriers): minimal,
    /// cut-sets, safe-sets or exhaustive
    #[arg(long, alias = "scrutiny", value_name = "HOW", default_value = "cut-sets",
          value_parser = value_parsers::barrier_search)]
    pub barrier_search: BarrierSearch,
    /// The minimum number of new seeds that confirm each result; more seeds narrow the printed
    /// bounds
    #[arg(long, alias = "fresh", default_value_t = 2, value_name = "N")]
    pub confirm_seeds: usize,
    /// The cost of changing a factor, by which the proposed fixes are ranked: a whole number, or
    /// `never` if the factor cannot be changed. Can be repeated [default: 1]
    #[arg(long, value_name = "FACTOR=N")]
    pub cost: Vec<String>,
    /// For each cut set, also find the times at which the steps lead to the outage (needs many
    /// runs)
    #[arg(long, alias = "timing")]
    pub time_windows: bool,
    /// For each seed, try other random numbers (luck) until the scenario's rare event occurs, which
    /// is a chance event that the outage needs. A seed is skipped after TRIES tries [default: 10]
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
    /// A file with [[policy]] tables, or a folder of such files, in place of the built-in policies.
    /// The first policy is the reference for the others
    #[arg(long, value_name = "PATH")]
    pub policies: Option<PathBuf>,
    /// The seeds from A up to, but not including, B. If the scenario has a rare event, the seeds
    /// for which it does not occur are skipped
    #[arg(long, value_name = "A..B", default_value = "0..40", value_parser = value_parsers::range)]
    pub seeds: Range<u64>,
    /// Also try mistakes in each step of the staff (left out, on the wrong target, at the wrong
    /// time, too short or too long), each with this many seeds
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub variants: usize,
    /// Set the level of a factor or the value of a number for all policies. Can be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// For each seed, try other random numbers (luck) until the scenario's rare event occurs, which
    /// is a chance event that the outage needs. A seed is skipped after TRIES tries [default: 10]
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
    /// Levels that must not occur together, in addition to the scenario's constraints, as in
    /// `linkerd=1.0.0,kubernetes=1.5`. Can be repeated
    #[arg(long, value_name = "FACTOR=LEVEL,..")]
    pub forbid: Vec<String>,
    /// Random seed of every run [default: the scenario's]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed)]
    pub seed: Option<u64>,
    /// Divide the runs into N parts and execute only part I, counted from 0; `anatomy merge` joins
    /// the files of the parts
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard)]
    pub shard: Option<Shard>,
    /// The file for the results, with one line of JSON for each run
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
    /// The seeds from A up to, but not including, B. Each seed generates one schedule of faults,
    /// and is also the seed of that schedule's runs
    #[arg(long, env = "ANATOMY_SEEDS", value_name = "A..B", default_value = "0..50",
          value_parser = value_parsers::range)]
    pub seeds: Range<u64>,
    /// The severity that counts as a failure: degraded, partial, total or data-loss. A violated
    /// invariant counts too
    #[arg(long, value_name = "SEVERITY", default_value = "partial",
          value_parser = value_parsers::target)]
    pub target: Severity,
    /// Set the level of a factor or the value of a number; `anatomy list SCENARIO` shows both. Can
    /// be repeated
    #[arg(long = "set", value_name = "FACTOR=LEVEL")]
    pub set: Vec<String>,
    /// The maximum number of runs for shrinking one failing schedule
    #[arg(long, value_name = "N", default_value_t = 60)]
    pub budget: usize,
    /// Inject no faults, and estimate the probability that the scenario fails by chance alone. The
    /// search continues the runs that come closest to a failure with other random numbers. Needs at
    /// least 20 seeds
    #[arg(long, conflicts_with = "budget")]
    pub odds: bool,
    /// Inject only faults that end, and report only failures that are still there at the end of the
    /// run. All faults end at least DURATION before the end of the main act [default: 40 % of that
    /// act, at least 2m]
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
    /// The file for the report; with --open, the default is a temporary file
    #[arg(long, short, value_name = "FILE.html", required_unless_present = "open")]
    pub out: Option<PathBuf>,
    /// Open the report in the browser
    #[arg(long)]
    pub open: bool,
    /// Include the result of `anatomy explain` from this folder (its --cache)
    #[arg(long, value_name = "DIR")]
    pub explanation: Option<PathBuf>,
    /// Include all results of `anatomy cutsets` from this folder (its --cache)
    #[arg(long, alias = "lattice", value_name = "DIR")]
    pub cutsets: Option<PathBuf>,
    /// Include the result of `anatomy compare` from this folder (its --cache)
    #[arg(long, alias = "league", value_name = "DIR")]
    pub comparison: Option<PathBuf>,
    /// Include the map of `anatomy sweep --range` from this file (its --out)
    #[arg(long, value_name = "FILE.jsonl")]
    pub sweep: Option<PathBuf>,
    /// Also write a picture of the cluster in the middle of the outage
    #[arg(long, value_name = "FILE.svg")]
    pub picture: Option<PathBuf>,
    /// Also write a post-mortem in Markdown
    #[arg(long, value_name = "FILE.md")]
    pub markdown: Option<PathBuf>,
    /// Write a summary of the run and its files as JSON to standard output
    #[arg(long)]
    pub json: bool,
}

#[derive(Subcommand)]
pub enum ExportCommand {
    /// Write a trace for Perfetto (FILE.pftrace) or Chrome's trace viewer (FILE.json)
    Trace(ExportArgs),
    /// Write the run as a journal of Chaos Toolkit (FILE.json)
    Ctk(ExportArgs),
    /// Write the scenario as an experiment for Chaos Toolkit's `chaos run` (FILE.json)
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
    /// The file to write; its extension decides the format of a trace
    #[arg(long, short, value_name = "FILE")]
    pub out: PathBuf,
    /// Write a summary of the run and its files as JSON to standard output
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct MergeArgs {
    /// Result files of `sweep` or `cover`
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The file for the joined results, in which each run appears once
    #[arg(long, short, value_name = "FILE.jsonl")]
    pub out: PathBuf,
}
