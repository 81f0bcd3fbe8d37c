//! Lists the inputs and the output options of each command.
//!
//! `new`, `test --accept` and `verify --out` are absent, because their purpose is to write scenarios
//! or settings. Analyses check the result files in their `--cache` themselves.

use std::path::{Path, PathBuf};

use super::{Files, Output, Reserved};
use crate::cli::commands::export::args::ExportCommand::{Ctk, CtkExperiment, Trace};
use crate::cli::commands::test::args::TestArgs;
use crate::cli::commands::test::settings::{Settings, Step};
use crate::cli::commands::{Command, search};
use crate::cli::inspection::ARTIFACT_ENTRIES;
use harness_scenario::given_programs::PREFIX;

impl<'a> Files<'a> {
    /// Returns the files of a command.
    pub fn of(command: &'a Command) -> Self {
        match command {
            Command::List(args) => Files { scenario: args.scenario.as_deref(), ..Files::default() }
                .writes("--json", &args.json.path),
            Command::Check(args) => Files::simulating(&args.scenario, &args.options.set)
                .writes("--json", &args.json.path),
            Command::Run(args) => Files::simulating(&args.scenario, &args.options.set)
                .writes("--json", &args.json)
                .writes("--events", &args.events)
                .writes("--history", &args.history)
                .with_artifacts(args.output.artifacts.as_deref()),
            Command::Replay(args) => Files::simulating(&args.scenario, &args.options.set)
                .writes("--json", &args.json.path)
                .with_artifacts(args.output.artifacts.as_deref()),
            Command::Sweep(args) => Files {
                is_sweep: true,
                merged: std::slice::from_ref(&args.out),
                ..Files::simulating(&args.scenario, &args.options.set)
            }
            .accumulates("--out", &args.out)
            .writes("--json", &args.json.path),
            Command::Verify(args) => Files::simulating(&args.scenario, &args.options.set)
                .reads(args.against.as_deref().map(value))
                .writes("--json", &args.json.path),
            Command::Explain(args) => Files::simulating(&args.scenario, &args.set)
                .writes("--json", &args.analysis.json.path),
            Command::Cutsets(args) => Files::simulating(&args.scenario, &args.set)
                .writes("--json", &args.analysis.json.path),
            Command::Compare(args) => Files::simulating(&args.scenario, &args.set)
                .reads(&args.policies)
                .writes("--json", &args.analysis.json.path),
            Command::Fuzz(args) => Files::simulating(&args.scenario, &args.set)
                .writes("--json", &args.analysis.json.path),
            Command::Cover(args) => Files::simulating(&args.scenario, &[])
                .writes("--out", &args.out)
                .writes("--json", &args.analysis.json.path),
            Command::Interactions(args) => Files::simulating(&args.scenario, &args.set)
                .reads(&args.against)
                .writes("--junit", &args.junit)
                .writes("--html", &args.html)
                .writes("--markdown", &args.markdown)
                .writes("--json", &args.analysis.json.path),
            Command::Report(args) => {
                Files::simulating(args.run.as_ref().unwrap_or(&args.scenario), &args.options.set)
                    .reads(&args.sweep)
                    .reads(args.explanation.iter().map(|it| it.join("explanation.json")))
                    .reads(args.comparison.iter().map(|it| it.join("league.json")))
                    .reads(args.cutsets.iter().flat_map(|it| cut_set_files(it)))
                    .writes("--out", &args.out)
                    .writes("--picture", &args.picture)
                    .writes("--markdown", &args.markdown)
                    .writes("--json", &args.json.path)
            }
            Command::Export(Trace(args) | Ctk(args) | CtkExperiment(args)) => {
                Files::simulating(&args.scenario, &args.options.set)
                    .writes("--out", [&args.out])
                    .writes("--json", &args.json.path)
            }
            Command::Merge(args) => Files { merged: &args.files, ..Files::default() }
                .reads(&args.files)
                .accumulates("--out", &args.out)
                .writes("--json", &args.json.path),
            // Their inputs depend on the settings file, so they ask again after reading that.
            Command::Test(_) | Command::Search(_) => Files::default(),
            Command::New(_)
            | Command::Schema(_)
            | Command::Completions(_)
            | Command::Answer
            | Command::AnswerFamily
            | Command::TestWorker => Files::default(),
        }
    }

