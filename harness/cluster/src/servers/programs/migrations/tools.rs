//! How each tool is recognised, which files it applies, and in which order.

use std::collections::BTreeMap;

use super::directory::{Directory, Refusal, refuse};
use super::{Migration, Query, dbmate, queries, whole};

/// Files that identify tools whose rules are not implemented.
const OTHER_FILES: [(&str, &str); 2] = [("atlas.sum", "Atlas"), ("meta/_journal.json", "Drizzle")];
/// The same for the starts of [comments]. These tools name their files like sqlx, which would also
/// run the part that undoes the migration.
const OTHER_COMMENTS: [(&str, &str); 6] = [
    ("+goose", "goose"),
    ("+migrate", "sql-migrate"),
    ("createabove/dropbelow", "tern"),
    ("downmigration", "node-pg-migrate"),
    ("liquibaseformatted", "Liquibase"),
    ("//@undo", "MyBatis"),
];

/// Flyway and recent versions of Diesel undo some changes to the session after each migration.
/// refinery and older versions of Diesel keep them.
const SESSION_CHECK: &str = "do $$ begin
    if current_user <> session_user
        or (select setting <> reset_val from pg_catalog.pg_settings where name = 'search_path')
    then raise 'the migration leaves another role or search_path, which only some tools reset';
    end if;
end $$";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// `1_name.sql` or `1_name.up.sql`. golang-migrate shares the second form. It starts no
    /// transaction, but the server does for a query with several statements.
    Sqlx,
    /// `1_name.sql` with a line `-- migrate:up`.
    Dbmate,
    /// `1_name/up.sql`.
    Diesel,
    /// `1_name/migration.sql`, and a `migration_lock.toml`.
    Prisma,
    /// `V1__name.sql` at any depth. Flyway shares it.
    Refinery,
}

/// Decides the order. One directory has only one kind.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    Number(i64),
    Text(String),
}

/// A migration's version and queries, or `None` for a file that the tool ignores.
type Verdict = Result<Option<(Version, Vec<Query>)>, Refusal>;

impl Tool {
    pub fn recognise(directory: &Directory) -> Result<Option<Self>, Refusal> {
        let mut first = None;
        for file in &directory.files {
            let Some(tool) = Tool::of_file(directory, file)? else { continue };
            let (expected, other) = *first.get_or_insert((tool, file));
            if tool != expected {
                return refuse(file, format!("it is written for another tool than {other}"));
            }
        }
        Ok(first.map(|(tool, _)| tool))
    }

    fn of_file(directory: &Directory, file: &str) -> Result<Option<Self>, Refusal> {
        let unsupported = |tool| refuse(file, format!("the rules of {tool} are not implemented"));
        if let Some((_, tool)) = OTHER_FILES.iter().find(|(name, _)| file == *name) {
            return unsupported(tool);
        }
        Ok(match Vec::from_iter(file.split('/'))[..] {
            [_, "up.sql"] => Some(Tool::Diesel),
            ["migration_lock.toml"] => Some(Tool::Prisma),
            [.., name] if name.strip_prefix('V').is_some_and(is_numbered) => Some(Tool::Refinery),
            [name] if is_numbered(name) && name.ends_with(".sql") => {
                if name.ends_with(".down.sql") {
                    return Ok(Some(Tool::Sqlx));
                }
                let comments = comments(&directory.text(file)?);
                let has = |start: &str| comments.iter().any(|comment| comment.starts_with(start));
                if let Some((_, tool)) = OTHER_COMMENTS.iter().find(|(start, _)| has(start)) {
                    return unsupported(tool);
                }
                let is_dbmate = has("migrate:up") || has("migrate:down");
                Some(if is_dbmate { Tool::Dbmate } else { Tool::Sqlx })
            }
            _ => None,
        })
    }

    pub fn migrations(self, directory: &Directory) -> Result<Vec<Migration>, Refusal> {
        let judge = match self {
            Tool::Sqlx => sqlx,
            Tool::Dbmate => dbmate,
            Tool::Diesel => diesel,
            Tool::Prisma => prisma,
            Tool::Refinery => refinery,
        };
        let mut migrations = BTreeMap::new();
        for file in &directory.files {
            let Some((version, queries)) = judge(directory, file)? else { continue };
            let migration = Migration { file: file.clone(), queries };
            if let Some(other) = migrations.insert(version, migration) {
                return refuse(file, format!("it has the same version as {}", other.file));
            }
        }
        Ok(migrations.into_values().collect())
    }
}

fn sqlx(directory: &Directory, file: &str) -> Verdict {
    if file.contains('/') || file.ends_with(".down.sql") || !may_be_migration(file) {
        return Ok(None);
    }
    let version = file.split_once('_').and_then(|(version, _)| version.parse().ok());
    let Some(version) = version.filter(|_| file.ends_with(".sql")) else {
        return refuse(file, "it is not named like `1_name.sql`");
    };
    let is_up = |file: &str| !file.contains('/') && file.ends_with(".up.sql");
    if !is_up(file) && directory.files.iter().any(|other| is_up(other)) {
        return refuse(file, "among `.up.sql` files, sqlx applies it but golang-migrate does not");
    }
    let sql = directory.text(file)?;
    // Such a file fails in sqlx, so it is one of golang-migrate.
    let needs_none = is_up(file) && builds_concurrently(&sql);
    let mut queries = queries(&sql, !sql.starts_with("-- no-transaction") && !needs_none);
    queries.insert(0, whole("set timezone = 'UTC'; set datestyle = 'ISO, MDY'"));
    Ok(Some((Version::Number(version), queries)))
}

