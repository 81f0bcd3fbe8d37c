//! TCP keepalive and `TCP_USER_TIMEOUT`. The expected times follow `tcp(7)`.

use std::future::pending;
use std::io::ErrorKind::{self, ConnectionReset, TimedOut};

use anatomy_cluster::{Sim, sim};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

use crate::secs;

/// Connects to a server that never reads, and runs `steps`. Returns how and in which second the connection ends.
fn end(steps: impl AsyncFn(Sim, &mut TcpStream) + Sync) -> Option<(ErrorKind, u64)> {
    let run = sim().time_limit(secs(4000)).run(async |sim| {
        sim.host("server", async |_| {
            let _listener = TcpListener::bind("0.0.0.0:80").await?;
            pending().await
        });
        let mut stream = TcpStream::connect("server:80").await?;
        steps(sim, &mut stream).await;
        let read = timeout(secs(3000), stream.read_u8()).await.ok();
        Ok(read.map(|it| (it.unwrap_err().kind(), sim.elapsed().as_secs())))
    });
    run.value
}

fn keep_alive(stream: &TcpStream, idle: u64, interval: u64, probes: u32) {
    let settings = TcpKeepalive::new().with_time(secs(idle)).with_interval(secs(interval));
    SockRef::from(stream).set_tcp_keepalive(&settings.with_retries(probes)).unwrap();
}

fn user_timeout(socket: &impl std::os::fd::AsFd, seconds: u64) {
    SockRef::from(socket).set_tcp_user_timeout(Some(secs(seconds))).unwrap();
}

fn partition(sim: Sim, from: u64, until: u64) {
    tokio::spawn(async move {
        sleep(secs(from)).await;
        let fault = sim.isolate("server");
        sleep(secs(until - from)).await;
        fault.end();
    });
}

#[test]
fn keepalive_uses_all_three_settings() {
    for (from, until, expected) in [
        (17, 27, Some((TimedOut, 23))),
        (17, 21, None),
        (21, 39, None),
        (21, 99, Some((TimedOut, 43))),
    ] {
        let steps = async |sim, stream: &mut TcpStream| {
            keep_alive(stream, 20, 1, 3);
            partition(sim, from, until);
        };
        assert_eq!(end(steps), expected, "partition from {from} to {until}");
    }
}

#[test]
fn first_probe_after_the_last_traffic_finds_a_rebooted_peer() {
    let ended = end(async |sim, stream| {
        keep_alive(stream, 300, 100, 3);
        sleep(secs(50)).await;
        stream.write_u8(1).await.unwrap();
        sleep(secs(1)).await;
        sim.power_off("server");
        sim.power_on("server");
    });
    assert_eq!(ended, Some((ConnectionReset, 350)));
}

#[test]
fn keepalive_can_be_turned_off() {
    let ended = end(async |sim, stream| {
        keep_alive(stream, 10, 1, 3);
        SockRef::from(&*stream).set_keepalive(false).unwrap();
        partition(sim, 1, 99);
    });
    assert_eq!(ended, None);
}

#[test]
fn user_timeout_replaces_the_retransmission_limit() {
    for (seconds, expected) in [(0, 925), (5, 6), (2000, 2001)] {
        let ended = end(async |sim, stream| {
            keep_alive(stream, 10, 1, 3);
            user_timeout(stream, seconds);
            sleep(secs(1)).await;
            sim.isolate("server");
            stream.write_u8(1).await.unwrap();
        });
        assert_eq!(ended, Some((TimedOut, expected)));
    }
}

#[test]
fn user_timeout_replaces_the_probe_count_but_sends_no_probes() {
    for (has_keepalive, expected) in [(true, Some((TimedOut, 30))), (false, None)] {
        let ended = end(async |sim, stream| {
            if has_keepalive {
                keep_alive(stream, 10, 5, 1);
            }
            user_timeout(stream, 28);
            stream.write_u8(1).await.unwrap();
            partition(sim, 1, 99);
        });
        assert_eq!(ended, expected);
    }
}

#[test]
fn user_timeout_limits_a_connection_attempt() {
    sim().run(async |sim| {
        sim.host("server", crate::server);
        sim.isolate("server");
        let socket = TcpSocket::new_v4()?;
        user_timeout(&socket, 5);
        let error = socket.connect((sim.ip("server"), 7).into()).await.unwrap_err();
        assert_eq!((error.kind(), sim.elapsed().as_secs()), (TimedOut, 5));
        Ok(())
    });
}
