//! Searches for a linearizable order of a history.
//!
//! Wing and Gong ("Testing and verifying concurrent objects", 1993) try one order after the other.
//! Lowe ("Testing for linearizability", 2017) stores the visited configurations (what has taken
//! effect, and the state) and lets an operation take effect only when the next answer needs it.
//! `Search` adds rules that discard equivalent orders: writes of unknown outcome stay open for
//! ever, and without the rules each of them can double the number of configurations.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use crate::timeline::{Levels, OperationRef};

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// An order explains every answer.
    Order,
    /// No order does.
    NoOrder {
        /// The answer at which the longest order that was tried has ended.
        level: usize,
    },
    /// The budget is used up.
    OutOfBudget,
}

/// What the operations of a history do, one at a time. States are numbers, and the initial one is 0.
///
/// The methods with a default only make the search faster.
pub trait Specification {
    /// Returns the state after an operation, or `None` if it cannot give its answer in `state`.
    fn after(&mut self, state: u32, operation: OperationRef) -> Option<u32>;

    /// Returns an earlier operation of unknown outcome with the same request.
    fn twin(&self, unknown: u32) -> Option<u32>;

    /// Returns how many answers the search takes back before it tries one more operation of unknown
    /// outcome in a row. With 0, it searches depth first.
    fn guess_cost(&self) -> usize;

    /// Whether an operation with an answer has no effect in any state.
    fn is_pure(&self, _known: u32) -> bool {
        false
    }

    /// Whether `by` can hide several operations like `hidden` at once if it can hide each of them.
    fn can_hide(&self, _hidden: OperationRef, _by: OperationRef) -> bool {
        false
    }

    /// Returns the only open operations for whose sake `operation` can take effect early, or `None`
    /// if it has to be tried anyway.
    fn dependents(
        &self,
        _operation: OperationRef,
        _open: &[OperationRef],
    ) -> Option<Vec<OperationRef>> {
        None
    }

    /// Whether the search only looks for operations that the next answer conflicts with, directly or through others.
    /// That finds an order among many independent operations quickly, but it can miss one.
    fn is_hasty(&self) -> bool {
        false
    }

    /// Whether the answers from `level` on may still be possible after a transition.
    fn keeps(
        &self,
        _transition: Transition,
        _level: usize,
        _is_done: &dyn Fn(OperationRef) -> bool,
    ) -> bool {
        true
    }

    /// Returns how far a state is from one that explains an answer.
    fn distance(&self, _state: u32, _level: usize) -> usize {
        0
    }

    /// Whether an answer after `level` contains what an operation writes.
    fn is_read_after(&self, _operation: OperationRef, _level: usize) -> bool {
        false
    }
}

/// Searches for an order. Each operation that is considered in a configuration costs one of
/// `budget`.
pub fn search(
    levels: &Levels,
    specification: &mut dyn Specification,
    budget: &mut u64,
) -> SearchOutcome {
    let entered = vec![BTreeMap::new(); levels.open.len()];
    Search { levels, specification, entered, frames: BTreeMap::new(), reached: 0 }.run(budget)
}

/// A set of open operations, by their bits in [`Levels::slots`].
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
    /// How many of those were used at this level, without explaining its answer yet.
    guesses: usize,
}

/// An operation that takes effect, with the states before and after it.
#[derive(Clone, Copy)]
pub struct Transition {
    /// The operation.
    pub operation: OperationRef,
    /// The state before it.
    pub before: u32,
    /// The state after it.
    pub after: u32,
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
/// * Of two equal requests of unknown outcome, the earlier one is used first.
struct Search<'a> {
    levels: &'a Levels,
    specification: &'a mut dyn Specification,
    /// The visited configurations by level. Covered ones are removed.
    entered: Vec<BTreeMap<(u32, Set), Vec<Coverage>>>,
    /// Stacks by their promise: their level, less the cost of their guesses. Otherwise one wrong order would make
    /// the search try every subset of the operations of unknown outcome before it takes that order back.
    frames: BTreeMap<isize, Vec<Frame>>,
    /// The highest level so far.
    reached: usize,
}

