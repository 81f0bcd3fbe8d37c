//! The command line of `anatomy`: scripts rely on it.
//!
//! Exit status: 0 the run completed, whatever its severity; 1 a checker found a violation or a
//! check failed; 2 wrong usage. An error is one message with its place and the allowed values.
//! Progress and messages go to standard error, results to standard output.

mod analysis;
mod args;
mod commands;
mod digest_store;
mod engine;
mod error;
mod executables;
mod guard;
mod help;
mod inspection;
mod json;
mod live;
mod members;
mod output;
mod programs;
mod recorded_run;
#[cfg(test)]
mod reference;
mod release_hint;
mod request;
mod run_cost;
mod search_luck;
mod signals;
#[cfg(test)]
mod tests;
mod value_parsers;

use std::process::ExitCode;
use std::sync::atomic::Ordering;

use args::WorkerArgs;
use commands::{
    Command, answer, check, compare, completions, cover, cutsets, explain, export, fuzz,
    interactions, list, merge, new, replay, report, run, schema, search, sweep, test, verify,
};
use engine::{CannotRun, Engine, Runner};
use error::CliError;

/// Runs the program with the arguments of the process.
pub fn main() -> ExitCode {
    if let Ok(size) = rustix::termios::tcgetwinsize(std::io::stdout())
        && size.ws_col > 0
    {
        harness_report::terminal::set_width(size.ws_col.into());
    }
    let state = digest_store::folder();
    if state.exists() {
        // Earlier releases have left it open to other users. If it cannot be changed, it is not ours.
        _ = harness_programs::create_private(&state);
    }
    harness_programs::set_cache_directory(state.join("cache"));
    let arguments: Vec<_> = std::env::args_os().collect();
    let words: Vec<String> = arguments.iter().map(|it| it.to_string_lossy().into()).collect();
    let status =
        dispatch(arguments, Runner::Simulator, Engine::of_workers).unwrap_or_else(|error| {
            error.print();
            if error.code() != 0
                && words.get(1).is_some_and(|word| word == "test" || word == "search")
            {
                test::earlier_result::invalidate(&words, &error.text());
            }
            error.code()
        });
    ExitCode::from(status.max(output::report_deferred()))
}

/// Whether the first argument is missing, or is a scenario or an option of the default command.
fn implies_run(parser: &clap::Command, first: Option<&std::ffi::OsString>) -> bool {
    let Some(first) = first.map(|it| it.to_string_lossy()) else { return true };
    if first.starts_with('-') {
        return !["-h", "--help", "-V", "--version"].contains(&&*first);
    }
    first != "help"
        && parser.find_subcommand(&*first).is_none()
        && request::is_like_a_scenario(&first)
}

/// Executes a command. Single runs call `runner`, analyses the result of `engine`.
fn dispatch(
    mut arguments: Vec<std::ffi::OsString>,
    runner: Runner,
    engine: fn(&WorkerArgs, CannotRun) -> Engine,
) -> Result<u8, CliError> {
    let cannot_run = CannotRun::default();
    let engine = |args: &WorkerArgs| engine(args, cannot_run.clone());
    let workers = |args: &WorkerArgs| engine(args).execute;
    let mut parser = help::command();
    if implies_run(&parser, arguments.get(1)) {
        arguments.insert(arguments.len().min(1), "run".into());
    }
    if arguments.iter().any(|it| it == "-h") {
        parser = parser.mut_subcommands(help::shorten);
    }
    let command = programs::parse(parser, &arguments)?.command;
    let command =
        command.ok_or(CliError::Usage("missing command; see `anatomy --help`".to_owned()))?;
    if matches!(command, Command::Answer | Command::AnswerFamily | Command::TestWorker) {
        harness_env::real::end_on_hangup()
            .map_err(|error| CliError::Failed(format!("cannot start a thread: {error}")))?;
    }
    guard::Files::of(&command).check()?;
    let is_verify = matches!(command, Command::Verify(_));
    let result = match command {
        Command::Test(args) => {
            test::run::run(&args, arguments.iter().map(|it| it.to_string_lossy().into()).collect())
        }
        Command::Search(args) => search::run(&args),
        Command::TestWorker => test::worker::answer(&request::program_hash()),
        Command::List(args) => list::list(&args),
        Command::New(args) => new::new(&args),
        Command::Check(args) => check::check(&args),
        Command::Run(args) => run::run(&args, runner, engine),
        Command::Replay(args) => replay::replay(&args, runner),
        Command::Sweep(args) => sweep::sweep(&args, &workers(&args.workers)),
        Command::Verify(args) => verify::verify(&args, runner, &workers(&args.workers)),
        Command::Explain(args) => explain::run(&args, &engine(&args.analysis.workers)),
        Command::Cutsets(args) => cutsets::run(&args, engine(&args.analysis.workers)),
        Command::Compare(args) => compare::run(&args, engine(&args.analysis.workers)),
        Command::Fuzz(args) if args.odds => fuzz::odds::run(&args, &engine(&args.analysis.workers)),
        Command::Fuzz(args) => fuzz::run(&args, &workers(&args.analysis.workers)),
        Command::Interactions(args) => interactions::run(&args, &engine(&args.analysis.workers)),
        Command::Cover(args) => cover::run(&args, &engine(&args.analysis.workers)),
        Command::Report(args) => report::report(&args, runner),
        Command::Export(command) => export::export(&command, runner),
        Command::Schema(args) => schema::print(args.kind),
        Command::Completions(args) => completions::print(args.shell),
        Command::Merge(args) => merge::run(&args),
        Command::Answer => answer::answer(runner),
        Command::AnswerFamily => answer::answer_family(),
    };
    match (result, cannot_run.load(Ordering::Relaxed)) {
        (Err(CliError::Failed(text)), true) => Err(CliError::Usage(text)),
        // Its page has the errors.
        (Ok(1), true) if is_verify => Ok(2),
        (result, _) => result,
    }
}
