//! Shrinks a non-linearizable history to the few operations that show the violation.
//!
//! Removing arbitrary operations would prove nothing: any read is illegal without the write that it saw. So every
//! candidate is a *weakening*, which is linearizable whenever the full history is:
//!
//! * An operation is either checked, or reduced to its writes.
//! * A checked operation brings along every write that it may have observed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use harness_histories::search::SearchOutcome;

use super::history::{Operation, Outcome};
use super::kv::{Answer, Compare, Keys, Reply, Request, Step};
use super::specification::search;

/// The number of passes over the history that shrinking may take, in addition to the search budget.
const PASSES: u64 = 200;

/// The part that an operation plays in a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// Only its writes count. This cuts a chain of compare-and-swaps short.
    Writer,
    /// Its comparisons and its response count too.
    Checked,
}

/// Returns the call positions of the evidence. If the budget runs out, it is larger than necessary.
pub(super) fn shrink(mut history: Vec<Operation>, budget: u64) -> BTreeSet<u64> {
    history.sort_by_key(|it| it.returned().unwrap_or(it.called));
    let mut shrinker =
        Shrinker::new(&history, budget.saturating_add(PASSES * history.len() as u64));
    let all = (0..history.len()).filter(|n| history[*n].outcome != Outcome::Failed);
    let all = Vec::from_iter(all.flat_map(|n| [(n, Role::Checked), (n, Role::Writer)]));
    let mut evidence = Vec::from_iter(0..history.len());
    let mut still_fails =
        |chosen: &[_]| shrinker.violation(chosen).map(|found| evidence = found).is_some();

    // The violation is at the end, and usually so is its cause.
    let mut size = 2;
    while size < all.len() && !still_fails(&all[all.len() - size..]) {
        size *= 2;
    }
    let mut chosen = all[all.len().saturating_sub(size)..].to_vec();
    chosen.retain(|(_, role)| *role == Role::Checked);
    // Keep all writes at first, so that no read stays only for the writes that it brings along.
    let writers = Vec::from_iter(evidence.iter().map(|n| (*n, Role::Writer)));
    let checked = shrinker.minimize(chosen, &writers, &mut evidence);
    shrinker.minimize(writers, &checked, &mut evidence);
    evidence.into_iter().map(|n| history[n].called.order).collect()
}

pub(super) struct Shrinker<'h> {
    history: &'h [Operation],
    /// The results of [`sources`] so far.
    sources: BTreeMap<usize, Vec<usize>>,
    budget: u64,
}

impl<'h> Shrinker<'h> {
    pub fn new(history: &'h [Operation], budget: u64) -> Self {
        Shrinker { history, sources: BTreeMap::new(), budget }
    }

    /// Removes ever smaller chunks of `chosen` while it still fails together with `fixed`, and updates `evidence`.
    fn minimize(
        &mut self,
        mut chosen: Vec<(usize, Role)>,
        fixed: &[(usize, Role)],
        evidence: &mut Vec<usize>,
    ) -> Vec<(usize, Role)> {
        let mut size = chosen.len();
        loop {
            size = size.div_ceil(2);
            let (before, mut start) = (chosen.len(), 0);
            while start < chosen.len() && self.budget > 0 {
                let rest = [&chosen[..start], &chosen[chosen.len().min(start + size)..]].concat();
                match self.violation(&[&rest[..], fixed].concat()) {
                    Some(found) => (chosen, *evidence) = (rest, found),
                    None => start += size,
                }
            }
            if size <= 1 && chosen.len() == before {
                return chosen;
            }
        }
    }

    /// Completes `chosen` to a weakening, and returns its indices if it is not linearizable.
    pub fn violation(&mut self, chosen: &[(usize, Role)]) -> Option<Vec<usize>> {
        let (mut pending, mut candidate) = (chosen.to_vec(), BTreeMap::new());
        while let Some((n, role)) = pending.pop() {
            self.budget = self.budget.checked_sub(1)?;
            let operation = &self.history[n];
            let is_idle = role == Role::Writer && writes(operation).next().is_none();
            if is_idle || candidate.get(&n).is_some_and(|(known, _)| *known >= role) {
                continue;
            }
            if role == Role::Writer
                && let Some(weakened) = only_writes(operation)
            {
                candidate.insert(n, (role, weakened));
                continue;
            }
            candidate.insert(n, (Role::Checked, operation.clone()));
            if !operation.request.ignores_state(operation.answer()) {
                let sources = self.sources.entry(n).or_insert_with(|| {
                    self.budget = self.budget.saturating_sub(self.history.len() as u64);
                    sources(self.history, operation)
                });
                pending.extend(sources.iter().map(|n| (*n, Role::Writer)));
            }
        }
        let operations = Vec::from_iter(candidate.values().map(|(_, it)| it));
        let outcome = search(&operations, &mut self.budget);
        matches!(outcome, SearchOutcome::NoOrder { .. }).then(|| candidate.into_keys().collect())
    }
}

