//! `anatomy new`: writes a scenario file from a template, another scenario or manifests.

pub mod args;
mod from_manifests;
mod guesses;
mod prerequisites;

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

use super::schema::{self, args::FileKind};
use crate::cli::analysis::FOLDER;
use crate::cli::error::CliError;
use crate::cli::output;
use args::NewArgs;
use harness_scenario::{FindError, Scenario, escape};

const TEMPLATE: &str = include_str!("template.toml");
/// The JSON Schema for editors, in the default cache beside the new file.
const SCHEMA: &str = "scenario.schema.json";

/// Writes a scenario file to start from, unless the file exists.
pub fn new(args: &NewArgs) -> Result<u8, CliError> {
    let name = &args.name;
    if matches!(name.rsplit(std::path::MAIN_SEPARATOR).next(), Some("" | "." | "..")) {
        return Err(CliError::Usage(format!(
            "`{name}` is not a valid scenario name; use a plain file name such as `mine`"
        )));
    }
    let extension = Path::new(name).extension().unwrap_or_default();
    let is_complete = extension.eq_ignore_ascii_case("toml");
    let path = if is_complete { name.clone() } else { format!("{name}.toml") };
    // The printed command must not take it for a flag.
    let path = if path.starts_with('-') { format!("./{path}") } else { path };
    let directive = format!("#:schema ./{FOLDER}/{SCHEMA}");
    let mut guesses = String::new();
    let text = match (&args.from, &args.from_manifests) {
        (Some(from), _) => copy(from, &path)?,
        (None, Some(manifests)) => {
            format!("{directive}\n{}", from_manifests::scenario(manifests, &path, &mut guesses)?)
        }
        (None, None) => format!("{directive}\n{TEMPLATE}"),
    };
    let written = File::create_new(&path).and_then(|mut file| {
        file.write_all(text.as_bytes()).inspect_err(|_| drop(std::fs::remove_file(&path)))
    });
    written.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            CliError::Usage(format!("{path} already exists; choose another name"))
        }
        _ => CliError::Usage(format!("cannot write {path}: {error}")),
    })?;
    let (shown, word) = (escape::terminal(&path), escape::terminal(&escape::shell(&path)));
    output::print_message(&guesses);
    output::print_message(&format!("wrote {shown}; run it with: anatomy run {word}\n"));
    let folder = Path::new(&path).with_file_name(FOLDER);
    let schema = schema::text(FileKind::Scenario);
    match std::fs::create_dir_all(&folder)
        .and_then(|()| output::write(&folder.join(SCHEMA), schema.as_bytes()))
    {
        Err(error) => {
            let text = format!("cannot write the editor schema to {}: {error}", folder.display());
            output::print_labelled("warning", &text);
        }
        // A copy stays equal to its original.
        Ok(()) if !text.starts_with("#:schema") => {
            output::print_message(&format!(
                "to enable editor completion, add this as the first line: {directive}\n"
            ));
        }
        Ok(()) => {}
    }
    Ok(0)
}

/// Returns the text of the scenario `from` for a file at `path`. It keeps its comments, unless its
/// `include` or its manifests would be other files there.
fn copy(from: &str, path: &str) -> Result<String, FindError> {
    let source = harness_scenario::source(from)?;
    let scenario = source.parse()?;
    let moved = Scenario::parse(&source.name, path, &source.text);
    let is_same = moved.is_ok_and(|moved| moved.hash == scenario.hash);
    Ok(if is_same { source.text } else { scenario.source })
}