fn dbmate(directory: &Directory, file: &str) -> Verdict {
    if file.contains('/') || !is_numbered(file) {
        return Ok(None);
    }
    if !file.ends_with(".sql") {
        return refuse(file, "it is not named like `1_name.sql`");
    }
    // dbmate sorts by the whole name, but records only its number.
    let mut earlier = directory.files.iter().take_while(|other| *other != file);
    if let Some(other) = earlier.find(|it| !it.contains('/') && number(it) == number(file)) {
        return refuse(file, format!("it has the same version as {other}"));
    }
    let sections = dbmate::sections(&directory.text(file)?).or_else(|cause| refuse(file, cause))?;
    let queries = sections.iter().flat_map(|it| queries(&it.sql, it.is_transaction));
    Ok(Some((Version::Text(file.to_owned()), queries.collect())))
}

fn diesel(directory: &Directory, file: &str) -> Verdict {
    if file.starts_with('.') {
        return Ok(None);
    }
    let Some(name) = migration_directory(directory, file, "up.sql")? else { return Ok(None) };
    let metadata = format!("{name}/metadata.toml");
    let is_transaction = !directory.has(&metadata) || {
        let text = directory.text(&metadata)?;
        let code = text.lines().flat_map(|line| line.split('#').next());
        match &*String::from_iter(code.flat_map(str::split_ascii_whitespace)) {
            "run_in_transaction=true" => true,
            "run_in_transaction=false" => false,
            _ => return refuse(&metadata, "it does not only set `run_in_transaction`"),
        }
    };
    let sql = directory.text(file)?;
    if sql.is_empty() {
        return refuse(file, "Diesel rejects an empty migration");
    }
    let mut queries = queries(&sql, is_transaction);
    queries.insert(0, whole("set timezone = 'UTC'"));
    queries.push(whole(SESSION_CHECK));
    let version = name.split_once('_').map_or(name, |(version, _)| version).replace('-', "");
    Ok(Some((Version::Text(version), queries)))
}

fn prisma(directory: &Directory, file: &str) -> Verdict {
    let Some(name) = migration_directory(directory, file, "migration.sql")? else {
        return Ok(None);
    };
    // Prisma sorts names by their bytes or by the locale, depending on its version. The two agree
    // if the names first differ in a digit.
    let mut others = directory.files.iter().filter(|other| other.ends_with("/migration.sql"));
    if let Some(other) = others.find(|other| *other != file && other.starts_with(number(name))) {
        return refuse(file, format!("its number does not decide whether it runs before {other}"));
    }
    // Only the versions that split a migration accept such a statement beside others.
    let sql = directory.text(file)?;
    let query = if builds_concurrently(&sql) { Query::Split(sql) } else { Query::Whole(sql) };
    Ok(Some((Version::Text(name.to_owned()), vec![query])))
}

fn refinery(directory: &Directory, file: &str) -> Verdict {
    let name = file.rsplit_once('/').map_or(file, |(_, name)| name);
    // Flyway has callbacks and settings in files of many types, so only these are surely inert.
    if name == "mod.rs" || name.ends_with(".md") || name.ends_with(".txt") {
        return Ok(None);
    }
    let is_word = |text: &str| {
        !text.is_empty() && text.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
    };
    let stem = name.strip_prefix('V').and_then(|name| name.strip_suffix(".sql"));
    let parts = stem.filter(|stem| is_word(stem)).and_then(|stem| stem.split_once("__"));
    let version = parts.filter(|(_, title)| is_word(title)).and_then(|(it, _)| it.parse().ok());
    let Some(version) = version else {
        return refuse(file, "refinery and Flyway agree only on files named like `V1__name.sql`");
    };
    if file.starts_with('.') || file.contains("/.") {
        return refuse(file, "refinery searches a hidden directory, but Flyway does not");
    }
    let sql = directory.text(file)?;
    if sql.contains("${") {
        return refuse(file, "`${` starts a placeholder in Flyway, but not in refinery");
    }
    let mut queries = queries(&sql, true);
    // Only Flyway reads the data of a `COPY` from the file.
    if sql.lines().any(|line| line == r"\.") {
        queries[1] = Query::Split(sql);
    }
    queries.push(whole(SESSION_CHECK));
    Ok(Some((Version::Number(version), queries)))
}

/// For a tool with a directory for each migration, returns its name if `file` is its `script`.
fn migration_directory<'a>(
    directory: &Directory,
    file: &'a str,
    script: &str,
) -> Result<Option<&'a str>, Refusal> {
    let Some((name, rest)) = file.split_once('/') else { return Ok(None) };
    if !directory.has(&format!("{name}/{script}")) {
        return refuse(file, format!("its directory has no {script}"));
    }
    Ok((rest == script).then_some(name))
}

/// Returns the digits at the start of a name.
fn number(name: &str) -> &str {
    &name[..name.bytes().take_while(u8::is_ascii_digit).count()]
}

fn is_numbered(name: &str) -> bool {
    !number(name).is_empty()
}

/// A numbered file in another language is a migration for some tool.
fn may_be_migration(name: &str) -> bool {
    is_numbered(name) || name.to_ascii_lowercase().ends_with(".sql")
}

/// Returns whether SQL has `INDEX CONCURRENTLY`, which fails in a transaction.
fn builds_concurrently(sql: &str) -> bool {
    let code = sql.lines().flat_map(|line| line.split("--").next());
    let words = Vec::from_iter(code.flat_map(str::split_whitespace).map(str::to_lowercase));
    words.windows(2).any(|pair| pair == ["index", "concurrently"])
}

/// Returns the lines that are comments, in lower case and without dashes and spaces.
fn comments(sql: &str) -> Vec<String> {
    let lines = sql.split(['\n', '\r']).filter(|line| line.trim_start().starts_with("--"));
    lines.map(|line| line.replace(['-', ' ', '\t'], "").to_ascii_lowercase()).collect()
}
