//! Shrinks a failing schedule of faults to the smallest one.
//!
//! Most faults of a random schedule are irrelevant. Probabilistic delta debugging (Wang et al.,
//! ESEC/FSE 2021) removes many at once: it estimates for each fault the probability that it is
//! needed, which grows with every removal that makes the schedule pass. The result is minimal: it
//! passes without any single fault. A smaller failing set may exist elsewhere, but lacks some fault
//! of each set found so far. So the search removes such a fault from the whole schedule and shrinks
//! again, like Reiter's tree of hitting sets (1987). If every branch is explored and no fault
//! prevents a failure, the result is the smallest set.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Serialize;

use super::stats::Verdict;
use crate::cutsets::StopReason;

/// A set of faults, by number.
pub type Faults = BTreeSet<usize>;

/// The result of shrinking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Shrunk {
    /// The smallest failing set that was found.
    pub faults: Faults,
    /// Whether the set was proven to pass without any single fault.
    pub minimal: bool,
    /// Whether every branch was explored.
    pub smallest: bool,
    /// The number of evaluations.
    pub evaluations: usize,
}

/// Shrinks the faults `0..count`. `breaks` evaluates a set of faults, at most `budget` times and
/// never the same set twice. An undetermined set is never the result, and proves no fault
/// necessary. Returns `None` unless all faults together fail.
///
/// # Errors
/// [`StopReason`] if the set of all faults could not be evaluated.
pub fn shrink(
    count: usize,
    budget: usize,
    breaks: impl FnMut(&Faults) -> Result<Verdict, StopReason>,
) -> Result<Option<Shrunk>, StopReason> {
    let mut test = CachedTest { breaks, known: BTreeMap::new(), budget };
    let all: Faults = (0..count).collect();
    if !test.breaks(&all)? {
        return Ok(None);
    }
    let mut best = all.clone();
    let smallest = shrink_all(&mut test, &all, &mut best).is_ok()
        && test.known.values().all(|it| *it != Verdict::Undetermined);
    let minimal =
        best.iter().all(|fault| test.known.get(&without(&best, *fault)) == Some(&Verdict::Safe));
    Ok(Some(Shrunk { faults: best, minimal, smallest, evaluations: test.known.len() }))
}

/// Stores the result of each set and limits the number of evaluations.
struct CachedTest<F> {
    breaks: F,
    known: BTreeMap<Faults, Verdict>,
    budget: usize,
}

impl<F: FnMut(&Faults) -> Result<Verdict, StopReason>> CachedTest<F> {
    fn breaks(&mut self, faults: &Faults) -> Result<bool, StopReason> {
        if let Some(known) = self.known.get(faults) {
            return Ok(*known == Verdict::Fail);
        }
        if self.known.len() >= self.budget {
            return Err(StopReason::OutOfBudget);
        }
        let verdict = (self.breaks)(faults)?;
        self.known.insert(faults.clone(), verdict);
        Ok(verdict == Verdict::Fail)
    }
}

/// Shrinks all faults, then again without each fault of a result, breadth first. `best` always
/// contains the smallest failing set so far.
fn shrink_all<F>(
    test: &mut CachedTest<F>,
    all: &Faults,
    best: &mut Faults,
) -> Result<(), StopReason>
where
    F: FnMut(&Faults) -> Result<Verdict, StopReason>,
{
    let (mut found, mut tried) = (Vec::<Faults>::new(), BTreeSet::new());
    let mut queue = VecDeque::from([Faults::new()]);
    while let Some(removed) = queue.pop_front() {
        // Use a known set without the removed faults, or search for one.
        let set = match found.iter().find(|set| set.is_disjoint(&removed)) {
            Some(set) => set.clone(),
            None => {
                let rest = all - &removed;
                if !test.breaks(&rest)? {
                    continue;
                }
                let set = shrink_once(test, rest, best)?;
                found.push(set.clone());
                set
            }
        };
        for fault in set {
            let removed = &removed | &Faults::from([fault]);
            if tried.insert(removed.clone()) {
                queue.push_back(removed);
            }
        }
    }
    Ok(())
}

/// The initial probability that a fault is needed.
const NEEDED: f64 = 0.1;

/// Returns a minimal failing subset of `faults`.
fn shrink_once<F>(
    test: &mut CachedTest<F>,
    faults: Faults,
    best: &mut Faults,
) -> Result<Faults, StopReason>
where
    F: FnMut(&Faults) -> Result<Verdict, StopReason>,
{
    let mut left: BTreeMap<usize, f64> = faults.into_iter().map(|fault| (fault, NEEDED)).collect();
    loop {
        let out = most_promising(&left);
        if out.is_empty() {
            break;
        }
        let rest: Faults = left.keys().filter(|fault| !out.contains(fault)).copied().collect();
        if test.breaks(&rest)? {
            left.retain(|fault, _| !out.contains(fault));
            if rest.len() < best.len() {
                *best = rest;
            }
        } else {
            let all_idle: f64 = out.iter().map(|fault| 1.0 - left[fault]).product();
            for fault in &out {
                let needed =
                    if out.len() == 1 { 1.0 } else { (left[fault] / (1.0 - all_idle)).min(0.999) };
                left.insert(*fault, needed);
            }
        }
    }
    let set: Faults = left.into_keys().collect();
    // If some faults prevent a failure, a fault that was needed before can be irrelevant now.
    for fault in &set {
        let rest = without(&set, *fault);
        if test.breaks(&rest)? {
            if rest.len() < best.len() {
                *best = rest.clone();
            }
            return shrink_once(test, rest, best);
        }
    }
    Ok(set)
}

