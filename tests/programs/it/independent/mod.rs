//! An independent benchmark of `search`: twelve small services, each with a typical bug and its fix.
//! They were written without reading the planner, and without searching the faulty versions. Do not
//! change a service to make the search find its bug.
//!
//! ```text
//! cargo test -p example-programs --test it independent:: -- --ignored --nocapture
//! ```

/// Defines the tests of a module with `service`, `PIN` and `SYMPTOM`. Takes the required programs.
macro_rules! tests {
    ($($program:expr),*) => {
        #[test]
        #[ignore = "slow"]
        fn pin_shows_the_bug() {
            require!($($program),*);
            super::check_pin(service, PIN, SYMPTOM);
        }

        #[test]
        #[ignore = "slow"]
        fn fixed_version_passes_the_search() {
            require!($($program),*);
            super::search_fixed(service);
        }

        #[test]
        #[ignore = "slow"]
        fn search_finds_the_independent_bug() {
            require!($($program),*);
            super::search_faulty(service, SYMPTOM);
        }
    };
}

// PostgreSQL
mod billing_run;
mod feature_flags;
mod invoice_export;
mod seat_booking;

// Redis
mod blocklist;
mod login_limiter;
mod user_names;

// Files
mod blob_store;
mod event_log;
mod mail_spool;
mod settings_file;
mod usage_meter;

use std::fmt::Debug;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::rc::Rc;
use std::time::Duration;

use anatomy_cluster::{Postgres, Program, Result, Sim, sim};
use redis::FromRedisValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::postgres::connect;
use crate::secs;

const BUDGET: usize = 500;
/// The bugs that the search has not found so far. It must not lose any other.
const HARD: [&str; 2] = [feature_flags::SYMPTOM, invoice_export::SYMPTOM];
const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Faulty,
    Fixed,
}

impl Version {
    /// Returns the version that `start_program` has passed to this process.
    fn of_this_program() -> Self {
        if std::env::args().any(|arg| arg == "--fixed") { Self::Fixed } else { Self::Faulty }
    }
}

fn check_pin(service: impl AsyncFn(Sim, Version) -> Result + Sync, pin: &str, symptom: &str) {
    let faulty = async |sim| service(sim, Version::Faulty).await;
    let failure = sim().schedule(pin).try_search(faulty).unwrap_err();
    assert!(failure.message.contains(symptom), "{failure}");
    sim().schedule(pin).search(async |sim| service(sim, Version::Fixed).await);
}

fn search_fixed(service: impl AsyncFn(Sim, Version) -> Result + Sync) {
    sim().budget(BUDGET).search(async |sim| service(sim, Version::Fixed).await);
}

fn search_faulty(service: impl AsyncFn(Sim, Version) -> Result + Sync, symptom: &str) {
    let faulty = async |sim| service(sim, Version::Faulty).await;
    let failure = match sim().budget(BUDGET).try_search(faulty) {
        Ok(search) => return assert!(HARD.contains(&symptom), "{search}"),
        Err(failure) => failure,
    };
    println!("\n{failure}");
    assert!(failure.message.contains(symptom), "the search has found another failure");
}

async fn start_postgres(sim: Sim, schema: &str) {
    let postgres = Postgres::new().set("idle_in_transaction_session_timeout", "30s").sql(schema);
    sim.program("db", postgres).await;
}

/// Starts an in-process host `api`. Each request is a line on its own connection, and an empty
/// response is an error.
fn start_api(sim: Sim, handler: impl AsyncFn(&str) -> Result<String> + 'static) {
    let handler = Rc::new(handler);
    sim.host("api", async move |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let handler = handler.clone();
            spawn_local(async move {
                let mut request = String::new();
                stream.read_to_string(&mut request).await?;
                let response = handler(request.strip_suffix('\n').ok_or("truncated")?).await?;
                Result::<()>::Ok(stream.write_all(format!("{response}\n").as_bytes()).await?)
            });
        }
    });
}

