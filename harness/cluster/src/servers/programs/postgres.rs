//! A recipe for the installed PostgreSQL server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::container::test_path;
use super::migrations::{self, Script};
use super::{Program, percent_encode};

const NOT_INSTALLED: &str = "PostgreSQL is not installed; install the Debian package `postgresql`, \
                             or put the directory with `initdb` and `postgres` on the PATH";
/// Debian installs each major version in a subdirectory of this, and keeps it off the `PATH`.
const DEBIAN_DIRECTORY: &str = "/usr/lib/postgresql";
const DEFAULT_PORT: &str = "5432";

/// Every run restores the disk, so small WAL segments save time.
const INITDB: [&str; 7] = [
    "--auth=trust",
    "--encoding=UTF8",
    "--locale=C.UTF-8",
    "--no-sync",
    "--wal-segsize=1",
    "-D",
    "postgres",
];

/// None of these changes what the server promises about durability.
const DEFAULTS: [(&str, &str); 3] =
    [("listen_addresses", "0.0.0.0"), ("shared_buffers", "16MB"), ("unix_socket_directories", "")];

/// Configures the new cluster, and runs the scripts. The arguments are the user, the database, and
/// then one of psql's flags and a file for each script.
const SETUP: &str = r#"
set -e
export PGHOST=/tmp PGPORT=5432 PGUSER="$1" PGDATA=postgres
database=$2
shift 2
printf 'host %s all all trust\n' all replication >> postgres/pg_hba.conf
# Otherwise crash recovery syncs each file on its own. The setting exists since version 14.
if grep -q recovery_init_sync_method postgres/postgresql.conf; then
    echo 'recovery_init_sync_method = syncfs' >> postgres/postgresql.conf
fi
echo "include '/data/postgres.conf'" >> postgres/postgresql.conf
if ! pg_ctl start -s -l /tmp/log -o '-p 5432 -k /tmp -h "" -c fsync=off'; then
    cat /tmp/log
    exit 1
