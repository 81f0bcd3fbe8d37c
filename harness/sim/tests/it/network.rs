//! Tests of connections under partitions, loss, bandwidth limits and random faults.

use std::io::ErrorKind;
use std::time::Duration;

use harness_sim::{Exit, Fault, Link, MachineSpec, Side, World, run};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::support::*;

#[test]
fn connecting_to_a_machine_without_power_times_out_after_syn_retries() {
    run(machines(1, &["a", "b"]), |world| async move {
        world.power_off("b");
        let (error, after) = connect_error(world, "a", address(world, "b")).await;
        assert_eq!(error, Some(ErrorKind::TimedOut));
        assert_eq!(after.as_secs(), 127);
    });
}

#[test]
fn connecting_to_an_address_without_a_pod_times_out() {
    let pod = "10.9.0.1".parse().expect("an address");
    let config = machines(1, &["a"]).machine(MachineSpec::new("b").pod_ips([pod]));
    run(config, move |world| async move {
        let (error, after) = connect_error(world, "a", (pod, PORT).into()).await;
        assert_eq!((error, after.as_secs()), (Some(ErrorKind::TimedOut), 127));
        let held = world.start_at("b", "pod", pod, echo);
        let (error, after) = connect_error(world, "a", (pod, PORT).into()).await;
        assert_eq!(error, None);
        assert!(after < Duration::from_secs(1));
        world.kill(&held);
        let (error, _) = connect_error(world, "a", (pod, PORT).into()).await;
        assert_eq!(error, Some(ErrorKind::TimedOut));
    });
}

#[test]
fn connecting_to_a_port_without_a_listener_is_refused_at_once() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let (error, after) = connect_error(world, "a", address(world, "b")).await;
        assert_eq!(error, Some(ErrorKind::ConnectionRefused));
        assert_eq!(after, Duration::from_millis(2));
    });
}

/// Sends numbers during a partition. Returns the received numbers and the error of the connection,
/// if any.
fn stream_during_partition(length: Duration) -> (Vec<u32>, Option<ErrorKind>) {
    let partition = Fault::Partition { from: side("a"), to: side("b"), both_ways: true };
    let streamed = stream_under(partition, length);
    assert!(streamed.effects > 0, "the partition affected a packet");
    (streamed.numbers(), streamed.ended)
}

#[test]
fn stream_is_complete_after_a_partition_of_100_ms() {
    let (numbers, ended) = stream_during_partition(Duration::from_millis(100));
    assert_eq!((numbers, ended), ((0..200).collect(), None));
}

#[test]
fn stream_is_complete_after_a_partition_of_10_minutes() {
    let (numbers, ended) = stream_during_partition(Duration::from_mins(10));
    assert_eq!((numbers, ended), ((0..200).collect(), None));
}

#[test]
fn connection_with_data_in_flight_times_out_in_a_20_minute_partition() {
    let (numbers, ended) = stream_during_partition(Duration::from_mins(20));
    assert_eq!(ended, Some(ErrorKind::TimedOut));
    assert!(numbers.len() < 200, "{} numbers arrived", numbers.len());
    assert!(numbers.iter().copied().eq(0..numbers.len() as u32), "the numbers are in order");
}

#[test]
fn idle_connection_survives_a_partition_of_20_minutes() {
    run(machines(1, &["a", "b"]), |world| async move {
        let probe = start_pinger(world, Duration::from_mins(25));
        sleep(Duration::from_secs(60)).await;
        let partition = world.partition(side("a"), side("b"));
        sleep(Duration::from_mins(20)).await;
        world.end(partition);
        assert_eq!(probe.exited().await, Exit::Returned(Ok(())));
        assert_eq!(world.faults()[0].effects, 0, "the partition had no effect");
    });
}

/// Opens an idle connection with keepalive, and injects a fault after a minute. Returns the error that
/// ends the connection, and the second.
fn end_of_idle_connection<F: Future<Output = ()> + Send + 'static>(
    fault: impl FnOnce(World) -> F + Send + 'static,
) -> (Exit, u64) {
    run(machines(1, &["a", "b"]), |world| async move {
        world.start("b", "echo", echo);
        let to = address(world, "b");
        let client = world.start("a", "client", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            stream.read_u8().await.map(drop).map_err(|e| format!("{:?}", e.kind()))
        });
        client.keepalive(to, Duration::from_secs(30));
        sleep(Duration::from_secs(59)).await;
        fault(world).await;
        (client.exited().await, world.now().as_secs())
    })
    .result
}

