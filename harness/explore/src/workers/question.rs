//! The request for one run as text, for another process.

use serde::{Deserialize, Serialize};

use harness_scenario::Request;
use harness_scenario::outcome::Severity;

/// One line of JSON. Only `scenario` is required.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Question {
    /// The version of the format, by default the first.
    pub format: Option<u32>,
    /// The name of a built-in scenario or the path of a file; with `text`, any name.
    pub scenario: String,
    /// The text of the scenario, without `include`.
    pub text: Option<String>,
    /// The settings that differ from the scenario's defaults: `NAME=VALUE`.
    pub set: Vec<String>,
    /// The random seed, by default the scenario's.
    pub seed: Option<u64>,
    /// The act after which the run stops.
    pub until: Option<String>,
    /// The severity at which the run stops.
    pub goal: Option<Severity>,
    /// Whether the digest trace follows the row.
    pub digest_trace: bool,
    /// The hash of the program that must execute the run.
    pub build: Option<String>,
}

impl Question {
    /// Describes a request to the program with the hash `build`.
    pub fn of(request: &Request, build: &str) -> Self {
        let scenario = &request.scenario;
        let set = request.settings.non_defaults(scenario);
        Question {
            format: Some(crate::formats::QUESTION.latest()),
            scenario: scenario.name.clone(),
            text: Some(scenario.source.clone()),
            set: set.map(|(name, value)| format!("{name}={value}")).collect(),
            seed: Some(request.seed),
            until: request.until.clone(),
            goal: request.goal,
            digest_trace: true,
            build: Some(build.to_owned()),
        }
    }
}
