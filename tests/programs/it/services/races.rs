//! Bugs that need no failure, only one request that overtakes another.

use anatomy_cluster::{Result, Sim};
use tokio::try_join;

use super::Version::{self, Faulty, Fixed};
use super::{
    call, chaos, command, number, ok, settles, start_api, start_postgres, start_redis, start_worker,
};
use crate::postgres::connect;

pub async fn lost_update(sim: Sim, version: Version) -> Result {
    start_postgres(
        sim,
        "create table account as select 0 as balance; create table deposits (id text unique)",
    )
    .await;
    start_api(sim, async move |id| {
        let mut db = connect().await?;
        let db = db.transaction().await?;
        if db.execute("insert into deposits values ($1) on conflict do nothing", &[&id]).await? == 1
        {
            let lock = if version == Fixed { " for update" } else { "" };
            let old: i32 =
                db.query_one(&format!("select balance from account{lock}"), &[]).await?.get(0);
            db.execute("update account set balance = $1", &[&(old + 10)]).await?;
        }
        db.commit().await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    try_join!(call(sim, 0, "a"), call(sim, 100, "b"))?;
    settles(sim, "the balance", 20, async || number("select balance from account").await).await
}

pub async fn check_before_insert(sim: Sim, version: Version) -> Result {
    let constraint = if version == Fixed { "unique" } else { "" };
    start_postgres(sim, &format!("create table users (name text {constraint})")).await;
    start_api(sim, async |name| {
        let db = connect().await?;
        if db.query_opt("select 1 from users where name = $1", &[&name]).await?.is_none() {
            db.execute("insert into users values ($1)", &[&name]).await?;
        }
        ok()
    });
    chaos(sim, &["db", "api"]);
    try_join!(call(sim, 0, "ada"), call(sim, 100, "ada"))?;
    settles(sim, "the number of users", 1, async || number("select count(*) from users").await)
        .await
}

/// Each doctor may leave while the other is on call.
pub async fn write_skew(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table on_call as values ('ada'), ('bob')").await;
    start_api(sim, async move |name| {
        let db = connect().await?;
        let level = if version == Fixed { "serializable" } else { "repeatable read" };
        db.batch_execute(&format!("begin isolation level {level}")).await?;
        if db.query("select from on_call", &[]).await?.len() > 1 {
            db.execute("delete from on_call where column1 = $1", &[&name]).await?;
        }
        db.batch_execute("commit").await?;
        ok()
    });
    chaos(sim, &["db", "api"]);
    try_join!(call(sim, 0, "ada"), call(sim, 100, "bob"))?;
    settles(sim, "the number of doctors", 1, async || number("select count(*) from on_call").await)
        .await
}

/// A reader fills the cache with what it has read before the writer's invalidation.
pub async fn stale_cache_entry(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table item as select 1 as price").await;
    start_redis(sim).await;
    start_api(sim, async move |request| {
        if request == "raise" {
            connect().await?.execute("update item set price = 2", &[]).await?;
            let invalidation: &[_] =
                if version == Fixed { &["SET", "price", "2"] } else { &["DEL", "price"] };
            return command(invalidation).await.and_then(|()| ok());
        }
        if let Some(price) = command(&["GET", "price"]).await? {
            return Ok(price);
        }
        let price = number("select price from item").await?.to_string();
        command::<()>(&["SET", "price", &price, "NX"]).await?;
        Ok(price)
    });
    chaos(sim, &["db", "redis", "api"]);
    try_join!(call(sim, 0, "read"), call(sim, 100, "raise"))?;
    settles(sim, "the price", 2, async || Ok(super::send("read").await?.parse()?)).await
}

/// The relay moves its cursor past a row that is not committed yet.
pub async fn gap_in_the_outbox(sim: Sim, version: Version) -> Result {
    let schema = "create table orders (id text unique); create table outbox (id serial, body text);
                  create table sent as select 0 as id";
    start_postgres(sim, schema).await;
    start_redis(sim).await;
    start_api(sim, async |id| {
        let mut db = connect().await?;
        let db = db.transaction().await?;
        if db.execute("insert into orders values ($1) on conflict do nothing", &[&id]).await? == 1 {
            db.execute("insert into outbox (body) values ($1)", &[&id]).await?;
        }
        db.commit().await?;
        ok()
    });
    let (next, mark) = match version {
        Fixed => ("select * from outbox", "delete from outbox where id = $1"),
        Faulty => (
            "select * from outbox where id > (select id from sent) order by id",
            "update sent set id = $1",
        ),
    };
    start_worker(sim, async move || {
        let db = connect().await?;
        for row in db.query(next, &[]).await? {
            command::<()>(&["SADD", "events", row.get(1)]).await?;
            db.execute(mark, &[&row.get::<_, i32>(0)]).await?;
        }
        Ok(())
    });
    chaos(sim, &["db", "redis", "api", "worker"]);
    try_join!(call(sim, 0, "a"), call(sim, 100, "b"))?;
    settles(sim, "the number of events", 2, async || command(&["SCARD", "events"]).await).await
}

/// A lock that expires after 10 s guards a read and a write.
pub async fn expired_lock(sim: Sim, version: Version) -> Result {
    const UNLOCK: &str =
        "if redis.call('get', 'lock') == ARGV[1] then redis.call('del', 'lock') end";
    start_postgres(sim, "create table cart as select '{}'::text[] as items").await;
    start_redis(sim).await;
    start_api(sim, async move |item| {
        let token = format!("{item} {:?}", sim.elapsed());
        command::<Option<String>>(&["SET", "lock", &token, "NX", "EX", "10"])
            .await?
            .ok_or("locked")?;
        let db = connect().await?;
        let old: Vec<String> = db.query_one("select items from cart", &[]).await?.get(0);
        let new =
            Vec::from_iter(old.iter().map(String::as_str).filter(|it| *it != item).chain([item]));
        let rows = match version {
            Fixed => {
                db.execute("update cart set items = $1 where items = $2", &[&new, &old]).await?
            }
            Faulty => db.execute("update cart set items = $1", &[&new]).await?,
        };
        command::<()>(&["EVAL", UNLOCK, "0", &token]).await?;
        if rows == 1 { ok() } else { Err("the cart has changed".into()) }
    });
    chaos(sim, &["db", "redis", "api"]);
    try_join!(call(sim, 0, "tea"), call(sim, 100, "milk"))?;
    settles(sim, "the number of items", 2, async || {
        number("select cardinality(items) from cart").await
    })
    .await
}