/// Starts the host `api` as a real process, under a supervisor that restarts it after an error.
async fn start_program(sim: Sim, main: fn() -> io::Result<()>, version: Version) {
    let flag = if version == Version::Fixed { "--fixed" } else { "--faulty" };
    sim.restart_on_error("api");
    sim.program("api", Program::function(main).arg(flag)).await;
}

/// Serves the protocol of `start_api` on one thread. An error of the handler ends the program.
fn serve(mut handler: impl FnMut(&str) -> io::Result<String>) -> io::Result<()> {
    for stream in std::net::TcpListener::bind("0.0.0.0:80")?.incoming() {
        let Ok(mut stream) = stream else { continue };
        stream.set_read_timeout(Some(secs(2)))?;
        let mut request = String::new();
        if stream.read_to_string(&mut request).is_err() {
            continue;
        }
        if let Some(request) = request.strip_suffix('\n') {
            let response = handler(request)?;
            _ = stream.write_all(format!("{response}\n").as_bytes());
        }
    }
    Ok(())
}

/// Sends a request once, without a timeout.
async fn send(request: &str) -> Result<String> {
    let mut stream = TcpStream::connect("api:80").await?;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    stream.shutdown().await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.strip_suffix('\n').ok_or("no response")?.to_owned())
}

/// Repeats a request until it gets a response.
async fn call(sim: Sim, request: &str) -> Result<String> {
    retry(sim, async || send(request).await).await
}

/// Repeats an operation until it succeeds. Each attempt has five seconds.
async fn retry<T>(sim: Sim, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    sim.eventually(PATIENCE, async || timeout(secs(5), attempt()).await?).await
}

/// Heals, and gives background work two minutes to bring `read` to the expected value.
async fn settles<T: Debug + PartialEq>(
    sim: Sim,
    symptom: &str,
    expected: T,
    read: impl AsyncFn() -> Result<T>,
) -> Result {
    sim.heal();
    let mut found = retry(sim, &read).await?;
    for pause in [1, 3, 8, 18, 30, 60] {
        if found == expected {
            break;
        }
        sleep(secs(pause)).await;
        found = retry(sim, &read).await?;
    }
    assert!(found == expected, "{symptom}: expected {expected:?}, found {found:?}");
    Ok(())
}

async fn number(sql: &str) -> Result<i64> {
    Ok(connect().await?.query_one(&format!("select ({sql})::int8"), &[]).await?.get(0))
}

async fn command<T: FromRedisValue>(words: &[&str]) -> Result<T> {
    let mut redis = crate::redis::connect("redis").await?;
    Ok(redis::cmd(words[0]).arg(&words[1..]).query_async(&mut redis).await?)
}

fn ok() -> String {
    "ok".to_owned()
}

/// Reads a text file. A missing file counts as empty.
fn read_text(path: &str) -> io::Result<String> {
    match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        result => result,
    }
}

/// Makes creations, renames and removals in the working directory durable.
fn sync_directory() -> io::Result<()> {
    File::open(".")?.sync_all()
}

/// Returns a log record: a line that starts with the FNV-1a checksum of its text.
fn encode(text: &str) -> String {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!("{:08x} {text}\n", text.bytes().fold(0x811c_9dc5, step))
}

/// The records of a log up to the first damaged one.
struct IntactPrefix {
    records: Vec<String>,
    bytes: u64,
}

fn read_log(path: &str) -> io::Result<IntactPrefix> {
    let mut prefix = IntactPrefix { records: Vec::new(), bytes: 0 };
    for line in read_text(path)?.split_inclusive('\n') {
        let Some((_, text)) = line.trim_end().split_once(' ') else { break };
        if encode(text) != line {
            break;
        }
        prefix.records.push(text.to_owned());
        prefix.bytes += line.len() as u64;
    }
    Ok(prefix)
}
