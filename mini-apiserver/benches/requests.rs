//! Requests a second of the apiserver of 1.35 and of that of 1.7, each with an etcd of its own.
//!
//! The server runs on one thread and its clients on another. `--check` exits with 1 if 1.35 is slower.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures this machine")]

use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use harness_env::Env;
use harness_env::real::Machine;
use harness_http::Pool;
use http::request::Builder;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use mini_apiserver::Version;
use mini_apiserver::cluster::Local;
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const CONNECTIONS: usize = 16;
const OBJECTS: usize = 4_000;
const WATCHERS: usize = 100;
const CHANGES: usize = 1_000;
/// The number of measurements of each release. The releases take turns.
const ROUNDS: usize = 9;

/// The results for one release.
struct Rates {
    ready: Duration,
    /// Creates, gets and watch events a second.
    rates: [f64; 3],
}

fn runtime() -> tokio::runtime::Runtime {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime")
}

fn machine(name: &str) -> Env {
    Machine::new(name, std::env::temp_dir()).with_ip(Ipv4Addr::LOCALHOST.into()).env()
}

/// Starts etcd and an apiserver on a thread of their own, and returns the address of the latter.
#[expect(clippy::disallowed_methods, reason = "the clients must not share the server's thread")]
fn start(version: Version) -> SocketAddr {
    let (sender, address) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        runtime().block_on(async {
            let listener = machine("apiserver").listen_port(0).await.expect("a free port");
            sender.send(listener.local_addr()).expect("the main thread waits");
            let mut local = Local::new();
            local.cluster = local.cluster.release(version).apiserver_alone();
            local.run(listener, std::future::pending()).await.expect("it runs");
        });
    });
    address.recv().expect("the server listens")
}

/// Runs `request` for the numbers below `count` on all connections, and returns the rate.
async fn rate(count: usize, request: impl AsyncFn(usize)) -> f64 {
    let (next, start) = (AtomicUsize::new(0), Instant::now());
    let worker = || async {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return;
            }
            request(number).await;
        }
    };
    join_all((0..CONNECTIONS).map(|_| worker())).await;
    count as f64 / start.elapsed().as_secs_f64()
}

/// Sends a request and reads its response. Parsing the response would measure the client.
async fn send(pool: &Pool, address: SocketAddr, request: Builder, body: String) -> StatusCode {
    let mut connection = match pool.take_idle(address).await {
        Some(idle) => idle,
        None => pool.connect(address).await.expect("it listens"),
    };
    let request = request.body(body.into()).expect("a request");
    let response = connection.sender.send_request(request).await.expect("a response");
    let status = response.status();
    response.collect().await.expect("a body");
    connection.release();
    status
}

/// Counts the events of a watch, and adds one to `open` when it has begun. The server closes a watch
/// that falls behind; it then begins again with all objects.
async fn count_events(env: &Env, address: SocketAddr, open: &AtomicUsize, seen: &AtomicUsize) {
    let pool = Pool::new(env, 0, Duration::ZERO);
    loop {
        let mut connection = pool.connect(address).await.expect("it listens");
        let uri = format!("{MAPS}?watch=true&labelSelector=bench");
        let request = Request::get(uri).body(Full::<Bytes>::default()).expect("a request");
        let response = connection.sender.send_request(request).await.expect("a watch");
        open.fetch_add(1, Ordering::Relaxed);
        let (mut body, mut own) = (response.into_body(), 0);
        while let Some(frame) = body.frame().await {
            let data = frame.expect("a frame").into_data().unwrap_or_default();
            let events = data.iter().filter(|byte| **byte == b'\n').count();
            own += events;
            seen.fetch_add(events, Ordering::Relaxed);
        }
        seen.fetch_sub(own, Ordering::Relaxed);
    }
}

fn measure(version: Version) -> Rates {
    let start_time = Instant::now();
    let address = start(version);
    runtime().block_on(async {
        let env = machine("client");
        let pool = Pool::new(&env, CONNECTIONS, Duration::from_secs(60));
        let data = json!({"text": "x".repeat(200)});
        let create = async |metadata: Value| {
            let request = Request::post(MAPS).header("content-type", "application/json");
            send(&pool, address, request, format!(r#"{{"metadata":{metadata},"data":{data}}}"#))
                .await
        };
        while create(json!({"name": "first"})).await != 201 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let ready = start_time.elapsed();
        let add =
            async |number| assert_eq!(create(json!({"name": format!("map-{number}")})).await, 201);
        let creates = rate(OBJECTS, add).await;
        let get = async |number: usize| {
            let request = Request::get(format!("{MAPS}/map-{number}"));
            assert_eq!(send(&pool, address, request, String::new()).await, 200);
        };
        let gets = rate(OBJECTS, get).await;
        let counters = Arc::new([AtomicUsize::new(0), AtomicUsize::new(0)]);
        let [open, seen] = &*counters;
        let tasks = env.tasks();
        for _ in 0..WATCHERS {
            let (env, counters) = (env.clone(), counters.clone());
            tasks.spawn(async move {
                count_events(&env, address, &counters[0], &counters[1]).await;
            });
        }
        while open.load(Ordering::Relaxed) < WATCHERS {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let begin = Instant::now();
        let change = async |number: usize| {
            let metadata = json!({"name": format!("watched-{number}"), "labels": {"bench": "1"}});
            assert_eq!(create(metadata).await, 201);
        };
        rate(CHANGES, change).await;
        while seen.load(Ordering::Relaxed) < WATCHERS * CHANGES {
            assert_eq!(tasks.len(), WATCHERS, "a watcher has failed");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let events = (WATCHERS * CHANGES) as f64 / begin.elapsed().as_secs_f64();
        Rates { ready, rates: [creates, gets, events] }
    })
}

fn median<T: Copy + PartialOrd>(mut values: [T; ROUNDS]) -> T {
    values.sort_by(|a, b| a.partial_cmp(b).expect("numbers"));
    values[ROUNDS / 2]
}

fn main() -> ExitCode {
    let rounds = [(); ROUNDS].map(|()| [Version::V1_7, Version::V1_35].map(measure));
    let [old, new] = [0, 1].map(|release| Rates {
        ready: median(rounds.each_ref().map(|round| round[release].ready)),
        rates: [0, 1, 2].map(|n| median(rounds.each_ref().map(|round| round[release].rates[n]))),
    });
    println!("{:<14} {:>10} {:>10} {:>7}", "", "1.7", "1.35", "ratio");
    let milliseconds = |rates: &Rates| rates.ready.as_secs_f64() * 1000.0;
    println!("{:<14} {:>10.0} {:>10.0}", "ready, ms", milliseconds(&old), milliseconds(&new));
    let mut is_slower = false;
    for (name, (old, new)) in
        ["creates/s", "gets/s", "events/s"].into_iter().zip(old.rates.into_iter().zip(new.rates))
    {
        println!("{name:<14} {old:>10.0} {new:>10.0} {:>7.2}", new / old);
        is_slower |= new < old;
    }
    ExitCode::from(u8::from(is_slower && std::env::args().any(|argument| argument == "--check")))
}
