//! Built-in scenarios are valid, and mistakes in a file are reported with their line.

use std::sync::LazyLock;
use std::time::Duration;

use proptest::prelude::*;

use super::*;

mod limits;
pub(crate) mod manifests;
mod spelling;

fn monzo() -> Scenario {
    find("monzo-2017").expect("a valid built-in scenario")
}

/// Returns the text of `monzo-2017` with the services and journeys that it includes.
fn text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let bank = include_str!("../builtin/include/bank.toml");
        BUILT_IN[0].1.replacen("include = \"bank\"\n", "", 1) + bank
    });
    &TEXT
}

fn parse(text: &str) -> Result<Scenario, Box<Error>> {
    Scenario::parse("test", "test.toml", text)
}

/// Returns the built-in text with `from`, which must occur, replaced by `to`.
fn with(from: &str, to: &str) -> String {
    assert!(text().contains(from), "{from}");
    text().replacen(from, to, 1)
}

/// Returns the error for the built-in text with `to` in place of `from`, and the reported line.
fn error_with(from: &str, to: &str) -> (String, String) {
    let text = with(from, to);
    let error = parse(&text).expect_err(to);
    let line = text.lines().nth(error.line() - 1).unwrap_or_default().to_owned();
    (format!("{error}; {}", error.allowed().unwrap_or_default()), line)
}

#[test]
fn error_about_a_very_long_value_quotes_a_part_of_it() {
    let value = "ä".repeat(50_000);
    for long in [format!("{value} = 1"), format!("seed = \"{value}\"")] {
        let error = parse(&with("seed = 76", &long)).expect_err("it is no scenario");
        let page = error.render();
        assert!(page.len() < 3000 && page.contains("ää"), "{} bytes", page.len());
    }
}

#[test]
fn service_that_begins_a_journey_needs_replicas_only_to_be_scaled() {
    let edge = "name = \"edge\"\n";
    let replicas = |text: &str| parse(&with(edge, text)).expect("a scenario").services[0].replicas;
    assert_eq!((replicas(edge), replicas("name = \"edge\"\nreplicas = 4\n")), (None, Some(4)));
    let feed = error_with("name = \"feed\"\nreplicas = 2", "name = \"feed\"").0;
    assert!(feed.contains("missing field `replicas`"), "{feed}");
    let step = "service = \"savings-pots\"\nreplicas = 0";
    let scaled = error_with(step, "service = \"edge\"\nreplicas = 0").0;
    assert!(scaled.contains("a pod on every worker"), "{scaled}");
}

#[test]
fn every_built_in_incident_names_its_causes() {
    let names = crate::BUILT_IN.iter().map(|(name, _)| *name);
    let incidents = Vec::from_iter(names.filter(|name| name.contains("-20")));
    assert!(incidents.contains(&"monzo-2017"));
    for name in incidents {
        let scenario = crate::source(name).expect(name).parse().expect(name);
        assert!(!scenario.causes.is_empty(), "{name}");
    }
}

#[test]
fn built_in_scenario_has_the_factors_and_acts_of_the_incident() {
    let scenario = monzo();
    let factors: Vec<_> = scenario.factors.iter().map(|f| (&*f.name, f.levels.join("|"))).collect();
    let expected = [
        ("etcd-client", "grpc-1.0.4|grpc-1.0.5"),
        ("etcd-upgrade", "on|off"),
        ("etcd-resize", "on|off"),
        ("etcd-restart", "on|off"),
        ("leader-lock", "configmaps|endpoints"),
        ("empty-service", "on|off"),
        ("kubernetes", "1.7|1.5|1.8|1.10"),
        ("linkerd", "0.9.1|1.0.0"),
        ("ledger-deploy", "on|off"),
        ("ledger-rollback", "reactive|off|forced"),
        ("mesh-restart", "reactive|off|forced|canary"),
        ("apiserver-restart", "reactive|off|forced"),
        ("delete-empty-service", "reactive|off|forced"),
        ("standin", "on|off"),
    ];
    assert_eq!(factors, expected.map(|(name, levels)| (name, levels.to_owned())));
    let acts: Vec<_> = scenario.acts.iter().map(|act| act.name.as_str()).collect();
    assert_eq!(acts, ["reconfiguration", "empty-service", "morning", "outage"]);
    assert_eq!(scenario.main_act().name, "outage");
    let assumed = scenario.factors.iter().filter(|f| f.assumption).map(|f| f.name.as_str());
    assert_eq!(assumed.collect::<Vec<_>>(), ["etcd-restart", "leader-lock"]);
}

