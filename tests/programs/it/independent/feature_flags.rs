//! A proxy caches its feature flags, and reloads them when PostgreSQL sends a notification. It also
//! reloads them after each reconnect, because notifications are not stored.
//!
//! The faulty version reloads first and subscribes afterwards, so it misses a change in between.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;

use anatomy_cluster::{Chaos, Postgres, Result, Sim};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tokio_postgres::{AsyncMessage, Client, NoTls};

use super::Version::{self, Faulty, Fixed};
use super::{retry, settles, start_postgres};
use crate::postgres::connect;
use crate::secs;

const PIN: &str = "reset the connections of proxy after 100ms of chaos; \
                   hold the 1st message from proxy to db executing listen, for 3s";
pub const SYMPTOM: &str = "the proxy has stale flags";

/// Returns a client and its notifications. The channel closes with the connection.
async fn open_session() -> Result<(Client, UnboundedReceiver<()>)> {
    let url = Postgres::new().url("db");
    let (db, mut connection) = timeout(secs(2), tokio_postgres::connect(&url, NoTls)).await??;
    let (sender, changes) = unbounded_channel();
    spawn_local(async move {
        while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await {
            if matches!(message, AsyncMessage::Notification(_)) {
                _ = sender.send(());
            }
        }
    });
    Ok((db, changes))
}

async fn execute(db: &Client, sql: &str) -> Result {
    Ok(timeout(secs(5), db.batch_execute(sql)).await??)
}

async fn load(db: &Client) -> Result<i32> {
    Ok(timeout(secs(5), db.query_one("select revision from flags", &[])).await??.get(0))
}

/// Keeps the cache current until the connection fails.
async fn follow(cache: &Cell<i32>, version: Version) -> Result {
    let (db, mut changes) = open_session().await?;
    if version == Fixed {
        execute(&db, "listen flags").await?;
    }
    cache.set(load(&db).await?);
    if version == Faulty {
        execute(&db, "listen flags").await?;
    }
    loop {
        match timeout(secs(10), changes.recv()).await {
            Ok(Some(())) => cache.set(load(&db).await?),
            Ok(None) => return Err("the connection is closed".into()),
            Err(_) => execute(&db, "select 1").await?,
        }
    }
}

async fn service(sim: Sim, version: Version) -> Result {
    start_postgres(sim, "create table flags as select 1 as revision").await;
    let cache = Rc::new(Cell::new(0));
    let shared = cache.clone();
    sim.host("proxy", async move |_| {
        shared.set(0);
        loop {
            _ = follow(&shared, version).await;
            sleep(secs(1)).await;
        }
    });
    sleep(secs(1)).await;
    sim.chaos(["db", "proxy"], Chaos::ANY);

    sleep(secs(2)).await;
    let change = "update flags set revision = 2; notify flags";
    retry(sim, async || execute(&connect().await?, change).await).await?;
    sleep(secs(1)).await;
    settles(sim, SYMPTOM, 2, async || Ok(cache.get())).await
}

tests!(crate::postgres::installed());
