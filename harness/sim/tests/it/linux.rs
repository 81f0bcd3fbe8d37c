//! Runs small socket programs in the simulator and on the kernel of this machine, and compares the results.
//!
//! One task plays both the client and the server. After each call it exchanges bytes over a second connection, whose
//! packets cannot overtake those of the call. So no result depends on a time.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use harness_env::real::Machine;
use harness_env::{Env, Listener, Stream};
use harness_sim::run;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use crate::support::*;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Where the client and the server are.
#[derive(Clone, Copy, Debug)]
enum Place {
    Linux,
    TwoMachines,
    OneMachine,
    Loopback,
}

const SIMULATED: [Place; 3] = [Place::TwoMachines, Place::OneMachine, Place::Loopback];

/// The environments of a client and a server, with the second connection between them.
struct Pair {
    client: Env,
    server: Env,
    ip: IpAddr,
    barrier: [Box<dyn Stream>; 2],
}

impl Pair {
    async fn new(client: Env, server: Env, ip: IpAddr) -> Self {
        let listener = server.listen((ip, 0).into()).await.expect("a free port");
        let first = client.connect(listener.local_addr()).await.expect("it listens");
        let barrier = [first, listener.accept().await.expect("a client")];
        Pair { client, server, ip, barrier }
    }

    /// Returns when all packets so far have arrived, and the answers to them.
    async fn settle(&mut self) {
        for from in [0, 1, 0, 1] {
            self.barrier[from].write_u8(0).await.expect("it is open");
            self.barrier[1 - from].read_u8().await.expect("it is open");
        }
        // Lets tokio learn which sockets are ready.
        tokio::task::yield_now().await;
    }

    async fn listen(&self) -> (Box<dyn Listener>, SocketAddr) {
        let listener = self.server.listen((self.ip, 0).into()).await.expect("a free port");
        let address = listener.local_addr();
        (listener, address)
    }

    /// Runs a program, whose calls are separated by commas. Returns their results, separated likewise.
    ///
    /// A call is `c` for the client or `s` for the server, and a verb. The client has connected before the first one.
    async fn run(&mut self, program: &str) -> String {
        let (listener, address) = self.listen().await;
        let mut listener = Some(listener);
        let mut streams = [Some(self.client.connect(address).await.expect("it listens")), None];
        let mut results = Vec::new();
        let ok = |_| "ok".to_owned();
        for call in program.split(", ") {
            self.settle().await;
            let (side, verb) = call.split_once(' ').expect("a side and a verb");
            let socket = &mut streams[usize::from(side == "s")];
            let result = match (verb, socket.as_mut()) {
                ("accept", _) => {
                    let accepted = listener.as_ref().expect("a listener").accept().await;
                    accepted.map(|stream| *socket = Some(stream)).map(ok)
                }
                ("unlisten", _) => {
                    listener = None;
                    Ok(ok(()))
                }
                ("listen", _) => {
                    self.server.listen(address).await.map(|it| listener = Some(it)).map(ok)
                }
                ("connect", _) => {
                    self.client.connect(address).await.map(|it| *socket = Some(it)).map(ok)
                }
                (_, None) => Ok("closed".to_owned()),
                ("close", _) => {
                    *socket = None;
                    Ok(ok(()))
                }
                ("write", Some(stream)) => stream.write_all(b"hello").await.map(ok),
                ("write and close", Some(stream)) => {
                    stream.write_all(b"hello").await.map(|()| *socket = None).map(ok)
                }
                ("shutdown", Some(stream)) => stream.shutdown().await.map(ok),
                ("read", Some(stream)) => read(stream, 100).await,
                ("read all", Some(stream)) => Ok(read_all(stream).await),
                ("read 1", Some(stream)) => read(stream, 1).await,
                _ => panic!("unknown call: {call}"),
            };
            results.push(result.unwrap_or_else(|error| format!("{:?}", error.kind())));
        }
        results.join(", ")
    }
}

