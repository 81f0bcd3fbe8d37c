//! Executes `anatomy test` and writes its results.

use std::collections::BTreeSet;
use std::io::{ErrorKind, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anatomy::internal::Rounds;
use anatomy::{Findings, OperatorTest};
use harness_env::Lock;
use harness_env::real::Replacement;
use harness_explore::formats;
use harness_explore::sweep::pool;
use harness_explore::workers::Workers;
use harness_report::terminal::counted;

use super::args::TestArgs;
use super::build::build;
use super::interruption::{self, Progress};
use super::settings::{STANDARD_STREAM, Settings};
use super::verdict::{self, Invocation, Kind, Verdict};
use super::worker::{self, Question};
use super::{earlier_result, junit};
use crate::cli::analysis::Clock;
use crate::cli::error::CliError;
use crate::cli::value_parsers::Shard;
use crate::cli::{guard, output, release_hint, request};

pub const CONFIG: &str = "anatomy.toml";
const WORKER_TIMEOUT: Duration = Duration::from_hours(1);
/// The seconds before the second line of progress, if standard error is no terminal, and between later ones.
const FIRST_INTERVAL: f64 = 5.0;
const INTERVAL: f64 = 10.0;
/// The most bytes of manifests on standard input.
const INPUT_MAX: u64 = 256 << 20;

/// Runs the test. `words` are the whole command line.
pub fn run(args: &TestArgs, words: Vec<String>) -> Result<u8, CliError> {
    let default = Path::new(CONFIG);
    let file = args.config.as_deref().or(default.symlink_metadata().is_ok().then_some(default));
    let accepted_file = file.unwrap_or(default).with_extension("accepted.toml");
    let file = file.map(Settings::read).transpose().map_err(CliError::Usage)?;
    let options = args.settings();
    let seed = options.seed;
    let settings = file.unwrap_or_default().with(options);
    guard::Files::of_test(args, &settings, &accepted_file).check()?;
    let input = read_input(&settings).map_err(CliError::Usage)?;
    let kubernetes = super::programs::find(&settings.program).map_err(CliError::Usage)?;
    let (mut test, warning) =
        build(&settings, &kubernetes, &accepted_file, &input).map_err(CliError::Usage)?;
    let confirms = kubernetes.is_whole() && settings.replay.is_some();
    if args.accept && confirms {
        return Err(CliError::Usage(
            "--accept cannot be used when confirming a finding: remove --program kubernetes"
                .to_owned(),
        ));
    }
    if args.accept {
        check_writable(args, &accepted_file)
            .map_err(|it| request::unwritable("--accept", &accepted_file, &it))?;
        test = test.accept();
    }
    if args.show_state {
        test = test.show_state();
    }
    let is_report_replaced = check_outputs(args)?;
    let jobs = match (&warning, settings.jobs) {
        (Some(_), _) => 1,
        (None, jobs) => jobs.unwrap_or_else(pool::default_jobs),
    };
    warning.inspect(|warning| output::print_labelled("warning", warning));

    let invocation = Invocation::new(words, seed, settings.standard_inputs() > 0)
        .with_workload(test.leaves_out_workloads())
        .with_kubernetes(&kubernetes);
    test.describe_controllers().inspect(|line| output::print_message(&format!("{line}\n")));
    let outputs = Outputs {
        paths: [args.json.clone(), args.junit.clone(), args.html.clone()],
        name: settings.title() + &args.shard.map_or_default(|it| format!(", shard {it}")),
        is_report_replaced,
        has_cache: settings.cache.is_some(),
        clock: Arc::new(Clock::start()),
    };
    let (own, is_verbose) = ((outputs.clone(), invocation.clone()), args.verbose);
    let progress = interruption::watch(move |findings, signal| {
        let (outputs, invocation) = own;
        outputs.write(&Verdict::interrupted(findings, &invocation, is_verbose, signal));
    });
    let progress = &*progress
        .map_err(|it| CliError::Failed(format!("cannot install signal handlers: {it}")))?;
    let mut confirmation = None;
    let findings = match &settings.replay {
        Some(schedule) if confirms => {
            let ours = kubernetes.on_model(settings.has_operator());
            let (model, _) =
                build(&settings, &ours, &accepted_file, &input).map_err(CliError::Usage)?;
            let wrong = |error| CliError::Usage(format!("--replay: {error}"));
            let findings;
            (findings, confirmation) = test.confirm(&model, schedule).map_err(wrong)?;
            findings
        }
        Some(schedule) => test
            .replayed(schedule)
            .map_err(|error| CliError::Usage(format!("--replay: {error}")))?,
        None => {
            let abandon = |_: &CliError| {
                let so_far = std::mem::take(&mut progress.lock().findings);
                let so_far = Verdict::new(so_far, &invocation, false, args.verbose);
                if !so_far.findings.is_empty() {
                    output::print_message(&so_far.text);
                }
            };
            let (settings, invocation) = (&settings, (!args.accept).then_some(&invocation));
            Search { settings, accepted_file, input, jobs, progress, invocation }
                .run(&test, args.shard)
                .inspect_err(abandon)?
        }
    };
    let verdict = Verdict::new(findings, &invocation, settings.replay.is_some(), args.verbose)
        .with_confirmation(confirmation);
    progress.lock().has_ended = true;
    outputs.write(&verdict);
    Ok(verdict.exit_status())
}

/// Where the results of a test go.
#[derive(Clone)]
struct Outputs {
    /// The files of `--json`, `--junit` and `--html`.
    paths: [Option<PathBuf>; 3],
    name: String,
    is_report_replaced: bool,
    has_cache: bool,
    clock: Arc<Clock>,
}

impl Outputs {
    fn write(&self, verdict: &Verdict) {
        let (name, seconds) = (&self.name, self.clock.seconds());
        match verdict.verdict {
            Kind::Error => {
                let (context, error) = verdict.split_at_error();
                output::print_message(context);
                output::print_labelled("error", error);
            }
            Kind::Interrupted if verdict.result.coverage.is_none() => {
                output::print_message(&verdict.text)
            }
            _ if self.is_report_replaced => {}
            _ => output::print_result(&verdict.text),
        }
        if let Some(coverage) = &verdict.result.coverage {
            let runs = coverage.summary.single + coverage.summary.pairs;
            let (rate, took) =
                (runs as f64 / seconds * 60.0, harness_report::terminal::duration(seconds));
            let schedules = counted(runs, "schedule");
            // The schedules of a cache take no time.
            let rate = if self.has_cache { String::new() } else { format!(": {rate:.0} a minute") };
            output::print_message(&format!("{schedules} in {took}{rate}\n"));
        }
        let texts: [(_, &dyn Fn() -> String); 3] = [
            ("--json", &|| verdict.json()),
            ("--junit", &|| junit::of(verdict, name, seconds)),
            ("--html", &|| verdict.html(name)),
        ];
        for ((option, text), path) in texts.into_iter().zip(&self.paths) {
            if let Some(path) = path {
                let written = earlier_result::replace(path, &text());
                output::defer(written.map_err(|error| request::unwritable(option, path, &error)));
            }
        }
    }
}

/// Fails if a file cannot be written. A disk that is too full even for that cannot take new results either.
fn check_writable(args: &TestArgs, path: &Path) -> std::io::Result<()> {
    Replacement::check(path).inspect_err(|error| {
        if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
            let results = [&args.json, &args.junit, &args.html].into_iter().flatten();
            results.for_each(|path| _ = earlier_result::discard(path));
        }
    })
}

