//! The digest trace of a run: two bytes of its rolling digest after every step.
//!
//! Two digests say whether two runs differ, two traces say where: at their first difference, or once
//! in 65,536 times soon after it. The trace of a million steps has two megabytes.

use std::io;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns the index of the first step that differs, or `None` if the traces are equal. If one trace
/// is the beginning of the other, that is the length of the shorter one.
pub fn first_difference(a: &[u16], b: &[u16]) -> Option<usize> {
    match a.iter().zip(b).position(|(a, b)| a != b) {
        None if a.len() == b.len() => None,
        None => Some(a.len().min(b.len())),
        found => found,
    }
}

/// A digest trace as bytes: a header of one line of JSON, then two bytes for each step, the low one
/// first.
#[derive(Debug, PartialEq)]
pub struct TraceFile<H> {
    /// Describes the run.
    pub header: H,
    /// The digest trace.
    pub trace: Vec<u16>,
}

impl<H: Serialize + DeserializeOwned> TraceFile<H> {
    /// Returns the bytes.
    ///
    /// # Errors
    /// The header cannot be written as JSON.
    pub fn to_bytes(&self) -> io::Result<Vec<u8>> {
        let mut bytes = serde_json::to_vec(&self.header)?;
        bytes.push(b'\n');
        bytes.extend(self.trace.iter().flat_map(|step| step.to_le_bytes()));
        Ok(bytes)
    }

    /// Writes a file. It gets its name when it is complete.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        harness_env::real::replace_file(path, self.to_bytes()?)
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read or is not a trace with a header of this type.
    pub fn read(path: &Path) -> io::Result<Self> {
        TraceFile::from_bytes(&std::fs::read(path)?)
    }

    /// Parses the bytes.
    ///
    /// # Errors
    /// They are not a trace with a header of this type.
    pub fn from_bytes(bytes: &[u8]) -> io::Result<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len());
        let header = serde_json::from_slice(&bytes[..end])?;
        let (steps, rest) = bytes.get(end + 1..).unwrap_or_default().as_chunks::<2>();
        if !rest.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "half a step at the end"));
        }
        Ok(TraceFile {
            header,
            trace: steps.iter().map(|pair| u16::from_le_bytes(*pair)).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_difference_is_found_between_different_traces_only() {
        assert_eq!(first_difference(&[1, 2, 3], &[1, 2, 3]), None);
        assert_eq!(first_difference(&[1, 2, 3], &[1, 9, 3]), Some(1));
        assert_eq!(first_difference(&[1, 2], &[1, 2, 3]), Some(2));
        assert_eq!(first_difference(&[], &[]), None);
    }

    #[test]
    fn trace_file_survives_a_round_trip_and_damage_is_an_error() {
        let path = std::env::temp_dir().join(format!("anatomy-trace-{}", std::process::id()));
        let file =
            TraceFile { header: "a run".to_owned(), trace: vec![0, 1, 256, 0x0a0a, u16::MAX] };
        file.write(&path).expect("a writable folder");
        assert_eq!(TraceFile::read(&path).expect("the file"), file);
        let bytes = std::fs::read(&path).expect("the file");
        for length in [0, 3, bytes.len() - 1] {
            std::fs::write(&path, &bytes[..length]).expect("a writable folder");
            assert!(TraceFile::<String>::read(&path).is_err(), "{length} bytes");
        }
        std::fs::remove_file(&path).expect("the file");
    }
}
