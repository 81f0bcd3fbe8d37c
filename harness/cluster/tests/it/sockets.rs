//! `tokio::net` between hosts, under faults.

use std::future::pending;
use std::io::ErrorKind;

use anatomy_cluster::{Chaos, Env, Result, Sim, connect, listen, sim};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use crate::lines::{call, echo, retry};
use crate::{millis, secs};

/// The port is below the ephemeral range, because the test closure briefly needs the real one.
async fn backend() -> Result {
    let (_reporter, service) = tonic_health::server::health_reporter();
    Ok(Server::builder().serve("[::]:5051".parse()?, service).await?)
}

async fn ask(host: &str) -> Result<String> {
    let endpoint = Endpoint::try_from(format!("http://{host}:5051"))?.connect_timeout(secs(1));
    let response =
        HealthClient::new(endpoint.connect().await?).check(HealthCheckRequest::default()).await?;
    Ok(format!("{:?}", response.get_ref().status()))
}

async fn web(_: Env) -> Result {
    let page = async || ask("backend").await.unwrap_or("no backend".to_owned());
    let server =
        axum::serve(TcpListener::bind("0.0.0.0:80").await?, axum::Router::new().fallback(page));
    Ok(server.with_graceful_shutdown(async { tokio::signal::ctrl_c().await.unwrap() }).await?)
}

async fn page(sim: Sim) -> Result<String> {
    sleep(secs(1)).await;
    Ok(timeout(secs(3), sim.get("http://web/")).await??.into_body())
}

