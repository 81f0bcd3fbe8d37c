//! The setup of PostgreSQL: migrations, the user's commands, and settings.

use std::fs;
use std::os::unix::fs::symlink;

use anatomy_cluster::{Postgres, Program, sim};
use tempfile::TempDir;
use tokio_postgres::NoTls;

use crate::postgres::installed;
use crate::{assert_contains, rerun, shell};

const TABLES: &str = "select string_agg(tablename, ' ' order by tablename) from pg_tables where schemaname = 'public'";

fn directory(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    directory
}

/// Returns the text that a query selects, or why the server has not started.
fn select(server: &Postgres, query: &str) -> Result<String, String> {
    let run = sim().try_run(async |sim| {
        sim.program("db", server).await;
        let (client, connection) = tokio_postgres::connect(&server.url("db"), NoTls).await?;
        tokio::spawn(connection);
        Ok(client.query_one(query, &[]).await?.get(0))
    });
    run.map(|run| run.value).map_err(|failure| failure.message)
}

#[test]
fn server_receives_each_migration_unchanged_on_one_connection() {
    require!(installed());
    // psql would replace the variable and send three queries. No argument could hold the comment.
    let text = format!(
        "insert into seen select current_query();\r\n\nselect (array[1])[:PORT] from (select 1 port) t;\n\
         select '\\n é', $$`'$$; -- {}\n\n",
        "x".repeat(200_000)
    );
    let migrations = directory(&[
        ("1_it's temporary.sql", "create temporary table seen (query text)"),
        ("2_odd.sql", &text),
        ("3_empty.sql", ""),
        ("10_keep.sql", "create table kept as table seen"),
    ]);
    let seen = select(&Postgres::new().migrations(migrations.path()), "table kept").unwrap();
    assert!(seen == text, "the server has received {} of {} bytes", seen.len(), text.len());
}

#[test]
#[ignore = "slow"]
fn migrations_that_only_one_tool_of_a_layout_accepts_are_applied() {
    require!(installed());
    let (table, index) =
        ("create table a as select 1 id;\n", "create index concurrently on a (id);\n");
    let sections = format!(
        "-- migrate:up\n{table}-- migrate:down\nx\n-- migrate:up transaction:false\n{index}-- migrate:down"
    );
    for (files, expected) in [
        (&[("1_a.up.sql", table), ("2_b.up.sql", index)][..], "1 1"),
        (&[("1_a/migration.sql", &format!("{table}{index}")), ("migration_lock.toml", "")], "1 1"),
        (&[("1_a.sql", &sections)], "1 1"),
        (&[("V1__a.sql", &format!("{table}COPY a (id) FROM stdin;\n2\n3\n\\.\n"))], "3 0"),
    ] {
        let (directory, query) = (
            directory(files),
            "select count(*) || ' ' || (select count(*) from pg_indexes where tablename = 'a') from a",
        );
        assert_eq!(select(&Postgres::new().migrations(directory.path()), query).unwrap(), expected);
    }
}

#[test]
fn transactions_and_sessions_follow_the_tool() {
    require!(installed());
    let sqlx = directory(&[
        ("1_table.sql", "create table a as select current_setting('timezone') zone"),
        ("2_lock.sql", "-- Keeps others from writing concurrently.\nlock table a"),
        ("3_index.sql", "-- no-transaction\ncreate index concurrently on a (zone)"),
    ]);
    let diesel = directory(&[
        ("1_vacuum/up.sql", "vacuum a"),
        ("1_vacuum/metadata.toml", "run_in_transaction = false"),
    ]);
    let server = Postgres::new().set("timezone", "Asia/Tokyo");
    let server = server.migrations(sqlx.path()).migrations(diesel.path());
    assert_eq!(select(&server, "table a").unwrap(), "UTC");
}