/// Reads without waiting.
async fn read(stream: &mut Box<dyn Stream>, size: usize) -> io::Result<String> {
    let mut buffer = vec![0; size];
    let polled = {
        let mut read = pin!(unconstrained(stream.read(&mut buffer)));
        poll_fn(|cx| Poll::Ready(read.as_mut().poll(cx))).await
    };
    Ok(match polled? {
        Poll::Pending => "waits".to_owned(),
        Poll::Ready(0) => "end".to_owned(),
        Poll::Ready(n) => String::from_utf8_lossy(&buffer[..n]).into_owned(),
    })
}

/// Reads until a call returns no data. Returns all results as one, because a kernel may divide the data as it likes.
async fn read_all(stream: &mut Box<dyn Stream>) -> String {
    let mut all = String::new();
    loop {
        match read(stream, 100).await {
            Ok(last) if last == "waits" || last == "end" => return format!("{all} {last}"),
            Ok(data) => all += &data,
            Err(error) => return format!("{all} {:?}", error.kind()),
        }
    }
}

/// Runs `test` at a place. A simulated one must be left without sockets.
fn at<T: Send + 'static>(place: Place, test: impl AsyncFnOnce(Pair) -> T + Send + 'static) -> T {
    if let Place::Linux = place {
        let env = Machine::new("test", std::env::temp_dir()).env();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let test = async { test(Pair::new(env.clone(), env, LOOPBACK).await).await };
        return runtime.expect("a runtime").block_on(test);
    }
    let report = run(machines(1, &["a", "b"]), move |world| async move {
        one_millisecond(world);
        let client = env_on(world, "a").await;
        let server = env_on(world, if let Place::TwoMachines = place { "b" } else { "a" }).await;
        let ip = if let Place::Loopback = place { LOOPBACK } else { server.ip() };
        let result = test(Pair::new(client, server, ip).await).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!([world.connections("a"), world.connections("b")], [[], []], "{place:?}");
        result
    });
    report.result
}

fn results(place: Place, programs: Vec<String>) -> Vec<String> {
    at(place, async move |mut pair| {
        let mut results = Vec::new();
        for program in programs {
            results.push(pair.run(&program).await);
        }
        results
    })
}

/// The name of a program, its calls, and their results.
const PROGRAMS: &[(&str, &str, &str)] = &[
    (
        "handshake",
        "c write, s accept, s read, s read, s write, c read",
        "ok, ok, hello, waits, ok, hello",
    ),
    ("no listener", "s accept, s unlisten, c connect", "ok, ok, ConnectionRefused"),
    ("second listener", "s listen", "AddrInUse"),
    ("close before accept", "c write and close, s accept, s read, s read", "ok, ok, hello, end"),
    (
        "listener closes before accept",
        "c write, s unlisten, c read, c read, c write",
        "ok, ok, ConnectionReset, end, BrokenPipe",
    ),
    (
        "half-close",
        "s accept, c shutdown, c write, s read, s write, c read, s close, c read",
        "ok, ok, BrokenPipe, end, ok, hello, ok, end",
    ),
    (
        "reset with unread data",
        "s accept, c write, s write and close, c read, c read, c read, c write",
        "ok, ok, ok, hello, ConnectionReset, end, BrokenPipe",
    ),
    (
        "reset with partly read data",
        "s accept, c write, s read 1, s close, c read",
        "ok, ok, h, ok, ConnectionReset",
    ),
    (
        "a write takes the error of a reset",
        "s accept, c write, s write and close, c write, c write, c read, c read",
        "ok, ok, ok, ConnectionReset, BrokenPipe, hello, end",
    ),
    (
        "reset after a FIN",
        "s accept, c write, s write, s shutdown, s close, c read, c read, c write",
        "ok, ok, ok, ok, ok, hello, end, BrokenPipe",
    ),
    (
        "write after close",
        "s accept, s write and close, c write, c write, c read, c read",
        "ok, ok, ok, BrokenPipe, hello, end",
    ),
    (
        "write to a client that closed before accept",
        "c close, s accept, s write, s write, s read",
        "ok, ok, ok, BrokenPipe, end",
    ),
    (
        "both ends gone",
        "s accept, s close, c close, s unlisten, s listen, c connect, s accept, c write, s read",
        "ok, ok, ok, ok, ok, ok, ok, ok, hello",
    ),
    (
        "a reset frees the port",
        "s accept, s write, c close, s unlisten, s listen, s read",
        "ok, ok, ok, ok, ok, ConnectionReset",
    ),
];

