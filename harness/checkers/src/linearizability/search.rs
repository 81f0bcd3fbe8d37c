//! Searches for an order of one part of a history.
//!
//! Wing and Gong ("Testing and verifying concurrent objects", 1993) try one order after the other.
//! Lowe ("Testing for linearizability", 2017) stores the visited configurations (what has taken
//! effect, and the state) and lets an operation take effect only when the next answer needs it.
//! [`Search`] adds rules that discard equivalent orders: writes of unknown outcome stay open for
//! ever, and without the rules each of them can double the number of configurations.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;

use super::states::States;
use super::timeline::Timeline;
use super::write_index::OperationRef;

/// The result of a search.
pub(super) enum SearchOutcome {
    /// An order explains every answer.
    Order,
    /// No order does.
    NoOrder,
    /// The budget is used up.
    OutOfBudget,
}

/// Searches for an order. Each operation that is considered in a configuration costs one of
/// `budget`.
pub(super) fn search(timeline: &Timeline<'_>, budget: &mut u64) -> SearchOutcome {
    Search::new(timeline).run(budget)
}

/// A set of open operations, by their bits in [`Timeline::slots`].
type Set = Vec<u64>;

/// The operations of unknown outcome that have taken effect, sorted.
type Used = Rc<[u32]>;

/// The parts in which one configuration can cover another: hidden and used operations.
type Coverage = (Set, Used);

/// The operations that have taken effect, and the state.
#[derive(Clone)]
struct Configuration {
    /// The first answer that is not explained yet.
    level: usize,
    state: u32,
    /// The open operations that have taken effect.
    done: Set,
    /// The open operations that can have taken effect right before an overwriting write.
    hidden: Set,
    used: Used,
}

/// An operation that takes effect, with the states before and after it.
#[derive(Clone, Copy)]
struct Transition {
    operation: OperationRef,
    before: u32,
    after: u32,
}

/// A configuration whose transitions are being tried.
struct Frame {
    configuration: Configuration,
    /// The last transition, if no later operation has needed it yet.
    pending: Option<Transition>,
    /// The transitions to try, the last one first; `None` before they are listed.
    transitions: Option<Vec<Transition>>,
}

/// The search, with these rules against equivalent orders:
///
/// * An operation without effect takes place as soon as the state explains its answer.
/// * If two neighbours can be swapped, one order is tried: the operation whose answer is due, or
///   that was called earlier, goes first.
/// * A write is *hidden* if another write right after it would have given the same state. When its
///   answer is due, it can stay there instead of taking effect now.
/// * An operation of unknown outcome need not take effect. So a configuration covers every other
///   that has used more of them and is equal otherwise.
/// * A pair that a later answer needs is not overwritten if no open operation can write it again.
/// * Values that no answer distinguishes are equal, and of two equal requests of unknown outcome
///   the earlier one is used first.
struct Search<'a> {
    timeline: &'a Timeline<'a>,
    states: States<'a>,
    /// The visited configurations by level. Covered ones are removed.
    entered: Vec<BTreeMap<(u32, Set), Vec<Coverage>>>,
    stack: Vec<Frame>,
}

impl<'a> Search<'a> {
    fn new(timeline: &'a Timeline<'a>) -> Self {
        let entered = vec![BTreeMap::new(); timeline.known.len()];
        Search { timeline, states: States::new(timeline), entered, stack: Vec::new() }
    }

    fn run(mut self, budget: &mut u64) -> SearchOutcome {
        let nothing = vec![0; self.timeline.width.div_ceil(64)];
        let (done, hidden) = (nothing.clone(), nothing);
        let begin = Configuration { level: 0, state: 0, done, hidden, used: Rc::from([]) };
        if self.enter(begin, None) {
            return SearchOutcome::Order;
        }
        while let Some(frame) = self.stack.last_mut() {
            if *budget == 0 {
                return SearchOutcome::OutOfBudget;
            }
            let Some(transitions) = &mut frame.transitions else {
                let (configuration, pending) = (frame.configuration.clone(), frame.pending);
                let transitions = self.transitions(&configuration, pending, budget);
                self.stack.last_mut().expect("a frame").transitions = Some(transitions);
                continue;
            };
            let Some(transition) = transitions.pop() else {
                self.stack.pop();
                continue;
            };
            let next = frame.configuration.clone();
            let due = transition.operation == OperationRef::Known(next.level as u32);
            let next = self.follow(next, transition);
            if self.enter(next, (!due).then_some(transition)) {
                return SearchOutcome::Order;
            }
        }
        SearchOutcome::NoOrder
    }

    /// Returns the configuration after a transition.
    fn follow(&mut self, mut next: Configuration, transition: Transition) -> Configuration {
        for open in &self.timeline.open[next.level] {
            let other = OperationRef::Known(*open);
            let slot = self.timeline.slots[*open as usize];
            let open = !has(&next.done, slot) && !has(&next.hidden, slot);
            if other != transition.operation && open && self.can_hide(other, transition.operation) {
                let between = self.states.after(transition.before, other);
                let after =
                    between.and_then(|state| self.states.after(state, transition.operation));
                set(&mut next.hidden, slot, after == Some(transition.after));
            }
        }
        next.state = transition.after;
        match transition.operation {
            OperationRef::Known(n) => set(&mut next.done, self.timeline.slots[n as usize], true),
            OperationRef::Unknown(n) => {
                let place = next.used.partition_point(|used| *used < n);
                let mut used = next.used.to_vec();
                used.insert(place, n);
                next.used = used.into();
            }
        }
        next
    }

