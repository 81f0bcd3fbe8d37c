//! Stores the digest traces of the last runs, so that `replay` can find the first event that
//! differs.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use harness_explore::sweep::RunKey;
use harness_scenario::Outcome;
use harness_scenario::outcome::digest_trace::TraceFile;

/// Maximum number of stored traces.
const TRACES_MAX: usize = 32;

/// Identifies the run of a trace.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The run's digest.
    pub digest: String,
    /// The run's seed.
    pub seed: u64,
    /// The scenario, settings and build.
    pub key: RunKey,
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
pub fn save(folder: &Path, key: &RunKey, outcome: &Outcome) -> io::Result<()> {
    let (digest, seed, key) = (outcome.digest.clone(), outcome.seed, key.clone());
    let path = folder.join(format!("{digest}.trail"));
    std::fs::create_dir_all(folder)?;
    TraceFile { header: Header { digest, seed, key }, trace: outcome.digest_trace.clone() }
        .write(&path)?;
    let mut traces = traces(folder)?;
    traces.sort();
    for (_, old) in traces.iter().rev().skip(TRACES_MAX) {
        std::fs::remove_file(old)?;
    }
    Ok(())
}

/// Returns the trace of the latest run whose digest begins with `digest`, if there is a readable
/// one.
pub fn find(folder: &Path, digest: &str) -> Option<TraceFile<Header>> {
    let mut traces = traces(folder).ok()?;
    traces.sort();
    let matches = |path: &Path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(digest))
    };
    let (_, path) = traces.into_iter().rev().find(|(_, path)| matches(path))?;
    TraceFile::read(&path).ok()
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
            save(&folder, &key, &outcome).expect("the trace is stored");
        }
        assert_eq!(traces(&folder).expect("the folder").len(), TRACES_MAX);
        let TraceFile { header, trace } = find(&folder, "00000022").expect("the latest trace");
        assert_eq!((header.seed, header.key, trace), (7, key, vec![1, 2, 3]));
        assert!(find(&folder, "ffffffff").is_none());
        std::fs::remove_dir_all(&folder).expect("the folder");
    }

    #[test]
    fn no_trace_is_found_without_a_folder() {
        assert!(find(Path::new("/nonexistent/anatomy"), "00000000").is_none());
    }
}
