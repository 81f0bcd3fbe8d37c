//! Joins result files whose runs were executed in parts.
//!
//! A run is a function of its inputs. If two files contain the same run with different digests, a
//! machine or a program is wrong, and no result can be trusted.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use harness_env::real::Replacement;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::formats;
use harness_scenario::Settings;

/// The inputs of a run and its digest, as lines of `sweep` and `cover` contain them.
#[derive(Serialize, Deserialize)]
struct Run {
    scenario: String,
    text: String,
    build: String,
    until: Option<String>,
    settings: Settings,
    seed: u64,
    #[serde(skip_serializing)]
    digest: String,
}

/// A line that `cover` wrote before its lines named their inputs. Only an equal line repeats it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BareCoverLine {
    #[serde(rename = "levels")]
    _levels: IgnoredAny,
    #[serde(rename = "severity")]
    _severity: IgnoredAny,
    seed: u64,
    digest: String,
    #[serde(rename = "replay")]
    _replay: IgnoredAny,
}

/// Returns a hash of the inputs of the run in a line, its seed and its digest.
fn identify(line: &[u8]) -> serde_json::Result<(u128, u64, String)> {
    if let Ok(BareCoverLine { seed, digest, .. }) = serde_json::from_slice(line) {
        return Ok((xxh3_128(line), seed, digest));
    }
    let run: Run = serde_json::from_slice(line)?;
    Ok((xxh3_128(&serde_json::to_vec(&run)?), run.seed, run.digest))
}

/// Whether a file begins with a line of `sweep` or `cover`, of any release.
///
/// # Errors
/// The file cannot be read.
pub fn has_rows(path: &Path) -> io::Result<bool> {
    for line in BufReader::new(File::open(path)?).split(b'\n') {
        let line = line?;
        let line = formats::without_mark(&line).trim_ascii();
        if !line.is_empty() {
            return Ok(identify(line).is_ok());
        }
    }
    Ok(false)
}

/// The number of lines in the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// The lines of the new file, one for each run.
    pub runs: usize,
    /// Further lines of the same runs.
    pub repeated: usize,
    /// The incomplete last lines, which killed programs leave behind.
    pub incomplete: usize,
}

/// Why files cannot be joined.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A file cannot be read or written, or has a line of a newer format.
    #[error("{path}: {error}")]
    Io {
        /// The file.
        path: String,
        /// The reason.
        error: io::Error,
    },
    /// A line is not the result of a run.
    #[error("{place}: not a `sweep` or `cover` result ({error})")]
    OtherFormat {
        /// The file and the line.
        place: String,
        /// The mistake.
        error: serde_json::Error,
    },
    /// Two lines contain the same run with different digests.
    #[error("the same run (seed {seed}) has two digests: {digests:?} in {places:?}")]
    TwoDigests {
        /// The seed of the run.
        seed: u64,
        /// The digests.
        digests: [String; 2],
        /// The file and the line of each digest.
        places: [String; 2],
    },
}

/// Writes the lines of `files` to `out`, each run once. `out` gets its name when it is complete.
///
/// # Errors
/// See [`MergeError`].
pub fn merge(files: &[PathBuf], out: &Path) -> Result<Merged, MergeError> {
    formats::check_replaceable(formats::ROW, out).map_err(at(out))?;
    let mut joined = BufWriter::new(Replacement::new(out).map_err(at(out))?);
    let mut known: BTreeMap<u128, (String, String)> = BTreeMap::new();
    let mut merged = Merged::default();
    for path in files {
        let mut file = BufReader::new(File::open(path).map_err(at(path))?);
        for line in 1.. {
            let mut text = Vec::new();
            file.read_until(b'\n', &mut text).map_err(at(path))?;
            if text.is_empty() {
                break;
            }
            let is_last = !text.ends_with(b"\n");
            let text = formats::without_mark(&text).trim_ascii();
            if text.is_empty() {
                continue;
            }
            formats::check_line(formats::ROW, text)
                .map_err(|error| at(path)(formats::at_line(line, &error)))?;
            if is_last && text.starts_with(b"{") && !formats::is_whole(text) {
                merged.incomplete += 1;
                break;
            }
            let place = format!("{}, line {line}", path.display());
            let wrong = |error| MergeError::OtherFormat { place: place.clone(), error };
            let (inputs, seed, digest) = identify(text).map_err(wrong)?;
            match known.entry(inputs) {
                Entry::Vacant(entry) => {
                    entry.insert((digest, place));
                    merged.runs += 1;
                    joined.write_all(&[text, b"\n"].concat()).map_err(at(out))?;
                }
                Entry::Occupied(entry) if entry.get().0 == digest => merged.repeated += 1,
                Entry::Occupied(entry) => {
                    let (earlier, first) = entry.get().clone();
                    let (digests, places) = ([earlier, digest], [first, place]);
                    return Err(MergeError::TwoDigests { seed, digests, places });
                }
            }
        }
    }
    joined.into_inner().map_err(io::Error::from).and_then(Replacement::finish).map_err(at(out))?;
    Ok(merged)
}

