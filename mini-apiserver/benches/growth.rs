//! The time and the memory of the program for ten times the objects, fields, pods, Deployments, watches,
//! definitions, rules and columns.
//!
//! Each measurement starts the program anew. `cargo test` measures a tenth of the sizes of
//! `cargo bench`. `--check` exits with 1 if a ratio is above [`RATIO_MAX`].

#[path = "../tests/it/program.rs"]
#[expect(dead_code, reason = "the tests use more of it")]
mod program;

use std::io::{Read, Write};
use std::process::ExitCode;
use std::time::Duration;

use mini_apiserver::rest_client::Client;
use program::Program;
use serde_json::{Value, json};

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";
const SERVICES: &str = "/api/v1/namespaces/default/services";
/// Linear growth gives 10, and quadratic growth 100.
const RATIO_MAX: f64 = 20.0;

#[derive(Clone, Copy, Debug)]
enum Input {
    /// ConfigMaps that are created and listed.
    Objects,
    /// Variables of a pod that is created, patched and started.
    Fields,
    /// Replicas of a Deployment, which find no node.
    Pods,
    /// Deployments of one pod, each with a Service, which become ready on ten nodes.
    Apps,
    /// Watches that each receive ten events.
    Watches,
    /// CustomResourceDefinitions of one group, each of which gets established.
    Crds,
    /// CEL rules of a definition that is created and used.
    Rules,
    /// Kilobytes of an object that a table shows in as many columns as a definition can have.
    Cells,
}