    /// Executes operations without effect, passes every answer that is explained, and pushes the
    /// configuration unless a visited one covers it. Returns `true` at the end of the history.
    fn enter(&mut self, mut configuration: Configuration, mut pending: Option<Transition>) -> bool {
        let timeline = self.timeline;
        loop {
            let Configuration { level, state, done, hidden, .. } = &mut configuration;
            let Some(open) = timeline.open.get(*level) else { return true };
            for n in open {
                let slot = timeline.slots[*n as usize];
                if !has(done, slot)
                    && timeline.pure[*n as usize]
                    && self.states.after(*state, OperationRef::Known(*n)).is_some()
                {
                    set(done, slot, true);
                    pending = None;
                }
            }
            let slot = timeline.slots[*level];
            if !has(done, slot) {
                break;
            }
            set(done, slot, false);
            set(hidden, slot, false);
            *level += 1;
        }
        let Configuration { level, state, done, hidden, used } = &configuration;
        let best = self.entered[*level].entry((*state, done.clone())).or_default();
        let covers = |a: &Coverage, b: (&Set, &Used)| {
            b.0.iter().zip(&a.0).all(|(b, a)| b & !a == 0) && is_subset(&a.1, b.1)
        };
        if best.iter().any(|known| covers(known, (hidden, used))) {
            return false;
        }
        // With a pending transition, not every continuation is tried: it covers no other.
        if pending.is_none() {
            let new = (hidden.clone(), used.clone());
            best.retain(|known| !covers(&new, (&known.0, &known.1)));
            best.push(new);
        }
        self.stack.push(Frame { configuration, pending, transitions: None });
        false
    }

    /// Returns the transitions from a configuration, the most promising last. A transition is
    /// promising if its state is close to one that explains the next answer, and if no later answer
    /// needs it.
    fn transitions(
        &mut self,
        from: &Configuration,
        pending: Option<Transition>,
        budget: &mut u64,
    ) -> Vec<Transition> {
        let answer = OperationRef::Known(from.level as u32);
        let due = self.timeline.known[from.level];
        let open = self.open(from);
        *budget = budget.saturating_sub(open.len() as u64);
        let mut others: Vec<(usize, bool, Transition)> = Vec::new();
        for operation in open.iter().copied().filter(|operation| *operation != answer) {
            let Some(transition) = self.transition(from.state, operation) else { continue };
            let sensible = self.is_needed(pending, transition, false)
                && self.is_wanted(transition, &open, answer);
            if !sensible || !self.keeps(from, transition) {
                continue;
            }
            let state = self.states.get(transition.after);
            let distance = due.answer().map_or(0, |answer| due.request.distance(state, answer));
            let later = self.timeline.is_read_after(operation, from.level);
            others.push((distance, later, transition));
        }
        others.sort_by_key(|(distance, later, transition)| {
            Reverse((*distance, *later, transition.operation))
        });
        let mut transitions: Vec<Transition> =
            others.into_iter().map(|(_, _, transition)| transition).collect();
        let now = self.transition(from.state, answer);
        let now = now.filter(|transition| self.is_needed(pending, *transition, true));
        let hidden = has(&from.hidden, self.timeline.slots[from.level]) && pending.is_none();
        let hidden = hidden.then_some(Transition {
            operation: answer,
            before: from.state,
            after: from.state,
        });
        // If a later answer needs the write, try first to execute it now.
        let is_read = self.timeline.is_read_after(answer, from.level);
        let two = if is_read { [hidden, now] } else { [now, hidden] };
        transitions
            .extend(two.into_iter().flatten().filter(|transition| self.keeps(from, *transition)));
        transitions
    }

    /// Returns the operations that can take effect now in some state.
    fn open(&self, from: &Configuration) -> Vec<OperationRef> {
        let timeline = self.timeline;
        let known = timeline.open[from.level].iter().copied();
        let known = known.filter(|n| !has(&from.done, timeline.slots[*n as usize]));
        let unknown = 0..timeline.begun[from.level] as u32;
        // Of two equal requests, the earlier one can take effect wherever the later one can.
        let unused = |n: &u32| from.used.binary_search(n).is_err();
        let unknown = unknown.filter(unused).filter(|n| {
            let twin = timeline.twins[*n as usize];
            twin.is_none_or(|twin| !unused(&twin))
        });
        known.map(OperationRef::Known).chain(unknown.map(OperationRef::Unknown)).collect()
    }

