//! Tests of custom resources with two apiservers in the simulator. `reference` compares one apiserver with
//! recordings.

use std::net::SocketAddr;
use std::time::Duration;

use harness_sim::{Config, Exit, MachineSpec};
use mini_apiserver::rest_client::{Client, Error, EventType, Identity};
use serde_json::{Value, json};

use crate::launch::{bare, start, start_member};

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const DEFINITION: &str =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/birds.aviary.example";
const BIRDS: &str = "/apis/aviary.example/v1/namespaces/default/birds";
const BIRD: &str = "/apis/aviary.example/v1/namespaces/default/birds/wren";

/// Runs a test with a client of each of two apiservers, which share one etcd.
fn run<F>(test: impl FnOnce(Client, Client) -> F + Send + 'static)
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let machines = ["first", "second", "client"].map(MachineSpec::new);
    let config = machines.into_iter().fold(Config::new(1), Config::machine);
    harness_sim::run(config, |world| async move {
        let cluster = bare(&world, "first");
        start_member(&world, "first", &cluster);
        for machine in ["first", "second"] {
            start(&world, machine, cluster.apiserver_program());
        }
        let servers = ["first", "second"].map(|name| SocketAddr::new(world.ip(name), 8080));
        let client = world.start("client", "client", move |env| async move {
            let clients = servers
                .map(|server| Client::new(&env, "test", server, Identity::User("admin".into())));
            for client in &clients {
                until(client, "/api/v1/namespaces/default", |_| true).await;
            }
            let [first, second] = clients;
            test(first, second).await.map_err(|error| error.to_string())
        });
        assert_eq!(client.exited().await, Exit::Returned(Ok(())));
    });
}

/// Waits until the object at `path` exists and fulfils a condition.
async fn until(client: &Client, path: &str, is_done: impl Fn(&Value) -> bool) {
    for _ in 0..60 {
        if client.get(path).await.is_ok_and(|object| is_done(&object)) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("{path} has not changed for a minute");
}

fn is_established(definition: &Value) -> bool {
    let conditions = definition["status"]["conditions"].as_array();
    let wanted =
        |condition: &Value| condition["type"] == "Established" && condition["status"] == "True";
    conditions.is_some_and(|conditions| conditions.iter().any(wanted))
}

fn definition(spec: Value) -> Value {
    let schema = json!({ "type": "object", "properties": { "spec": spec } });
    json!({
        "metadata": { "name": "birds.aviary.example" },
        "spec": {
            "group": "aviary.example",
            "scope": "Namespaced",
            "names": { "plural": "birds", "kind": "Bird" },
            "versions": [{
                "name": "v1",
                "served": true,
                "storage": true,
                "schema": { "openAPIV3Schema": schema },
            }],
        },
    })
}

fn bird() -> Value {
    json!({
        "apiVersion": "aviary.example/v1",
        "kind": "Bird",
        "metadata": { "name": "wren" },
        "spec": { "wings": 2 },
    })
}

#[test]
fn definition_is_served_by_all_apiservers_until_its_deletion() {
    run(|first, second| async move {
        let spec = json!({ "type": "object", "properties": { "wings": { "type": "integer" } } });
        first.create(DEFINITIONS, &definition(spec)).await?;
        until(&second, DEFINITION, is_established).await;
        second.create(BIRDS, &bird()).await?;
        until(&first, BIRD, |bird| bird["spec"]["wings"] == 2).await;
        second.delete(DEFINITION).await?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        for client in [&first, &second] {
            for path in [DEFINITION, BIRDS, "/apis/aviary.example"] {
                let error = client.get(path).await.expect_err(path);
                assert!(error.is_not_found(), "{path}: {error}");
            }
        }
        Ok(())
    });
}

#[test]
fn watch_ends_when_its_definition_changes_or_is_deleted() {
    run(|first, second| async move {
        first.create(DEFINITIONS, &definition(json!({ "type": "object" }))).await?;
        until(&second, DEFINITION, is_established).await;
        for deletes in [false, true] {
            first.create(BIRDS, &bird()).await?;
            let path = format!("{BIRDS}?watch=true");
            let mut watch = second.watch(&path).await?;
            assert_eq!(watch.next().await.expect("the bird")?.0, EventType::Added);
            if deletes {
                first.delete(DEFINITION).await?;
                assert_eq!(watch.next().await.expect("its end")?.0, EventType::Deleted);
            } else {
                first.delete(BIRD).await?;
                assert_eq!(watch.next().await.expect("its end")?.0, EventType::Deleted);
                let spec = definition(json!({ "type": "object", "nullable": true }))["spec"].take();
                first.patch_merge(DEFINITION, &json!({ "spec": spec })).await?;
            }
            let end = tokio::time::timeout(Duration::from_secs(10), watch.next()).await;
            assert!(end.is_ok_and(|end| end.is_none()), "the watch has ended");
        }
        Ok(())
    });
}

#[test]
fn definition_without_a_served_version_can_be_deleted() {
    run(|first, _| async move {
        let mut definition = definition(json!({ "type": "object" }));
        first.create(DEFINITIONS, &definition).await?;
        until(&first, DEFINITION, is_established).await;
        first.create(BIRDS, &bird()).await?;
        definition["spec"]["versions"][0]["served"] = false.into();
        first.patch_merge(DEFINITION, &json!({ "spec": definition["spec"] })).await?;
        first.delete(DEFINITION).await?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert!(first.get(DEFINITION).await.is_err_and(|error| error.is_not_found()));
        Ok(())
    });
}

#[test]
fn older_object_has_the_defaults_of_a_changed_schema() {
    run(|first, second| async move {
        let wings = json!({ "type": "integer" });
        let spec = json!({ "type": "object", "properties": { "wings": wings } });
        first.create(DEFINITIONS, &definition(spec)).await?;
        until(&first, DEFINITION, is_established).await;
        first.create(BIRDS, &bird()).await?;
        let song = json!({ "type": "string", "default": "tweet" });
        let spec = json!({ "type": "object", "properties": { "song": song } });
        first.patch_merge(DEFINITION, &json!({ "spec": definition(spec)["spec"] })).await?;
        until(&second, BIRD, |bird| bird["spec"] == json!({ "song": "tweet" })).await;
        Ok(())
    });
}

#[test]
fn unchanged_object_is_written_again_after_a_change_of_the_storage_version() {
    run(|first, _| async move {
        let mut definition = definition(json!({ "type": "object" }));
        first.create(DEFINITIONS, &definition).await?;
        until(&first, DEFINITION, is_established).await;
        let created = first.create(BIRDS, &bird()).await?;
        let same = first.update(BIRD, &created).await?;
        assert_eq!(same["metadata"]["resourceVersion"], created["metadata"]["resourceVersion"]);
        let versions = &mut definition["spec"]["versions"];
        let mut newer = versions[0].clone();
        newer["name"] = "v2".into();
        versions[0]["storage"] = false.into();
        let versions = json!([versions[0], newer]);
        let patched =
            first.patch_merge(DEFINITION, &json!({ "spec": { "versions": versions } })).await?;
        assert_eq!(patched["status"]["storedVersions"], json!(["v1", "v2"]));
        until(&first, "/apis/aviary.example/v2/namespaces/default/birds/wren", |_| true).await;
        let moved = first.update(BIRD, &created).await?;
        assert_ne!(moved["metadata"]["resourceVersion"], created["metadata"]["resourceVersion"]);
        Ok(())
    });
}