fn read_input(settings: &Settings) -> Result<Vec<u8>, String> {
    let mut input = Vec::new();
    if settings.standard_inputs() > 0 {
        if std::io::stdin().is_terminal() {
            return Err(
                "`-` reads manifests from a pipe, but standard input is a terminal".to_owned()
            );
        }
        let read = std::io::stdin().take(INPUT_MAX + 1).read_to_end(&mut input);
        if read.map_err(|error| format!("standard input: {error}"))? as u64 > INPUT_MAX {
            return Err(format!(
                "standard input is larger than the limit of {} MiB",
                INPUT_MAX >> 20
            ));
        }
    }
    Ok(input)
}

/// Fails before a long test if its results cannot be written. Returns whether one goes to standard output.
fn check_outputs(args: &TestArgs) -> Result<bool, CliError> {
    let outputs = [("--json", &args.json), ("--junit", &args.junit), ("--html", &args.html)];
    let mut is_standard = false;
    for (index, (option, path)) in outputs.into_iter().enumerate() {
        let Some(path) = path else { continue };
        if let Some((other, _)) = outputs[..index].iter().find(|it| it.1.as_ref() == Some(path)) {
            return Err(CliError::Usage(format!(
                "{other} and {option} both write to `{}`",
                path.display()
            )));
        }
        if path == Path::new(STANDARD_STREAM) {
            is_standard = true;
            continue;
        }
        let checked = check_writable(args, path)
            .and_then(|()| formats::check_replaceable(verdict::FORMAT, path));
        checked.map_err(|error| request::unwritable(option, path, &error))?;
    }
    Ok(is_standard)
}

