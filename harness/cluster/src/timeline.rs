//! The timeline of a failure report: faults and notes, and the messages around them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use harness_sim::FaultReport;
use harness_sim::io_events::{IoEvent, Operation};
use harness_sim::posix::unsimulated;

use crate::Sim;
use crate::search::is_encrypted;

const TITLE: &str = "faults and notes";
const SHOWN_ENTRIES: usize = 40;
const SHOWN_MESSAGES: usize = 24;
/// Without chaos, only the end of the run is of interest.
const LAST_MESSAGES: usize = 10;
const KEPT_MESSAGES: usize = 20_000;
const KEPT_BYTES: usize = 160;
const TEXT_MAX: usize = 64;
/// A message that is younger at the end of the run had no chance to be read.
const FLIGHT_TIME: Duration = Duration::from_millis(2);

/// In a run's own process: gets each line at once, in case the process crashes.
static JOURNAL: OnceLock<File> = OnceLock::new();

/// The messages that the user's code has sent or was sent.
#[derive(Default)]
pub(crate) struct Messages {
    recent: VecDeque<Message>,
    dropped: usize,
    /// When each direction of a connection was last read.
    reads: BTreeMap<[SocketAddr; 2], Duration>,
    /// The number of messages before each fault of chaos.
    faults: Vec<usize>,
    pub first_fault: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    OneScreen,
    Complete,
}

struct Message {
    at: Duration,
    /// The number of faults and notes before it.
    entries: usize,
    processes: [usize; 2],
    flow: [SocketAddr; 2],
    size: usize,
    head: Vec<u8>,
}

impl Messages {
    pub fn mark_fault(&mut self, at: Duration) {
        self.faults.push(self.dropped + self.recent.len());
        self.first_fault.get_or_insert(at);
    }

    /// Returns the indices of the messages to show: mostly those after the last faults, then those
    /// before them, and then the last ones.
    ///
    /// Distances count within one pair of hosts, so that many queries do not hide the request that caused them.
    fn select(&self) -> Vec<usize> {
        let faults =
            self.faults.iter().rev().take(3).filter_map(|fault| fault.checked_sub(self.dropped));
        let mut conversations = BTreeMap::<_, Vec<usize>>::new();
        for (index, message) in self.recent.iter().enumerate() {
            let [from, to] = message.flow.map(|address| address.ip());
            conversations.entry([from.min(to), from.max(to)]).or_default().push(index);
        }
        let mut ranked = Vec::new();
        for indices in conversations.values() {
            let faults =
                faults.clone().map(|fault| indices.partition_point(|index| *index < fault));
            for (position, &index) in indices.iter().enumerate() {
                let from_fault = |fault: usize| {
                    position.checked_sub(fault).unwrap_or_else(|| 3 * (fault - position))
                };
                let distance =
                    faults.clone().map(from_fault).fold(8 * (indices.len() - position), usize::min);
                ranked.push((distance, Reverse(index)));
            }
        }
        ranked.sort_unstable();
        let count = if self.faults.is_empty() { LAST_MESSAGES } else { SHOWN_MESSAGES };
        let indices = ranked.into_iter().map(|(_, Reverse(index))| index);
        // Most of the room goes to messages with text.
        let is_telling = |(rank, index): &(usize, usize)| {
            *rank < count / 4 || !readable_text(&self.recent[*index].head).is_empty()
        };
        let (telling, others) =
            indices.take(4 * count).enumerate().partition::<Vec<_>, _>(is_telling);
        let room = if telling.len() < count / 2 { count / 2 } else { telling.len().min(count) };
        let mut indices =
            Vec::from_iter(telling.into_iter().chain(others).take(room).map(|(_, index)| index));
        indices.sort_unstable();
        indices
    }
}

impl Sim {
    pub(crate) fn record_message(self, event: &IoEvent) {
        let Some(message) = &event.message else { return };
        let state = self.state();
        let processes = [event.process, message.peer];
        let is_users = |id: &usize| {
            self.runs_user_code(*id) || self.unit_of(*id).is_none() && self.is_test(*id)
        };
        if !processes.iter().any(is_users) {
            return;
        }
        let messages = &mut *state.messages.borrow_mut();
        let at = self.elapsed();
        if event.operation == Operation::Read {
            messages.reads.insert(message.flow, at);
            return;
        }
        let entries = state.entries.borrow().len();
        let head = &message.head[..message.head.len().min(KEPT_BYTES)];
        let new = Message {
            at,
            entries,
            processes,
            flow: message.flow,
            size: message.size,
            head: head.to_vec(),
        };
        journal(at, || self.describe_message(&new));
        match messages.recent.back_mut() {
            // A header and a body often take two writes.
            Some(last)
                if (last.at, last.entries, last.flow) == (at, entries, new.flow)
                    && !message.is_datagram =>
            {
                last.size += new.size;
                last.head.extend(head.iter().take(KEPT_BYTES - last.head.len()));
            }
            _ => messages.recent.push_back(new),
        }
        if messages.recent.len() > KEPT_MESSAGES {
            messages.recent.pop_front();
            messages.dropped += 1;
        }
    }

    fn is_test(self, process: usize) -> bool {
        self.state().test_process.get().is_some_and(|test| test.id == process)
    }

