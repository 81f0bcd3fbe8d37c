//! A recipe for the installed PostgreSQL server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use harness_programs::{Spec, own_path};

use super::postgres_setup::{self, Setup, Step};
use super::recipe::{Recipe, Server};
use super::{Program, percent_encode};
use crate::model::wording::{Library, Wording};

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
const DEFAULTS: [(&str, &str); 4] = [
    ("listen_addresses", "0.0.0.0"),
    // On a full disk, the server would otherwise recover again every few milliseconds.
    ("restart_after_crash", "off"),
    ("shared_buffers", "16MB"),
    ("unix_socket_directories", ""),
];

/// Copies the primary once. The slot makes it keep its log while the replica is down.
const REPLICA_SCRIPT: &str = r#"
slot=$(printf %s "$(uname -n)" | tr -c a-z0-9 _)
until [ -d postgres ]; do
    rm -rf postgres.new
    psql -XAtq "$@" -d postgres -o /dev/null -c "select pg_create_physical_replication_slot('$slot', true)
        where not exists (select from pg_replication_slots where slot_name = '$slot')" &&
        pg_basebackup "$@" -D postgres.new -R -S "$slot" -c fast --no-sync --no-manifest &&
        sync && mv postgres.new postgres && sync || sleep 1
done
exec postgres -D /data/postgres
"#;

/// The installed PostgreSQL server, for [`Sim::program`](crate::Sim::program).
///
/// `initdb`, the SQL and the migrations run once, and every run starts from a copy of the result.
/// The server keeps its real durability, and accepts any password. Its data is in `/data/postgres`.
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
    steps: Vec<Step>,
    primary: Option<String>,
    wording: &'static dyn Wording,
}