#[test]
fn level_of_a_factor_decides_trigger_and_rollout_of_a_step() {
    let scenario = monzo();
    let mut settings = scenario.defaults();
    let outage = scenario.act("outage").expect("an act");
    let restart = &outage.steps[3];
    assert_eq!(restart.action, Action::RestartMesh { within: Duration::from_mins(36) });
    assert_eq!(restart.at, Duration::from_mins(19));
    assert_eq!(restart.trigger(&settings), StepTrigger::OnSymptom);
    settings.set(&scenario, "mesh-restart=forced").expect("a level");
    assert_eq!(restart.trigger(&settings), StepTrigger::Always);
    settings.set(&scenario, "mesh-restart=off").expect("a level");
    assert_eq!(restart.trigger(&settings), StepTrigger::Never);
    assert_eq!(outage.steps[0].trigger(&settings), StepTrigger::Always);
    assert_eq!(restart.rollout_mode(&settings), RolloutMode::AllAtOnce);
    settings.set(&scenario, "mesh-restart=canary").expect("a level");
    assert_eq!(
        (restart.trigger(&settings), restart.rollout_mode(&settings)),
        (StepTrigger::OnSymptom, RolloutMode::Canary)
    );
}

#[test]
fn invalid_setting_is_rejected_with_the_allowed_values() {
    let scenario = monzo();
    let mut settings = scenario.defaults();
    settings.set(&scenario, "services=500").expect("a number");
    assert_eq!(settings.number("services"), 500.0);
    assert_eq!(settings.non_defaults(&scenario).count(), 1);
    let error = |given: &str| {
        let mut settings = scenario.defaults();
        settings.set(&scenario, given).expect_err(given).to_string()
    };
    assert!(error("linkerd=1.0.1").contains("did you mean `1.0.0`? allowed: 0.9.1, 1.0.0"));
    assert!(error("likerd=1.0.0").contains("did you mean `linkerd`?"));
    assert!(error("linkerd").contains("NAME=VALUE"));
    assert!(error("services=5").contains("an integer from 12 to 2000"));
    assert!(error("services=30.5").contains("an integer from 12 to 2000"));
    assert!(error("preemption=nan").contains("a number from 0 to 1"));
    let undeclared = error("snapshot-count=500");
    assert!(undeclared.contains("`monzo-2017` does not declare `snapshot-count`"), "{undeclared}");
    assert!(undeclared.contains("[[number]] with name = \"snapshot-count\""), "{undeclared}");
}

#[test]
fn version_comes_from_the_file_or_from_a_factor() {
    let scenario = monzo();
    let settings = scenario.defaults();
    assert_eq!(scenario.version(&settings, "etcd"), "3.1.8");
    assert_eq!(scenario.version(&settings, "kubernetes"), "1.7");
}

