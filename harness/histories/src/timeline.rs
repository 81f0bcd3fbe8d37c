//! A history in the form that the search needs: one level for each answer.
//!
//! Between two answers, the operations that can take effect are known: those called before the next
//! answer and not answered yet, and every operation of unknown outcome called so far.

use std::time::Duration;

/// A point in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The position in the order of all calls and answers. It is unique, unlike the time: two
    /// events can happen at the same clock reading.
    pub order: u64,
    /// The time, for the text of a violation.
    pub at: Duration,
}

/// An operation by its index in a [`Timeline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OperationRef {
    /// An index into [`Timeline::known`].
    Known(u32),
    /// An index into [`Timeline::unknown`].
    Unknown(u32),
}

/// The operations of a history that may have had an effect.
pub struct Timeline<T> {
    /// The operations with an answer, in the order of their answers.
    pub known: Vec<T>,
    /// The operations of unknown outcome, in the order of their calls.
    pub unknown: Vec<T>,
    /// When each of them is open.
    pub levels: Levels,
}

/// The part of a [`Timeline`] that the search reads.
pub struct Levels {
    /// The bit of each operation with an answer in the bit sets. A bit is in use from the call to
    /// the answer.
    pub(crate) slots: Vec<usize>,
    /// The number of bits.
    pub(crate) width: usize,
    /// For each answer, the operations that are open right before it, including its own.
    pub(crate) open: Vec<Vec<u32>>,
    /// For each answer, how many operations of unknown outcome were called before it.
    pub(crate) begun: Vec<usize>,
}

impl<T> Timeline<T> {
    /// `span` returns the call of an operation, and its answer unless the outcome is unknown.
    pub fn new(
        operations: impl IntoIterator<Item = T>,
        span: impl Fn(&T) -> (Moment, Option<Moment>),
    ) -> Self {
        let (mut known, mut unknown): (Vec<T>, Vec<T>) =
            operations.into_iter().partition(|operation| span(operation).1.is_some());
        let called = |operation: &T| span(operation).0.order;
        let answered = |operation: &T| span(operation).1.expect("it is known").order;
        known.sort_by_key(answered);
        unknown.sort_by_key(called);

        let mut by_call: Vec<usize> = (0..known.len()).collect();
        by_call.sort_by_key(|n| called(&known[*n]));
        let mut calls = by_call.into_iter().peekable();
        let mut slots = vec![0; known.len()];
        let mut taken: Vec<Option<u32>> = Vec::new();
        let (mut open, mut begun) = (Vec::new(), Vec::new());
        for n in 0..known.len() {
            let answered = answered(&known[n]);
            while let Some(call) = calls.next_if(|call| called(&known[*call]) < answered) {
                let free = taken.iter().position(Option::is_none);
                let slot = free.unwrap_or_else(|| {
                    taken.push(None);
                    taken.len() - 1
                });
                taken[slot] = Some(call as u32);
                slots[call] = slot;
            }
            let mut now: Vec<u32> = taken.iter().flatten().copied().collect();
            now.sort_unstable();
            open.push(now);
            begun.push(unknown.partition_point(|operation| called(operation) < answered));
            taken[slots[n]] = None;
        }
        Timeline { known, unknown, levels: Levels { slots, width: taken.len(), open, begun } }
    }

    /// Returns an operation.
    pub fn get(&self, operation: OperationRef) -> &T {
        match operation {
            OperationRef::Known(n) => &self.known[n as usize],
            OperationRef::Unknown(n) => &self.unknown[n as usize],
        }
    }
}

/// Returns, for each request, the latest earlier one that is equal to it.
pub fn twins<T: PartialEq>(requests: &[T]) -> Vec<Option<u32>> {
    let twin = |n: usize| requests[..n].iter().rposition(|other| *other == requests[n]);
    (0..requests.len()).map(|n| twin(n).map(|m| m as u32)).collect()
}
