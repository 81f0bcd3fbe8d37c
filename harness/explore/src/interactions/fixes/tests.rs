//! Tests of the edits and their files, without a simulator.

use apimachinery::manifest::{documents, objects};
use serde_json::{Value, json};

use super::remedy::Remedy;
use super::workload::Workload;
use super::{Edit, edit, files};
use crate::interactions::{Stage, Timing, yaml};

/// Returns a stage whose Deployment `web` has these further fields, with a sidecar first.
fn stage(spec: &str, pod: &str, container: &str, other: &str) -> Stage {
    let mut source = harness_scenario::source("ordinary-day").expect("a built-in scenario");
    source.text = format!(
        "title = 'web'
        time-zero = 2026-01-05T12:00:00Z
        cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}
        act = [{{ name = 'day', starts = '12:00', ends = '12:01' }}]
        factor = [{{ name = 'tag', kind = 'latent', levels = ['v1', 'v2'] }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'j', entry = 'app', path = ['web'], rate = 1, objective = 0.9 }}]
        manifests = ['''{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web}}, spec: {{ {spec}
          selector: {{matchLabels: {{app: web}}}}, template: {{metadata: {{labels: {{app: web}}}},
          spec: {{ {pod} containers: [{{name: log, image: 'log:{{tag}}'}}, {{name: web, {container} }}]}}}}}}}}''',
          '{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{selector: {{app: web}}, ports: [{{port: 80}}]}}}}',
          {other}]"
    );
    let settings = source.parse().unwrap_or_else(|it| panic!("{it}")).defaults();
    Stage::new(&source, &settings, 0, Timing { gap: 10, window: 30 }).expect("a stage")
}

fn edits(stage: &Stage) -> Vec<Edit> {
    let workload = Workload::of(&stage.scenario.manifests, "web").expect("a workload");
    Remedy::ALL.iter().filter_map(|it| it.edit(&workload)).collect()
}

fn edited(stage: &Stage) -> Vec<Value> {
    edit::apply(&stage.scenario.manifests.objects, &edits(stage)).expect("valid patches")
}

fn spec(objects: &[Value], kind: &str) -> Value {
    let all = Vec::from_iter(objects.iter().filter(|it| it["kind"] == kind));
    assert_eq!(all.len(), 1, "{kind}");
    all[0]["spec"].clone()
}

#[test]
fn all_edits_give_valid_manifests_and_no_setting_is_proposed_twice() {
    let stage =
        stage("strategy: {type: Recreate},", "terminationGracePeriodSeconds: 4,", "image: web", "");
    assert_eq!(edits(&stage).len(), Remedy::ALL.len());
    let containers = &spec(&edited(&stage), "Deployment")["template"]["spec"]["containers"];
    assert_eq!(containers[0], json!({ "name": "log", "image": "log:v1" }));
    assert_eq!(containers[1]["lifecycle"]["preStop"]["sleep"]["seconds"], 2);
    let source = stage.with_objects(edited(&stage)).expect("a stage").file(&[]);
    let fixed = Stage::new(&source, &stage.settings, 0, stage.timing).expect("valid manifests");
    assert_eq!(Vec::from_iter(edits(&fixed).into_iter().map(|it| it.text)), ["replicas: 3"]);
}

#[test]
fn workload_with_its_own_data_gets_no_second_pod() {
    for (image, volume, path, has_data) in [
        ("registry:5000/redis:7", "emptyDir: {}", "/tmp", true),
        ("web", "persistentVolumeClaim: {claimName: c}", "/srv", true),
        ("web", "emptyDir: {}", "/data", true),
        ("mcr.microsoft.com/mssql/server:2022", "emptyDir: {}", "/tmp", true),
        ("cockroachdb/cockroach", "emptyDir: {}", "/tmp", true),
        ("shop", "hostPath: {path: /srv}", "/bitnami/shop", true),
        ("redis/feedback", "emptyDir: {}", "/tmp", false),
        ("web", "configMap: {name: c}", "/data", false),
    ] {
        let pod = format!("volumes: [{{name: v, {volume} }}],");
        let container =
            format!("image: '{image}', volumeMounts: [{{name: v, mountPath: {path} }}]");
        let edits = edits(&stage("strategy: {type: Recreate},", &pod, &container, ""));
        for remedy in [Remedy::Replica, Remedy::RolloutStrategy] {
            assert_ne!(edits.iter().any(|it| it.remedy == remedy), has_data, "{container}");
        }
    }
}

