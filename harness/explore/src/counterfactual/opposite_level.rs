//! Finds the level at which a factor is absent.
//!
//! A scenario file lists the level of the real incident first and the level without the condition
//! second, for example a release without the bug. A factor with the level `off` is absent at `off`.

use crate::runs::Runs;
use harness_scenario::{Factor, Scenario, Settings};

/// Returns the level at which a factor is absent or, if it is absent already, the first level at
/// which it is present. None for a factor with one level.
pub(crate) fn other_level<'a>(factor: &'a Factor, settings: &Settings) -> Option<&'a str> {
    let absent = absent_level(factor)?;
    if settings.level(&factor.name) == absent {
        factor.levels.iter().map(String::as_str).find(|level| *level != absent)
    } else {
        Some(absent)
    }
}

/// Returns the level at which a factor is absent.
pub fn absent_level(factor: &Factor) -> Option<&str> {
    let off = factor.levels.iter().find(|level| *level == "off");
    off.or(factor.levels.get(1)).map(String::as_str)
}

/// Returns the factors that can change alone, with their opposite levels. Settings that a
/// constraint forbids are left out.
pub(crate) fn flippable_factors<'r>(
    runs: &'r Runs<'_>,
    settings: &Settings,
) -> Vec<(&'r Factor, &'r str)> {
    let scenario = runs.scenario();
    let flip = |factor: &'r Factor| {
        let level = other_level(factor, settings)?;
        let flipped = with(scenario, settings, &factor.name, level);
        runs.allows(&format!("{}={level}", factor.name), &flipped).then_some((factor, level))
    };
    scenario.factors.iter().filter_map(flip).collect()
}

/// Returns the settings with one factor or switch of a step at another level.
///
/// # Panics
/// If the scenario has no such factor or level.
pub fn with(scenario: &Scenario, settings: &Settings, factor: &str, level: &str) -> Settings {
    let mut settings = settings.clone();
    let given = format!("{factor}={level}");
    settings.set(scenario, &given).unwrap_or_else(|error| panic!("{error}"));
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::find;

    #[test]
    fn opposite_level_removes_a_present_factor_and_adds_an_absent_one() {
        let other = |scenario: &str, given: &str| {
            let scenario = find(scenario).expect("a built-in scenario");
            let (name, level) = given.split_once('=').expect("a level");
            let factor = scenario.factors.iter().find(|f| f.name == name).expect("a factor");
            let settings = with(&scenario, &scenario.defaults(), name, level);
            other_level(factor, &settings).map(str::to_owned)
        };
        assert_eq!(other("monzo-2017", "mesh-restart=reactive").as_deref(), Some("off"));
        assert_eq!(other("monzo-2017", "mesh-restart=off").as_deref(), Some("reactive"));
        // These are off by default.
        assert_eq!(other("zone-loss-9", "remove-silent=off").as_deref(), Some("reactive"));
        assert_eq!(other("zone-loss-9", "remove-silent=reactive").as_deref(), Some("off"));
        assert_eq!(other("disk-full", "second-disk=off").as_deref(), Some("on"));
        let disks = find("disk-full").expect("a built-in scenario");
        let second = disks.factors.iter().find(|factor| factor.name == "second-disk");
        assert_eq!(absent_level(second.expect("a factor")), Some("off"), "although it is first");
    }
}
