//! Finds scenarios: built-in ones by name, others by path.

use std::io::ErrorKind;
use std::path::Path;

use super::{Error, Scenario, read_text, suggest};

macro_rules! built_in {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../builtin/", $name, ".toml")))),*]
    };
}

/// The built-in scenarios with their texts.
pub const BUILT_IN: &[(&str, &str)] = built_in![
    "monzo-2017",
    "turnitin-2018",
    "gce-2016",
    "grafana-2020",
    "grafana-2019",
    "jetstack-2019",
    "zalando-2019",
    "openai-2024",
    "retry-storm",
    "ordinary-day",
    "quiet-etcd",
    "zone-loss-9",
    "growth",
    "member-replace",
    "rolling-upgrade-under-load",
    "disk-full",
    "slow-disk",
    "partial-partition",
    "etcd-chaos",
];

/// The built-in policy files by scenario.
pub const POLICIES: &[(&str, &str)] = &[
    ("monzo-2017", include_str!("../builtin/policies/monzo-2017.toml")),
    ("zone-loss-9", include_str!("../builtin/policies/zone-loss-9.toml")),
];

/// The acts of built-in scenarios that have another name now: scenario, former name, name.
const RENAMED_ACTS: &[(&str, &str, &str)] = &[("etcd-chaos", "harm", "chaos")];

/// Returns the name of the act of a built-in scenario that was called `former`.
pub(super) fn renamed_act(scenario: &str, former: &str) -> Option<&'static str> {
    let found = RENAMED_ACTS.iter().find(|(of, old, _)| (*of, *old) == (scenario, former));
    found.map(|(.., name)| *name)
}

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
    Wrong(Box<Error>),
}

impl From<Box<Error>> for FindError {
    fn from(error: Box<Error>) -> Self {
        FindError::Wrong(error)
    }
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
    let found = built_in(BUILT_IN, former_name(path, "scenarios").unwrap_or(name));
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

/// Returns the built-in file called `name`, in any letter case.
pub(super) fn built_in<'a>(files: &[(&'a str, &'a str)], name: &str) -> Option<(&'a str, &'a str)> {
    files.iter().copied().find(|(known, _)| known.eq_ignore_ascii_case(name))
}

/// Returns `NAME` for a path `…/FOLDER/NAME.toml` that does not exist. Earlier releases had the
/// built-in files at such paths.
pub(super) fn former_name<'a>(path: &'a Path, folder: &str) -> Option<&'a str> {
    let name = path.file_name()?.to_str()?.strip_suffix(".toml")?;
    let is_missing = || path.symlink_metadata().is_err_and(|e| e.kind() == ErrorKind::NotFound);
    (path.parent()?.ends_with(folder) && is_missing()).then_some(name)
}

pub(super) fn is_toml(name: &str) -> bool {
    name.to_ascii_lowercase().ends_with(".toml")
}

/// Loads the built-in scenario or the file `name`.
///
/// # Errors
/// See [`FindError`].
pub fn find(name: &str) -> Result<Scenario, FindError> {
    Ok(source(name)?.parse()?)
}