    fn describe_message(self, message: &Message) -> String {
        let name = |process| self.unit_of(process).map_or("test".to_owned(), |unit| unit.label());
        let [from, to] = message.processes.map(name);
        match readable_text(&message.head).as_str() {
            "" => format!("  {from} -> {to}: ({} bytes)", message.size),
            text => format!("  {from} -> {to}: {text}"),
        }
    }

    pub(crate) fn render_timeline(self, faults: &[FaultReport], length: Length) -> String {
        let state = self.state();
        let messages = state.messages.borrow();
        let entries = state.entries.borrow();
        let (omitted, selected) = match length {
            Length::OneScreen => (entries.len().saturating_sub(SHOWN_ENTRIES), messages.select()),
            Length::Complete => (0, Vec::from_iter(0..messages.recent.len())),
        };
        let mut text = match omitted {
            0 => format!("{TITLE}:\n"),
            _ => format!("{TITLE} ({omitted} earlier ones omitted):\n"),
        };
        let mut selected = selected.into_iter().peekable();
        let mut next = None;
        for position in omitted..=entries.len() {
            while let Some(index) =
                selected.next_if(|index| messages.recent[*index].entries <= position)
            {
                let message = &messages.recent[index];
                // An acknowledgement without text is not worth a line.
                let skipped = messages.recent.range(next.unwrap_or(index)..index);
                let mut texts = skipped.map(|message| readable_text(&message.head));
                if let skipped @ 1.. = texts.len()
                    && (skipped > 2 || texts.any(|text| !text.is_empty()))
                {
                    text += &format!("{:12} ({skipped} more)\n", "");
                }
                next = Some(index + 1);
                let is_read =
                    messages.reads.get(&message.flow).is_some_and(|read| *read >= message.at);
                let is_in_flight = self.elapsed() < message.at + FLIGHT_TIME;
                let fate = if is_read || is_in_flight { "" } else { " (never read)" };
                text += &line(message.at, &format!("{}{fate}", self.describe_message(message)));
            }
            if let Some(entry) = entries.get(position) {
                text += &line(entry.at, entry.line(faults).trim_end_matches('\n'));
            }
        }
        text + &line(self.elapsed(), "end of the run")
    }
}

fn line(at: Duration, text: &str) -> String {
    format!("{:9.3}s {text}\n", at.as_secs_f64())
}

/// Returns the text in a message, without what a binary protocol puts around it.
fn readable_text(head: &[u8]) -> String {
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    let first_line = head.split(|byte| *byte == b'\r').next().unwrap_or_default();
    let pieces = if is_encrypted(head) {
        Vec::new()
    } else if first_line.windows(6).any(|bytes| bytes == b"HTTP/1")
        && first_line.iter().all(is_text)
    {
        vec![first_line]
    } else if head.iter().all(is_text) && is_redis_length(first_line) {
        head.split(u8::is_ascii_whitespace).filter(|line| !is_redis_length(line)).collect()
    } else if head.iter().all(is_text) {
        vec![head]
    } else {
        let has_word =
            |piece: &&[u8]| piece.windows(3).any(|bytes| bytes.iter().all(u8::is_ascii_alphabetic));
        head.split(|byte| !is_text(byte)).filter(has_word).collect()
    };
    let joined = pieces.join(&b' ');
    let mut text = Vec::from_iter(String::from_utf8_lossy(&joined).split_whitespace()).join(" ");
    if text.len() > TEXT_MAX {
        text.replace_range(TEXT_MAX.., "…");
    }
    text
}

fn is_redis_length(line: &[u8]) -> bool {
    matches!(line, [b'*' | b'$', digits @ ..] if !digits.is_empty() && digits.iter().all(u8::is_ascii_digit))
}

/// Makes this process write its timeline to a file as it happens.
pub(crate) fn keep_journal(path: &Path) {
    if let Ok(file) = File::create(path) {
        _ = JOURNAL.set(file);
    }
}

pub(crate) fn journal(at: Duration, text: impl FnOnce() -> String) {
    if let Some(mut file) = JOURNAL.get() {
        _ = unsimulated(|| file.write_all(line(at, &text()).as_bytes()));
    }
}

/// Returns the last faults and notes of a journal, and its last messages.
pub(crate) fn of_crashed_run(journal: &str) -> String {
    let mut room = [SHOWN_ENTRIES, LAST_MESSAGES];
    let mut lines = Vec::new();
    for line in journal.split_inclusive('\n').rev() {
        let is_message = line.split_once("s ").is_some_and(|(_, text)| text.starts_with("  "));
        let room = &mut room[usize::from(is_message)];
        if *room > 0 {
            *room -= 1;
            lines.push(line);
        }
    }
    lines.reverse();
    if lines.is_empty() {
        String::new()
    } else {
        format!("{TITLE}, up to the crash:\n{}", lines.concat())
    }
}

#[test]
fn message_shows_its_text_without_framing() {
    for (message, expected) in [
        (&b"POST /charge HTTP/1.1\r\nhost: bank\r\n\r\n"[..], "POST /charge HTTP/1.1"),
        (b"Q\0\0\0\x0bCOMMIT\0", "COMMIT"),
        (b"+5\n", "+5"),
        (b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", "INCR n"),
        (b"\x1b[31m\xff\0x", ""),
        (b"\x17\x03\x03\0\x10abcdef", ""),
    ] {
        assert_eq!(readable_text(message), expected);
    }
    assert_eq!(readable_text(&[b'a'; 100]).chars().count(), TEXT_MAX + 1);
}
