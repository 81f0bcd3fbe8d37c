//! Tests of `Fault::Hold`: packets stay on the link until the hold ends, and then arrive in order.

use std::io::ErrorKind;
use std::time::Duration;

use harness_sim::{Digest, Exit, Fault, Process, World, run};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::support::*;

const MILLISECOND: Duration = Duration::from_millis(1);

fn seconds(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn hold() -> Fault {
    Fault::Hold { from: side("a"), to: side("b"), both_ways: true }
}

fn partition() -> Fault {
    Fault::Partition { from: side("a"), to: side("b"), both_ways: true }
}

/// Holds only packets in this direction.
fn one_way_hold(from: &str, to: &str) -> Fault {
    Fault::Hold { from: side(from), to: side(to), both_ways: false }
}

#[test]
fn held_link_delivers_all_packets_in_order_when_released() {
    let held = stream_under(hold(), seconds(600));
    assert_eq!((held.numbers(), held.ended), ((0..200).collect(), None));
    assert_eq!(held.resumed_after(), Some(MILLISECOND));
    let last = held.read.last().map(|(_, late)| *late);
    assert_eq!(last, Some(MILLISECOND), "all packets were on the link");

    let partitioned = stream_under(partition(), seconds(600));
    assert_eq!((partitioned.numbers(), partitioned.ended), ((0..200).collect(), None));
    let late = partitioned.resumed_after().expect("the stream resumes").as_secs();
    // The retransmission timer of the first lost packet fires after 564.6 s and after 684.6 s.
    assert!((84..86).contains(&late), "resumed after {late} s");
}

#[test]
fn connection_with_data_in_flight_times_out_in_a_20_minute_hold() {
    let held = stream_under(hold(), seconds(1200));
    assert_eq!(held.ended, Some(ErrorKind::TimedOut));
    assert_eq!(held.numbers(), (0..200).collect::<Vec<_>>(), "packets on the link arrive");

    let partitioned = stream_under(partition(), seconds(1200));
    assert_eq!(partitioned.ended, Some(ErrorKind::TimedOut));
    assert!(partitioned.numbers().len() < 200, "packets at the sender do not arrive");
}

#[test]
fn dropped_connection_times_out_and_new_connections_work() {
    run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(10));
        sleep(seconds(1)).await;
        world.drop_connections("a", "b");
        let to = address(world, "b");
        let new = on(world, "a", move |env| async move {
            let mut stream = env.connect(to).await?;
            ping(&mut stream).await
        });
        assert!(new.await.is_ok());
        assert_eq!(pinger.exited().await, Exit::Returned(Err("TimedOut".into())));
        assert_eq!(world.now().as_secs(), 10 + 924);
        assert_eq!(world.faults()[0].effects, 2, "one connection, one packet");
    });
}

#[test]
fn restored_connection_continues_with_its_next_retransmission() {
    run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(10));
        sleep(seconds(1)).await;
        world.drop_connections("a", "b");
        sleep(seconds(19)).await;
        assert!(world.has_dropped_connections());
        assert_eq!(world.restore_connections(), 1);
        assert!(!world.has_dropped_connections());
        assert_eq!(pinger.exited().await, Exit::Returned(Ok(())));
        // The ping is lost at 10 s; the timer fires at 16.2 s and at 22.6 s.
        assert_eq!(world.now().as_secs(), 22);
    });
}

#[test]
fn idle_connection_survives_a_hold_of_20_minutes() {
    run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(1500));
        sleep(seconds(60)).await;
        let held = world.hold(side("a"), side("b"));
        sleep(seconds(1200)).await;
        world.end(held);
        assert_eq!(pinger.exited().await, Exit::Returned(Ok(())));
        assert_eq!(world.faults()[0].effects, 0, "the hold had no effect");
    });
}

#[test]
fn one_way_hold_of_acknowledgements_times_out_the_sender() {
    run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(10));
        sleep(seconds(1)).await;
        world.begin(one_way_hold("b", "a"));
        assert_eq!(pinger.exited().await, Exit::Returned(Err("TimedOut".into())));
        assert_eq!(world.now().as_secs(), 10 + 924);
    });
}

#[test]
fn hold_counts_every_held_packet() {
    let kinds = run(machines(1, &["a", "b"]), |world| async move {
        let pinger = start_pinger(world, seconds(10));
        sleep(seconds(1)).await;
        // The first hold keeps the ping, the second one the response and an acknowledgement.
        let there = world.begin(one_way_hold("a", "b"));
        sleep(seconds(20)).await;
        let back = world.begin(one_way_hold("b", "a"));
        world.end(there);
        sleep(seconds(20)).await;
        world.end(back);
        assert_eq!(pinger.exited().await, Exit::Returned(Ok(())));
        assert_eq!(world.now(), seconds(41) + MILLISECOND);
        world.hold(side("a"), side("b"));
        world.faults()
    })
    .result;
    let counts: Vec<_> = kinds.iter().map(|f| (f.kind.as_str(), f.effects)).collect();
    assert_eq!(counts, [("one-way hold", 1), ("one-way hold", 2), ("hold", 0)]);
}