impl Default for Postgres {
    fn default() -> Self {
        Postgres {
            user: "postgres".to_owned(),
            database: "postgres".to_owned(),
            settings: DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            steps: Vec::new(),
            primary: None,
            wording: &Library,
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
        self.steps.push(Step::Sql(sql.into()));
        self
    }

    /// Adds the migrations in a directory. A relative path starts at your package.
    ///
    /// It applies what sqlx, golang-migrate, Diesel, refinery, Flyway, Prisma or dbmate would with
    /// default settings, but does not fill their tables of applied migrations. If it cannot be sure
    /// of the result, the test fails; use [`prepare`](Self::prepare) then.
    pub fn migrations(mut self, directory: impl Into<PathBuf>) -> Self {
        self.steps.push(Step::Migrations(directory.into()));
        self
    }

    /// Adds a command that runs against the server before the first start, such as your migration
    /// tool. It runs in order with [`sql`](Self::sql) and [`migrations`](Self::migrations), and its
    /// result is cached like that of [`Program::prepare`].
    ///
    /// It gets `DATABASE_URL`, `PGHOST`, `PGPORT`, `PGUSER`, `PGDATABASE` and `PGSSLMODE`, unless it
    /// sets them itself.
    ///
    /// ```
    /// use anatomy_cluster::{Postgres, Program};
    ///
    /// let migrate = Program::new("sqlx").args(["migrate", "run"]);
    /// let postgres = Postgres::new().prepare(migrate.current_dir(env!("CARGO_MANIFEST_DIR")));
    /// ```
    pub fn prepare(mut self, command: impl Into<Program>) -> Self {
        self.steps.push(Step::Command(Box::new(command.into())));
        self
    }

    /// Makes it a streaming replica of the `Postgres` on `host`, until [`Sim::promote`](crate::Sim::promote). It
    /// copies that server at its first start, so give both the same settings. Its own SQL and migrations do not run.
    pub fn replica_of(self, host: &str) -> Self {
        Postgres { primary: Some(host.to_owned()), ..self }
    }

    /// Returns the URL of the database when the server runs on `host`.
    pub fn url(&self, host: &str) -> String {
        self.url_with("postgres", host)
    }

    /// The same with another scheme.
    #[doc(hidden)]
    pub fn url_with(&self, scheme: &str, host: &str) -> String {
        self.url_at(scheme, host, self.port())
    }

    fn port(&self) -> &str {
        self.settings.get("port").map_or(DEFAULT_PORT, String::as_str)
    }

    fn url_at(&self, scheme: &str, host: &str, port: &str) -> String {
        let [user, database] = [&self.user, &self.database].map(|name| percent_encode(name));
        format!("{scheme}://{user}@{host}:{port}/{database}")
    }

    fn program(&self) -> Result<Program, String> {
        let binaries = find_binaries().ok_or(NOT_INSTALLED)?;
        let server = match &self.primary {
            Some(primary) => self.replica(&binaries, primary),
            None => self.primary(&binaries)?,
        };
        let psql = binaries.join("psql").display().to_string();
        let client = [
            &psql,
            "-XAtq",
            "-vON_ERROR_STOP=1",
            "-h127.0.0.1",
            "-p",
            self.port(),
            "-U",
            &self.user,
            "-dpostgres",
        ];
        let recipe = Recipe {
            server: Server::Postgres,
            client: client.map(str::to_owned).into(),
            primary: self.primary.clone(),
        };
        Ok(Program {
            // The server does not start after a kill between the creation of this file and its first write.
            stale_files: vec!["postgres/postmaster.pid".into()],
            // As in the official image. `SIGTERM` would wait for all clients to disconnect.
            stop_signal: Some(libc::SIGINT),
            recipe: Some(recipe),
            ..server.file("postgres.conf", self.configuration(|_| true))
        })
    }

    fn replica(&self, binaries: &Path, primary: &str) -> Program {
        let arguments =
            ["-c", REPLICA_SCRIPT, "replica", "-h", primary, "-p", self.port(), "-U", &self.user];
        let shell = Program::new("/bin/sh").named("postgres").args(arguments);
        let mut shell = shell.env("PATH", Spec::search_path(&binaries.join("psql")));
        shell.command.needed.push(binaries.to_owned());
        shell
    }

    /// Sets the words of its advice.
    #[cfg(feature = "images")]
    #[doc(hidden)]
    pub fn worded(self, wording: &'static dyn Wording) -> Self {
        Postgres { wording, ..self }
    }

    fn primary(&self, binaries: &Path) -> Result<Program, String> {
        let initdb = Program::new(binaries.join("initdb")).args(INITDB).args(["-U", &self.user]);
        let setup = Setup {
            binaries,
            user: &self.user,
            database: &self.database,
            url: self.url_at("postgres", postgres_setup::HOST, DEFAULT_PORT),
            configuration: self.configuration(postgres_setup::uses_setting),
            wording: self.wording,
        };
        let server = Program::new(binaries.join("postgres")).args(["-D", "/data/postgres"]);
        Ok(server.prepare(initdb.env("TZ", "UTC")).prepare(setup.program(&self.steps)?))
    }

    fn configuration(&self, is_included: fn(&str) -> bool) -> String {
        let quote =
            |value: &str| value.replace('\\', r"\\").replace('\'', "''").replace('\n', r"\n");
        let settings = self.settings.iter().filter(|(name, _)| is_included(name));
        settings.map(|(name, value)| format!("{name} = '{}'\n", quote(value))).collect()
    }
}

/// Returns the directory of the installation itself, whichever links lead to it.
fn find_binaries() -> Option<PathBuf> {
    let entries = Path::new(DEBIAN_DIRECTORY).read_dir().into_iter().flatten().flatten();
    let mut versions = Vec::from_iter(entries);
    versions.sort_by_cached_key(|entry| {
        entry.file_name().to_string_lossy().split('.').next()?.parse::<u32>().ok()
    });
    let debian = versions.iter().rev().map(|entry| entry.path().join("bin"));
    own_path().into_iter().chain(debian).find_map(|directory| {
        let find = |name| Program::new(Path::new(".").join(&directory).join(name)).command.find();
        find("postgres").and(find("initdb")).ok()?.parent().map(Into::into)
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
