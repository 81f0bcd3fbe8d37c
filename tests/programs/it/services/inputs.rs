//! Bugs that need a particular input, or a particular order of calls.

use anatomy_cluster::{History, Result, Sim};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use tokio::time::timeout;

use super::Version::{self, Faulty, Fixed};
use super::{
    PATIENCE, VIOLATION, chaos, command, number, ok, send, start_api, start_postgres, start_redis,
};
use crate::postgres::connect;
use crate::secs;

/// A request is a verb, followed by numbers.
fn parse(request: &str) -> (&str, Vec<i32>) {
    let mut words = request.split(' ');
    (words.next().unwrap(), words.map(|word| word.parse().unwrap()).collect())
}

async fn workload(
    sim: Sim,
    clients: usize,
    requests: impl Strategy<Value = Vec<String>>,
) -> History<'static, String, String> {
    let call = async |request: &String| timeout(secs(5), send(request)).await?;
    let history = sim.workload(clients, sim.input("requests", requests), call).await;
    sim.heal();
    history
}

fn verdict(check: Result) -> Result {
    check.map_err(|error| format!("{VIOLATION} {}", error.message()).into())
}

async fn check<M: Clone + Ord>(
    history: History<'_, String, String>,
    model: M,
    step: impl Fn(&mut M, &str, &[i32]) -> String,
) -> Result {
    history.read("read".to_owned()).await?;
    verdict(history.check(model, |model, request| {
        let (verb, numbers) = parse(request);
        step(model, verb, &numbers)
    }))
}

/// Both balances are read before either is written.
pub async fn transfer_to_the_same_account(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table accounts as select generate_series(0, 19) id, 100 balance")
        .await;
    start_api(sim, async move |request| {
        let mut db = connect().await?;
        let db = db.transaction().await?;
        db.batch_execute("lock table accounts").await?;
        let rows = db.query("select balance from accounts order by id", &[]).await?;
        let balances = Vec::from_iter(rows.iter().map(|row| row.get::<_, i32>(0)));
        let [from, to, amount] = parse(request).1[..] else { return Ok(format!("{balances:?}")) };
        for (id, change) in [(from, -amount), (to, amount)] {
            let old = if version == Fixed { "balance" } else { &balances[id as usize].to_string() };
            let update = format!("update accounts set balance = {old} + $1 where id = $2");
            db.execute(&update, &[&change, &id]).await?;
        }
        db.commit().await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    let transfer = (0..20, 0..20, 1..50).prop_map(|(from, to, n)| format!("move {from} {to} {n}"));
    check(workload(sim, 2, vec(transfer, 1..5)).await, [100; 20], |balances, _, numbers| {
        let [from, to, amount] = *numbers else { return format!("{balances:?}") };
        balances[from as usize] -= amount;
        balances[to as usize] += amount;
        "ok".to_owned()
    })
    .await
}

/// It takes four calls: pay, cancel, reopen and cancel.
pub async fn second_refund_after_reopening(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table orders as select true as open, 0 as paid, 0 as total").await;
    start_api(sim, async move |request| {
        let change = match (request, version) {
            ("pay", _) => "paid = 10, total = total + 10 where open and paid = 0",
            ("cancel", Faulty) => "open = false, total = total - paid where open",
            ("cancel", Fixed) => "open = false, total = total - paid, paid = 0 where open",
            ("reopen", _) => "open = true",
            _ => return Ok(number("select (total < 0)::int from orders").await?.to_string()),
        };
        connect().await?.batch_execute(&format!("update orders set {change}")).await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    let request = select(&["pay", "cancel", "reopen", "read"][..]).prop_map(str::to_owned);
    // The shop never pays back more than it has got.
    let step = |(): &mut (), verb: &str, _: &[i32]| if verb == "read" { "0" } else { "ok" }.into();
    check(workload(sim, 1, vec(request, 1..12)).await, (), step).await
}

/// Only an import of more than 100 rows takes two statements, and only a fault can come between them.
pub async fn large_import_in_chunks(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table items (id integer)").await;
    start_api(sim, async move |request| {
        let [count] = parse(request).1[..] else {
            return Ok(number("select count(*) from items").await?.to_string());
        };
        let db = connect().await?;
        db.batch_execute(if version == Fixed { "begin" } else { "" }).await?;
        for chunk in Vec::from_iter(0..count).chunks(100) {
            let insert = "insert into items select generate_series(1, $1)";
            db.execute(insert, &[&(chunk.len() as i32)]).await?;
        }
        db.batch_execute(if version == Fixed { "commit" } else { "" }).await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    let import = (1..105).prop_map(|count| format!("import {count}"));
    check(workload(sim, 1, vec(import, 1..4)).await, 0, |total, _, numbers| {
        let [count] = numbers else { return total.to_string() };
        *total += count;
        "ok".to_owned()
    })
    .await
}

/// Two buyers have to meet at the last of the seats.
pub async fn last_seat_sold_twice(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table show as select 20 as seats").await;
    start_api(sim, async move |request| {
        let seats = number("select seats from show").await?;
        let [count] = parse(request).1[..] else { return Ok(seats.to_string()) };
        let guard = if version == Fixed { "where seats >= $1" } else { "" };
        let update = format!("update show set seats = seats - $1 {guard}");
        let is_sold =
            seats >= count.into() && connect().await?.execute(&update, &[&count]).await? > 0;
        Ok(is_sold.to_string())
    });
    chaos(sim, &["db", "api"]);
    let purchase = (1..5).prop_map(|count| format!("buy {count}"));
    check(workload(sim, 2, vec(purchase, 1..9)).await, 20, |seats, _, numbers| {
        let [count] = *numbers else { return seats.to_string() };
        let is_sold = *seats >= count;
        *seats -= if is_sold { count } else { 0 };
        is_sold.to_string()
    })
    .await
}

/// Only the most urgent jobs have a queue of their own, and are pushed again after an error.
pub async fn urgent_job_queued_twice(sim: Sim, version: Version) -> Result {
    const PUSH_ONCE: &str = "if redis.call('sadd', 'ids', ARGV[1]) == 1 then redis.call('rpush', 'urgent', ARGV[1]) end";
    start_redis(sim).await;
    start_api(sim, async move |request| {
        let [priority, _id] = parse(request).1[..] else { panic!("{request}") };
        let push: &[_] = match (priority, version) {
            (..19, _) => &["RPUSH", "jobs", request],
            (_, Faulty) => &["RPUSH", "urgent", request],
            (_, Fixed) => &["EVAL", PUSH_ONCE, "0", request],
        };
        match timeout(secs(1), command::<()>(push)).await {
            Ok(Ok(())) => {}
            _ if priority == 19 => command(push).await?,
            _ => return Err("Redis has failed".into()),
        }
        ok()
    });
    chaos(sim, &["redis", "api"]);
    let jobs = vec(0..20, 1..6).prop_map(|priorities| {
        priorities.iter().zip(0..).map(|(priority, id)| format!("job {priority} {id}")).collect()
    });
    let history = workload(sim, 2, jobs).await;
    let mut found = Vec::<String>::new();
    for queue in ["jobs", "urgent"] {
        let read = async || timeout(secs(5), command(&["LRANGE", queue, "0", "-1"])).await?;
        found.append(&mut sim.eventually(PATIENCE, read).await?);
    }
    verdict(history.check_exactly_once(found, |request| Some(request.clone())))
}