#[test]
fn inconsistent_value_is_rejected_with_its_line_and_the_allowed_values() {
    let cases = [
        ("factor = \"etcd-upgrade\"", "factor = \"etcd-upgrad\"", "did you mean `etcd-upgrade`?"),
        ("levels = [\"0.9.1\", \"1.0.0\"]", "levels = [\"0.9.2\"]", "allowed: 1.0.0, 0.9.1"),
        (
            "levels = [\"reactive\", \"off\", \"forced\"]",
            "levels = [\"on\"]",
            "off, reactive, forced",
        ),
        (
            "levels = [\"reactive\", \"off\", \"forced\"]",
            "levels = [\"canary\"]",
            "off, reactive, forced",
        ),
        ("lost-quota = [\"endpoints\"]", "lost-quota = []", "at least one resource"),
        ("name = \"empty-service\"\nkind", "name = \"linkerd\"\nkind", "is defined twice"),
        ("kind = \"latent\"", "kind = \"latant\"", "did you mean `latent`?"),
        ("at = \"14:12:00\"", "at = \"14:09:00\"", "steps must be in time order"),
        ("at = \"14:12:00\"", "at = \"16:12:00\"", "later than the end of its act"),
        ("at = \"14:12:00\"", "at = \"13:12:00\"", "within the act"),
        ("at = \"+1m\"", "at = \"+1 moment\"", "an offset from its start"),
        ("action = \"rollback\"", "action = \"roll-back\"", "did you mean `rollback`?"),
        ("action = \"restart-mesh\"", "action = \"rollback\"", "`rollback` needs `service`"),
        ("action = \"rollback\"", "action = \"restart-mesh\"", "`restart-mesh` needs `within`"),
        ("action = \"rollback\"", "action = \"restart-apiservers\"", "takes no `service`"),
        ("within = \"36m\"", "within = \"36\"", "like \"90s\""),
        ("within = \"36m\"\n", "", "`restart-mesh` needs `within`"),
        ("symptom = \"mesh-stale\"", "symptom = \"mesh-stall\"", "did you mean `mesh-stale`?"),
        ("symptom = \"mesh-stale\"\n", "", "`report` needs `symptom`"),
        ("symptom = \"pods-not-starting\"\n", "", "needs `symptom`"),
        ("act = \"morning\"", "act = \"mornin\"", "did you mean `morning`?"),
        ("settle-time = \"30s\"", "settle-time = \"half a minute\"", "like \"90s\""),
        ("ends = 2017", "ends = 2016", "`ends` must be later than `starts`"),
        ("starts = 2017-10-27T09:00:00", "starts = 2017-10-25T09:00:00", "acts must not overlap"),
        (
            "time-zero = 2017-10-27T14:10:00+01:00",
            "time-zero = 14:10:00",
            "expected a date and time",
        ),
        ("path = [\"edge\", \"feed\"", "path = [\"egde\", \"feed\"", "did you mean `edge`?"),
        ("entry = \"app\"", "entry = \"apps\"", "did you mean `app`?"),
        ("rate = 2.0", "rate = nan", "`rate` is NaN"),
        ("min = 12", "min = 3", "`min` must be at least"),
        ("default = 25", "default = \"many\"", "expected a number"),
        ("etcd = \"3.1.8\"", "etcd = \"3.1.9\"", "allowed: 3.4, 3.2.9, 3.1.8"),
        ("etcd = \"3.1.8\"", "linkerd = \"0.9.1\"", "a factor already sets"),
        ("zones = [\"a\", \"b\"", "zones = [\"a\", \"a\"", "the zone `a` is defined twice"),
        ("service = \"savings-pots\"\nreplicas", "service = \"pots\"\nreplicas", "`pots`"),
        ("etcd-members = 3", "etcd-members = -3", "-3"),
    ];
    for (from, to, expected) in cases {
        let (message, line) = error_with(from, to);
        assert!(message.contains(expected), "{to}: {message}");
        let near = from.lines().chain(to.lines()).any(|written| line.contains(written));
        let beside = ["action =", "service =", "factor ="].iter().any(|key| line.starts_with(key));
        assert!(near || beside, "{to}: points at `{line}`");
    }
}

#[test]
fn file_without_acts_or_with_invalid_toml_is_rejected() {
    assert!(parse("").is_err());
    assert!(parse("title = ").is_err());
    assert_eq!(parse("a = 1\nb = = 2").expect_err("invalid TOML").line(), 2);
}

/// Returns the lines of the built-in text that set a key.
fn keyed_lines() -> Vec<usize> {
    let keyed = |line: &str| !line.starts_with('#') && line.contains(" = ");
    (0..text().lines().count()).filter(|n| keyed(text().lines().nth(*n).unwrap_or(""))).collect()
}