struct Search<'a> {
    settings: &'a Settings,
    accepted_file: PathBuf,
    input: Vec<u8>,
    jobs: usize,
    progress: &'a Lock<Progress>,
    /// `None` if the test accepts its findings, and so does not announce them.
    invocation: Option<&'a Invocation>,
}

impl Search<'_> {
    fn run(self, test: &OperatorTest, shard: Option<Shard>) -> Result<Findings, CliError> {
        let Search { settings, accepted_file, input, jobs, progress: shared, invocation } = self;
        let (bar, clock) = (output::spinner("running the baseline"), Clock::start());
        if bar.is_hidden() {
            output::print_message("running the baseline\n");
            shared.lock().activity = Some("running the baseline".to_owned());
        }
        let plan = test.plan();
        bar.finish_and_clear();
        let mut plan = match plan {
            Ok(plan) => plan,
            Err(failure) => return Ok(failure.into()),
        };
        let own: BTreeSet<_> = Shard::of(shard, 0..plan.schedules().len()).collect();
        plan.retain(|index| own.contains(&index));

        // Without a terminal, the lines below tell more than those of a bar.
        let draw = if std::io::stderr().is_terminal() { output::bar } else { output::part_bar };
        let bar = draw(own.len(), "schedules");
        let (mut next_line, mut warnings) = (FIRST_INTERVAL, plan.warnings());
        let mut announced = 0;
        let mut progress = |rounds: &Rounds<'_>| {
            let (done, total, found) = rounds.progress();
            bar.set_length(total as u64);
            bar.set_position(done as u64);
            let findings =
                if found > 0 { format!("; new findings so far: {found}") } else { String::new() };
            bar.set_message(format!("schedules{findings}"));
            let mut shared = shared.lock();
            shared.findings = rounds.so_far();
            shared.activity =
                bar.is_hidden().then(|| format!("{}{findings}", counted(done, "schedule")));
            for (failure, invocation) in rounds.met().skip(announced).zip(invocation.iter().cycle())
            {
                let text =
                    format!("{}\n  {}", failure.headline(), invocation.replay(&failure.schedule()));
                bar.suspend(|| output::print_labelled("finding", &text));
            }
            announced = found;
            let seconds = clock.seconds();
            release_hint::print_if_due(&bar, seconds);
            if seconds < next_line {
                return;
            }
            shared.has_printed = true;
            next_line = seconds + INTERVAL;
            // The report begins with them, but a long test should not wait for that.
            for warning in std::mem::take(&mut warnings) {
                bar.suspend(|| output::print_labelled("warning", warning));
            }
            if bar.is_hidden() {
                let progress = if settings.max_time.is_some() {
                    counted(done, "schedule")
                } else {
                    format!("{done} of {total} schedules")
                };
                output::print_message(&format!("{progress}{findings}\n"));
            }
        };
        let mut rounds = Rounds::new(&plan);
        progress(&rounds);
        let finish = |rounds: Rounds<'_>, jobs| {
            bar.finish_and_clear();
            let activity = "replaying each new finding";
            let bar = output::spinner(activity);
            shared.lock().activity = bar.is_hidden().then(|| activity.to_owned());
            let findings = rounds.finish(jobs);
            bar.finish_and_clear();
            findings
        };
        let Some(launcher) = &settings.through else {
            // Its thread would prevent the forks, and each run draws the bar.
            bar.disable_steady_tick();
            rounds.run_with_forks(jobs, progress);
            return Ok(finish(rounds, jobs));
        };
        let workers = Workers {
            program: std::env::current_exe().unwrap_or(request::RUNNING_PROGRAM.into()),
            build: request::program_hash(),
            launcher: Some(launcher.clone()),
            timeout: settings.worker_timeout.map_or(WORKER_TIMEOUT, |time| time.0),
        };
        let mut question = Question {
            build: workers.build.clone(),
            directory: std::env::current_dir().unwrap_or_else(|_| PathBuf::from(".")),
            settings: settings.clone(),
            accepted_file,
            input,
            learned: plan.learned(),
            tasks: Vec::new(),
            time_left: None,
        };
        while let Some(tasks) = rounds.next_round() {
            (question.tasks, question.time_left) = (tasks, rounds.time_left());
            let spread = worker::spread(&workers, &question, jobs, |tried| {
                rounds.add(tried);
                progress(&rounds);
            });
            spread.inspect_err(|_| bar.finish_and_clear())?;
        }
        // The number of jobs is that of the workers, which this machine may not have room for.
        Ok(finish(rounds, jobs.min(pool::default_jobs())))
    }
}
