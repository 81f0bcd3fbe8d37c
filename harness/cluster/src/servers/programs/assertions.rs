//! Judges the assertions that programs make with an SDK of Antithesis.

use std::cell::RefCell;
use std::rc::Rc;

use harness_histories::assertions::Assertions;

use crate::state::observer::observer;
use crate::state::report::{fail, report};
use crate::state::{self, world};

#[derive(Default)]
pub(crate) struct ProgramAssertions(RefCell<Assertions>);

pub(crate) fn program_assertions() -> Rc<ProgramAssertions> {
    state::get()
}

impl ProgramAssertions {
    /// Takes a line of a program's reports. An assertion that does not hold ends the run.
    pub(super) fn read(&self, line: &str, program: &str) {
        let all = &mut *self.0.borrow_mut();
        // The timeline has no use for the wall clock.
        all.read(line, program, (world().now(), 0));
        if let Some((_, failure)) = all.failures().first() {
            fail(failure.text.clone());
        }
    }

    pub fn has_any(&self) -> bool {
        self.0.borrow().all().next().is_some()
    }

    /// Passes on those that some run has to meet.
    pub fn finish(&self) {
        let all = self.0.borrow();
        for (name, assertion) in all.all() {
            if let Some(is_met) = assertion.is_met {
                observer().evaluate(name.clone(), is_met);
            }
        }
        if let Some(reason) = all.unreadable() {
            report().add_gap(reason);
        }
    }
}
