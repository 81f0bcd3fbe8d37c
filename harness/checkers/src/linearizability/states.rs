//! The states that a search has reached, and the transitions between them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::kv::State;
use super::timeline::Timeline;
use super::write_index::OperationRef;

/// States by number. The empty state has number 0.
pub(super) struct States<'a> {
    timeline: &'a Timeline<'a>,
    list: Vec<State>,
    numbers: BTreeMap<State, u32>,
    after: BTreeMap<(u32, OperationRef), Option<u32>>,
}

impl<'a> States<'a> {
    pub fn new(timeline: &'a Timeline<'a>) -> Self {
        let numbers = BTreeMap::from([(State::new(), 0)]);
        States { timeline, list: vec![State::new()], numbers, after: BTreeMap::new() }
    }

    pub fn get(&self, number: u32) -> &State {
        &self.list[number as usize]
    }

    /// Returns the state after an operation, or `None` if the operation cannot give its answer in
    /// `state`.
    pub fn after(&mut self, state: u32, operation: OperationRef) -> Option<u32> {
        if let Some(known) = self.after.get(&(state, operation)) {
            return *known;
        }
        let answer = self.timeline.answer(operation);
        let request = self.timeline.request(operation);
        let after = match request.step(&self.list[state as usize], answer) {
            None => None,
            Some(Cow::Borrowed(_)) => Some(state),
            Some(Cow::Owned(after)) => Some(self.number(after)),
        };
        self.after.insert((state, operation), after);
        after
    }

    fn number(&mut self, state: State) -> u32 {
        let next = self.list.len() as u32;
        let number = *self.numbers.entry(state.clone()).or_insert(next);
        if number == next {
            self.list.push(state);
        }
        number
    }
}
