//! Finds scenarios: built-in ones by name, others by path.

use std::path::Path;

use super::built_in::{self, BUILT_IN, former_name, is_toml};
use super::{Error, Scenario, read_text, suggest};

/// The reason why a scenario cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum FindError {
    /// The name is neither built in nor a file.
    #[error("unknown scenario `{name}`; {help}")]
    Unknown {
        /// The name.
        name: String,
        /// The allowed names.
        help: String,
    },
    /// The file cannot be read.
    #[error("cannot read the scenario file {path}: {error}")]
    Unreadable {
        /// The file.
        path: String,
        /// The reason.
        error: std::io::Error,
    },
    /// The file contains a mistake.
    #[error(transparent)]
    Wrong(#[from] Box<Error>),
}

/// The text of a scenario with its names.
#[derive(Clone, Debug)]
pub struct Source {
    /// Its name: the built-in one, or the file name without its extension.
    pub name: String,
    /// The argument that selects it on the command line.
    pub found_by: String,
    /// The file name in errors.
    pub file: String,
    /// The text.
    pub text: String,
}

impl Source {
    /// Parses the text.
    ///
    /// # Errors
    /// The first mistake, with its line.
    pub fn parse(&self) -> Result<Scenario, Box<Error>> {
        let scenario = Scenario::parse(&self.name, &self.file, &self.text)?;
        Ok(Scenario { found_by: self.found_by.clone(), ..scenario })
    }
}

/// Returns the text of the built-in scenario or the file `name`. A path `scenarios/NAME.toml` that
/// does not exist means the built-in scenario `NAME`.
///
/// # Errors
/// It does not exist or cannot be read.
pub fn source(name: &str) -> Result<Source, FindError> {
    let path = Path::new(name);
    // A file has precedence over another spelling of a built-in name.
    let found = built_in::named(BUILT_IN, former_name(path, "scenarios").unwrap_or(name));
    if let Some((name, text)) = found.filter(|(known, _)| *known == name || !path.is_file()) {
        let (name, file, text) = (name.to_owned(), format!("{name}.toml"), text.to_owned());
        return Ok(Source { found_by: name.clone(), name, file, text });
    }
    let is_path = is_toml(name) || name.contains(std::path::MAIN_SEPARATOR);
    if !is_path && !path.is_file() {
        let help = suggest::allowed(name, BUILT_IN.iter().map(|(known, _)| *known));
        let help = format!("{help}, or the path of a .toml file");
        return Err(FindError::Unknown { name: name.to_owned(), help });
    }
    let text =
        read_text(path).map_err(|error| FindError::Unreadable { path: name.to_owned(), error })?;
    let stem = path.file_stem().map_or(name.into(), |stem| stem.to_string_lossy());
    let file = name.to_owned();
    Ok(Source { name: stem.into_owned(), found_by: file.clone(), file, text })
}

/// Loads the built-in scenario or the file `name`.
///
/// # Errors
/// See [`FindError`].
pub fn find(name: &str) -> Result<Scenario, FindError> {
    Ok(source(name)?.parse()?)
}
