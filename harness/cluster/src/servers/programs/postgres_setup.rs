//! Builds the shell script that fills a new PostgreSQL cluster.
//!
//! The commands that prepare a disk run one after another. So one script starts the server, runs
//! every step as its child, and stops the server.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use harness_programs::{Executable, Spec};

use super::Program;
use super::migrations::{self, Query};
use crate::model::wording::{Phrase, Wording};

/// Where the user's commands reach the server. Not every driver can use a Unix socket.
pub(super) const HOST: &str = "127.0.0.1";
/// The script's files. It removes them, because every run restores the disk.
const DIRECTORY: &str = "postgres.setup";

/// `/dev/shm` is always private, whereas `/tmp` shows the machine's files if an executable is there.
const SCRIPT: &str = r#"
set -e
printf 'host %s all all trust\n' all replication >> postgres/pg_hba.conf
# Otherwise crash recovery syncs each file on its own. The setting exists since version 14.
if grep -q recovery_init_sync_method postgres/postgresql.conf; then
    echo 'recovery_init_sync_method = syncfs' >> postgres/postgresql.conf
fi
cat postgres/postgresql.conf "$0/settings" > /dev/shm/conf
echo "include '/data/postgres.conf'" >> postgres/postgresql.conf
options="-c config_file=/dev/shm/conf -p $PGPORT -h $PGHOST -k /dev/shm -c fsync=off"
if ! pg_ctl start -s -D postgres -l /dev/shm/log -o "$options"; then
    cat /dev/shm/log
    exit 1
fi
if [ "$PGDATABASE" != postgres ]; then createdb -h /dev/shm -- "$PGDATABASE"; fi
sql() { psql -h /dev/shm -X -q -o /dev/null -v ON_ERROR_STOP=1 "$@"; }
fail() { status=$?; printf '%s\n' "$1"; exit $status; }
. "$0/steps"
# Autovacuum would do this in every long run. It would leave the user's small tables alone, whose plans must not change.
for database in template1 postgres "$PGDATABASE"; do
    echo "select 'vacuum analyze ' || relid::regclass from pg_stat_sys_tables
          where n_mod_since_analyze > 50 and schemaname <> 'pg_toast' \gexec" | sql -d "$database"
done
pg_ctl stop -s -D postgres
rm -r "$0"
"#;

/// What the user adds to a new database.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Sql(String),
    Migrations(PathBuf),
    Command(Box<Program>),
}

/// The server that the steps run against.
pub(super) struct Setup<'a> {
    pub binaries: &'a Path,
    pub user: &'a str,
    pub database: &'a str,
    pub url: String,
    /// The lines of the settings that it [uses](uses_setting).
    pub configuration: String,
    pub wording: &'a dyn Wording,
}

/// Returns whether one of the user's settings applies during the setup.
///
/// Most do, because they can shape the schema, like `search_path` and `shared_preload_libraries`.
/// The others restrict clients, or need other hosts or files that do not exist yet.
pub(super) fn uses_setting(name: &str) -> bool {
    const NAMES: [&str; 10] = [
        "default_transaction_read_only",
        "external_pid_file",
        "hba_file",
        "ident_file",
        "logging_collector",
        "synchronized_standby_slots",
        "synchronous_standby_names",
        "temp_file_limit",
        "temp_tablespaces",
        "transaction_read_only",
    ];
    let is_of_group = ["archive_", "ssl", "unix_socket_"].iter().any(|it| name.starts_with(it));
    // A name with a dot belongs to an extension or to the application.
    name.contains('.') || !(NAMES.contains(&name) || is_of_group || name.ends_with("_timeout"))
}

