//! No state of a kernel outlives its fault: programs recover, and no socket is left.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use harness_env::{Env, Stream};
use harness_sim::{Exit, Fault, LeftoverSocket, Link, Process, World, run};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::support::*;

fn seconds(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn one_way(from: &str, to: &str) -> Fault {
    Fault::Partition { from: side(from), to: side(to), both_ways: false }
}

fn states(world: World) -> Vec<&'static str> {
    world.leftover_sockets().iter().map(|socket| socket.state).collect()
}

/// Returns a client on `a` and its server on `b`.
async fn connection(world: World) -> [Box<dyn Stream>; 2] {
    one_millisecond(world);
    let listener = env_on(world, "b").await.listen_port(PORT).await.expect("a free port");
    let client = env_on(world, "a").await.connect(address(world, "b")).await.expect("it listens");
    [client, listener.accept().await.expect("a client")]
}

#[test]
fn unanswered_handshake_ends_after_63_seconds() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        world.start("b", "echo", echo);
        world.begin(one_way("b", "a"));
        let client = env_on(world, "a").await;
        assert!(timeout(seconds(1), client.connect(address(world, "b"))).await.is_err());
        sleep(seconds(62)).await;
        let listed: Vec<_> = world.leftover_sockets().iter().map(ToString::to_string).collect();
        assert_eq!(listed, ["b: 10.0.0.2:7 to 10.0.0.1:49152 in SYN_RCVD, 62 s old"]);
        sleep(Duration::from_millis(2)).await;
        assert_eq!(world.connections("b"), []);
    });
}

#[test]
fn unanswered_handshakes_do_not_fill_the_backlog_and_end_with_a_reset() {
    run(machines(1, &["a", "b"]), |world| async move {
        let listener = env_on(world, "b").await.listen_port(PORT).await.expect("a free port");
        let (client, to) = (env_on(world, "a").await, address(world, "b"));
        let partition = world.begin(one_way("b", "a"));
        for _ in 0..1100 {
            let client = client.clone();
            world.spawn(
                async move { assert!(timeout(seconds(1), client.connect(to)).await.is_err()) },
            );
        }
        sleep(seconds(2)).await;
        assert_eq!(states(world), ["SYN_RCVD"; 1100]);
        world.end(partition);
        let stream = timeout(Duration::from_millis(10), client.connect(to)).await;
        let stream = stream.expect("no delay").expect("it listens");
        sleep(seconds(2)).await;
        assert_eq!(world.leftover_sockets(), []);
        assert_eq!(listener.accept().await.expect("a client").peer_addr(), stream.local_addr());
        assert!(timeout(seconds(1), listener.accept()).await.is_err(), "the program sees no other");
    });
}

#[test]
fn lost_reset_is_repeated_for_the_next_retransmission() {
    run(machines(1, &["a", "b"]), |world| async move {
        let [mut client, _server] = connection(world).await;
        world.power_off("b");
        world.power_on("b");
        let partition = world.begin(one_way("b", "a"));
        client.write_all(b"hello").await.expect("it is open");
        sleep(seconds(2)).await;
        world.end(partition);
        assert_eq!(client.read_u8().await.map_err(|it| it.kind()), Err(ErrorKind::ConnectionReset));
        assert_eq!(world.now().as_secs(), 3);
    });
}

#[test]
fn writer_that_waits_for_the_window_notices_that_its_peer_is_gone() {
    for (boots, error, second) in
        [(true, ErrorKind::ConnectionReset, 10), (false, ErrorKind::TimedOut, 934)]
    {
        run(machines(1, &["a", "b"]), move |world| async move {
            let [mut client, _server] = connection(world).await;
            world.spawn(async move {
                sleep(seconds(10)).await;
                world.power_off("b");
                if boots {
                    world.power_on("b");
                }
            });
            let written = client.write_all(&vec![0; 1 << 20]).await.map_err(|it| it.kind());
            assert_eq!((written, world.now().as_secs()), (Err(error), second));
        });
    }
}

