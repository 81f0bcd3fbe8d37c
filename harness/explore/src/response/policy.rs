//! Policies: sets of rules for the reactions of operators.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use harness_scenario::Kind;
use harness_scenario::POLICIES;
use harness_scenario::{Scenario, Settings};

/// A rule set for operators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// Its name.
    pub name: String,
    /// A description.
    #[serde(default)]
    pub doc: String,
    /// The levels of factors of the kind `human`, with a time if it differs from the scenario.
    /// Other such factors are `off`.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    policy: Vec<Policy>,
}

/// The reason why policies cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum PolicyError {
    /// The folder or a file cannot be read.
    #[error("--policies {path}: {error}")]
    Io {
        /// The folder or file.
        path: String,
        /// The reason.
        error: std::io::Error,
    },
    /// A file contains a mistake.
    #[error("{path}: {error}")]
    Wrong {
        /// The file.
        path: String,
        /// The mistake, with its line.
        error: String,
    },
    /// The folder contains no policy.
    #[error("--policies {path}: no .toml file in this folder has a [[policy]]")]
    None {
        /// The folder.
        path: String,
    },
}

impl Policy {
    /// Returns the settings of a run with this policy.
    ///
    /// # Errors
    /// A factor or a level of the policy does not exist in the scenario.
    pub fn settings(&self, scenario: &Scenario, base: &Settings) -> Result<Settings, String> {
        let mut settings = base.clone();
        let set = |settings: &mut Settings, factor: &str, level: &str| {
            let wrong = |error| format!("the policy `{}`: {error}", self.name);
            settings.set(scenario, &format!("{factor}={level}")).map_err(wrong)
        };
        let human = || scenario.factors.iter().filter(|factor| factor.kind == Kind::Human);
        for factor in human().filter(|factor| !self.set.contains_key(&factor.name)) {
            set(&mut settings, &factor.name, "off")?;
        }
        for (factor, level) in &self.set {
            if !human().any(|known| known.name == *factor) {
                let names: Vec<&str> = human().map(|factor| factor.name.as_str()).collect();
                let names = names.join(", ");
                let wrong =
                    format!("`{factor}` is not a factor of the kind `human`; allowed: {names}");
                return Err(format!("the policy `{}`: {wrong}", self.name));
            }
            set(&mut settings, factor, level)?;
        }
        Ok(settings)
    }
}

/// Returns the built-in policies of a scenario. If it has none, they are one without steps and one
/// with the scenario's defaults.
pub fn built_in(scenario: &Scenario) -> Vec<Policy> {
    let own = POLICIES.iter().find(|(name, _)| *name == scenario.name);
    own.map_or_else(
        || {
            let human = scenario.factors.iter().filter(|factor| factor.kind == Kind::Human);
            let set = human.map(|f| (f.name.clone(), f.default_level().to_owned())).collect();
            let plain = |name: &str, set| Policy { name: name.to_owned(), doc: String::new(), set };
            vec![plain("hands off", BTreeMap::new()), plain("as recorded", set)]
        },
        |(name, text)| read(&format!("{name}.toml"), text).expect("a valid built-in file"),
    )
}

/// Loads the policies in the files of a folder.
///
/// # Errors
/// See [`PolicyError`].
pub fn of_folder(folder: &Path) -> Result<Vec<Policy>, PolicyError> {
    let shown = |path: &Path| path.display().to_string();
    let io = |path: &Path, error| PolicyError::Io { path: shown(path), error };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(|error| io(folder, error))? {
        let path = entry.map_err(|error| io(folder, error))?.path();
        if path.extension().is_some_and(|ending| ending == "toml") {
            paths.push(path);
        }
    }
    paths.sort();
    let mut policies = Vec::new();
    for path in paths {
        let text = std::fs::read_to_string(&path).map_err(|error| io(&path, error))?;
        policies.extend(read(&shown(&path), &text)?);
    }
    if policies.is_empty() {
        return Err(PolicyError::None { path: shown(folder) });
    }
    Ok(policies)
}

fn read(path: &str, text: &str) -> Result<Vec<Policy>, PolicyError> {
    let file: Result<File, _> = toml::from_str(text);
    let wrong = |error: toml::de::Error| {
        let error = error.to_string().trim_end().to_owned();
        PolicyError::Wrong { path: path.to_owned(), error }
    };
    Ok(file.map_err(wrong)?.policy)
}