/// Returns the faults to remove next: the number of the least probable ones that maximizes the
/// expected number of removed faults.
fn most_promising(left: &BTreeMap<usize, f64>) -> Faults {
    let mut order: Vec<(usize, f64)> =
        left.iter().map(|(f, p)| (*f, *p)).filter(|(_, p)| *p < 1.0).collect();
    order.sort_by(|a, b| a.1.total_cmp(&b.1).then(a.0.cmp(&b.0)));
    let (mut idle, mut best, mut length) = (1.0, 0.0, 0);
    for (n, (_, needed)) in order.iter().enumerate() {
        idle *= 1.0 - needed;
        let gain = (n + 1) as f64 * idle;
        if gain > best {
            (best, length) = (gain, n + 1);
        }
    }
    order.iter().take(length).map(|(fault, _)| *fault).collect()
}

fn without(faults: &Faults, fault: usize) -> Faults {
    let mut rest = faults.clone();
    rest.remove(&fault);
    rest
}

#[cfg(test)]
mod tests {
    use harness_env::rng::{Rng, derive};
    use proptest::prelude::*;

    use super::*;

    /// A schedule with several failing sets, and faults that prevent a failure.
    struct Schedule {
        count: usize,
        sets: Vec<Faults>,
        averting: Faults,
    }

    impl Schedule {
        fn draw(key: u64, count: usize, orders: &[usize]) -> Self {
            let mut rng = Rng::from_key(derive(key, "schedule"));
            let mut faults: Vec<usize> = (0..count).collect();
            let set = |order: &usize| {
                rng.shuffle(&mut faults);
                faults[..*order].iter().copied().collect()
            };
            Schedule { count, sets: orders.iter().map(set).collect(), averting: Faults::new() }
        }

        fn breaks(&self, faults: &Faults) -> bool {
            self.sets.iter().any(|set| set.is_subset(faults))
        }

        fn least(&self) -> usize {
            self.sets.iter().map(Faults::len).min().unwrap()
        }

        fn shrink(&self, budget: usize) -> Option<Shrunk> {
            let verdict = |faults: &Faults| {
                let averted = !self.averting.is_disjoint(faults) && faults.len() < self.count;
                let fails = self.breaks(faults) && !averted;
                Ok(if fails { Verdict::Fail } else { Verdict::Safe })
            };
            shrink(self.count, budget, verdict).unwrap()
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn random_schedule_is_shrunk_to_a_minimal_set(
            key in any::<u64>(), count in 10..60usize, orders in prop::collection::vec(1..6usize, 1..4),
        ) {
            let schedule = Schedule::draw(key, count, &orders);
            let shrunk = schedule.shrink(3000).unwrap();
            prop_assert!(schedule.breaks(&shrunk.faults) && shrunk.minimal, "{:?}", shrunk);
            prop_assert!(2 * shrunk.faults.len() <= 3 * schedule.least(), "{:?}", shrunk);
            prop_assert_eq!(&Some(shrunk), &schedule.shrink(3000), "the same every time");
        }

        #[test]
        fn result_fails_with_any_budget(
            key in any::<u64>(), budget in 1..60usize, order in 1..6usize,
        ) {
            let schedule = Schedule::draw(key, 40, &[order, order + 1]);
            let shrunk = schedule.shrink(budget).unwrap();
            prop_assert!(schedule.breaks(&shrunk.faults) && shrunk.evaluations <= budget);
            prop_assert!(!shrunk.smallest || shrunk.faults.len() == schedule.least());
            let part = |fault: &usize| schedule.breaks(&without(&shrunk.faults, *fault));
            prop_assert!(!shrunk.minimal || !shrunk.faults.iter().any(part));
        }

        /// Two faults prevent the failure unless all faults are present.
        #[test]
        fn result_is_minimal_if_some_faults_prevent_the_failure(key in any::<u64>(), order in 1..5usize) {
            let mut schedule = Schedule::draw(key, 30, &[order]);
            let idle = (0..30).filter(|fault| !schedule.sets[0].contains(fault));
            schedule.averting = idle.take(2).collect();
            let shrunk = schedule.shrink(2000).unwrap();
            prop_assert!(shrunk.minimal, "{:?}", shrunk);
        }
    }

    /// Measured means with the proof that no smaller set exists: 24, 35, 51 and 73 evaluations. A
    /// prototype without that proof took 15, 24, 37 and 51 with QuickXplain, which assumes that no
    /// fault prevents a failure, and 74, 140, 242 and 378 with plain delta debugging.
    #[test]
    fn shrinking_takes_at_most_1_7_times_the_evaluations_of_quick_xplain() {
        for (count, order, quick_xplain) in
            [(20, 3, 15.0), (40, 4, 24.0), (100, 5, 37.0), (200, 6, 51.0)]
        {
            let spent = |key| {
                let schedule = Schedule::draw(key, count, &[order]);
                let shrunk = schedule.shrink(1000).unwrap();
                assert_eq!((shrunk.faults.len(), shrunk.smallest), (order, true));
                shrunk.evaluations
            };
            let mean = (0..100).map(spent).sum::<usize>() as f64 / 100.0;
            assert!(mean <= 1.7 * quick_xplain, "{order} of {count}: {mean}");
        }
    }

    #[test]
    fn passing_schedule_is_not_shrunk() {
        let safe = |_: &Faults| Ok(Verdict::Undetermined);
        assert_eq!(shrink(5, 10, safe), Ok(None));
        assert_eq!(shrink(5, 0, safe), Err(StopReason::OutOfBudget));
        let always = shrink(5, 100, |_| Ok(Verdict::Fail)).unwrap().unwrap();
        assert_eq!((always.faults, always.minimal, always.smallest), (Faults::new(), true, true));
    }
}
