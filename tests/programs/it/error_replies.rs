//! `Chaos::DatabaseError`, and what a report says about PostgreSQL's connections.

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::time::{sleep, timeout};

use crate::postgres::{connect, count, installed, server};
use crate::{assert_contains, secs};

/// Returns the SQLSTATEs of a statement in a transaction, of the next one, and of one after the rollback.
async fn states(sim: Sim) -> Result<String> {
    sim.program("db", server().sql("create role guest; grant all on orders to guest")).await;
    let db = connect().await?;
    let insert = db.prepare("insert into orders (id) values ($1)").await?;
    sim.chaos("db", &[Chaos::DatabaseError]);
    db.batch_execute("begin; set local role guest").await?;
    let mut results = vec![db.execute(&insert, &[&1]).await, db.execute(&insert, &[&2]).await];
    _ = db.batch_execute("rollback").await;
    results.push(db.execute(&insert, &[&3]).await);
    let states = results.iter().map(|result| match result {
        Ok(_) => "ok",
        Err(error) => error.code().map_or("closed", |state| state.code()),
    });
    Ok(format!("{}, with {} rows", Vec::from_iter(states).join(" "), count().await?))
}

#[test]
fn server_cancels_a_cached_statement_or_ends_its_session() {
    require!(installed());
    for (action, expected) in [
        ("cancel", "57014 25P02 ok, with 1 rows"),
        ("end the session at", "57P01 closed closed, with 0 rows"),
    ] {
        let pin = format!("{action} the 1st message to db from test executing insert orders");
        assert_eq!(sim().schedule(&pin).run(states).value, expected);
    }
}

#[test]
fn report_names_those_that_wait_on_a_dead_connection() {
    require!(installed());
    for (victim, sql, expected) in [
        (
            "db",
            "select pg_sleep(9)",
            "api still waits for a reply on a connection that db has lost",
        ),
        ("api", "begin", "db still has a transaction open on a connection that api has lost"),
        ("db", "select 1", ""),
    ] {
        let failure = sim().try_run(async |sim| -> Result {
            sim.program("db", server()).await;
            sim.host("api", async move |_| {
                let db = connect().await?;
                db.batch_execute(sql).await?;
                std::future::pending().await
            });
            sleep(secs(1)).await;
            sim.power_off(victim);
            timeout(secs(30), std::future::pending()).await?
        });
        let report = failure.unwrap_err().to_string();
        assert_contains(&report, expected);
        assert_eq!(report.contains("on a connection that"), !expected.is_empty(), "{report}");
    }
}
