//! The search for cut sets: evaluate the largest cells, enumerate, look for barriers, and start again.
//!
//! Starting again is cheap, because results are cached. A factor that turns out to be a barrier is
//! inverted. If it later turns out to be harmful as well, it is fixed at each of its levels in
//! turn. So each factor changes at most twice, and the search ends.

use std::collections::{BTreeMap, BTreeSet};

use super::evaluator::{CachedEvaluator, CellEvaluator, StopReason};
use super::implicants::merge;
use super::literal::{Literals, MAX_FACTORS, absorb};
use super::marco::{Boundary, enumerate};
use super::monotonicity::{self, MonotonicityViolation};
use super::options::{BarrierSearch, Options};
use super::orientation::{Orientation, OrientedEvaluator};
use super::result::CutSetSearchResult;
use super::set::Set;
use crate::stats::Verdict;

/// Finds the cut sets and safe sets of a system of `factors` factors.
///
/// # Panics
/// If there are more than [`MAX_FACTORS`] factors.
pub fn search(
    factors: usize,
    evaluator: &mut dyn CellEvaluator,
    options: &Options,
) -> CutSetSearchResult {
    assert!(factors <= MAX_FACTORS, "{factors} factors are more than {MAX_FACTORS}");
    let mut search = Search {
        options,
        all: Set::below(factors),
        cache: CachedEvaluator::new(evaluator, options.budget),
        inverted: options.protective,
        inverted_once: Set::EMPTY,
        both_ways: Set::EMPTY,
        violations: Vec::new(),
        unclear: BTreeSet::new(),
        boundaries: BTreeMap::new(),
    };
    let ended = search.run();
    if ended.is_err() {
        search.settle_from_known();
    }
    search.build_result(ended)
}

/// The maximal number of factors that are removed from the cell with all factors.
const REMOVED_MAX: usize = 2;

/// The state of a search.
pub(super) struct Search<'o, 'm> {
    pub(super) options: &'o Options,
    /// All factors.
    pub(super) all: Set,
    pub(super) cache: CachedEvaluator<'m>,
    /// The factors whose absence is harmful.
    pub(super) inverted: Set,
    /// The factors that the search has inverted at least once.
    inverted_once: Set,
    /// The factors that are harmful in some cells and barriers in others.
    pub(super) both_ways: Set,
    pub(super) violations: Vec<MonotonicityViolation>,
    /// Violations that cannot be narrowed down to one factor.
    pub(super) unclear: BTreeSet<MonotonicityViolation>,
    /// The result of each orientation, by its fixed factors.
    pub(super) boundaries: BTreeMap<Set, Boundary>,
}

impl<'m> Search<'_, 'm> {
    fn run(&mut self) -> Result<(), StopReason> {
        if self.options.barrier_search == BarrierSearch::Exhaustive {
            let cells: Vec<Set> = self.all.subsets().collect();
            for n in 0..cells.len() {
                // Only a window of the next cells, because the list is the whole lattice.
                self.cache.verdict(cells[n], &cells[n + 1..cells.len().min(n + 65)])?;
            }
        }
        while let Some(violation) = self.pass()? {
            self.treat_as_barrier(violation);
        }
        Ok(())
    }

    /// Explores each orientation once. Returns early if it finds a barrier.
    fn pass(&mut self) -> Result<Option<MonotonicityViolation>, StopReason> {
        self.boundaries.clear();
        for orientation in self.orientations() {
            self.evaluate_largest(orientation)?;
            if let Some(violation) = self.find_violation(orientation)? {
                return Ok(Some(violation));
            }
            let (boundary, ended) = enumerate(&mut self.evaluator(orientation));
            let neighbours = neighbours(orientation, &boundary, self.options.barrier_search);
            self.boundaries.insert(orientation.fixed, boundary);
            ended?;
            self.evaluator(orientation).evaluate_all(&neighbours)?;
        }
        for cut in self.cuts() {
            for cell in self.cells(cut) {
                self.cache.verdict(cell, &[])?;
            }
        }
        for orientation in self.orientations() {
            if let Some(violation) = self.find_violation(orientation)? {
                return Ok(Some(violation));
            }
        }
        Ok(None)
    }

    /// Evaluates the cell with all factors. If it is safe, either no cell fails or a barrier is
    /// present: removes one factor, then two, until a cell fails.
    fn evaluate_largest(&mut self, orientation: Orientation) -> Result<(), StopReason> {
        let less = |set: Set| set.iter().map(move |element| set.without(element));
        let mut layer = BTreeSet::from([orientation.free]);
        for _ in 0..=REMOVED_MAX {
            self.evaluator(orientation).evaluate_all(&layer.iter().copied().collect::<Vec<_>>())?;
            if self.cache.verdicts().any(|(_, verdict)| verdict == Verdict::Fail) {
                break;
            }
            layer = layer.into_iter().flat_map(less).collect();
        }
        Ok(())
    }

    fn find_violation(
        &mut self,
        orientation: Orientation,
    ) -> Result<Option<MonotonicityViolation>, StopReason> {
        let mut evaluator = OrientedEvaluator { orientation, cache: &mut self.cache };
        monotonicity::find_violation(&mut evaluator, &mut self.unclear)
    }

    fn treat_as_barrier(&mut self, violation: MonotonicityViolation) {
        let factor = Set::from_iter(violation.factor);
        if factor.is_subset(self.inverted_once) {
            self.both_ways = self.both_ways | factor;
        }
        self.inverted_once = self.inverted_once | factor;
        self.inverted = self.inverted ^ factor;
        self.violations.push(violation);
    }

    /// Computes the boundaries from the known cells, without further evaluations.
    fn settle_from_known(&mut self) {
        self.cache.close();
        for orientation in self.orientations() {
            let (boundary, _) = enumerate(&mut self.evaluator(orientation));
            self.boundaries.insert(orientation.fixed, boundary);
        }
    }

    pub(super) fn orientations(&self) -> Vec<Orientation> {
        let free = self.all - self.both_ways;
        let inverted = self.inverted & free;
        self.both_ways.subsets().map(|fixed| Orientation { free, inverted, fixed }).collect()
    }

    pub(super) fn evaluator(&mut self, orientation: Orientation) -> OrientedEvaluator<'_, 'm> {
        OrientedEvaluator { orientation, cache: &mut self.cache }
    }

    /// Returns the cut sets of all orientations, merged.
    pub(super) fn cuts(&self) -> Vec<Literals> {
        let of = |orientation: &Orientation| {
            let cuts = self.boundaries.get(&orientation.fixed).map_or(&[][..], |found| &found.cuts);
            (orientation.fixed, cuts.iter().map(|cut| orientation.literals(*cut)).collect())
        };
        absorb(merge(self.both_ways, self.orientations().iter().map(of).collect()))
    }
}

/// Returns the sets across the boundary, which the search would not evaluate otherwise.
fn neighbours(
    orientation: Orientation,
    boundary: &Boundary,
    barrier_search: BarrierSearch,
) -> Vec<Set> {
    let less = |set: &Set| {
        let set = *set;
        set.iter().map(move |element| set.without(element))
    };
    let more = |set: &Set| {
        let set = *set;
        (orientation.free - set).iter().map(move |element| set.with(element))
    };
    let safe = boundary.safe.iter().filter(|_| barrier_search >= BarrierSearch::SafeSets);
    let cuts = boundary.cuts.iter().filter(|_| barrier_search >= BarrierSearch::CutSets);
    safe.flat_map(less).chain(cuts.flat_map(more)).collect()
}
