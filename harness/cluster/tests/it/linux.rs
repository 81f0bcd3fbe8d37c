//! Makes the same calls on the real kernel and in the simulator, and compares the results.

#![allow(unsafe_code, reason = "calls C functions")]

use std::fmt::Debug;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Instant, UNIX_EPOCH};

use anatomy_cluster::sim;
use socket2::{Domain, MaybeUninitSlice, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::advice::assert_contains;
use crate::{millis, secs};

const ANY_PORT: &str = "127.0.0.1:0";

#[derive(Default)]
struct Seen(Vec<String>);

impl Seen {
    fn add(&mut self, label: &str, result: io::Result<impl Debug>) {
        self.0.push(format!(
            "{label}: {:?}",
            result.map_err(|error| (error.kind(), error.raw_os_error()))
        ));
    }
}

async fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind(ANY_PORT).await?;
    Ok((TcpStream::connect(listener.local_addr()?).await?, listener.accept().await?.0))
}

async fn until_read_closed(stream: &TcpStream) -> io::Result<()> {
    while !stream.ready(Interest::READABLE).await?.is_read_closed() {
        sleep(millis(1)).await;
    }
    Ok(())
}

async fn addresses(seen: &mut Seen) -> io::Result<()> {
    let listener = TcpListener::bind(ANY_PORT).await?;
    let address = listener.local_addr()?;
    seen.add("second bind", TcpListener::bind(address).await.map(drop));
    seen.add("wildcard over it", TcpListener::bind(("0.0.0.0", address.port())).await.map(drop));
    seen.add("foreign address", TcpListener::bind("192.0.2.1:0").await.map(drop));
    seen.add(
        "other loopback address",
        TcpStream::connect(("127.0.0.2", address.port())).await.map(drop),
    );
    let source = TcpSocket::new_v4()?;
    source.bind("127.0.0.3:0".parse().unwrap())?;
    let bound = source.local_addr()?;
    let client = source.connect(address).await?;
    let (server, peer) = listener.accept().await?;
    seen.add("source", Ok([client.local_addr()?, server.peer_addr()?, peer] == [bound; 3]));
    seen.add("destination", Ok([client.peer_addr()?, server.local_addr()?] == [address; 2]));
    // A socket that is bound but does not listen keeps other tests away from its port.
    let closed = TcpSocket::new_v4()?;
    closed.bind(ANY_PORT.parse().unwrap())?;
    seen.add("refused", TcpStream::connect(closed.local_addr()?).await.map(drop));
    seen.add(
        "localhost",
        lookup_host("localhost:7").await.map(|mut it| it.find(SocketAddr::is_ipv4)),
    );
    Ok(())
}

async fn streams(seen: &mut Seen) -> io::Result<()> {
    let buffer = &mut [0; 64];
    let (mut a, mut b) = pair().await?;
    seen.add("empty", b.try_read(buffer));
    seen.add("readable without data", Ok(timeout(millis(20), a.readable()).await.is_ok()));
    seen.add(
        "vectored write",
        a.write_vectored(&[IoSlice::new(b"abc"), IoSlice::new(b"def")]).await,
    );
    seen.add("peek", b.peek(buffer).await);
    seen.add("part", b.read(&mut buffer[..2]).await);
    let (head, tail) = buffer.split_at_mut(1);
    seen.add(
        "vectored read",
        b.try_read_vectored(&mut [IoSliceMut::new(head), IoSliceMut::new(&mut tail[..2])]),
    );
    seen.add("bytes", Ok(&buffer[..3]));
    a.shutdown().await?;
    seen.add("read closed before the last byte", until_read_closed(&b).await);
    seen.add("rest", b.read_to_end(&mut Vec::new()).await);
    seen.add("write after shutdown", a.write(b"x").await);
    seen.add("half open", b.write_u8(9).await.and(a.read_u8().await));

    let (mut a, b) = pair().await?;
    let mut b = TcpStream::from_std(b.into_std()?.try_clone()?)?;
    let data = Vec::from_iter((0..1_000_000).map(|it| (it % 251) as u8));
    let mut copy = Vec::new();
    let send = async { a.write_all(&data).await.and(a.shutdown().await) };
    seen.add(
        "1 MB through a clone",
        tokio::try_join!(send, b.read_to_end(&mut copy)).map(|_| copy == data),
    );
    Ok(())
}

