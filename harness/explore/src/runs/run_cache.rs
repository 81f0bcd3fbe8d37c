//! The cache of run summaries: a file of JSON lines, with digest traces in a folder beside it.
//!
//! The cache appends complete lines, so a killed program loses at most the current runs. The name
//! of the file contains hashes of the program and the scenario: a change to either starts a new
//! file. Only one program at a time can open it.

use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::query::RunQuery;
use super::summary::RunSummary;
use crate::formats;
use crate::sweep::{Lines, ResumeError, lines};
use harness_scenario::Scenario;
use harness_scenario::outcome::digest_trace::TraceFile;

/// Why the cache cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum RunCacheError {
    /// The file is not a cache or cannot be read.
    #[error(transparent)]
    Lines(#[from] ResumeError),
    /// The folder cannot be created or written.
    #[error("--cache {path}: {error}")]
    Io {
        /// The folder or file.
        path: String,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// Another program uses the cache.
    #[error(
        "--cache {path}: another analysis is writing there; wait for it, or choose another directory"
    )]
    InUse {
        /// The file.
        path: String,
    },
}

/// The summaries of all runs of one program and one scenario.
pub struct RunCache {
    scenario: Arc<Scenario>,
    build: String,
    folder: PathBuf,
    path: PathBuf,
    file: File,
    rows: Vec<Arc<RunSummary>>,
}

impl RunCache {
    /// Opens or creates the cache for a scenario and the program with the hash `build`.
    ///
    /// # Errors
    /// See [`RunCacheError`].
    pub fn open(
        folder: &Path,
        scenario: &Arc<Scenario>,
        build: &str,
    ) -> Result<Self, RunCacheError> {
        let shown = |path: &Path| path.display().to_string();
        std::fs::create_dir_all(folder)
            .map_err(|error| RunCacheError::Io { path: shown(folder), error })?;
        let name = format!("{}-{}-{build}.jsonl", scenario.name, scenario.text());
        let path = folder.join(name);
        let Lines { all, file } =
            lines::<RunSummary>(&path, "--cache", "stored runs", formats::STORED_RUN)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(RunCacheError::InUse { path: shown(&path) });
            }
            Err(TryLockError::Error(error)) => {
                return Err(RunCacheError::Io { path: shown(&path), error });
            }
        }
        let rows = all.into_iter().map(Arc::new).collect();
        let (scenario, build, folder) = (scenario.clone(), build.to_owned(), folder.to_owned());
        Ok(RunCache { scenario, build, folder, path, file, rows })
    }

    /// Opens the cache for an edited copy of the scenario.
    pub(super) fn open_variant(&self, scenario: Scenario) -> Result<Self, RunCacheError> {
        Self::open(&self.folder.join("experiments"), &Arc::new(scenario), &self.build)
    }

    /// Returns the scenario.
    pub fn scenario(&self) -> &Arc<Scenario> {
        &self.scenario
    }

    /// Returns the hash of the program.
    pub fn build(&self) -> &str {
        &self.build
    }

    /// Returns the latest summary that answers a query.
    pub fn find(&self, query: &RunQuery) -> Option<Arc<RunSummary>> {
        self.rows.iter().rev().find(|row| query.is_answered_by(&self.scenario, row)).cloned()
    }

    /// Adds a summary.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn add(&mut self, row: RunSummary) -> Result<Arc<RunSummary>, String> {
        let describe = |error: String| format!("{}: {error}", self.path.display());
        let mut line = serde_json::to_vec(&formats::STORED_RUN.stamp(&row))
            .map_err(|error| describe(error.to_string()))?;
        line.push(b'\n');
        self.file.write_all(&line).map_err(|error| describe(error.to_string()))?;
        let row = Arc::new(row);
        self.rows.push(row.clone());
        Ok(row)
    }

    fn trace_path(&self, digest: &str) -> PathBuf {
        self.folder.join("trails").join(format!("{digest}.trail"))
    }

    /// Returns the digest trace of a run, if the cache has a readable one.
    pub fn trace(&self, digest: &str) -> Option<Arc<[u16]>> {
        let bytes = std::fs::read(self.trace_path(digest)).ok()?;
        formats::check_line(formats::DIGEST_TRACE, &bytes).ok()?;
        Some(TraceFile::<serde_json::Value>::from_bytes(&bytes).ok()?.trace.into())
    }

    /// Saves the digest trace of a run.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) fn save_trace(&self, digest: &str, trace: &[u16]) -> Result<(), String> {
        let path = self.trace_path(digest);
        let header =
            serde_json::json!({ "format": formats::DIGEST_TRACE.latest(), "digest": digest });
        let file = TraceFile { header, trace: trace.to_vec() };
        let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let written = folder.and_then(|()| file.write(&path));
        written.map_err(|error| format!("{}: {error}", path.display()))
    }
}
