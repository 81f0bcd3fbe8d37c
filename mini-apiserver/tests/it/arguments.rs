//! Tests of the program's arguments.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use harness_env::real::Machine;
use mini_apiserver::cluster::Description;
use mini_apiserver::rest_client::Client;
use mini_etcd::{Profile, server};
use serde_json::{Value, json};

use crate::launch::spawn;
use crate::program::{Program, refusal};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const MAP: &str = "/api/v1/namespaces/default/configmaps/kept";
const PODS: &str = "/api/v1/namespaces/default/pods";

async fn create_map(client: &Client) {
    let map = json!({ "metadata": { "name": "kept" } });
    client.create(MAPS, &map).await.expect("it is valid");
}

/// Creates two pods and returns them when they run.
async fn run_pods(client: &Client) -> Vec<Value> {
    let containers = json!([{ "name": "main", "image": "main" }]);
    // The controller that creates the service account may not have finished.
    for name in ["a", "b"] {
        let pod = json!({ "metadata": { "name": name }, "spec": { "containers": containers } });
        while client.create(PODS, &pod).await.is_err_and(|error| !error.is_already_exists()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    loop {
        let pods = client.list(PODS).await.expect("it is served");
        let pods = pods["items"].as_array().expect("a list");
        if pods.iter().all(|pod| pod["status"]["phase"] == "Running") {
            return pods.clone();
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn killed_program_with_a_data_directory_keeps_its_objects() {
    let dir = std::env::temp_dir().join(format!("mini-apiserver-data-{}", std::process::id()));
    let arguments = ["--nodes", "1", "--data-dir", dir.to_str().expect("UTF-8")];
    let program = Program::plain("before", &arguments);
    let (_env, client) = program.client().await;
    create_map(&client).await;
    for pod in run_pods(&client).await {
        assert_eq!(pod["spec"]["nodeName"], "node-1", "there is one node");
    }
    drop(program);
    let program = Program::plain("after", &arguments);
    let (_env, client) = program.client().await;
    client.get(MAP).await.expect("it is kept");
    drop(program);
    std::fs::remove_dir_all(&dir).expect("the data is there");
}

#[tokio::test]
async fn programs_with_the_same_etcd_servers_share_their_objects() {
    let dir = std::env::temp_dir().join(format!("mini-apiserver-etcd-{}", std::process::id()));
    std::fs::create_dir_all(&dir).expect("a folder");
    let env = Machine::new("etcd", &dir).with_ip(Ipv4Addr::LOCALHOST.into()).env();
    let free_port = async || env.listen_port(0).await.expect("a free port").local_addr();
    let (address, peer): (SocketAddr, SocketAddr) = (free_port().await, free_port().await);

    let member = server::Config::new("default", address, peer, Profile::V3_4);
    let cluster = Description::new(address).etcd_member(member);
    let address = address.to_string();
    let arguments = ["--etcd-servers", &address, "--no-nodes"];
    let [first, second] = ["one", "two"].map(|name| Program::plain(name, &arguments));
    // The programs wait for an etcd that is not up yet.
    let tasks = env.tasks();
    let member = spawn(&tasks, env.clone(), cluster.etcd_program().expect("a member"));
    let (_env, client) = first.client().await;
    create_map(&client).await;
    let (_env, client) = second.client().await;
    client.get(MAP).await.expect("both use one etcd");
    let nodes = client.list("/api/v1/nodes").await.expect("it is served");
    assert_eq!(nodes["items"], json!([]));
    drop((member, tasks));
    std::fs::remove_dir_all(&dir).expect("the data is there");
}

#[tokio::test]
async fn second_program_on_a_data_directory_is_refused() {
    let dir = std::env::temp_dir().join(format!("mini-apiserver-twice-{}", std::process::id()));
    let arguments = ["--no-nodes", "--data-dir", dir.to_str().expect("UTF-8")];
    let program = Program::plain("first", &arguments);
    let (_env, client) = program.client().await;
    let message = refusal(&[&arguments[..], &["--port=0"]].concat());
    assert!(message.contains("another process is using the data directory"), "{message}");
    create_map(&client).await;
    drop(program);
    std::fs::remove_dir_all(&dir).expect("the data is there");
}

#[tokio::test]
async fn data_directory_keeps_its_release_and_refuses_another() {
    let dir = std::env::temp_dir().join(format!("mini-apiserver-release-{}", std::process::id()));
    let data = ["--data-dir", dir.to_str().expect("UTF-8")];
    let with = |release| [&data[..], &["--version-profile", release]].concat();
    let program = Program::plain("old", &with("1.8"));
    create_map(&program.client().await.1).await;
    drop(program);

    let message = refusal(&with("1.35"));
    assert!(message.contains("holds data from Kubernetes 1.8"), "{message}");
    let message = refusal(&data);
    assert!(message.contains("1.8") && message.contains("pass --insecure-port"), "{message}");

    let program = Program::plain("again", &data);
    let (_env, client) = program.client().await;
    assert_eq!(client.get("/version").await.expect("it is served")["minor"], "8");
    client.get(MAP).await.expect("it is kept");
    drop(program);
    std::fs::remove_dir_all(&dir).expect("the data is there");
}
