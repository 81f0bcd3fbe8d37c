//! The arguments of `anatomy test`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::settings::{Check, Date, Image, Settings, StandIn, Step, Time, shell_words};
use crate::cli::value_parsers::{self, Shard};

const TEST: &str = "The test";
const PROGRAM: &str = "The program";
const CHANGES: &str = "Spec changes and upgrades";
const FINDINGS: &str = "Findings";
const EXECUTION: &str = "Execution and results";

const NOTES: &str = "\
Baseline runs without faults give the cluster's expected end state. Each further run injects a \
schedule of faults at the operator's requests, and must reach the same state. The exit status is 0 \
if the test passes, 1 for a new finding or lost workers, and 2 for wrong usage or a binary that \
cannot run in virtual time. After Ctrl-C or SIGTERM, the test reports its results so far and fails.

Example:
  anatomy test --install config/crd --apply sample.yaml -- ./bin/manager

Tutorial: docs/operators/tutorial.md
Reference: docs/operators/command.md
Faults and checks: docs/operators/command.md#faults
Spec changes and upgrades: docs/operators/command.md#spec-changes";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct TestArgs {
    /// The operator's binary and arguments, unless you use --image. It finds the cluster through
    /// KUBECONFIG
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
    /// Run the operator, or another real binary, in the pods that use an image. COMMAND is a
    /// binary, a root file system or an image archive. NAME is the image's last path segment; omit
    /// it for the only installed image that no other --image names
    #[arg(long, value_name = "[NAME=]COMMAND", value_parser = Image::parse)]
    image: Vec<Image>,
    /// Replace the simulated `kube-controller-manager` or `kube-scheduler` with a real binary (1.33
    /// or newer); flags can follow PATH. Without an operator, that binary is tested.
    /// `kubernetes=DIR` also replaces the apiserver, and confirms a finding with --replay
    #[arg(long, value_name = "NAME=PATH")]
    program: Vec<String>,
    /// The settings file. Options extend its lists and replace its other values [default:
    /// anatomy.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Manifests to apply before the operator starts, such as CRDs and roles: a file, a directory,
    /// or `-` for standard input
    #[arg(long, value_name = "PATH", help_heading = TEST)]
    install: Vec<PathBuf>,
    #[command(flatten)]
    workload: Workload,
    /// A CEL condition on the end state, such as `objects.configmaps.size() > 1`
    #[arg(long, value_name = "EXPRESSION", help_heading = TEST)]
    check: Vec<String>,
    /// A CEL condition that must hold after every write
    #[arg(long, value_name = "EXPRESSION", help_heading = TEST)]
    always: Vec<String>,
    /// Objects or fields to hide from the general checks, such as `secrets/default/db-*` or
    /// `.status.lastSync`
    #[arg(long, value_name = "PATTERN", help_heading = TEST)]
    ignore: Vec<String>,
    /// Disable these general checks, such as `deletions` or `permissions`
    #[arg(long, value_name = "NAME", value_delimiter = ',', help_heading = TEST)]
    skip_check: Vec<String>,
    /// The maximum number of schedules; a schedule is one run's faults, or one change [default:
    /// 500]
    #[arg(long, env = "ANATOMY_SCHEDULES", value_name = "N", help_heading = TEST)]
    schedules: Option<usize>,
    /// Start no new run after this much real time, except to confirm a finding. Without
    /// --schedules, this is the only limit
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout, help_heading = TEST)]
    max_time: Option<Duration>,
    /// Inject only these kinds of faults, such as `kill,lost-answer` [default: all except
    /// dropped-connections, changed-child and lagging-watch]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    faults: Option<Vec<String>>,
    /// Inject these kinds of faults in addition to the default ones
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    with_faults: Vec<String>,
    /// Do not inject these kinds of faults
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = TEST)]
    without_faults: Vec<String>,
    /// Number of operator replicas, up to 9; not with --image [default: 1]
    #[arg(long, value_name = "N", help_heading = TEST)]
    replicas: Option<u8>,
    /// Number of nodes in the cluster, up to 100; without nodes, pods stay pending [default: 0, or
    /// 3 with --image, or 2 in a test of Kubernetes]
    #[arg(long, value_name = "N", help_heading = TEST)]
    nodes: Option<u8>,
    /// Leave out the cluster's own controllers, to test a program that replaces
    /// kube-controller-manager; not with --image
    #[arg(long, help_heading = TEST)]
    without_controllers: bool,
    /// The virtual time that the cluster has to converge after the last fault or change [default:
    /// 15m]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout, help_heading = TEST)]
    timeout: Option<Duration>,
    /// How long a Service may have no ready endpoint while a ready replica could take over
    /// [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout, help_heading = TEST)]
    max_unavailable: Option<Duration>,
    /// The simulated date at which each run begins, such as `2026-03-01` or `2026-03-01T12:00:00Z`
    /// [default: 2017-01-01, or 2026-01-05 with --image]
    #[arg(long, value_name = "DATE", value_parser = Date::parse, help_heading = TEST)]
    date: Option<Date>,
    /// Random seed [default: 1]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed,
          help_heading = TEST)]
    seed: Option<u64>,

    /// Test spec changes instead of faults: set, change, remove and repair each field of the applied
    /// custom resources, and compare the result with a fresh installation
    #[arg(long, help_heading = CHANGES)]
    mutate: bool,
    /// Test an upgrade from this version of the operator, given as with --image. The result must
    /// equal a fresh installation, and faults are injected from the upgrade on
    #[arg(long, value_name = "[NAME=]COMMAND", value_parser = Image::parse, help_heading = CHANGES)]
    old_image: Vec<Image>,
    /// Like --old-image, for an operator that runs as a command: the old version's command line
    #[arg(long, value_name = "COMMAND", help_heading = CHANGES)]
    old_command: Option<String>,
    /// The old version's manifests, which the upgrade replaces with those of --install. Without
    /// them, both versions have the same manifests
    #[arg(long, value_name = "PATH", help_heading = CHANGES)]
    old_install: Vec<PathBuf>,
    /// Upgrade after this many workload steps [default: after the last --apply]
    #[arg(long, value_name = "N", help_heading = CHANGES)]
    upgrade_after: Option<usize>,

    /// Set an environment variable for all processes, including stubs
    #[arg(long, value_name = "NAME=VALUE", help_heading = PROGRAM)]
    env: Vec<String>,
    /// The operator's service account, if the manifests bind roles to several; not with --image
    #[arg(long, value_name = "NAMESPACE/NAME", help_heading = PROGRAM)]
    service_account: Option<String>,
    /// The port on which the operator serves its webhooks; not with --image [default: 9443]
    #[arg(long, value_name = "PORT", help_heading = PROGRAM)]
    webhook_port: Option<u16>,
    /// A shell command that stubs an external HTTP API on PORT. The operator reaches it at
    /// 127.0.0.1:PORT, or at NAME:PORT with --image. The JSON at PATH becomes part of the end state
    #[arg(long, value_name = "NAME:PORT[/PATH]=COMMAND", value_parser = stand_in,
          help_heading = PROGRAM)]
    stand_in: Vec<StandIn>,
    /// Abort if a process uses this much CPU time without waiting [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout,
          help_heading = PROGRAM)]
    busy_limit: Option<Duration>,
    /// Do not isolate the operator with Linux namespaces: it can reach your network and change your
    /// files, and only one run executes at a time; not with --image
    #[arg(long, help_heading = PROGRAM)]
    without_namespaces: bool,

    /// Continue after the first finding, and group the failing runs by cause
    #[arg(long, help_heading = FINDINGS)]
    keep_going: bool,
    /// Like --keep-going, but add the new findings to anatomy.accepted.toml and pass. Later tests
    /// fail only for other findings. With --replay, add only the finding of that schedule
    #[arg(long, help_heading = FINDINGS)]
    pub accept: bool,
    /// The name of the test in anatomy.accepted.toml and in results [default: a description of its
    /// workload]
    #[arg(long, value_name = "NAME", help_heading = FINDINGS)]
    name: Option<String>,
    /// Print the end state of the objects that the baseline or the replayed run wrote
    #[arg(long, help_heading = FINDINGS)]
    pub show_state: bool,
    /// List unused permissions, requests without a fault, uncompared fields, refused and skipped
    /// changes, and accepted findings
    #[arg(long, help_heading = FINDINGS)]
    pub verbose: bool,

    /// Execute only this schedule, such as `kill@PATCH configmaps/default/child`, and print all
    /// requests and the whole log
    #[arg(long, value_name = "SCHEDULE", conflicts_with = "shard", help_heading = EXECUTION)]
    replay: Option<String>,
    /// Store the baseline and the passed schedules in this directory, so that a later test can
    /// resume
    #[arg(long, value_name = "DIR", help_heading = EXECUTION)]
    cache: Option<PathBuf>,
    /// Number of parallel runs [default: one for each core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs,
          help_heading = EXECUTION)]
    jobs: Option<usize>,
    /// Divide the schedules into N parts and execute only part I, counted from 0
    #[arg(long, value_name = "I/N", value_parser = value_parsers::shard, help_heading = EXECUTION)]
    pub shard: Option<Shard>,
    /// Start each worker process through this command, such as `srun --exact -n1`, to use other
    /// machines
    #[arg(long, value_name = "CMD...", help_heading = EXECUTION)]
    through: Option<String>,
    /// Restart a worker that takes more real time than this; the test fails after three attempts
    /// [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = value_parsers::timeout,
          help_heading = EXECUTION)]
    worker_timeout: Option<Duration>,
    /// Write the result as JSON to this file; without a file, print it in place of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
          help_heading = EXECUTION)]
    pub json: Option<PathBuf>,
    /// Write the result as JUnit XML to this file; without a file, print it in place of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-",
          help_heading = EXECUTION)]
    pub junit: Option<PathBuf>,
    /// Write an HTML page with each finding's timeline beside the baseline's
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
            program: self.program.clone(),
            date: self.date,
            mutate: self.mutate,
            old_image: self.old_image.clone(),
            old_command: self
                .old_command
                .iter()
                .flat_map(|it| shell_words(it))
                .map(str::to_owned)
                .collect(),
            old_install: self.old_install.clone(),
            upgrade_after: self.upgrade_after,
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
            max_unavailable: self.max_unavailable.map(Time),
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

/// Adds a remark to the help of repeatable options. It is not in their doc comments, which also
/// describe the keys of `anatomy.toml`.
pub fn mark_repeatable(arg: Arg) -> Arg {
    let names = [
        "image",
        "program",
        "install",
        "check",
        "always",
        "ignore",
        "env",
        "stand-in",
        "old-image",
        "old-install",
    ];
    match arg.get_long().zip(arg.get_help()) {
        Some((name, help)) if names.contains(&name) => {
            let help = format!("{help}. Can be repeated");
            arg.help(help)
        }
        _ => arg,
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
                "Apply these manifests as a user would, once the cluster has stopped changing. \
                 Each --apply and --delete is one step of the workload, in the given order",
            ))
            .arg(step(
                "delete",
                "Delete the objects of these manifests, once the cluster has stopped changing",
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
