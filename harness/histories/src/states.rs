//! The states that a search has reached, and the transitions between them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::timeline::OperationRef;

/// States by number. The initial one has number 0.
pub struct States<S> {
    list: Vec<Rc<S>>,
    numbers: BTreeMap<Rc<S>, u32>,
    after: BTreeMap<(u32, OperationRef), Option<u32>>,
}

impl<S: Clone + Ord> States<S> {
    /// Starts with one state.
    pub fn new(initial: S) -> Self {
        let mut states =
            States { list: Vec::new(), numbers: BTreeMap::new(), after: BTreeMap::new() };
        states.number(initial);
        states
    }

    /// Returns a state.
    pub fn get(&self, number: u32) -> &S {
        &self.list[number as usize]
    }

    /// Returns the state after an operation. `step` computes it once, and returns `None` if the operation
    /// cannot give its answer in that state.
    pub fn after(
        &mut self,
        state: u32,
        operation: OperationRef,
        step: impl FnOnce(&S) -> Option<Cow<'_, S>>,
    ) -> Option<u32> {
        if let Some(known) = self.after.get(&(state, operation)) {
            return *known;
        }
        let after = match step(self.get(state)) {
            None => None,
            Some(Cow::Borrowed(_)) => Some(state),
            Some(Cow::Owned(after)) => Some(self.number(after)),
        };
        self.after.insert((state, operation), after);
        after
    }

    fn number(&mut self, state: S) -> u32 {
        *self.numbers.entry(Rc::new(state)).or_insert_with_key(|state| {
            self.list.push(state.clone());
            self.list.len() as u32 - 1
        })
    }
}
