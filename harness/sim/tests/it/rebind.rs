//! Tests of connections that outlive their program, and of their ports.

use std::time::Duration;

use harness_sim::{Exit, Fault, Process, World, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::support::*;

fn partition(from: &str, to: &str, both_ways: bool) -> Fault {
    Fault::Partition { from: side(from), to: side(to), both_ways }
}

/// Starts a client on `a` that connects to `b` and waits for EOF.
fn start_client(world: World) -> Process {
    let to = address(world, "b");
    world.start("a", "probe", move |env| async move {
        let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
        match stream.read(&mut [0]).await {
            Ok(0) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
}

#[test]
fn restarted_server_listens_while_its_clients_are_partitioned() {
    let report = run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let server = world.start("b", "echo", echo);
        let probe = start_client(world);
        sleep(Duration::from_secs(1)).await;
        let fault = world.begin(partition("a", "b", true));
        world.kill(&server);
        sleep(Duration::from_secs(1)).await;
        let again = world.start("b", "echo", echo);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(again.exit(), None, "the new server listens");
        assert_eq!(probe.exit(), None, "the client has received nothing");
        world.end(fault);
        // The next retransmission is due within seconds.
        let exit = timeout(Duration::from_secs(5), probe.exited()).await;
        assert_eq!(exit, Ok(Exit::Returned(Ok(()))), "the client receives EOF after the partition");
        assert_eq!(connect_error(world, "a", address(world, "b")).await.0, None);
    });
    assert!(report.faults.iter().all(|fault| fault.effects > 0), "{:?}", report.faults);
}

#[test]
fn port_can_be_rebound_right_after_close_and_clients_see_eof() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let again = world.start("b", "echo", |env| async move {
            let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
            let client = listener.accept().await.map_err(|e| e.to_string())?;
            drop((client, listener));
            echo(env).await
        });
        let exit = timeout(Duration::from_secs(1), start_client(world).exited()).await;
        assert_eq!(exit, Ok(Exit::Returned(Ok(()))));
        assert_eq!(again.exit(), None, "the new server listens");
    });
}

#[test]
fn port_can_be_rebound_although_its_last_connection_ends_at_this_instant() {
    run(machines(1, &["b"]), |world| async move {
        let again = world.start("b", "echo", |env| async move {
            let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
            let client = listener.accept().await.map_err(|e| e.to_string())?;
            sleep(Duration::from_secs(1)).await;
            drop((client, listener));
            echo(env).await
        });
        // The client is on the same machine, so its kernel acknowledges the end at once.
        assert_eq!(connect_error(world, "b", address(world, "b")).await.0, None);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(again.exit(), None, "the new server listens");
    });
}

#[test]
fn port_is_free_after_an_abandoned_connection_attempt() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let server = world.start("b", "echo", echo);
        // The responses of b are lost, so the client gives up with a half-open connection.
        let fault = world.begin(partition("b", "a", false));
        let to = address(world, "b");
        let gave_up = on(world, "a", move |env| async move {
            timeout(Duration::from_millis(300), env.connect(to)).await.is_err()
        });
        assert!(gave_up.await);
        world.end(fault);
        sleep(Duration::from_secs(10)).await;
        assert_eq!(connect_error(world, "a", to).await.0, None, "the server still listens");
        world.kill(&server);
        sleep(Duration::from_secs(1)).await;
        let again = world.start("b", "echo", echo);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(again.exit(), None, "the new server listens");
    });
}

#[test]
fn port_with_a_listener_is_in_use() {
    run(machines(1, &["a", "b"]), |world| async move {
        let first = world.start("b", "echo", echo);
        sleep(Duration::from_secs(1)).await;
        let second = world.start("b", "other", echo);
        std::assert_matches!(second.exited().await, Exit::Returned(Err(why)) if why.contains("in use"));
        assert!(first.is_alive());
    });
}

#[test]
fn closed_connection_expires_although_its_peer_never_closes() {
    run(machines(1, &["a", "b"]), |world| async move {
        let server = world.start("b", "echo", echo);
        let to = address(world, "b");
        world.start("a", "idle", move |env| async move {
            let _stream = env.connect(to).await.map_err(|e| e.to_string())?;
            std::future::pending().await
        });
        let sockets = |machine| turmoil_net::netstat(world.ip(machine)).entries.len();
        sleep(Duration::from_secs(59)).await;
        world.kill(&server);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(["a", "b"].map(sockets), [1, 1]);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(["a", "b"].map(sockets), [1, 0]);
    });
}

#[test]
fn closed_connection_ends_although_a_restarted_server_ignored_its_fin() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let server = world.start("b", "echo", echo);
        start_client(world);
        sleep(Duration::from_secs(1)).await;
        world.kill(&server);
        // The FIN arrives at the instant at which the new server takes the port.
        sleep(Duration::from_millis(1)).await;
        world.start("b", "echo", echo);
        sleep(Duration::from_millis(100)).await;
        assert!(world.netstat("a").contains("LAST_ACK"), "{}", world.netstat("a"));
        // The retransmitted FIN gets a reset.
        sleep(Duration::from_millis(200)).await;
        assert_eq!(turmoil_net::netstat(world.ip("a")).entries, []);
    });
}

#[test]
fn late_reader_receives_all_data_of_a_closed_connection() {
    // The larger response exceeds the window.
    for size in [10, 100 << 10] {
        run(machines(1, &["a", "b"]), move |world| async move {
            world.start("b", "server", move |env| async move {
                let listener = env.listen_port(PORT).await.expect("a free port");
                let mut client = listener.accept().await.expect("a client");
                client.write_all(&vec![0; size]).await.map_err(|e| e.to_string())
            });
            let to = address(world, "b");
            let client = world.start("a", "client", move |env| async move {
                let mut stream = env.connect(to).await.expect("it listens");
                sleep(Duration::from_mins(5)).await;
                assert_eq!(stream.read_to_end(&mut Vec::new()).await.ok(), Some(size));
                Ok(())
            });
            client.keepalive(to, Duration::from_secs(30));
            assert_eq!(client.exited().await, Exit::Returned(Ok(())));
        });
    }
}

#[test]
fn port_can_be_rebound_at_every_stage_of_a_connection() {
    for (millis, client_waits) in (0..9).flat_map(|millis| [(millis, false), (millis, true)]) {
        run(machines(1, &["a", "b"]), move |world| async move {
            one_millisecond(world);
            let server = world.start("b", "hang-up", |env| async move {
                let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
                while listener.accept().await.is_ok() {}
                Ok(())
            });
            if client_waits {
                start_client(world);
            } else {
                world
                    .spawn(async move { _ = connect_error(world, "a", address(world, "b")).await });
            }
            sleep(Duration::from_millis(millis)).await;
            world.kill(&server);
            let again = world.start("b", "echo", echo);
            sleep(Duration::from_secs(1)).await;
            assert_eq!(again.exit(), None, "after {millis} ms, {client_waits}");
        });
    }
}
