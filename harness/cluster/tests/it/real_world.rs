//! Hosts cannot reach the real machine's network or signals. The test closure and other tests still can.

#![allow(unsafe_code, reason = "calls C functions")]

use std::io::ErrorKind::{ConnectionRefused, PermissionDenied, WouldBlock};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use anatomy_cluster::sim;
use rustix::net::{AddressFamily, SocketType};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::{is_child, rerun, secs};

fn raw_socket() -> rustix::io::Result<()> {
    rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).map(drop)
}

#[test]
fn host_cannot_reach_a_real_listener() {
    let real = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = real.local_addr().unwrap();
    let connect = move || TcpStream::connect(address).unwrap_err().kind();
    let host = async move |_| {
        assert_eq!(
            tokio::net::TcpStream::connect(address).await.unwrap_err().kind(),
            ConnectionRefused
        );
        assert_eq!(spawn_blocking(connect).await?, ConnectionRefused);
        assert_eq!(std::thread::spawn(connect).join().unwrap(), PermissionDenied);
        assert_eq!(raw_socket(), Err(rustix::io::Errno::PERM));
        Ok(())
    };
    sim().run(async |sim| sim.client("a", host).await);
    real.set_nonblocking(true).unwrap();
    assert_eq!(real.accept().unwrap_err().kind(), WouldBlock);
    assert_eq!(raw_socket(), Ok(()));
}

#[test]
fn old_resolver_functions_are_refused() {
    unsafe extern "C" {
        fn gethostbyname(name: *const libc::c_char) -> usize;
    }
    // SAFETY: the argument is a C string.
    let host = async |_| Ok(unsafe { gethostbyname(c"localhost".as_ptr()) });
    let failure = sim().try_run(async |sim| sim.client("a", host).await).unwrap_err();
    assert!(failure.message.contains("only `getaddrinfo`"), "{failure}");
}

#[test]
fn test_closure_keeps_blocking_sockets_threads_and_programs() {
    if is_child() {
        raw_socket().unwrap();
        let mut stream = TcpStream::connect(std::env::var("ADDRESS").unwrap()).unwrap();
        return write!(stream, "{:?}", rustix::thread::no_new_privs()).unwrap();
    }
    let privileges = format!("{:?}", rustix::thread::no_new_privs());
    sim().run(async |_| {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let mut child =
            rerun("real_world::test_closure_keeps_blocking_sockets_threads_and_programs");
        assert!(child.env("ADDRESS", address.to_string()).output()?.status.success());
        assert_eq!(std::io::read_to_string(listener.accept()?.0)?, privileges);
        let clients = [
            TcpStream::connect(("localhost", address.port()))?,
            TcpStream::connect_timeout(&address, secs(60))?,
            std::thread::spawn(move || TcpStream::connect(address)).join().unwrap()?,
        ];
        for mut client in clients {
            client.write_all(b"x")?;
            assert_eq!(listener.accept()?.0.read(&mut [0; 8])?, 1);
        }
        Ok(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_test_keeps_real_sockets_during_a_run() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { listener.accept().await?.0.into_std()?.write_all(b"real") });
    let run = sim().run(async |_| {
        let _same_port = tokio::net::TcpListener::bind(address).await?;
        Ok(std::io::read_to_string(TcpStream::connect(address)?)?)
    });
    assert_eq!(run.value, "real");
}

#[test]
fn stuck_run_names_its_seed_and_host_and_ctrl_c_ends_it() {
    if is_child() {
        // SAFETY: the call takes no pointer. A shell makes its background jobs ignore this signal.
        unsafe { libc::signal(libc::SIGINT, libc::SIG_DFL) };
        let host = async |_| {
            _ = timeout(secs(1), tokio::signal::ctrl_c()).await;
            let (_sender, receiver) = std::sync::mpsc::channel::<()>();
            Ok(spawn_blocking(move || receiver.recv()).await??)
        };
        sim().seed(13).cpu_limit(secs(1)).run(async |sim| sim.client("worker", host).await);
    }
    let mut command = rerun("real_world::stuck_run_names_its_seed_and_host_and_ctrl_c_ends_it");
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(
        lines.any(|line| line.unwrap().contains("seed 13 seems stuck: worker has not yielded"))
    );
    let id = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(id, rustix::process::Signal::INT).unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGINT));
}