#[test]
#[ignore = "slow"]
fn failed_migration_names_its_file_and_the_remedy() {
    require!(installed());
    for (file, sql, cause) in [
        ("1_psql.sql", "\\set a 1", "syntax error at or near \"\\\""),
        ("V1__vacuum.sql", "vacuum", "cannot run inside a transaction block"),
        ("V1__path.sql", "set search_path = other", "only some tools reset"),
    ] {
        let migrations = directory(&[(file, sql)]);
        let error = select(&Postgres::new().migrations(migrations.path()), TABLES).unwrap_err();
        [file, cause, "`Postgres::prepare`"].iter().for_each(|part| assert_contains(&error, part));
    }
}

/// Connects like a service's own `migrate` subcommand.
#[tokio::main(flavor = "current_thread")]
async fn migrate() -> anatomy_cluster::Result {
    let url = std::env::var("DATABASE_URL")?;
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    Ok(client.batch_execute(&fs::read_to_string("given.sql")?).await?)
}

#[test]
fn commands_run_in_order_with_their_own_arguments_variables_and_files() {
    require!(installed(), "psql");
    let package = directory(&[("last.sql", "update t set a = a || ' ' || :'word'")]);
    let psql = shell(r#"psql -v ON_ERROR_STOP=1 -v word="$0 $WORD" -f last.sql"#)
        .arg("it's")
        .env("WORD", "$last")
        .current_dir(package.path());
    let server = Postgres::new()
        .user("the owner")
        .database("a/b")
        .set("port", 1)
        .sql("create table t (a text)")
        .prepare(Program::function(migrate).file("given.sql", "insert into t values ('first')"))
        .sql("update t set a = upper(a)")
        .prepare(psql);
    assert_eq!(select(&server, "table t").unwrap(), "FIRST it's $last");
}

#[test]
fn failed_or_missing_command_fails_the_test() {
    require!(installed());
    let error = |command| select(&Postgres::new().prepare(command), TABLES).unwrap_err();
    assert_contains(
        error(shell("echo dirty version; exit 3")),
        "exit status 3\n  dirty version\n  sh has failed",
    );
    assert_contains(error(Program::new("no-such-tool")), "no-such-tool is not on the PATH");
}

#[test]
fn only_settings_that_cannot_block_the_setup_apply_during_it() {
    require!(installed());
    let server = Postgres::new()
        .set("synchronous_standby_names", "*")
        .set("default_transaction_read_only", "on")
        .set("statement_timeout", "1s")
        .set("search_path", "app")
        .database("shop")
        .sql("select pg_sleep(2); create schema app; create table t as select 'made' a");
    let query = "select a || ' ' || current_setting('transaction_read_only') from app.t";
    assert_eq!(select(&server, query).unwrap(), "made on");
}

#[test]
#[ignore = "slow"]
fn database_follows_a_file_that_its_script_includes() {
    require!(installed());
    // A program has its own /tmp.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let included = directory.path().join("tables.sql");
    let server = Postgres::new().sql(format!("\\include {}", included.display()));
    for table in ["old", "new"] {
        fs::write(&included, format!("create table \"{table}\" ()")).unwrap();
        assert_eq!(select(&server, TABLES).unwrap(), table);
    }
}

#[test]
#[ignore = "slow"]
fn seed_is_the_same_through_links_to_the_server() {
    let random = "select gen_random_uuid()::text";
    if std::env::var_os("CHILD").is_some() {
        return println!("{}", select(&Postgres::new(), random).unwrap());
    }
    require!(installed());
    let links = tempfile::tempdir().unwrap();
    let binaries = "select setting from pg_config where name = 'BINDIR'";
    let binaries = select(&Postgres::new(), binaries).unwrap();
    for name in ["initdb", "postgres"] {
        symlink(format!("{binaries}/{name}"), links.path().join(name)).unwrap();
    }
    let mut child = rerun("migrations::seed_is_the_same_through_links_to_the_server", "");
    let output = child.env("PATH", links.path()).output().unwrap().stdout;
    assert_contains(String::from_utf8(output).unwrap(), &select(&Postgres::new(), random).unwrap());
}
