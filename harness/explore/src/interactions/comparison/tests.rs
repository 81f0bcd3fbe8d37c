//! Tests of the matching, the two versions and the changes, without a simulator.

use harness_env::Rng;
use serde_json::{Value, json};

use super::*;
use crate::interactions::Timing;
use crate::interactions::objects::read_instead;

/// Returns a Deployment and its Service.
fn workload(name: &str, image: &str, replicas: u32) -> [Value; 2] {
    let labels = json!({ "app": name });
    let pod = json!({ "containers": [{ "name": name, "image": image, "args": [format!("--size={replicas}")] }] });
    let template = json!({ "metadata": { "labels": labels }, "spec": pod });
    [
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": name },
            "spec": { "replicas": replicas, "selector": { "matchLabels": labels }, "template": template },
        }),
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": name },
            "spec": { "selector": labels, "ports": [{ "port": 80 }] },
        }),
    ]
}

/// Returns a stage in which the first of `called` calls the others.
fn stage(objects: &[Value], called: &[&str]) -> Stage {
    let mut source = harness_scenario::source("ordinary-day").expect("a built-in scenario");
    source.text = format!(
        "title = 'shop'
        time-zero = 2026-01-05T12:00:00Z
        cluster = {{ zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }}
        act = [{{ name = 'day', starts = '12:00', ends = '12:01' }}]
        service = [{{ name = '{entry}', calls = {calls:?} }}]
        workload.patience = '3s'
        workload.journey = [{{ name = 'j', entry = 'app', path = ['{entry}'], rate = 1, objective = 0.9 }}]
        manifests = {manifests}",
        entry = called[0],
        calls = &called[1..],
        manifests = toml::Value::from(Vec::from_iter(objects.iter().map(Value::to_string))),
    );
    let settings = source.parse().unwrap_or_else(|error| panic!("{error}")).defaults();
    Stage::new(&source, &settings, 0, Timing { gap: 10, window: 30 }).expect("a stage")
}

fn changes(before: &Stage, after: &Stage, pair: &Pair<'_>) -> Vec<String> {
    let [old, new] = [pair.before, pair.after].map(|own| &own.expect("both versions").service);
    let files = changes::Files::of(&after.source);
    let all =
        changes::between(&before.scenario.manifests, old, &after.scenario.manifests, new, &files);
    all.iter()
        .map(|change| format!("{} {}: {}", change.object, change.field, change.text))
        .collect()
}

/// Returns the replicas of each workload, in the order of installation.
fn replicas(stage: &Stage) -> Vec<u32> {
    stage.scenario.manifests.workloads.iter().filter_map(|workload| workload.replicas).collect()
}

#[test]
fn harmless_changes_keep_the_pairs_and_their_order() {
    // Two workloads share an image, and a rename changes the image of the third.
    let shop = |names: &[String; 3], tag: u64| {
        let images = ["shop".to_owned(), "shop".to_owned(), format!("example/{}", names[2])];
        let all =
            (0..3).flat_map(|n| workload(&names[n], &format!("{}:{tag}", images[n]), n as u32 + 1));
        Vec::from_iter(all)
    };
    let old = ["web", "cart", "stock"].map(String::from);
    let before = stage(&shop(&old, 0), &["web", "cart", "stock"]);
    for seed in 0..12 {
        let mut rng = Rng::from_key(seed);
        let names = old.clone().map(|name| match rng.below(3) {
            0 => name,
            n => format!("{}-{name}", ["a", "z"][n as usize - 1]),
        });
        let mut objects = shop(&names, rng.below(2));
        for object in &mut objects {
            let team = json!(format!("t{}", rng.below(9)));
            if let Some(template) = object.pointer_mut("/spec/template") {
                template["metadata"]["labels"]["team"] = team.clone();
            }
            object["metadata"]["labels"]["team"] = team;
        }
        objects.extend(workload("batch", "shop:0", 9));
        rng.shuffle(&mut objects);
        let after = stage(&objects, &names.each_ref().map(String::as_str));

        let pairs = matching::pairs(&before.scenario.manifests, &after);
        assert_eq!(pairs.len(), 4, "seed {seed}");
        for pair in &pairs[..3] {
            assert_eq!(changes(&before, &after, pair), [""; 0], "seed {seed}");
        }
        let versions =
            versions::both(&after, &before.scenario.manifests, &pairs).expect("versions");
        assert_eq!(replicas(&versions.before), [2, 3, 1], "seed {seed}");
        assert_eq!(replicas(&versions.after), [2, 3, 1, 9], "seed {seed}");
        assert_eq!(versions.before.calls.required(), old, "seed {seed}");
    }
}

#[test]
fn earlier_version_borrows_a_new_dependency_and_another_image_is_no_rename() {
    let web = workload("web", "web:1", 2);
    let before = stage(&[web.clone(), workload("cache", "redis:7", 1)].concat(), &["web", "cache"]);
    let after = stage(&[web, workload("db", "postgres:17", 3)].concat(), &["web", "db"]);
    let pairs = matching::pairs(&before.scenario.manifests, &after);
    let verdicts = Vec::from_iter(pairs.iter().map(|pair| ComparedWorkload::of(pair).verdict));
    assert_eq!(verdicts[1..], [Verdict::Removed, Verdict::New]);
    let earlier = earlier_version(&after, &before.scenario.manifests).expect("a stage");
    assert_eq!(earlier.calls.required(), ["web", "db"]);
}