#[test]
fn unknown_key_is_rejected_with_its_line() {
    for n in keyed_lines() {
        let lines = text().lines().enumerate();
        let wrong: Vec<String> = lines
            .map(|(i, line)| if i == n { format!("x{line}") } else { line.to_owned() })
            .collect();
        let error = parse(&wrong.join("\n")).expect_err(&wrong[n]);
        assert_eq!(error.line(), n + 1, "{error} for {}", wrong[n]);
    }
}

proptest! {
    #[test]
    fn arbitrary_text_is_rejected_without_a_panic(text in any::<String>()) {
        prop_assert!(parse(&text).is_err_and(|error| !error.render().is_empty()));
    }

    #[test]
    fn damaged_file_is_parsed_or_rejected_without_a_panic(
        at in 0..text().len(),
        gone in 0usize..40,
        new in "[ -~\\n]{0,12}",
    ) {
        let end = (at + gone).min(text().len());
        let mut damaged = text().as_bytes()[..at].to_vec();
        damaged.extend_from_slice(new.as_bytes());
        damaged.extend_from_slice(&text().as_bytes()[end..]);
        let damaged = String::from_utf8_lossy(&damaged);
        if let Err(error) = parse(&damaged) {
            prop_assert!((1..=damaged.lines().count() + 1).contains(&error.line()));
            prop_assert!(error.render().contains("test.toml"), "{error}");
        }
    }

    #[test]
    fn arbitrary_setting_is_accepted_or_rejected_without_a_panic(given in "\\PC{0,30}") {
        let scenario = monzo();
        let _ = scenario.defaults().set(&scenario, &given);
    }
}

/// Parses a small scenario that simulates only etcd, with `to` in place of `from`.
fn etcd_with(from: &str, to: &str) -> Result<Scenario, Box<Error>> {
    let text = r#"
title = "etcd"
world = "etcd"
time-zero = 2018-03-01T12:00:00Z
[cluster]
zones = ["a", "b"]
etcd-members = 3
[workload]
patience = "10s"
[[workload.journey]]
name = "writes"
entry = "write"
rate = 1.0
objective = 0.9
[[client]]
kind = "kv"
count = 2
pause = "1s"
[[act]]
name = "act"
starts = 2018-03-01T12:00:00Z
ends = 2018-03-01T12:01:00Z
[[step]]
act = "act"
at = "+1s"
actor = "on-call"
action = "power-off"
on = "zone {zone}"
[[step]]
act = "act"
at = "+2s"
actor = "on-call"
action = "partition"
from = "the leader"
to = "2 running members"
[[factor]]
name = "zone"
kind = "environment"
levels = ["a", "b"]
"#;
    assert!(text.contains(from), "{from}");
    parse(&text.replacen(from, to, 1))
}

#[test]
fn target_with_a_factor_resolves_to_its_level() {
    let scenario = etcd_with("etcd", "etcd").expect("a valid scenario");
    assert_eq!(scenario.world, SystemKind::Standalone);
    let Action::Fault(FaultAction::PowerOff(target)) = &scenario.acts[0].steps[0].action else {
        panic!("{:?}", scenario.acts[0].steps[0])
    };
    let mut settings = scenario.defaults();
    assert_eq!(
        target.select(&settings, &scenario.cluster.zones),
        ResolvedTarget::Zone("a".to_owned())
    );
    settings.set(&scenario, "zone=b").expect("a level");
    assert_eq!(
        target.select(&settings, &scenario.cluster.zones),
        ResolvedTarget::Zone("b".to_owned())
    );
}

