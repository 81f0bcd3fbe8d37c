//! Factors and numbers: the things that can differ between runs.

use serde::{Deserialize, Serialize};

use crate::settings::Setting;

/// The kind of a factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A bug in a version.
    Latent,
    /// A fault of a machine, link or process.
    Fault,
    /// A configuration, or a deliberate change.
    Environment,
    /// A reaction of operators: `off`, `reactive` or `forced`.
    Human,
}

impl Kind {
    /// Returns its name in files.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Latent => "latent",
            Kind::Fault => "fault",
            Kind::Environment => "environment",
            Kind::Human => "human",
        }
    }
}

/// A condition with two or more levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Factor {
    /// Its name, as `--set` takes it.
    pub name: String,
    /// Its kind.
    pub kind: Kind,
    /// Its levels, the default first.
    pub levels: Vec<String>,
    /// Whether no source documents its default level.
    pub assumption: bool,
    /// A description.
    pub doc: String,
}

impl Factor {
    /// Returns the default level.
    pub fn default_level(&self) -> &str {
        &self.levels[0]
    }
}

/// A numeric setting with a range.
#[derive(Clone, Debug, PartialEq)]
pub struct Number {
    /// Its name, as `--set` takes it.
    pub name: String,
    /// Its default.
    pub default: Setting,
    /// The minimum.
    pub min: f64,
    /// The maximum.
    pub max: f64,
    /// A description.
    pub doc: String,
}

impl Number {
    /// Whether it is an integer.
    pub fn whole(&self) -> bool {
        matches!(self.default, Setting::Whole(_))
    }
}
