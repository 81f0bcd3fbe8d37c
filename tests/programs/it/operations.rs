//! Upgrades, replicas and failovers of real servers.

use anatomy_cluster::{Chaos, Redis, Result, Sim, sim};
use redis::AsyncCommands;
use tokio::time::sleep;

use crate::postgres::{connect, count, installed, order};
use crate::{REDIS, assert_contains, output, postgres, secs, shell};

#[test]
fn replaced_program_stops_gracefully_and_leaves_its_disk_and_address() {
    require!();
    sim().run(async |sim| {
        let old = "trap 'echo saved >state; exit' TERM; echo up; while :; do sleep 1; done";
        sim.program("api", shell(old).file("version", "1").ready_line("up")).await;
        let address = sim.ip("api");
        let new = shell("sleep 3; echo found $(cat state version); sleep 999").file("version", "2");
        sim.replace("api", new.ready_line("found")).await;
        assert_contains(output(sim), "found saved 2");
        assert_eq!(sim.ip("api"), address);
        sim.restart("api");
        sleep(secs(5)).await;
        assert_eq!(output(sim).matches("found saved 2").count(), 2);
        Ok(())
    });
}

#[test]
fn postgres_replica_follows_and_stays_promoted() {
    require!(installed());
    sim().run(async |sim| {
        sim.program("primary", postgres::server()).await;
        sim.program("standby", postgres::server().replica_of("primary")).await;
        sim.alias("db", "primary");
        order(None).await?;
        sleep(secs(1)).await;
        sim.kill("primary");
        sim.alias("db", "standby");
        assert_eq!(count().await?, 1);
        assert!(order(None).await.is_err());
        sim.promote("standby").await?;
        order(None).await?;
        sim.restart("standby");
        sim.eventually(secs(10), async || order(None).await).await?;
        assert_eq!(count().await?, 3);
        Ok(())
    });
}

async fn increment(url: &str) -> Result<u32> {
    Ok(crate::redis::connect(url).await?.incr("n", 1).await?)
}

#[test]
fn redis_replica_follows_and_stays_promoted() {
    require!(REDIS);
    sim().run(async |sim| {
        let server = crate::redis::server("always").set("requirepass", "a.b");
        sim.program("primary", &server).await;
        increment(":a.b@primary").await?;
        sim.program("standby", server.replica_of("primary")).await;
        assert_contains(increment(":a.b@standby").await.unwrap_err().message(), "read only");
        sim.promote("standby").await?;
        assert_eq!(increment(":a.b@standby").await?, 2);
        sim.restart("standby");
        assert_eq!(sim.eventually(secs(10), async || increment(":a.b@standby").await).await?, 3);
        Ok(())
    });
}

#[test]
fn promotion_needs_a_running_server() {
    require!(REDIS);
    sim().run(async |sim| {
        sim.program("api", shell("echo up; sleep 999").ready_line("up")).await;
        assert_contains(
            sim.promote("api").await.unwrap_err().message(),
            "neither `Postgres` nor `Redis`",
        );
        sim.program("cache", Redis::new()).await;
        sim.kill("cache");
        assert_contains(sim.promote("cache").await.unwrap_err().message(), "cache");
        Ok(())
    });
}

/// Also shows that `heal` does not undo a failover.
async fn await_failover(sim: Sim) {
    sleep(secs(10)).await;
    sim.heal();
}

#[test]
fn postgres_fails_over_after_its_open_write_and_keeps_readers() {
    require!(installed());
    sim().schedule("fail over db after its 1st read from test executing insert").run(async |sim| {
        sim.program("db", postgres::server()).await;
        let old = connect().await?;
        sim.chaos("db", &[Chaos::Failover]);
        old.batch_execute("begin").await?;
        old.batch_execute("insert into orders (item) values ('tea')").await?;
        sleep(secs(1)).await;
        old.batch_execute("commit").await?;
        await_failover(sim).await;
        assert_eq!(old.query_one("select count(*) from orders", &[]).await?.get::<_, i64>(0), 1);
        for write in [
            "DELETE from orders",
            "INSERT into orders default values",
            "UPDATE orders set id = 2",
            "TRUNCATE orders",
        ] {
            for start in ["", "begin read write;"] {
                let error = old.batch_execute(&format!("{start}{write}")).await.unwrap_err();
                let message = error.as_db_error().ok_or("it is no reply")?.message();
                assert_contains(message, write.split(' ').next().unwrap());
                assert_contains(message, "in a read-only transaction");
                old.batch_execute("rollback").await?;
            }
        }
        order(None).await?;
        sim.power_off("db");
        sim.power_on("db");
        sim.eventually(secs(10), async || order(None).await).await?;
        assert_eq!(count().await?, 3);
        Ok(())
    });
}

#[test]
fn redis_fails_over_with_its_data_even_without_persistence() {
    require!(REDIS);
    for server in [Redis::new().set("save", ""), crate::redis::server("everysec")] {
        sim().schedule("fail over cache after its 1st read from test").run(async |sim| {
            sim.program("cache", &server).await;
            let mut old = crate::redis::connect("cache").await?;
            sim.chaos("cache", &[Chaos::Failover]);
            assert_eq!(old.incr::<_, _, u32>("n", 1).await?, 1);
            await_failover(sim).await;
            assert_contains(old.incr::<_, _, u32>("n", 1).await.unwrap_err(), "read only");
            assert_eq!(increment("cache").await?, 2);
            Ok(())
        });
    }
}

#[test]
#[ignore = "slow"]
fn failover_among_other_faults_loses_no_write() {
    require!(installed());
    sim().budget(60).search(async |sim| {
        sim.program("db", postgres::server()).await;
        sim.chaos("db", &[Chaos::Failover, Chaos::NewAddress, Chaos::PowerLoss]);
        for key in ["a", "b"] {
            sim.eventually(secs(200), async || order(Some(key)).await).await?;
        }
        sim.heal();
        assert_eq!(sim.eventually(secs(60), count).await?, 2);
        Ok(())
    });
}