#[test]
fn key_of_a_bank_is_rejected_without_a_bank() {
    let cases = [
        ("world = \"etcd\"", "world = \"ectd\"", "did you mean `etcd`?"),
        ("zones = ", "namespace = \"n\"\nzones = ", "`namespace` is not allowed"),
        ("entry = \"write\"", "entry = \"app\"", "allowed: write, read, serializable-read"),
        ("entry = \"write\"", "entry = \"write\"\npath = []", "`path` is not allowed"),
        ("entry = \"write\"", "entry = \"write\"\nmesh = true", "`mesh` is not allowed"),
        ("kind = \"kv\"", "kind = \"vk\"", "allowed: kv, lease, lock, read, transfer, watch"),
        ("action = \"power-off\"", "action = \"rollback\"", "the action `rollback` is unknown"),
        ("action = \"power-off\"", "action = \"power-of\"", "did you mean `power-off`?"),
        ("action = \"power-off\"", "action = \"heal\"", "`heal` takes no `on`"),
        ("action = \"power-off\"", "action = \"power-off\"\nduration = \"5s\"", "`power-on` step"),
        ("on = \"zone {zone}\"\n", "", "`power-off` needs `on`"),
        ("on = \"zone {zone}\"", "on = \"zone {zoen}\"", "did you mean `zone`?"),
        ("on = \"zone {zone}\"", "on = \"zone c\"", "`zone c` does not exist"),
        ("levels = [\"a\", \"b\"]", "levels = [\"a\", \"d\"]", "`zone d` does not exist"),
        ("on = \"zone {zone}\"", "on = \"member 3\"", "no step uses it"),
        ("from = \"the leader\"", "from = \"a leader\"", "`a leader` does not exist"),
        ("to = \"2 running members\"", "to = \"0 of the rest\"", "`0 of the rest` does not exist"),
        (
            "to = \"2 running members\"",
            "to = \"all\"\nsymptom = \"mesh-stale\"",
            "allowed: members-silent",
        ),
    ];
    for (from, to, expected) in cases {
        let error = etcd_with(from, to).expect_err(to);
        let message = format!("{error}; {}", error.allowed().unwrap_or_default());
        assert!(message.contains(expected), "{to}: {message}");
    }
    assert!(parse(&with("title = ", "client = []\ntitle = ")).is_ok());
}

/// Parses a bank scenario with one more step. Also returns the line of the step's action.
fn bank_with(keys: &str) -> (Result<Scenario, Box<Error>>, usize) {
    let day = source("ordinary-day").expect("the built-in text").text;
    let step = "[[step]]\nact = \"afternoon\"\nat = \"+1m\"\nactor = \"chance\"";
    let before = format!("{day}\n{step}\n");
    (parse(&format!("{before}{keys}\n")), before.lines().count() + 1)
}

#[test]
fn fault_can_target_every_machine_of_a_bank() {
    for does in [
        "action = \"power-off\"\non = \"node-200\"",
        "action = \"power-on\"\non = \"zone b\"",
        "action = \"kill\"\non = \"master-3\"",
        "action = \"pause\"\non = \"the leader\"\nduration = \"10s\"",
        "action = \"partition\"\nfrom = \"etcd-9\"\nto = \"the largest zone\"\none-way = true",
        "action = \"slow-link\"\nfrom = \"node-1\"\nto = \"all\"\namount = \"50ms\"",
        "action = \"packet-loss\"\nfrom = \"all masters\"\nto = \"all members\"\namount = \"2.5%\"",
        "action = \"partition\"\nfrom = \"node-1 to node-3, zone b\"\nto = \"load-balancer\"",
        "action = \"drop-connections\"\nfrom = \"all nodes\"\nto = \"load-balancer\"",
        "action = \"partition\"\nfrom = \"node-1\"\nto = \"users-load-balancer\"",
        "action = \"kill\"\non = \"all\"\nevery = \"6s\"\ntimes = 35",
        "action = \"slow-disk\"\non = \"member 2\"\namount = \"50ms\"",
        "action = \"disk-full\"\non = \"a follower\"\nduration = \"1m\"",
        "action = \"disk-error\"\non = \"2 running members\"",
        "action = \"clock-skew\"\non = \"node-3\"\namount = \"5s\"",
        "action = \"heal\"",
    ] {
        let (read, _) = bank_with(does);
        let scenario = read.unwrap_or_else(|error| panic!("{does}: {error}"));
        std::assert_matches!(scenario.main_act().steps[0].action, Action::Fault(_), "{does}");
    }
}

