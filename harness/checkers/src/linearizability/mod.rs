//! Linearizability: checks whether one order of all operations explains every answer, with each
//! operation between its call and its answer.
//!
//! The property is Herlihy and Wing's ("Linearizability: a correctness condition for concurrent
//! objects", 1990). etcd promises it for KV calls ("KV API guarantees" in its documentation) except
//! serializable reads, which must not be in the history. The problem is NP-complete, so a search
//! has a budget of steps; a search that exceeds it returns [`Verdict::Unknown`].

mod counterexample;
#[cfg(test)]
mod differential;
mod evidence;
pub mod generate;
mod history;
pub mod kv;
mod partition;
mod specification;
#[cfg(test)]
mod tests;
mod write_index;

use std::fmt;

use harness_histories::search::SearchOutcome;
pub use harness_histories::timeline::Moment;
pub use history::{Operation, Outcome};

/// The name in [`crate::Violation::checker`].
pub const NAME: &str = "linearizability";

/// The usual budget in steps: a few seconds.
pub const BUDGET: u64 = 10_000_000;

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// An order explains every answer.
    Linearizable,
    /// No order does.
    NotLinearizable(Box<Counterexample>),
    /// The search used up its budget.
    Unknown,
}

/// A verdict and its cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// The steps of the search. One step considers one operation in one configuration.
    pub searched: u64,
}

/// A small sub-history that is not linearizable: `before` and `operation` together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The first operation whose answer no order explains.
    pub operation: Operation,
    /// The operations that it conflicts with and the writes that they may have observed, in
    /// the order of their calls.
    pub before: Vec<Operation>,
    /// How many earlier answers for the same keys have an order.
    pub explained: usize,
}

/// Checks a history. The operations can be in any order.
pub fn check(operations: &[Operation], budget: u64) -> Report {
    let mut left = budget;
    let mut unknown = false;
    let mut first: Option<Box<Counterexample>> = None;
    for part in partition::partition(operations) {
        match specification::search(&part, &mut left) {
            SearchOutcome::Order => {}
            SearchOutcome::OutOfBudget => unknown = true,
            SearchOutcome::NoOrder { .. } => {
                let found = counterexample::shortest_counterexample(&part, budget);
                let is_earlier = |other: &Counterexample| {
                    found.operation.returned() < other.operation.returned()
                };
                if first.as_deref().is_none_or(is_earlier) {
                    first = Some(Box::new(found));
                }
            }
        }
    }
    let verdict = match first {
        Some(found) => Verdict::NotLinearizable(found),
        None if unknown => Verdict::Unknown,
        None => Verdict::Linearizable,
    };
    Report { verdict, searched: budget - left }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counterexample { operation, explained, .. } = self;
        write!(
            f,
            "no order explains {operation}; the {explained} earlier responses are linearizable"
        )?;
        let before: Vec<String> = self.before.iter().map(Operation::to_string).collect();
        let has_reads = self.before.iter().any(|it| it.request.had_no_effect(it.answer()));
        let label = if has_reads { "conflicting reads and writes" } else { "last writes" };
        if before.is_empty() { Ok(()) } else { write!(f, "; {label}: {}", before.join("; ")) }
    }
}
