//! A part of a history in the form that the search needs: one level for each answer.
//!
//! Between two answers, the operations that can take effect are known: those called before the next
//! answer and not answered yet, and every operation of unknown outcome called so far.

use bytes::Bytes;

use super::history::Operation;
use super::kv::{Answer, Request};
use super::write_index::{OperationRef, WriteIndex};

/// A part of a history, by answers.
pub(super) struct Timeline<'a> {
    /// The operations with an answer, in the order of their answers.
    pub known: Vec<&'a Operation>,
    /// The requests of known and of unknown outcome, normalized: see [`WriteIndex::normalized`].
    requests: [Vec<Request>; 2],
    /// For each operation with an answer, whether it certainly had no effect.
    pub pure: Vec<bool>,
    /// The bit of each operation with an answer in the bit sets. A bit is in use from the call to
    /// the answer.
    pub slots: Vec<usize>,
    /// The number of bits.
    pub width: usize,
    /// For each answer, the operations that are open right before it, including its own.
    pub open: Vec<Vec<u32>>,
    /// For each answer, how many operations of unknown outcome were called before it.
    pub begun: Vec<usize>,
    /// For each operation of unknown outcome, an earlier one with the same request.
    pub twins: Vec<Option<u32>>,
    writes: WriteIndex,
}

impl<'a> Timeline<'a> {
    pub fn new(operations: &[&'a Operation]) -> Self {
        let mut known: Vec<&Operation> = Vec::new();
        let mut unknown: Vec<&Operation> = Vec::new();
        for operation in operations {
            match operation.outcome {
                super::Outcome::Ok(..) => known.push(operation),
                // A read without an answer constrains nothing.
                super::Outcome::Unknown if !operation.request.had_no_effect(None) => {
                    unknown.push(operation);
                }
                super::Outcome::Unknown | super::Outcome::Failed => {}
            }
        }
        let end = |operation: &Operation| operation.returned().map(|moment| moment.order);
        known.sort_by_key(|operation| end(operation));
        unknown.sort_by_key(|operation| operation.called.order);

        let mut by_call: Vec<usize> = (0..known.len()).collect();
        by_call.sort_by_key(|n| known[*n].called.order);
        let mut calls = by_call.into_iter().peekable();
        let mut slots = vec![0; known.len()];
        let mut taken: Vec<Option<u32>> = Vec::new();
        let (mut open, mut begun) = (Vec::new(), Vec::new());
        for n in 0..known.len() {
            let answered = end(known[n]).unwrap_or(u64::MAX);
            while let Some(call) = calls.next_if(|call| known[*call].called.order < answered) {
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
            begun.push(unknown.partition_point(|operation| operation.called.order < answered));
            taken[slots[n]] = None;
        }
        let pure = known.iter().map(|known| known.request.had_no_effect(known.answer())).collect();
        let writes = WriteIndex::of(&known, &unknown);
        let normalized = |list: &[&Operation]| -> Vec<Request> {
            list.iter().map(|operation| writes.normalized(&operation.request)).collect()
        };
        let requests = [normalized(&known), normalized(&unknown)];
        let twin = |n: usize| {
            let same = |m: &usize| requests[1][*m] == requests[1][n];
            (0..n).rev().find(same).map(|m| m as u32)
        };
        let twins = (0..unknown.len()).map(twin).collect();
        let width = taken.len();
        Timeline { known, requests, pure, slots, width, open, begun, twins, writes }
    }

    /// Whether an answer after `level` contains a pair that the operation writes.
    pub fn is_read_after(&self, operation: OperationRef, level: usize) -> bool {
        let after =
            |pair| self.writes.read_by(pair).last().is_some_and(|last| *last as usize > level);
        self.request(operation).puts().any(after)
    }

    /// Returns the operations that write a pair, and the answers that need it.
    pub fn writers_and_readers(&self, pair: (&Bytes, &Bytes)) -> (&[OperationRef], &[u32]) {
        (self.writes.writers(pair), self.writes.read_by(pair))
    }

    /// Returns the normalized request of an operation.
    pub fn request(&self, operation: OperationRef) -> &Request {
        match operation {
            OperationRef::Known(n) => &self.requests[0][n as usize],
            OperationRef::Unknown(n) => &self.requests[1][n as usize],
        }
    }

    /// Returns the answer of an operation.
    pub fn answer(&self, operation: OperationRef) -> Option<&'a Answer> {
        match operation {
            OperationRef::Known(n) => self.known[n as usize].answer(),
            OperationRef::Unknown(_) => None,
        }
    }

    /// Whether an operation has the same effect and answer in every state.
    pub fn ignores_state(&self, operation: OperationRef) -> bool {
        self.request(operation).ignores_state(self.answer(operation))
    }
}