/// Returns the puts and deletes that an operation may have executed.
fn writes(operation: &Operation) -> impl Iterator<Item = &Step> {
    let Request { success, failure, .. } = &operation.request;
    let branches: [&[Step]; 2] = match operation.answer() {
        Some(answer) if answer.succeeded => [success, &[]],
        Some(_) => [failure, &[]],
        None => [success, failure],
    };
    branches.into_iter().flatten().filter(|step| !matches!(step, Step::Get(_)))
}

/// Returns whether an operation can have had an effect only if its comparisons held.
fn needs_success(operation: &Operation) -> bool {
    let only_reads = || operation.request.failure.iter().all(|it| matches!(it, Step::Get(_)));
    operation.answer().map_or_else(only_reads, |answer| answer.succeeded)
}

/// Reduces an operation to unconditional writes, if the specification can express that.
fn only_writes(operation: &Operation) -> Option<Operation> {
    let success = Vec::from_iter(writes(operation).cloned());
    let outcome = match &operation.outcome {
        // The response to a delete always depends on the state.
        Outcome::Ok(..) if success.iter().any(|it| matches!(it, Step::Delete(_))) => return None,
        Outcome::Ok(_, at) => {
            Outcome::Ok(Answer { succeeded: true, replies: vec![Reply::Put; success.len()] }, *at)
        }
        Outcome::Unknown if !needs_success(operation) => return None,
        other => other.clone(),
    };
    Some(Operation { request: Request { success, ..Request::default() }, outcome, ..*operation })
}

/// Returns the key and the new value of a write to a single key.
fn written(step: &Step) -> Option<(&Bytes, Option<&Bytes>)> {
    match step {
        Step::Put(key, value) => Some((key, Some(value))),
        Step::Delete(Keys::One(key)) => Some((key, None)),
        Step::Delete(Keys::Range(..)) | Step::Get(_) => None,
    }
}

/// Returns the writes that `reader` may have observed. For a key that has none, it returns the last overwritten or
/// failed write of a matching value, which tells the user where a stale value came from.
fn sources(history: &[Operation], reader: &Operation) -> Vec<usize> {
    // For each key, the latest call of a write that had finished before the reader began.
    let mut barriers = BTreeMap::new();
    for writer in history.iter().filter(|it| it.returned().is_some_and(|at| at < reader.called)) {
        for (key, _) in writes(writer).filter_map(written) {
            let barrier = barriers.entry(key).or_insert(writer.called);
            *barrier = writer.called.max(*barrier);
        }
    }
    let (mut sources, mut explained, mut outdated) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    for (n, writer) in history.iter().enumerate() {
        if writer.called == reader.called || reader.returned().is_some_and(|at| at < writer.called)
        {
            continue;
        }
        for step in writes(writer) {
            let Some((key, value)) = written(step) else {
                sources.extend(writer.request.shares_key_with(&reader.request).then_some(n));
                continue;
            };
            if !may_observe(reader, key, value) {
                continue;
            }
            let is_overwritten = writer.returned().is_some_and(|at| Some(&at) < barriers.get(key));
            if is_overwritten || writer.outcome == Outcome::Failed {
                outdated.insert(key, n);
            } else {
                sources.push(n);
                explained.insert(key);
            }
        }
    }
    outdated.retain(|key, _| !explained.contains(key));
    sources.extend(outdated.into_values());
    sources
}

fn may_observe(reader: &Operation, key: &Bytes, value: Option<&Bytes>) -> bool {
    let contradicts = |compare: &Compare| match compare {
        Compare::Value(own, expected) => own == key && value != Some(expected),
        Compare::Exists(own, exists) => own == key && value.is_some() != *exists,
    };
    let is_ruled_out = needs_success(reader) && reader.request.compare.iter().any(contradicts);
    !is_ruled_out && reader.request.may_require(reader.answer(), key, value)
}
