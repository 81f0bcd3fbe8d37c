//! The arguments of `anatomy search`. The same type reads the table `[search]` of `anatomy.toml`.

use std::path::PathBuf;

use anatomy::sim::Chaos;
use anatomy::sim::command::{KINDS, Secrets};
use clap::{ArgAction, Args, Command};
use harness_scenario::escape;
use harness_scenario::internal::reference::{Described, Value, field, json, table, text_or_list};
use serde::{Deserialize, Serialize};

use super::values::{Pair, Publication, ServerSetting};
use crate::cli::commands::test::settings::{Time, list, script};
use crate::cli::value_parsers::{self, Shard};

const STACK: &str = "The stack";
const SUITE: &str = "The suite";
const SEARCH: &str = "The search";
const RESULTS: &str = "Findings and results";

const NOTES: &str = "\
The stack and the suite run in virtual time, on a simulated network. A gateway repeats the suite's \
idempotent requests, and its timeouts wait for each fault. A finding is a wrong answer, no recovery, \
a crash or a failed --check. The exit status is 0 without one, 1 for a finding or an inconclusive \
search, and 2 for wrong usage.

Examples:
  anatomy search -- pytest tests/e2e -k checkout
  anatomy search --postgres db=migrations --program 'api=python app.py' -- ./smoke.sh

Manual: docs/search.md";

/// The options of a stack or a suite that `--alone` has a use for.
const ALSO_ALONE: [&str; 5] = ["alone", "env", "date", "busy-limit", "timeout"];
/// The options that a replay has no use for.
const ONLY_FOR_SEARCHES: [&str; 14] = [
    "accept",
    "artifacts",
    "faults",
    "jobs",
    "json",
    "junit",
    "keep-going",
    "max-time",
    "only-at",
    "pin",
    "replay",
    "schedules",
    "seed",
    "shard",
];

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct SearchArgs {
    /// A file with the options as keys of the table [search]. Everything runs in its directory.
    /// Options extend its lists and replace its other values [default: anatomy.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub settings: Settings,
}