#[test]
fn invalid_fault_is_rejected_with_its_line_and_the_allowed_values() {
    let machines = "machines: etcd-1 to etcd-9, master-1 to master-3, node-1 to node-200";
    for (does, line, expected, allowed) in [
        (
            "action = \"chaos\"\nwithin = \"1m\"",
            0,
            "the action `chaos` is unknown",
            "clock-skew, heal",
        ),
        ("action = \"audit\"", 0, "the action `audit` is unknown", "power-off, power-on, kill"),
        ("action = \"etcd-replace\"\non = \"etcd-1\"", 0, "`etcd-replace` is unknown", "etcd-grow"),
        (
            "action = \"power-of\"\non = \"etcd-1\"",
            0,
            "`power-of` is unknown",
            "did you mean `power-off`?",
        ),
        ("action = \"kill\"", 0, "`kill` needs `on`", ""),
        (
            "action = \"kill\"\non = \"node-201\"",
            1,
            "`node-201` does not exist; allowed: a machine's name",
            machines,
        ),
        ("action = \"kill\"\non = \"master-4\"", 1, "`master-4` does not exist", machines),
        ("action = \"kill\"\non = \"node-0\"", 1, "`node-0` does not exist", "zones: a, b, c"),
        ("action = \"kill\"\non = \"node-01\"", 1, "`node-01` does not exist", machines),
        ("action = \"kill\"\non = \"database\"", 1, "`database` does not exist", machines),
        ("action = \"kill\"\non = \"node-1, node-0\"", 1, "`node-0` does not exist", machines),
        ("action = \"kill\"\non = \"node-3 to node-2\"", 1, "does not exist", machines),
        (
            "action = \"kill\"\non = \"load-balancer\"",
            1,
            "`load-balancer` is a cloud provider service, not a machine",
            "",
        ),
        (
            "action = \"packet-loss\"\nfrom = \"node-1\"\nto = \"all\"\namount = \"100%\"",
            3,
            "at most \"90%\"",
            "",
        ),
        ("action = \"kill\"\non = \"node-1\"\nevery = \"6s\"", 2, "`every` needs `times`", ""),
        ("action = \"kill\"\non = \"node-1\"\ntimes = 3", 2, "`times` needs `every`", ""),
        (
            "action = \"kill\"\non = \"node-1\"\nevery = \"10m\"\ntimes = 5",
            3,
            "later than the end of the act",
            "",
        ),
        (
            "action = \"power-off\"\non = \"node-1\"\nevery = \"6s\"\ntimes = 3",
            2,
            "only a fault that ends by itself",
            "",
        ),
        (
            "action = \"pause\"\non = \"node-1\"\nduration = \"6s\"\nevery = \"6s\"\ntimes = 3",
            3,
            "`every` must be longer than `duration`",
            "",
        ),
    ] {
        let (read, at) = bank_with(does);
        let error = read.expect_err(does);
        let help = error.allowed().unwrap_or_default();
        assert!(error.to_string().contains(expected), "{does}: {error}");
        assert!(help.contains(allowed), "{does}: {help}");
        assert_eq!(error.line(), at + line, "{does}: {error}");
    }
    // Without a bank, all machines belong to members.
    let with = |name| etcd_with("on = \"zone {zone}\"", &format!("on = \"zone {{zone}}, {name}\""));
    with("etcd-1").expect("the name on the timeline");
    let error = with("node-1").expect_err("an unknown target");
    let expected = "`node-1` does not exist; allowed: a machine's name, \"all\"";
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn every_built_in_scenario_is_valid() {
    for (name, text) in BUILT_IN {
        let scenario = Scenario::parse(name, &format!("{name}.toml"), text);
        assert!(scenario.is_ok(), "{:?}", scenario.map(|_| ()));
    }
    let zones = find("zone-loss-9").expect("a valid scenario");
    assert!(zones.factors.len() >= 6, "the interaction of factors is looked for on it");
}
