//! Names and addresses, as programs see them.

use std::io::{Read, Write};

use anatomy_cluster::{Etcd, Program, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::{assert_contains, shell_on};

#[test]
fn program_resolves_hosts_and_etcd_unless_lookups_fail() {
    require!();
    sim().etcd(Etcd::members(3)).run(async |sim| {
        sim.host("peer", async |_| std::future::pending().await);
        assert_contains(
            shell_on(sim, "box", "getent hosts peer").await?,
            &sim.ip("peer").to_string(),
        );
        assert_eq!(shell_on(sim, "box", "getent hosts etcd | wc -l").await?, "3\n");
        sim.dns_failure("box");
        let look_up = Program::function(|| std::net::TcpStream::connect("peer:1").map(drop));
        let error = sim.client("box", async move |env| look_up.run(&env).await).await.unwrap_err();
        assert_contains(error.message(), "Temporary failure in name resolution");
        Ok(())
    });
}

#[test]
fn report_names_an_unknown_host() {
    require!();
    let failure =
        sim().try_run(async |sim| shell_on(sim, "box", "getent hosts dbb").await).unwrap_err();
    assert_contains(failure, "box looked up the unknown host \"dbb\"");
}

#[test]
fn program_and_functions_of_a_host_share_its_loopback() {
    require!();
    fn relay() -> std::io::Result<()> {
        let (mut client, _) = std::net::TcpListener::bind("127.0.0.1:1")?.accept()?;
        let mut bytes = Vec::new();
        std::net::TcpStream::connect("localhost:2")?.read_to_end(&mut bytes)?;
        client.write_all(&bytes)
    }
    sim().run(async |sim| {
        sim.program("box", Program::function(relay).port(1)).await;
        assert!(TcpStream::connect("box:1").await.is_err());
        let received = sim.client("box", async |_| {
            let listener = TcpListener::bind("127.0.0.1:2").await?;
            let mut socket = TcpStream::connect("127.0.0.1:1").await?;
            listener.accept().await?.0.write_u8(42).await?;
            Ok(socket.read_u8().await?)
        });
        assert_eq!(received.await?, 42);
        Ok(())
    });
}

#[test]
fn programs_of_a_host_share_its_loopback_with_and_without_the_simulated_os() {
    require!();
    fn serve() -> std::io::Result<()> {
        std::net::TcpListener::bind("0.0.0.0:1")?.accept()?.0.write_all(b"hello")
    }
    fn ask() -> std::io::Result<()> {
        let mut bytes = [0; 5];
        std::net::TcpStream::connect("127.0.0.1:1")?.read_exact(&mut bytes)?;
        assert_eq!(&bytes, b"hello");
        Ok(())
    }
    for simulates_os in [true, false] {
        sim().simulate_os(simulates_os).run(async |sim| {
            sim.program("box", Program::function(serve)).await;
            sim.client("box", async |env| Program::function(ask).run(&env).await).await
        });
    }
}