    /// Returns the files of `anatomy test`.
    pub fn of_test(args: &'a TestArgs, settings: &Settings, accepted_file: &Path) -> Self {
        let images = settings.image.iter().chain(&settings.old_image);
        let stubs = settings.stand_in.iter();
        Files::default()
            .reads(&args.config)
            .reads(settings.install.iter().chain(&settings.old_install))
            .reads(settings.workload.iter().map(|(Step::Apply(it) | Step::Delete(it))| it))
            .reads(settings.program.iter().map(|it| value(it)))
            .reads(named_files(&settings.command, settings.directory.as_deref()))
            .reads(named_files(&settings.old_command, settings.old_directory.as_deref()))
            .reads(images.flat_map(|it| named_files(&it.command, it.directory.as_deref())))
            .reads(stubs.flat_map(|it| named_files(&it.command, it.directory.as_deref())))
            .writes("--json", &args.json)
            .writes("--junit", &args.junit)
            .writes("--html", &args.html)
            .reserves("--accept", args.accept.then(|| accepted_file.to_owned()))
    }

    /// Returns the files of `anatomy search`.
    pub fn of_search(settings: &'a search::args::Settings, accepted_file: &Path) -> Self {
        let programs = Vec::from_iter(settings.program.iter().map(ToString::to_string));
        Files::default()
            .reads(&settings.compose)
            .reads(settings.postgres.iter().map(|it| value(it)))
            .reads(
                [&settings.command, &programs, &settings.check]
                    .into_iter()
                    .flat_map(|it| named_files(it, None)),
            )
            .writes("--json", &settings.json)
            .writes("--junit", &settings.junit)
            .reserves("--accept", settings.accept.then(|| accepted_file.to_owned()))
    }

    fn simulating(scenario: &'a str, settings: &[String]) -> Self {
        let programs = settings.iter().filter_map(|it| it.strip_prefix(PREFIX)).map(value);
        Files { scenario: Some(scenario), ..Files::default() }.reads(programs)
    }

    fn reads(mut self, paths: impl IntoIterator<Item: Into<PathBuf>>) -> Self {
        self.inputs.extend(paths.into_iter().map(Into::into));
        self
    }

    fn writes(
        mut self,
        option: &'static str,
        paths: impl IntoIterator<Item = &'a PathBuf>,
    ) -> Self {
        self.outputs.extend(paths.into_iter().map(|path| Output {
            option,
            path,
            accumulates: false,
        }));
        self
    }

    fn accumulates(mut self, option: &'static str, path: &'a Path) -> Self {
        self.outputs.push(Output { option, path, accumulates: true });
        self.reads([path])
    }

    fn reserves(mut self, option: &'static str, paths: impl IntoIterator<Item = PathBuf>) -> Self {
        self.reserved.extend(paths.into_iter().map(|path| Reserved { option, path }));
        self
    }

    fn with_artifacts(self, directory: Option<&Path>) -> Self {
        let entries = ARTIFACT_ENTRIES.iter().filter_map(|name| Some(directory?.join(name)));
        self.reserves("--artifacts", entries)
    }
}

/// Returns the value of `NAME=VALUE`, or all of any other word.
fn value(word: &str) -> &str {
    word.split_once('=').map_or(word, |(_, value)| value)
}

/// Returns each word of a command as a path. An argument can itself be a shell command line.
fn named_files(command: &[String], directory: Option<&Path>) -> Vec<PathBuf> {
    let inner = command.iter().filter_map(|it| shlex::split(it)).flatten();
    let words = command.iter().cloned().chain(inner);
    words.map(|word| directory.unwrap_or(Path::new("")).join(value(&word))).collect()
}

/// An unreadable directory fails the report before it writes anything.
fn cut_set_files(directory: &Path) -> Vec<PathBuf> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let own = entries.filter(|it| it.file_name().to_string_lossy().starts_with("lattice-"));
    own.map(|it| it.path()).filter(|it| it.extension().is_some_and(|it| it == "json")).collect()
}
