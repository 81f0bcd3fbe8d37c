//! Bugs that need one particular kind of `Chaos`, and the duration of faults.

use std::cell::Cell;
use std::rc::Rc;

use anatomy_cluster::{Builder, Chaos, Open, Result, Sim, sim};
use futures_util::FutureExt;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream, UdpSocket, lookup_host};
use tokio::time::{Instant, sleep};

use crate::lines::{call, call_without_timeout, echo, read_line, retry, serve};
use crate::{millis, secs};

/// Checks that `search` and `sweep` both cause the failure, and that the schedule of the search replays it.
#[track_caller]
fn assert_found(
    builder: &Builder,
    fault: &str,
    message: &str,
    test: impl AsyncFn(Sim) -> Result + Sync,
) {
    let failure = builder.clone().budget(40).try_search(&test).unwrap_err();
    let schedule = failure.schedule().to_string();
    assert!(schedule.contains(fault) && failure.message.contains(message), "{failure}");
    assert_eq!(failure.schedule().fault_count(), 1, "{failure}");
    let replay = builder.clone().schedule(&schedule).try_run(&test).unwrap_err();
    assert!(replay.message.contains(message), "{replay}");
    let sweep = builder.try_sweep(0..20, &test).unwrap_err();
    assert!(sweep.message.contains(message), "{sweep}");
}

async fn chaos_on(sim: Sim, target: &str, kinds: &[Chaos]) -> Result {
    sim.chaos(target, kinds);
    sleep(secs(20)).await;
    Ok(())
}

#[test]
fn partial_partition_spares_the_other_hosts() {
    assert_found(&sim(), "partition a from", "only one is reachable", async |sim| {
        sim.host("b", echo);
        sim.host("c", echo);
        sim.host("a", async |_| {
            let mut splits = 0;
            loop {
                let (b, c) = tokio::join!(call("b", "ping"), call("c", "ping"));
                splits = if b.is_ok() == c.is_ok() { 0 } else { splits + 1 };
                assert!(splits < 2, "only one is reachable");
                sleep(secs(1)).await;
            }
        });
        chaos_on(sim, "a", &[Chaos::PartialPartition]).await
    });
}

#[test]
fn reset_ends_a_connection_and_allows_a_new_one() {
    assert_found(&sim(), "reset", "reconnected after a reset", async |sim| {
        sim.host("server", async |_| {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                let (mut stream, _) = listener.accept().await?;
                tokio::spawn(async move {
                    let (mut reader, mut writer) = stream.split();
                    tokio::io::copy(&mut reader, &mut writer).await
                });
            }
        });
        sim.host("app", async |_| {
            let mut stream = TcpStream::connect("server:80").await?;
            while stream.write_all(b"ping\n").await.is_ok() && read_line(&mut stream).await.is_ok()
            {
                sleep(secs(1)).await;
            }
            assert_eq!(call("server", "again").await?, "again");
            Err("reconnected after a reset")?
        });
        chaos_on(sim, "app", &[Chaos::ConnectionReset]).await
    });
}

#[test]
fn any_fails_a_name_lookup() {
    assert_found(&sim(), "lookups", "failed to lookup address", async |sim| {
        sim.host("db", echo);
        sim.host("app", async |_| {
            loop {
                lookup_host("db:80").await?.next();
                sleep(secs(1)).await;
            }
        });
        sim.chaos(["app", "db"], Chaos::ANY);
        sleep(secs(60)).await;
        Ok(())
    });
}

async fn numbered_datagrams(sim: Sim, kind: Chaos) -> Result {
    sim.host("collector", async |_| {
        let socket = UdpSocket::bind("0.0.0.0:9").await?;
        let mut newest = 0;
        loop {
            let mut number = [0];
            socket.recv(&mut number).await?;
            assert!(number[0] != newest, "duplicated");
            assert!(number[0] > newest, "reordered");
            newest = number[0];
        }
    });
    sim.chaos("collector", &[kind]);
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    for number in 1..100 {
        sleep(millis(200)).await;
        socket.send_to(&[number], "collector:9").await?;
    }
    Ok(())
}

#[test]
fn datagrams_are_duplicated_and_reordered() {
    for (kind, fault, message) in [
        (Chaos::DuplicateDatagrams, "duplicate", "duplicated"),
        (Chaos::ReorderDatagrams, "reorder", "reordered"),
    ] {
        assert_found(&sim(), fault, message, async |sim| numbered_datagrams(sim, kind).await);
    }
}

#[test]
fn scripted_datagram_faults_lose_nothing() {
    let run = sim().run(async |sim| {
        let receiver = sim.client("b", async |_| {
            let socket = UdpSocket::bind("0.0.0.0:9").await?;
            let mut numbers = [0; 7];
            for slot in numbers.chunks_mut(1) {
                socket.recv(slot).await?;
            }
            Ok(numbers)
        });
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        let send = async |number| {
            sleep(millis(100)).await;
            socket.send_to(&[number], "b:9").await
        };
        let duplication = sim.duplicate_datagrams("b");
        send(1).await?;
        sleep(secs(1)).await;
        duplication.end();
        let reordering = sim.reorder_datagrams("b");
        for number in 2..=6 {
            send(number).await?;
        }
        sleep(secs(1)).await;
        reordering.end();
        receiver.await
    });
    assert_eq!(run.value, [1, 1, 3, 2, 5, 4, 6]);
}

