//! The timeline of a failure report: the report's entries, and the messages around them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::rc::Rc;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::io_events::Operation;
use harness_wire::Weight;
use jiff::Timestamp;

use super::conversations::Flow;
use super::folding::fold;
use super::journal::{TITLE, journal, line};
use super::messages::{Fate, Labels, Message, Messages};
use super::report::{NO_EFFECT, report};
use super::transfer::Transfer;
use crate::model::naming::TEST_HOST;
use crate::model::steps::{Step, Steps};
use crate::state::{self, config, world};

const KEPT_MESSAGES: usize = 20_000;
const KEPT_BYTES: usize = 160;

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

    /// Makes the report prefer the statements from an earlier moment on, at which calls began to race.
    pub fn mark_race(&self, since: Duration) {
        let messages = &mut *self.messages.borrow_mut();
        let before = messages.recent.partition_point(|message| message.at < since);
        messages.faults.push(messages.dropped + before);
        messages.is_race = true;
    }

    pub fn first_fault(&self) -> Option<Duration> {
        self.messages.borrow().first_fault
    }

    /// Marks the latest message of a flow. `is_alone` says that the rest of its connection goes on.
    pub fn mark_held(&self, flow: Flow, is_alone: bool) {
        let messages = &mut *self.messages.borrow_mut();
        if let Some(message) = messages.recent.iter_mut().rfind(|message| message.flow == flow) {
            (message.fate, message.is_held_alone) = (Fate::Held, is_alone);
            messages.is_race = true;
        }
    }

    /// Shows that message again, where it arrives.
    pub fn mark_released(&self, flow: Flow) {
        self.mark_fault();
        let recent = &mut self.messages.borrow_mut().recent;
        if let Some(held) = recent.iter().rfind(|it| it.flow == flow && it.fate == Fate::Held) {
            let (at, next_entry) = (world().now(), report().next_entry());
            let released =
                Message { at, next_entry, fate: Fate::Released(held.at), ..held.clone() };
            recent.push_back(released);
        }
    }

    pub fn record(&self, Transfer { event, decoded, .. }: &Transfer) {
        let Some(message) = &event.message else { return };
        let messages = &mut *self.messages.borrow_mut();
        let at = world().now();
        if event.operation == Operation::Read {
            messages.reads.insert(message.flow, at);
            return;
        }
        let head = &message.bytes[..message.bytes.len().min(KEPT_BYTES)];
        let hashed = if config().detail.has_steps { &message.bytes[..] } else { &[] };
        let new = Message {
            at,
            next_entry: report().next_entry(),
            processes: [event.process, message.peer],
            flow: message.flow,
            is_request: message.is_client,
            is_datagram: message.is_datagram,
            size: message.bytes.len(),
            head: head.to_vec(),
            checksum: BuildHasherDefault::<DefaultHasher>::new().hash_one(hashed),
            decoded: decoded.clone(),
            fate: Fate::Sent,
            is_held_alone: false,
        };
        if new.weight() <= Weight::Setup {
            journal(at, || self.describe(&new, &Labels::new()));
        }
        match messages.recent.back_mut() {
            // A header and a body often take two writes.
            Some(last)
                if (last.at, last.next_entry, last.flow) == (at, new.next_entry, new.flow)
                    && !message.is_datagram
                    && decoded.is_none() =>
            {
                last.size += new.size;
                last.checksum = last.checksum.rotate_left(1) ^ new.checksum;
                last.head.extend(head.iter().take(KEPT_BYTES - last.head.len()));
            }
            _ => messages.recent.push_back(new),
        }
        if messages.recent.len() > KEPT_MESSAGES {
            messages.recent.pop_front();
            messages.dropped += 1;
        }
    }

    /// Returns its sender and its receiver. The client has the label of the connection.
    fn names(&self, message: &Message, labels: &Labels) -> [String; 2] {
        let mut names = message.processes.map(self.name_of);
        if let Some(label) = labels.get(&message.connection()) {
            names[usize::from(!message.is_request)] += &format!(" ({label})");
        }
        names
    }

    fn describe(&self, message: &Message, labels: &Labels) -> String {
        let [from, to] = self.names(message, labels);
        match message.text().as_str() {
            "" => format!("  {from} -> {to}: ({} bytes)", message.size),
            text => format!("  {from} -> {to}: {text}"),
        }
    }

    fn describe_fate(&self, messages: &Messages, index: usize, labels: &Labels) -> String {
        let message = &messages.recent[index];
        match message.fate {
            Fate::Held => " (held)".to_owned(),
            _ if messages.is_never_read(message) => " (never read)".to_owned(),
            Fate::Sent => String::new(),
            Fate::Released(since) => {
                let rivals = messages.recent.range(..index).filter(|other| {
                    other.at >= since
                        && other.is_request
                        && other.is_telling()
                        && (other.flow != message.connection() || message.is_held_alone)
                        && other.flow[1] == message.connection()[1]
                });
                let names = rivals.map(|other| self.names(other, labels)[0].clone());
                match Vec::from_iter(BTreeSet::from_iter(names)).join(", ").as_str() {
                    "" => " (arrives now)".to_owned(),
                    names => format!(" (arrives now, overtaken by {names})"),
                }
            }
        }
    }

    /// Returns its entries and messages, and the log lines of all hosts. `host_of` names the host of a process.
    pub fn steps(&self, host_of: impl Fn(ProcessId) -> String) -> Steps {
        let messages = self.messages.borrow();
        let step = |at, host, text| Step { at, host, text, checksum: 0 };
        let entries = report().lines().into_iter().map(|line| {
            // Whether it has had an effect is known only later, and must not move the difference forward.
            let text = line.text.trim_suffix(NO_EFFECT).to_owned();
            (line.id, true, step(line.at, TEST_HOST.to_owned(), text))
        });
        let sent = messages.recent.iter().map(|message| {
            let text = self.describe(message, &Labels::new());
            let own = step(message.at, host_of(message.processes[0]), text);
            (message.next_entry, false, Step { checksum: message.checksum, ..own })
        });
        let mut ordered = Vec::from_iter(entries.chain(sent));
        ordered.sort_by_key(|(entry, is_entry, _)| (*entry, *is_entry));
        let logs = world().events().into_iter().map(|event| {
            let host = if event.machine.is_empty() { TEST_HOST.to_owned() } else { event.machine };
            let text = format!("{} {host}: {}", event.level, event.message);
            step(event.at, host, text)
        });
        let mut all = Vec::from_iter(ordered.into_iter().map(|(.., step)| step).chain(logs));
        all.sort_by_key(|step| step.at);
        let dropped_until =
            messages.recent.front().filter(|_| messages.dropped > 0).map(|it| it.at);
        Steps { all: Some(all), dropped_until, ..Steps::default() }
    }

    pub fn render(&self, length: Length) -> String {
        let messages = self.messages.borrow();
        let (entries, selected) = match length {
            Length::OneScreen => (fold(report().lines(), messages.first_fault), messages.select()),
            Length::Complete => {
                let all = 0..messages.recent.len();
                (
                    report().lines(),
                    all.filter(|it| messages.matters(&messages.recent[*it])).collect(),
                )
            }
        };
        let start =
            Timestamp::from_nanosecond(config().start().0.into()).expect("it is before 2201");
        let mut text = format!("{TITLE} (the date is {}):\n", start.strftime("%F"));
        let mut entries = entries.iter().peekable();
        let mut unseen = selected.first().copied().unwrap_or_default();
        let labels = messages.label(&selected);
        for index in selected {
            let message = &messages.recent[index];
            while let Some(entry) = entries.next_if(|entry| entry.id < message.next_entry) {
                text += &line(entry.at, &entry.text);
            }
            // An acknowledgement without text is not worth a line.
            let mut between =
                messages.recent.range(unseen..index).filter(|it| messages.matters(it));
            if let skipped @ 1.. = between.clone().count()
                && (skipped > 2 || between.any(Message::is_telling))
            {
                text += &format!("{:12} ({skipped} more)\n", "");
            }
            unseen = index + 1;
            let fate = self.describe_fate(&messages, index, &labels);
            text += &line(message.at, &(self.describe(message, &labels) + &fate));
        }
        text.extend(entries.map(|entry| line(entry.at, &entry.text)));
        text + &line(world().now(), "end of the run")
    }
}