#[test]
fn keepalive_ends_an_idle_connection_after_ten_intervals_without_an_answer() {
    let partition = |world: World| async move {
        world.partition(side("a"), side("b"));
    };
    // The last answer arrives after 30 s.
    let timed_out = Exit::Returned(Err("TimedOut".into()));
    assert_eq!(end_of_idle_connection(partition), (timed_out, 330));
}

#[test]
fn keepalive_ends_an_idle_connection_after_a_reboot_of_the_other_end() {
    let reboot = |world: World| async move {
        world.power_off("b");
        sleep(Duration::from_secs(40)).await;
        world.power_on("b");
    };
    let reset = Exit::Returned(Err("ConnectionReset".into()));
    assert_eq!(end_of_idle_connection(reboot), (reset, 120));
}

#[test]
fn one_way_partition_of_acknowledgements_times_out_the_sender() {
    run(machines(1, &["a", "b"]), |world| async move {
        let probe = start_pinger(world, Duration::from_secs(10));
        sleep(Duration::from_secs(1)).await;
        world.begin(Fault::Partition { from: side("b"), to: side("a"), both_ways: false });
        assert_eq!(probe.exited().await, Exit::Returned(Err("TimedOut".into())));
        assert_eq!(world.now().as_secs(), 10 + 924);
    });
}

/// Connects to `b` after a second, while all packets from `b` are lost until `heal`. Returns the
/// kind of the error, if any, and the second at which the attempt ends.
fn connect_without_responses_until<F: Future<Output = ()> + Send + 'static>(
    heal: Duration,
    director: impl FnOnce(World) -> F + Send + 'static,
) -> (Option<ErrorKind>, u64) {
    run(machines(1, &["a", "b"]), move |world| async move {
        one_millisecond(world);
        let partition =
            world.begin(Fault::Partition { from: side("b"), to: side("a"), both_ways: false });
        world.spawn(async move {
            sleep(heal).await;
            world.end(partition);
        });
        let to = address(world, "b");
        let attempt = world.start("a", "client", move |env| async move {
            sleep(Duration::from_secs(1)).await;
            let connected = env.connect(to).await;
            connected.map(drop).map_err(|e| format!("{:?}", e.kind()))
        });
        world.spawn(director(world));
        let kind = match attempt.exited().await {
            Exit::Returned(Ok(())) => None,
            Exit::Returned(Err(e)) if e == "TimedOut" => Some(ErrorKind::TimedOut),
            Exit::Returned(Err(e)) if e == "ConnectionRefused" => {
                Some(ErrorKind::ConnectionRefused)
            }
            other => panic!("{other:?}"),
        };
        (kind, world.now().as_secs())
    })
    .result
}

#[test]
fn lost_refusal_is_repeated_for_the_next_syn() {
    // SYNs leave at 1, 2, 4, 8 s.
    let refused = connect_without_responses_until(Duration::from_secs(5), |_| async {});
    assert_eq!(refused, (Some(ErrorKind::ConnectionRefused), 8));
    let never = connect_without_responses_until(Duration::from_mins(5), |_| async {});
    assert_eq!(never, (Some(ErrorKind::TimedOut), 1 + 127));
}

#[test]
fn next_syn_is_refused_if_the_server_died_before_its_response_arrived() {
    let killed = |world: World| async move {
        let server = world.start("b", "echo", echo);
        sleep(Duration::from_secs(3)).await;
        world.kill(&server);
    };
    let healed = connect_without_responses_until(Duration::from_secs(5), killed);
    assert_eq!(healed, (Some(ErrorKind::ConnectionRefused), 8));
    let never = connect_without_responses_until(Duration::from_mins(5), killed);
    assert_eq!(never, (Some(ErrorKind::TimedOut), 1 + 127));
}

#[test]
fn next_syn_is_refused_after_reboot_if_the_response_was_lost() {
    let off_for = |off: u64| {
        move |world: World| async move {
            world.start("b", "echo", echo);
            sleep(Duration::from_secs(3)).await;
            world.power_off("b");
            sleep(Duration::from_secs(off)).await;
            world.power_on("b");
        }
    };
    let healed = connect_without_responses_until(Duration::from_secs(5), off_for(10));
    assert_eq!(healed, (Some(ErrorKind::ConnectionRefused), 16));
    let never = connect_without_responses_until(Duration::from_secs(5), off_for(300));
    assert_eq!(never, (Some(ErrorKind::TimedOut), 1 + 127));
}