#[test]
fn terminated_host_runs_its_shutdown() {
    assert_found(&sim(), "terminate", "shut down", async |sim| {
        sim.host("app", async |env| {
            env.terminated().await;
            panic!("shut down")
        });
        chaos_on(sim, "app", &[Chaos::Terminate]).await
    });
}

#[test]
fn full_and_failing_disks_fail_a_write() {
    for (kind, fault) in [(Chaos::FullDisk, "fill the disk"), (Chaos::FailingDisk, "fail the disk")]
    {
        assert_found(&sim(), fault, "the write has failed", async |sim| {
            sim.host("db", async |env| {
                // These errors only restart the host.
                env.disk().create_dir_all("data".as_ref()).await?;
                let log = env.disk().open("data/log".as_ref(), Open::OrCreate).await?;
                for offset in 0.. {
                    sleep(secs(1)).await;
                    log.write_at(offset, b"x").await.expect("the write has failed");
                    log.sync().await?;
                }
                Ok(())
            });
            chaos_on(sim, "db", &[kind]).await
        });
    }
}

#[test]
fn full_disk_allows_calls_that_need_no_space() {
    sim().run(async |sim| {
        let client = sim.client("db", async move |env| {
            let disk = env.disk();
            disk.create_dir_all("data".as_ref()).await?;
            disk.open("data/log".as_ref(), Open::OrCreate).await?.write_at(0, b"abc").await?;
            sim.full_disk("db");
            disk.create_dir_all("data".as_ref()).await?;
            let log = disk.open("data/log".as_ref(), Open::OrCreate).await?;
            log.set_len(1).await?;
            disk.open("data/log".as_ref(), Open::Truncate).await?;
            assert!(log.set_len(9).await.is_err());
            assert!(disk.create_dir_all("other".as_ref()).await.is_err());
            assert!(disk.open("data/new".as_ref(), Open::OrCreate).await.is_err());
            Ok(())
        });
        client.await
    });
}

#[test]
fn fault_durations_allow_an_outage_of_minutes() {
    let test = async |sim: Sim| {
        let last_seen = Rc::new(Cell::new(Instant::now()));
        sim.host("db", async move |_| {
            loop {
                let gap = last_seen.replace(Instant::now()).elapsed();
                assert!(gap < secs(180), "down for three minutes");
                sleep(secs(10)).await;
            }
        });
        sim.chaos("db", &[Chaos::Kill]);
        sleep(secs(500)).await;
        Ok(())
    };
    sim().budget(10).search(test);
    let builder = sim().fault_durations(secs(1)..=secs(300));
    assert_found(&builder, "kill db", "down for three minutes", test);
}

#[test]
#[should_panic = "fault durations must be a range within 1 ms and 30 days, not 5s..=1s"]
fn empty_range_of_durations_is_refused() {
    _ = sim().fault_durations(secs(5)..=secs(1));
}

#[test]
fn kinds_that_cannot_affect_their_target_cost_no_runs() {
    let singles = |kinds: &'static [Chaos]| {
        let search = sim().budget(8).search(async |sim| {
            sim.host("a", echo);
            sim.chaos("a", kinds);
            _ = call(&sim.ip("a").to_string(), "ping").await;
            Ok(())
        });
        search.to_string().lines().find(|line| line.contains("single faults")).unwrap().to_owned()
    };
    let with_idle_kinds = &[
        Chaos::Kill,
        Chaos::DnsFailure,
        Chaos::DuplicateDatagrams,
        Chaos::ReorderDatagrams,
        Chaos::FullDisk,
        Chaos::SlowDisk,
    ];
    assert_eq!(singles(with_idle_kinds), singles(&[Chaos::Kill]));
}

#[test]
fn wait_on_a_connection_that_a_power_loss_left_open_is_explained() {
    let pinned = sim().schedule("power off db after its 1st read from test, for 500ms");
    let test = async |sim: Sim, has_timeout: bool| {
        sim.host("db", async |_| serve(async |line| sleep(secs(1)).map(|()| line).await).await);
        sim.chaos("db", &[Chaos::PowerLoss]);
        Ok(if has_timeout {
            retry("db", "get").await
        } else {
            call_without_timeout("db", "get").await?
        })
    };
    let message = pinned.try_run(async |sim| test(sim, false).await).unwrap_err().to_string();
    let retried =
        pinned.try_run(async |sim| sim.eventually(secs(99), async || test(sim, false).await).await);
    for report in [message, retried.unwrap_err().to_string()] {
        assert!(report.contains("the power loss of db has not closed its connections"), "{report}");
    }
    pinned.run(async |sim| test(sim, true).await);
}
