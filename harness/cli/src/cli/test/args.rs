//! The arguments of `anatomy test`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::settings::{Check, Date, Image, Settings, StandIn, Step, Time};
use crate::cli::value_parsers::{self, Shard};

const TEST: &str = "The test";
const PROGRAM: &str = "The program";
const FINDINGS: &str = "Findings";
const EXECUTION: &str = "Execution and results";

#[derive(Args)]
pub struct TestArgs {
    /// The operator and its arguments. It finds the cluster through KUBECONFIG
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
    /// What runs for an image, in place of COMMAND: a program, a folder or an archive. The installed
    /// workloads are then created. NAME is the last part of the image's path; default: their only image
    #[arg(long, value_name = "[NAME=]COMMAND", value_parser = Image::parse)]
    image: Vec<Image>,
    /// A file with the settings, to which these options add [default: anatomy.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Manifests to apply before the program starts: a file, a folder, or `-` for standard input
    #[arg(long, value_name = "PATH", help_heading = TEST)]
    install: Vec<PathBuf>,
    #[command(flatten)]
    workload: Workload,
    /// A condition in CEL that the end state has to meet: `objects.configmaps.size() > 1`
    #[arg(long, value_name = "EXPRESSION", help_heading = TEST)]
    check: Vec<String>,
    /// A condition in CEL that has to hold after every write
    #[arg(long, value_name = "EXPRESSION", help_heading = TEST)]
    always: Vec<String>,
    /// Objects or fields to hide from the general checks: `secrets/default/db-*`, `.status.lastSync`
    #[arg(long, value_name = "PATTERN", help_heading = TEST)]
    ignore: Vec<String>,
    /// A general check to switch off
    #[arg(long, value_name = "NAME", value_delimiter = ',', help_heading = TEST)]
    skip_check: Vec<String>,
    /// The largest number of schedules [default: 500]
    #[arg(long, env = "ANATOMY_SCHEDULES", value_name = "N", help_heading = TEST)]
    schedules: Option<usize>,
    /// Begin no further schedule after this much real time; --schedules then has no default
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout, help_heading = TEST)]
    max_time: Option<Duration>,
    /// Inject only these kinds of faults [default: all except dropped-connections and changed-child]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    faults: Option<Vec<String>>,
    /// Inject these kinds of faults too
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    with_faults: Vec<String>,
    /// Do not inject these kinds of faults
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    without_faults: Vec<String>,
    /// Number of replicas that run at the same time [default: 1]
    #[arg(long, value_name = "N", help_heading = TEST)]
    replicas: Option<u8>,
    /// Number of nodes; without any, pods stay pending [default: 0, and 3 with --image]
    #[arg(long, value_name = "N", help_heading = TEST)]
    nodes: Option<u8>,
    /// Leave out the controllers of the cluster, for a program that replaces them
    #[arg(long, help_heading = TEST)]
    without_controllers: bool,
    /// The virtual time that the program has to reach the end state [default: 15m]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout, help_heading = TEST)]
    timeout: Option<Duration>,
    /// The day or the time at which each run begins [default: 2017-01-01, and 2026-01-05 with --image]
    #[arg(long, value_name = "DATE", value_parser = Date::parse, help_heading = TEST)]
    date: Option<Date>,
    /// Random seed [default: 1]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed,
          help_heading = TEST)]
    seed: Option<u64>,

    /// An environment variable for the program and its stand-ins
    #[arg(long, value_name = "NAME=VALUE", help_heading = PROGRAM)]
    env: Vec<String>,
    /// The program's service account, if the manifests have several
    #[arg(long, value_name = "NAMESPACE/NAME", help_heading = PROGRAM)]
    service_account: Option<String>,
    /// The port on which the program serves its webhooks [default: 9443]
    #[arg(long, value_name = "PORT", help_heading = PROGRAM)]
    webhook_port: Option<u16>,
    /// A shell command that serves HTTP in place of an outside system, at 127.0.0.1:PORT. With a
    /// path, `GET` of it returns JSON for the end state
    #[arg(long, value_name = "NAME:PORT[/PATH]=COMMAND", value_parser = stand_in,
          help_heading = PROGRAM)]
    stand_in: Vec<StandIn>,
    /// The CPU time that the program may use without waiting [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout,
          help_heading = PROGRAM)]
    busy_limit: Option<Duration>,
    /// Run the program in the network of this machine, one run at a time
    #[arg(long, help_heading = PROGRAM)]
    without_namespaces: bool,

    /// Use the whole budget, and group the failing runs into findings
    #[arg(long, help_heading = FINDINGS)]
    keep_going: bool,
    /// Keep going, and add the new findings to anatomy.accepted.toml instead of failing. With --replay,
    /// add only the finding of that schedule
    #[arg(long, help_heading = FINDINGS)]
    pub accept: bool,
    /// The name of the test in that file and in results [default: its workload]
    #[arg(long, value_name = "NAME", help_heading = FINDINGS)]
    name: Option<String>,
    /// Print the objects at the end of the run without faults, or of the replayed run
    #[arg(long, help_heading = FINDINGS)]
    pub show_state: bool,
    /// List the unused permissions, the requests without a fault, and what is not compared
    #[arg(long, help_heading = FINDINGS)]
    pub verbose: bool,

    /// Execute only this schedule, and print all requests and the whole log
    #[arg(long, value_name = "SCHEDULE", conflicts_with = "shard", help_heading = EXECUTION)]
    replay: Option<String>,
    /// Keep the runs without faults and the passed schedules in this folder, and go on from there
    #[arg(long, value_name = "DIR", help_heading = EXECUTION)]
    cache: Option<PathBuf>,
    /// Number of parallel runs [default: one for each core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs,
          help_heading = EXECUTION)]
    jobs: Option<usize>,
    /// Execute only part I of N of the schedules; I counts from 0
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard, help_heading = EXECUTION)]
    pub shard: Option<Shard>,
    /// A command that starts each worker, for example on another machine: `srun --exact -n1`
    #[arg(long, value_name = "CMD...", help_heading = EXECUTION)]
    through: Option<String>,
    /// Start a worker again if it takes longer than this, three times at most [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout,
          help_heading = EXECUTION)]
    worker_timeout: Option<Duration>,
    /// Write the result as JSON; without a file, to standard output instead of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
          help_heading = EXECUTION)]
    pub json: Option<PathBuf>,
    /// Write the result as JUnit XML; without a file, to standard output instead of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
          help_heading = EXECUTION)]
    pub junit: Option<PathBuf>,
    /// Write all findings as one page, each with the timelines of both runs
    #[arg(long, value_name = "FILE", help_heading = EXECUTION)]
    pub html: Option<PathBuf>,
}

