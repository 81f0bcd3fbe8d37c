//! Stores the digest traces of the last runs, so that `replay` can find the first event that
//! differs.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::executables::Executable;
use harness_explore::formats::DIGEST_TRACE;
use harness_explore::sweep::RunKey;
use harness_scenario::Outcome;
use harness_scenario::outcome::digest_trace::TraceFile;

/// Maximum number of stored traces.
const TRACES_MAX: usize = 32;

/// Identifies the run of a trace.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the file's format.
    format: u32,
    /// The run's digest.
    pub digest: String,
    /// The run's seed.
    pub seed: u64,
    /// The scenario, settings and build.
    pub key: RunKey,
    /// The files that real programs executed.
    pub executables: Vec<Executable>,
}

/// Returns the folder of the traces: `$ANATOMY_STATE`, or `anatomy` in the user's state folder.
pub fn folder() -> PathBuf {
    if cfg!(test) {
        return std::env::temp_dir().join(format!("anatomy-test-state-{}", std::process::id()));
    }
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(folder) = set("ANATOMY_STATE") {
        return folder.into();
    }
    let state = set("XDG_STATE_HOME").map(PathBuf::from);
    let home = || PathBuf::from(set("HOME").unwrap_or_else(|| ".".into())).join(".local/state");
    state.unwrap_or_else(home).join("anatomy")
}

/// Saves the digest trace of a run and removes the oldest ones.
pub fn save(
    folder: &Path,
    key: &RunKey,
    outcome: &Outcome,
    executables: Vec<Executable>,
) -> io::Result<()> {
    let (digest, seed, key) = (outcome.digest.clone(), outcome.seed, key.clone());
    let path = folder.join(format!("{digest}.trail"));
    harness_programs::create_private(folder)?;
    let header = Header { format: DIGEST_TRACE.latest(), digest, seed, key, executables };
    TraceFile { header, trace: outcome.digest_trace.clone() }.write(&path)?;
    let mut traces = traces(folder)?;
    traces.sort();
    for (_, old) in traces.iter().rev().skip(TRACES_MAX) {
        // Another process can have removed it.
        match std::fs::remove_file(old) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the trace of the latest run whose digest begins with `digest`, if there is a readable one.
pub fn find(folder: &Path, digest: &str) -> Option<TraceFile<Header>> {
    let matches = |(_, path): &(_, PathBuf)| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(digest))
    };
    let (_, path) = traces(folder).ok()?.into_iter().filter(matches).max()?;
    let file = TraceFile::<Header>::read(&path).ok()?;
    (file.header.format == DIGEST_TRACE.latest()).then_some(file)
}

/// Returns the stored traces with their modification times.
fn traces(folder: &Path) -> io::Result<Vec<(std::time::SystemTime, PathBuf)>> {
    let mut traces = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "trail")
            && let Ok(modified) = path.metadata().and_then(|metadata| metadata.modified())
        {
            traces.push((modified, path));
        }
    }
    Ok(traces)
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::fixtures;

    #[test]
    fn newest_traces_are_kept_and_found_by_the_start_of_their_digest() {
        let folder = std::env::temp_dir().join(format!("anatomy-state-{}", std::process::id()));
        let request = fixtures::request();
        let key = RunKey::of(&request, "build");
        let mut outcome = fixtures::outcome(&request);
        for n in 0..TRACES_MAX + 3 {
            outcome.digest = format!("{:032x}", (n as u128) << 96);
            save(&folder, &key, &outcome, Vec::new()).expect("the trace is stored");
        }
        assert_eq!(traces(&folder).expect("the folder").len(), TRACES_MAX);
        let TraceFile { header, trace } = find(&folder, "00000022").expect("the latest trace");
        assert_eq!((header.seed, header.key, trace), (7, key, vec![1, 2, 3]));
        assert_eq!(find(&folder, "ffffffff"), None);
        std::fs::remove_dir_all(&folder).expect("the folder");
    }

    #[test]
    fn no_trace_is_found_without_a_folder() {
        assert_eq!(find(Path::new("/nonexistent/anatomy"), "00000000"), None);
    }

    #[test]
    fn unreadable_trace_is_absent_until_it_is_saved_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let request = fixtures::request();
        let (key, outcome) = (RunKey::of(&request, "build"), fixtures::outcome(&request));
        let path = folder.path().join(format!("{}.trail", outcome.digest));
        for text in ["", "{\"format\":1,\"dig", "{\"format\":2}\n"] {
            std::fs::write(&path, text).expect("a file");
            assert_eq!(find(folder.path(), &outcome.digest), None, "{text}");
            save(folder.path(), &key, &outcome, Vec::new()).expect("the trace is stored");
            assert!(find(folder.path(), &outcome.digest).is_some(), "{text}");
        }
    }
}
