//! The injector's entry points for the rest of the run: `chaos` calls, new processes and the run's end.

use std::rc::Rc;
use std::time::Duration;

use harness_sim::Process;

use super::{Injector, Window, after};
use crate::search::shared::schedule::{Action, Moment, ordinal};
use crate::search::shared::trace::Trace;
use crate::{Chaos, Sim, Target};

/// The seconds into a window that are points even for a victim without any I/O.
const TICKS: [u64; 6] = [0, 1, 4, 16, 64, 256];

impl Sim {
    pub(crate) fn open_window(self, entry: usize, target: Target, kinds: Vec<Chaos>) {
        let injector = self.injector();
        let mut label = target.to_string();
        injector.targets.borrow_mut().push(label.clone());
        let calls = injector.targets.borrow().iter().filter(|known| **known == label).count();
        if calls > 1 {
            label += &format!(" ({} `chaos` call)", ordinal(calls as u32));
        }
        let window = Window { target, label, kinds };
        injector
            .trace
            .borrow_mut()
            .allowances
            .extend(window.kinds.iter().map(|kind| window.allowance(*kind)));
        injector.windows.borrow_mut().insert(entry, window);
        if injector.start.set(self.elapsed()).is_ok() {
            self.observe_io();
        }
        let now = injector.now(self);
        for (index, fault) in injector.schedule.faults.iter().enumerate() {
            if let Moment::Time(time) = fault.moment
                && time >= now
            {
                after(self, time - now, move |injector| {
                    injector.begin_at(self, index, &Moment::Time(time))
                });
            }
        }
        if injector.schedule.faults.is_empty() {
            for tick in TICKS.map(Duration::from_secs) {
                after(self, tick, move |injector| {
                    injector.record_all(self, &Moment::Time(now + tick))
                });
            }
        }
    }

    pub(crate) fn close_window(self, entry: usize) {
        let injector = self.injector();
        injector.windows.borrow_mut().remove(&entry);
        injector.trace.borrow_mut().length = injector.now(self);
        for index in 0..injector.schedule.faults.len() {
            if injector.faults.borrow()[index]
                .active
                .as_ref()
                .is_some_and(|(window, _)| *window == entry)
            {
                injector.end(index);
            }
        }
    }

    pub(crate) fn take_trace(self) -> Trace {
        let state = self.state();
        let Some(injector) = &state.injector else { return Trace::default() };
        let mut trace = injector.trace.take();
        if !injector.windows.borrow().is_empty() {
            trace.length = injector.now(self);
        }
        let reports = self.world.faults();
        for (index, fault) in injector.schedule.faults.iter().enumerate() {
            if let Some((start, entry)) =
                trace.starts[index].as_mut().zip(injector.faults.borrow()[index].entry)
            {
                let is_void = fault.action == Action::Pause && fault.duration.is_zero();
                start.has_effect = state.entries.borrow()[entry].has_effect(&reports) && !is_void;
            }
        }
        injector.recorder.take().finish(
            self,
            injector.start.get().copied().unwrap_or_default(),
            &mut trace,
        );
        trace
    }

    /// Applies the schedule's options to a process with the user's code.
    pub(crate) fn apply_variations(self, process: &Process) {
        let Some(injector) = &self.state().injector else { return };
        if injector.schedule.splits_reads {
            self.world.split_reads(process);
        }
        if injector.schedule.yields_at_locks {
            self.world.yield_at_locks(process);
        }
    }

    pub(super) fn injector(self) -> Rc<Injector> {
        self.state().injector.clone().expect("the run has a schedule")
    }
}
