//! sqlx#4393: if `Pool::begin` is cancelled, the connection returns to the pool inside a transaction.
//! Later writes on it are acknowledged, but never committed.

use std::time::Duration;

use anatomy_cluster::{Chaos, Postgres, Result, Sim, sim};
use tokio::time::{sleep, timeout};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(300);

/// Defines the same test for a release of sqlx. Nothing in it aims at the `BEGIN`.
macro_rules! acknowledged_rows_are_stored {
    ($name:ident, $sqlx:ident) => {
        async fn $name(sim: Sim) -> Result {
            use $sqlx::postgres::{PgConnection, PgPoolOptions};
            use $sqlx::{Connection, query, query_scalar};

            let postgres = Postgres::new().sql("create table visits (page text)");
            let url = postgres.url("db");
            sim.program("db", postgres).await;
            let pool = PgPoolOptions::new().max_connections(1).connect(&url).await?;
            sim.chaos("db", Chaos::ANY);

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

#[test]
fn search_finds_the_bug_in_0_8_6_and_its_schedule_passes_in_0_9_1() {
    let failure = sim().try_search(with_old_release).unwrap_err();
    println!("{failure}");
    assert!(failure.message.contains("an acknowledged row is missing"), "{failure}");
    sim().schedule(&failure.schedule().to_string()).search(with_fixed_release);
}

#[test]
fn search_passes_0_9_1() {
    sim().search(with_fixed_release);
}