fn at(path: &Path) -> impl Fn(io::Error) -> MergeError {
    let path = path.display().to_string();
    move |error| MergeError::Io { path: path.clone(), error }
}

#[cfg(test)]
mod tests {
    use super::super::{RunKey, SweepLine};
    use super::*;
    use harness_scenario::outcome::fixtures;

    /// Returns the line of a run.
    fn line(seed: u64, digest: &str) -> String {
        let request = harness_scenario::Request { seed, ..fixtures::request() };
        let outcome =
            harness_scenario::Outcome { digest: digest.into(), ..fixtures::outcome(&request) };
        let line = SweepLine::of(RunKey::of(&request, "build"), &outcome);
        serde_json::to_string(&line).expect("JSON") + "\n"
    }

    /// Merges files with these texts. Returns the text of the new file.
    fn merged(name: &str, texts: &[String]) -> Result<(Merged, String), MergeError> {
        let folder =
            std::env::temp_dir().join(format!("anatomy-merge-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let files: Vec<PathBuf> = (0..texts.len()).map(|n| folder.join(format!("{n}"))).collect();
        for (path, text) in files.iter().zip(texts) {
            std::fs::write(path, text).expect("a file");
        }
        let out = folder.join("all.jsonl");
        let merged = merge(&files, &out)
            .map(|merged| (merged, std::fs::read_to_string(&out).expect("the merged file")));
        let left = std::fs::read_dir(&folder).expect("a folder").count();
        assert_eq!(left, texts.len() + usize::from(merged.is_ok()), "no unfinished file is left");
        std::fs::remove_dir_all(&folder).expect("the folder");
        merged
    }

    #[test]
    fn each_run_is_written_once_and_incomplete_lines_are_dropped() {
        let [a, b, c] = [line(0, "a"), line(1, "b"), line(2, "c")];
        let slower = a.replacen("\"wall_seconds\":", "\"wall_seconds\":1", 1);
        assert_ne!(a, slower);
        let texts = [format!("{a}{b}"), format!("{slower}{c}{}", &b[..30])];
        let (counts, text) = merged("once", &texts).expect("a merged file");
        assert_eq!(text, format!("{a}{b}{c}"));
        assert_eq!(counts, Merged { runs: 3, repeated: 1, incomplete: 1 });
    }

    #[test]
    fn same_run_with_two_digests_is_an_error_with_both_places() {
        let texts = [line(4, "a"), line(3, "c") + &line(4, "b")];
        let message = merged("two", &texts).expect_err("two digests").to_string();
        assert!(message.contains("seed 4") && message.contains("[\"a\", \"b\"]"), "{message}");
        assert!(message.contains("0, line 1") && message.contains("1, line 2"), "{message}");
    }

    #[test]
    fn line_without_a_run_is_an_error_with_its_place() {
        let message = merged("other", &[line(4, "a") + "{}\n"]).expect_err("no run").to_string();
        assert!(message.contains("0, line 2") && message.contains("missing field"), "{message}");
    }
}