#[test]
fn socket_programs_have_the_results_of_linux() {
    let programs: Vec<String> = PROGRAMS.iter().map(|(_, calls, _)| (*calls).to_owned()).collect();
    for place in [Place::Linux].into_iter().chain(SIMULATED) {
        for ((name, _, expected), result) in PROGRAMS.iter().zip(results(place, programs.clone())) {
            assert_eq!(result, *expected, "{name}, {place:?}");
        }
    }
}

#[test]
fn all_programs_of_four_calls_have_the_results_of_linux() {
    let calls = ["write", "read 1", "shutdown", "close"];
    let calls = ["c", "s"].map(|side| calls.map(|verb| format!("{side} {verb}"))).concat();
    // These calls show the state that the four have left.
    let last = "c read all, c read, c write, c write, s write, s write, s read all, s read";
    let mut programs = vec!["s accept".to_owned()];
    for _ in 0..4 {
        let longer = programs.iter().flat_map(|first| {
            let is_open = |call: &&String| !first.contains(&format!("{} close", &call[..1]));
            calls.iter().filter(is_open).map(|call| format!("{first}, {call}")).collect::<Vec<_>>()
        });
        programs = longer.collect();
    }
    programs.iter_mut().for_each(|program| *program += &format!(", {last}"));
    let expected = results(Place::Linux, programs.clone());
    for place in SIMULATED {
        for (n, result) in results(place, programs.clone()).iter().enumerate() {
            assert_eq!(*result, expected[n], "{}; {place:?}", programs[n]);
        }
    }
}

#[test]
fn full_backlog_delays_a_connection_until_the_server_accepts() {
    for place in [Place::Linux].into_iter().chain(SIMULATED) {
        at(place, async move |pair| {
            let (listener, address) = pair.listen().await;
            // The size of the backlog is a setting. A slow machine ends this loop early, with the same result.
            let mut queued = 0;
            let delayed = loop {
                let mut attempt = Box::pin(pair.client.connect(address));
                match timeout(Duration::from_millis(200), &mut attempt).await {
                    Ok(connected) => drop(connected.expect("it listens")),
                    Err(_) => break attempt,
                }
                queued += 1;
                assert!(queued < 5000, "the backlog has a limit, {place:?}");
            };
            for _ in 0..queued {
                listener.accept().await.expect("a client");
            }
            let client = delayed.await.expect("a later SYN succeeds");
            let server = listener.accept().await.expect("a client");
            assert_eq!(server.peer_addr(), client.local_addr(), "{place:?}");
        });
    }
}

#[test]
fn reset_ends_a_write_that_waits_for_the_window() {
    for place in [Place::Linux].into_iter().chain(SIMULATED) {
        let error = at(place, async |mut pair| {
            let (listener, address) = pair.listen().await;
            let mut client = pair.client.connect(address).await.expect("it listens");
            let server = listener.accept().await.expect("a client");
            let close = async {
                pair.settle().await;
                drop(server);
            };
            let mut endless = tokio::io::repeat(0);
            tokio::join!(biased; tokio::io::copy(&mut endless, &mut client), close).0
        });
        assert_eq!(error.map_err(|it| it.kind()), Err(ErrorKind::ConnectionReset), "{place:?}");
    }
}