impl TestArgs {
    /// Returns the options that a file can have too.
    pub fn settings(&self) -> Settings {
        let checks = |texts: &[String], always| -> Vec<Check> {
            texts.iter().map(|it| Check { name: None, expression: it.clone(), always }).collect()
        };
        Settings {
            command: self.command.clone(),
            image: self.image.clone(),
            date: self.date,
            install: self.install.clone(),
            workload: self.workload.0.clone(),
            check: [checks(&self.check, false), checks(&self.always, true)].concat(),
            ignore: self.ignore.clone(),
            skip_check: self.skip_check.clone(),
            schedules: self.schedules,
            max_time: self.max_time.map(Time),
            keep_going: self.keep_going || self.accept,
            name: self.name.clone(),
            cache: self.cache.clone(),
            faults: self.faults.clone(),
            with_faults: self.with_faults.clone(),
            without_faults: self.without_faults.clone(),
            replicas: self.replicas,
            nodes: self.nodes,
            without_controllers: self.without_controllers,
            timeout: self.timeout.map(Time),
            seed: self.seed,
            env: self.env.clone(),
            service_account: self.service_account.clone(),
            webhook_port: self.webhook_port,
            stand_in: self.stand_in.clone(),
            busy_limit: self.busy_limit.map(Time),
            without_namespaces: self.without_namespaces,
            replay: self.replay.clone(),
            jobs: self.jobs,
            through: self.through.clone(),
            worker_timeout: self.worker_timeout.map(Time),
            ..Settings::default()
        }
    }
}

/// `--apply` and `--delete` in the order of the command line, which two fields would lose.
struct Workload(Vec<Step>);

impl Args for Workload {
    fn augment_args(command: Command) -> Command {
        let step = |name: &'static str, help: &'static str| {
            let arg = Arg::new(name).long(name).value_name("PATH").action(ArgAction::Append);
            arg.value_parser(value_parser!(PathBuf)).help(help).help_heading(TEST)
        };
        command
            .arg(step(
                "apply",
                "A step of the workload: apply these manifests when the cluster is at rest",
            ))
            .arg(step(
                "delete",
                "A step of the workload: delete these objects when the cluster is at rest",
            ))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Workload {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let steps = |name, step: fn(PathBuf) -> Step| {
            let paths = matches.get_many::<PathBuf>(name).into_iter().flatten().cloned();
            matches.indices_of(name).into_iter().flatten().zip(paths.map(step))
        };
        let mut all: Vec<_> =
            steps("apply", Step::Apply).chain(steps("delete", Step::Delete)).collect();
        all.sort_by_key(|(index, _)| *index);
        Ok(Workload(all.into_iter().map(|(_, step)| step).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|workload| *self = workload)
    }
}

fn stand_in(text: &str) -> Result<StandIn, String> {
    let parse = || {
        let (address, command) = text.split_once('=')?;
        let (name, rest) = address.trim().split_once(':')?;
        let (port, state) =
            rest.split_once('/').map_or((rest, None), |(port, it)| (port, Some(it)));
        Some(StandIn {
            name: name.to_owned(),
            port: port.parse().ok()?,
            state: state.map(str::to_owned),
            command: ["sh", "-c", command].map(str::to_owned).into(),
            directory: None,
        })
    };
    parse().ok_or_else(|| "expected, for example, 'cloud:8080/state=python3 cloud.py'".to_owned())
}
