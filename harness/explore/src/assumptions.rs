//! What the runs of an analysis assume.

use harness_scenario::{Scenario, Settings};

/// Returns the levels and the acts that no source documents: `leader-lock=configmaps`, `the act
/// morning`.
pub fn assumptions(scenario: &Scenario, settings: &Settings) -> Vec<String> {
    let factors = scenario.factors.iter().filter(|factor| factor.assumption);
    let levels = factors.map(|factor| format!("{}={}", factor.name, settings.level(&factor.name)));
    let acts = scenario.acts.iter().filter(|act| act.assumption);
    let race = scenario.directed_race(settings).map(|_| "race=directed".to_owned());
    levels.chain(race).chain(acts.map(|act| format!("the act {}", act.name))).collect()
}
