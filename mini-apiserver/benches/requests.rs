//! Requests a second of the apiserver of 1.35 and of that of 1.7, each with an etcd of its own.
//!
//! The server runs on one thread and its clients on another. `--check` exits with 1 if 1.35 is slower.
//! 1.35 calls its etcd directly, as the program does; with `--grpc` it uses gRPC like 1.7.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures this machine")]

mod load;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use load::https::{Client, machine};
use load::{RATES, median, runtime};
use mini_apiserver::Version;
use mini_apiserver::cluster::Local;
use serde_json::json;

/// The number of measurements of each release. The releases take turns.
const ROUNDS: usize = 9;

fn has_flag(flag: &str) -> bool {
    std::env::args().any(|argument| argument == flag)
}

/// Starts etcd and an apiserver on a thread of their own, and returns the address of the latter.
#[expect(clippy::disallowed_methods, reason = "the clients must not share the server's thread")]
fn start(version: Version) -> SocketAddr {
    let (sender, address) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        runtime().block_on(async {
            let listener = machine().listen_port(0).await.expect("a free port");
            sender.send(listener.local_addr()).expect("the main thread waits");
            let mut local = Local::new();
            local.cluster = local.cluster.release(version).apiserver_alone();
            if has_flag("--grpc") {
                local.calls_etcd_directly = false;
            }
            local.run(listener, std::future::pending()).await.expect("it runs");
        });
    });
    address.recv().expect("the server listens")
}

/// Returns the milliseconds until a release is ready, and its rates.
fn measure(version: Version) -> (f64, [f64; 3]) {
    let start_time = Instant::now();
    let address = start(version);
    runtime().block_on(async {
        let client = Client::new(address, None);
        while load::create(&client, json!({"name": "first"})).await != 201 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        (start_time.elapsed().as_secs_f64() * 1000.0, load::measure(&client).await)
    })
}

fn main() -> ExitCode {
    let rounds = [(); ROUNDS].map(|()| [Version::V1_7, Version::V1_35].map(measure));
    println!("{:<14} {:>10} {:>10} {:>7}", "", "1.7", "1.35", "ratio");
    let [old, new] = [0, 1].map(|release| median(rounds.map(|round| round[release].0)));
    println!("{:<14} {old:>10.0} {new:>10.0}", "ready, ms");
    let mut is_slower = false;
    for (rate, name) in RATES.into_iter().enumerate() {
        let [old, new] = [0, 1].map(|release| median(rounds.map(|round| round[release].1[rate])));
        println!("{name:<14} {old:>10.0} {new:>10.0} {:>7.2}", new / old);
        is_slower |= new < old;
    }
    ExitCode::from(u8::from(is_slower && has_flag("--check")))
}
