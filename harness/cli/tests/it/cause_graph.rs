//! Every view of an explanation has only the links that its experiments leave standing.

use serde_json::Value;

use super::claims::scenario;
use super::small::{Folder, parse, succeed};

/// Returns a command's output with single spaces between words.
pub fn words(arguments: &[&str]) -> String {
    Vec::from_iter(succeed(arguments).0.split_whitespace()).join(" ")
}

/// Returns the default screen and the JSON of `explain`.
fn explained(name: &str) -> (String, Value) {
    let folder = Folder::new(name);
    let page = words(&["explain", &scenario(name), "--cache", &folder.path("cache")]);
    let stored = std::fs::read_to_string(folder.path("cache/explanation.json"));
    (page, parse(&stored.expect("an explanation")))
}

#[test]
#[ignore = "slow"]
fn equivalent_conditions_give_the_same_links_in_the_same_order() {
    let folder = Folder::new("equivalent-conditions");
    let file = folder.path("rule.toml");
    let text = std::fs::read_to_string(scenario("refuted-link")).expect("a scenario");
    let (head, original) = text.split_once("when = ").expect("a rule");
    for when in
        [original, "\"['audit'].exists(s, services[s].pods == 0)\"", "'!(services.audit.pods > 0)'"]
    {
        std::fs::write(&file, format!("{head}when = {when}")).expect("a file");
        for page in [words(&["run", &file]), words(&["run", &file, "--verbose"])] {
            let order = ["audit has no ready pod", "rule guard triggers", "scales front to 0"];
            assert!(order.map(|it| page.find(it).expect(&page)).is_sorted(), "{page}");
            assert!(!page.contains("mail has no ready pod"), "{page}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn step_without_effect_is_in_no_view() {
    for (name, step) in
        [("refuted-link", "scales mail"), ("factor-credited-to-its-step", "installs the webhook")]
    {
        let (page, found) = explained(name);
        let (_, useless) = page.split_once("no help").expect(&page);
        assert!(!page.contains(step) && useless.contains("step.1=off"), "{page}");
        assert!(!found["story"].to_string().contains(step), "{:#}", found["story"]);
    }
}

#[test]
#[ignore = "slow"]
fn patch_can_be_a_latent_condition() {
    let latent = &explained("latent-by-patch").1["armed"];
    assert!(latent[0]["on"] == "audit-team" && latent[0]["tested"] == true, "{latent:#}");
}

#[test]
#[ignore = "slow"]
fn delayed_restart_is_no_further_kill() {
    let (page, _) = explained("kill-lasts-until-the-restart");
    let (_, tail) = page.split_once("outlasts").expect(&page);
    assert!(tail.contains("ImagePullBackOff") && !tail.contains("kubelet kills"), "{page}");
}

#[test]
#[ignore = "slow"]
fn other_seeds_are_judged_by_lost_time_and_the_autoscaler_is_named() {
    let (page, found) = explained("severity-threshold-drives-explain");
    assert!(!page.contains("fail this badly") && page.contains("autoscaler"), "{page}");
    assert!(found["tally"]["played"].as_u64().is_some_and(|runs| runs < 30), "{}", found["tally"]);
}

#[test]
#[ignore = "slow"]
fn loop_is_tested_although_factors_set_its_keys() {
    let (page, _) = explained("spotify-2025");
    assert!(!page.contains("would be invalid") && page.contains("feedback loop"), "{page}");
}
