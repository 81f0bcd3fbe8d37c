//! Stores the digest traces of the last runs, so that `replay` can find the first event that
//! differs.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::executables::Executable;
use harness_explore::formats::DIGEST_TRACE;
use harness_explore::sweep::RunKey;
use harness_scenario::outcome::digest_trace::TraceFile;
use harness_scenario::{FormatError, Outcome};

/// Maximum number of stored traces.
const TRACES_MAX: usize = 32;

/// Identifies the run of a trace.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the file's format; none in the first.
    format: Option<u32>,
    /// The run's digest.
    pub digest: String,
    /// The run's seed.
    pub seed: u64,
    /// The scenario, settings and build.
    pub key: RunKey,
    /// The files that real programs executed. Releases up to 0.5.0 did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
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

/// Saves the digest trace of a run and removes the oldest ones. Files of a newer format stay.
pub fn save(
    folder: &Path,
    key: &RunKey,
    outcome: &Outcome,
    executables: Vec<Executable>,
) -> io::Result<()> {
    let (digest, seed, key) = (outcome.digest.clone(), outcome.seed, key.clone());
    let path = folder.join(format!("{digest}.trail"));
    std::fs::create_dir_all(folder)?;
    check_format(&path).map_err(io::Error::other)?;
    let header = Header { format: Some(DIGEST_TRACE.latest()), digest, seed, key, executables };
    TraceFile { header, trace: outcome.digest_trace.clone() }.write(&path)?;
    let mut traces = traces(folder)?;
    traces.retain(|(_, path)| check_format(path).is_ok());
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

/// Returns the trace of the latest run whose digest begins with `digest`, if there is one.
///
/// # Errors
/// The folder or the trace cannot be read.
pub fn find(folder: &Path, digest: &str) -> Result<Option<TraceFile<Header>>, String> {
    let mut traces = match traces(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(|error| format!("{}: {error}", folder.display()))?,
    };
    traces.sort();
    let matches = |path: &Path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(digest))
    };
    let read = |(_, path): (_, PathBuf)| {
        let file =
            check_format(&path).map_err(io::Error::other).and_then(|()| TraceFile::read(&path));
        file.map_err(|error| format!("{}: {error}", path.display()))
    };
    traces.into_iter().rev().find(|(_, path)| matches(path)).map(read).transpose()
}

/// Checks the format of a file, if it has a readable header.
fn check_format(path: &Path) -> Result<(), FormatError> {
    let header = File::open(path).ok().and_then(|file| BufReader::new(file).lines().next()?.ok());
    header.map_or(Ok(()), |header| DIGEST_TRACE.of_json(&header).map(drop))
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
        let TraceFile { header, trace } =
            find(&folder, "00000022").expect("a readable file").expect("the latest trace");
        assert_eq!((header.seed, header.key, trace), (7, key, vec![1, 2, 3]));
        assert_eq!(find(&folder, "ffffffff"), Ok(None));
        std::fs::remove_dir_all(&folder).expect("the folder");
    }

    #[test]
    fn no_trace_is_found_without_a_folder() {
        assert_eq!(find(Path::new("/nonexistent/anatomy"), "00000000"), Ok(None));
    }

    #[test]
    fn trace_of_a_newer_format_is_refused_and_stays_untouched() {
        let folder = std::env::temp_dir().join(format!("anatomy-newer-{}", std::process::id()));
        let request = fixtures::request();
        let (key, mut outcome) = (RunKey::of(&request, "build"), fixtures::outcome(&request));
        let (path, newer) = (folder.join(format!("{}.trail", outcome.digest)), "{\"format\":2}\n");
        std::fs::create_dir_all(&folder)
            .and_then(|()| std::fs::write(&path, newer))
            .expect("a file");
        let error = find(&folder, &outcome.digest).expect_err("a newer format");
        assert!(error.contains("this digest trace has format 2, which is newer"), "{error}");
        assert!(save(&folder, &key, &outcome, Vec::new()).is_err());
        for n in 0..=TRACES_MAX {
            outcome.digest = format!("{n:032x}");
            save(&folder, &key, &outcome, Vec::new()).expect("the trace is stored");
        }
        assert_eq!(std::fs::read_to_string(&path).expect("the file"), newer);
        std::fs::remove_dir_all(&folder).expect("the folder");
    }
}
