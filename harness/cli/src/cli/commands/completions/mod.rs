//! `anatomy completions`: prints a shell completion script.

pub mod args;

use clap::builder::PossibleValuesParser;
use clap::{Arg, Command, ValueHint};
use clap_complete::Shell;

use crate::cli::error::CliError;
use crate::cli::{help, output};
use harness_scenario::outcome::Severity;

/// Prints the script for a shell.
pub fn print(shell: Shell) -> Result<u8, CliError> {
    let all = help::command();
    // The scripts would offer the hidden commands too.
    let shown = all.get_subcommands().filter(|it| !it.is_hide_set()).cloned().map(with_values);
    let mut command = Command::new("anatomy").version(env!("CARGO_PKG_VERSION")).subcommands(shown);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "anatomy", &mut script);
    output::print_result(&String::from_utf8_lossy(&script));
    Ok(0)
}

/// Adds the values to offer, where the parser of an option does not list them.
fn with_values(command: Command) -> Command {
    let offer = |arg: Arg| {
        let words: Vec<&str> = match arg.get_id().as_str() {
            "scenario" | "from" | "run" => return arg.value_hint(ValueHint::FilePath),
            "faults" | "with_faults" | "without_faults" => {
                anatomy::internal::faults().map(|(names, _)| names[0]).collect()
            }
            "skip_check" => anatomy::internal::CHECKS.iter().map(|(name, _)| *name).collect(),
            "target" => Severity::ALL[1..].iter().map(|severity| severity.name()).collect(),
            _ => return arg,
        };
        arg.value_parser(PossibleValuesParser::new(words))
    };
    command.mut_args(offer).mut_subcommands(with_values)
}