#[test]
fn existing_autoscaler_and_lax_budget_are_edited() {
    let other = "'''{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: h},
        spec: {maxReplicas: 1, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}''',
        '''{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b},
        spec: {minAvailable: 0, selector: {}}}'''";
    let objects = edited(&stage("", "", "image: web", other));
    let autoscaler = spec(&objects, "HorizontalPodAutoscaler");
    assert_eq!([&autoscaler["minReplicas"], &autoscaler["maxReplicas"]], [2, 2]);
    assert_eq!(spec(&objects, "Deployment")["replicas"], Value::Null);
    assert_eq!(
        spec(&objects, "PodDisruptionBudget"),
        json!({ "maxUnavailable": 1, "selector": {} })
    );
}

#[test]
fn saved_objects_are_the_tested_ones_without_the_scenario_namespace() {
    let stage = stage("", "", "image: web", "");
    let files = files::files(&stage, &edits(&stage)).expect("files");
    let saved = objects(&files["objects.yaml"]).expect("YAML").into_iter().map(|it| it.1);
    let saved = Vec::from_iter(saved);
    assert_eq!(saved.len(), 2);
    for kind in ["Deployment", "PodDisruptionBudget"] {
        assert_eq!(spec(&saved, kind), spec(&edited(&stage), kind));
    }
    assert!(files.values().all(|it| !it.contains("namespace")), "{files:?}");
}

#[test]
fn yaml_keeps_the_type_of_every_value() {
    let strings = ["on", "No", "1", "1e3", "", "a: b", "x\ny", "- z", "é #", "~", "/tmp"];
    let value = json!({ "y": strings, "nested": [[1, null], { "a": {}, "b": [[]] }, true] });
    let text = yaml::documents(std::slice::from_ref(&value));
    assert_eq!(documents(&text).expect("YAML")[0].1, value, "{text}");
}

#[test]
fn yaml_escapes_what_a_parser_rejects_or_reads_as_a_line_break() {
    for character in ['\u{1b}', '\u{7f}', '\u{85}', '\u{9f}', '\u{2028}', '\u{feff}', '\u{ffff}'] {
        let value = json!({ format!("a{character}"): format!("a{character} b") });
        let text = yaml::documents(std::slice::from_ref(&value));
        assert!(text.is_ascii() && !text.contains(character), "{text}");
        assert_eq!(documents(&text).expect("YAML")[0].1, value, "{text}");
    }
}

#[test]
fn probe_uses_a_port_of_its_own_container() {
    let sidecar = "initContainers: [{name: proxy, image: proxy, restartPolicy: Always,
        ports: [{name: proxy, containerPort: 8080}]}],";
    let own = "ports: [{name: app, containerPort: 9000}]";
    for (target, ports, expected) in [
        ("proxy", "", json!(8080)),
        ("proxy", own, json!(9000)),
        ("8080", own, json!(9000)),
        ("app", own, json!("app")),
        ("7000", own, json!(7000)),
        ("unknown", own, json!(9000)),
    ] {
        let stage = stage("", sidecar, &format!("image: web, {ports}"), "");
        let mut manifests = (*stage.scenario.manifests).clone();
        let target = target.parse::<u16>().map_or(json!(target), |number| json!(number));
        manifests.objects[1]["spec"]["ports"][0]["targetPort"] = target;
        let workload = Workload::of(&manifests, "web").expect("a workload");
        assert_eq!(workload.probe_port(), Some(&expected), "{ports}");
    }
}

#[test]
fn rollout_strategy_is_tried_for_a_reverted_setting_but_not_for_a_restart() {
    use crate::fixtures::interactions::{loss, search};
    use crate::interactions::tests::select;

    let stage = stage("strategy: {type: Recreate},", "", "image: web", "");
    let mut weakness =
        search(loss, |options| options.budget = Some(0)).expect("a result").weaknesses.remove(0);
    for (only, is_tried) in [("reverted-setting:web.errors", true), ("restart:web", false)] {
        weakness.candidates = select(&stage, only, "", 1).expect(only).candidates;
        let edits = super::search::applicable(&stage, &weakness);
        assert_eq!(
            edits.iter().any(|edit| edit.remedy == Remedy::RolloutStrategy),
            is_tried,
            "{only}"
        );
    }
}

#[test]
fn patch_selects_a_namespace_only_to_tell_namesakes_apart() {
    let namesake =
        "'''{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: other},
        spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
        spec: {containers: [{name: web, image: web}]}}}}'''";
    let alone = namesake.replace("name: web, namespace", "name: alone, namespace");
    for (other, service, has_namespace) in [(namesake, "other-web", true), (&alone, "alone", false)]
    {
        let stage = stage("", "", "image: web", other);
        let workload = Workload::of(&stage.scenario.manifests, service).expect("a workload");
        let edits = Vec::from_iter(Remedy::Replica.edit(&workload));
        let files = files::files(&stage, &edits).expect("files");
        assert_eq!(
            files["kustomization.yaml"].contains("namespace: other"),
            has_namespace,
            "{files:?}"
        );
    }
}

#[test]
fn patch_selects_its_object_without_the_prefix_and_suffix_of_an_overlay() {
    let object = |name: &str| json!({ "kind": "Deployment", "metadata": { "name": name } });
    for (name, other, expected) in [
        ("web", "api", "web"),
        ("prod-web", "prod-api", "(prod-web|prod|web)"),
        ("web-v2", "api-v2", "(web-v2|web|v2)"),
        ("prod-web-api", "prod-api", "(prod-web-api|prod-web|web-api|web)"),
        ("web-api", "api", "(web-api|web)"),
    ] {
        assert_eq!(files::name_pattern(&object(name), &[object(name), object(other)]), expected);
    }
}
