//! A benchmark of `search`: small services on PostgreSQL and Redis, each with a typical bug and its fix. No workload
//! names a fault point. Only generated requests start at the same instant.
//!
//! ```text
//! cargo test -p example-programs --test it services:: -- --ignored --nocapture
//! ```

mod inputs;
mod operations;
mod outages;
mod races;

use std::rc::Rc;
use std::time::Duration;

use anatomy_cluster::{Chaos, Failure, Postgres, Result, Sim, sim};
use redis::FromRedisValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::postgres::{connect, installed};
use crate::{REDIS, assert_contains, secs, stored_pins};

const PATIENCE: Duration = Duration::from_secs(200);
/// Starts the message of each invariant, so that another failure does not count as a find.
const VIOLATION: &str = "violation:";
/// The pins that `search_finds_the_bug` has printed in each release. Never edit these files.
const STORED: [&str; 2] = [
    include_str!("../../stored/bcf7ca48/services.txt"),
    include_str!("../../stored/2bf18f98/services.txt"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Faulty,
    Fixed,
}

async fn start_postgres(sim: Sim, schema: &str) {
    let postgres = Postgres::new().set("idle_in_transaction_session_timeout", "30s").sql(schema);
    sim.program("db", postgres).await;
}

async fn start_redis(sim: Sim) {
    sim.program("redis", crate::redis::server("always")).await;
}

/// Starts the host `api`. A request and its reply each take one connection, and an empty reply is an error.
fn start_api(sim: Sim, handler: impl AsyncFn(&str) -> Result<String> + 'static) {
    let handler = Rc::new(handler);
    start_api_with_state(sim, move || handler.clone());
}

/// The same with a new handler for each start, so that its memory does not survive a crash.
fn start_api_with_state<H>(sim: Sim, new_handler: impl Fn() -> Rc<H> + 'static)
where
    H: AsyncFn(&str) -> Result<String> + 'static,
{
    sim.host("api", async move |_| {
        let handler = new_handler();
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let ((mut stream, _), handler) = (listener.accept().await?, handler.clone());
            spawn_local(async move {
                let mut request = String::new();
                stream.read_to_string(&mut request).await?;
                let reply = handler(request.strip_suffix('\n').ok_or("it is cut off")?).await?;
                Result::<()>::Ok(stream.write_all(reply.as_bytes()).await?)
            });
        }
    });
}

/// Starts the host `worker`, which repeats `step`.
fn start_worker(sim: Sim, step: impl AsyncFn() -> Result + 'static) {
    sim.host("worker", async move |_| {
        loop {
            let is_ok = matches!(timeout(secs(5), step()).await, Ok(Ok(())));
            sleep(Duration::from_millis(if is_ok { 250 } else { 1000 })).await;
        }
    });
}

async fn send(request: &str) -> Result<String> {
    let mut stream = TcpStream::connect("api:80").await?;
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    stream.shutdown().await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    if reply.is_empty() { Err("no reply".into()) } else { Ok(reply) }
}

/// Waits `delay` milliseconds, and repeats a request until it gets a reply.
async fn call(sim: Sim, delay: u64, request: &str) -> Result<String> {
    sleep(Duration::from_millis(delay)).await;
    sim.eventually(PATIENCE, async || timeout(secs(5), send(request)).await?).await
}

fn ok() -> Result<String> {
    Ok("ok".to_owned())
}

async fn command<T: FromRedisValue>(words: &[&str]) -> Result<T> {
    let mut redis = crate::redis::connect("redis").await?;
    Ok(redis::cmd(words[0]).arg(&words[1..]).query_async(&mut redis).await?)
}

async fn number(sql: &str) -> Result<i64> {
    Ok(connect().await?.query_one(&format!("select ({sql})::int8"), &[]).await?.get(0))
}

/// Heals, and gives background work a minute to bring `read` to the expected value.
async fn settles(
    sim: Sim,
    what: &str,
    expected: i64,
    read: impl AsyncFn() -> Result<i64>,
) -> Result {
    sim.heal();
    let mut last = None;
    for pause in [100, 400, 1500, 3000, 10_000, 15_000, 30_000] {
        sleep(Duration::from_millis(pause)).await;
        last = timeout(secs(5), read()).await.ok().and_then(Result::ok);
        if last == Some(expected) {
            return Ok(());
        }
    }
    panic!("{VIOLATION} {what} is {last:?}, not {expected}");
}

fn chaos(sim: Sim, hosts: &[&str]) {
    sim.chaos(hosts.to_vec(), Chaos::ANY);
}

fn find(name: &str, service: impl AsyncFn(Sim, Version) -> Result + Sync) {
    let failure: Failure =
        sim().try_search(async |sim| service(sim, Version::Faulty).await).unwrap_err();
    let report = failure.to_string();
    assert!(failure.message.contains(VIOLATION), "{report}");
    let found = report.lines().find(|line| line.starts_with("minimal schedule")).expect(&report);
    println!("\n{found}\n{name}: {}", failure.schedule().to_string().replace('\n', "; "));
    report.lines().filter(|line| line.starts_with("input ")).for_each(|line| println!("  {line}"));
}

fn replay_stored_pins(name: &str, service: impl AsyncFn(Sim, Version) -> Result + Sync) {
    for pin in stored_pins(&STORED, name) {
        let test = async |sim| service(sim, Version::Faulty).await;
        let failure = sim().schedule(pin).try_run(test).unwrap_err();
        assert!(failure.message.contains(VIOLATION), "{pin}: {failure}");
    }
}

/// A service without `pinned` is newer than the last release.
macro_rules! services {
    ($($file:ident::$service:ident $($pins:ident)?),* $(,)?) => {$(
        mod $service {
            use super::*;

            #[test]
            #[ignore = "slow"]
            fn search_finds_the_bug() {
                require!(REDIS, installed());
                find(stringify!($service), $file::$service);
            }

            $(services!(@$pins $file::$service);)?

            #[test]
            #[ignore = "slow"]
            fn fixed_version_passes_the_search() {
                require!(REDIS, installed());
                sim().search(async |sim| $file::$service(sim, Version::Fixed).await);
            }
        }
    )*};
    (@pinned $file:ident::$service:ident) => {
        #[test]
        #[ignore = "slow"]
        fn pins_of_earlier_releases_show_the_bug() {
            require!(REDIS, installed());
            replay_stored_pins(stringify!($service), $file::$service);
        }
    };
}

services! {
    races::lost_update pinned,
    races::check_before_insert pinned,
    races::write_skew pinned,
    races::stale_cache_entry pinned,
    races::gap_in_the_outbox pinned,
    races::expired_lock pinned,
    outages::two_statements_without_a_transaction pinned,
    outages::retried_increment pinned,
    outages::asynchronous_commit pinned,
    outages::job_removed_before_its_work pinned,
    outages::ignored_error_in_a_transaction pinned,
    outages::transaction_left_open_by_a_deadline pinned,
    inputs::transfer_to_the_same_account pinned,
    inputs::second_refund_after_reopening pinned,
    inputs::large_import_in_chunks pinned,
    inputs::last_seat_sold_twice pinned,
    inputs::urgent_job_queued_twice pinned,
    operations::midnight pinned,
    operations::demoted_primary pinned,
    operations::cached_address pinned,
    operations::migration_breaks_the_old_version pinned,
}

#[test]
fn report_of_a_race_says_what_overtook_what() {
    require!(installed());
    let pin = "hold the 1st message from api to db executing update account, for 500ms";
    let test = async |sim| races::lost_update(sim, Version::Faulty).await;
    let report = sim().schedule(pin).try_run(test).unwrap_err().to_string();
    let mut rest = &report[..];
    for part in [
        "api (B) -> db: select balance from account",
        "db -> api (B): SELECT 1 (0)",
        "api (B) -> db: update account set balance = $1 [10] (held)",
        "db -> api (D): SELECT 1 (0)",
        "api (D) -> db: COMMIT",
        "api (B) -> db: update account set balance = $1 [10] (arrives now, overtaken by api (D))",
    ] {
        assert_contains(rest, part);
        rest = rest.split_once(part).unwrap().1;
    }
}
