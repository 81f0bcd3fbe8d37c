//! Tests of what the apiservers keep in etcd: unreadable objects, compaction and failing writes.

use std::time::Duration;

use harness_env::local::LocalNet;
use mini_apiserver::Version;
use mini_apiserver::cluster::Local;
use mini_apiserver::rest_client::{Client, EventType, Identity};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::launch::Rig;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const BIRDS: &str = "/apis/aviary.example/v1/namespaces/default/birds";
const RELEASES: [Version; 2] = [Version::V1_7, Version::V1_35];

async fn create_map(rig: &Rig, name: &str) -> Value {
    rig.client.create(MAPS, &json!({ "metadata": { "name": name } })).await.expect("it is valid")
}

fn names(list: &str) -> Vec<String> {
    let list: Value = serde_json::from_str(list).expect("JSON");
    let items = list["items"].as_array().expect("a list").iter();
    items.map(|item| item["metadata"]["name"].as_str().expect("a name").to_string()).collect()
}

#[tokio::test(start_paused = true)]
async fn unreadable_object_is_reported_spares_its_kind_and_can_be_deleted() {
    for release in RELEASES {
        let rig = Rig::new().await;
        let _apiserver = rig.apiserver(release).await;
        for name in ["a", "b", "c"] {
            create_map(&rig, name).await;
        }
        rig.put("/registry/configmaps/default/b", "damaged").await;
        sleep(Duration::from_secs(2)).await;
        for query in ["", "?resourceVersion=0", "?labelSelector=!absent"] {
            let list = rig.send("GET", &format!("{MAPS}{query}"), None).await;
            assert_eq!(names(list.body()), ["a", "c"], "{release} {query}");
            let warning = list.headers()["warning"].to_str().expect("ASCII");
            assert!(warning.contains("/registry/configmaps/default/b"), "{warning}");
        }
        let path = format!("{MAPS}/b");
        assert_eq!(rig.send("GET", &path, None).await.status(), 500, "{release}");
        let other = json!({ "preconditions": { "uid": "other" } });
        rig.client.delete_with(&path, &other).await.expect_err("its uid is unknown");
        rig.client.delete(&path).await.expect("it can be deleted");
        assert_eq!(rig.send("GET", &path, None).await.status(), 404, "{release}");
        assert!(!rig.send("GET", MAPS, None).await.headers().contains_key("warning"));
    }
}

#[tokio::test(start_paused = true)]
async fn pages_pass_over_unreadable_objects() {
    let rig = Rig::new().await;
    for name in ["a", "b", "d", "f"] {
        rig.put(&format!("/registry/configmaps/default/{name}"), "damaged").await;
    }
    let _apiserver = rig.apiserver(Version::V1_35).await;
    create_map(&rig, "c").await;
    create_map(&rig, "e").await;
    let (mut found, mut token) = (Vec::new(), Some(String::new()));
    while let Some(next) = token {
        let page =
            rig.client.list(&format!("{MAPS}?limit=1&continue={next}")).await.expect("a page");
        found.extend(names(&page.to_string()));
        token = page["metadata"]["continue"].as_str().map(str::to_string);
    }
    assert_eq!(found, ["c", "e"]);
}

#[tokio::test(start_paused = true)]
async fn dependent_of_an_unreadable_owner_stays_until_the_owner_is_deleted() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    let _controllers = rig.start(rig.cluster.controller_program()).await;
    let uid = create_map(&rig, "owner").await["metadata"]["uid"].take();
    let owner = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid });
    let dependent = json!({ "metadata": { "name": "dependent", "ownerReferences": [owner] } });
    rig.client.create(MAPS, &dependent).await.expect("it is valid");
    rig.put("/registry/configmaps/default/owner", "damaged").await;
    sleep(Duration::from_secs(30)).await;
    let path = format!("{MAPS}/dependent");
    rig.client.get(&path).await.expect("its owner is not absent");
    rig.client.delete(&format!("{MAPS}/owner")).await.expect("it can be deleted");
    sleep(Duration::from_secs(30)).await;
    assert_eq!(rig.send("GET", &path, None).await.status(), 404);
}

