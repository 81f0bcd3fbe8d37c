//! Small programs and helpers for the tests.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use harness_env::{Env, Stream};
use harness_sim::{Config, Exit, Fault, Link, MachineSpec, Process, Side, World, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

/// The port that the test programs listen on.
pub const PORT: u16 = 7;

/// Returns a configuration with these machines.
pub fn machines(seed: u64, names: &[&str]) -> Config {
    names.iter().fold(Config::new(seed), |config, name| config.machine(MachineSpec::new(*name)))
}

/// Sets the latency of all links to one millisecond.
pub fn one_millisecond(world: World) {
    let link = Link::with_latency(Duration::from_millis(1));
    world.set_links(link, link);
}

/// Returns a machine as the side of a path.
pub fn side(machine: &str) -> Side {
    Side::Machine(machine.into())
}

/// Returns the address of the test program on `machine`.
pub fn address(world: World, machine: &str) -> SocketAddr {
    SocketAddr::new(world.ip(machine), PORT)
}

/// Runs an echo server.
pub async fn echo(env: Env) -> Result<(), String> {
    let tasks = env.tasks();
    let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
    loop {
        let mut stream = listener.accept().await.map_err(|e| e.to_string())?;
        tasks.spawn(async move {
            let mut buf = vec![0; 4096];
            while let Ok(n @ 1..) = stream.read(&mut buf).await {
                if stream.write_all(&buf[..n]).await.is_err() {
                    break;
                }
            }
        });
    }
}

/// Sends a byte to an echo server and waits for the response.
pub async fn ping(stream: &mut Box<dyn Stream>) -> io::Result<()> {
    stream.write_all(b"p").await?;
    let mut byte = [0];
    stream.read_exact(&mut byte).await?;
    Ok(())
}

/// Starts an echo server on `b` and a client on `a`. The client connects, sleeps for `idle` and
/// pings. It returns the kind of its error.
pub fn start_pinger(world: World, idle: Duration) -> Process {
    one_millisecond(world);
    world.start("b", "echo", echo);
    let to = address(world, "b");
    let kind = |e: io::Error| format!("{:?}", e.kind());
    world.start("a", "pinger", move |env| async move {
        let mut stream = env.connect(to).await.map_err(kind)?;
        sleep(idle).await;
        ping(&mut stream).await.map_err(kind)
    })
}

/// Runs a program on `machine` and returns its result to the director.
pub async fn on<T, F>(
    world: World,
    machine: &str,
    program: impl FnOnce(Env) -> F + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let (send, receive) = tokio::sync::oneshot::channel();
    world.start(machine, "probe", |env| async move {
        let _ = send.send(program(env).await);
        Ok(())
    });
    receive.await.expect("the probe completed")
}

/// Connects from `machine` to `to`. Returns the kind of the error, if any, and the elapsed time.
pub async fn connect_error(
    world: World,
    machine: &str,
    to: SocketAddr,
) -> (Option<io::ErrorKind>, Duration) {
    let start = world.now();
    let result =
        on(world, machine, move |env| async move { env.connect(to).await.err().map(|e| e.kind()) })
            .await;
    (result, world.now() - start)
}

/// The result of [`stream_under`].
pub struct Streamed {
    /// The received numbers, with the time since the end of the fault. Zero is before it.
    pub read: Vec<(u32, Duration)>,
    /// The error of the sender, if any.
    pub ended: Option<ErrorKind>,
    /// The number of packets that the fault affected.
    pub effects: u64,
}

impl Streamed {
    /// Returns the received numbers in the order of arrival.
    pub fn numbers(&self) -> Vec<u32> {
        self.read.iter().map(|(n, _)| *n).collect()
    }

    /// Returns the time from the end of the fault to the next number.
    pub fn resumed_after(&self) -> Option<Duration> {
        self.read.iter().map(|(_, late)| *late).find(|late| !late.is_zero())
    }
}

/// Sends 200 numbers from `a` to `b`, one every 10 ms. The fault begins after a second.
pub fn stream_under(fault: Fault, length: Duration) -> Streamed {
    run(machines(1, &["a", "b"]), move |world| async move {
        one_millisecond(world);
        let (send, mut received) = tokio::sync::mpsc::unbounded_channel();
        world.start("b", "sink", move |env| async move {
            let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
            let mut stream = listener.accept().await.map_err(|e| e.to_string())?;
            while let Ok(n) = stream.read_u32().await {
                let _ = send.send((n, tokio::time::Instant::now()));
            }
            Ok(())
        });
        let to = address(world, "b");
        let source = world.start("a", "source", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            for n in 0..200u32 {
                stream.write_u32(n).await.map_err(|e| format!("{:?}", e.kind()))?;
                sleep(Duration::from_millis(10)).await;
            }
            // Keep the connection open until the sink has read everything or the connection fails.
            let mut end = [0];
            match tokio::time::timeout(Duration::from_hours(1), stream.read(&mut end)).await {
                Ok(Err(e)) => Err(format!("{:?}", e.kind())),
                _ => Ok(()),
            }
        });
        sleep(Duration::from_secs(1)).await;
        let fault = world.begin(fault);
        sleep(length).await;
        let end = tokio::time::Instant::now();
        world.end(fault);
        sleep(Duration::from_mins(5)).await;
        let mut read = Vec::new();
        while let Ok((n, at)) = received.try_recv() {
            read.push((n, at.saturating_duration_since(end)));
        }
        let ended = match source.exit() {
            Some(Exit::Returned(Err(e))) if e == "TimedOut" => Some(ErrorKind::TimedOut),
            Some(other) => panic!("unexpected end of the source: {other:?}"),
            None => None,
        };
        Streamed { read, ended, effects: world.faults()[0].effects }
    })
    .result
}

/// Starts a process on `machine` that does nothing, so that the director can use its sockets.
pub async fn env_on(world: World, machine: &str) -> Env {
    let (send, receive) = tokio::sync::oneshot::channel();
    world.start(machine, "idle", |env| async move {
        let _ = send.send(env);
        std::future::pending().await
    });
    receive.await.expect("the process has started")
}
