//! Acknowledgements that do not travel as packets change neither the data nor the throughput.

use std::time::Duration;

use harness_env::Stream;
use harness_sim::{Fault, Link, run};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::support::*;

/// The pause before each write in milliseconds, and its size in bytes.
type Writes = Vec<(u64, usize)>;

fn content(length: usize) -> Vec<u8> {
    (0..length).map(|n| (n % 251) as u8).collect()
}

fn length(writes: &Writes) -> usize {
    writes.iter().map(|(_, size)| size).sum()
}

/// Writes and closes that direction, and reads `expected` bytes after `delay` milliseconds. Returns whether they are intact.
async fn exchange(
    stream: Box<dyn Stream>,
    (writes, delay): (Writes, u64),
    expected: usize,
) -> bool {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let write = async {
        let bytes = content(length(&writes));
        let mut rest = &bytes[..];
        for (pause, size) in writes {
            sleep(Duration::from_millis(pause)).await;
            writer.write_all(rest.split_off(..size).expect("enough")).await.expect("it is open");
        }
        writer.shutdown().await.expect("it is open");
    };
    let read = async {
        sleep(Duration::from_millis(delay)).await;
        let mut received = Vec::new();
        reader.read_to_end(&mut received).await.is_ok() && received == content(expected)
    };
    let both = timeout(Duration::from_secs(60), async { tokio::join!(write, read).1 });
    both.await == Ok(true)
}

/// Returns whether the server and the client have read the data of the other.
fn transfer(latency: u64, client: (Writes, u64), server: (Writes, u64)) -> (bool, bool) {
    let (from_client, from_server) = (length(&client.0), length(&server.0));
    let report = run(machines(1, &["a", "b"]), move |world| async move {
        let link = Link::with_latency(Duration::from_millis(latency));
        world.set_links(link, link);
        let to = address(world, "b");
        let server = on(world, "b", move |env| async move {
            let listener = env.listen_port(PORT).await.expect("a free port");
            exchange(listener.accept().await.expect("a client"), server, from_client).await
        });
        let client = on(world, "a", move |env| async move {
            exchange(env.connect(to).await.expect("it listens"), client, from_server).await
        });
        tokio::join!(server, client)
    });
    report.result
}

fn program() -> impl Strategy<Value = (Writes, u64)> {
    let size = prop_oneof![3 => 1..3_000usize, 1 => 1..150_000usize];
    (proptest::collection::vec((0..8u64, size), 0..12), prop_oneof![Just(0), 0..200u64])
}

proptest! {
    #[test]
    fn both_directions_are_intact_with_late_readers(
        latency in 1..6u64,
        client in program(),
        server in program(),
    ) {
        prop_assert_eq!(transfer(latency, client, server), (true, true));
    }
}

#[test]
fn small_messages_need_one_packet_each() {
    let steps = |pings: u64| {
        let report = run(machines(1, &["a", "b"]), move |world| async move {
            world.start("b", "sink", |env| async move {
                let listener = env.listen_port(PORT).await.expect("a free port");
                let mut stream = listener.accept().await.expect("a client");
                let copied = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
                copied.map(drop).map_err(|error| error.to_string())
            });
            let to = address(world, "b");
            on(world, "a", move |env| async move {
                let mut stream = env.connect(to).await.expect("it listens");
                for _ in 0..pings {
                    stream.write_all(b"ping").await.expect("it is open");
                    sleep(Duration::from_millis(100)).await;
                }
            })
            .await;
        });
        report.steps
    };
    assert_eq!(steps(110) - steps(10), 100);
}

#[test]
fn connection_without_data_needs_five_packets() {
    let steps = |connections: u64| {
        let report = run(machines(1, &["a", "b"]), move |world| async move {
            world.start("b", "echo", echo);
            let to = address(world, "b");
            on(world, "a", move |env| async move {
                for _ in 0..connections {
                    drop(env.connect(to).await.expect("it listens"));
                    sleep(Duration::from_millis(100)).await;
                }
            })
            .await;
        });
        report.steps
    };
    assert_eq!(steps(110) - steps(10), 100 * 5, "the handshake, and a FIN in each direction");
}

#[test]
fn connection_carries_one_window_in_each_round_trip() {
    const WINDOWS: usize = 20;
    let report = run(machines(1, &["a", "b"]), |world| async move {
        let link = Link::with_latency(Duration::from_millis(50));
        world.set_links(link, link);
        let to = address(world, "b");
        let server = on(world, "b", |env| async move {
            let listener = env.listen_port(PORT).await.expect("a free port");
            let mut stream = listener.accept().await.expect("a client");
            stream.read_exact(&mut vec![0; WINDOWS << 16]).await.expect("all data");
        });
        let client = on(world, "a", move |env| async move {
            let mut stream = env.connect(to).await.expect("it listens");
            stream.write_all(&content(WINDOWS << 16)).await.expect("it is open");
        });
        tokio::join!(server, client);
    });
    let round_trips = report.simulated.as_millis() as usize / 100;
    assert!((WINDOWS..WINDOWS + 4).contains(&round_trips), "{round_trips}");
}

#[test]
fn port_is_free_at_once_after_the_last_acknowledgement_of_a_close() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let to = address(world, "b");
        let server = on(world, "b", |env| async move {
            let listener = env.listen_port(PORT).await.expect("a free port");
            let mut stream = listener.accept().await.expect("a client");
            stream.read_to_end(&mut Vec::new()).await.expect("the client closes");
            drop((listener, stream));
            sleep(Duration::from_secs(1)).await;
            let began = Instant::now();
            env.listen_port(PORT).await.expect("a free port");
            began.elapsed()
        });
        let client = on(world, "a", move |env| async move { env.connect(to).await.is_ok() });
        assert_eq!(tokio::join!(server, client), (Duration::ZERO, true));
    });
}

#[test]
fn lost_acknowledgement_delays_no_response() {
    const PINGS: usize = 1000;
    let report = run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let lossy = Link { loss: 0.1, ..Link::with_latency(Duration::from_millis(1)) };
        world.begin(Fault::Degrade { from: side("a"), to: side("b"), link: lossy });
        world.start("b", "echo", echo);
        let to = address(world, "b");
        on(world, "a", move |env| async move {
            let mut stream = env.connect(to).await.expect("it listens");
            let mut delayed = 0;
            for _ in 0..PINGS {
                let began = Instant::now();
                ping(&mut stream).await.expect("a response");
                delayed += usize::from(began.elapsed() > Duration::from_millis(100));
            }
            delayed
        })
        .await
    });
    // Of two packets, one is lost in 19 % of all cases; of four, in 34 %.
    assert!((150..230).contains(&report.result), "{} of {PINGS}", report.result);
}