impl Setup<'_> {
    pub fn program(self, steps: &[Step]) -> Result<Program, String> {
        let shell = Program::new("/bin/sh").named("Postgres").args(["-c", SCRIPT, DIRECTORY]);
        let path = Spec::search_path(&self.binaries.join("psql"));
        let mut shell = shell
            .env("PATH", path)
            .env("DATABASE_URL", format!("{}?sslmode=disable", self.url))
            .env("PGHOST", HOST)
            .env("PGPORT", "5432")
            .env("PGUSER", self.user)
            .env("PGDATABASE", self.database)
            .env("PGSSLMODE", "disable")
            .file(format!("{DIRECTORY}/settings"), self.configuration);
        shell.command.needed.push(self.binaries.to_owned());
        let remedy = format!(
            "run your migration command with {} instead",
            self.wording.say(Phrase::Prepare)
        );
        let mut lines = Vec::new();
        for (number, step) in (1..).zip(steps) {
            let line = match step {
                Step::Sql(text) => {
                    let file = format!("{DIRECTORY}/{number}/script.sql");
                    shell = shell.file(&file, text.as_str());
                    quote(["sql", "-f", &file])
                }
                Step::Migrations(directory) => {
                    // Like the tools, it uses one connection for all of them.
                    let mut words = vec!["sql".to_owned()];
                    for migration in migrations::read(directory, &remedy)? {
                        let file = format!("{DIRECTORY}/{number}/{}", migration.file);
                        shell = shell
                            .file(&file, String::from_iter(migration.queries.iter().map(script)));
                        words.push(format!("--file={file}"));
                    }
                    or_fail(quote(words), &format!("if your tool accepts this, {remedy}"))
                }
                Step::Command(program) => adopt(&mut shell, program)?,
            };
            lines.extend(line.into_iter().chain(*b"\n"));
        }
        Ok(shell.file(format!("{DIRECTORY}/steps"), lines))
    }
}

/// Returns the lines with which psql sends a query.
fn script(query: &Query) -> String {
    match query {
        // psql would split a plain script and interpret `\` and `:`, and an argument holds only 128 KiB.
        Query::Whole(sql) => {
            let escaped = sql.replace('\\', r"\\").replace('\'', "''").replace('\n', r"\n");
            format!("select E'{escaped}' \\gexec\n")
        }
        Query::Split(sql) => format!("{sql}\n;\n"),
    }
}

/// Gives the shell what a program needs, and returns the line that runs it.
fn adopt(shell: &mut Program, program: &Program) -> Result<Vec<u8>, String> {
    let Program { command, content, problem, .. } = program;
    if let Some(problem) = problem {
        return Err(problem.clone());
    }
    if program.is_image() {
        return Err("`Postgres::prepare` cannot run an image; start it as a host".to_owned());
    }
    let executable = Executable::find(command).map_err(|error| error.to_string())?;
    if executable.path.as_os_str().as_bytes().contains(&b'=') {
        // `env` would take it for a variable.
        return Err(format!("{} contains `=`; move it elsewhere", executable.path.display()));
    }
    shell.content.files.extend(content.files.clone());
    shell.content.preparation.extend(content.preparation.clone());
    shell.command.needed.extend(executable.needed);

    let path = (&OsString::from("PATH"), &Spec::search_path(&executable.path));
    let own = command.variables.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    let variables = [path].into_iter().chain(own);
    let mut words = Vec::from_iter(
        variables.map(|(name, value)| [name.as_os_str(), value].join(OsStr::new("="))),
    );
    words.push(executable.path.into());
    words.extend_from_slice(&command.words[1..]);
    let directory = quote([executable.directory]);
    let line = [b"(cd ", &directory[..], b" && exec env ", &quote(words), b")"].concat();
    Ok(or_fail(line, &format!("{} has failed", command.name)))
}

fn or_fail(line: Vec<u8>, message: &str) -> Vec<u8> {
    [line, quote(["fail", message])].join(&b" || "[..])
}

/// Quotes words for the shell.
fn quote(words: impl IntoIterator<Item: AsRef<OsStr>>) -> Vec<u8> {
    let quoted = words.into_iter().map(|word| {
        let pieces = Vec::from_iter(word.as_ref().as_bytes().split(|byte| *byte == b'\''));
        [b"'", &pieces.join(&br"'\''"[..])[..], b"'"].concat()
    });
    Vec::from_iter(quoted).join(&b' ')
}