fi
if [ "$database" != postgres ]; then createdb -- "$database"; fi
while [ $# -gt 0 ]; do
    PGDATABASE=$database psql -X -q -o /dev/null -v ON_ERROR_STOP=1 "$1" -f "$2"
    shift 2
done
pg_ctl stop -s
"#;

/// The installed PostgreSQL server, for [`Sim::program`](crate::Sim::program).
///
/// `initdb` and the SQL run once, and every run starts from a copy of the result. The server keeps
/// its real durability, and accepts any password. Its data is in `/data/postgres`.
///
/// The server is the one whose `initdb` is on the `PATH`, or else the newest of Debian's.
///
/// ```
/// let postgres = anatomy_cluster::Postgres::new().database("shop").sql("create table orders (id serial)");
/// assert_eq!(postgres.url("db"), "postgres://postgres@db:5432/shop");
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to `Sim::program`"]
#[non_exhaustive]
pub struct Postgres {
    user: String,
    database: String,
    settings: BTreeMap<String, String>,
    sources: Vec<Source>,
}

#[derive(Clone, Debug)]
enum Source {
    Sql(String),
    Migrations(PathBuf),
}

impl Default for Postgres {
    fn default() -> Self {
        Postgres {
            user: "postgres".to_owned(),
            database: "postgres".to_owned(),
            settings: DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            sources: Vec::new(),
        }
    }
}

impl Postgres {
    /// Returns a server whose superuser and database are both named `postgres`.
    pub fn new() -> Self {
        Postgres::default()
    }

    /// Sets the name of the superuser.
    pub fn user(self, name: &str) -> Self {
        Postgres { user: name.to_owned(), ..self }
    }

    /// Creates a database, which the SQL and the [URL](Self::url) then use.
    pub fn database(self, name: &str) -> Self {
        Postgres { database: name.to_owned(), ..self }
    }

    /// Sets a parameter of `postgresql.conf`, such as `synchronous_commit`.
    ///
    /// # Panics
    /// If the name contains anything but letters, digits, `_` and `.`.
    #[track_caller]
    pub fn set(mut self, name: &str, value: impl ToString) -> Self {
        let is_valid =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.".contains(&byte));
        assert!(is_valid && !name.is_empty(), "{name:?} is not the name of a PostgreSQL parameter");
        self.settings.insert(name.to_ascii_lowercase(), value.to_string());
        self
    }

    /// Adds a script that `psql` runs before the first start. An error fails the test.
    pub fn sql(mut self, sql: impl Into<String>) -> Self {
        self.sources.push(Source::Sql(sql.into()));
        self
    }

    /// Adds the migrations in a directory, in the order of their versions. A relative path starts at
    /// your package.
    ///
    /// It reads the layouts of sqlx, Diesel, refinery, Flyway, Prisma, dbmate and goose. It does not
    /// fill their tables of applied migrations, so leave it out if your service migrates at its start.
    pub fn migrations(mut self, directory: impl Into<PathBuf>) -> Self {
        self.sources.push(Source::Migrations(directory.into()));
        self
    }

    /// Returns the URL of the database when the server runs on `host`.
    pub fn url(&self, host: &str) -> String {
        let port = self.settings.get("port").map_or(DEFAULT_PORT, String::as_str);
        let [user, database] = [&self.user, &self.database].map(|name| percent_encode(name));
        format!("postgres://{user}@{host}:{port}/{database}")
    }

    fn program(&self) -> Result<Program, String> {
        let binaries = find_binaries().ok_or(NOT_INSTALLED)?;
        let initdb = Program::new(binaries.join("initdb")).args(INITDB).args(["-U", &self.user]);
        let path = initdb.command.search_path(&binaries.join("initdb"));
        let mut setup = Program::new("/bin/sh").named("psql").env("PATH", path);
        setup = setup.args(["-c", SETUP, "setup", &self.user, &self.database]);
        for (index, script) in self.scripts()?.into_iter().enumerate() {
            let file = format!("sql/{}/{}", index + 1, script.name);
            let flag = if script.is_transaction { "--single-transaction" } else { "--quiet" };
            setup = setup.args([flag, &file]).file(file, script.text);
        }
        let server = Program::new(binaries.join("postgres"))
            .args(["-D", "/data/postgres"])
            .file("postgres.conf", self.configuration())
            .prepare(initdb.env("TZ", "UTC"))
            .prepare(setup);
        Ok(Program {
            // The server does not start after a kill between the creation of this file and its first write.
            stale_files: vec!["postgres/postmaster.pid".into()],
            // As in the official image. `SIGTERM` would wait for all clients to disconnect.
            stop_signal: libc::SIGINT,
            outlasts_disk_faults: true,
            ..server
        })
    }

    fn scripts(&self) -> Result<Vec<Script>, String> {
        let mut scripts = Vec::new();
        for source in &self.sources {
            match source {
                Source::Sql(text) => {
                    scripts.push(Script {
                        name: "script.sql".to_owned(),
                        text: text.clone(),
                        is_transaction: false,
                    });
                }
                Source::Migrations(directory) => scripts.extend(migrations::read(directory)?),
            }
        }
        Ok(scripts)
    }

    fn configuration(&self) -> String {
        let quote =
            |value: &str| value.replace('\\', r"\\").replace('\'', "''").replace('\n', r"\n");
        self.settings.iter().map(|(name, value)| format!("{name} = '{}'\n", quote(value))).collect()
    }
}

fn find_binaries() -> Option<PathBuf> {
    let entries = Path::new(DEBIAN_DIRECTORY).read_dir().into_iter().flatten().flatten();
    let mut versions = Vec::from_iter(entries);
    versions.sort_by_cached_key(|entry| migrations::version(&entry.file_name().to_string_lossy()));
    let debian = versions.iter().rev().map(|entry| entry.path().join("bin"));
    test_path().into_iter().chain(debian).find(|directory| {
        ["initdb", "postgres"]
            .iter()
            .all(|name| which::which_in(name, Some(directory), ".").is_ok())
    })
}

impl From<&Postgres> for Program {
    fn from(postgres: &Postgres) -> Self {
        postgres.program().unwrap_or_else(|problem| Program::unavailable("postgres", problem))
    }
}

impl From<Postgres> for Program {
    fn from(postgres: Postgres) -> Self {
        Program::from(&postgres)
    }
}
