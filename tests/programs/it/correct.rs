//! Programs that are correct, and that no chaos may blame.

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use redis::AsyncCommands;
use tokio::time::{sleep, timeout};

use crate::disk_faults::{atomic_rename, replace_value, serve_with};
use crate::{REDIS, postgres, secs};

fn sqlite() {
    let open = || -> rusqlite::Result<_> {
        let db = rusqlite::Connection::open("state.db")?;
        db.execute_batch("pragma journal_mode = wal; pragma synchronous = full")?;
        db.execute_batch("create table if not exists state (id primary key, value)")?;
        Ok(db)
    };
    let db = open().unwrap();
    let save = |value: &str| {
        let saved = db
            .execute("replace into state values (1, ?)", [value])
            .and_then(|_| db.execute_batch("pragma wal_checkpoint(truncate)"));
        saved.map_err(std::io::Error::other)
    };
    serve_with(save, || db.query_row("select value from state", [], |row| row.get(0)).unwrap());
}

async fn redis_keeps_its_writes(sim: Sim) -> Result {
    sim.program("cache", crate::redis::server("always")).await;
    sim.chaos("cache", Chaos::ANY);
    let mut acknowledged = 0;
    for _ in 0..2 {
        let increment = async {
            let mut cache = crate::redis::connect("cache").await?;
            Result::<u32>::Ok(timeout(secs(2), cache.incr("n", 1)).await??)
        };
        acknowledged = increment.await.unwrap_or(acknowledged);
        sleep(secs(1)).await;
    }
    sim.heal();
    let read = async || -> Result<Option<u32>> {
        Ok(timeout(secs(2), crate::redis::connect("cache").await?.get("n")).await??)
    };
    assert!(sim.eventually(secs(200), read).await?.unwrap_or(0) >= acknowledged);
    Ok(())
}

async fn postgres_keeps_its_writes(sim: Sim) -> Result {
    sim.program("db", postgres::server()).await;
    sim.chaos("db", Chaos::ANY);
    let mut acknowledged = 0;
    for _ in 0..2 {
        acknowledged += i64::from(postgres::order(None).await.is_ok());
        if let Ok(db) = postgres::connect().await {
            _ = timeout(secs(2), db.batch_execute("checkpoint")).await;
        }
    }
    sim.heal();
    assert!(sim.eventually(secs(200), postgres::count).await? >= acknowledged);
    Ok(())
}

fn search_files(budget: usize) {
    for main in [atomic_rename, sqlite] {
        let test = async |sim| replace_value(sim, Program::function(main), Chaos::ANY).await;
        assert_eq!(sim().budget(budget).search(test).runs, budget);
    }
}

fn search_servers(budget: usize) {
    assert_eq!(sim().budget(budget).search(redis_keeps_its_writes).runs, budget);
    assert_eq!(sim().budget(budget).search(postgres_keeps_its_writes).runs, budget);
}

#[test]
#[ignore = "slow"]
fn atomic_rename_and_sqlite_survive_500_runs() {
    require!();
    search_files(500);
}

#[test]
#[ignore = "slow"]
fn redis_and_postgres_survive_60_runs() {
    require!(REDIS, postgres::installed());
    search_servers(60);
}

#[test]
#[ignore = "slow"]
fn redis_and_postgres_survive_500_runs() {
    require!(REDIS, postgres::installed());
    search_servers(500);
}

#[test]
fn postgres_recovers_rarely_on_a_full_disk() {
    require!(postgres::installed());
    sim().run(async |sim| {
        sim.program("db", postgres::server()).await;
        let db = postgres::connect().await?;
        let full = sim.full_disk("db");
        _ = db.batch_execute("checkpoint").await;
        sleep(secs(45)).await;
        full.end();
        sim.eventually(secs(3), postgres::count).await?;
        let failures = crate::output(sim).lines().filter(|it| it.contains("No space left")).count();
        assert!((1..10).contains(&failures), "{}", crate::output(sim));
        Ok(())
    });
}