#[test]
fn closed_connection_whose_peer_never_reads_ends_after_five_to_six_minutes() {
    run(machines(1, &["a", "b"]), |world| async move {
        let [mut client, mut server] = connection(world).await;
        server.write_all(&vec![0; 100 << 10]).await.expect("it is open");
        drop(server);
        sleep(seconds(300)).await;
        assert_eq!((world.connections("b").len(), states(world)), (1, vec![]));
        sleep(seconds(60)).await;
        assert_eq!(world.connections("b"), []);
        let mut received = Vec::new();
        let read = client.read_to_end(&mut received).await.map_err(|it| it.kind());
        assert_eq!((read, received.len()), (Err(ErrorKind::ConnectionReset), 64 << 10));
    });
}

#[test]
fn lost_packet_arrives_with_the_first_retransmission_after_the_loss_has_ended() {
    run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(10));
        sleep(seconds(1)).await;
        let loss = world.begin(Fault::Loss { from: side("a"), to: side("b"), rate: 1.0 });
        sleep(seconds(19)).await;
        world.end(loss);
        assert_eq!(pinger.exited().await, Exit::Returned(Ok(())));
        // The ping is lost at 10 s; the timer fires at 16.2 s and at 22.6 s.
        assert_eq!(world.now().as_secs(), 22);
    });
}

#[test]
fn port_is_free_after_an_attempt_within_a_machine_that_is_abandoned_at_once() {
    run(machines(1, &["a"]), |world| async move {
        let env = env_on(world, "a").await;
        let listener = env.listen_port(PORT).await.expect("a free port");
        tokio::select! {
            biased;
            _ = env.connect(address(world, "a")) => panic!("the handshake needs the driver"),
            () = async {} => {}
        }
        sleep(seconds(1)).await;
        drop(listener);
        assert!(env.listen_port(PORT).await.is_ok(), "{}", world.netstat("a"));
    });
}

/// Asks an echo server for `size` bytes on a new connection. Gives up after `patience`.
async fn request(env: &Env, to: SocketAddr, size: usize, patience: Duration) -> bool {
    let exchange = async {
        let (mut reader, mut writer) = tokio::io::split(env.connect(to).await?);
        let (sent, mut received) = (vec![7; size], vec![0; size]);
        tokio::try_join!(writer.write_all(&sent), reader.read_exact(&mut received))?;
        assert!(sent == received);
        std::io::Result::Ok(())
    };
    matches!(timeout(patience, exchange).await, Ok(Ok(())))
}

/// Starts an echo server on `b`, and again whenever it has ended. Returns its current process.
fn supervise_echo(world: World) -> tokio::sync::watch::Receiver<Process> {
    let (sender, receiver) = tokio::sync::watch::channel(world.start("b", "echo", echo));
    world.spawn(async move {
        loop {
            let process = sender.borrow().clone();
            let exit = process.exited().await;
            std::assert_matches!(exit, Exit::Killed | Exit::PowerLost);
            sleep(seconds(1)).await;
            sender.send_replace(world.start("b", "echo", echo));
        }
    });
    receiver
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Partition,
    Hold,
    Loss,
    SlowLink,
    DroppedConnections,
    Pause,
    Kill,
    PowerLoss,
}

/// A fault between `a` and `b`, or of the server.
#[derive(Clone, Copy, Debug)]
struct Injection {
    kind: Kind,
    is_reversed: bool,
    both_ways: bool,
    start: Duration,
    length: Duration,
}

fn injection() -> impl Strategy<Value = Injection> {
    use Kind::*;
    let kinds =
        [Partition, Partition, Hold, Loss, SlowLink, DroppedConnections, Pause, Kill, PowerLoss];
    let length = prop_oneof![1..3_000u64, 1..150_000u64, 1..1_200_000u64];
    let parts = (prop::sample::select(kinds.to_vec()), any::<[bool; 2]>(), 0..30_000u64, length);
    parts.prop_map(|(kind, [is_reversed, both_ways], start, length)| {
        let [start, length] = [start, length].map(Duration::from_millis);
        Injection { kind, is_reversed, both_ways, start, length }
    })
}

