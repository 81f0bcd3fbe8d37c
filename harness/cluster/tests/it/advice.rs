//! What an in-process host cannot do is explained. `tests/programs` follows the advice to use a real process.

#![allow(unsafe_code, reason = "calls C functions")]

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc;
use std::time::Instant;

use anatomy_cluster::{Chaos, Result, Sim, sim};
use libc::AT_FDCWD;
use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;

use crate::lines::{call, echo};
use crate::{millis, secs};

const REAL_PROCESS: &str = "`Program::function`";

#[track_caller]
pub fn assert_contains(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// Without debug information, a message has the function's name instead of its file.
#[track_caller]
fn assert_names_the_caller(message: &str) {
    assert!(message.contains("it/advice.rs:") || message.contains("it::advice::"), "{message}");
    assert_contains(message, REAL_PROCESS);
}

fn refusal(call: fn()) -> String {
    let app = async move |_| {
        call();
        Ok(())
    };
    sim().try_run(async |sim| sim.client("app", app).await).unwrap_err().message
}

#[test]
fn refusal_of_a_thread_names_the_caller() {
    let message = refusal(|| drop(std::thread::spawn(|| ())));
    assert_names_the_caller(&message);
    assert!(!message.contains("spawn_blocking"), "{message}");
}

#[test]
fn refusal_of_block_in_place_names_the_caller() {
    let message = refusal(|| assert!(block_in_place(|| true)));
    assert_names_the_caller(&message);
    assert!(!message.contains("core::panicking"), "{message}");
}

/// quanta calibrates itself in this way.
#[test]
#[ignore = "slow"]
fn loop_that_waits_for_the_clock_is_refused() {
    let message = refusal(|| {
        let start = Instant::now();
        while start.elapsed() < millis(200) {}
    });
    assert_contains(&message, "it waits in a loop for the clock");
    assert_names_the_caller(&message);
}

#[test]
#[ignore = "slow"]
fn hang_of_a_job_names_its_call() {
    let search = sim().cpu_limit(secs(1)).schedule("no faults").try_search(async |sim| {
        let app = async |_| {
            let (requests, queue) = mpsc::channel();
            let worker = spawn_blocking(move || queue.recv().is_ok());
            sleep(secs(1)).await;
            requests.send(())?;
            Ok(worker.await?)
        };
        sim.client("app", app).await
    });
    let message = search.unwrap_err().message;
    assert_contains(&message, "app did not yield");
    assert_names_the_caller(&message);
}

#[test]
#[ignore = "slow"]
fn run_that_computes_and_then_blocks_is_stopped() {
    let search = sim().cpu_limit(secs(1)).schedule("no faults").try_search(async |sim| {
        let app = async |_| {
            while harness_sim::fork::cpu_time() < millis(750) {}
            let (_sender, receiver) = mpsc::channel::<()>();
            Ok(receiver.recv()?)
        };
        sim.client("app", app).await
    });
    let message = search.unwrap_err().message;
    assert_contains(&message, "app did not yield within the `cpu_limit`");
    assert_names_the_caller(&message);
}

#[test]
fn failure_after_a_restart_mentions_statics() {
    static IS_INITIALISED: AtomicBool = AtomicBool::new(false);
    let search = sim().budget(10).try_search(async |sim| {
        sim.host("app", async |_| {
            assert!(!IS_INITIALISED.swap(true, Relaxed), "initialised twice");
            pending().await
        });
        sim.chaos("app", &[Chaos::Kill]);
        sleep(secs(5)).await;
        Ok(())
    });
    let failure = search.unwrap_err();
    assert_contains(&failure.message, "initialised twice");
    assert_contains(&failure, "statics and C libraries such as SQLite keep their state when app");
    assert_contains(&failure, REAL_PROCESS);
}

#[test]
fn exit_of_a_host_points_to_a_real_process() {
    let search = sim().budget(5).try_search(async |sim| {
        sim.restart_on_error("app");
        sim.host("app", async |_| std::process::exit(1));
        sleep(secs(5)).await;
        Ok(())
    });
    let message = search.unwrap_err().message;
    assert_contains(&message, "app called `process::exit(1)`");
    assert_names_the_caller(&message);
}

/// tokio installs its handler only once in a process, so no other test may wait for this signal.
#[test]
fn terminate_explains_that_the_signal_does_not_arrive() {
    const ADVICE: &str = "`tokio::signal` receives `SIGTERM` only in a `Program::function`";
    async fn shut_down(sim: Sim) -> Result {
        for host in ["web", "api"] {
            sim.host(host, async |_| {
                signal(SignalKind::terminate())?.recv().await;
                Ok(())
            });
        }
        sleep(secs(1)).await;
        sim.terminate(["web", "api"], secs(30)).await;
        Ok(())
    }
    let first = sim().run(shut_down);
    for host in ["web", "api"] {
        let warning = first.warnings().iter().find(|warning| warning.starts_with(host));
        assert_contains(warning.expect(host), ADVICE);
    }
    let later = sim().try_run(async |sim| shut_down(sim).await.and(Err::<(), _>("lost".into())));
    assert_contains(later.unwrap_err(), ADVICE);
}

#[test]
fn sleep_in_async_code_is_refused_and_works_in_a_job() {
    let message = refusal(|| std::thread::sleep(secs(1)));
    assert_names_the_caller(&message);
    assert_contains(&message, "call it in `spawn_blocking`");
    let app = async |_| Ok(spawn_blocking(|| std::thread::sleep(secs(1))).await?);
    sim().run(async |sim| sim.client("app", app).await);
}

#[test]
fn terminate_reaches_a_host_that_awaits_its_env() {
    let run = sim().run(async |sim| {
        sim.host("web", async move |env| {
            env.terminated().await;
            sim.note("drained", true);
            Ok(())
        });
        sleep(secs(1)).await;
        sim.terminate("web", secs(30)).await;
        Ok(())
    });
    assert_contains(&run, "drained: true");
    assert_eq!(run.warnings(), [""; 0]);
}

async fn listed_ports(sim: Sim) -> Result<[Option<String>; 2]> {
    let port =
        async |_| Ok(std::env::vars().find(|(name, _)| name == "APP_PORT").map(|(_, value)| value));
    sim.set_var("app", "APP_PORT", 80);
    Ok([sim.client("app", port).await?, sim.client("other", port).await?])
}

#[test]
fn variable_is_listed_in_a_search_and_refused_elsewhere() {
    sim().schedule("no faults").search(async |sim| {
        assert_eq!(listed_ports(sim).await?, [Some("80".to_owned()), None]);
        Ok(())
    });
    let message = sim().try_run(listed_ports).unwrap_err().message;
    assert_contains(message, "inconclusive: app has called `std::env::vars`");
    sim().run(async |sim| {
        sim.set_var("app", "APP_PORT", 80);
        assert!(sim.client("app", async |_| Ok(std::env::var("APP_PORT"))).await?.is_ok());
        assert!(sim.client("other", async |_| Ok(std::env::vars().count())).await? > 0);
        Ok(())
    });
}

#[test]
fn refused_connection_to_a_real_server_is_explained() {
    for loopback in ["127.0.0.1:0", "[::1]:0"] {
        let server = std::net::TcpListener::bind(loopback).unwrap();
        let address = server.local_addr().unwrap();
        let connect = async move |_| Ok(TcpStream::connect(address).await.map(drop)?);
        let failure = sim().try_run(async |sim| sim.client("app", connect).await).unwrap_err();
        assert_contains(&failure, "each simulated host has its own loopback");
        assert_contains(&failure, "Run the server as a host");
    }
    sim().run(async |sim| {
        sim.host("db", echo);
        sleep(millis(10)).await;
        sim.client("app", async |_| Ok(call("db", "hello").await?)).await
    });
}

/// hickory sends its own queries, and waits for a response.
#[test]
fn query_to_a_name_server_is_explained() {
    let run = sim().try_run(async |sim| {
        sim.host("db", echo);
        let app = async move |_| {
            let socket = UdpSocket::bind("0.0.0.0:0").await?;
            socket.send_to(b"query", (sim.ip("db"), 53)).await?;
            Ok(socket.recv(&mut [0; 512]).await?)
        };
        sim.client("app", app).await
    });
    assert_contains(run.unwrap_err(), "a host queries a DNS server, as hickory does");
    let run = sim().run(async |sim| {
        sim.host("db", echo);
        sim.client("app", async |_| Ok(lookup_host("db:80").await?.count())).await
    });
    assert_eq!((run.value, run.warnings().len()), (1, 0));
}

#[test]
fn mount_paths_apply_to_c_calls_and_tempfile() {
    const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: db}, spec: {volumes: [{name: v, \
        emptyDir: {}}], containers: [{name: db, image: db, volumeMounts: [{name: v, mountPath: /test-volume}]}]}}";
    fn use_volume() -> std::io::Result<[bool; 4]> {
        std::fs::write("/test-volume/state", "old")?;
        let file = tempfile::NamedTempFile::new_in("/test-volume")?;
        file.persist("/test-volume/state")?;
        let is_replaced = std::fs::read("/test-volume/state")?.is_empty();
        let path = c"/test-volume/state".as_ptr();
        // SAFETY: the strings and the buffer are valid, and the stream is closed once.
        unsafe {
            let stream = libc::fopen(path, c"r".as_ptr());
            Ok([
                libc::stat(path, &mut std::mem::zeroed()) == 0,
                libc::access(path, libc::F_OK) == 0,
                !stream.is_null() && libc::fclose(stream) == 0,
                is_replaced,
            ])
        }
    }
    fn create_in_volume() -> std::io::Result<usize> {
        let mut file = *b"/test-volume/new/XXXXXX\0";
        let mut directory = file;
        let [created, moved] = [c"/test-volume/new/created", c"/test-volume/new/moved"];
        std::fs::create_dir("/test-volume/new")?;
        // SAFETY: the strings are valid, and each descriptor is closed once.
        let results = unsafe {
            [
                libc::close(libc::mkstemp(file.as_mut_ptr().cast())),
                libc::unlink(file.as_ptr().cast()),
                libc::access(libc::mkdtemp(directory.as_mut_ptr().cast()), libc::F_OK),
                libc::close(libc::creat(created.as_ptr(), 0o600)),
                libc::renameat2(AT_FDCWD, created.as_ptr(), AT_FDCWD, moved.as_ptr(), 0),
                libc::fchmodat(AT_FDCWD, moved.as_ptr(), 0o400, 0),
                libc::statfs(moved.as_ptr(), &mut std::mem::zeroed()),
            ]
        };
        assert_eq!(results, [0; 7]);
        Ok(std::fs::read_dir("/test-volume/new")?.count())
    }
    let run = sim().nodes(1).run(async |sim| {
        sim.image("db", async move |_| {
            sim.note("created", create_in_volume());
            sim.note("async", use_volume());
            sim.note("job", spawn_blocking(use_volume).await?);
            pending().await
        });
        sim.kubectl().apply(POD).await?;
        sleep(secs(10)).await;
        Ok(())
    });
    assert_contains(&run, "created: Ok(2)");
    assert_contains(&run, "async: Ok([true, true, true, true])\njob: Ok([true, true, true, true])");
}