#[test]
fn unchanged_servers_meet_each_fault() {
    let run = sim().run(async |sim| {
        sim.host("backend", async |_| backend().await);
        sim.host("web", web);
        let faults: [fn(Sim); 5] = [
            |sim| _ = sim.partition("web", "backend"),
            |sim| _ = sim.dns_failure("web"),
            |sim| sim.kill("web"),
            |sim| sim.pause("web"),
            |sim| sim.power_off("backend"),
        ];
        for fault in faults {
            assert_eq!(page(sim).await?, "Serving");
            fault(sim);
            sim.note("page", page(sim).await);
            sim.heal();
        }
        Ok(())
    });
    insta::assert_snapshot!(run.to_string().replace("heal all faults\n", ""), @r#"
    partition between web and backend
    page: Ok("no backend")
    DNS failure on web
    page: Ok("no backend")
    kill web
    page: Err(cannot connect to web:80: connection refused)
    pause web
    page: Err(deadline has elapsed)
    power off backend
    page: Ok("no backend")
    "#);
}

#[test]
fn chaos_repeats_and_recovers() {
    let runs = sim().sweep((0..8).flat_map(|seed| [seed, seed]), async |sim| {
        sim.host("backend", async |_| backend().await);
        sim.host("web", web);
        sim.chaos(["web", "backend"], Chaos::ANY);
        for _ in 0..15 {
            sim.note("page", page(sim).await);
        }
        sim.heal();
        assert_eq!(page(sim).await?, "Serving");
        Ok(())
    });
    assert!(runs.chunks(2).all(|pair| pair[0].digest == pair[1].digest));
    assert_ne!(runs[0].digest, runs[2].digest);
}

#[test]
fn test_closure_can_be_a_grpc_client_and_server() {
    sim().sweep(0..4, async |sim| {
        sim.host("backend", async |_| backend().await);
        tokio::spawn(backend());
        assert_eq!(ask("backend").await?, "Serving");
        assert_eq!(sim.client("laptop", async |_| ask("test").await).await?, "Serving");
        Ok(())
    });
}

#[test]
fn loopback_is_private() {
    sim().run(async |sim| {
        sim.host("a", async |env| {
            let _tcp = [
                TcpListener::bind("127.0.0.1:1").await?,
                TcpListener::bind("0.0.0.0:2").await?,
                TcpListener::bind("[::1]:3").await?,
            ];
            let _others = (listen(&env, 4).await?, UdpSocket::bind("127.0.0.1:1").await?);
            pending().await
        });
        sleep(secs(1)).await;
        let reachable = async |host| {
            let attempts =
                [1, 2, 3, 4].map(async |port| TcpStream::connect((host, port)).await.is_ok());
            futures_util::future::join_all(attempts).await
        };
        assert_eq!(reachable("a").await, [false, true, false, true]);
        assert_eq!(reachable("localhost").await, [false; 4]);
        assert_eq!(
            sim.client("a", async move |_| Ok(reachable("localhost").await)).await?,
            [true; 4]
        );
        sim.client("a", async |env| Ok(connect(&env, "127.0.0.1:4").await?)).await?;
        let udp = UdpSocket::bind("0.0.0.0:0").await?;
        udp.connect("a:1").await?;
        udp.send(b"x").await?;
        assert_eq!(udp.recv(&mut [0]).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        Ok(())
    });
}

#[test]
fn port_is_free_at_once_despite_open_connections() {
    sim().sweep(0..5, async |sim| {
        sim.host("a", async |_| {
            let mut open = Vec::new();
            loop {
                let listener = TcpListener::bind("0.0.0.0:80").await?;
                let (mut stream, _) = listener.accept().await?;
                assert_eq!(stream.local_addr()?.port(), 80);
                stream.write_u8(open.len() as u8).await?;
                open.push(stream);
            }
        });
        let mut open = Vec::new();
        for expected in [0, 1, 2, 0, 1, 2] {
            let mut stream = TcpStream::connect("a:80").await?;
            assert_eq!(stream.read_u8().await?, expected);
            open.push(stream);
            if expected == 2 {
                sim.restart("a");
            }
        }
        Ok(())
    });
}

#[test]
fn slow_reader_gets_every_byte_through_loss_and_split_reads() {
    sim().schedule("split reads; yield at locks").sweep(0..4, async |sim| {
        sim.host("echo", async |_| {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
            sleep(secs(5)).await;
            let (mut reader, mut writer) = stream.split();
            Ok(tokio::io::copy(&mut reader, &mut writer).await.map(drop)?)
        });
        sim.packet_loss("echo", "test", 0.05);
        let (mut reader, mut writer) = TcpStream::connect("echo:7").await?.into_split();
        let data = Vec::from_iter((0..500_000).map(|it| (it % 251) as u8));
        let mut copy = Vec::new();
        let send = async { writer.write_all(&data).await.and(writer.shutdown().await) };
        tokio::try_join!(send, reader.read_to_end(&mut copy))?;
        assert!(copy == data);
        Ok(())
    });
}

#[test]
fn datagrams_wait_in_a_pause_and_are_lost_in_a_partition() {
    sim().run(async |sim| {
        sim.host("echo", async |_| {
            let socket = UdpSocket::bind("[::]:7").await?;
            let buffer = &mut [0];
            loop {
                let (_, sender) = socket.recv_from(buffer).await?;
                socket.send_to(buffer, sender).await?;
            }
        });
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        let faults: [fn(Sim); 3] =
            [|sim| _ = sim.isolate("echo"), |sim| sim.pause("echo"), |sim| sim.kill("echo")];
        for (fault, arrives) in faults.into_iter().zip([false, true, false]) {
            fault(sim);
            socket.send_to(b"x", (sim.ip("echo"), 7)).await?;
            assert!(timeout(secs(1), socket.recv(&mut [0])).await.is_err());
            sim.heal();
            assert_eq!(timeout(secs(1), socket.recv(&mut [0])).await.is_ok(), arrives);
        }
        Ok(())
    });
}

#[test]
fn reset_ends_open_connections_only() {
    let run = sim().run(async |sim| {
        sim.host("echo", echo);
        sim.reset_connections("test", "echo");
        let mut stream = TcpStream::connect("echo:80").await?;
        sim.reset_connections("test", "echo");
        sim.note("old", stream.read_u8().await.map_err(|error| error.kind()));
        sim.note("new", call("echo", "hello").await?);
        Ok(())
    });
    insta::assert_snapshot!(run, @r#"
    reset the connections between test and echo (no effect)
    reset the connections between test and echo
    old: Err(ConnectionReset)
    new: "hello"
    "#);
}

#[test]
fn name_may_appear_later_if_the_test_allows_it() {
    let test = async |sim: Sim| {
        let client = sim.client("first", async |_| Ok(retry("second", "hello").await));
        sleep(secs(3)).await;
        sim.host("second", echo);
        client.await
    };
    assert_eq!(sim().allow_unknown_names().run(test).value, "hello");
    assert!(sim().try_run(test).unwrap_err().message.contains("set `allow_unknown_names`"));
}

#[test]
fn shared_client_gives_a_warning_or_with_faults_no_verdict() {
    let new_client = || Client::builder(TokioExecutor::new()).build_http::<String>();
    for (is_shared, has_fault) in [(false, false), (false, true), (true, false), (true, true)] {
        let runs = sim().try_sweep(0..8, async |sim| {
            sim.host("web", async |_| {
                Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, axum::Router::new()).await?)
            });
            let shared = new_client();
            for name in ["ann", "bob"] {
                let client = if is_shared { shared.clone() } else { new_client() };
                sim.host(name, async move |_| {
                    client.get("http://web/".parse()?).await?;
                    pending().await
                });
                has_fault.then(|| sim.latency(name, "web", millis(10)));
                sleep(secs(1)).await;
            }
            Ok(())
        });
        if is_shared && has_fault {
            assert!(runs.unwrap_err().message.starts_with("inconclusive: bob sends data"));
            continue;
        }
        for warnings in runs.unwrap().iter().map(|run| run.warnings()) {
            assert_eq!(warnings.len(), usize::from(is_shared), "{warnings:?}");
            assert!(
                warnings.iter().all(|it| it.starts_with("bob sends data through a socket of ann"))
            );
        }
    }
}

#[test]
fn std_socket_of_the_test_gets_a_repeatable_port_or_a_warning() {
    let runs = sim().sweep([0; 2], async |_| {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let udp = std::net::UdpSocket::bind("127.0.0.1:0")?;
        socket2::SockRef::from(&udp).set_nonblocking(true)?;
        Ok([udp.local_addr()?, TcpListener::from_std(listener)?.local_addr()?])
    });
    assert!(runs[0].value == runs[1].value && runs[0].warnings().is_empty());

    let run = sim().run(async |_| {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let _listener = TcpListener::from_std(listener)?;
        Ok(TcpStream::connect(address).await?.peer_addr()? == address)
    });
    assert!(run.value && run.warnings()[0].contains("differs between runs"));
}

#[test]
fn real_port_that_stays_in_use_gives_an_error_and_a_warning() -> Result {
    let tcp = std::net::TcpListener::bind("127.0.0.1:0")?;
    assert_in_use(|| std::net::TcpListener::bind(tcp.local_addr()?));

    let udp = std::net::UdpSocket::bind("127.0.0.1:0")?;
    assert_in_use(|| std::net::UdpSocket::bind(udp.local_addr()?));

    // Both sockets bind before either listens, as those of parallel runs can.
    let late = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)?;
    late.set_reuse_address(true)?;
    late.bind(&std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into())?;
    let _early = std::net::TcpListener::bind(late.local_addr()?.as_socket().unwrap())?;
    assert_in_use(|| late.listen(1));
    Ok(())
}

#[track_caller]
fn assert_in_use<T>(call: impl Fn() -> std::io::Result<T> + Sync) {
    let run = sim().run(async |_| Ok(call().err().map(|error| error.kind())));
    assert_eq!(run.value, Some(ErrorKind::AddrInUse));
    assert!(run.warnings()[0].contains("in use on the real machine"));
}

#[test]
fn server_on_loopback_gives_a_warning() {
    let run = sim().run(async |sim| {
        sim.host("web", async |_| {
            let _listener = TcpListener::bind("127.0.0.1:80").await?;
            pending().await
        });
        sleep(secs(1)).await;
        Ok(TcpStream::connect("web:80").await.is_err())
    });
    assert!(run.value && run.warnings()[0].ends_with("bind 0.0.0.0"));
}
