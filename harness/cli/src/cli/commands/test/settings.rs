//! The settings of `anatomy test`: the content of `anatomy.toml`, to which the options add.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness_scenario::internal::reference::{Described, Value, json, table, text_or_list};
use harness_scenario::{Format, format_duration, read_text, read_toml, tables};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, IntoDeserializer, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::cli::commands::search;
use crate::cli::value_parsers;

const FORMAT: Format = Format::new("test settings file", 1);
/// The keys whose values keep their letter case.
const FREE_TEXT: [&str; 43] = [
    "compose",
    "images",
    "service",
    "postgres",
    "redis",
    "setting",
    "prepare",
    "ready",
    "publish",
    "allow-worker-crashes",
    "in",
    "check",
    "check-in",
    "repeat",
    "never-repeat",
    "spare",
    "pin",
    "artifacts",
    "json",
    "junit",
    "old-directory",
    "old-command",
    "old-install",
    "path",
    "values",
    "broken",
    "program",
    "cache",
    "image",
    "date",
    "command",
    "directory",
    "install",
    "apply",
    "delete",
    "name",
    "expression",
    "ignore",
    "env",
    "state",
    "replay",
    "through",
    "service-account",
];
/// What the shell does with a command that is one string.
const SHELL_LINE: &str = r#"eval "exec env $0""#;
/// The path that stands for standard input or output.
pub const STANDARD_STREAM: &str = "-";

tables! {
    /// The doc comments of the keys are for users. A key without one has the help of its option.
    #[derive(Clone, Debug, Default, Deserialize, Serialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Settings {
        /// The [version of the file's format](upgrading.md#formats), 1.
        pub format: Option<u32>,
        /// The operator's command, as after `--`: a list of arguments, or a shell command line.
        #[serde(deserialize_with = "words")]
        pub command: Vec<String> => text_or_list(),
        /// The command's working directory. The default is this file's directory.
        pub directory: Option<PathBuf>,
        /// The binaries to run for container images, as with `--image`.
        pub image: Vec<Image>,
        #[serde(deserialize_with = "list")]
        pub program: Vec<String> => text_or_list(),
        pub date: Option<Date>,
        #[serde(deserialize_with = "list")]
        pub install: Vec<PathBuf> => text_or_list(),
        /// The steps of `--apply` and `--delete`: a list of `{ apply = PATH }` and `{ delete = PATH }`.
        pub workload: Vec<Step>,
        /// The conditions of `--check` and `--always`.
        pub check: Vec<Check>,
        #[serde(deserialize_with = "list")]
        pub ignore: Vec<String> => text_or_list(),
        #[serde(deserialize_with = "list")]
        pub skip_check: Vec<String> => text_or_list(),
        pub mutate: bool,
        /// Values and exclusions for `--mutate`.
        pub field: Vec<Field>,
        /// The old version's images, as with `--old-image`.
        pub old_image: Vec<Image>,
        #[serde(deserialize_with = "words")]
        pub old_command: Vec<String> => text_or_list(),
        /// The working directory of `old-command`. The default is this file's directory.
        pub old_directory: Option<PathBuf>,
        #[serde(deserialize_with = "list")]
        pub old_install: Vec<PathBuf> => text_or_list(),
        pub upgrade_after: Option<usize>,
        pub schedules: Option<usize>,
        pub max_time: Option<Time>,
        pub keep_going: bool,
        pub name: Option<String>,
        pub cache: Option<PathBuf>,
        pub faults: Option<Vec<String>>,
        #[serde(deserialize_with = "list")]
        pub with_faults: Vec<String> => text_or_list(),
        #[serde(deserialize_with = "list")]
        pub without_faults: Vec<String> => text_or_list(),
        pub replicas: Option<u8>,
        pub nodes: Option<u8>,
        pub without_controllers: bool,
        pub timeout: Option<Time>,
        pub max_unavailable: Option<Time>,
        pub seed: Option<u64>,
        #[serde(deserialize_with = "list")]
        pub env: Vec<String> => text_or_list(),
        pub service_account: Option<String>,
        pub webhook_port: Option<u16>,
        /// Stubs for external systems, as with `--stand-in`.
        pub stand_in: Vec<StandIn>,
        pub busy_limit: Option<Time>,
        pub without_namespaces: bool,
        pub replay: Option<String>,
        pub jobs: Option<usize>,
        pub through: Option<String>,
        pub worker_timeout: Option<Time>,
        /// The options of [`anatomy search`](search.md).
        pub search: Option<search::args::Settings>,
    }
}

/// A step of the workload.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    Apply(PathBuf),
    Delete(PathBuf),
}

