//! The progress of one fault of a schedule.

use std::cell::{OnceCell, RefCell};
use std::time::Duration;

use super::calls::Observed;
use super::windows::WindowId;
use crate::faults::active::Undo;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Fault, Moment};
use crate::search::shared::pins::{Anchor, Heard, Words};
use crate::search::shared::trace::Start;
use crate::state::report::{EntryId, report};
use harness_env::pattern::matches_pattern;

/// It waits for its moment, starts at most once, and then ends.
pub(super) struct Scheduled {
    pub fault: Fault,
    /// The messages of the calls that have counted towards its moment.
    messages: RefCell<Vec<Heard>>,
    /// The same for their files. A sync of everything has an empty name.
    files: RefCell<Vec<String>>,
    /// Its log entry and its start, once it has started.
    started: OnceCell<(EntryId, Start)>,
    ended: OnceCell<Duration>,
    /// Its window and its undoing, while it lasts.
    active: RefCell<Option<(WindowId, Undo)>>,
}

impl Scheduled {
    pub fn new(fault: Fault) -> Self {
        Scheduled {
            fault,
            messages: RefCell::default(),
            files: RefCell::default(),
            started: OnceCell::new(),
            ended: OnceCell::new(),
            active: RefCell::default(),
        }
    }

    pub fn has_started(&self) -> bool {
        self.started.get().is_some()
    }

    pub fn has_ended(&self) -> bool {
        self.has_started() && self.active.borrow().is_none()
    }

    /// Returns when it is due to end, counted from the start of chaos, if it lasts.
    pub fn planned_end(&self) -> Option<Duration> {
        self.started
            .get()
            .filter(|_| !self.has_ended())
            .map(|(_, start)| start.at + self.fault.duration)
    }

    /// Counts a call of its victim. Returns whether it starts at this call.
    pub fn is_due(&self, observed: &Observed<'_>) -> bool {
        let Moment::Call(nth, wanted) = &self.fault.moment else { return false };
        if !observed.counts_as(wanted) || self.has_started() {
            return false;
        }
        if let Call::Stream(..) = wanted {
            return observed.nth == *nth || observed.later.contains(nth);
        }
        let Some((message, transfer)) = observed.message().zip(observed.transfer) else {
            let (mut files, file) = (self.files.borrow_mut(), observed.file.as_deref());
            let is_named = |pattern| file.is_some_and(|file| matches_pattern(pattern, file));
            let is_counted =
                files.len() < *nth as usize && self.fault.file.as_deref().is_none_or(is_named);
            if is_counted {
                files.push(file.unwrap_or_default().to_owned());
            }
            return is_counted && files.len() == *nth as usize && observed.is(wanted);
        };
        let mut messages = self.messages.borrow_mut();
        let heard = Heard::new(&message.bytes, transfer);
        let Fault { words, words_are_in, .. } = &self.fault;
        let is_counted = messages.len() < *nth as usize
            && words.iter().all(|word| heard.has(*words_are_in, word));
        if is_counted {
            messages.push(heard);
        }
        is_counted && messages.len() == *nth as usize
    }

    /// Returns the message or the file at which it starts, if there is one.
    pub fn anchor(&self) -> Option<Anchor> {
        if let Some((name, earlier)) = self.files.borrow().split_last() {
            let anchor = Anchor::File { name: name.clone(), earlier: earlier.to_vec() };
            return (!name.is_empty()).then_some(anchor);
        }
        let messages = self.messages.borrow();
        messages.split_last().map(|(message, earlier)| Anchor::Words(Words::new(message, earlier)))
    }

    /// `inject` has to log the fault before anything else.
    pub fn start(&self, window: WindowId, start: Start, inject: impl FnOnce() -> Undo) {
        let is_first = self.started.set((report().next_entry(), start)).is_ok();
        assert!(is_first, "a fault starts once");
        self.active.replace(Some((window, inject())));
    }

    /// Undoes it if it lasts, and `selects` its window. Returns whether it did.
    pub fn end_if(&self, now: Duration, selects: impl FnOnce(WindowId) -> bool) -> bool {
        let ended = self.active.borrow_mut().take_if(|(window, _)| selects(*window));
        ended.inspect(|_| _ = self.ended.set(now)).map(|(_, undo)| undo()).is_some()
    }

    /// Returns its start at the end of the run, when its effect is known.
    pub fn outcome(&self) -> Option<Start> {
        let (entry, start) = self.started.get()?;
        // The start of these counts as an effect, although nothing can notice one that ends in the same instant.
        let needs_time = [Action::Pause, Action::Stall, Action::ClockForward, Action::ClockBack]
            .contains(&self.fault.action);
        let is_void = needs_time && self.fault.duration.is_zero();
        let lasted = self.ended.get().map(|end| *end - start.at);
        Some(Start { has_effect: report().has_effect(*entry) && !is_void, lasted, ..start.clone() })
    }
}
