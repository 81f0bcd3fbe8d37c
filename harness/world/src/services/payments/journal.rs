//! A file of JSON lines that survives a power loss.
//!
//! The database and stand-in sync each entry before they acknowledge it. Each line begins with the
//! CRC-32 of its text, so that the next start can detect and remove a torn last line. A torn line
//! is never followed by a valid one.

use std::io;
use std::path::Path;
use std::sync::Arc;

use harness_env::Env;
use harness_env::disk::{File, Open};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An open journal.
pub struct Journal {
    file: Arc<dyn File>,
    /// The end of the last durable line.
    end: u64,
}

impl Journal {
    /// Opens or creates the journal `name` in the program's directory and reads its entries.
    ///
    /// # Errors
    /// The disk fails, or a line has another type.
    pub async fn open<T: DeserializeOwned>(env: &Env, name: &str) -> io::Result<(Self, Vec<T>)> {
        let (disk, here) = (env.disk(), Path::new(""));
        disk.create_dir_all(here).await?;
        let file = disk.open(Path::new(name), Open::OrCreate).await?;
        disk.sync_dir(here).await?;
        let length = file.len().await?;
        let bytes = file.read_at(0, length as usize).await?;
        let mut end = 0;
        let mut entries = Vec::new();
        while let Some((line, rest)) = first_line(&bytes[end..]) {
            let entry = serde_json::from_slice(line);
            let wrong =
                |e| io::Error::new(io::ErrorKind::InvalidData, format!("{name}@{end}: {e}"));
            entries.push(entry.map_err(wrong)?);
            end = bytes.len() - rest.len();
        }
        if end < bytes.len() {
            file.set_len(end as u64).await?;
            file.sync().await?;
        }
        Ok((Journal { file, end: end as u64 }, entries))
    }

    /// Appends an entry and returns when it is durable.
    ///
    /// # Errors
    /// The disk fails. The next entry overwrites this one.
    pub async fn append<T: Serialize + Sync>(&mut self, entry: &T) -> io::Result<()> {
        let text = serde_json::to_string(entry).map_err(io::Error::other)?;
        let line = format!("{:08x} {text}\n", crc32fast::hash(text.as_bytes()));
        self.file.write_at(self.end, line.as_bytes()).await?;
        self.file.sync().await?;
        self.end += line.len() as u64;
        Ok(())
    }

    /// Removes all entries.
    ///
    /// # Errors
    /// The disk fails.
    pub async fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0).await?;
        self.end = 0;
        self.file.sync().await
    }
}

/// The text of the first line and the bytes after it, or `None` if the line is not valid.
fn first_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let newline = bytes.iter().position(|byte| *byte == b'\n')?;
    let (line, rest) = (&bytes[..newline], &bytes[newline + 1..]);
    let (sum, text) = (line.get(..8)?, line.get(9..)?);
    let sum = u32::from_str_radix(std::str::from_utf8(sum).ok()?, 16).ok()?;
    (crc32fast::hash(text) == sum).then_some((text, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_read_only_if_it_is_complete_and_its_checksum_matches() {
        let text = b"{\"a\":1}";
        let mut line = format!("{:08x} ", crc32fast::hash(text)).into_bytes();
        line.extend(text);
        line.push(b'\n');
        line.extend(b"next");
        assert_eq!(first_line(&line), Some((&text[..], &b"next"[..])));
        assert_eq!(first_line(&line[..line.len() - 5]), None, "without its end");
        for torn in 0..line.len() - 5 {
            let mut bytes = line.clone();
            bytes[torn] ^= 0x10;
            assert_eq!(first_line(&bytes).filter(|(read, _)| read != text), None);
        }
        assert_eq!(first_line(b""), None);
        assert_eq!(first_line(b"\n"), None);
        assert_eq!(first_line("é\n".as_bytes()), None);
    }
}