#[test]
fn lossy_link_delays_data_but_loses_none() {
    let seconds = |loss: f64| {
        run(machines(3, &["a", "b"]), move |world| async move {
            world.set_link("a", "b", Link { loss, ..Link::WITHIN_ZONE });
            world.start("b", "echo", echo);
            let to = address(world, "b");
            on(world, "a", move |env| async move {
                let mut stream = env.connect(to).await.expect("a connection");
                for _ in 0..100 {
                    ping(&mut stream).await.expect("a response");
                }
            })
            .await;
            world.now().as_secs_f64()
        })
        .result
    };
    assert!(seconds(0.2) > seconds(0.0) + 5.0);
}

#[test]
fn transfer_time_follows_the_bandwidth_limit() {
    let took = run(machines(1, &["a", "b"]), |world| async move {
        let narrow = Link { bandwidth: Some(1_000_000), ..Link::with_latency(Duration::ZERO) };
        world.set_link("a", "b", narrow);
        world.start("b", "echo", echo);
        let to = address(world, "b");
        on(world, "a", move |env| async move {
            let stream = env.connect(to).await.expect("a connection");
            let (mut read, mut write) = tokio::io::split(stream);
            let (sent, mut back) = (vec![7; 1_000_000], vec![0; 1_000_000]);
            let both = tokio::join!(write.write_all(&sent), read.read_exact(&mut back));
            assert!(both.0.is_ok() && both.1.is_ok());
        })
        .await;
        world.now().as_secs_f64()
    })
    .result;
    assert!((1.0..2.5).contains(&took), "1 MB at 1 MB/s took {took} s");
}

#[test]
fn connection_works_on_the_ports_of_an_earlier_one() {
    /// A client has 16,384 ports for outgoing connections.
    const PORTS: u32 = 1 << 14;
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        world.start("b", "echo", echo);
        let to = address(world, "b");
        let failed = on(world, "a", move |env| async move {
            for n in 0..PORTS + 10 {
                let mut stream = env.connect(to).await.expect("it listens");
                // The last connections have the ports of the first.
                let is_used = !(10..PORTS).contains(&n);
                let response = timeout(Duration::from_secs(1), ping(&mut stream));
                if is_used && !matches!(response.await, Ok(Ok(()))) {
                    return Some(n);
                }
            }
            None
        });
        assert_eq!(failed.await, None);
    });
}

#[test]
fn packet_loss_keeps_the_latency_of_a_slow_link() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        world.start("b", "echo", echo);
        let latency = Duration::from_millis(50);
        let link = Link::with_latency(latency);
        world.begin(Fault::Degrade { from: side("a"), to: side("b"), link });
        world.begin(Fault::Loss { from: side("b"), to: Side::All, rate: 0.3 });
        let to = address(world, "b");
        let times = on(world, "a", move |env| async move {
            let mut stream = env.connect(to).await.expect("it listens");
            let mut times = Vec::new();
            for _ in 0..20 {
                let began = Instant::now();
                ping(&mut stream).await.expect("a response");
                times.push(began.elapsed());
            }
            times
        });
        let times = times.await;
        assert!(times.iter().all(|time| *time >= latency * 2), "{times:?}");
        assert!(times.iter().any(|time| *time > latency * 4), "a retransmission: {times:?}");
        assert!(world.faults().iter().all(|fault| fault.effects > 0));
    });
}

/// An injection of a random schedule, with its duration in milliseconds.
#[derive(Clone, Copy, Debug)]
enum Injection {
    Partition(u64),
    PartitionOneWay(u64),
    Pause(u64),
    Degrade(u64),
    Hold(u64),
    HoldOneWay(u64),
    PartitionWhileHeld(u64),
}

impl Injection {
    fn millis(self) -> u64 {
        match self {
            Injection::Partition(ms)
            | Injection::PartitionOneWay(ms)
            | Injection::Pause(ms)
            | Injection::Degrade(ms)
            | Injection::Hold(ms)
            | Injection::HoldOneWay(ms)
            | Injection::PartitionWhileHeld(ms) => ms,
        }
    }
}

