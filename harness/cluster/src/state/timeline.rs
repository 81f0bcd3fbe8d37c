//! The timeline of a failure report: the report's entries, and the messages around them.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Operation};
use jiff::Timestamp;

use super::folding::fold;
use super::journal::{LAST_MESSAGES, TITLE, journal, line};
use super::report::{EntryId, report};
use crate::model::message::readable_text;
use crate::state::{self, config, world};

const SHOWN_MESSAGES: usize = 24;
const KEPT_MESSAGES: usize = 20_000;
const KEPT_BYTES: usize = 160;
/// A message that is younger at the end of the run had no chance to be read.
const FLIGHT_TIME: Duration = Duration::from_millis(2);

pub(crate) struct Timeline {
    messages: RefCell<Messages>,
    /// Names the sender or receiver of a message.
    name_of: fn(ProcessId) -> String,
}

pub(crate) fn timeline() -> Rc<Timeline> {
    state::get()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    OneScreen,
    Complete,
}

/// The messages that the user's code has sent or was sent.
#[derive(Default)]
struct Messages {
    recent: VecDeque<Message>,
    dropped: usize,
    /// When each direction of a connection was last read.
    reads: BTreeMap<[SocketAddr; 2], Duration>,
    /// The number of messages before each fault of chaos.
    faults: Vec<usize>,
    first_fault: Option<Duration>,
}

struct Message {
    at: Duration,
    /// The first fault or note after it.
    next_entry: EntryId,
    processes: [ProcessId; 2],
    flow: [SocketAddr; 2],
    size: usize,
    head: Vec<u8>,
}

impl Timeline {
    pub fn new(name_of: fn(ProcessId) -> String) -> Self {
        Timeline { messages: RefCell::default(), name_of }
    }

    /// Makes the report prefer the messages around this moment.
    pub fn mark_fault(&self) {
        let messages = &mut *self.messages.borrow_mut();
        messages.faults.push(messages.dropped + messages.recent.len());
        messages.first_fault.get_or_insert(world().now());
    }

    pub fn first_fault(&self) -> Option<Duration> {
        self.messages.borrow().first_fault
    }

    pub fn record(&self, event: &IoEvent) {
        let Some(message) = &event.message else { return };
        let messages = &mut *self.messages.borrow_mut();
        let at = world().now();
        if event.operation == Operation::Read {
            messages.reads.insert(message.flow, at);
            return;
        }
        let head = &message.head[..message.head.len().min(KEPT_BYTES)];
        let new = Message {
            at,
            next_entry: report().next_entry(),
            processes: [event.process, message.peer],
            flow: message.flow,
            size: message.size,
            head: head.to_vec(),
        };
        journal(at, || self.describe(&new));
        match messages.recent.back_mut() {
            // A header and a body often take two writes.
            Some(last)
                if (last.at, last.next_entry, last.flow) == (at, new.next_entry, new.flow)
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

    fn describe(&self, message: &Message) -> String {
        let [from, to] = message.processes.map(self.name_of);
        match readable_text(&message.head).as_str() {
            "" => format!("  {from} -> {to}: ({} bytes)", message.size),
            text => format!("  {from} -> {to}: {text}"),
        }
    }

    pub fn render(&self, length: Length) -> String {
        let messages = self.messages.borrow();
        let (entries, selected) = match length {
            Length::OneScreen => (fold(report().lines(), messages.first_fault), messages.select()),
            Length::Complete => (report().lines(), Vec::from_iter(0..messages.recent.len())),
        };
        let start = Timestamp::from_nanosecond(config().start.0.into()).expect("it is before 2201");
        let mut text = format!("{TITLE} (the date is {}):\n", start.strftime("%F"));
        let mut entries = entries.iter().peekable();
        let mut unseen = selected.first().copied().unwrap_or_default();
        for index in selected {
            let message = &messages.recent[index];
            while let Some(entry) = entries.next_if(|entry| entry.id < message.next_entry) {
                text += &line(entry.at, &entry.text);
            }
            // An acknowledgement without text is not worth a line.
            let skipped = messages.recent.range(unseen..index);
            let mut texts = skipped.map(|message| readable_text(&message.head));
            if let skipped @ 1.. = texts.len()
                && (skipped > 2 || texts.any(|text| !text.is_empty()))
            {
                text += &format!("{:12} ({skipped} more)\n", "");
            }
            unseen = index + 1;
            let is_read = messages.reads.get(&message.flow).is_some_and(|read| *read >= message.at);
            let is_in_flight = world().now() < message.at + FLIGHT_TIME;
            let fate = if is_read || is_in_flight { "" } else { " (never read)" };
            text += &line(message.at, &format!("{}{fate}", self.describe(message)));
        }
        text.extend(entries.map(|entry| line(entry.at, &entry.text)));
        text + &line(world().now(), "end of the run")
    }
}

impl Messages {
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