#[test]
fn connecting_over_a_held_link_times_out_after_syn_retries() {
    run(machines(1, &["a", "b"]), |world| async move {
        world.start("b", "echo", echo);
        world.hold(side("a"), side("b"));
        let (error, after) = connect_error(world, "a", address(world, "b")).await;
        assert_eq!((error, after.as_secs()), (Some(ErrorKind::TimedOut), 127));
    });
}

#[test]
fn connection_attempt_continues_when_the_link_is_released() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        world.start("b", "echo", echo);
        let held = world.hold(side("a"), side("b"));
        world.spawn(async move {
            sleep(seconds(100)).await;
            world.end(held);
        });
        let (error, after) = connect_error(world, "a", address(world, "b")).await;
        assert_eq!((error, after), (None, seconds(100) + 2 * MILLISECOND));
    });
}

/// Connects to a port without a listener while the refusal is held. Returns the kind of the error,
/// if any, and the elapsed time.
fn connect_with_held_refusal(length: Duration) -> (Option<ErrorKind>, Duration) {
    run(machines(1, &["a", "b"]), move |world| async move {
        one_millisecond(world);
        let held = world.begin(one_way_hold("b", "a"));
        world.spawn(async move {
            sleep(length).await;
            world.end(held);
        });
        connect_error(world, "a", address(world, "b")).await
    })
    .result
}

#[test]
fn held_refusal_arrives_on_release_or_the_client_times_out() {
    let (error, after) = connect_with_held_refusal(seconds(100));
    assert_eq!((error, after), (Some(ErrorKind::ConnectionRefused), seconds(100) + MILLISECOND));
    let (error, after) = connect_with_held_refusal(seconds(200));
    assert_eq!((error, after.as_secs()), (Some(ErrorKind::TimedOut), 127));
}

#[test]
fn abandoned_connection_attempt_leaves_no_socket_when_the_link_is_released() {
    run(machines(1, &["a", "b"]), |world| async move {
        let server = world.start("b", "echo", echo);
        let held = world.hold(side("a"), side("b"));
        let to = address(world, "b");
        on(world, "a", move |env| async move {
            assert!(timeout(seconds(5), env.connect(to)).await.is_err());
        })
        .await;
        world.end(held);
        sleep(seconds(10)).await;
        assert_eq!(world.connections("b"), []);
        world.kill(&server);
        let again = world.start("b", "echo", echo);
        sleep(seconds(1)).await;
        assert!(again.is_alive(), "the port is free");
    });
}

/// Holds the link, lets the client write, ends the client with `end`, and ends the hold. Returns
/// the bytes that the server read and the error of its connection, if any.
fn read_after_client_ended(
    end: impl FnOnce(World, &Process) + Send + 'static,
) -> (Vec<u8>, Option<ErrorKind>) {
    run(machines(1, &["a", "b"]), move |world| async move {
        let (sender, receiver) = oneshot::channel();
        world.start("b", "server", move |env| async move {
            let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
            let mut stream = listener.accept().await.map_err(|e| e.to_string())?;
            // The client never reads this, so its kernel closes the connection with a reset.
            stream.write_all(b"hello").await.map_err(|e| e.to_string())?;
            let mut all = Vec::new();
            loop {
                match timeout(seconds(60), stream.read_buf(&mut all)).await {
                    Ok(Ok(1..)) => {}
                    Ok(Ok(0)) => break drop(sender.send((all, None))),
                    Ok(Err(e)) => break drop(sender.send((all, Some(e.kind())))),
                    Err(_) => break drop(sender.send((all, Some(ErrorKind::WouldBlock)))),
                }
            }
            Ok(())
        });
        let to = address(world, "b");
        let client = world.start("a", "client", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            sleep(seconds(2)).await;
            stream.write_all(b"last words").await.map_err(|e| e.to_string())?;
            std::future::pending().await
        });
        sleep(seconds(1)).await;
        let held = world.begin(one_way_hold("a", "b"));
        sleep(seconds(10)).await;
        end(world, &client);
        sleep(seconds(10)).await;
        world.end(held);
        receiver.await.expect("the server completed")
    })
    .result
}

#[test]
fn held_reset_of_a_killed_process_arrives_on_release() {
    let (read, ended) = read_after_client_ended(|world, client| world.kill(client));
    assert_eq!(read, b"last words");
    assert_eq!(ended, Some(ErrorKind::ConnectionReset));
}

