//! sqlx#4393: if `Pool::begin` is cancelled, the connection returns to the pool inside a transaction.
//! Later writes on it are acknowledged, but never committed.

use std::time::Duration;

use anatomy_cluster::{Chaos, Postgres, Result, Sim, sim};
use tokio::time::{sleep, timeout};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_mins(5);

/// Defines the same test for a release of sqlx. Nothing in it aims at the `BEGIN`.
macro_rules! acknowledged_rows_are_stored {
    ($name:ident, $sqlx:ident) => {
        async fn $name(sim: Sim, kinds: &[Chaos]) -> Result {
            use $sqlx::postgres::{PgConnection, PgPoolOptions};
            use $sqlx::{Connection, query, query_scalar};

            let postgres = Postgres::new().sql("create table visits (page text)");
            let url = postgres.url("db");
            sim.program("db", postgres).await;
            let pool = PgPoolOptions::new().max_connections(1).connect(&url).await?;
            sim.chaos("db", kinds);

            let in_transaction = async {
                let mut transaction = pool.begin().await?;
                query("insert into visits values ('cart')").execute(&mut *transaction).await?;
                transaction.commit().await
            };
            _ = timeout(REQUEST_TIMEOUT, in_transaction).await;
            sleep(REQUEST_TIMEOUT).await;
            sim.heal();

            let insert = || query("insert into visits values ('home')").execute(&pool);
            sim.eventually(PATIENCE, async || Ok(insert().await?)).await?;
            let mut other = PgConnection::connect(&url).await?;
            let count = query_scalar("select count(*) from visits where page = 'home'");
            let stored: i64 = count.fetch_one(&mut other).await?;
            assert!(stored > 0, "an acknowledged row is missing");
            Ok(())
        }
    };
}

acknowledged_rows_are_stored!(with_old_release, sqlx_old);
acknowledged_rows_are_stored!(with_fixed_release, sqlx);

/// A power loss shows another bug, which both releases have.
fn other_kinds() -> Vec<Chaos> {
    Chaos::ANY.iter().copied().filter(|kind| *kind != Chaos::PowerLoss).collect()
}

#[test]
fn search_finds_the_bug_in_0_8_6_and_its_schedule_passes_in_0_9_1() {
    let failure =
        sim().try_search(async |sim| with_old_release(sim, &other_kinds()).await).unwrap_err();
    assert!(failure.message.contains("an acknowledged row is missing"), "{failure}");
    let pinned = sim().schedule(&failure.schedule().to_string());
    pinned.search(async |sim| with_fixed_release(sim, &other_kinds()).await);
}

#[test]
fn search_passes_0_9_1() {
    sim().search(async |sim| with_fixed_release(sim, &other_kinds()).await);
}

/// The pool pings a returned connection without a timeout, and sqlx does not turn on TCP keepalive.
#[test]
fn power_loss_takes_a_connection_from_the_pool_forever() {
    let search = sim().try_search(async |sim| with_fixed_release(sim, &[Chaos::PowerLoss]).await);
    let failure = search.unwrap_err();
    assert!(failure.message.contains("pool timed out"), "{failure}");
}