async fn inject(world: World, injection: Injection, server: Process) {
    let Injection { kind, is_reversed, both_ways, length, .. } = injection;
    let [from, to] = if is_reversed { ["b", "a"] } else { ["a", "b"] }.map(side);
    let fault = match kind {
        Kind::Partition => Fault::Partition { from, to, both_ways },
        Kind::Hold => Fault::Hold { from, to, both_ways },
        Kind::Loss => Fault::Loss { from, to, rate: if both_ways { 1.0 } else { 0.6 } },
        Kind::SlowLink => Fault::Degrade { from, to, link: Link::with_latency(seconds(2)) },
        Kind::DroppedConnections => {
            world.drop_connections("a", "b");
            sleep(length).await;
            world.restore_connections();
            return;
        }
        Kind::Pause => {
            world.pause(&server);
            sleep(length).await;
            return world.resume(&server);
        }
        Kind::Kill => return world.kill(&server),
        Kind::PowerLoss => {
            world.power_off("b");
            sleep(length).await;
            return world.power_on("b");
        }
    };
    let fault = world.begin(fault);
    sleep(length).await;
    world.end(fault);
}

/// Runs clients on both machines under faults, and checks the state after the last one.
async fn check_recovery(world: World, injections: Vec<Injection>) {
    let (server, to) = (supervise_echo(world), address(world, "b"));
    let (is_over, senders) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    for (machine, size, patience) in
        [("a", 10, 1), ("a", 150_000, 20), ("a", 10, 200), ("b", 10, 1)]
    {
        let is_over = is_over.clone();
        world.start(machine, "client", move |env| async move {
            while !is_over.load(Relaxed) {
                request(&env, to, size, seconds(patience)).await;
                sleep(Duration::from_millis(2_300)).await;
            }
            Ok(())
        });
    }
    // This client has no time limit. It always writes, so the kernel must tell it of a lost peer.
    let (sent, is_stopped) = (senders.clone(), is_over.clone());
    world.start("a", "patient", move |env| async move {
        while !is_stopped.load(Relaxed) {
            if let Ok(stream) = env.connect(to).await {
                let (mut reader, mut writer) = tokio::io::split(stream);
                let write = async {
                    while !is_stopped.load(Relaxed) && writer.write_all(&[0; 9000]).await.is_ok() {
                        sleep(seconds(1)).await;
                    }
                };
                let read = async {
                    while let Ok(1..) = reader.read(&mut [0; 9000]).await {
                        sent.fetch_add(1, Relaxed);
                    }
                };
                tokio::select! { biased; () = write => {}, () = read => {} }
            }
            sleep(seconds(1)).await;
        }
        Ok(())
    });
    let last = injections.iter().map(|it| it.start + it.length).max().unwrap_or_default();
    for injection in injections {
        let server = server.clone();
        world.spawn(async move {
            sleep(injection.start).await;
            let server = server.borrow().clone();
            inject(world, injection, server).await;
        });
    }
    sleep(last + seconds(2)).await;
    let client = env_on(world, "a").await;
    assert!(request(&client, to, 10, seconds(1)).await, "a new connection works at once");

    sleep(LeftoverSocket::AGE_MAX).await;
    let leftovers = world.leftover_sockets();
    assert!(leftovers.iter().all(|it| it.age <= LeftoverSocket::AGE_MAX), "{leftovers:?}");
    // Each direction can wait for a retransmission timeout of 120 s.
    sleep(seconds(70)).await;
    let before = senders.load(Relaxed);
    sleep(seconds(5)).await;
    assert!(senders.load(Relaxed) > before, "the patient client waits:\n{}", world.netstat("a"));

    is_over.store(true, Relaxed);
    sleep(seconds(200)).await;
    assert_eq!(world.leftover_sockets(), []);
    assert_eq!(world.connections("a"), [], "{}", world.netstat("a"));
    let last_server = server.borrow().clone();
    world.kill(&last_server);
    sleep(seconds(5)).await;
    assert!(server.borrow().is_alive(), "the port is free");
    assert_eq!(world.connections("b"), [], "{}", world.netstat("b"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn programs_recover_from_any_faults_and_leave_no_socket(
        seed in any::<u64>(),
        injections in proptest::collection::vec(injection(), 1..4),
    ) {
        run(machines(seed, &["a", "b"]).refuse_tokio_spawn(), |world| check_recovery(world, injections));
    }
}