fn injection() -> impl Strategy<Value = Injection> {
    (0..7u8, 1..5_000u64).prop_map(|(kind, ms)| match kind {
        0 => Injection::Partition(ms),
        1 => Injection::PartitionOneWay(ms),
        2 => Injection::Pause(ms),
        3 => Injection::Degrade(ms),
        4 => Injection::Hold(ms),
        5 => Injection::HoldOneWay(ms),
        _ => Injection::PartitionWhileHeld(ms),
    })
}

/// The time between two writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(300);

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn stream_is_intact_under_random_faults(
        seed in any::<u64>(),
        injections in proptest::collection::vec(injection(), 0..8),
        sizes in proptest::collection::vec(1..5_000usize, 1..6),
    ) {
        let first = injections.first().copied();
        // Write for as long as there are faults.
        let total_ms: u64 = injections.iter().map(|injection| 3 * injection.millis()).sum();
        let writes = 2 + (total_ms / WRITE_INTERVAL.as_millis() as u64) as usize;
        let sizes: Vec<usize> = sizes.into_iter().cycle().take(writes).collect();
        let report = run(machines(seed, &["a", "b"]), move |world| async move {
            let (send, receive) = tokio::sync::oneshot::channel();
            let sink = world.start("b", "sink", move |env| async move {
                let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
                let mut stream = listener.accept().await.map_err(|e| e.to_string())?;
                let mut all = Vec::new();
                stream.read_to_end(&mut all).await.map_err(|e| e.to_string())?;
                let _ = send.send(all);
                Ok(())
            });
            let to = address(world, "b");
            let len: usize = sizes.iter().sum();
            let sent: Vec<u8> = (0..len).map(|i| (i * 31 % 251) as u8).collect();
            let bytes = sent.clone();
            world.start("a", "source", move |env| async move {
                let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
                let mut rest = &bytes[..];
                for size in sizes {
                    let (now, later) = rest.split_at(size);
                    stream.write_all(now).await.map_err(|e| e.to_string())?;
                    sleep(WRITE_INTERVAL).await;
                    rest = later;
                }
                stream.shutdown().await.map_err(|e| e.to_string())
            });
            // Let the client connect before the first fault.
            sleep(Duration::from_millis(10)).await;
            for injection in injections {
                let (a, b) = (side("a"), side("b"));
                let (faults, ms) = match injection {
                    Injection::Partition(ms) => {
                        (vec![Fault::Partition { from: a, to: b, both_ways: true }], ms)
                    }
                    Injection::PartitionOneWay(ms) => {
                        let (from, to) = if ms % 2 == 0 { (b, a) } else { (a, b) };
                        (vec![Fault::Partition { from, to, both_ways: false }], ms)
                    }
                    Injection::Hold(ms) => {
                        (vec![Fault::Hold { from: a, to: b, both_ways: true }], ms)
                    }
                    Injection::HoldOneWay(ms) => {
                        (vec![Fault::Hold { from: b, to: a, both_ways: false }], ms)
                    }
                    Injection::PartitionWhileHeld(ms) => (vec![
                        Fault::Hold { from: a.clone(), to: b.clone(), both_ways: true },
                        Fault::Partition { from: a, to: b, both_ways: false },
                    ], ms),
                    Injection::Degrade(ms) => (vec![Fault::Degrade {
                        from: a, to: Side::All,
                        link: Link { latency: Duration::from_millis(ms % 90), loss: 0.1,
                            jitter: Duration::from_millis(20), bandwidth: Some(2_000_000) } }], ms),
                    Injection::Pause(ms) => (vec![], ms),
                };
                if faults.is_empty() {
                    world.pause(&sink);
                    sleep(Duration::from_millis(ms)).await;
                }
                let mut started = Vec::new();
                for fault in faults {
                    started.push(world.begin(fault));
                    sleep(Duration::from_millis(ms)).await;
                }
                for fault in started {
                    world.end(fault);
                    sleep(Duration::from_millis(ms / 3)).await;
                }
                world.resume(&sink);
            }
            let received = tokio::time::timeout(Duration::from_mins(15), receive).await;
            received.expect("no timeout").expect("the sink completed") == sent
        });
        prop_assert!(report.result);
        let is_fault = |first: Injection| !matches!(first, Injection::Pause(_));
        if first.is_some_and(|first| first.millis() > 1000 && is_fault(first)) {
            prop_assert!(report.faults[0].effects > 0, "the first fault had no effect");
        }
    }
}
