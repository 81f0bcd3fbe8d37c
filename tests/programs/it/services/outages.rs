//! Bugs that need a crash, an error or a timeout.

use std::cell::Cell;
use std::rc::Rc;

use anatomy_cluster::{Result, Sim};
use tokio::time::timeout;

use super::Version::{self, Faulty, Fixed};
use super::{
    call, chaos, command, number, ok, settles, start_api, start_api_with_state, start_postgres,
    start_redis, start_worker,
};
use crate::postgres::connect;
use crate::secs;

const ORDERS: &str =
    "create table orders (id text unique); create table stock as select 10 as count";
const INSERT: &str = "insert into orders values ($1) on conflict do nothing";

async fn orders() -> Result<i64> {
    number("select count(*) from orders").await
}

pub async fn two_statements_without_a_transaction(sim: Sim, version: Version) -> Result {
    start_postgres(sim, ORDERS).await;
    start_api(sim, async move |id| {
        let db = connect().await?;
        if version == Fixed {
            db.batch_execute("begin").await?;
        }
        if db.execute(INSERT, &[&id]).await? == 1 {
            db.execute("update stock set count = count - 1", &[]).await?;
        }
        if version == Fixed {
            db.batch_execute("commit").await?;
        }
        ok()
    });
    chaos(sim, &["db", "api"]);
    call(sim, 0, "a").await?;
    settles(sim, "the stock", 9, async || number("select count from stock").await).await
}

pub async fn retried_increment(sim: Sim, version: Version) -> Result {
    start_redis(sim).await;
    start_api(sim, async move |voter| {
        let vote: &[_] =
            if version == Fixed { &["SADD", "votes", voter] } else { &["INCR", "votes"] };
        command(vote).await.and_then(|()| ok())
    });
    chaos(sim, &["redis", "api"]);
    call(sim, 0, "ada").await?;
    let count = if version == Fixed { "SCARD" } else { "GET" };
    settles(sim, "the number of votes", 1, async || command(&[count, "votes"]).await).await
}

pub async fn asynchronous_commit(sim: Sim, version: Version) -> Result {
    start_postgres(sim, ORDERS).await;
    start_api(sim, async move |id| {
        let db = connect().await?;
        if version == Faulty {
            db.batch_execute("set synchronous_commit = off").await?;
        }
        db.execute(INSERT, &[&id]).await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    call(sim, 0, "a").await?;
    call(sim, 10, "b").await?;
    settles(sim, "the number of orders", 2, orders).await
}

pub async fn job_removed_before_its_work(sim: Sim, version: Version) -> Result {
    start_postgres(sim, ORDERS).await;
    start_redis(sim).await;
    command::<()>(&["SADD", "jobs", "a"]).await?;
    start_worker(sim, async move || {
        let take = if version == Fixed { "SRANDMEMBER" } else { "SPOP" };
        let Some(id) = command::<Option<String>>(&[take, "jobs"]).await? else { return Ok(()) };
        connect().await?.execute(INSERT, &[&id]).await?;
        command(&["SREM", "jobs", &id]).await
    });
    chaos(sim, &["db", "redis", "worker"]);
    tokio::time::sleep(secs(1)).await;
    settles(sim, "the number of orders", 1, orders).await
}

/// After an error, `COMMIT` succeeds, but rolls back.
pub async fn ignored_error_in_a_transaction(sim: Sim, version: Version) -> Result {
    start_postgres(sim, &format!("{ORDERS}; create table audit (id text)")).await;
    start_api(sim, async move |id| {
        let mut db = connect().await?;
        let db = db.transaction().await?;
        db.execute(INSERT, &[&id]).await?;
        let audit = db.execute("insert into audit values ($1)", &[&id]).await;
        if version == Fixed {
            audit?;
        }
        db.commit().await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    call(sim, 0, "a").await?;
    settles(sim, "the number of orders", 1, orders).await
}

/// A connection returns to the pool inside a transaction, so the next user's statement is never committed.
pub async fn transaction_left_open_by_a_deadline(sim: Sim, version: Version) -> Result {
    start_postgres(sim, ORDERS).await;
    start_api_with_state(sim, move || {
        let pool = Cell::new(None);
        Rc::new(async move |request: &str| {
            let db = match pool.take() {
                Some(db) => db,
                None => connect().await?,
            };
            let work = async {
                if request == "report" {
                    db.batch_execute("begin").await?;
                    db.query("select * from stock", &[]).await?;
                    db.batch_execute("commit").await
                } else {
                    db.execute(INSERT, &[&request]).await.map(drop)
                }
            };
            let result = timeout(secs(2), work).await;
            if version == Faulty || matches!(result, Ok(Ok(()))) {
                pool.set((!matches!(result, Ok(Err(_)))).then_some(db));
            }
            // A late report is not worth a retry.
            if request == "report" { ok() } else { result?.map(|()| ok())? }
        })
    });
    chaos(sim, &["db", "api"]);
    call(sim, 0, "report").await?;
    call(sim, 10, "a").await?;
    settles(sim, "the number of orders", 1, orders).await
}