async fn resets(seen: &mut Seen) -> io::Result<()> {
    let buffer = &mut [0; 64];
    let (mut a, b) = pair().await?;
    a.write_all(b"unread").await?;
    b.readable().await?;
    drop(b);
    seen.add("close with unread data", a.read(buffer).await);
    seen.add("read after the reset", a.read(buffer).await);
    seen.add("write after the reset", a.write(b"x").await);
    seen.add("peer after the reset", a.peer_addr());

    let (a, b) = pair().await?;
    SockRef::from(&b).set_linger(Some(secs(0)))?;
    drop(b);
    until_read_closed(&a).await?;
    seen.add("pending error", a.take_error());
    seen.add("error is cleared", a.take_error());
    Ok(())
}

async fn options(seen: &mut Seen) -> io::Result<()> {
    let (stream, _peer) = pair().await?;
    let socket = SockRef::from(&stream);
    seen.add(
        "kind",
        Ok((socket.domain()?, socket.r#type()?, socket.protocol()?, socket.is_listener()?)),
    );
    seen.add(
        "defaults",
        Ok((socket.keepalive()?, socket.linger()?, socket.read_timeout()?, socket.nonblocking()?)),
    );
    seen.add("nodelay", stream.set_nodelay(true).and_then(|()| stream.nodelay()));
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(secs(9)).with_retries(2))?;
    seen.add(
        "keepalive",
        Ok((socket.keepalive()?, socket.tcp_keepalive_time()?, socket.tcp_keepalive_retries()?)),
    );
    seen.add("no probes", socket.set_tcp_keepalive(&TcpKeepalive::new().with_retries(0)));
    seen.add(
        "user timeout",
        socket.set_tcp_user_timeout(Some(secs(3))).and_then(|()| socket.tcp_user_timeout()),
    );
    seen.add(
        "buffer size",
        socket.set_recv_buffer_size(8192).and_then(|()| socket.recv_buffer_size()),
    );
    seen.add("IPv6 option", socket.set_only_v6(true));
    Ok(())
}

async fn datagrams(seen: &mut Seen) -> io::Result<()> {
    let buffer = &mut [0; 64];
    let a = UdpSocket::bind(ANY_PORT).await?;
    let b = UdpSocket::bind(ANY_PORT).await?;
    seen.add("no destination", a.send(b"x").await);
    a.connect(b.local_addr()?).await?;
    for datagram in ["long one", "", "z", "cut"] {
        a.send(datagram.as_bytes()).await?;
    }
    seen.add("peek", b.peek(buffer).await);
    seen.add("truncated", b.recv(&mut buffer[..3]).await);
    seen.add("empty datagram", b.recv(buffer).await);
    seen.add("sender", Ok(b.recv_from(buffer).await?.1 == a.local_addr()?));
    b.peek_sender().await?;
    seen.add(
        "recvmsg",
        SockRef::from(&b).recv_vectored(&mut [MaybeUninitSlice::new(&mut [MaybeUninit::new(0)])]),
    );
    seen.add("too long", a.send(&vec![0; 66_000]).await);
    let closed = UdpSocket::bind("127.0.0.2:0").await?;
    a.connect(("127.0.0.4", closed.local_addr()?.port())).await?;
    a.send(b"x").await?;
    seen.add("closed port", a.recv(buffer).await);
    Ok(())
}

fn blocking_calls(mut seen: Seen) -> io::Result<Seen> {
    let listener = std::net::TcpListener::bind(ANY_PORT)?;
    let mut client = std::net::TcpStream::connect_timeout(&listener.local_addr()?, secs(60))?;
    let (mut server, _) = listener.accept()?;
    client.write_all(b"abc")?;
    seen.add("blocking read", server.read(&mut [0; 8]));
    server.set_read_timeout(Some(millis(20)))?;
    seen.add("read timeout", server.read(&mut [0; 8]));
    server.shutdown(Shutdown::Read)?;
    seen.add("read after shutdown", server.read(&mut [0; 8]));
    seen.add("second connect", SockRef::from(&server).connect(&listener.local_addr()?.into()));
    let mut idle = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    seen.add("unbound address", idle.local_addr().map(|it| it.as_socket()));
    seen.add("unconnected read", idle.read(&mut [0; 8]));
    seen.add("unconnected shutdown", idle.shutdown(Shutdown::Both));
    seen.add("accept without listen", idle.accept().map(drop));
    Ok(seen)
}

async fn observe() -> io::Result<Vec<String>> {
    let mut seen = Seen::default();
    addresses(&mut seen).await?;
    streams(&mut seen).await?;
    resets(&mut seen).await?;
    options(&mut seen).await?;
    datagrams(&mut seen).await?;
    Ok(spawn_blocking(|| blocking_calls(seen)).await??.0)
}

#[test]
fn sockets_behave_as_on_linux() {
    let real = tokio::runtime::Runtime::new().unwrap().block_on(observe()).unwrap();
    sim().sweep(0..3, async |sim| {
        let in_host = sim.client("a", async |_| Ok(tokio::spawn(observe()).await??)).await?;
        for simulated in [in_host, observe().await?] {
            let differences = Vec::from_iter(real.iter().zip(&simulated).filter(|(a, b)| a != b));
            assert!(differences.is_empty(), "(real, simulated): {differences:#?}");
        }
        Ok(())
    });
}

#[track_caller]
fn assert_same<T: Debug>(probe: impl AsyncFn() -> io::Result<T> + Copy + Sync + 'static) {
    let text = async move || format!("{:?}", probe().await.map_err(|error| error.kind()));
    let real = tokio::runtime::Runtime::new().unwrap().block_on(text());
    let run = sim().run(async |sim| sim.client("a", async move |_| Ok(text().await)).await);
    assert_eq!(run.value, real, "simulated and real");
    assert_eq!(run.warnings(), [""; 0]);
}

/// Makes a test of each function, which runs in `spawn_blocking`.
macro_rules! same_in_a_job {
    ($(fn $name:ident() $body:block)*) => {$(
        #[test]
        fn $name() {
            assert_same(async || spawn_blocking(|| $body).await?);
        }
    )*};
}

fn blocking_pair() -> io::Result<(std::net::TcpStream, std::net::TcpStream)> {
    let listener = std::net::TcpListener::bind(ANY_PORT)?;
    Ok((std::net::TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0))
}

fn reusing_port(kind: Type, address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, kind, None)?;
    socket.set_reuse_port(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

fn address_of(socket: &Socket) -> SocketAddr {
    socket.local_addr().unwrap().as_socket().unwrap()
}

fn file_with(content: &str) -> io::Result<std::fs::File> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, content)?;
    file.reopen()
}

