//! Orders the pairs of a search, from the runs with one candidate.
//!
//! The order has rounds. Each round takes the most promising untried targets for every pair of kinds, and
//! a pair is followed by its reverse. A larger budget therefore only adds runs. Within the first round,
//! and beyond it with manifests, what blocks a recovery first meets what needs one.

use std::collections::BTreeMap;

use harness_env::rng::derive;

use super::candidates::{Candidate, Subject};
use super::disruption::Disruption;
use super::result::Single;

/// The pairs that the default budget adds to those that cover the kinds.
pub(super) const EXTRA_PAIRS: usize = 100;

/// How likely a pair is to show a weakness that its owner can fix, the likeliest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    /// A routine operation meets a blocked recovery or another routine operation.
    Routine,
    /// A fault meets a blocked recovery.
    Blocked,
    /// Two faults or operations both need a recovery.
    Competing,
    /// One of them needs a recovery, which the other might delay.
    Delayed,
    Other,
}

fn promise(singles: &[Single], pair: [usize; 2]) -> Promise {
    let count = |test: fn(Disruption) -> bool| {
        pair.iter().filter(|n| test(singles[**n].candidate.disruption)).count()
    };
    let routine = count(Disruption::is_routine);
    let blocking = count(Disruption::blocks_recovery);
    match count(Disruption::needs_recovery) {
        0 => Promise::Other,
        _ if routine + blocking == 2 => Promise::Routine,
        _ if blocking == 1 => Promise::Blocked,
        2 => Promise::Competing,
        _ => Promise::Delayed,
    }
}

impl Order {
    /// Runs further targets for the promising pairs of kinds before the other kinds. It moves at most
    /// [`EXTRA_PAIRS`], so the default budget still covers all kinds.
    pub fn promote_blocked_recoveries(&mut self, singles: &[Single]) {
        let is_promising = |pair: &[usize; 2]| promise(singles, *pair) <= Promise::Blocked;
        let place = self.pairs[..self.covering].partition_point(is_promising);
        let later = self.pairs.extract_if(self.covering.., |it| is_promising(it));
        let promoted = Vec::from_iter(later.take(EXTRA_PAIRS));
        self.pairs.splice(place..place, promoted);
    }
}

/// All pairs of the candidates that are not contrived and cause no outage alone.
pub(super) struct Order {
    /// Indices of the first and the second candidate.
    pub pairs: Vec<[usize; 2]>,
    /// The length of the first round, which covers every pair of kinds in both orders.
    pub covering: usize,
}

pub(super) fn order(singles: &[Single]) -> Order {
    let is_usable = |n: &usize| !singles[*n].is_outage && !singles[*n].candidate.is_contrived;
    let usable = Vec::from_iter((0..singles.len()).filter(is_usable));
    let mut by_kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (place, &a) in usable.iter().enumerate() {
        for &b in &usable[place + 1..] {
            let kinds = [a, b].map(|n| &singles[n].candidate.kind);
            by_kinds.entry(kinds).or_default().push((priority([&singles[a], &singles[b]]), a, b));
        }
    }
    let covering = 2 * by_kinds.len();
    let rounds = by_kinds.into_values().flat_map(|mut pairs| {
        pairs.sort_unstable();
        pairs.into_iter().enumerate()
    });
    let mut all = Vec::from_iter(rounds);
    all.sort_unstable();
    all[..covering / 2].sort_by_key(|(_, (_, a, b))| promise(singles, [*a, *b]));
    Order { pairs: all.into_iter().flat_map(|(_, (_, a, b))| [[a, b], [b, a]]).collect(), covering }
}

/// Returns the priority of a pair; the lowest runs first.
fn priority(pair: [&Single; 2]) -> (usize, bool, bool, u64) {
    let [a, b] = pair.map(|it| &it.candidate);
    let without_effect = pair.iter().filter(|it| !it.has_effect).count();
    // A loss shows that the target is on the path of requests.
    let reaches_users = pair.iter().any(|it| it.loss > 0.0);
    // The hash spreads equal pairs over all targets.
    (
        without_effect,
        !reaches_users,
        !share_redundancy(a, b),
        derive(derive(0, &a.name()), &b.name()),
    )
}

/// Whether both draw on the same spare capacity: one service, or two machines of one group.
fn share_redundancy(a: &Candidate, b: &Candidate) -> bool {
    match (&a.subject, &b.subject) {
        (Subject::Services(these), Subject::Services(those)) => {
            these.iter().any(|it| those.contains(it))
        }
        (Subject::Machine(this), Subject::Machine(that)) => this == that && a.target != b.target,
        _ => false,
    }
}