async fn until(client: &Client, path: &str, is_done: impl Fn(&Value) -> bool) {
    while !client.get(path).await.is_ok_and(|object| is_done(&object)) {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn create_maps(client: &Client, count: usize) {
    for number in 0..count {
        let map = json!({ "metadata": { "name": format!("map-{number}"), "labels": { "new": "" } }, "data": { "text": "x".repeat(200) } });
        client.create(MAPS, &map).await.expect("it is valid");
    }
}

fn deployment(name: &str, replicas: usize) -> Value {
    let (labels, containers) =
        (json!({ "app": name }), json!([{ "name": "main", "image": "main" }]));
    let template =
        json!({ "metadata": { "labels": labels }, "spec": { "containers": containers } });
    let spec = json!({ "replicas": replicas, "selector": { "matchLabels": labels }, "template": template });
    json!({ "metadata": { "name": name }, "spec": spec })
}

async fn start_apps(client: &Client, count: usize) {
    let names = (0..count).map(|number| format!("app-{number}"));
    for name in names.clone() {
        let spec = json!({ "selector": { "app": name }, "ports": [{ "port": 80 }] });
        let service = json!({ "metadata": { "name": name }, "spec": spec });
        client.create(SERVICES, &service).await.expect("it is valid");
        client.create(DEPLOYMENTS, &deployment(&name, 1)).await.expect("it is valid");
    }
    for name in names {
        until(client, &format!("{DEPLOYMENTS}/{name}"), |it| it["status"]["readyReplicas"] == 1)
            .await;
    }
}

/// Creates a definition with a schema for `spec`, and returns the path of its objects when it is served.
async fn define(client: &Client, number: usize, spec: Value, columns: Value) -> String {
    let (plural, group) = (format!("things{number}"), "growth.example");
    let schema = json!({ "openAPIV3Schema": { "type": "object", "properties": { "spec": spec } } });
    let mut version = json!({ "name": "v1", "served": true, "storage": true, "schema": schema });
    version["additionalPrinterColumns"] = columns;
    let names = json!({ "plural": plural, "kind": format!("Thing{number}") });
    let spec = json!({ "group": group, "scope": "Cluster", "names": names, "versions": [version] });
    let definition = json!({ "metadata": { "name": format!("{plural}.{group}") }, "spec": spec });
    client.create(DEFINITIONS, &definition).await.expect("it is valid");
    let path = format!("/apis/{group}/v1/{plural}");
    while client.get(&path).await.is_err() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    path
}

fn thing(spec: &str) -> Value {
    json!({ "apiVersion": "growth.example/v1", "kind": "Thing0", "metadata": { "name": "a" }, "spec": spec })
}

/// Reads a collection as a table.
fn read_table(program: &Program, path: &str) {
    let mut stream = std::net::TcpStream::connect(program.address()).expect("it listens");
    let accept = "application/json;as=Table;g=meta.k8s.io;v=v1";
    write!(stream, "GET {path} HTTP/1.0\r\nAccept: {accept}\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    assert!(answer.contains("columnDefinitions"), "{answer:.200}");
}

/// Returns the CPU time in seconds and the memory in bytes that an input costs the program.
async fn measure(input: Input, size: usize) -> [f64; 2] {
    let nodes = if matches!(input, Input::Apps) { "10" } else { "1" };
    let program = Program::plain("growth", &["--nodes", nodes]);
    let (_env, client) = program.client().await;
    for path in ["/api/v1/nodes/node-1", "/api/v1/namespaces/default/serviceaccounts/default"] {
        until(&client, path, |_| true).await;
    }
    let (time, memory) = (program.cpu(), program.memory());
    let mut watches = Vec::new();
    match input {
        Input::Objects => {
            create_maps(&client, size).await;
            client.list(MAPS).await.expect("it is served");
        }
        Input::Fields => {
            let env: Value = (0..size).map(|n| json!({ "name": format!("V{n}") })).collect();
            let spec = json!({ "containers": [{ "name": "main", "image": "main", "env": env }] });
            client
                .create(PODS, &json!({ "metadata": { "name": "wide" }, "spec": spec }))
                .await
                .expect("it is valid");
            let (path, patch) =
                (format!("{PODS}/wide"), json!({ "metadata": { "labels": { "a": "b" } } }));
            client.patch_merge(&path, &patch).await.expect("it exists");
            until(&client, &path, |pod| pod["status"]["phase"] == "Running").await;
        }
        Input::Pods => {
            let mut object = deployment("a", size);
            object["spec"]["template"]["spec"]["nodeSelector"] = json!({ "absent": "label" });
            client.create(DEPLOYMENTS, &object).await.expect("it is valid");
            until(&client, &format!("{DEPLOYMENTS}/a"), |it| it["status"]["replicas"] == size)
                .await;
        }
        Input::Apps => start_apps(&client, size).await,
        Input::Crds => {
            for number in 0..size {
                define(&client, number, json!({ "type": "string" }), Value::Null).await;
            }
        }
        Input::Rules => {
            let rule = |n| json!({ "rule": format!("self.size() < 9 || self.startsWith('{n}')") });
            let rules: Value = (0..size).map(rule).collect();
            let spec = json!({ "type": "string", "x-kubernetes-validations": rules });
            let path = define(&client, 0, spec, Value::Null).await;
            client.create(&path, &thing("a")).await.expect("it is valid");
        }
        Input::Cells => {
            let column = json!({ "name": "Spec", "type": "string", "jsonPath": ".spec" });
            let path =
                define(&client, 0, json!({ "type": "string" }), vec![column; 100].into()).await;
            client.create(&path, &thing(&"x".repeat(size << 10))).await.expect("it is valid");
            read_table(&program, &path);
        }
        Input::Watches => {
            let path = format!("{MAPS}?watch=true&resourceVersion=0&labelSelector=new");
            for _ in 0..size {
                watches.push(client.watch(&path).await.expect("a watch"));
            }
            create_maps(&client, 10).await;
            for watch in &mut watches {
                for _ in 0..10 {
                    watch.next().await.expect("it goes on").expect("an event");
                }
            }
        }
    }
    [(program.cpu() - time).as_secs_f64(), program.memory().saturating_sub(memory) as f64]
}

fn main() -> ExitCode {
    let has = |flag: &str| std::env::args().any(|argument| argument == flag);
    let scale = if has("--bench") { 10 } else { 1 };
    rlimit::increase_nofile_limit(u64::MAX).expect("a limit");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    println!("input       size  CPU, ms  ×10, ms  ratio   memory, MB  ×10, MB  ratio");
    let mut worst: f64 = 0.0;
    for (input, size) in [
        (Input::Objects, 200),
        (Input::Fields, 200),
        (Input::Pods, 40),
        (Input::Apps, 10),
        (Input::Watches, 50),
        (Input::Crds, 20),
        (Input::Rules, 50),
        (Input::Cells, 10),
    ] {
        let size = size * scale;
        let [small, large] = [size, 10 * size].map(|size| runtime.block_on(measure(input, size)));
        let [time, memory] = [0, 1].map(|n| large[n] / small[n]);
        let name = format!("{input:?}").to_lowercase();
        print!("{name:<9} {size:>6} {:>8.0} {:>8.0} {time:>6.1}", small[0] * 1e3, large[0] * 1e3);
        println!(" {:>12.1} {:>8.1} {memory:>6.1}", small[1] / 1e6, large[1] / 1e6);
        worst = worst.max(time).max(memory);
    }
    ExitCode::from(u8::from(has("--check") && worst > RATIO_MAX))
}
