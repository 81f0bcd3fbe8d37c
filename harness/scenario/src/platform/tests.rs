use crate::{Scenario, find, source};

#[test]
fn mistakes_are_refused_with_their_line() {
    for (name, old, new, message) in [
        (
            "grafana-2019",
            "\"ingester\"\nreplicas = 8",
            "\"ingester\"\nreplicas = 9",
            "8 of its 9 pods",
        ),
        ("grafana-2019", "\"15G\"", "15", "a size with its unit"),
        ("grafana-2019", "spare = 1", "spares = 1", "`spares` is unknown"),
        ("retry-storm", "cpu-limit = 1", "cpu-limit = 0", "expected cores"),
        ("retry-storm", "cpu-limit = 1", "priority = 1", "needs a [nodes] table"),
        ("retry-storm", "cpu-limit = 1", "dns-cache = '5s'", "the role `dns`"),
        ("retry-storm", "cpu-limit = 1", "max-requests = '{retries}'", "with retries=0"),
        ("retry-storm", "{load}", "{lead}", "`lead` is unknown"),
        ("retry-storm", "service backend", "service back", "`back` is unknown"),
        ("zalando-2019", "\"50Mi\"", "\"500Mi\"", "no pod can start"),
        ("jetstack-2019", "duration = \"1m\"", "version = '1.7'", "cannot run alongside"),
    ] {
        let text = source(name).expect("a built-in scenario").text;
        let line = text[..text.find(old).expect(old)].matches('\n').count() + 1;
        let error = Scenario::parse(name, name, &text.replacen(old, new, 1)).expect_err(new);
        assert!(error.line() == line && error.to_string().contains(message), "{new}: {error}");
    }
}

#[test]
fn settings_replace_the_names_in_braces() {
    let with = |name: &str, given: &str| {
        let scenario = find(name).expect("a built-in scenario");
        let mut settings = scenario.defaults();
        settings.set(&scenario, given).expect("a declared setting");
        scenario.with_settings(&settings).expect("valid values")
    };
    assert_eq!(with("retry-storm", "load=2").workload.journeys[0].rate, 2.0);
    assert_eq!(
        with("zalando-2019", "dns-memory=2000Mi").platform.profile("coredns").memory_limit,
        Some(2000 << 20)
    );
}

const WITH_CONDITION: &str = r#"
title = "A"
time-zero = 2024-05-14T14:00:00Z
manifests = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
"""
cluster = { zones = ["a"], namespace = "shop", etcd-members = 1, apiservers = 1 }
act = [{ name = "day", starts = "14:00", ends = "14:01" }]
number = [{ name = "limit", default = 3, min = 1, max = 9 }]
service = [{ name = "web", retries = "{limit}", start-parses = "services", start-accepts = "CONDITION" }]

[workload]
patience = "3s"
journey = [{ name = "visits", entry = "app", path = ["web"], rate = 1, objective = 0.9 }]
"#;

fn with_condition(condition: &str) -> Result<Scenario, String> {
    let text = WITH_CONDITION.replace("CONDITION", condition);
    Scenario::parse("a", "a", &text).map_err(|error| error.to_string())
}

#[test]
fn start_condition_stays_as_written() {
    let read = |condition: &str| {
        let scenario = with_condition(condition).unwrap_or_else(|error| panic!("{error}"));
        scenario.platform.profile("web").start_accepts
    };
    for condition in [
        "it.spec.clusterIP != 'None'",
        "!it.metadata.name.startsWith('bad')",
        "it.metadata.annotations.note != 'two  spaces'",
        "!it.metadata.name.matches('^a{2}')",
        "it.metadata.labels != {'tier': 'Gold'}",
        "false",
    ] {
        assert_eq!(read(condition).as_deref(), Some(condition));
    }
    assert_eq!(read("None"), None);
    assert_eq!(read("size(it) > {limit}").as_deref(), Some("size(it) > 3"));
}

#[test]
fn invalid_start_condition_is_refused_with_the_mistake() {
    for (condition, mistake) in [("it.kind ==", "(1:11: "), ("item.kind == 'A'", "'item'")] {
        let error = with_condition(condition).expect_err(condition);
        assert!(error.contains(mistake), "{error}");
    }
}
