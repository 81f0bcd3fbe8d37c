use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::{StepTrigger, find};

fn monzo() -> Scenario {
    find("monzo-2017").expect("a built-in scenario")
}

fn with(scenario: &Scenario, changes: &[&str]) -> Result<Settings, RecipeError> {
    let mut settings = scenario.defaults();
    for given in changes {
        settings = settings.then(scenario, &Change::parse(scenario, given)?)?;
    }
    settings.check_recipe(scenario).map(|()| settings)
}

#[test]
fn recipe_has_one_spelling_in_order_of_time() {
    let scenario = monzo();
    let changes =
        ["2:37 pm=Apiserver_Restart: Off", "+19m=luck:3@Network", "morning+97.25s=luck:0"];
    let settings = with(&scenario, &changes).expect("a recipe");
    assert_eq!(
        settings.recipe_texts().collect::<Vec<_>>(),
        ["morning+97250ms=luck:0", "14:26:00=luck:3@network", "14:37:00=apiserver-restart:off"]
    );
    let arguments = settings.to_arguments(&scenario);
    assert_eq!(arguments.matches(" --then ").count(), 3, "{arguments}");
    assert!(!arguments.contains("--set"), "{arguments}");
}

#[test]
fn recipe_is_a_setting_only_while_it_has_changes() {
    let scenario = monzo();
    let settings = with(&scenario, &["14:26=luck:3", "14:30=step.12:now"]).expect("a recipe");
    let mut read = scenario.defaults();
    for (name, value) in settings.non_defaults(&scenario) {
        read.set(&scenario, &format!("{name}={value}")).expect("a setting");
    }
    assert_eq!(read, settings);
    read.set(&scenario, "branch.recipe=").expect("an empty recipe");
    assert_eq!(read, scenario.defaults());
}

#[test]
fn level_holds_from_its_instant_and_keeps_the_time_of_the_step() {
    let scenario = monzo();
    let mut settings = with(&scenario, &["14:20=mesh-restart:off"]).expect("a recipe");
    settings.set(&scenario, "mesh-restart=forced@14:40").expect("a time");
    let recipe = settings.recipe(&scenario).expect("a recipe");
    let step = scenario.main_act().steps.iter().find(|s| s.is_switched_by("mesh-restart"));
    let step = step.expect("a step");
    let (before, after) = (WallTime(recipe[0].at.0 - 1), recipe[0].at);
    assert_eq!(step.trigger(&settings.at(&recipe, before)), StepTrigger::Always);
    assert_eq!(step.trigger(&settings.at(&recipe, after)), StepTrigger::Never);
    assert_eq!(settings.at(&recipe, after).start_override("mesh-restart"), Some("14:40"));
}

#[test]
fn wrong_change_is_rejected_with_its_text_and_the_allowed_values() {
    let scenario = monzo();
    for (given, expected) in [
        ("14:26", "expected TIME=luck:N or TIME=FACTOR:LEVEL"),
        ("14:26=luck", "expected TIME=luck:N"),
        ("14:26=luck:-1", "luck cannot be `-1`"),
        ("14:26=luck:1@", "`` is not the name of a machine or kind"),
        ("14:26=luck:1@a;b", "`a;b` is not the name"),
        ("12:00=luck:1", "outage (14:07:00 to 15:35:00)"),
        ("morning+2h=luck:1", "is not a time in an act"),
        ("noon+1m=luck:1", "is not a time in an act"),
        ("10:00=luck:1", "in the acts reconfiguration and morning; name the act"),
        ("14:26=mesh-restrat:off", "did you mean `mesh-restart`?"),
        ("14:26=mesh-restart:never", "allowed: reactive, off, forced, canary, now"),
        ("14:26=linkerd:1.0.0", "`linkerd` applies to the whole run"),
        ("14:26=services:30", "`services` applies to the whole run"),
        ("14:26=step.99:off", "has no `step.99`"),
        ("14:26=etcd-restart:now", "expected a time in the act morning"),
        ("14:26:01=mesh-restart:off", "is due earlier, at 14:26:00"),
    ] {
        let error = with(&scenario, &[given]).expect_err(given).to_string();
        assert!(error.starts_with(&format!("--then {given}: ")), "{error}");
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn level_that_breaks_a_constraint_is_rejected() {
    let forbid = "[[constraint]]\nforbid = { ledger-deploy = \"off\", mesh-restart = \"forced\" }";
    let text = format!("{}\n{forbid}\n", monzo().source);
    let scenario = Scenario::parse("test", "test.toml", &text).expect("a scenario");
    assert!(with(&scenario, &["14:09=ledger-deploy:off"]).is_ok());
    let error = with(&scenario, &["14:09=ledger-deploy:off", "14:20=mesh-restart:forced"]);
    assert_eq!(error.expect_err("forbidden").given, "14:20:00=mesh-restart:forced");
}

#[test]
fn factor_in_the_target_of_a_fault_holds_for_the_whole_run() {
    let mut with_target = 0;
    for (name, _) in crate::BUILT_IN {
        let scenario = find(name).expect("a built-in scenario");
        for factor in &scenario.factors {
            if scenario.source.contains(&format!("{{{}}}", factor.name)) {
                with_target += 1;
                assert!(!scenario.decides_only_steps(&factor.name), "{name}: {}", factor.name);
            }
        }
    }
    assert!(with_target > 0);
}

proptest! {
    #[test]
    fn every_instant_of_an_act_is_read_back(act in 0..4_usize, millis in 0..=3_600_000_u64, round: bool) {
        static SCENARIO: std::sync::LazyLock<Scenario> = std::sync::LazyLock::new(monzo);
        let millis = if round { millis / 60_000 * 60_000 } else { millis };
        let change = Change::luck(SCENARIO.acts[act].starts.plus(Duration::from_millis(millis)), 1);
        prop_assert_eq!(Change::parse(&SCENARIO, &change.text(&SCENARIO)), Ok(change));
    }

    #[test]
    fn arbitrary_change_is_read_back_or_rejected(given in "(14:2|\\+|morning\\+)[0-9:.mé+]{0,4}=(luck|step\\.|é)[0-9]?:[0-9@a-zé;]{0,5}") {
        static SCENARIO: std::sync::LazyLock<Scenario> = std::sync::LazyLock::new(monzo);
        match Change::parse(&SCENARIO, &given) {
            Ok(change) => prop_assert_eq!(Change::parse(&SCENARIO, &change.text(&SCENARIO)), Ok(change)),
            Err(error) => prop_assert_eq!(error.given, given),
        }
    }
}
