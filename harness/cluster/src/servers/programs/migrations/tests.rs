use std::fs;

use super::*;

const REMEDY: &str = "run the tool";

const DBMATE: &str = "-- migrate:up\na;\n-- migrate:down\nb;\n";

/// Each file is a path, or a path, `=` and its content.
fn read_files(files: &[&str]) -> Result<Vec<Migration>, String> {
    let directory = tempfile::tempdir().unwrap();
    for file in files {
        let (name, content) = file.split_once('=').unwrap_or((file, "sql;"));
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let prefix = format!("{}/", directory.path().display());
    read(directory.path(), REMEDY).map_err(|error| error.replace(&prefix, ""))
}

#[track_caller]
fn assert_order(files: &[&str], expected: &str) {
    let files = read_files(files).unwrap().into_iter().map(|migration| migration.file);
    assert_eq!(Vec::from_iter(files).join(" "), expected);
}

/// Returns the queries, without those that set or check the session.
fn sent(files: &[&str]) -> Vec<String> {
    let queries = read_files(files).unwrap().into_iter().flat_map(|migration| migration.queries);
    let queries = queries.map(|(Query::Whole(sql) | Query::Split(sql))| sql);
    queries.filter(|query| !query.starts_with("set ") && !query.starts_with("do ")).collect()
}

#[test]
fn each_tool_has_its_own_files_and_order() {
    assert_order(
        &["10_scale_down.sql", "9_a.sql", "README.md", ".gitkeep", "fixtures/1_users.sql"],
        "9_a.sql 10_scale_down.sql",
    );
    assert_order(&["10_b.up.sql", "9_a.up.sql", "9_a.down.sql"], "9_a.up.sql 10_b.up.sql");
    assert_order(
        &[&format!("9_a.sql={DBMATE}"), &format!("10-b.sql={DBMATE}"), "schema.sql"],
        "10-b.sql 9_a.sql",
    );
    assert_order(
        &["2021-06-01-000000_b/up.sql", "20200101000000_a/up.sql", "data.sql", ".old/up.sql"],
        "20200101000000_a/up.sql 2021-06-01-000000_b/up.sql",
    );
    assert_order(&["9_a/up.sql", "9_a/down.sql", "10_b/up.sql"], "10_b/up.sql 9_a/up.sql");
    assert_order(
        &["2024_b/migration.sql", "0_init/migration.sql", "migration_lock.toml"],
        "0_init/migration.sql 2024_b/migration.sql",
    );
    assert_order(
        &["V10__c.sql", "old/V9__b.sql", "V1__a.sql", "README.md"],
        "V1__a.sql old/V9__b.sql V10__c.sql",
    );
}

#[test]
fn only_the_tools_own_marker_turns_the_transaction_off() {
    for sql in ["-- not concurrently\na", "a\n-- no-transaction", "-- transaction:false"] {
        assert_eq!(sent(&[&format!("1_a.sql={sql}")]), ["begin", sql, "commit"]);
    }
    let marked = "-- no-transaction\na";
    assert_eq!(sent(&[&format!("1_a.sql={marked}")]), [marked]);
    assert_eq!(sent(&[&format!("V1__a.sql={marked}")]), ["begin", marked, "commit"]);
    assert_eq!(sent(&[&format!("1/up.sql={marked}")]), ["begin", marked, "commit"]);
    assert_eq!(sent(&["1/up.sql=a", "1/metadata.toml=# Slow.\nrun_in_transaction = false"]), ["a"]);
    assert_eq!(sent(&["1/migration.sql=a", "migration_lock.toml"]), ["a"]);
}

#[test]
fn only_the_up_section_of_dbmate_runs() {
    assert_eq!(sent(&[&format!("1_a.sql={DBMATE}")]), ["begin", "-- migrate:up\na;\n", "commit"]);
    let up = "--migrate:up transaction:false\r\na;\r\n";
    assert_eq!(sent(&[&format!("1_a.sql=-- Title\r\n{up}-- migrate:down\r\nb;")]), [up]);
}

#[test]
fn refusal_names_the_file_the_cause_and_the_remedy() {
    let agreement = "refinery and Flyway agree only";
    // The last file is the one to blame.
    for (files, cause) in [
        (&["1_a.sql", "1_a_down.sql"][..], "the same version as 1_a.sql"),
        (&["1_a.sql", "2_b.go"], "not named like"),
        (&["1_a.sql", "2_b.SQL"], "not named like"),
        (&["1_a.sql", "seed_data.sql"], "not named like"),
        (&["1_a.up.sql", "2_b.sql"], "golang-migrate does not"),
        (&["1_a.sql", "V2__b.sql"], "another tool than 1_a.sql"),
        (&["1_a.sql=\u{feff}a"], "byte order mark"),
        (&["1_a.sql=-- +goose Up"], "goose"),
        (&["1_a.sql=a;\n---- create above / drop below ----\nb;"], "tern"),
        (&["0000_a.sql", "meta/_journal.json"], "Drizzle"),
        (&[&format!("1_a.sql={DBMATE}"), "2_b.sql"], "another tool than 1_a.sql"),
        (&[&format!("1_a.sql=z;\n{DBMATE}")], "no statement before"),
        (&["1_a.sql=-- migrate:up\na;"], "one `-- migrate:down`"),
        (&[&format!("1_a.sql=-- migrate:up\n{DBMATE}")], "after each `-- migrate:up`"),
        (&[&format!("1_a.sql={DBMATE}"), &format!("1_b.sql={DBMATE}")], "the same version"),
        (&["1_a/up.sql", "2_b/Up.SQL"], "has no up.sql"),
        (&["1-1_a/up.sql", "11_b/up.sql"], "the same version"),
        (&["1_a/up.sql="], "empty"),
        (&["1_a/up.sql", "1_a/metadata.toml="], "run_in_transaction"),
        (&["migration_lock.toml", "10_b/migration.sql", "1_a/migration.sql"], "before 10_b"),
        (&["V1__a.sql", "U2__b.sql"], agreement),
        (&["V1__a.sql", "V2__b.rs"], agreement),
        (&["V1__a.sql", "V2__b.java"], agreement),
        (&["V1__a.sql", "V1__a.sql.conf"], agreement),
        (&["V1__a.sql", "B1__all.sql"], agreement),
        (&["V1__a.sql", "R__view.sql"], agreement),
        (&["V1__a.sql", "beforeClean.sql"], agreement),
        (&["V1_1__a.sql"], agreement),
        (&["V1__a-b.sql"], agreement),
        (&["V1__a.sql", ".old/V2__b.sql"], "hidden"),
        (&["V1__a.sql=grant all on t to ${user}"], "placeholder"),
    ] {
        let error = read_files(files).unwrap_err();
        let file = files.last().unwrap().split('=').next().unwrap();
        assert!(error.starts_with(&format!("cannot apply {file}: ")), "{files:?}: {error}");
        assert!(error.contains(cause) && error.ends_with(REMEDY), "{files:?}: {error}");
    }
}

#[test]
fn unusable_directory_is_an_error() {
    for file in ["notes.txt", "schema.sql", "1_a.down.sql", "1_a/migration.sql"] {
        assert!(read_files(&[file]).unwrap_err().contains("has no migrations of"), "{file}");
    }
    assert!(read_files(&["1_a.sql=a\0b\0"]).unwrap_err().starts_with("1_a.sql: line 1 "));
    assert!(read(Path::new("missing"), REMEDY).unwrap_err().starts_with("cannot read missing: "));
}
