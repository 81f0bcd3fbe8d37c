//! Policies: sets of rules for the reactions of operators.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::formats;
use harness_scenario::{Kind, POLICIES, Scenario, Settings, read_text, read_toml};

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
    #[serde(rename = "format")]
    _format: Option<u32>,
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
    #[error("--policies {path}: no .toml file in this directory has a [[policy]]")]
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
            let wrong = |error| format!("policy `{}`: {error}", self.name);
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
                let wrong = format!("`{factor}` is not a `human` factor; allowed: {names}");
                return Err(format!("policy `{}`: {wrong}", self.name));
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

/// Loads the policies in the files of a folder, or in one file.
///
/// # Errors
/// See [`PolicyError`].
pub fn of_folder(folder: &Path) -> Result<Vec<Policy>, PolicyError> {
    let shown = |path: &Path| path.display().to_string();
    let io = |path: &Path, error| PolicyError::Io { path: shown(path), error };
    let paths = match folder.is_file() {
        true => vec![folder.to_owned()],
        false => policy_files(folder).map_err(|error| io(folder, error))?,
    };
    let mut policies: Vec<Policy> = Vec::new();
    for path in paths {
        let text = read_text(&path).map_err(|error| io(&path, error))?;
        for policy in read(&shown(&path), &text)? {
            if policies.iter().any(|other| other.name == policy.name) {
                let error = format!("policy `{}` is defined twice", policy.name);
                return Err(PolicyError::Wrong { path: shown(&path), error });
            }
            policies.push(policy);
        }
    }
    if policies.is_empty() {
        return Err(PolicyError::None { path: shown(folder) });
    }
    Ok(policies)
}

/// Returns the TOML files of a folder, sorted by name.
fn policy_files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        // macOS and Emacs leave such files beside the real ones.
        let is_companion = name.starts_with("._") || name.starts_with(".#");
        if name.ends_with(".toml") && !is_companion {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn read(path: &str, text: &str) -> Result<Vec<Policy>, PolicyError> {
    let wrong = |error: String| PolicyError::Wrong { path: path.to_owned(), error };
    formats::POLICY_FILE.of_toml(text).map_err(|error| wrong(error.to_string()))?;
    let file: File = read_toml(text, formats::POLICY_FILE, &["name", "doc"]).map_err(wrong)?;
    Ok(file.policy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letter_case_matters_only_in_names_and_descriptions() {
        let clean = "[[policy]]\nname = 'Early'\ndoc = 'At Once'\nset.my-fix = 'forced@14:01'";
        let typed = "[[Policy]]\nNAME = 'Early'\nDoc = 'At Once'\nSet.My_Fix = 'Forced@14:01'";
        let [clean, typed] = [clean, typed].map(|text| read("p.toml", text).expect("a policy"));
        assert_eq!((&*typed[0].name, &*typed[0].doc), ("Early", "At Once"));
        assert_eq!(typed, clean);
        let error = |text| read("p.toml", text).expect_err("a mistake").to_string();
        assert!(error("[[policy]]\nname = 'a'\nName = 'b'").contains("two spellings"));
        assert!(error("Format = 2\npolicy = []").contains("policy file"));
    }
}
