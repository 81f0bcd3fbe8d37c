//! Reads a directory of SQL migrations as its tool would, or refuses it.
//!
//! It first recognises the tool from the files, and then follows only that tool's default rules.
//! A file that might be a migration is never skipped on a guess. Where tools share a layout, only
//! what they treat alike is accepted, or what the server rejects under the stricter tool's rules.

mod dbmate;
mod directory;
#[cfg(test)]
mod tests;
mod tools;

use std::path::Path;

use directory::{Directory, Refusal};
use tools::Tool;

/// What a tool sends for one file.
#[derive(Debug, PartialEq, Eq)]
pub struct Migration {
    /// Its path in the directory.
    pub file: String,
    pub queries: Vec<Query>,
}

/// SQL with any number of statements.
#[derive(Debug, PartialEq, Eq)]
pub enum Query {
    /// It is one simple query.
    Whole(String),
    /// Each statement is a query, and the lines after `COPY … FROM stdin` are its data.
    Split(String),
}

/// Returns the migrations in the order in which they run, all on one connection. `remedy` ends every refusal.
pub fn read(path: &Path, remedy: &str) -> Result<Vec<Migration>, String> {
    let read = Directory::list(path).and_then(|directory| match Tool::recognise(&directory)? {
        Some(tool) => tool.migrations(&directory),
        None => Ok(Vec::new()),
    });
    match read {
        Ok(migrations) if migrations.is_empty() => Err(format!(
            "{} has no migrations of sqlx, golang-migrate, Diesel, refinery, Flyway, Prisma or \
             dbmate; {remedy}",
            path.display()
        )),
        Ok(migrations) => Ok(migrations),
        Err(Refusal::Unreadable(message)) => Err(message),
        Err(Refusal::Unsure { file, cause }) => {
            Err(format!("cannot apply {}: {cause}; {remedy}", path.join(file).display()))
        }
    }
}

/// Returns the queries that run SQL in a transaction, or without one.
fn queries(sql: &str, is_transaction: bool) -> Vec<Query> {
    let queries = if is_transaction { &["begin", sql, "commit"][..] } else { &[sql] };
    queries.iter().map(|sql| whole(sql)).collect()
}

fn whole(sql: &str) -> Query {
    Query::Whole(sql.to_owned())
}
