//! The option `--program`. It makes a setting, so every command that has `--set` has it too.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, FromArgMatches};

use super::commands::export::args::ExportCommand;
use super::commands::{Cli, Command};
use harness_scenario::given_programs::PREFIX;

const OPTION: &str = "program";

/// Parses the command line.
pub fn parse(command: clap::Command, arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let matches = command.try_get_matches_from(arguments)?;
    let mut cli = Cli::from_arg_matches(&matches)?;
    if let Some(settings) = cli.command.as_mut().and_then(settings) {
        settings.extend(given(&matches).map(|program| format!("{PREFIX}{program}")));
    }
    Ok(cli)
}

/// Adds the option to a command and its subcommands.
pub fn with_option(command: clap::Command) -> clap::Command {
    let help = "Use the binary at PATH for scenario commands that invoke NAME. `etcd=PATH` \
                replaces the simulated members with real etcd, and `kubernetes=DIR` replaces the \
                simulated control plane with the binaries in DIR. Can be repeated";
    let option = Arg::new(OPTION).long(OPTION).value_name("NAME=PATH").action(ArgAction::Append);
    let order = command.get_arguments().find(|it| it.get_id() == "set").map(Arg::get_display_order);
    match order.filter(|_| command.get_name() != "test") {
        Some(order) => command.arg(option.help(help).help_heading(None).display_order(order)),
        None => command.mut_subcommands(with_option),
    }
}

fn given(matches: &ArgMatches) -> impl Iterator<Item = &String> {
    let last = std::iter::successors(Some(matches), |it| Some(it.subcommand()?.1)).last();
    last.and_then(|it| it.try_get_many(OPTION).ok().flatten()).into_iter().flatten()
}

fn settings(command: &mut Command) -> Option<&mut Vec<String>> {
    use ExportCommand::{Ctk, CtkExperiment, Trace};
    Some(match command {
        Command::Check(args) => &mut args.options.set,
        Command::Run(args) => &mut args.options.set,
        Command::Replay(args) => &mut args.options.set,
        Command::Sweep(args) => &mut args.options.set,
        Command::Verify(args) => &mut args.options.set,
        Command::Report(args) => &mut args.options.set,
        Command::Export(Trace(args) | Ctk(args) | CtkExperiment(args)) => &mut args.options.set,
        Command::Explain(args) => &mut args.set,
        Command::Cutsets(args) => &mut args.set,
        Command::Compare(args) => &mut args.set,
        Command::Fuzz(args) => &mut args.set,
        Command::Interactions(args) => &mut args.set,
        _ => return None,
    })
}
