//! `Chaos::DatabaseError` reaches the statements of real drivers, or says that it cannot.

use anatomy_cluster::{Chaos, Postgres, Program, Result, Sim, sim};
use bytes::Bytes;
use futures_util::SinkExt;
use tokio_postgres::Client;

use crate::assert_contains;
use crate::postgres::{connect, installed, server};

/// `.ci/executables` installs it.
const WITH_DRIVERS: &str = "with-drivers";
const ACTIONS: [&str; 2] = ["cancel", "end the session at"];

/// Returns the SQLSTATE of a statement on a connection that `earlier` has used, and that of the next one.
fn states(sql: &str, earlier: impl AsyncFn(&Client) -> Result + Sync) -> String {
    let test = async |sim: Sim| {
        sim.program("db", server()).await;
        let db = connect().await?;
        earlier(&db).await?;
        sim.chaos("db", &[Chaos::DatabaseError]);
        let results = [db.execute_typed(sql, &[]).await, db.execute("select 1", &[]).await];
        Ok(results
            .map(|it| {
                it.map_or_else(|it| it.code().unwrap().code().to_owned(), |_| "ok".to_owned())
            })
            .join(" "))
    };
    sim().schedule("cancel the 1st message to db from test executing insert orders").run(test).value
}

#[test]
fn statement_is_cancelled_whatever_comes_before_it() {
    require!(installed());
    let insert = "insert into orders default values";
    let copy = async |db: &Client| {
        let mut sink = std::pin::pin!(db.copy_in("copy orders (id) from stdin").await?);
        sink.send(Bytes::from("1\n")).await?;
        Ok(_ = sink.finish().await?)
    };
    let large =
        async |db: &Client| Ok(_ = db.query("select $1::text", &[&"a".repeat(5 << 20)]).await?);
    let long = format!("insert into orders (item) values ('{}')", "a".repeat(30_000));
    let all = [
        states(&format!("/* app='shop' */ {insert}"), async |_| Ok(())),
        states(insert, copy),
        states(insert, large),
        states(&long, async |_| Ok(())),
    ];
    assert_eq!(all, ["57014 ok"; 4]);
}

/// Returns what a client prints if its first statement is cancelled, and if that ends its session.
fn outputs(client: &Program) -> [String; 2] {
    ACTIONS.map(|action| {
        let pin = format!("{action} the 1st message to db from app executing insert orders");
        let run = sim().schedule(&pin).run(async |sim| {
            sim.program("db", server()).await;
            sim.chaos("db", &[Chaos::DatabaseError]);
            let client = client.clone();
            sim.client("app", async move |env| client.output(&env).await).await
        });
        Vec::from_iter(run.value.split_whitespace()).join(" ")
    })
}

#[test]
#[ignore = "slow"]
fn first_statement_of_a_jdbc_transaction_gets_an_error() {
    require!(installed(), WITH_DRIVERS, "java");
    let source = r#"void main() throws Exception {
        var db = java.sql.DriverManager.getConnection("jdbc:postgresql://db/postgres?user=postgres");
        db.setAutoCommit(false);
        for (int id = 0; id < 2; id++) {
            try (var insert = db.prepareStatement("insert into orders (id) values (?)")) {
                insert.setInt(1, id);
                insert.executeUpdate();
                db.commit();
                IO.println("ok");
            } catch (java.sql.SQLException error) {
                IO.println(error.getSQLState());
                if (db.isClosed()) return;
                db.rollback();
            }
        }
    }"#;
    let client = Program::new(WITH_DRIVERS)
        .args(["java", "-Xshare:auto", "Main.java"])
        .file("Main.java", source);
    assert_eq!(outputs(&client), ["57014 ok", "57P01"]);
}

#[test]
#[ignore = "slow"]
fn first_execution_in_asyncpg_gets_an_error() {
    require!(installed(), WITH_DRIVERS, "python3");
    let source = "import asyncio, asyncpg, sys
async def main():
    db = await asyncpg.connect('postgres://postgres@db', statement_cache_size=int(sys.argv[1]))
    for id in range(2):
        try:
            print(await db.execute('insert into orders (id) values ($1)', id))
        except (asyncpg.PostgresError, asyncpg.InterfaceError) as error:
            print(getattr(error, 'sqlstate', 'closed'))
asyncio.run(main())";
    for cache in ["0", "100"] {
        let [cancelled, ended] =
            outputs(&Program::new(WITH_DRIVERS).args(["python3", "-c", source, cache]));
        assert_eq!(cancelled, "57014 INSERT 0 1");
        assert!(ended.ends_with(" closed"), "{ended}");
    }
}

#[test]
#[ignore = "slow"]
fn first_execution_in_postgres_js_gets_an_error() {
    require!(installed(), WITH_DRIVERS, "node");
    let source = "const db = require('postgres').default('postgres://postgres@db/postgres', {max: 1, fetch_types: false});
        const insert = id => db`insert into orders (id) values (${id})`.then(() => 'ok', error => error.code);
        insert(1).then(async first => { console.log(first, await insert(2)); process.exit() })";
    let [cancelled, ended] = outputs(&Program::new(WITH_DRIVERS).args(["node", "-e", source]));
    assert_eq!(cancelled, "57014 ok");
    assert!(!ended.starts_with("ok"), "{ended}");
}

#[test]
fn summary_names_a_statement_that_no_error_can_replace() {
    require!(installed());
    let summary = sim().budget(4).search(async |sim| {
        sim.program("db", Postgres::new()).await;
        let db = connect().await?;
        sim.chaos("db", &[Chaos::DatabaseError]);
        _ = db.batch_execute("select 1").await;
        // The server begins to read it before the client has written its end.
        _ = db.batch_execute(&format!("select length('{}')", "a".repeat(5 << 20))).await;
        Ok(())
    });
    let summary = summary.to_string();
    assert_contains(&summary, "left out: DatabaseError for select length('aaa");
    assert_eq!(summary.matches("left out").count(), 1, "{summary}");
}

#[test]
fn report_and_pin_have_no_password() {
    require!(installed());
    let result = sim().budget(10).try_search(async |sim| {
        sim.program("db", Postgres::new().set("log_statement", "all")).await;
        sim.chaos("db", &[Chaos::DatabaseError]);
        Ok(connect().await?.batch_execute("create role ab password 'correcthorse'").await?)
    });
    let report = result.unwrap_err().to_string();
    assert_contains(&report, "executing create role password");
    assert!(!report.contains("correcthorse"), "{report}");
}
