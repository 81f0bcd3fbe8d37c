//! Compares a PostgreSQL test in `sim()` with the same test on a real server, and measures searches.
//!
//! `cargo bench -p example-programs -- [test] [search]`. CPU times include all child processes.
#![allow(unsafe_code, reason = "calls C functions")]
#![expect(clippy::disallowed_methods, reason = "measures real processes")]

mod cpu;
mod searches;

use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anatomy_cluster::{Postgres, Result, sim};
use tokio::time::sleep;
use tokio_postgres::{Client, NoTls};

use crate::cpu::CpuClock;

const SCHEMA: &str = "create table if not exists orders (id serial, key text unique)";
const REPEATS: usize = 9;
const NOBODY: u32 = 65_534;

fn main() {
    if searches::search_if_requested() {
        return;
    }
    let words = Vec::from_iter(std::env::args().skip(1).filter(|word| !word.starts_with('-')));
    let is_selected = |name: &str| words.is_empty() || words.iter().any(|word| word == name);
    if is_selected("search") {
        searches::compare();
    }
    if is_selected("test") {
        compare_with_a_real_server();
    }
}

fn compare_with_a_real_server() {
    let simulated = median_cpu_time(|| {
        sim().run(async |sim| {
            let postgres = Postgres::new().sql(SCHEMA);
            sim.program("db", &postgres).await;
            insert(&connect(&postgres.url("db")).await?).await
        });
    });
    let directory = tempfile::tempdir().unwrap();
    std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o777)).unwrap();
    let with_initdb = median_cpu_time(|| {
        _ = std::fs::remove_dir_all(directory.path().join("db"));
        assert!(
            command("initdb", directory.path())
                .args(["--no-sync", "-U", "postgres", "db"])
                .status()
                .unwrap()
                .success()
        );
        test_on_a_real_server(directory.path());
    });
    let prepared = median_cpu_time(|| test_on_a_real_server(directory.path()));
    println!("start and 100 commits in sim(): {simulated:.0?}");
    for (name, real) in
        [("a prepared real server", prepared), ("a real server and its initdb", with_initdb)]
    {
        println!("  {:.2} times the CPU of {name} ({real:.0?})", simulated.div_duration_f64(real));
    }
}

#[tokio::main(flavor = "current_thread")]
async fn test_on_a_real_server(directory: &Path) {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port().to_string();
    let arguments = ["-D", "db", "-h", "127.0.0.1", "-k", "", "-p", &port, "--shared_buffers=16MB"];
    let mut server = command("postgres", directory).args(arguments).spawn().unwrap();
    let client = loop {
        sleep(Duration::from_millis(50)).await;
        if let Ok(client) = connect(&format!("postgres://postgres@127.0.0.1:{port}")).await {
            break client;
        }
    };
    client.batch_execute(SCHEMA).await.unwrap();
    insert(&client).await.unwrap();
    // SAFETY: the call takes no pointer, and the child has not been waited for.
    unsafe { libc::kill(server.id() as i32, libc::SIGINT) };
    server.wait().unwrap();
}

fn command(name: &str, directory: &Path) -> Command {
    let debian = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let path = debian.map(|entry| entry.path().join("bin").join(name)).max();
    let mut command = Command::new(path.unwrap_or(PathBuf::from(name)));
    command.current_dir(directory).stdout(Stdio::null()).stderr(Stdio::null());
    // PostgreSQL refuses to run as root.
    if directory.metadata().unwrap().uid() == 0 {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

async fn connect(url: &str) -> Result<Client> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

async fn insert(client: &Client) -> Result {
    for _ in 0..100 {
        client.batch_execute("insert into orders default values").await?;
    }
    Ok(())
}

fn median_cpu_time(mut run: impl FnMut()) -> Duration {
    let mut times = Vec::new();
    for _ in 0..REPEATS {
        let clock = CpuClock::start();
        run();
        times.push(clock.elapsed());
    }
    times.sort();
    times[REPEATS / 2]
}
