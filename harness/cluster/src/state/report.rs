//! What a run has to say: its faults and notes, its warnings and hints, and its first failure.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use harness_sim::{FaultId, FaultReport};
use tokio::sync::Notify;

use super::journal::journal;
use crate::model::outcome::{Reason, inconclusive};
use crate::state::{self, world};

/// Returns a hint that matters only if a wait runs out of time.
type TimeoutHint = Box<dyn FnOnce() -> Option<String>>;

pub(super) const NO_EFFECT: &str = " (no effect)";
/// A run keeps this many different warnings.
const WARNINGS_MAX: usize = 20;
/// The same for hints.
const HINTS_MAX: usize = 8;

#[derive(Default)]
pub(crate) struct Report {
    /// In the order of time. None is ever removed, so an [`EntryId`] stays valid.
    entries: RefCell<Vec<Entry>>,
    warnings: RefCell<Vec<String>>,
    hints: RefCell<BTreeSet<String>>,
    timeout_hint: Cell<Option<TimeoutHint>>,
    /// The first reason why a pass would mean nothing. A failure still counts.
    gap: OnceCell<String>,
    /// The first difference from a real system that can have caused a failure. A pass still counts.
    caveat: OnceCell<String>,
    failure: OnceCell<Reason>,
    has_failed: Notify,
}

pub(crate) fn report() -> Rc<Report> {
    state::get()
}

/// Ends the run, if it is still active. Only the first failure is reported, because later ones usually
/// follow from it.
pub(crate) fn fail(reason: impl Into<Reason>) {
    if let Some(report) = state::find::<Report>() {
        _ = report.failure.set(reason.into());
        report.has_failed.notify_one();
    }
}

/// Ends the run, because neither a pass nor a failure would mean anything.
pub(crate) fn fail_as_inconclusive(reason: &str) {
    fail(inconclusive(reason));
}

/// An entry's position in the report. It also identifies the fault that the entry announces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId(usize);

/// Where an entry appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shown {
    /// In snapshots and failure reports.
    Always,
    /// Only in failure reports, like the faults of chaos, which differ for each seed.
    OnFailure,
}

/// Whether a fault changed anything.
pub(crate) enum Effect {
    Known(bool),
    /// The simulator counts the packets or disk operations that these faults affect.
    Counted(Vec<FaultId>),
}

/// A fault or a note.
struct Entry {
    at: Duration,
    text: String,
    effect: Effect,
    shown: Shown,
}

/// An entry as a report prints it.
pub(crate) struct Line {
    pub id: EntryId,
    pub at: Duration,
    pub text: String,
    pub shown: Shown,
}

impl Report {
    pub fn log(&self, shown: Shown, text: String, effect: Effect) -> EntryId {
        let id = self.next_entry();
        let at = world().now();
        journal(at, || text.clone());
        let mut entries = self.entries.borrow_mut();
        assert!(entries.last().is_none_or(|last| last.at <= at), "virtual time went back");
        entries.push(Entry { at, text, effect, shown });
        id
    }

    /// Adds a line to snapshots and failure reports.
    pub fn note(&self, text: String) {
        self.log(Shown::Always, text, Effect::Known(true));
    }

    /// Adds a line to failure reports.
    pub fn detail(&self, text: String) {
        self.log(Shown::OnFailure, text, Effect::Known(true));
    }

    /// Logs the end of a fault wherever its start appears.
    pub fn log_end(&self, start: EntryId, has_effect: bool) {
        let (shown, text) = {
            let start = &self.entries.borrow()[start.0];
            (start.shown, format!("end of {}", start.text))
        };
        self.log(shown, text, Effect::Known(has_effect));
    }

    /// Returns the ID that the next entry will get.
    pub fn next_entry(&self) -> EntryId {
        EntryId(self.entries.borrow().len())
    }

    pub fn mark_effective(&self, entry: EntryId) {
        self.entries.borrow_mut()[entry.0].effect = Effect::Known(true);
    }

    /// Credits an entry with the effects of one of the simulator's faults.
    pub fn count_effects(&self, entry: EntryId, fault: FaultId) {
        match &mut self.entries.borrow_mut()[entry.0].effect {
            Effect::Counted(faults) => faults.push(fault),
            Effect::Known(_) => panic!("the effect of {entry:?} is not counted"),
        }
    }

    pub fn has_effect(&self, entry: EntryId) -> bool {
        self.entries.borrow()[entry.0].effect.has_occurred(&world().faults())
    }

    pub fn lines(&self) -> Vec<Line> {
        let faults = world().faults();
        let mut lines = Vec::new();
        for (index, Entry { at, text, effect, shown }) in self.entries.borrow().iter().enumerate() {
            let remark = if effect.has_occurred(&faults) { "" } else { NO_EFFECT };
            let text = format!("{text}{remark}");
            lines.push(Line { id: EntryId(index), at: *at, text, shown: *shown });
        }
        lines
    }

    /// Reports something that the simulation does not model.
    pub fn warn(&self, message: String) {
        let mut warnings = self.warnings.borrow_mut();
        if warnings.len() < WARNINGS_MAX && !warnings.contains(&message) {
            self.detail(format!("warning: {message}"));
            warnings.push(message);
        }
    }

    pub fn warnings(&self) -> Vec<String> {
        self.warnings.borrow().clone()
    }

    /// Adds a possible cause of a failure, once.
    pub fn hint(&self, text: String) {
        let mut hints = self.hints.borrow_mut();
        if hints.len() < HINTS_MAX && hints.insert(text.clone()) {
            self.detail(text);
        }
    }

    /// Keeps a hint for [`Self::on_timeout`]. It replaces an earlier one.
    pub fn hint_on_timeout(&self, hint: impl FnOnce() -> Option<String> + 'static) {
        self.timeout_hint.set(Some(Box::new(hint)));
    }

    /// Has to be called while the wait still goes on.
    pub fn on_timeout(&self) {
        if let Some(text) = self.timeout_hint.take().and_then(|hint| hint()) {
            self.hint(text);
        }
    }

    /// Makes a pass inconclusive.
    pub fn add_gap(&self, reason: String) {
        _ = self.gap.set(inconclusive(&reason));
    }

    pub fn gap(&self) -> Option<String> {
        self.gap.get().cloned()
    }

    /// Adds a sentence to the message of a later failure.
    pub fn add_caveat(&self, text: String) {
        if self.failure.get().is_none() {
            _ = self.caveat.set(text);
        }
    }

    pub fn failure(&self) -> Option<Reason> {
        let mut reason = self.failure.get()?.clone();
        reason.message.extend(self.caveat.get().map(|caveat| format!("\n{caveat}")));
        Some(reason)
    }

    pub async fn failed(&self) {
        self.has_failed.notified().await;
    }
}

impl Effect {
    fn has_occurred(&self, faults: &[FaultReport]) -> bool {
        match self {
            Effect::Known(has_effect) => *has_effect,
            Effect::Counted(ids) => {
                faults.iter().any(|fault| fault.effects > 0 && ids.contains(&fault.id))
            }
        }
    }
}
