//! Writes the faults of random chaos down as a schedule. It counts calls as the [`Injector`](super::Injector) does.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::calls::Calls;
use super::windows::{WindowId, Windows};
use crate::faults::active::Undo;
use crate::faults::messages::Sent;
use crate::faults::random::Witness;
use crate::faults::victim::{Injection, Victim};
use crate::hosts::target::Target;
use crate::model::kinds::Action;
use crate::model::naming::TEST_HOST;
use crate::model::schedule::{Call, Fault, Moment, ZONE};
use crate::search::shared::durations::whole_millis;
use crate::state::report::EntryId;
use crate::state::transfer::Transfer;
use crate::state::{self, world};

const TICK: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct Scribe {
    start: OnceCell<Duration>,
    windows: RefCell<Windows>,
    calls: RefCell<Calls>,
    /// The latest call of each victim, with its time. `true` selects the latest message that it has sent or was sent.
    latest: RefCell<BTreeMap<(String, bool), (Duration, Moment)>>,
    /// Each with its start, until it has ended.
    faults: RefCell<Vec<(Fault, Option<Duration>)>>,
}

/// Returns `None` unless the run has been repeated for its schedule.
pub(crate) fn scribe() -> Option<Rc<Scribe>> {
    state::find()
}

impl Scribe {
    /// Handles a call of `chaos` or `meanwhile`. The returned function closes its window.
    pub fn open_window(self: Rc<Self>, entry: EntryId, target: Target) -> Undo {
        _ = self.start.set(world().now());
        self.windows.borrow_mut().open(WindowId(entry), target, Vec::new());
        Box::new(move || self.windows.borrow_mut().close(WindowId(entry)))
    }

    pub fn has_open_window(&self) -> bool {
        self.windows.borrow().any_is_open()
    }

    /// Returns the faults at the end of the run.
    pub fn finish(&self) -> Vec<Fault> {
        for (fault, start) in self.faults.borrow_mut().iter_mut() {
            // It has to outlast the failure.
            fault.duration += start.map_or_default(|start| whole_millis(self.now() - start) + TICK);
        }
        self.faults.take().into_iter().map(|(fault, _)| fault).collect()
    }

    fn end(&self, indexes: std::ops::Range<usize>) {
        for (fault, start) in &mut self.faults.borrow_mut()[indexes] {
            let lasted = start.take().map(|start| whole_millis(self.now() - start).max(TICK));
            fault.duration = lasted.unwrap_or_default();
        }
    }

    fn now(&self) -> Duration {
        self.start.get().map_or(Duration::ZERO, |start| world().now() - *start)
    }
}

impl Witness for Scribe {
    fn on_call(&self, transfer: &Transfer) {
        let (process, sent) = (transfer.event.process, Sent::of(transfer));
        if !super::is_counted(&transfer.event) || transfer.is_one_stream && sent.is_none() {
            return;
        }
        let victims = |process| {
            let windows = self.windows.borrow();
            windows
                .exposures(|target| Vec::from_iter(Victim::of_process(target, process)))
                .into_keys()
        };
        let (mut calls, mut latest) = (self.calls.borrow_mut(), self.latest.borrow_mut());
        let mut note = |victim: &str, is_message, nth, call| {
            latest.insert((victim.to_owned(), is_message), (self.now(), Moment::Call(nth, call)));
        };
        for victim in victims(process) {
            let observed = calls.count(&victim, Some(transfer));
            if sent.is_some() {
                note(&victim, true, observed.nth, observed.call.clone());
            }
            if !transfer.is_one_stream {
                note(&victim, false, observed.nth, observed.call);
            }
        }
        for victim in sent.iter().flat_map(|sent| victims(sent.processes[1])) {
            let observed = calls.count_incoming(&victim, transfer);
            note(&victim, true, observed.nth, observed.call);
        }
    }

    fn on_fault(self: Rc<Self>, victim: &Victim, injection: &Injection) -> Undo {
        let Injection { action, ref peer, .. } = *injection;
        let first = self.faults.borrow().len();
        // Several programs of one host fail together.
        for name in victim.name().split(", ") {
            let latest = self.latest.borrow();
            let call = latest.get(&(name.to_owned(), action.traits().needs_message));
            let needs_call = action.traits().needs_message || action == Action::LoseReply;
            let moment = match call {
                // A schedule would let the packet leave first.
                Some((_, Moment::Call(_, Call::WriteTo(_)))) if action == Action::PowerOff => None,
                Some((at, moment)) if needs_call || *at == self.now() => Some(moment.clone()),
                _ => None,
            };
            let is_instant = action.traits().is_instant
                || victim.is_pod && matches!(action, Action::Kill | Action::Terminate);
            let moment = moment.unwrap_or(Moment::Time(whole_millis(self.now())));
            let fault = Fault::new(action, name.to_owned(), moment, Duration::ZERO);
            let start = (!is_instant).then(|| self.now());
            self.faults.borrow_mut().push((Fault { peer: peer.clone(), ..fault }, start));
        }
        let own = first..self.faults.borrow().len();
        Box::new(move || self.end(own))
    }

    fn on_operation(&self, name: &str) {
        let victims = self.windows.borrow().all_exposures();
        let victim = victims
            .into_keys()
            .find(|name| !name.starts_with(ZONE))
            .unwrap_or(TEST_HOST.to_owned());
        let moment = Moment::Time(whole_millis(self.now()));
        let fault = Fault::new(Action::Begin, victim, moment, Duration::ZERO);
        self.faults.borrow_mut().push((Fault { peer: Some(name.to_owned()), ..fault }, None));
    }
}