impl Search<'_> {
    fn run(mut self, budget: &mut u64) -> SearchOutcome {
        let nothing = vec![0; self.levels.width.div_ceil(64)];
        let (done, hidden, used) = (nothing.clone(), nothing, Rc::from([]));
        if self.enter(Configuration { level: 0, state: 0, done, hidden, used, guesses: 0 }, None) {
            return SearchOutcome::Order;
        }
        while let Some(mut stack) = self.frames.last_entry() {
            let Some(mut frame) = stack.get_mut().pop() else {
                stack.remove();
                continue;
            };
            if *budget == 0 {
                return SearchOutcome::OutOfBudget;
            }
            let Frame { configuration, pending, transitions } = &mut frame;
            let transitions = transitions
                .get_or_insert_with(|| self.transitions(configuration, *pending, budget));
            let Some(transition) = transitions.pop() else { continue };
            let due = transition.operation == OperationRef::Known(configuration.level as u32);
            let next = self.follow(configuration.clone(), transition);
            self.push(frame);
            if self.enter(next, (!due).then_some(transition)) {
                return SearchOutcome::Order;
            }
        }
        SearchOutcome::NoOrder { level: self.reached }
    }

    fn push(&mut self, frame: Frame) {
        let Configuration { level, guesses, .. } = frame.configuration;
        let promise = level as isize - (guesses * self.specification.guess_cost()) as isize;
        self.frames.entry(promise).or_default().push(frame);
    }

    /// Returns the configuration after a transition.
    fn follow(&mut self, mut next: Configuration, transition: Transition) -> Configuration {
        for open in &self.levels.open[next.level] {
            let other = OperationRef::Known(*open);
            let slot = self.levels.slots[*open as usize];
            let open = !has(&next.done, slot) && !has(&next.hidden, slot);
            if other != transition.operation
                && open
                && self.specification.can_hide(other, transition.operation)
            {
                let between = self.specification.after(transition.before, other);
                let after =
                    between.and_then(|state| self.specification.after(state, transition.operation));
                set(&mut next.hidden, slot, after == Some(transition.after));
            }
        }
        next.state = transition.after;
        match transition.operation {
            OperationRef::Known(n) => set(&mut next.done, self.levels.slots[n as usize], true),
            OperationRef::Unknown(n) => {
                let place = next.used.partition_point(|used| *used < n);
                let mut used = next.used.to_vec();
                used.insert(place, n);
                next.used = used.into();
                let due = OperationRef::Known(next.level as u32);
                let mut explains = |state| self.specification.after(state, due).is_some();
                let has_helped = explains(transition.after) && !explains(transition.before);
                next.guesses = if has_helped { 0 } else { next.guesses + 1 };
            }
        }
        next
    }

    /// Executes operations without effect, passes every answer that is explained, and pushes the
    /// configuration unless a visited one covers it. Returns `true` at the end of the history.
    fn enter(&mut self, mut configuration: Configuration, mut pending: Option<Transition>) -> bool {
        let levels = self.levels;
        loop {
            let Configuration { level, state, done, hidden, guesses, .. } = &mut configuration;
            let Some(open) = levels.open.get(*level) else { return true };
            for n in open {
                let slot = levels.slots[*n as usize];
                if !has(done, slot)
                    && self.specification.is_pure(*n)
                    && self.specification.after(*state, OperationRef::Known(*n)).is_some()
                {
                    set(done, slot, true);
                    pending = None;
                }
            }
            let slot = levels.slots[*level];
            if !has(done, slot) {
                break;
            }
            set(done, slot, false);
            set(hidden, slot, false);
            *level += 1;
            *guesses = 0;
        }
        let Configuration { level, state, done, hidden, used, .. } = &configuration;
        self.reached = self.reached.max(*level);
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
        self.push(Frame { configuration, pending, transitions: None });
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
        let mut open = self.open(from);
        *budget = budget.saturating_sub(open.len() as u64);
        if self.specification.is_hasty() {
            open = self.conflicting(from.state, answer, open);
        }
        let mut others: Vec<(usize, bool, Transition)> = Vec::new();
        for operation in open.iter().copied().filter(|operation| *operation != answer) {
            let Some(transition) = self.transition(from.state, operation) else { continue };
            let sensible = self.is_needed(pending, transition, false)
                && self.is_wanted(transition, &open, answer);
            if !sensible || !self.keeps(from, transition) {
                continue;
            }
            let distance = self.specification.distance(transition.after, from.level);
            let later = self.specification.is_read_after(operation, from.level);
            others.push((distance, later, transition));
        }
        others.sort_by_key(|(distance, later, transition)| {
            Reverse((*distance, *later, transition.operation))
        });
        let mut transitions: Vec<Transition> =
            others.into_iter().map(|(_, _, transition)| transition).collect();
        let now = self.transition(from.state, answer);
        let now = now.filter(|transition| self.is_needed(pending, *transition, true));
        let hidden = has(&from.hidden, self.levels.slots[from.level]) && pending.is_none();
        let hidden = hidden.then_some(Transition {
            operation: answer,
            before: from.state,
            after: from.state,
        });
        // If a later answer needs the write, try first to execute it now.
        let is_read = self.specification.is_read_after(answer, from.level);
        let two = if is_read { [hidden, now] } else { [now, hidden] };
        transitions
            .extend(two.into_iter().flatten().filter(|transition| self.keeps(from, *transition)));
        transitions
    }

    /// Returns `first`, and those of `others` that do not commute with it or with another of the result.
    fn conflicting(
        &mut self,
        state: u32,
        first: OperationRef,
        mut others: Vec<OperationRef>,
    ) -> Vec<OperationRef> {
        others.retain(|other| *other != first);
        let mut after = |a, b| {
            self.specification.after(state, a).and_then(|it| self.specification.after(it, b))
        };
        let (mut found, mut next) = (vec![first], 0);
        while let Some(&one) = found.get(next) {
            found.extend(others.extract_if(.., |other| after(one, *other) != after(*other, one)));
            next += 1;
        }
        found
    }

    /// Returns the operations that can take effect now in some state.
    fn open(&self, from: &Configuration) -> Vec<OperationRef> {
        let levels = self.levels;
        let known = levels.open[from.level].iter().copied();
        let known = known.filter(|n| !has(&from.done, levels.slots[*n as usize]));
        let unknown = 0..levels.begun[from.level] as u32;
        // Of two equal requests, the earlier one can take effect wherever the later one can.
        let unused = |n: &u32| from.used.binary_search(n).is_err();
        let unknown = unknown
            .filter(unused)
            .filter(|n| self.specification.twin(*n).is_none_or(|twin| !unused(&twin)));
        known.map(OperationRef::Known).chain(unknown.map(OperationRef::Unknown)).collect()
    }

    /// Returns the transition of an operation in a state, if it is possible and changes something.
    fn transition(&mut self, before: u32, operation: OperationRef) -> Option<Transition> {
        if self.is_pure(operation) {
            return None;
        }
        let after = self.specification.after(before, operation)?;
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
        let Some(without) = self.specification.after(pending.before, transition.operation) else {
            return true;
        };
        let unknown = matches!(pending.operation, OperationRef::Unknown(_));
        if without == transition.after
            && (unknown || self.specification.can_hide(pending.operation, transition.operation))
        {
            return false;
        }
        let either = self.specification.after(without, pending.operation) == Some(transition.after);
        !either || (!due && pending.operation < transition.operation)
    }

    /// Whether some open operation can need `transition` before it.
    fn is_wanted(
        &mut self,
        transition: Transition,
        open: &[OperationRef],
        due: OperationRef,
    ) -> bool {
        let dependents = self.specification.dependents(transition.operation, open);
        let needs_it = |next| {
            let before = transition.after;
            let Some(after) = self.specification.after(before, next) else { return false };
            let is_pure = self.is_pure(next);
            let next = Transition { operation: next, before, after };
            is_pure || self.is_needed(Some(transition), next, next.operation == due)
        };
        dependents.is_none_or(|dependents| dependents.into_iter().any(needs_it))
    }

    fn is_pure(&self, operation: OperationRef) -> bool {
        matches!(operation, OperationRef::Known(n) if self.specification.is_pure(n))
    }

    fn keeps(&self, from: &Configuration, transition: Transition) -> bool {
        let is_done = |other| other == transition.operation || self.is_done(from, other);
        self.specification.keeps(transition, from.level, &is_done)
    }

    /// Whether an operation has taken effect.
    fn is_done(&self, from: &Configuration, operation: OperationRef) -> bool {
        match operation {
            OperationRef::Known(n) => {
                let n = n as usize;
                let open = self.levels.open[from.level].binary_search(&(n as u32)).is_ok();
                n < from.level || (open && has(&from.done, self.levels.slots[n]))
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