same_in_a_job! {
    fn reuse_port_spreads_connections() {
        let first = reusing_port(Type::STREAM, ANY_PORT.parse().unwrap())?;
        let address = address_of(&first);
        let listeners = [first, reusing_port(Type::STREAM, address)?];
        for listener in &listeners {
            listener.listen(128)?;
            listener.set_read_timeout(Some(secs(10)))?;
        }
        let _clients = Vec::from_iter((0..40).map(|_| std::net::TcpStream::connect(address)));
        Ok(listeners.map(|listener| listener.accept().is_ok()))
    }

    fn sendfile_and_copy_transfer_data() {
        let (mut a, mut b) = blocking_pair()?;
        let (mut c, d) = blocking_pair()?;
        let sent = SockRef::from(&a).sendfile(&file_with("hello")?, 1, 3.try_into().ok())?;
        let copied = io::copy(&mut file_with("world")?, &mut a)?;
        drop(a);
        let forwarded = io::copy(&mut b, &mut c)?;
        drop(c);
        Ok((sent, copied, forwarded, io::read_to_string(d)?))
    }

    fn wait_all_waits_for_the_timeout() {
        let (mut a, b) = blocking_pair()?;
        a.write_all(b"ab")?;
        b.peek(&mut [0])?;
        b.set_read_timeout(Some(millis(100)))?;
        let start = Instant::now();
        let buffer = &mut [MaybeUninit::new(0); 4];
        let size = SockRef::from(&b).recv_with_flags(buffer, libc::MSG_WAITALL)?;
        Ok((size, start.elapsed() > millis(50)))
    }

    fn shutdown_stops_a_listener() {
        let listener = std::net::TcpListener::bind(ANY_PORT)?;
        SockRef::from(&listener).shutdown(Shutdown::Read)?;
        Ok(listener.accept().map(drop).map_err(|error| error.kind()))
    }

    fn copies_keep_a_connection_open() {
        let (a, b) = blocking_pair()?;
        let mut clone = a.try_clone()?;
        // SAFETY: the call takes no pointer.
        let descriptor = unsafe { libc::dup(a.as_raw_fd()) };
        assert!(descriptor >= 0);
        // SAFETY: nothing else owns the new descriptor.
        let mut duplicate = unsafe { std::net::TcpStream::from_raw_fd(descriptor) };
        drop(a);
        clone.write_all(b"x")?;
        drop(clone);
        duplicate.write_all(b"y")?;
        drop(duplicate);
        io::read_to_string(b)
    }

    fn backlog_limits_the_queue() {
        let listener = reusing_port(Type::STREAM, ANY_PORT.parse().unwrap())?;
        listener.listen(1)?;
        let connect = |limit| std::net::TcpStream::connect_timeout(&address_of(&listener), limit);
        let clients = [secs(10), secs(10), millis(100)].map(connect);
        Ok(clients.map(|client| client.map(drop).map_err(|error| error.kind())))
    }

    fn datagram_to_port_zero_is_invalid() {
        std::net::UdpSocket::bind(ANY_PORT)?.send_to(b"x", ANY_PORT)
    }

    fn c_clocks_agree_with_system_time() {
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
        let mut value = libc::timeval { tv_sec: 0, tv_usec: 0 };
        // SAFETY: the pointers are valid or null.
        let seconds = unsafe {
            libc::gettimeofday(&raw mut value, std::ptr::null_mut());
            libc::time(std::ptr::null_mut())
        };
        Ok([seconds, value.tv_sec].map(|seconds| (seconds - now).abs() < 60))
    }

    fn condvar_timeout_takes_its_time() {
        let start = Instant::now();
        let lock = Mutex::new(());
        drop(Condvar::new().wait_timeout(lock.lock().unwrap(), millis(50)));
        for limit in [millis(50), millis(0)] {
            drop(Condvar::new().wait_timeout_while(lock.lock().unwrap(), limit, |()| true));
        }
        Ok(start.elapsed() >= millis(100))
    }

    fn dual_stack_listener_sees_a_mapped_address() {
        let listener = std::net::TcpListener::bind("[::]:0")?;
        let _client = std::net::TcpStream::connect(("127.0.0.1", listener.local_addr()?.port()))?;
        Ok(listener.accept()?.1.ip())
    }

    fn ipv6_loopback_connects() {
        let listener = std::net::TcpListener::bind("[::1]:0")?;
        Ok(std::net::TcpStream::connect(listener.local_addr()?)?.peer_addr()?.ip())
    }

    fn closed_listener_resets_its_queue() {
        let listener = std::net::TcpListener::bind(ANY_PORT)?;
        let mut client = std::net::TcpStream::connect(listener.local_addr()?)?;
        // Lets the handshake finish in virtual time. Linux's loopback does that during the call.
        std::thread::sleep(millis(20));
        drop(listener);
        client.read(&mut [0])
    }

    fn second_write_to_a_closed_peer_fails() {
        let (mut a, _) = blocking_pair()?;
        let end = a.read(&mut [0])?;
        let first = a.write(b"x")?;
        // Lets the reset arrive in virtual time. Linux's loopback delivers it during the write.
        std::thread::sleep(millis(20));
        Ok((end, first, a.write(b"x").map_err(|error| error.kind())))
    }

    fn empty_reads_and_writes_succeed() {
        let (mut a, mut b) = blocking_pair()?;
        a.write_all(b"x")?;
        Ok((a.write(b"")?, b.read(&mut [])?, b.read(&mut [0; 4])?))
    }

    fn connected_udp_socket_ignores_strangers() {
        let [a, peer, stranger] = [(); 3].map(|()| std::net::UdpSocket::bind(ANY_PORT).unwrap());
        a.connect(peer.local_addr()?)?;
        stranger.send_to(b"x", a.local_addr()?)?;
        peer.send_to(b"yy", a.local_addr()?)?;
        a.recv(&mut [0; 4])
    }

    fn port_is_free_after_its_listener() {
        let listener = std::net::TcpListener::bind(ANY_PORT)?;
        let address = listener.local_addr()?;
        let _open = (std::net::TcpStream::connect(address)?, listener.accept()?);
        drop(listener);
        let _again = std::net::TcpListener::bind(address)?;
        std::net::TcpStream::connect(address).map(drop)
    }
}