fn nested(depth: usize) -> Value {
    (0..depth).fold(json!(1), |inner, _| json!({ "a": inner }))
}

/// Defines birds, whose spec has any content.
async fn define_birds(rig: &Rig) {
    let spec = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": { "spec": spec } } });
    let definition = json!({
        "metadata": { "name": "birds.aviary.example" },
        "spec": {
            "group": "aviary.example",
            "scope": "Namespaced",
            "names": { "plural": "birds", "kind": "Bird" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    });
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    rig.client.create(definitions, &definition).await.expect("it is valid");
    sleep(Duration::from_secs(1)).await;
}

fn bird(name: &str, depth: usize) -> Value {
    let metadata = json!({ "name": name });
    json!({ "apiVersion": "aviary.example/v1", "kind": "Bird", "metadata": metadata, "spec": nested(depth) })
}

#[tokio::test(start_paused = true)]
async fn object_that_clients_cannot_read_back_is_refused_on_every_path() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    define_birds(&rig).await;
    rig.client.create(BIRDS, &bird("wren", 100)).await.expect("it is not too deep");
    let (wren, apply) = (format!("{BIRDS}/wren"), "application/apply-patch+yaml");
    let deeper = json!([{ "op": "replace", "path": format!("/spec{}", "/a".repeat(100)), "value": nested(23) }]);
    for (method, path, kind, body) in [
        ("POST", BIRDS.to_string(), "application/json", bird("new", 123)),
        ("POST", format!("{BIRDS}?dryRun=All"), "application/json", bird("new", 123)),
        ("PATCH", format!("{BIRDS}/new?fieldManager=m"), apply, bird("new", 123)),
        ("PATCH", format!("{wren}?fieldManager=m&force=true"), apply, bird("wren", 123)),
        ("PATCH", wren.clone(), "application/merge-patch+json", bird("wren", 123)),
        ("PATCH", wren.clone(), "application/json-patch+json", deeper),
    ] {
        let response = rig.send(method, &path, Some((kind, &body))).await;
        assert!(
            response.status().is_client_error(),
            "{method} {path} {kind}: {}",
            response.status()
        );
    }
    assert_eq!(names(rig.send("GET", BIRDS, None).await.body()), ["wren"]);
}

#[tokio::test(start_paused = true)]
async fn deep_object_of_an_earlier_version_can_be_listed_and_deleted() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    define_birds(&rig).await;
    let mut deep = bird("deep", 130);
    deep["metadata"] = json!({ "name": "deep", "namespace": "default", "uid": "u", "generation": 1, "finalizers": ["a.example/b"] });
    rig.put("/registry/aviary.example/birds/default/deep", deep.to_string()).await;
    let list = rig.client.list(BIRDS).await.expect("it is served");
    assert_eq!(list["items"][0]["spec"], deep["spec"]);
    let path = format!("{BIRDS}/deep");
    assert_eq!(rig.send("DELETE", &path, None).await.status(), 200);
    let patch = json!({ "metadata": { "finalizers": null } });
    let patched = rig.send("PATCH", &path, Some(("application/merge-patch+json", &patch))).await;
    assert_eq!(patched.status(), 200, "{}", patched.body());
    assert_eq!(rig.send("GET", &path, None).await.status(), 404);
}

#[tokio::test(start_paused = true)]
async fn revisions_are_kept_for_five_minutes_and_then_compacted() {
    for release in RELEASES {
        let rig = Rig::new().await;
        let _apiserver = rig.apiserver(release).await;
        create_map(&rig, "a").await;
        let old = rig.revision().await;
        create_map(&rig, "b").await;
        sleep(Duration::from_mins(9)).await;
        rig.read("any", old).await.expect("the first round only notes the revision");
        sleep(Duration::from_mins(2)).await;
        rig.read("any", old).await.expect_err("it is compacted");
        assert_eq!(names(rig.send("GET", MAPS, None).await.body()), ["a", "b"]);
    }
}