#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// The suite: any command that calls the stack, and exits with an error if a test fails
    #[arg(last = true, value_name = "COMMAND")]
    #[serde(deserialize_with = "script")]
    pub command: Vec<String>,

    /// A Compose file, or its directory [default: the one in this directory, unless you name programs]
    #[arg(long, value_name = "FILE", help_heading = STACK)]
    pub compose: Option<PathBuf>,
    /// A directory of saved images, searched before Docker and Podman
    #[arg(long, value_name = "DIR", help_heading = STACK)]
    pub images: Option<PathBuf>,
    /// Start only this Compose service and those that it depends on
    #[arg(long, value_name = "NAME", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub service: Vec<String>,
    /// Run the installed PostgreSQL on the host NAME, with a directory of migrations or a file of
    /// SQL. Programs and the suite get `NAME_URL`, `DATABASE_URL` and `PGHOST`
    #[arg(long, value_name = "NAME[=PATH]", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub postgres: Vec<String>,
    /// Run the installed Redis on the host NAME, with a log that it syncs at each write. Programs and
    /// the suite get `NAME_URL` and `REDIS_URL`
    #[arg(long, value_name = "NAME", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub redis: Vec<String>,
    /// A setting of such a server, as in `cache:appendonly=no`. PostgreSQL also takes `user` and `database`
    #[arg(long, value_name = "NAME:KEY=VALUE", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub setting: Vec<ServerSetting>,
    /// A shell command that fills a PostgreSQL server before its first start, such as your migration tool
    #[arg(long, value_name = "NAME=COMMAND", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub prepare: Vec<Pair>,
    /// Run a shell command as a service on the host NAME. Programs start in order, each when the
    /// one before listens on 0.0.0.0, or has run for ten virtual seconds without a port
    #[arg(long, value_name = "NAME=COMMAND", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub program: Vec<Pair>,
    /// Wait instead until that program prints this text
    #[arg(long, value_name = "NAME=TEXT", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub ready: Vec<Pair>,
    /// Set a variable for each --program and for the suite
    #[arg(long, value_name = "NAME=VALUE", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub env: Vec<Pair>,
    /// Let the suite reach a service at a port of localhost, as in `8080=api:80`. A Compose file's
    /// ports and each program's own are published already
    #[arg(long, value_name = "PORT=NAME:PORT", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub publish: Vec<Publication>,
    /// Let this service survive the crash of a subprocess or a thread
    #[arg(long, value_name = "NAME", help_heading = STACK)]
    #[serde(deserialize_with = "list")]
    pub allow_worker_crashes: Vec<String>,
    /// The simulated date at which each run begins [default: 2027-01-01, and special dates in a few runs]
    #[arg(long, value_name = "YYYY-MM-DD", help_heading = STACK)]
    pub date: Option<String>,
    /// Fail if a process uses this much CPU time without waiting [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = Time::parse, help_heading = STACK)]
    pub busy_limit: Option<Time>,

    /// Run the suite with this service's image and variables, on a host of its own
    #[arg(long = "in", value_name = "NAME", help_heading = SUITE)]
    #[serde(rename = "in")]
    pub within: Option<String>,
    /// A shell command that has to succeed after the faults, such as a query for an invariant. It
    /// also judges the runs in which the suite has stopped at an error, so it should hold wherever the suite stops
    #[arg(long, value_name = "COMMAND", help_heading = SUITE)]
    #[serde(deserialize_with = "list")]
    pub check: Vec<String>,
    /// Run the checks with this service's image and variables [default: as for the suite]
    #[arg(long, value_name = "NAME", help_heading = SUITE)]
    pub check_in: Option<String>,
    /// Run this many copies of the suite at once, so that their requests race. They must not share fixtures
    #[arg(long, value_name = "N", help_heading = SUITE)]
    pub clients: Option<usize>,
    /// Further requests that are safe to repeat, such as `POST /search/*`, `PATCH` or, for gRPC, `bank.Ledger/Get*`
    #[arg(long, value_name = "PATTERN", help_heading = SUITE)]
    #[serde(deserialize_with = "list")]
    pub repeat: Vec<String>,
    /// Requests that are not safe to repeat, although their method says so
    #[arg(long, value_name = "PATTERN", help_heading = SUITE)]
    #[serde(deserialize_with = "list")]
    pub never_repeat: Vec<String>,
    /// Test the command itself, without a stack: stall its threads, and take its exit status as the verdict
    #[arg(long, help_heading = SUITE)]
    pub alone: bool,
    /// Count every failure of a suite that handles errors itself. Nothing is repeated, and its clock goes on
    #[arg(long, help_heading = SUITE)]
    pub plain: bool,
    /// The virtual time that the services have to recover from a fault [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = Time::parse, help_heading = SUITE)]
    pub recovery_time: Option<Time>,
    /// The virtual time that the suite may take, not counting faults and recovery [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = Time::parse, help_heading = SUITE)]
    pub timeout: Option<Time>,

    /// The number of runs, without those that confirm or shrink a finding. With 0, only the pins run
    /// [default: 500]
    #[arg(long, env = "ANATOMY_SCHEDULES", value_name = "N", help_heading = SEARCH)]
    pub schedules: Option<usize>,
    /// End the search after this much real time, except to confirm a finding
    #[arg(long, value_name = "DURATION", value_parser = Time::parse, help_heading = SEARCH)]
    pub max_time: Option<Time>,
    /// Inject only these kinds of faults, such as `kill,lost-reply` [default: all except failover, new-address, http-error and stream-reset]
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = SEARCH)]
    #[serde(deserialize_with = "list")]
    pub faults: Vec<String>,
    /// Inject these kinds in addition to the default ones
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = SEARCH)]
    #[serde(deserialize_with = "list")]
    pub with_faults: Vec<String>,
    /// Do not inject these kinds
    #[arg(long, value_name = "A,B,..", value_delimiter = ',', help_heading = SEARCH)]
    #[serde(deserialize_with = "list")]
    pub without_faults: Vec<String>,
    /// Inject no fault into this service, such as a mock
    #[arg(long, value_name = "NAME", help_heading = SEARCH)]
    #[serde(deserialize_with = "list")]
    pub spare: Vec<String>,
    /// Inject faults only at the statements, requests and files whose names contain this, as in `update stock`
    #[arg(long, value_name = "PATTERN", help_heading = SEARCH)]
    #[serde(deserialize_with = "list")]
    pub only_at: Vec<String>,
    /// Random seed [default: 0]
    #[arg(long, env = "ANATOMY_SEED", value_name = "N", value_parser = value_parsers::seed, help_heading = SEARCH)]
    pub seed: Option<u64>,
    /// Number of parallel runs [default: one for each core]
    #[arg(long, env = "ANATOMY_JOBS", value_name = "N", value_parser = value_parsers::jobs, help_heading = SEARCH)]
    pub jobs: Option<usize>,
    /// Divide the schedules into N parts and execute only part I, counted from 0
    #[arg(long, env = "ANATOMY_SHARD", value_name = "I/N", value_parser = value_parsers::shard, help_heading = SEARCH)]
    pub shard: Option<Shard>,

    /// Continue after a finding, and report each distinct one
    #[arg(long, help_heading = RESULTS)]
    pub keep_going: bool,
    /// Like --keep-going, but add the new findings to anatomy.accepted.toml and pass. A pin that fails still fails
    #[arg(long, help_heading = RESULTS)]
    pub accept: bool,
    /// The name of this search in anatomy.accepted.toml and in results [default: the suite's command]
    #[arg(long, value_name = "NAME", help_heading = RESULTS)]
    pub name: Option<String>,
    /// Execute only this schedule
    #[arg(long, value_name = "SCHEDULE", help_heading = RESULTS)]
    pub replay: Option<String>,
    /// Execute this schedule before the search, as a regression test
    #[arg(long, value_name = "SCHEDULE", help_heading = RESULTS)]
    #[serde(deserialize_with = "list")]
    pub pin: Vec<String>,
    /// Save the logs, files and packets of each finding or replay in a new directory below this one
    #[arg(long, env = "ANATOMY_ARTIFACTS", value_name = "DIR", help_heading = RESULTS)]
    pub artifacts: Option<PathBuf>,
    /// Write the result as JSON to this file; without a file, print it in place of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-", help_heading = RESULTS)]
    pub json: Option<PathBuf>,
    /// Write the result as JUnit XML to this file; without a file, print it in place of the report
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-", help_heading = RESULTS)]
    pub junit: Option<PathBuf>,
}

