//! Makes the same calls on the real kernel and in the simulator, and compares the results.

use std::fmt::Debug;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::SocketAddr;

use anatomy_cluster::sim;
use socket2::{Domain, MaybeUninitSlice, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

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
    server.shutdown(std::net::Shutdown::Read)?;
    seen.add("read after shutdown", server.read(&mut [0; 8]));
    seen.add("second connect", SockRef::from(&server).connect(&listener.local_addr()?.into()));
    let mut idle = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    seen.add("unbound address", idle.local_addr().map(|it| it.as_socket()));
    seen.add("unconnected read", idle.read(&mut [0; 8]));
    seen.add("unconnected shutdown", idle.shutdown(std::net::Shutdown::Both));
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
