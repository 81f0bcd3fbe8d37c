//! An index from each pair of key and value to the operations that write it and the answers that
//! need it.
//!
//! Where clients write each value once, a pair in an answer comes from a single operation, and an
//! overwritten pair cannot return. The search uses both to discard orders early.

use std::collections::BTreeMap;

use bytes::Bytes;
use harness_histories::timeline::OperationRef;

use super::history::Operation;
use super::kv::{Compare, Reply, Request, Step};

/// The index of a part of a history.
#[derive(Default)]
pub(super) struct WriteIndex(BTreeMap<(Bytes, Bytes), Pair>);

#[derive(Default)]
struct Pair {
    writers: Vec<OperationRef>,
    /// The operations whose answer needs the pair, in order.
    readers: Vec<u32>,
    /// Whether an answer or a comparison contains the pair.
    compared: bool,
}

impl WriteIndex {
    pub fn of(known: &[&Operation], unknown: &[&Operation]) -> Self {
        let mut index = WriteIndex::default();
        for (n, operation) in (0..).zip(known) {
            index.add(OperationRef::Known(n), operation);
        }
        for (n, operation) in (0..).zip(unknown) {
            index.add(OperationRef::Unknown(n), operation);
        }
        index
    }

    fn add(&mut self, reference: OperationRef, operation: &Operation) {
        let request = &operation.request;
        for (key, value) in request.puts() {
            self.pair(key, value).writers.push(reference);
        }
        let succeeded = operation.answer().is_some_and(|answer| answer.succeeded);
        for compare in &request.compare {
            if let Compare::Value(key, value) = compare {
                let pair = self.pair(key, value);
                pair.compared = true;
                if let (OperationRef::Known(n), true) = (reference, succeeded) {
                    pair.readers.push(n);
                }
            }
        }
        let Some(answer) = operation.answer() else { return };
        let OperationRef::Known(n) = reference else { return };
        // A transaction that reads its own write needs no other writer.
        let own: Vec<(&Bytes, &Bytes)> = request.puts().collect();
        for reply in &answer.replies {
            let Reply::Got(pairs) = reply else { continue };
            for (key, value) in pairs.iter().map(|(key, value)| (key, value)) {
                let pair = self.pair(key, value);
                pair.compared = true;
                if !own.contains(&(key, value)) {
                    pair.readers.push(n);
                }
            }
        }
    }

    fn pair(&mut self, key: &Bytes, value: &Bytes) -> &mut Pair {
        self.0.entry((key.clone(), value.clone())).or_default()
    }

    fn get(&self, (key, value): (&Bytes, &Bytes)) -> Option<&Pair> {
        self.0.get(&(key.clone(), value.clone()))
    }

    /// Returns the operations that write a pair.
    pub fn writers(&self, pair: (&Bytes, &Bytes)) -> &[OperationRef] {
        self.get(pair).map_or(&[], |pair| &pair.writers)
    }

    /// Returns the operations whose answer needs a pair.
    pub fn read_by(&self, pair: (&Bytes, &Bytes)) -> &[u32] {
        self.get(pair).map_or(&[], |pair| &pair.readers)
    }

    /// Returns a request in which one value stands for all values that no answer or comparison
    /// contains: they are interchangeable.
    pub fn normalized(&self, request: &Request) -> Request {
        let mut request = request.clone();
        for step in request.success.iter_mut().chain(&mut request.failure) {
            if let Step::Put(key, value) = step
                && !self.get((key, value)).is_some_and(|pair| pair.compared)
            {
                *value = Bytes::from_static(b"(never read)");
            }
        }
        request
    }
}
