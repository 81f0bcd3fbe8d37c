//! Runs a scenario from a test, with the same checks and warnings as `anatomy run`.

mod outcome;

use std::error::Error;
use std::path::{Path, PathBuf};

use anatomy_cluster::internal::number_from_env;
use harness_scenario::{Request, Scenario};

use crate::or_panic::OrPanic;
pub use harness_scenario::outcome::Severity;
pub use outcome::ScenarioOutcome;

/// Prepares a run of a built-in scenario or a scenario file. Requires the `scenarios` feature.
///
/// `name` is a name from `anatomy list`, or the path of a TOML file. Under `cargo test`, a relative
/// path starts at the package's directory.
///
/// ```
/// use anatomy::Severity;
///
/// let outcome = anatomy::scenario("endpoints-null").run();
/// assert_eq!(outcome.severity(), Severity::Total);
/// println!("{outcome}"); // or insta::assert_snapshot!(outcome)
///
/// let fixed = anatomy::scenario("endpoints-null").set("linkerd=1.0.0").run();
/// assert!(fixed.severity() < Severity::Partial);
/// ```
pub fn scenario(name: impl AsRef<Path>) -> ScenarioTest {
    ScenarioTest {
        name: name.as_ref().to_owned(),
        settings: Vec::new(),
        seed: None,
        allows_violations: false,
    }
}

/// A scenario with its settings and seed. Created by [`scenario()`].
#[derive(Clone, Debug)]
#[must_use = "a scenario does nothing until you call `run`"]
#[non_exhaustive]
pub struct ScenarioTest {
    name: PathBuf,
    settings: Vec<String>,
    seed: Option<u64>,
    allows_violations: bool,
}

impl ScenarioTest {
    /// Sets a factor or number, written as for `anatomy run --set`: `"members=5"`.
    pub fn set(mut self, setting: impl Into<String>) -> Self {
        self.settings.push(setting.into());
        self
    }

    /// Replaces the scenario's default seed. The `ANATOMY_SEED` environment variable overrides both.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Returns violations in [`ScenarioOutcome::violations`] instead of failing the test.
    pub fn allow_violations(mut self) -> Self {
        self.allows_violations = true;
        self
    }

    /// Runs the scenario, and prints its warnings and its seed to standard error.
    ///
    /// An outage does not fail the test: assert on the outcome, or take a snapshot of it.
    ///
    /// # Panics
    /// Panics if the scenario, a setting or `ANATOMY_SEED` is invalid, if the system cannot start, or if a checker
    /// finds a violation, such as a lost write. Also panics if the run is inconclusive, unless the scenario sets
    /// `allow-inconclusive = true`.
    #[track_caller]
    pub fn run(self) -> ScenarioOutcome {
        let request = self.request(number_from_env("ANATOMY_SEED").or(self.seed)).or_panic();
        let (name, seed) = (&request.scenario.found_by, request.seed);
        eprintln!("running {name} with ANATOMY_SEED={seed}");
        let run = harness_world::run(&request).map_err(|why| format!("cannot run {name}: {why}"));
        let outcome = ScenarioOutcome::new(request.scenario.clone(), run.or_panic());
        assert!(
            self.allows_violations || outcome.violations().is_empty(),
            "a check failed with ANATOMY_SEED={seed}; if you expect that, call `allow_violations`\n{outcome}"
        );
        assert!(
            !outcome.is_inconclusive(),
            "the run with ANATOMY_SEED={seed} is inconclusive; if you expect that, set `allow-inconclusive = true` \
             in the scenario\n{outcome}"
        );
        outcome
    }

    fn request(&self, seed: Option<u64>) -> Result<Request, Box<dyn Error>> {
        let scenario = load(&self.name.to_string_lossy())?;
        let mut settings = scenario.defaults();
        for given in &self.settings {
            settings
                .set(&scenario, given)
                .map_err(|error| format!(".set({given:?}): {}; {}", error.message, error.help))?;
        }
        if let Some(constraint) = scenario.forbidden(&settings) {
            return Err(format!("`{}` forbids {}", scenario.name, constraint.describe()).into());
        }
        let seed = seed.unwrap_or(scenario.seed);
        Ok(Request::new(scenario.into(), settings, seed))
    }
}

/// Reads a scenario and prints its warnings.
fn load(name: &str) -> Result<Scenario, harness_scenario::FindError> {
    let source = harness_scenario::source(name)?;
    let scenario = source.parse()?;
    for warning in source.warnings(&scenario) {
        eprintln!("warning: {warning}");
    }
    for image in harness_world::unused_images(&scenario) {
        eprintln!("warning: {}: no manifest uses the [[image]] `{image}`", source.file);
    }
    for warning in harness_world::idle_parts(&scenario) {
        eprintln!("warning: {}: {warning}", source.file);
    }
    if !scenario.found_by.eq_ignore_ascii_case(name) {
        eprintln!("warning: {name} does not exist; using the built-in `{}`", scenario.name);
    }
    Ok(scenario)
}