impl Settings {
    /// Adds the options to the settings of a file.
    pub fn with(self, options: &Settings) -> Result<Self, serde_json::Error> {
        let mut all = serde_json::to_value(self)?;
        for (key, value) in options.given()? {
            match (&mut all[&key], value) {
                (Value::Array(old), Value::Array(new))
                    if !["command", "faults"].contains(&&*key) =>
                {
                    extend(&key, old, new)
                }
                (old, new) => *old = new,
            }
        }
        serde_json::from_value(all)
    }

    /// Returns the keys that do not have their default.
    fn given(&self) -> Result<Vec<(String, Value)>, serde_json::Error> {
        let default = serde_json::to_value(Settings::default())?;
        let Value::Object(own) = serde_json::to_value(self)? else {
            unreachable!("it is a struct")
        };
        Ok(own.into_iter().filter(|(key, value)| default[key] != *value).collect())
    }

    /// Returns the words of the options that a replay needs.
    pub fn options(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (key, value) in self.given().expect("`with` has converted them") {
            let values = value.as_array().cloned().unwrap_or(vec![value]);
            for value in
                values.iter().filter(|_| key != "command" && !ONLY_FOR_SEARCHES.contains(&&*key))
            {
                words.push(format!("--{key}"));
                words.extend(
                    value
                        .as_str()
                        .map(str::to_owned)
                        .or(value.as_number().map(ToString::to_string)),
                );
            }
        }
        words
    }

    /// Returns a key that is given with `alone`, although it describes a stack or a suite's requests.
    pub fn needless_key(&self) -> Option<String> {
        let command = Settings::augment_args(Command::new("search"));
        let is_needless = |key: &String| {
            let option = command.get_arguments().find(|it| it.get_long() == Some(key));
            [Some(STACK), Some(SUITE)].contains(&option.and_then(|it| it.get_help_heading()))
                && !ALSO_ALONE.contains(&&**key)
        };
        self.given().ok()?.into_iter().map(|(key, _)| key).find(is_needless).filter(|_| self.alone)
    }

