//! `anatomy schema`: prints the JSON Schema of a file format.

pub mod args;

use clap::{Args, Command};
use harness_scenario::reference::{self, Described, Value, one_of};

use super::test::args::TestArgs;
use super::test::settings::Settings;
use crate::cli::error::CliError;
use crate::cli::output;
use args::FileKind;

/// Prints the JSON Schema of a kind of file.
pub fn print(kind: FileKind) -> Result<u8, CliError> {
    output::print_result(&text(kind));
    Ok(0)
}

/// Returns the JSON Schema of a kind of file.
pub fn text(kind: FileKind) -> String {
    let schema = match kind {
        FileKind::Scenario => reference::for_editors(),
        FileKind::Test => reference::publish(settings(), "The settings of anatomy test"),
    };
    format!("{schema:#}\n")
}

/// Returns the schema of `anatomy.toml`, with the help of the options and the names that they accept.
fn settings() -> Value {
    let (mut schema, command) = (Settings::schema(), TestArgs::augment_args(Command::new("test")));
    let keys = &mut schema["properties"];
    for option in command.get_arguments() {
        let key = option.get_long().and_then(|name| keys.get_mut(name));
        if let Some((key, help)) = key.filter(|key| key["description"] == "").zip(option.get_help())
        {
            key["description"] = help.to_string().into();
        }
    }
    for key in ["faults", "with-faults", "without-faults"] {
        let names = anatomy::internal::faults().flat_map(|(names, _)| names.iter().copied());
        keys[key]["items"] = one_of(names);
    }
    keys["skip-check"]["items"] = one_of(anatomy::internal::CHECKS.iter().map(|(name, _)| *name));
    schema
}
