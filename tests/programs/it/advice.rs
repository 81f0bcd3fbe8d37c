//! Follows the advice to use `Program::function` for what an in-process host cannot do.

#![allow(unsafe_code, reason = "calls C functions")]

use std::future::pending;
use std::path::Path;
use std::sync::mpsc;

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use rusqlite::Connection;
use tokio::net::UdpSocket;
use tokio::sync::oneshot;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;

use crate::{assert_contains, secs};

const STATE_HINT: &str = "C libraries such as SQLite keep their state when app restarts";
const INSERT: &str = "CREATE TABLE IF NOT EXISTS t(n); INSERT INTO t VALUES (1)";
const OPEN_TRANSACTION: &str = "CREATE TABLE IF NOT EXISTS t(n); BEGIN; INSERT INTO t VALUES (1)";

fn execute(directory: impl AsRef<Path>, statements: &str) -> rusqlite::Result<Connection> {
    let database = Connection::open(directory.as_ref().join("db"))?;
    database.execute_batch(statements)?;
    Ok(database)
}

fn stay_up() {
    loop {
        std::thread::sleep(secs(3600));
    }
}

fn output_of(main: fn()) -> String {
    let run = sim().run(async |sim| {
        sim.set_var("app", "APP_PORT", 80);
        sim.client("app", async move |env| Program::function(main).output(&env).await).await
    });
    run.value
}

async fn kill_app(sim: Sim) -> Result {
    sim.chaos("app", &[Chaos::Kill]);
    // SQLite waits 5 s for a lock.
    sleep(secs(10)).await;
    Ok(())
}

#[test]
fn locked_database_after_a_kill_in_a_job_is_explained() {
    let search = sim().budget(40).try_search(async |sim| {
        sim.host("app", async move |_| {
            let directory = sim.dir("app");
            spawn_blocking(move || execute(directory, INSERT)).await??;
            pending().await
        });
        kill_app(sim).await
    });
    let failure = search.unwrap_err();
    assert_contains(&failure.message, "database is locked");
    assert_contains(failure, STATE_HINT);
}

#[test]
fn locked_database_after_a_kill_of_a_task_is_explained() {
    let run = sim().try_run(async |sim| {
        sim.host("app", async move |_| {
            let database = execute(sim.dir("app"), OPEN_TRANSACTION)?;
            let request = async move {
                let _database = database;
                pending::<()>().await;
            };
            Ok(tokio::spawn(request).await?)
        });
        sleep(secs(1)).await;
        sim.restart("app");
        sleep(secs(10)).await;
        Ok(())
    });
    let failure = run.unwrap_err();
    // SQLite sleeps while it waits for the lock.
    assert_contains(&failure.message, "rusqlite::");
    assert_contains(&failure.message, "`Program::function`");
    assert_contains(failure, STATE_HINT);
}

#[test]
#[ignore = "slow"]
fn sqlite_opens_after_any_kill_of_a_real_process() {
    require!();
    fn app() {
        execute(".", INSERT).unwrap();
        let _open = execute(".", OPEN_TRANSACTION).unwrap();
        stay_up();
    }
    sim().budget(30).search(async |sim| {
        sim.program("app", Program::function(app));
        kill_app(sim).await
    });
}

/// The shape of sqlx's SQLite driver, futures-timer and tracing-appender.
#[test]
fn worker_threads_and_block_in_place_work() {
    require!();
    #[tokio::main(worker_threads = 2)]
    async fn app() {
        let (requests, queue) = mpsc::channel::<oneshot::Sender<u32>>();
        std::thread::spawn(move || {
            for reply in queue {
                reply.send(7).unwrap();
            }
        });
        sleep(secs(1)).await;
        let (reply, response) = oneshot::channel();
        requests.send(reply).unwrap();
        println!("{} {}", response.await.unwrap(), block_in_place(|| 8));
    }
    assert_eq!(output_of(app), "7 8\n");
}

/// quanta calibrates itself for up to 200 ms.
#[test]
fn loop_that_waits_for_the_clock_ends() {
    require!();
    fn app() {
        let start = std::time::Instant::now();
        while start.elapsed().as_millis() < 200 {}
        println!("calibrated");
    }
    assert_eq!(output_of(app), "calibrated\n");
}

#[test]
fn variable_is_listed() {
    require!();
    let app = || println!("{:?}", std::env::vars().find(|(name, _)| name == "APP_PORT"));
    assert_eq!(output_of(app), "Some((\"APP_PORT\", \"80\"))\n");
}

#[test]
fn exit_restarts_the_host() {
    require!();
    fn app() {
        if std::fs::create_dir("started").is_ok() {
            std::process::exit(1);
        }
        std::fs::write("restarted", "").unwrap();
        stay_up();
    }
    let run = sim().run(async |sim| {
        sim.restart_on_error("app");
        sim.program("app", Program::function(app));
        sleep(secs(30)).await;
        Ok(sim.dir("app").join("restarted").exists())
    });
    assert!(run.value);
}

#[test]
fn udp_sockets_share_a_port() {
    require!();
    fn app() {
        let bind = || {
            let address = libc::sockaddr_in {
                sin_family: libc::AF_INET as _,
                sin_port: 9000_u16.to_be(),
                sin_addr: libc::in_addr { s_addr: 0 },
                sin_zero: [0; 8],
            };
            let enabled: libc::c_int = 1;
            // SAFETY: the pointers are valid for their lengths.
            unsafe {
                let fd = libc::socket(libc::AF_INET, libc::SOCK_DGRAM, 0);
                let value = (&raw const enabled).cast();
                libc::setsockopt(fd, libc::SOL_SOCKET, libc::SO_REUSEPORT, value, 4);
                libc::bind(fd, (&raw const address).cast(), size_of_val(&address) as u32)
            }
        };
        println!("{} {}", bind(), bind());
    }
    assert_eq!(output_of(app), "0 0\n");
}

/// Like hickory, it sends its own query to the server in `resolv.conf`.
#[test]
fn own_resolver_gets_a_response() {
    require!();
    #[tokio::main(flavor = "current_thread")]
    async fn app() {
        let settings = std::fs::read_to_string("/etc/resolv.conf").unwrap();
        let server = settings.lines().find_map(|line| line.strip_prefix("nameserver ")).unwrap();
        let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
        let query = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x03app\0\0\x01\0\x01";
        socket.send_to(query, (server, 53)).await.unwrap();
        let mut response = [0; 512];
        socket.recv(&mut response).await.unwrap();
        println!("answers: {}", response[7]);
    }
    assert_eq!(output_of(app), "answers: 1\n");
}

#[test]
fn temporary_file_is_persisted() {
    require!();
    fn app() {
        tempfile::NamedTempFile::new_in(".").unwrap().persist("state").unwrap();
        println!("{}", Path::new("state").exists());
    }
    assert_eq!(output_of(app), "true\n");
}
