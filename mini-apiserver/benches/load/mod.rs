//! The load of the benchmarks `requests` and `upstream`: creates, gets and watch events.

#[path = "../../tests/it/envtest/https.rs"]
pub mod https;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use http::Request;
use http_body_util::BodyExt;
use https::Client;
use serde_json::{Value, json};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const CONNECTIONS: usize = 16;
const OBJECTS: usize = 4_000;
const WATCHERS: usize = 100;
const CHANGES: usize = 1_000;

/// The names of the results of [`measure`].
pub const RATES: [&str; 3] = ["creates/s", "gets/s", "events/s"];

/// Returns a runtime with one thread.
pub fn runtime() -> tokio::runtime::Runtime {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime")
}

/// Returns the median.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Creates a ConfigMap, and returns the status. Parsing the response would measure the client.
pub async fn create(client: &Client, metadata: Value) -> u16 {
    let body = format!(r#"{{"metadata":{metadata},"data":{{"text":"{}"}}}}"#, "x".repeat(200));
    client.send(Request::post(MAPS), body).await.expect("a response").0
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

/// Counts the events of a watch, and adds one to `open` when it has begun. The server closes a watch
/// that falls behind; it then begins again with all objects.
async fn count_events(client: &Client, open: &AtomicUsize, seen: &AtomicUsize) {
    loop {
        let request = Request::get(format!("{MAPS}?watch=true&labelSelector=bench"));
        let (response, _connection) = client.open(request, String::new()).await.expect("a watch");
        assert_eq!(response.status(), 200);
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

async fn reach(counter: &AtomicUsize, count: usize) {
    while counter.load(Ordering::Relaxed) < count {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Returns the [`RATES`] of a server that is ready.
pub async fn measure(client: &Client) -> [f64; 3] {
    let add = async |number: usize| {
        assert_eq!(create(client, json!({"name": format!("map-{number}")})).await, 201);
    };
    let creates = rate(OBJECTS, add).await;
    let get = async |number: usize| {
        let request = Request::get(format!("{MAPS}/map-{number}"));
        assert_eq!(client.send(request, String::new()).await.expect("a response").0, 200);
    };
    let gets = rate(OBJECTS, get).await;
    let (open, seen) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let change = async |number: usize| {
        let metadata = json!({"name": format!("watched-{number}"), "labels": {"bench": "1"}});
        assert_eq!(create(client, metadata).await, 201);
    };
    let events = async {
        reach(&open, WATCHERS).await;
        let begin = Instant::now();
        rate(CHANGES, change).await;
        reach(&seen, WATCHERS * CHANGES).await;
        (WATCHERS * CHANGES) as f64 / begin.elapsed().as_secs_f64()
    };
    let watchers = join_all((0..WATCHERS).map(|_| count_events(client, &open, &seen)));
    tokio::select! {
        events = events => [creates, gets, events],
        _ = watchers => unreachable!("watchers never end"),
    }
}