#[test]
fn held_data_arrives_after_its_sender_lost_power() {
    let (read, ended) = read_after_client_ended(|world, _| world.power_off("a"));
    assert_eq!(read, b"last words");
    assert_eq!(ended, Some(ErrorKind::WouldBlock), "no FIN and no reset");
}

/// Sends a ping at the tenth second, under faults with these start and end seconds. Returns the
/// time of the response.
fn response_time(faults: impl IntoIterator<Item = (Fault, u64, u64)>) -> Duration {
    let faults: Vec<_> = faults.into_iter().collect();
    run(machines(1, &["a", "b"]), move |world| async move {
        let pinger = start_pinger(world, seconds(10));
        for (fault, from, until) in faults {
            world.spawn(async move {
                sleep(seconds(from)).await;
                let fault = world.begin(fault);
                sleep(seconds(until - from)).await;
                world.end(fault);
            });
        }
        assert_eq!(pinger.exited().await, Exit::Returned(Ok(())));
        world.now()
    })
    .result
}

#[test]
fn packets_under_two_holds_arrive_when_the_last_one_ends() {
    for second in [hold(), one_way_hold("a", "b")] {
        let at = response_time([(hold(), 1, 20), (second, 5, 40)]);
        assert_eq!(at, seconds(40) + 2 * MILLISECOND);
    }
}

#[test]
fn partitioned_sender_reaches_a_held_link_at_its_next_retransmission() {
    // The ping is lost at 10 s; the timer fires at 16.2 s, 22.6 s, 35.4 s, 61 s.
    let timer_fired = response_time([(partition(), 1, 20), (hold(), 19, 30)]);
    assert_eq!(timer_fired, seconds(30) + 2 * MILLISECOND);
    let released_before = response_time([(partition(), 1, 20), (hold(), 19, 21)]);
    assert_eq!(released_before.as_secs(), 22);
}

#[test]
fn packet_released_into_a_partition_is_retransmitted() {
    let at = response_time([(hold(), 1, 30), (partition(), 20, 40)]);
    assert_eq!(at.as_secs(), 61);
    let outlived = response_time([(hold(), 1, 30), (partition(), 15, 20)]);
    assert_eq!(outlived, seconds(30) + 2 * MILLISECOND, "a partition does not drop held packets");
}

/// A hold or partition between `a` and `b`: its kind, start and duration in milliseconds.
type Injection = (u8, u64, u64);

/// Echoes numbers between `a` and `b` under these injections, optionally while another link flaps.
/// Returns the digests of `a` and `b` and the number of responses.
fn echo_under(injections: Vec<Injection>, flapping: bool) -> (Vec<Digest>, u32) {
    let report = run(machines(1, &["a", "b", "c", "d"]), move |world| async move {
        for server in ["b", "d"] {
            world.start(server, "echo", echo);
        }
        let (sender, receiver) = oneshot::channel();
        for (client, to, sender) in
            [("a", address(world, "b"), Some(sender)), ("c", address(world, "d"), None)]
        {
            world.start(client, "client", move |env| async move {
                let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
                for n in 0..100 {
                    stream.write_u32(n).await.map_err(|e| e.to_string())?;
                    assert_eq!(stream.read_u32().await.map_err(|e| e.to_string())?, n);
                    sleep(Duration::from_millis(70)).await;
                }
                sender.map_or(Ok(()), |sender| sender.send(100).map_err(|n| n.to_string()))
            });
        }
        for (kind, from, length) in injections {
            world.spawn(async move {
                sleep(Duration::from_millis(from)).await;
                let fault = world.begin(match kind {
                    0 => hold(),
                    1 => one_way_hold("a", "b"),
                    2 => one_way_hold("b", "a"),
                    _ => partition(),
                });
                sleep(Duration::from_millis(length)).await;
                world.end(fault);
            });
        }
        if flapping {
            world.spawn(async move {
                loop {
                    let partition = world.partition(side("c"), side("d"));
                    sleep(Duration::from_millis(90)).await;
                    world.end(partition);
                    sleep(Duration::from_millis(140)).await;
                }
            });
        }
        timeout(seconds(300), receiver).await.expect("no timeout").expect("the client completed")
    });
    let digests = report.machines.into_iter().filter(|(name, _)| name == "a" || name == "b");
    (digests.map(|(_, digest)| digest).collect(), report.result)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn random_holds_and_partitions_lose_no_data_and_ignore_other_links(
        injections in proptest::collection::vec((0..4u8, 0..8_000u64, 1..4_000u64), 0..10),
    ) {
        let alone = echo_under(injections.clone(), false);
        prop_assert_eq!(alone.1, 100);
        prop_assert_eq!(alone, echo_under(injections, true));
    }
}
