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
fn tested_setting_without_a_state_is_latent_and_in_the_story() {
    let (_, found) = explained("latent-setting");
    let latent = found["armed"].as_array().expect("latent conditions");
    std::assert_matches!(&latent[..], [only] if only["on"] == "platform", "{latent:#?}");
    let mut story = found["story"].as_array().expect("sentences").iter();
    let patch = story.find(|it| it["text"].to_string().contains("At 09:00:05 platform patches"));
    assert!(patch.is_some_and(|it| it["basis"] == "tested"), "{:#}", found["story"]);
}

#[test]
#[ignore = "slow"]
fn report_shows_a_patch_as_latent_without_an_explanation() {
    let folder = Folder::new("untested-latent-patch");
    let (page, text) = (folder.path("report.html"), folder.path("report.md"));
    succeed(&["report", &scenario("latent-by-patch"), "-o", &page, "--markdown", &text]);
    let text = std::fs::read_to_string(text).expect("a report");
    let latent = Vec::from_iter(text.lines().filter(|it| it.contains("Latent for")));
    std::assert_matches!(latent[..], [only] if only.contains("(untested): audit-team"), "{text}");
}

#[test]
#[ignore = "slow"]
fn chain_has_the_linked_failure_besides_the_first_of_its_kind() {
    let folder = Folder::new("second-failure");
    succeed(&["run", &scenario("second-failure-is-linked"), "--json", &folder.path("out.json")]);
    let outcome = parse(&folder.read("out.json"));
    let chain = outcome["chain"].as_array().expect("a chain").iter();
    let pulls = chain.filter(|it| it["kind"] == "pod.pull-failed");
    assert_eq!(Vec::from_iter(pulls.map(|it| &it["fields"]["service"])), ["mail", "front"]);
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

#[test]
fn rule_is_linked_to_a_lost_quorum_only_if_it_needs_etcd() {
    let folder = Folder::new("etcd-conditions");
    let head = r#"title = "A rule watches etcd"
world = "etcd"
time-zero = 2026-01-01T12:00:00Z
cluster = { zones = ["a"], etcd-members = 3 }
act = [{ name = "day", starts = "12:00", ends = "+30s" }]
workload = { patience = "1s", journey = [{ name = "writes", entry = "write", rate = 2, objective = 0.9 }] }
step = [{ act = "day", at = "+5s", actor = "ops", action = "power-off", on = "etcd-1, etcd-2" }]
[[rule]]
name = "guard"
action = "kill"
on = "etcd-3"
for = "5s"
"#;
    for (when, is_linked) in [
        ("etcd.idle > 5.0", true),
        ("[etcd].exists(it, it.idle > 5.0)", true),
        ("etcd['leader'] == ''", true),
        ("etcd.idle > 5000.0 || machines.exists(it, !it.power)", false),
    ] {
        folder.write("rule.toml", &format!("{head}when = {when:?}"));
        folder.output("run rule.toml --json out.json", 0);
        let outcome = parse(&folder.read("out.json"));
        let mut states = outcome["states"].as_array().expect("states").iter();
        let trigger = states.find(|it| it["subject"] == "guard").expect(when);
        let mut causes = trigger["references"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it["state"].as_u64());
        assert_eq!(
            causes.any(|n| outcome["states"][n as usize]["subject"] == "etcd"),
            is_linked,
            "{when}: {trigger}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn real_server_that_is_down_is_linked_to_its_failed_requests() {
    if !super::real_programs::can_run() || !test_support::requires("python3") {
        return;
    }
    let folder = Folder::new("server-down");
    let text = r#"title = "A server that restarts slowly"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = "12:00", ends = "+30s" }]
workload = { patience = "1s", journey = [{ name = "reads", command = "bash -c 'read < /dev/tcp/store/80'", rate = 0.5, objective = 0.95 }] }
machine = [
  { name = "store", command = "test -e ran && sleep 60; touch ran; exec python3 -S serve.py" },
  { name = "other", command = "exec sleep 10000" },
]
file = [{ path = "serve.py", text = "import socket\nserver = socket.create_server(('', 80))\nwhile True: server.accept()[0].send(b'\\n')" }]
step = [
  { act = "day", at = "+10s", actor = "ops", action = "kill", on = "other" },
  { act = "day", at = "+10s", actor = "ops", on = "store", action = HARM },
]
"#;
    for harm in ["'kill'", "'power-off'", "'pause', duration = '20s'"] {
        folder.write("store.toml", &text.replace("HARM", harm));
        let page = folder.output("run store.toml --json out.json", 0);
        let chain = &parse(&folder.read("out.json"))["accounts"][0]["chains"][0];
        let links = chain["links"].as_array().expect("links");
        assert_eq!(
            Vec::from_iter(links.iter().filter_map(|it| it["step"].as_u64())),
            [1],
            "{page}"
        );
        assert_eq!(chain["share"], 1.0, "{page}");
    }
}