#[test]
fn notification_ends_a_condvar_timeout() {
    assert_same(async || {
        let shared = Arc::new((Mutex::new(false), Condvar::new()));
        let own = shared.clone();
        let job = spawn_blocking(move || {
            let (flag, changed) = &*own;
            let wait =
                changed.wait_timeout_while(flag.lock().unwrap(), secs(60), |is_set| !*is_set);
            wait.unwrap().1.timed_out()
        });
        let start = Instant::now();
        sleep(millis(20)).await;
        let (flag, changed) = &*shared;
        *flag.lock().unwrap() = true;
        changed.notify_one();
        Ok((job.await?, start.elapsed() < secs(30)))
    });
}

/// A pipelining client writes a batch to an echo server before it reads.
#[test]
fn buffers_hold_a_pipelined_batch() {
    for size in [512 << 10, 2 << 20] {
        sim().run(async |_| {
            let (mut client, mut server) = pair().await?;
            tokio::spawn(async move {
                let (mut from, mut to) = server.split();
                tokio::io::copy(&mut from, &mut to).await
            });
            let mut batch = vec![0; size];
            timeout(secs(5), client.write_all(&batch)).await??;
            Ok(client.read_exact(&mut batch).await?)
        });
    }
}

#[test]
fn cancelled_connect_leaves_the_listener_usable() {
    assert_same(async || {
        let listener = TcpListener::bind(ANY_PORT).await?;
        let address = listener.local_addr()?;
        drop(futures_util::FutureExt::now_or_never(TcpStream::connect(address)));
        let mut client = TcpStream::connect(address).await?;
        client.write_u8(7).await?;
        loop {
            if let Ok(byte) = listener.accept().await?.0.read_u8().await {
                return Ok(byte);
            }
        }
    });
}

#[test]
fn shared_udp_port_is_refused_with_an_explanation() {
    let share = async |_| {
        let first = reusing_port(Type::DGRAM, "0.0.0.0:0".parse()?)?;
        Ok(reusing_port(Type::DGRAM, address_of(&first)).map(drop)?)
    };
    let message = sim().try_run(async |sim| sim.client("a", share).await).unwrap_err().message;
    assert_contains(&message, "UDP sockets cannot share a port");
    assert_contains(&message, "linux");
}

#[test]
fn burst_that_linux_would_drop_gives_a_warning() {
    let warnings = |count: usize| {
        let run = sim().run(async |_| {
            let sender = UdpSocket::bind(ANY_PORT).await?;
            let receiver = UdpSocket::bind(ANY_PORT).await?;
            for _ in 0..count {
                sender.send_to(&[0; 1200], receiver.local_addr()?).await?;
            }
            Ok(receiver.recv(&mut [0; 1200]).await?)
        });
        run.warnings().join("\n")
    };
    assert_contains(warnings(500), "Linux would drop the later ones");
    assert_eq!(warnings(50), "");
}
