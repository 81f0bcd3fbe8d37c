//! Names and counts the calls of victims, as a schedule refers to them.

use std::collections::BTreeMap;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Message, Operation};

use crate::hosts::units::units;
use crate::model::message::{Decoded, head, hide_bytes, words};
use crate::model::naming::TEST_HOST;
use crate::model::schedule::{Call, Moment};
use crate::search::shared::counter::Counter;
use crate::search::shared::points::Content;
use crate::state::conversations::Transfer;
use crate::state::directory::directory;

/// One call of a victim.
pub(super) struct Observed<'a> {
    pub call: Call,
    /// Its number among the victim's calls of this kind, from 1.
    pub nth: u32,
    /// The file of a change or a sync, as a pin names it.
    pub file: Option<String>,
    /// `None` for a name lookup.
    pub transfer: Option<&'a Transfer>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    victim: String,
    call: Call,
}

#[derive(Default)]
pub(super) struct Calls {
    counts: Counter<Series>,
    /// The latest read or write of each victim.
    last_transfers: BTreeMap<String, Moment>,
}

impl Calls {
    pub fn count<'a>(&mut self, victim: &str, transfer: Option<&'a Transfer>) -> Observed<'a> {
        let call = transfer.map_or(Call::Lookup, |it| call_of(&it.event));
        let observed = self.count_as(victim, call, transfer);
        if observed.message().is_some() {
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
        let series = Series { victim: victim.to_owned(), call: counted_as(&call).clone() };
        let file = transfer.and_then(|it| Some(directory().shorten(it.event.file.as_ref()?)));
        Observed { nth: self.counts.next(series) + 1, call, file, transfer }
    }
}

impl Observed<'_> {
    pub fn event(&self) -> Option<&IoEvent> {
        self.transfer.map(|transfer| &transfer.event)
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

fn peer_name(process: ProcessId) -> String {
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
