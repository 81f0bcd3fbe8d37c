//! Tests of the apiserver in the simulator: restarts of etcd and of the apiserver.

use std::net::SocketAddr;
use std::time::Duration;

use harness_env::Env;
use harness_sim::{Config, MachineSpec, Process, Report, World};
use mini_apiserver::Version;
use mini_apiserver::rest_client::{Client, EventType, Identity, WatchStream};
use serde_json::json;

use crate::launch::{of_2017, start, start_member};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";

fn start_etcd(world: &World) -> Process {
    start_member(world, "etcd", &of_2017(world, "master"))
}

fn start_apiserver(world: &World) -> Process {
    start(world, "master", of_2017(world, "master").apiserver_program())
}

async fn create(client: &Client, name: &str) {
    let map = json!({"metadata": {"name": name}});
    while client.create(MAPS, &map).await.is_err_and(|error| !error.is_already_exists()) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn next(watch: &mut WatchStream) -> Option<(EventType, String)> {
    let (event_type, object) = watch.next().await?.ok()?;
    Some((event_type, object["metadata"]["name"].as_str().unwrap_or_default().to_string()))
}

/// Watches through a restart of etcd and one of the apiserver.
async fn client(env: Env, server: SocketAddr) -> Result<(), String> {
    let client = Client::new(&env, "tester", server, Identity::User("tester".into()));
    create(&client, "before").await;
    let mut watch = client.watch(&format!("{MAPS}?watch=true")).await.map_err(|e| e.to_string())?;
    assert_eq!(next(&mut watch).await, Some((EventType::Added, "before".into())));
    tokio::time::sleep(Duration::from_secs(60)).await;
    create(&client, "after").await;
    // The etcd client has resumed its watch, so the watch cache was not restarted.
    assert_eq!(next(&mut watch).await, Some((EventType::Added, "after".into())));
    // The restart of the apiserver ends the watch.
    assert_eq!(next(&mut watch).await, None);
    tokio::time::sleep(Duration::from_secs(10)).await;
    let list = client.list(MAPS).await.map_err(|error| error.to_string())?;
    assert_eq!(list["items"].as_array().map(Vec::len), Some(2));
    Ok(())
}

fn run(seed: u64) -> Report<()> {
    let config = ["etcd", "master", "node"]
        .into_iter()
        .fold(Config::new(seed), |config, name| config.machine(MachineSpec::new(name)));
    harness_sim::run(config, |world| async move {
        let etcd = start_etcd(&world);
        let apiserver = start_apiserver(&world);
        let server = SocketAddr::new(world.ip("master"), 8080);
        let node = world.start("node", "client", move |env| client(env, server));
        tokio::time::sleep(Duration::from_secs(30)).await;
        world.kill(&etcd);
        tokio::time::sleep(Duration::from_secs(5)).await;
        let _etcd = start_etcd(&world);
        tokio::time::sleep(Duration::from_secs(60)).await;
        world.kill(&apiserver);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let _apiserver = start_apiserver(&world);
        let exit = node.exited().await;
        assert_eq!(exit, harness_sim::Exit::Returned(Ok(())));
        // An idle hour must cost little real time.
        tokio::time::sleep(Duration::from_hours(1)).await;
    })
}

#[test]
fn watch_survives_a_restart_of_etcd_but_not_of_the_apiserver() {
    let report = run(1);
    let started = report.events.iter().filter(|event| event.kind == "apiserver.started");
    assert_eq!(started.count(), 2);
}

/// Watches an apiserver that loses power, and sends it a request every ten seconds.
async fn client_of_lost_server(env: Env, server: SocketAddr) -> Result<(), String> {
    let client = Client::new(&env, "tester", server, Identity::User("tester".into()))
        .with_http2(harness_http::SharedConnection::new(&env, server));
    create(&client, "first").await;
    let mut watch = client.watch(&format!("{MAPS}?watch=true")).await.map_err(|e| e.to_string())?;
    assert_eq!(next(&mut watch).await, Some((EventType::Added, "first".into())));
    let patch = json!({"data": {}});
    while client.patch_merge(&format!("{MAPS}/first"), &patch).await.is_ok() {
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    let end = tokio::time::timeout(Duration::from_secs(1), next(&mut watch)).await;
    end.map(|event| assert_eq!(event, None)).map_err(|_| "the watch goes on".to_string())
}

#[test]
fn watch_ends_when_another_request_of_the_client_times_out_in_tcp() {
    let machines = ["etcd", "master", "node"].map(MachineSpec::new);
    let config = machines.into_iter().fold(Config::new(1), Config::machine);
    harness_sim::run(config, |world| async move {
        let _programs = (start_etcd(&world), start_apiserver(&world));
        let server = SocketAddr::new(world.ip("master"), 8080);
        let node = world.start("node", "client", move |env| client_of_lost_server(env, server));
        tokio::time::sleep(Duration::from_secs(60)).await;
        world.power_off("master");
        assert_eq!(node.exited().await, harness_sim::Exit::Returned(Ok(())));
        assert!((980.0..1010.0).contains(&world.now().as_secs_f64()), "{:?}", world.now());
    });
}

/// Runs `test` with a client of `release`, once the apiserver has a ConfigMap.
fn with_client<F>(release: Version, test: fn(World, Client) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let machines = ["etcd", "master", "node"].map(MachineSpec::new);
    let config = machines.into_iter().fold(Config::new(1), Config::machine);
    harness_sim::run(config, move |world| async move {
        let _programs = (start_etcd(&world), start_apiserver(&world));
        let server = SocketAddr::new(world.ip("master"), 8080);
        let node = world.start("node", "client", move |env| async move {
            let user = Identity::User("tester".into());
            let client = Client::new(&env, "tester", server, user).for_release(&env, release);
            create(&client, "first").await;
            test(world, client).await;
            Ok(())
        });
        assert_eq!(node.exited().await, harness_sim::Exit::Returned(Ok(())));
    });
}

async fn watch_maps(client: &Client) -> WatchStream {
    let mut watch = client.watch(&format!("{MAPS}?watch=true")).await.expect("a watch");
    assert_eq!(next(&mut watch).await, Some((EventType::Added, "first".into())));
    watch
}

async fn is_silent_for(watch: &mut WatchStream, seconds: u64) -> bool {
    tokio::time::timeout(Duration::from_secs(seconds), watch.next()).await.is_err()
}

#[test]
fn health_check_ends_a_dead_watch_after_45_seconds_and_keeps_a_quiet_one() {
    with_client(Version::V1_35, |world, client| async move {
        let mut watch = watch_maps(&client).await;
        assert!(is_silent_for(&mut watch, 200).await);
        client.list(MAPS).await.expect("a list");
        world.power_off("master");
        assert!(is_silent_for(&mut watch, 44).await);
        assert!(!is_silent_for(&mut watch, 2).await);
    });
}

#[test]
fn client_of_2017_stays_on_a_dead_watch() {
    with_client(Version::V1_7, |world, client| async move {
        let mut watch = watch_maps(&client).await;
        world.power_off("master");
        assert!(is_silent_for(&mut watch, 200).await);
    });
}

#[test]
fn watches_beyond_the_stream_limit_use_another_connection() {
    with_client(Version::V1_35, |_, client| async move {
        let mut watches = Vec::new();
        for _ in 0..300 {
            let watch = tokio::time::timeout(Duration::from_secs(1), watch_maps(&client)).await;
            watches.push(watch.expect("a free stream"));
        }
        create(&client, "second").await;
        for watch in &mut watches {
            assert_eq!(next(watch).await, Some((EventType::Added, "second".into())));
        }
    });
}

#[test]
fn runs_with_the_same_seed_are_identical() {
    assert_eq!(run(7).digest, run(7).digest);
    assert_ne!(run(7).digest, run(8).digest);
}
