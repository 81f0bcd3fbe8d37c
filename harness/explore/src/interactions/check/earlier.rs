//! Reads what `--against` names: a stored result, the earlier scenario, or only its manifests.

use harness_scenario::Source;
use harness_scenario::manifests::Manifests;
use serde::{Deserialize, Serialize};

use super::{Recheck, Status};
use crate::formats::INTERACTIONS;
use crate::interactions::comparison::earlier_version;
use crate::interactions::objects;
use crate::interactions::result::Threshold;
use crate::interactions::search::SearchError;
use crate::interactions::stage::{Stage, Timing};
use crate::interactions::weakness::{Case, Fault};

/// The scenario that a result embeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Input {
    /// The scenario file, with its manifests inline.
    pub text: String,
    /// The settings that the file cannot hold, as `--set` takes them.
    pub set: Vec<String>,
}

/// An earlier result, or an earlier version without findings.
#[derive(Clone, Debug)]
pub struct Earlier {
    /// The name of the scenario that was searched.
    pub scenario: Option<String>,
    pub(in crate::interactions) cases: Vec<Case>,
    input: Option<Input>,
    /// The manifests, if they were given without a scenario.
    manifests: Option<Manifests>,
}

#[derive(Deserialize)]
struct Stored {
    scenario: Option<String>,
    findings: Vec<StoredPair>,
    min_excess: f64,
    #[serde(flatten)]
    timing: Timing,
    /// Release 0.4.0 wrote neither this key nor the following ones.
    weaknesses: Option<Vec<Case>>,
    rechecked: Option<Vec<Recheck>>,
    input: Option<Input>,
}

#[derive(Deserialize)]
struct StoredPair {
    first: String,
    second: String,
    seed: u64,
    loss_both: f64,
    excess: f64,
}

impl Stored {
    fn case(&self, pair: &StoredPair) -> Case {
        let names = [&pair.first, &pair.second];
        Case {
            title: format!("{}, then {}", pair.first, pair.second),
            faults: names.map(|it| Fault { candidate: it.clone(), role: None }).into(),
            seed: pair.seed,
            timing: self.timing,
            threshold: Threshold::above(pair.loss_both - pair.excess, self.min_excess),
            loss: pair.loss_both,
            blocked: None,
        }
    }
}

impl Earlier {
    /// Parses the output of `--json`.
    ///
    /// # Errors
    /// The text is not such a result, or has a newer format.
    pub fn parse(text: &str) -> Result<Self, String> {
        INTERACTIONS.of_json(text).map_err(|it| it.to_string())?;
        let stored: Stored = serde_json::from_str(text)
            .map_err(|error| format!("not a result of `anatomy interactions --json`: {error}"))?;
        let pairs = stored.findings.iter().map(|it| stored.case(it)).collect();
        let mut cases = stored.weaknesses.unwrap_or(pairs);
        // A finding stays in a chain of results until it is fixed or gone.
        for Recheck { case, status, .. } in stored.rechecked.into_iter().flatten() {
            let is_open = !matches!(status, Status::Fixed | Status::CannotRun);
            if is_open && cases.iter().all(|it| it.title != case.title) {
                cases.push(case);
            }
        }
        match cases.iter().find(|it| !(1..=2).contains(&it.faults.len()) || !it.timing.is_valid()) {
            Some(case) => Err(format!("`{}` has invalid `faults`, `gap` or `window`", case.title)),
            None => Ok(Earlier {
                scenario: stored.scenario,
                cases,
                input: stored.input,
                manifests: None,
            }),
        }
    }

    /// Reads the earlier version of a scenario, with those values of `--set` that it knows.
    ///
    /// # Errors
    /// The scenario is invalid.
    pub fn of_scenario(source: &Source, set: &[String]) -> Result<Self, String> {
        let scenario = source.parse().map_err(|error| error.to_string())?;
        let known = set.iter().filter(|given| scenario.defaults().set(&scenario, given).is_ok());
        let input = Input { text: scenario.source.clone(), set: known.cloned().collect() };
        Ok(Earlier { scenario: None, cases: Vec::new(), input: Some(input), manifests: None })
    }

    /// Reads earlier manifests, given as an absolute path or as text. They replace the files that the scenario
    /// `written` names.
    ///
    /// # Errors
    /// The manifests are invalid.
    pub fn of_manifests(given: &str, written: &Source, current: &Stage) -> Result<Self, String> {
        let manifests = Some(objects::read_instead(given, written, current)?);
        Ok(Earlier { scenario: None, cases: Vec::new(), input: None, manifests })
    }

    /// Returns the paths in the scenario `written` that [`Earlier::of_manifests`] replaces.
    pub fn replaced_paths(written: &Source) -> Vec<String> {
        objects::Entries::of(written).paths
    }

    /// Whether it has the earlier manifests, without which nothing can be called new or worse.
    pub fn has_scenario(&self) -> bool {
        self.input.is_some() || self.manifests.is_some()
    }

    /// Returns the earlier manifests, if it has them.
    pub(in crate::interactions) fn manifests(
        &self,
        current: &Stage,
    ) -> Result<Option<Manifests>, SearchError> {
        match &self.manifests {
            Some(manifests) => Ok(Some(manifests.clone())),
            None => {
                Ok(self.stage(current)?.map(|stage| Manifests::clone(&stage.scenario.manifests)))
            }
        }
    }

    /// Returns the earlier scenario, with the name, seed and timing of `current`.
    pub(super) fn stage(&self, current: &Stage) -> Result<Option<Stage>, SearchError> {
        let stage = match (&self.input, &self.manifests) {
            (Some(input), _) => input.stage(current),
            (None, Some(manifests)) => earlier_version(current, manifests)
                .and_then(|stage| Input::of(&stage).stage(current)),
            (None, None) => return Ok(None),
        };
        stage.map(Some).map_err(|why| {
            SearchError::Invalid(format!("--against: the earlier scenario is invalid: {why}"))
        })
    }
}

impl Input {
    pub(in crate::interactions) fn of(stage: &Stage) -> Self {
        let set = stage.settings.non_defaults(&stage.scenario);
        let set = set.map(|(name, value)| format!("{name}={value}")).collect();
        Input { text: stage.source.text.clone(), set }
    }

    fn stage(&self, current: &Stage) -> Result<Stage, String> {
        let source = Source { text: self.text.clone(), ..current.source.clone() };
        let scenario = source.parse().map_err(|it| it.to_string())?;
        let mut settings = scenario.defaults();
        for given in &self.set {
            settings.set(&scenario, given).map_err(|it| it.to_string())?;
        }
        Stage::new(&source, &settings, current.seed, current.timing)
    }
}
