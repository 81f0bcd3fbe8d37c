//! Bugs that need a routine operation, or a particular time.

use std::cell::{Cell, RefCell};
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use anatomy_cluster::{Chaos, Program, Result, Sim};
use redis::AsyncCommands;
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};

use super::Version::{self, Faulty, Fixed};
use super::{
    PATIENCE, VIOLATION, call, chaos, ok, send, settles, start_api, start_postgres, start_redis,
};
use crate::postgres::connect;
use crate::secs;
use crate::threads::races::serve;

/// A ticket has only its time of day, so one from 23:59 seems to come from the future.
pub async fn midnight(sim: Sim, version: Version) -> Result {
    // Runs start at midnight, where a clock that is set back would find this bug by luck.
    sleep(secs(100)).await;
    start_api(sim, async move |request| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let now = if version == Fixed { now } else { now % 86_400 };
        match request.parse() {
            Ok(ticket) => Ok((now.abs_diff(ticket) < 900).to_string()),
            Err(_) => Ok(now.to_string()),
        }
    });
    chaos(sim, &["api"]);
    let ticket = call(sim, 0, "issue").await?;
    let is_valid = call(sim, 20_000, &ticket).await? == "true";
    assert!(is_valid, "{VIOLATION} a ticket for 15 minutes has expired early");
    Ok(())
}

async fn writes_recover(sim: Sim, kind: Chaos) -> Result {
    sim.chaos(["api", "redis"], &[Chaos::ANY, &[kind]].concat());
    for key in ["a", "b", "c"] {
        _ = timeout(secs(5), send(key)).await;
        sleep(secs(1)).await;
    }
    settles(sim, "the number of late writes", 1, async || send("last").await.map(|_| 1)).await
}

/// The pool keeps a connection whose server has become a replica.
pub async fn demoted_primary(sim: Sim, version: Version) -> Result {
    start_redis(sim).await;
    let pool = RefCell::new(Vec::new());
    start_api(sim, async move |key| {
        let pooled = pool.borrow_mut().pop();
        let mut redis = match pooled {
            Some(connection) => connection,
            None => crate::redis::connect("redis").await?,
        };
        let result = timeout(secs(2), redis.set::<_, _, ()>(key, 1)).await?;
        let is_read_only = result.as_ref().is_err_and(|it| it.code() == Some("READONLY"));
        if result.is_ok() || (is_read_only && version == Faulty) {
            pool.borrow_mut().push(redis);
        }
        result?;
        ok()
    });
    writes_recover(sim, Chaos::Failover).await
}

/// The service looks up its database only once.
pub async fn cached_address(sim: Sim, version: Version) -> Result {
    start_redis(sim).await;
    let cache = Cell::new(None);
    start_api(sim, async move |key| {
        let address = match cache.get().filter(|_| version == Faulty) {
            Some(address) => address,
            None => lookup_host("redis:6379").await?.next().ok_or("it has no address")?,
        };
        cache.set(Some(address));
        let mut redis = crate::redis::connect(&address.to_string()).await?;
        timeout(secs(2), redis.set::<_, _, ()>(key, 1)).await??;
        ok()
    });
    writes_recover(sim, Chaos::NewAddress).await
}

/// Reads the column that the variable `COLUMN` names, and answers with the error if there is none.
fn profiles() -> io::Result<()> {
    serve(|_| {
        let query =
            format!("select {} from users", std::env::var("COLUMN").map_err(io::Error::other)?);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let read = async {
            let db = connect().await.map_err(|it| io::Error::other(it.message()))?;
            match timeout(secs(2), db.query_one(&query, &[])).await? {
                Ok(row) => Ok(row.get(0)),
                Err(error) if error.code().is_some_and(|it| it.code() == "42703") => {
                    Ok("no such column".to_owned())
                }
                Err(error) => Err(io::Error::other(error)),
            }
        };
        runtime.block_on(read)
    })
}

/// The migration renames a column while the old version still serves.
pub async fn migration_breaks_the_old_version(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table users as select 'Ada'::text as name").await;
    let release = |column| Program::function(profiles).env("COLUMN", column);
    let hosts = ["api-1", "api-2"];
    for host in hosts {
        sim.program(host, release("name")).await;
    }
    chaos(sim, &["api-1", "api-2"]);
    sim.meanwhile("upgrade", async move || {
        let migration = match version {
            Faulty => "alter table users rename name to full_name",
            Fixed => "alter table users add full_name text; update users set full_name = name",
        };
        connect().await?.batch_execute(migration).await?;
        for host in hosts {
            sim.replace(host, release("full_name")).await;
        }
        Ok(())
    });
    for host in hosts.repeat(3) {
        let get = async || timeout(secs(5), sim.get(&format!("http://{host}/"))).await?;
        let name = sim.eventually(PATIENCE, get).await?.into_body();
        assert!(name == "Ada", "{VIOLATION} {host} answers {name:?}");
        sleep(secs(1) / 2).await;
    }
    Ok(())
}