#[tokio::test(start_paused = true)]
async fn version_of_a_list_can_be_read_after_a_write_of_the_compactor() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    sleep(Duration::from_mins(6)).await;
    let path = format!("{MAPS}?resourceVersion={}", rig.revision().await);
    rig.client.list(&path).await.expect("the cache has this version");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn burst_of_updates_expires_old_tokens_and_watches_but_not_a_running_watch() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    create_map(&rig, "a").await;
    create_map(&rig, "b").await;
    let page = rig.client.list(&format!("{MAPS}?limit=1")).await.expect("a page");
    let text = |name: &str| page["metadata"][name].as_str().expect("text");
    let from_page = format!("{MAPS}?watch=true&resourceVersion={}", text("resourceVersion"));
    let mut running = rig.client.watch(&from_page).await.expect("a watch");
    for number in 0..60 {
        let data = json!({ "text": "x".repeat(1_000_000), "n": number.to_string() });
        let map = json!({ "metadata": { "name": "a" }, "data": data });
        rig.client.update(&format!("{MAPS}/a"), &map).await.expect("it exists");
        let (_, event) = running.next().await.expect("it goes on").expect("an event");
        assert_eq!(event["data"]["n"], number.to_string());
    }
    let next = rig.client.list(&format!("{MAPS}?limit=1&continue={}", text("continue"))).await;
    assert_eq!(next.expect_err("it is compacted").code(), Some(410));
    let mut late = rig.client.watch(&from_page).await.expect("a watch");
    let (event_type, status) = late.next().await.expect("an event").expect("an event");
    assert_eq!((event_type, &status["code"]), (EventType::Error, &json!(410)));
}

#[tokio::test(start_paused = true)]
async fn readiness_fails_when_etcd_takes_no_writes() {
    for release in RELEASES {
        let rig = Rig::with(|member| member.quota_bytes = Some(1 << 20)).await;
        let _apiserver = rig.apiserver(release).await;
        let revision = rig.revision().await;
        assert_eq!(rig.send("GET", "/readyz", None).await.status(), 200, "{release}");
        assert_eq!(rig.revision().await, revision, "the check changes nothing");
        for name in ["a", "b"] {
            let map =
                json!({ "metadata": { "name": name }, "data": { "text": "x".repeat(600_000) } });
            assert_eq!(rig.client.create(MAPS, &map).await.is_ok(), name == "a");
        }
        assert_eq!(rig.send("GET", "/readyz", None).await.status(), 500, "{release}");
        assert_eq!(rig.send("GET", "/livez", None).await.status(), 200, "{release}");
    }
}

#[tokio::test(start_paused = true)]
async fn local_launcher_and_single_programs_create_the_same_objects() {
    let objects = async |client: &Client| {
        sleep(Duration::from_secs(10)).await;
        let inventory = client.list("/inventory").await.expect("it is served");
        let items = inventory["items"].as_array().expect("a list").iter();
        items.map(|item| item["metadata"]["selfLink"].to_string()).collect::<Vec<_>>()
    };
    let rig = Rig::new().await;
    let mut tasks = Vec::new();
    for program in rig.cluster.clone().nodes(1).programs().into_iter().skip(1) {
        tasks.push(rig.start(program).await);
    }
    let expected = objects(&rig.client).await;
    for name in ["storageclasses/standard", "default/configmaps/kube-root-ca.crt", "nodes/node-1"] {
        assert!(expected.iter().any(|path| path.contains(name)), "{name}: {expected:?}");
    }

    let env = LocalNet::default().env("client", [127, 0, 0, 1].into(), None);
    let listener = env.listen_port(8080).await.expect("a free port");
    let client = Client::new(&env, "test", listener.local_addr(), Identity::User("admin".into()));
    let mut local = Local::new();
    local.cluster.nodes = 1;
    let compare = async { assert_eq!(objects(&client).await, expected) };
    local.run(listener, compare).await.expect("no program fails");
}