    /// Returns the transition of an operation in a state, if it is possible and changes something.
    fn transition(&mut self, before: u32, operation: OperationRef) -> Option<Transition> {
        if matches!(operation, OperationRef::Known(n) if self.timeline.pure[n as usize]) {
            return None;
        }
        let after = self.states.after(before, operation)?;
        let nothing = matches!(operation, OperationRef::Unknown(_)) && after == before;
        (!nothing).then_some(Transition { operation, before, after })
    }

    /// Whether `transition` needs `pending` before it. If it gives the same state without
    /// `pending`, or before it, the search tries that order instead.
    fn is_needed(
        &mut self,
        pending: Option<Transition>,
        transition: Transition,
        due: bool,
    ) -> bool {
        let Some(pending) = pending else { return true };
        let Some(without) = self.states.after(pending.before, transition.operation) else {
            return true;
        };
        let unknown = matches!(pending.operation, OperationRef::Unknown(_));
        if without == transition.after
            && (unknown || self.can_hide(pending.operation, transition.operation))
        {
            return false;
        }
        let either = self.states.after(without, pending.operation) == Some(transition.after);
        !either || (!due && pending.operation < transition.operation)
    }

    /// Whether `by` can hide several operations like `hidden` at once if it can hide each of them:
    /// each writes a single key, and `by` depends on no other key.
    fn can_hide(&self, hidden: OperationRef, by: OperationRef) -> bool {
        let is_single_key = |operation| self.timeline.request(operation).is_single_key();
        self.timeline.ignores_state(hidden)
            && is_single_key(hidden)
            && (is_single_key(by) || self.timeline.ignores_state(by))
    }

    /// Whether some open operation can need `transition` before it.
    fn is_wanted(
        &mut self,
        transition: Transition,
        open: &[OperationRef],
        due: OperationRef,
    ) -> bool {
        let timeline = self.timeline;
        let request = timeline.request(transition.operation);
        let others = || open.iter().copied().filter(|next| *next != transition.operation);
        let optional = matches!(transition.operation, OperationRef::Unknown(_));
        if !request.is_single_key() || !(optional || timeline.ignores_state(transition.operation)) {
            return others().any(|next| timeline.request(next).shares_key_with(request));
        }
        // Only operations that depend on the state can need a write to a single key.
        let mut dependent = others().filter(|next| !timeline.ignores_state(*next));
        if others()
            .any(|next| !timeline.ignores_state(next) && !timeline.request(next).is_single_key())
        {
            return dependent.any(|next| {
                let (request_of_next, answer) = (timeline.request(next), timeline.answer(next));
                let needs = |key, value| request_of_next.may_require(answer, key, value);
                let puts = request.puts().any(|(key, value)| needs(key, Some(value)));
                puts || request.deletes().any(|key| needs(key, None))
            });
        }
        dependent.any(|next| {
            let Some(after) = self.states.after(transition.after, next) else { return false };
            let pure = matches!(next, OperationRef::Known(n) if timeline.pure[n as usize]);
            let next = Transition { operation: next, before: transition.after, after };
            pure || self.is_needed(Some(transition), next, next.operation == due)
        })
    }

    /// Whether `transition` keeps every pair that a later answer needs and no open operation
    /// writes.
    fn keeps(&self, from: &Configuration, transition: Transition) -> bool {
        let (before, after) =
            (self.states.get(transition.before), self.states.get(transition.after));
        let is_done = |operation: OperationRef| {
            operation == transition.operation || self.is_done(from, operation)
        };
        let is_lost = |pair: (&Bytes, &Bytes)| {
            let (writers, readers) = self.timeline.writers_and_readers(pair);
            let due = readers.partition_point(|n| (*n as usize) < from.level);
            let waits = readers[due..].iter().any(|n| !is_done(OperationRef::Known(*n)));
            waits && writers.iter().all(|writer| is_done(*writer))
        };
        let gone = |pair: &(&Bytes, &Bytes)| after.get(pair.0) != Some(pair.1);
        let request = self.timeline.request(transition.operation);
        let mut put = request.puts().filter(gone);
        let mut overwritten = before.iter().filter(gone);
        if transition.before == transition.after {
            // The write was hidden, or the pair existed before.
            return !put.any(is_lost);
        }
        !overwritten.any(is_lost)
    }

    /// Whether an operation has taken effect.
    fn is_done(&self, from: &Configuration, operation: OperationRef) -> bool {
        match operation {
            OperationRef::Known(n) => {
                let n = n as usize;
                let open = self.timeline.open[from.level].binary_search(&(n as u32)).is_ok();
                n < from.level || (open && has(&from.done, self.timeline.slots[n]))
            }
            OperationRef::Unknown(n) => from.used.binary_search(&n).is_ok(),
        }
    }
}

fn has(set: &Set, slot: usize) -> bool {
    set[slot / 64] >> (slot % 64) & 1 == 1
}

fn set(set: &mut Set, slot: usize, on: bool) {
    let bit = 1 << (slot % 64);
    if on { set[slot / 64] |= bit } else { set[slot / 64] &= !bit }
}

/// Whether every element of `a` is in `b`; both are sorted.
fn is_subset(a: &[u32], b: &[u32]) -> bool {
    a.len() <= b.len() && a.iter().all(|one| b.binary_search(one).is_ok())
}