impl Described for Step {
    fn schema() -> Value {
        let only = |key: &str| table([(key.to_owned(), PathBuf::schema())]);
        json!({ "anyOf": [only("apply"), only("delete")], "minProperties": 1 })
    }
}

tables! {
    /// A condition in CEL.
    #[derive(Clone, Debug, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Check {
        /// The name in reports. The default is the expression.
        pub name: Option<String>,
        /// The condition in CEL.
        pub expression: String,
        /// Whether it must hold after every write, not only at the end.
        #[serde(default)]
        pub always: bool,
    }

    #[derive(Clone, Debug, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct StandIn {
        /// The external system's name.
        pub name: String,
        /// The port on which it serves HTTP.
        pub port: u16,
        /// The stub's command: a list of arguments, or a shell command line.
        #[serde(deserialize_with = "words")]
        pub command: Vec<String> => text_or_list(),
        /// The command's working directory. The default is this file's directory.
        pub directory: Option<PathBuf>,
        /// The path that returns its state as JSON.
        pub state: Option<String>,
    }

    /// How `--mutate` treats a field.
    #[derive(Clone, Debug, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Field {
        /// The field, such as `.spec.version` or `.spec.pools[0].size`. `*` matches any text.
        pub path: String,
        /// Working values, which replace the generated ones.
        #[serde(default)]
        pub values: Vec<FieldValue>,
        /// Values that cannot work. The operator must recover once the user corrects them.
        #[serde(default)]
        pub broken: Vec<FieldValue>,
        /// Whether to leave this field, and the fields below it, unchanged.
        #[serde(default)]
        pub exclude: bool,
    }

    /// What runs for an image.
    #[derive(Clone, Debug, Deserialize, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Image {
        /// The [name of the image](operators/command.md#images), unless the manifests have only one.
        pub name: Option<String>,
        /// A binary, a directory or an image archive, followed by arguments: a list of words, or one line.
        #[serde(deserialize_with = "split_words")]
        pub command: Vec<String> => text_or_list(),
        /// The command's working directory. The default is this file's directory.
        pub directory: Option<PathBuf>,
    }
}

/// Any value of a custom resource's field.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(transparent)]
pub struct FieldValue(pub Value);

impl Described for FieldValue {
    fn schema() -> Value {
        json!({})
    }
}

impl Image {
    /// Parses `[NAME=]COMMAND`. A name has no space, so the `=` of a flag does not end one.
    pub fn parse(text: &str) -> Result<Self, String> {
        let named =
            text.trim().split_once('=').filter(|(name, _)| !name.contains(char::is_whitespace));
        let name = named.map(|(name, _)| name.to_owned()).filter(|name| !name.is_empty());
        Ok(Image { name, command: split(named.map_or(text, |(_, it)| it))?, directory: None })
    }
}

/// Splits a command as a shell does, without any expansion.
fn split(line: &str) -> Result<Vec<String>, String> {
    match shlex::split(line) {
        Some(words) if words.is_empty() => Err("the command is empty".to_owned()),
        words => words.ok_or_else(|| format!("unterminated quote in `{line}`")),
    }
}

/// A time, written as `2026-03-01` or `2026-03-01T12:00:00Z`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Date(pub jiff::Timestamp);

impl Date {
    /// Times of these years have ten digits as Unix seconds, by which the end state recognises them.
    const YEARS: std::ops::RangeInclusive<i16> = 2002..=2200;

    pub fn parse(text: &str) -> Result<Self, String> {
        let zone = jiff::tz::TimeZone::UTC;
        let civil = || zone.to_timestamp(text.trim().parse()?);
        let time = text.trim().parse().or_else(|_| civil()).ok();
        let (first, last) = (Date::YEARS.start(), Date::YEARS.end());
        time.filter(|time| Date::YEARS.contains(&zone.to_datetime(*time).year())).map(Date).ok_or_else(|| {
            format!("expected a date such as 2026-03-01 or 2026-03-01T12:00:00Z, with a year from {first} to {last}")
        })
    }
}

impl Described for Date {
    fn schema() -> Value {
        String::schema()
    }
}

impl TryFrom<String> for Date {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Date::parse(&text)
    }
}

impl From<Date> for String {
    fn from(date: Date) -> String {
        date.0.to_string()
    }
}

/// A duration, written as `90s` or `1h30m`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Time(pub Duration);

impl Time {
    pub fn parse(text: &str) -> Result<Self, String> {
        value_parsers::timeout(text).map(Time)
    }
}

impl Described for Time {
    fn schema() -> Value {
        String::schema()
    }
}

