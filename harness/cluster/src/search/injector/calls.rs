//! Names and counts the calls of victims, as a schedule refers to them.

use harness_sim::io_events::{IoEvent, Message, Operation};

use crate::hosts::units::units;
use crate::model::message::words;
use crate::model::naming::TEST_HOST;
use crate::model::schedule::Call;
use crate::search::shared::counter::Counter;
use crate::search::shared::points::Content;
use crate::state::directory::directory;

/// One call of a victim.
pub(super) struct Observed<'a> {
    pub call: Call,
    /// Its number among the victim's calls of this kind, from 1.
    pub nth: u32,
    /// The file of a change or a sync, as a pin names it.
    pub file: Option<String>,
    /// `None` for a name lookup.
    pub event: Option<&'a IoEvent>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    victim: String,
    call: Call,
}

#[derive(Default)]
pub(super) struct Calls(Counter<Series>);

impl Calls {
    pub fn count<'a>(&mut self, victim: &str, event: Option<&'a IoEvent>) -> Observed<'a> {
        let call = event.map_or(Call::Lookup, call_of);
        let series = Series { victim: victim.to_owned(), call: counted_as(&call).clone() };
        let file = event.and_then(|event| Some(directory().shorten(event.file.as_ref()?)));
        Observed { nth: self.0.next(series) + 1, call, file, event }
    }
}

impl Observed<'_> {
    pub fn message(&self) -> Option<&Message> {
        self.event?.message.as_ref()
    }

    pub fn content(&self) -> Option<Content<'_>> {
        let of_file = self.file.as_ref().map(|file| Content { size: 0, head: file.as_bytes() });
        self.message()
            .map(|message| Content { size: message.size, head: &message.head })
            .or(of_file)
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
            return self.file.as_ref().map(|file| format!(" ({file})")).unwrap_or_default();
        };
        match words(&message.head).join(" ").as_str() {
            "" => format!(" (size {})", message.size),
            words => format!(" (size {}, words \"{words}\")", message.size),
        }
    }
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
    let peer = units().of(message.peer).map_or(TEST_HOST.to_owned(), |unit| unit.name.clone());
    if event.operation == Operation::Write { Call::WriteTo(peer) } else { Call::ReadFrom(peer) }
}

fn counted_as(call: &Call) -> &Call {
    if *call == Call::AfterFileChange { &Call::FileChange } else { call }
}
