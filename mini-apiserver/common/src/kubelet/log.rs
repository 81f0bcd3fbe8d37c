//! The output of a container, with the bytes that it has written.

use std::collections::{BTreeMap, VecDeque};

use harness_env::WallTime;

/// The size of a log (`containerLogMaxSize`), in which each line has a prefix with its time and its stream.
const SIZE_MAX: usize = 10 << 20;
const PREFIX_SIZE: usize = 40;

/// The end of the output of a container.
#[derive(Debug, Default)]
pub struct Log {
    /// The number of earlier lines.
    pub dropped: usize,
    /// Each line with the time at which it was written.
    pub lines: VecDeque<(WallTime, String)>,
    /// What the texts of the lines do not show.
    pub raw: Raw,
}

#[derive(Debug, Default)]
pub struct Raw {
    /// The bytes of the lines that are not UTF-8 or have no end, by their numbers.
    lines: BTreeMap<usize, Vec<u8>>,
    /// The line that has no end yet.
    open: Vec<u8>,
    size: usize,
}

impl Log {
    /// Adds output. A line appears when it ends.
    pub fn append(&mut self, at: WallTime, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.raw.open.extend(piece);
            if piece.ends_with(b"\n") || self.raw.open.len() >= SIZE_MAX {
                self.end_line(at);
            }
        }
    }

    /// Lets the last line appear as it is.
    pub fn end_line(&mut self, at: WallTime) {
        let bytes = std::mem::take(&mut self.raw.open);
        if bytes.is_empty() {
            return;
        }
        let text = String::from_utf8_lossy(bytes.trim_suffix(b"\n")).into_owned();
        if bytes.strip_suffix(b"\n") != Some(text.as_bytes()) {
            self.raw.lines.insert(self.end(), bytes);
        }
        self.raw.size += PREFIX_SIZE + text.len();
        while self.raw.size > SIZE_MAX
            && let Some((_, old)) = self.lines.pop_front()
        {
            self.raw.size = self.raw.size.saturating_sub(PREFIX_SIZE + old.len());
            self.raw.lines.remove(&self.dropped);
            self.dropped += 1;
        }
        self.lines.push_back((at, text));
    }

    /// Returns the number of all lines so far.
    pub(super) fn end(&self) -> usize {
        self.dropped + self.lines.len()
    }

    /// Returns the times and the bytes of the lines from a number on.
    pub(super) fn read(&self, first: usize) -> impl Iterator<Item = (WallTime, Vec<u8>)> {
        (first.max(self.dropped)..self.end()).map(|number| {
            let (at, text) = &self.lines[number - self.dropped];
            let raw = self.raw.lines.get(&number).cloned();
            (*at, raw.unwrap_or_else(|| [text.as_bytes(), b"\n"].concat()))
        })
    }
}

#[test]
fn log_keeps_the_bytes_of_its_last_lines() {
    let (mut log, at) = (Log::default(), WallTime::default());
    let read = |log: &Log, first| Vec::from_iter(log.read(first).flat_map(|(_, bytes)| bytes));
    let output = [b"a\r\n\n\xff\0\n", "é".repeat(20_000).as_bytes(), b"\nno end"].concat();
    output.chunks(4097).for_each(|piece| log.append(at, piece));
    assert_eq!(read(&log, 0), output[..output.len() - "no end".len()]);
    log.end_line(at);
    assert_eq!((read(&log, 0), read(&log, 4)), (output, b"no end".to_vec()));

    let long = [&vec![b'x'; 3 << 20][..], b"\n"].concat();
    (0..4).for_each(|_| log.append(at, &long));
    assert_eq!((log.dropped, log.raw.lines.len()), (6, 0));
    assert!(read(&log, 0) == long.repeat(3));
}
