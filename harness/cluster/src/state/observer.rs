//! Collects what a run has [exercised](Observed).

use std::cell::RefCell;
use std::rc::Rc;

use crate::model::observed::Observed;
use crate::state;

/// A program that lists time zones opens hundreds.
#[cfg(feature = "programs")]
const ZONES_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Observer {
    observed: RefCell<Observed>,
    /// A line for each input, for a report.
    input_lines: RefCell<String>,
}

pub(crate) fn observer() -> Rc<Observer> {
    state::get()
}

impl Observer {
    pub fn update<T>(&self, change: impl FnOnce(&mut Observed) -> T) -> T {
        change(&mut self.observed.borrow_mut())
    }

    pub fn evaluate(&self, condition: String, is_met: bool) {
        self.update(|observed| *observed.conditions.entry(condition).or_default() |= is_met);
    }

    #[cfg(feature = "programs")]
    pub fn note_zone(&self, name: &str) {
        let zones = &mut self.observed.borrow_mut().zones;
        if zones.len() < ZONES_MAX && !zones.iter().any(|known| known == name) {
            zones.push(name.to_owned());
        }
    }

    #[cfg(feature = "proptest")]
    pub fn show_input(&self, line: String) {
        super::journal::journal(state::world().now(), || line.clone());
        *self.input_lines.borrow_mut() += &(line + "\n\n");
    }

    pub fn input_lines(&self) -> String {
        self.input_lines.borrow().clone()
    }
}