    /// Returns the kinds of faults for a search.
    pub fn kinds(&self) -> Result<Vec<Chaos>, String> {
        let parse = |names: &[String]| {
            let find = |name: &String| {
                let known =
                    || Vec::from_iter(KINDS.iter().map(|kind| kind.option_name())).join(", ");
                let found = KINDS.iter().find(|kind| {
                    kind.option_name() == name.trim().to_lowercase().replace('_', "-")
                });
                found
                    .copied()
                    .ok_or_else(|| format!("unknown fault {name:?}; expected one of {}", known()))
            };
            names.iter().map(find).collect::<Result<Vec<_>, _>>()
        };
        let usual = if self.alone { &[Chaos::Stall] } else { Chaos::ANY };
        let named = if self.faults.is_empty() { usual.to_vec() } else { parse(&self.faults)? };
        let (with, without) = (parse(&self.with_faults)?, parse(&self.without_faults)?);
        let is_wanted =
            |kind: &Chaos| (named.contains(kind) || with.contains(kind)) && !without.contains(kind);
        let kinds = Vec::from_iter(KINDS.iter().copied().filter(is_wanted));
        if self.alone && kinds != usual {
            Err("--alone injects only the fault `stall`".to_owned())
        } else if kinds.is_empty() {
            Err("--without-faults leaves no fault".to_owned())
        } else {
            Ok(kinds)
        }
    }
}

/// Adds options to the list `key` of a file. A printed replay command can be older than the file, and repeat its entries.
fn extend(key: &str, list: &mut Vec<Value>, options: Vec<Value>) {
    let names_a_host = ["program", "postgres", "redis"].contains(&key);
    let host = |entry: &Value| entry.as_str()?.split('=').next().map(str::to_owned);
    let in_file = list.len();
    for new in options {
        let is_replaced = |old: &Value| *old == new || names_a_host && host(old) == host(&new);
        match list[..in_file].iter().position(is_replaced) {
            Some(index) => list[index] = new,
            None => list.push(new),
        }
    }
}

impl SearchArgs {
    /// Returns the command line that replays a schedule.
    pub fn replay(&self, schedule: &str, secrets: &Secrets) -> String {
        let config =
            self.config.iter().flat_map(|path| ["--config".to_owned(), path.display().to_string()]);
        let options = Vec::from_iter(config.chain(self.settings.options()));
        let command = &self.settings.command;
        let shown = [&options, command].map(|words| secrets.mask_command(words));
        let remark = if shown.each_ref() == [&options, command] {
            ""
        } else {
            " # replace each *** by its secret"
        };
        let mut words = vec!["anatomy", "search"];
        words.extend(shown[0].iter().map(String::as_str).chain(["--replay", schedule]));
        words.extend((!command.is_empty()).then_some("--"));
        words.extend(shown[1].iter().map(String::as_str));
        Vec::from_iter(words.into_iter().map(escape::shell)).join(" ") + remark
    }
}

impl Described for Settings {
    fn schema() -> Value {
        let command = Settings::augment_args(Command::new("search"));
        table(command.get_arguments().filter_map(|option| {
            let (name, help) =
                (option.get_long().unwrap_or("command"), format!("{}.", option.get_help()?));
            let field = match (option.get_action(), option.get_value_names()) {
                (ArgAction::SetTrue, _) => field::<bool>,
                (ArgAction::Append, _) => field::<Vec<String>>,
                (_, Some([name])) if name == "N" => field::<u64>,
                _ => field::<String>,
            };
            let is_list = matches!(option.get_action(), ArgAction::Append);
            field(name, &[&help], &[], true, &[if is_list { text_or_list() } else { json!({}) }])
        }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn option_replaces_the_same_entry_of_a_file_in_its_place() {
        for (key, file, options, both) in [
            ("program", ["a=old", "b=b"], ["c=c", "a=new"], &["a=new", "b=b", "c=c"][..]),
            ("postgres", ["db", "other"], ["db=schema.sql", "other"], &["db=schema.sql", "other"]),
            ("redis", ["a", "b"], ["b", "c"], &["a", "b", "c"]),
            (
                "prepare",
                ["db=one", "db=two"],
                ["db=two", "db=three"],
                &["db=one", "db=two", "db=three"],
            ),
        ] {
            let settings = |list: &[&str]| -> Settings {
                serde_json::from_value(json!({ key: list })).expect("settings")
            };
            let merged = settings(&file).with(&settings(&options)).expect("settings");
            assert_eq!(merged.given().expect("keys"), [(key.to_owned(), json!(both))]);
        }
    }
}
