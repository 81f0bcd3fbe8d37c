//! Tests of the matching, the two versions and the changes, without a simulator.

use harness_env::Rng;
use serde_json::{Value, json};

use super::*;
use crate::interactions::Timing;
use crate::interactions::fixes::Workload;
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

/// Returns changes with their workloads. A `?` marks an untested one.
fn changes(before: &Stage, after: &Stage, is_wanted: fn(&Change) -> bool) -> Vec<String> {
    let earlier = &before.scenario.manifests;
    let pairs = matching::pairs(earlier, after);
    let workloads = pairs.iter().map(ComparedWorkload::of).collect();
    let mut comparison = Comparison { workloads, ..Comparison::default() };
    let sides = Sides { earlier, current: after, pairs: &pairs, files: &Files::of(&after.source) };
    sides.list_changes(&[], &mut comparison);
    let owned = comparison.workloads.iter().filter(|own| own.verdict == Verdict::NotRunning);
    let owned = owned.flat_map(|own| own.changes.iter().map(|change| (own.name.as_str(), change)));
    let all = owned.chain(comparison.other_changes.iter().map(|change| ("other", change)));
    let describe = |(owner, change): (&str, &Change)| {
        let mark = if change.untested.is_some() { "?" } else { "" };
        format!("{mark}{owner}: {} {}: {}", change.object, change.field, change.text)
    };
    all.filter(|(_, change)| is_wanted(change)).map(describe).collect()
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
        assert_eq!(
            changes(&before, &after, |change| change.affects_operations),
            [""; 0],
            "seed {seed}"
        );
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
    insta::assert_snapshot!(changes(&before, &after, |_| true).join("\n"), @r"
    web: deployment/web spec.replicas: 3 → 1
    web: deployment/web spec.strategy.type: unset → Recreate
    ?web: deployment/web spec.template.spec.containers[0].args: changed
    ?web: deployment/web spec.template.spec.containers[0].env[0]: KEY added
    ?web: deployment/web spec.template.spec.containers[0].image: web:1 → web:2
    web: deployment/web spec.template.spec.containers[0].readinessProbe: removed
    web: service/web spec.selector.app: web → other
    web: service/web : no longer applies
    web: poddisruptionbudget/all : added
    ");
}

#[test]
fn every_changed_field_is_tested_or_marked() {
    let mut objects = [workload("web", "web:1", 1), workload("api", "api:1", 1)].concat();
    let container = "/spec/template/spec/containers/0";
    objects[0].pointer_mut(container).expect("web")["envFrom"] =
        json!([{ "configMapRef": { "name": "web" } }]);
    objects[3]["spec"]["ports"] =
        json!([{ "name": "http", "port": 80 }, { "name": "admin", "port": 81 }]);
    let object = |version: &str, kind: &str, name: &str, key: &str, value: Value| json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, key: value });
    let policy = |name, spec| object("networking.k8s.io/v1", "NetworkPolicy", name, "spec", spec);
    objects.push(object(
        "v1",
        "ConfigMap",
        "web",
        "data",
        json!({ "API": "api:80", "TOKEN": "old" }),
    ));
    objects.push(policy(
        "open",
        json!({ "podSelector": { "matchLabels": { "app": "api" } }, "ingress": [{}] }),
    ));
    let before = stage(&objects, &["web", "api"]);

    objects[1]["spec"]["ports"][0]["port"] = json!(8080);
    let api = objects[2].pointer_mut(container).expect("api");
    api["resources"] = json!({ "limits": { "cpu": "1", "memory": "8Mi" } });
    api["readinessProbe"] = json!({ "httpGet": { "path": "/up", "port": 80 } });
    api["securityContext"] = json!({ "runAsUser": 7 });
    objects[2]["spec"]["template"]["metadata"]["labels"]["sidecar.istio.io/inject"] = json!("true");
    objects[3]["spec"]["ports"] =
        json!([{ "name": "http", "port": 90 }, { "name": "admin", "port": 91 }]);
    objects[4]["data"]["TOKEN"] = json!("secret");
    objects[5]["spec"]["ingress"] = json!([]);
    objects.push(policy(
        "out",
        json!({ "podSelector": { "matchLabels": { "app": "web" } }, "egress": [{}] }),
    ));
    objects.push(object("security.istio.io/v1", "AuthorizationPolicy", "all", "spec", json!({})));
    objects.push(object(
        "networking.istio.io/v1",
        "DestinationRule",
        "one",
        "spec",
        json!({ "host": "api.shop" }),
    ));
    objects.push(object("v1", "Secret", "unused", "stringData", json!({ "a": "secret" })));
    let all = changes(&before, &stage(&objects, &["web", "api"]), |_| true);
    insta::assert_snapshot!(all.join("\n"), @r"
    ?api: deployment/api spec.template.metadata.labels.sidecar.istio.io/inject: unset → true
    api: deployment/api spec.template.spec.containers[0].readinessProbe: added
    ?api: deployment/api spec.template.spec.containers[0].readinessProbe.httpGet.path: unset → /up
    api: deployment/api spec.template.spec.containers[0].resources: added
    ?api: deployment/api spec.template.spec.containers[0].resources.limits.memory: unset → 8Mi
    ?api: deployment/api spec.template.spec.containers[0].securityContext.runAsUser: unset → 7
    api: service/api spec.ports[0].port: 80 → 90
    ?api: service/api spec.ports[1].port: 81 → 91
    api: networkpolicy/open spec.ingress[]: removed
    ?api: authorizationpolicy/all : added
    ?api: destinationrule/one : added
    ?web: configmap/web data.TOKEN: changed
    ?web: service/web spec.ports[0].port: 80 → 8080
    web: networkpolicy/out : added
    ?web: networkpolicy/out spec.egress[0]: added
    ?web: authorizationpolicy/all : added
    ?other: secret/unused : added
    ");
}