impl TryFrom<String> for Time {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Time::parse(&text)
    }
}

impl From<Time> for String {
    fn from(time: Time) -> String {
        format_duration(time.0)
    }
}

impl Settings {
    /// Reads a file. Its paths and commands refer to its folder.
    pub fn read(path: &Path) -> Result<Self, String> {
        let located = |error: String| format!("{}: {error}", path.display());
        let text = read_text(path).map_err(|error| located(error.to_string()))?;
        FORMAT.of_toml(&text).map_err(|error| located(error.to_string()))?;
        let mut settings: Settings = read_toml(&text, FORMAT, &FREE_TEXT).map_err(located)?;
        if let Some(jobs) = settings.jobs {
            value_parsers::jobs(&jobs.to_string()).map_err(located)?;
        }
        let Some(folder) = path.parent().filter(|folder| *folder != Path::new("")) else {
            return Ok(settings);
        };
        settings.program.iter_mut().for_each(|it| *it = super::programs::relative_to(folder, it));
        let steps = settings.workload.iter_mut().map(|(Step::Apply(it) | Step::Delete(it))| it);
        let directories = settings.stand_in.iter_mut().map(|it| &mut it.directory);
        let images =
            settings.image.iter_mut().chain(&mut settings.old_image).map(|it| &mut it.directory);
        let directories = directories.chain(images).chain([&mut settings.directory]);
        let has_old = !settings.old_command.is_empty();
        let directories = directories.chain(has_old.then_some(&mut settings.old_directory));
        let paths =
            directories.map(Option::get_or_insert_default).chain(steps).chain(&mut settings.cache);
        for path in paths
            .chain(&mut settings.install)
            .chain(&mut settings.old_install)
            .filter(|it| **it != Path::new(STANDARD_STREAM))
        {
            *path = folder.join(&*path);
        }
        Ok(settings)
    }

    /// Adds the options. A command, a workload and faults replace those of the file, like single values, and an
    /// image replaces the one with its name.
    pub fn with(mut self, options: Settings) -> Self {
        self.image.retain(|image| options.image.iter().all(|it| it.name != image.name));
        let (command, directory) = match options.command.is_empty() {
            true => (self.command, self.directory),
            false => (options.command, None),
        };
        self.old_image.retain(|image| options.old_image.iter().all(|it| it.name != image.name));
        let (old_command, old_directory) = match options.old_command.is_empty() {
            true => (self.old_command, self.old_directory),
            false => (options.old_command, None),
        };
        Settings {
            format: self.format,
            search: None,
            mutate: options.mutate || self.mutate,
            field: self.field,
            old_image: [self.old_image, options.old_image].concat(),
            old_command,
            old_directory,
            old_install: [self.old_install, options.old_install].concat(),
            upgrade_after: options.upgrade_after.or(self.upgrade_after),
            command,
            directory,
            image: [self.image, options.image].concat(),
            program: [self.program, options.program].concat(),
            date: options.date.or(self.date),
            install: [self.install, options.install].concat(),
            workload: if options.workload.is_empty() { self.workload } else { options.workload },
            check: [self.check, options.check].concat(),
            ignore: [self.ignore, options.ignore].concat(),
            skip_check: [self.skip_check, options.skip_check].concat(),
            schedules: options.schedules.or(self.schedules),
            max_time: options.max_time.or(self.max_time),
            keep_going: options.keep_going || self.keep_going,
            name: options.name.or(self.name),
            cache: options.cache.or(self.cache),
            faults: options.faults.or(self.faults),
            with_faults: [self.with_faults, options.with_faults].concat(),
            without_faults: [self.without_faults, options.without_faults].concat(),
            replicas: options.replicas.or(self.replicas),
            nodes: options.nodes.or(self.nodes),
            without_controllers: options.without_controllers || self.without_controllers,
            timeout: options.timeout.or(self.timeout),
            max_unavailable: options.max_unavailable.or(self.max_unavailable),
            seed: options.seed.or(self.seed),
            env: [self.env, options.env].concat(),
            service_account: options.service_account.or(self.service_account),
            webhook_port: options.webhook_port.or(self.webhook_port),
            stand_in: [self.stand_in, options.stand_in].concat(),
            busy_limit: options.busy_limit.or(self.busy_limit),
            without_namespaces: options.without_namespaces || self.without_namespaces,
            replay: options.replay.or(self.replay),
            jobs: options.jobs.or(self.jobs),
            through: options.through.or(self.through),
            worker_timeout: options.worker_timeout.or(self.worker_timeout),
        }
    }

