//! Gives the search etcd's specification, with the shortcuts that keys and values allow.
//!
//! * A pair that a later answer needs is not overwritten if no open operation can write it again.
//! * Values that no answer distinguishes are equal.

use bytes::Bytes;
use harness_histories::search::{self, SearchOutcome, Specification, Transition};
use harness_histories::states::States;
use harness_histories::timeline::{OperationRef, Timeline, twins};

use super::history::{Operation, Outcome};
use super::kv::{Answer, Request, State};
use super::write_index::WriteIndex;

/// Searches for an order of one part of a history.
pub(super) fn search(operations: &[&Operation], budget: &mut u64) -> SearchOutcome {
    let constrains = |operation: &&Operation| match operation.outcome {
        Outcome::Ok(..) => true,
        // A read without an answer constrains nothing.
        Outcome::Unknown => !operation.request.had_no_effect(None),
        Outcome::Failed => false,
    };
    let operations = operations.iter().copied().filter(constrains);
    let timeline = Timeline::new(operations, |it| (it.called, it.returned()));
    search::search(&timeline.levels, &mut Store::new(&timeline), budget)
}

struct Store<'a> {
    timeline: &'a Timeline<&'a Operation>,
    /// The requests of known and of unknown outcome, normalized: see [`WriteIndex::normalized`].
    requests: [Vec<Request>; 2],
    /// For each operation with an answer, whether it certainly had no effect.
    pure: Vec<bool>,
    twins: Vec<Option<u32>>,
    writes: WriteIndex,
    states: States<State>,
}

fn request(requests: &[Vec<Request>; 2], operation: OperationRef) -> &Request {
    match operation {
        OperationRef::Known(n) => &requests[0][n as usize],
        OperationRef::Unknown(n) => &requests[1][n as usize],
    }
}

impl<'a> Store<'a> {
    fn new(timeline: &'a Timeline<&'a Operation>) -> Self {
        let Timeline { known, unknown, .. } = timeline;
        let pure = known.iter().map(|known| known.request.had_no_effect(known.answer())).collect();
        let writes = WriteIndex::of(known, unknown);
        let requests = [known, unknown]
            .map(|list| Vec::from_iter(list.iter().map(|it| writes.normalized(&it.request))));
        let twins = twins(&requests[1]);
        Store { timeline, requests, pure, twins, writes, states: States::new(State::new()) }
    }

    fn request(&self, operation: OperationRef) -> &Request {
        request(&self.requests, operation)
    }

    fn answer(&self, operation: OperationRef) -> Option<&'a Answer> {
        self.timeline.get(operation).answer()
    }

    /// Whether an operation has the same effect and answer in every state.
    fn ignores_state(&self, operation: OperationRef) -> bool {
        self.request(operation).ignores_state(self.answer(operation))
    }
}

impl Specification for Store<'_> {
    fn after(&mut self, state: u32, operation: OperationRef) -> Option<u32> {
        let (request, answer) = (request(&self.requests, operation), self.answer(operation));
        self.states.after(state, operation, |state| request.step(state, answer))
    }

    fn twin(&self, unknown: u32) -> Option<u32> {
        self.twins[unknown as usize]
    }

    fn is_pure(&self, known: u32) -> bool {
        self.pure[known as usize]
    }

    /// Each writes a single key, and `by` depends on no other key.
    fn can_hide(&self, hidden: OperationRef, by: OperationRef) -> bool {
        let is_single_key = |operation| self.request(operation).is_single_key();
        self.ignores_state(hidden)
            && is_single_key(hidden)
            && (is_single_key(by) || self.ignores_state(by))
    }

    fn dependents(
        &self,
        operation: OperationRef,
        open: &[OperationRef],
    ) -> Option<Vec<OperationRef>> {
        let request = self.request(operation);
        let mut others = open.iter().copied().filter(|next| *next != operation);
        let optional = matches!(operation, OperationRef::Unknown(_));
        if !request.is_single_key() || !(optional || self.ignores_state(operation)) {
            return (!others.any(|next| self.request(next).shares_key_with(request)))
                .then(Vec::new);
        }
        // Only operations that depend on the state can need a write to a single key.
        let dependents = Vec::from_iter(others.filter(|next| !self.ignores_state(*next)));
        if dependents.iter().all(|next| self.request(*next).is_single_key()) {
            return Some(dependents);
        }
        let is_wanted = dependents.into_iter().any(|next| {
            let needs = |key, value| self.request(next).may_require(self.answer(next), key, value);
            let puts = request.puts().any(|(key, value)| needs(key, Some(value)));
            puts || request.deletes().any(|key| needs(key, None))
        });
        (!is_wanted).then(Vec::new)
    }

    /// It keeps every pair that a later answer needs and no open operation writes.
    fn keeps(
        &self,
        transition: Transition,
        level: usize,
        is_done: &dyn Fn(OperationRef) -> bool,
    ) -> bool {
        let (before, after) =
            (self.states.get(transition.before), self.states.get(transition.after));
        let is_lost = |pair: (&Bytes, &Bytes)| {
            let readers = self.writes.read_by(pair);
            let due = readers.partition_point(|n| (*n as usize) < level);
            let waits = readers[due..].iter().any(|n| !is_done(OperationRef::Known(*n)));
            waits && self.writes.writers(pair).iter().all(|writer| is_done(*writer))
        };
        let gone = |pair: &(&Bytes, &Bytes)| after.get(pair.0) != Some(pair.1);
        if transition.before == transition.after {
            // The write was hidden, or the pair existed before.
            return !self.request(transition.operation).puts().filter(gone).any(is_lost);
        }
        !before.iter().filter(gone).any(is_lost)
    }

    fn distance(&self, state: u32, level: usize) -> usize {
        let due = self.timeline.known[level];
        due.answer().map_or(0, |answer| due.request.distance(self.states.get(state), answer))
    }

    fn is_read_after(&self, operation: OperationRef, level: usize) -> bool {
        let after =
            |pair| self.writes.read_by(pair).last().is_some_and(|last| *last as usize > level);
        self.request(operation).puts().any(after)
    }

    /// The shortcuts leave few unknown operations to try.
    fn guess_cost(&self) -> usize {
        0
    }
}
