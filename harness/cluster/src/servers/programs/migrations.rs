//! Reads a directory of SQL migrations. A fuzz target includes this file, so it imports nothing from this crate.

use std::fs;
use std::path::Path;

use harness_env::text::decode;

/// The lines at which dbmate, goose and sql-migrate start to undo a migration, without spaces.
const DOWN_MARKERS: [&str; 3] = ["--migrate:down", "--+goosedown", "--+migratedown"];
/// What sqlx, dbmate, goose and sql-migrate write to turn the transaction off, and the SQL that needs it.
const NO_TRANSACTION: [&str; 4] =
    ["no-transaction", "transaction:false", "notransaction", "concurrently"];
/// The files of Diesel and Prisma, which have a directory for each migration.
const NESTED: [&str; 2] = ["up.sql", "migration.sql"];

/// SQL that runs when a database is prepared.
#[derive(Debug, PartialEq, Eq)]
pub struct Script {
    /// A file name, for error messages.
    pub name: String,
    pub text: String,
    pub is_transaction: bool,
}

/// Returns the migrations in the order of their versions.
pub fn read(directory: &Path) -> Result<Vec<Script>, String> {
    let unreadable = |path: &Path, error| format!("cannot read {}: {error}", path.display());
    let mut scripts = Vec::new();
    for entry in fs::read_dir(directory).map_err(|error| unreadable(directory, error))? {
        let entry = entry.map_err(|error| unreadable(directory, error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let nested = NESTED.iter().map(|file| entry.path().join(file)).find(|path| path.exists());
        let Some(path) = nested.or(is_migration(&name).then(|| entry.path())) else { continue };
        let bytes = fs::read(&path).map_err(|error| unreadable(&path, error))?;
        let text = decode(&bytes).map_err(|error| format!("{}: {error}", path.display()))?;
        scripts.push(Script::migration(name, &text));
    }
    if scripts.is_empty() {
        return Err(format!("{} contains no migrations (*.sql or */up.sql)", directory.display()));
    }
    scripts.sort_by_cached_key(|script| {
        let version = version(&script.name);
        (version.is_empty(), version, script.name.clone())
    });
    Ok(scripts)
}

impl Script {
    /// Takes the part of a file that applies the migration.
    pub fn migration(name: String, text: &str) -> Self {
        let compact = |line: &str| line.split_whitespace().collect::<String>().to_ascii_lowercase();
        let is_down =
            |line: &str| DOWN_MARKERS.iter().any(|marker| compact(line).starts_with(marker));
        let lines = text.split_inclusive(['\n', '\r']);
        let text: String = lines.take_while(|line| !is_down(line)).collect();
        let compacted = compact(&text);
        let is_transaction = !NO_TRANSACTION.iter().any(|marker| compacted.contains(marker));
        Script { name, text, is_transaction }
    }
}

fn is_migration(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // Flyway's undo scripts are named like `U2__name.sql`.
    let is_undo = name.strip_prefix('u').is_some_and(|rest| !version(rest).is_empty());
    name.ends_with(".sql") && !name.ends_with(".down.sql") && !name.starts_with('.') && !is_undo
}

/// Returns the numbers at the start of a name such as `V1.2__name` or `2024-01-31-120000_name`.
pub fn version(name: &str) -> Vec<u128> {
    let parts = name.trim_start_matches(['V', 'v']).split(|letter: char| !letter.is_alphanumeric());
    parts.map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_files(files: &[(&str, &[u8])]) -> Result<Vec<Script>, String> {
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        read(directory.path())
    }

    #[test]
    fn migrations_are_ordered_by_version_and_others_are_skipped() {
        for (files, expected) in [
            (
                "10_c.sql 9_b.up.sql 9_b.down.sql 1_a.SQL README.md ._1_a.sql",
                "1_a.SQL 9_b.up.sql 10_c.sql",
            ),
            (
                "V1.10__b.sql V1.2__a.sql R__view.sql U1.2__a.sql",
                "V1.2__a.sql V1.10__b.sql R__view.sql",
            ),
            (
                "2024-02-01_b/up.sql 2024-01-31_a/up.sql 2024-01-31_a/down.sql",
                "2024-01-31_a 2024-02-01_b",
            ),
            ("2_b/migration.sql 1_a/migration.sql lock.toml", "1_a 2_b"),
            ("users.sql orders.sql", "orders.sql users.sql"),
        ] {
            let files = Vec::from_iter(files.split(' ').map(|name| (name, &b""[..])));
            let names = read_files(&files).unwrap().into_iter().map(|script| script.name);
            assert_eq!(Vec::from_iter(names).join(" "), expected);
        }
    }

    #[test]
    fn only_the_up_section_runs() {
        for down in ["-- migrate:down", "-- +goose Down", "--  +migrate Down notransaction"] {
            let script = Script::migration(String::new(), &format!("up;\r\n{down}\r\ndown;"));
            assert_eq!((script.text.as_str(), script.is_transaction), ("up;\r\n", true));
        }
        assert_eq!(Script::migration(String::new(), "up;\r-- migrate:down\rdown;").text, "up;\r");
        for text in [
            "-- no-transaction\nvacuum;",
            "-- +goose NO TRANSACTION",
            "CREATE INDEX CONCURRENTLY i",
        ] {
            assert!(!Script::migration(String::new(), text).is_transaction, "{text}");
        }
    }

    #[test]
    fn byte_order_mark_is_not_part_of_the_sql() {
        for marked in [&b"\xef\xbb\xbfa"[..], b"\xff\xfea\0"] {
            assert_eq!(read_files(&[("1.sql", marked)]).unwrap()[0].text, "a");
        }
    }

    #[test]
    fn unusable_directory_is_an_error() {
        assert!(read_files(&[("notes.txt", b"")]).unwrap_err().contains("contains no migrations"));
        for unmarked in [&b"caf\xe9"[..], b"a\0b\0"] {
            let error = read_files(&[("1.sql", unmarked)]).unwrap_err();
            assert!(error.contains("1.sql: line 1 ") && error.ends_with("as UTF-8"), "{error}");
        }
        assert!(read(Path::new("missing")).unwrap_err().starts_with("cannot read missing: "));
    }
}