#[test]
fn label_is_not_tested_if_an_add_on_selects_by_it() {
    let expression = json!({ "key": "version", "operator": "Exists" });
    for (spec, is_tested) in [
        (json!({ "subsets": [{ "name": "old", "labels": { "version": "v1" } }] }), false),
        (json!({ "selector": { "matchLabels": { "version": "v2" } } }), false),
        (json!({ "podSelector": { "matchExpressions": [expression] } }), false),
        (json!({ "selector": { "matchLabels": { "app": "web", "version": "v3" } } }), true),
    ] {
        let [before, after] = ["v1", "v2"].map(|version| {
            let mut objects = workload("web", "web:1", 1).to_vec();
            objects[0]["spec"]["template"]["metadata"]["labels"]["version"] = json!(version);
            objects.push(json!({
                "apiVersion": "mesh.example/v1", "kind": "Rule", "metadata": { "name": "web" }, "spec": spec,
            }));
            stage(&objects, &["web"])
        });
        let untested = changes(&before, &after, |change| change.untested.is_some());
        assert_eq!(untested.len(), usize::from(!is_tested), "{spec}: {untested:?}");
    }
}

#[test]
fn hook_is_tested_only_if_it_does_nothing_but_sleep() {
    let exec = |command: &[&str]| json!({ "exec": { "command": command } });
    let before = stage(&workload("web", "web:1", 1), &["web"]);
    for (hook, is_tested) in [
        (json!({ "sleep": { "seconds": 5 } }), true),
        (exec(&["sleep", "5"]), true),
        (exec(&["/bin/sh", "-c", "/bin/sleep 5s"]), true),
        (exec(&["sh", "-c", "kill -9 1; sleep 5"]), false),
        (exec(&["sh", "-c", "sleep $GRACE"]), false),
        (exec(&["sleep", "2.5"]), false),
        (json!({ "httpGet": { "path": "/sleep", "port": 80 } }), false),
    ] {
        let mut objects = workload("web", "web:1", 1);
        objects[0]["spec"]["template"]["spec"]["containers"][0]["lifecycle"]["preStop"] =
            hook.clone();
        let untested =
            changes(&before, &stage(&objects, &["web"]), |change| change.untested.is_some());
        assert_eq!(untested.len(), usize::from(!is_tested), "{hook}: {untested:?}");
    }
}

#[test]
fn estimate_covers_every_seed_extension_and_layout() {
    let subject =
        |is_changed| Subject { name: String::new(), earlier_name: String::new(), is_changed };
    let estimate = experiments::estimate(&[subject(true), subject(false)], 3);
    // Two health checks, and both versions of: the deploy, and 3 + 2 × (2 + 3 + 1) executions per workload.
    assert_eq!(estimate.most, 2 + 2 * 16 * (3 + 2 * 15));
    assert_eq!(estimate.usual, 2 + 2 * (4 + 4 * 4 + 4));
}
