//! The command line of `anatomy`: scripts rely on it.
//!
//! Exit status: 0 the run completed, whatever its severity; 1 a checker found a violation or a
//! check failed; 2 wrong usage. An error is one message with its place and the allowed values.
//! Progress and messages go to standard error, results to standard output.

mod analysis;
mod answer;
mod args;
mod check;
mod compare;
mod cover;
mod cutsets;
mod digest_store;
mod error;
mod explain;
mod export;
mod fuzz;
mod list;
mod live;
mod merge;
mod new;
mod output;
mod recorded_run;
mod replay;
mod report;
mod request;
mod run;
mod run_cost;
mod sweep;
mod test;
#[cfg(test)]
mod tests;
pub mod value_parsers;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use args::{Cli, Command, WorkerArgs};
use error::CliError;
use harness_explore::runs::Execute;
use harness_explore::workers::Workers;
use harness_scenario::Runner;

/// The name of [`value_parsers`] in the first release.
pub use value_parsers as seeds;

/// Runs the program with the arguments of the process. `runner` executes a run in this process.
pub fn main(runner: Runner) -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    match dispatch(arguments, runner, workers) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            error.print();
            ExitCode::from(error.code())
        }
    }
}

/// Returns a function that executes each run in a process of its own.
fn workers(args: &WorkerArgs) -> Box<Execute<'static>> {
    let running = PathBuf::from(request::RUNNING_PROGRAM);
    let workers = Workers {
        program: match args.through {
            Some(_) => std::env::current_exe().unwrap_or(running),
            None => running,
        },
        build: request::program_hash(),
        launcher: args.through.clone(),
        timeout: args.timeout,
    };
    Box::new(move |request| workers.execute(request))
}

/// Executes a command. Single runs call `runner`, analyses the result of `workers`.
fn dispatch(
    arguments: Vec<std::ffi::OsString>,
    runner: Runner,
    workers: fn(&WorkerArgs) -> Box<Execute<'static>>,
) -> Result<u8, CliError> {
    let command = match Cli::try_parse_from(&arguments)?.command {
        Some(command) => command,
        None => Cli::try_parse_from(["anatomy", "run"])?.command.expect("a subcommand was given"),
    };
    match command {
        Command::Test(args) => {
            test::run::run(&args, arguments.iter().map(|it| it.to_string_lossy().into()).collect())
        }
        Command::TestWorker => test::worker::answer(&request::program_hash()),
        Command::List(args) => list::list(&args),
        Command::New(args) => new::new(&args),
        Command::Check(args) => check::check(&args),
        Command::Run(args) => run::run(&args, runner),
        Command::Replay(args) => replay::replay(&args, runner),
        Command::Sweep(args) => sweep::sweep(&args, &workers(&args.workers)),
        Command::Verify(args) => verify::verify(&args, runner, &workers(&args.workers)),
        Command::Explain(args) => explain::run(&args, &workers(&args.analysis.workers)),
        Command::Cutsets(args) => cutsets::run(&args, &workers(&args.analysis.workers)),
        Command::Compare(args) => compare::run(&args, &workers(&args.analysis.workers)),
        Command::Fuzz(args) => fuzz::run(&args, &workers(&args.analysis.workers)),
        Command::Cover(args) => cover::run(&args, &workers(&args.analysis.workers)),
        Command::Report(args) => report::report(&args, runner),
        Command::Export(command) => export::export(&command, runner),
        Command::Merge(args) => merge::run(&args),
        Command::Answer => answer::answer(runner),
    }
}
