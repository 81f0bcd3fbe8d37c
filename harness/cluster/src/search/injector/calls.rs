//! Names and counts the calls of victims, as a schedule refers to them.

use std::collections::BTreeMap;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Message, Operation};

use crate::hosts::units::units;
use crate::model::naming::TEST_HOST;
use crate::model::schedule::{Call, Moment};
use crate::search::shared::counter::Counter;
use crate::search::shared::points::Content;
use crate::state::directory::directory;
use crate::state::transfer::{Part, Transfer};
use harness_wire::{Decoded, head, hide_bytes, words};

/// One call of a victim.
pub(super) struct Observed<'a> {
    pub call: Call,
    /// Its number among the victim's calls of this kind, from 1.
    pub nth: u32,
    /// The numbers of the further messages that it has of one stream.
    pub later: Vec<u32>,
    /// The file of a change or a sync, as a pin names it.
    pub file: Option<String>,
    /// `None` for a name lookup.
    pub transfer: Option<&'a Transfer>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    victim: String,
    call: Call,
    /// Window updates have their own numbers.
    is_aside: bool,
}

#[derive(Default)]
pub(super) struct Calls {
    counts: Counter<Series>,
    /// The number of the latest message in each stream, by the number of its request.
    last_messages: BTreeMap<(Series, u32), u32>,
    /// The latest read or write of each victim.
    last_transfers: BTreeMap<String, Moment>,
}

impl Calls {
    pub fn count<'a>(&mut self, victim: &str, transfer: Option<&'a Transfer>) -> Observed<'a> {
        let call = transfer.map_or(Call::Lookup, |it| call_of(&it.event));
        let observed = self.count_as(victim, call, transfer);
        if observed.message().is_some() && !matches!(observed.call, Call::Stream(..)) {
            let moment = Moment::Call(observed.nth, observed.call.clone());
            self.last_transfers.insert(victim.to_owned(), moment);
        }
        observed
    }

    pub fn last_transfer(&self, victim: &str) -> Option<Moment> {
        self.last_transfers.get(victim).cloned()
    }

    /// Counts another process's write to the victim.
    pub fn count_incoming<'a>(&mut self, victim: &str, write: &'a Transfer) -> Observed<'a> {
        self.count_as(victim, Call::MessageFrom(peer_name(write.event.process)), Some(write))
    }

    fn count_as<'a>(
        &mut self,
        victim: &str,
        call: Call,
        transfer: Option<&'a Transfer>,
    ) -> Observed<'a> {
        let file = transfer.and_then(|it| Some(directory().shorten(it.event.file.as_ref()?)));
        let part = transfer.filter(|it| it.is_one_stream).map(|it| &it.parts[0]);
        let name = part.and_then(Part::pinned_name);
        let call = name.into_iter().fold(call, |call, name| Call::Stream(Box::new(call), name));
        let series = Series {
            victim: victim.to_owned(),
            call: counted_as(&call).clone(),
            is_aside: part.is_some_and(|part| part.is_aside),
        };
        let mut numbers = match part.filter(|part| !part.is_aside) {
            Some(part) => self.count_messages(series, part),
            None => vec![self.counts.next(series) + 1],
        };
        Observed { nth: numbers.remove(0), later: numbers, call, file, transfer }
    }

    /// Returns the numbers of the messages that a write has of one stream.
    fn count_messages(&mut self, series: Series, part: &Part) -> Vec<u32> {
        let progress = part.call.as_ref().map_or_default(|call| call.progress);
        let key = (series.clone(), part.request.as_ref().map_or(0, |request| request.number));
        let earlier = self.last_messages.get(&key).copied().filter(|_| progress.continues);
        // A message can have begun before chaos.
        let new = progress.begun.max(earlier.is_none().into());
        let new = (0..new).map(|_| self.counts.next(series.clone()) + 1);
        let numbers = Vec::from_iter(earlier.into_iter().chain(new));
        self.last_messages.extend(numbers.last().map(|last| (key, *last)));
        numbers
    }
}

impl Observed<'_> {
    pub fn event(&self) -> Option<&IoEvent> {
        self.transfer.map(|transfer| &*transfer.event)
    }

    pub fn message(&self) -> Option<&Message> {
        self.event()?.message.as_ref()
    }

    pub fn decoded(&self) -> Option<&Decoded> {
        self.transfer?.decoded.as_deref()
    }

    pub fn content(&self) -> Option<Content<'_>> {
        let of_file = self.file.as_ref().map(|file| Content { size: 0, head: file.as_bytes() });
        self.transfer.and_then(content).or(of_file)
    }

    pub fn counts_as(&self, wanted: &Call) -> bool {
        counted_as(wanted) == counted_as(&self.call)
    }

    /// Returns whether a fault that waits for such a call could start here. Async code can be stopped
    /// after a file change, but not before it.
    pub fn is(&self, wanted: &Call) -> bool {
        *wanted == self.call || (*wanted == Call::AfterFileChange && self.call == Call::FileChange)
    }

    /// Helps the reader to recognise it.
    pub fn describe(&self) -> String {
        let Some(message) = self.message() else {
            return self.file.as_ref().map_or_default(|file| format!(" ({file})"));
        };
        if let Some(name) = self.transfer.and_then(|it| it.parts.first()?.pinned_name()) {
            return format!(" (in {name})");
        }
        let size = message.bytes.len();
        match words(&hide_bytes(head(self.content().map_or(&[], |it| it.head)))).join(" ").as_str()
        {
            "" => format!(" (size {size})"),
            words => format!(" (size {size}, words \"{words}\")"),
        }
    }
}

/// Returns the topic of a message, or else its first bytes.
pub(super) fn content(Transfer { event, decoded, .. }: &Transfer) -> Option<Content<'_>> {
    let bytes = &event.message.as_ref()?.bytes;
    let head = decoded.as_ref().map_or(head(bytes), |decoded| decoded.topic.as_bytes());
    Some(Content { size: bytes.len(), head })
}

pub(super) fn peer_name(process: ProcessId) -> String {
    units().of(process).map_or(TEST_HOST.to_owned(), |unit| unit.name.clone())
}

fn call_of(event: &IoEvent) -> Call {
    let Some(message) = &event.message else {
        return match event.operation {
            Operation::Sync => Call::Sync,
            Operation::SyncStart => Call::DuringSync,
            _ if event.can_stop => Call::FileChange,
            _ => Call::AfterFileChange,
        };
    };
    let peer = peer_name(message.peer);
    if event.operation == Operation::Write { Call::WriteTo(peer) } else { Call::ReadFrom(peer) }
}

fn counted_as(call: &Call) -> &Call {
    if *call == Call::AfterFileChange { &Call::FileChange } else { call }
}