    /// Returns the name of the test in the file of accepted findings. It does not depend on the working directory.
    pub fn name(&self) -> String {
        let steps = self.workload.iter().map(|step| {
            let (verb, path) = match step {
                Step::Apply(path) => ("apply", path),
                Step::Delete(path) => ("delete", path),
            };
            format!("{verb} {}", path.file_name().unwrap_or(path.as_os_str()).display())
        });
        // The moments of an upgrade test are not those of the same workload without one.
        let steps = steps.chain(self.upgrades().then(|| "upgrade".to_owned()));
        let steps = Some(steps.collect::<Vec<_>>().join(", ")).filter(|it| !it.is_empty());
        self.name.clone().or(steps).unwrap_or_else(|| "no workload".to_owned())
    }

    /// Returns the name of the test in results: its commands, its name, and a hash of its settings. A CI system keeps the
    /// history of a name, so the hash has no budget, and no setting that a later release adds.
    pub fn title(&self) -> String {
        let own = match &self.command[..] {
            [.., wrapper, line] if wrapper == SHELL_LINE => line.clone(),
            words => words.join(" "),
        };
        let images = self.image.iter().map(|it| it.command.join(" "));
        let own = match self.has_operator() {
            true => own,
            false => self.program.last().cloned().unwrap_or_default(),
        };
        let commands: Vec<_> = images.chain([own]).filter(|it| !it.is_empty()).collect();
        let (jobs, through, worker_timeout, cache) = Default::default();
        let (format, schedules, max_time, keep_going) = Default::default();
        let test = Settings { jobs, through, worker_timeout, cache, ..self.clone() };
        let test = Settings { format, schedules, max_time, keep_going, ..test };
        // Only a path that is no UTF-8 has no JSON.
        let [test, default] =
            [test, Settings::default()].map(|it| serde_json::to_value(it).unwrap_or_default());
        let given = test.as_object().into_iter().flatten().filter(|(key, it)| default[key] != **it);
        let text: String = given.map(|(key, value)| format!("{key}={value}\n")).collect();
        let hash = xxhash_rust::xxh3::xxh3_64(text.as_bytes());
        format!("{} ({}; {:06x})", commands.join(", "), self.name(), hash >> 40)
    }

    /// Returns whether it names an operator. Otherwise a program of Kubernetes is tested.
    pub fn has_operator(&self) -> bool {
        !self.command.is_empty() || !self.image.is_empty()
    }

    /// Returns whether it names an old version of the operator.
    pub fn upgrades(&self) -> bool {
        !self.old_command.is_empty() || !self.old_image.is_empty()
    }

    /// Returns how many manifests come from standard input.
    pub fn standard_inputs(&self) -> usize {
        let steps = self.workload.iter().map(|(Step::Apply(path) | Step::Delete(path))| path);
        steps
            .chain(&self.install)
            .chain(&self.old_install)
            .filter(|path| *path == Path::new(STANDARD_STREAM))
            .count()
    }
}

/// Reads a list, or one string in its place.
struct OneOrMany<T>(fn(&str) -> Vec<&str>, std::marker::PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for OneOrMany<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a list of strings")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        self.0(text).into_iter().map(|item| T::deserialize(item.into_deserializer())).collect()
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Vec<T>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items))
    }
}

pub fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    from.deserialize_any(OneOrMany(|text| vec![text], Default::default()))
}

/// Reads the command of an image, to which arguments are added: a list of words, or a line.
fn split_words<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string or a list of strings")]
    enum Command {
        Line(String),
        Words(Vec<String>),
    }
    match Command::deserialize(from)? {
        Command::Line(line) => split(&line).map_err(de::Error::custom),
        Command::Words(words) => Ok(words),
    }
}

/// Returns the command that runs a line in the shell.
pub fn shell_words(line: &str) -> Vec<&str> {
    vec!["sh", "-c", SHELL_LINE, line]
}

/// Reads a command: a list of words, or a line that the shell splits and then becomes.
fn words<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    from.deserialize_any(OneOrMany(shell_words, Default::default()))
}

/// Reads a list of words, or a script for the shell.
pub fn script<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    from.deserialize_any(OneOrMany(|text| vec!["sh", "-c", text], Default::default()))
}

#[test]
fn title_changes_with_the_faults_and_not_with_the_budget() {
    let title = |text| serde_json::from_str::<Settings>(text).expect("valid").title();
    let budget =
        r#"{"keep-going": true, "schedules": 9, "max-time": "1m", "cache": "c", "jobs": 2}"#;
    assert_eq!(title(budget), title("{}"));
    assert_ne!(title(r#"{"faults": ["kill"]}"#), title("{}"));
}