#[test]
fn namesakes_in_other_namespaces_keep_their_own_earlier_versions() {
    let placed = |namespace: &str, name: &str, image: &str| {
        let mut objects = workload(name, image, 1);
        for object in &mut objects {
            object["metadata"]["namespace"] = json!(namespace);
        }
        objects
    };
    let [web, blog] = [placed("shop", "web", "web:1"), placed("blog", "web", "blog:1")];
    let front = placed("shop", "front", "web:1");
    for (old, new, called, images) in [
        // A rename leaves the name to the other workload.
        (vec![&web, &blog], vec![&front, &blog], vec!["front", "web"], vec!["web:1", "blog:1"]),
        // A new workload takes the name, with or without being called.
        (vec![&web], vec![&blog, &web], vec!["shop-web"], vec!["web:1"]),
        (vec![&web], vec![&blog, &web], vec!["shop-web", "web"], vec!["web:1", "blog:1"]),
        // A removed workload had the name.
        (vec![&blog, &web], vec![&web], vec!["web"], vec!["web:1"]),
        (vec![&blog, &web], vec![&web, &blog], vec!["web", "blog-web"], vec!["web:1", "blog:1"]),
    ] {
        let [old, new] = [old, new].map(|all| Vec::from_iter(all.into_iter().flatten().cloned()));
        let (before, after) = (stage(&old, &["web"]), stage(&new, &called));
        let pairs = matching::pairs(&before.scenario.manifests, &after);
        let versions =
            versions::both(&after, &before.scenario.manifests, &pairs).expect("versions");
        let image = |version: &Stage, service: &str| {
            let workload = Workload::of(&version.scenario.manifests, service).expect(service);
            workload.container()["image"].clone()
        };
        for (service, expected) in called.iter().zip(images) {
            let earlier = versions.earlier_names[*service].as_ref().expect(service);
            assert_eq!(image(&versions.before, earlier), expected, "{called:?}");
            assert_eq!(image(&versions.after, service), expected, "{called:?}");
        }
    }
}

#[test]
fn earlier_manifests_take_the_place_of_the_scenarios_files() {
    let [three, one] = [3, 1].map(|replicas| workload("web", "web:1", replicas)[0].to_string());
    let current = stage(&workload("web", "web:1", 1), &["web"]);
    for (entries, replicas) in [(["web.yaml", &one], 1), ([&one, "web.yaml"], 3)] {
        let text = format!("manifests = {}", toml::Value::from(entries.to_vec()));
        let written = Source { text, ..current.source.clone() };
        let earlier = read_instead(&three, &written, &current).expect("manifests");
        let web = Workload::of(&earlier, "web").expect("a workload");
        assert_eq!(web.object["spec"]["replicas"], replicas);
    }
}

#[test]
fn pod_that_stops_before_its_successor_starts_returns_to_the_worker_with_its_volume() {
    let volume = json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]);
    let mut objects = ["rolling", "recreated", "set"].map(|name| workload(name, "db:1", 1));
    objects[0][0]["spec"]["template"]["spec"]["volumes"] = volume.clone();
    objects[1][0]["spec"]["template"]["spec"]["volumes"] = volume;
    objects[1][0]["spec"]["strategy"] = json!({ "type": "Recreate" });
    objects[2][0]["kind"] = json!("StatefulSet");
    let claim = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } });
    objects[2][0]["spec"]["volumeClaimTemplates"] =
        json!([{ "metadata": { "name": "data" }, "spec": claim }]);
    let arranged = layout::Layout::Usual.arrange(&stage(&objects.concat(), &["set"]), "set");
    let manifests = &arranged.expect("a stage").scenario.manifests;
    let affinity = |name| Workload::of(manifests, name).expect(name).pod()["affinity"].to_string();
    assert!(
        affinity("rolling").contains("podAntiAffinity") && !affinity("rolling").contains("node-")
    );
    assert!(affinity("recreated").contains("node-1") && affinity("set").contains("node-2"));
}

#[test]
fn changes_name_fields_and_objects_but_no_variables() {
    let mut objects = workload("web", "web:1", 3).to_vec();
    let container = "/spec/template/spec/containers/0";
    objects[0].pointer_mut(container).expect("a container")["readinessProbe"] =
        json!({ "tcpSocket": { "port": 80 }, "periodSeconds": 5 });
    let before = stage(&objects, &["web"]);

    let mut objects = workload("web", "web:2", 1).to_vec();
    objects[0].pointer_mut(container).expect("a container")["env"] =
        json!([{ "name": "KEY", "value": "secret" }]);
    objects[0]["spec"]["strategy"] = json!({ "type": "Recreate" });
    objects[1]["spec"]["selector"] = json!({ "app": "other" });
    objects.push(json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": "all" },
        "spec": { "minAvailable": 1, "selector": {} },
    }));
    let after = stage(&objects, &["web"]);
    let pairs = matching::pairs(&before.scenario.manifests, &after);
    assert_eq!(
        changes(&before, &after, &pairs[0]),
        [
            "deployment/web spec.replicas: 3 → 1",
            "deployment/web spec.strategy.type: unset → Recreate",
            "deployment/web spec.template.spec.containers[0].readinessProbe: removed",
            "poddisruptionbudget/all : added",
            "service/web : no longer applies",
        ]
    );
}
