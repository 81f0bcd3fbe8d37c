//! The search for cut sets: evaluate the largest cells, enumerate, look for barriers, and start again.
//!
//! Take a system that fails with `fault` and `bug`, unless `backup` is present.
//!
//! 1. The cell with all three is safe, and that without `backup` fails. So `backup` violates the
//!    assumption that every factor is harmful, and becomes a barrier ([`Directions`]).
//! 2. The search starts again, which is cheap, because results are cached. The largest cell is now
//!    `fault + bug + no backup`, and it fails.
//! 3. The enumeration finds that this cell is safe without any one of the three: it is the only cut
//!    set, and the three smaller cells are the maximal safe sets.
//! 4. No evaluated cell contradicts the directions, so the search ends.

use std::collections::{BTreeMap, BTreeSet};

use super::directions::Directions;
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
        directions: Directions::new(Set::below(factors), options.protective),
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

/// How many of the next cells an exhaustive search offers to idle cores.
const AHEAD_MAX: usize = 64;

/// The state of a search.
pub(super) struct Search<'o, 'm> {
    pub(super) options: &'o Options,
    /// All factors.
    pub(super) all: Set,
    pub(super) cache: CachedEvaluator<'m>,
    pub(super) directions: Directions,
    pub(super) violations: Vec<MonotonicityViolation>,
    /// Violations that cannot be narrowed down to one factor.
    pub(super) unclear: BTreeSet<MonotonicityViolation>,
    /// The result of each orientation, by its fixed factors.
    pub(super) boundaries: BTreeMap<Set, Boundary>,
}

impl<'m> Search<'_, 'm> {
    fn run(&mut self) -> Result<(), StopReason> {
        if self.options.barrier_search == BarrierSearch::Exhaustive {
            self.evaluate_every_cell()?;
        }
        while let Some(violation) = self.pass()? {
            violation
                .factor
                .into_iter()
                .for_each(|factor| self.directions.record_violation(factor));
            self.violations.push(violation);
        }
        Ok(())
    }

    fn evaluate_every_cell(&mut self) -> Result<(), StopReason> {
        let cells: Vec<Set> = self.all.subsets().collect();
        for (n, cell) in cells.iter().enumerate() {
            let ahead = &cells[n + 1..];
            self.cache.verdict(*cell, &ahead[..ahead.len().min(AHEAD_MAX)])?;
        }
        Ok(())
    }

    /// Searches with the current directions. Returns the first violation of them.
    fn pass(&mut self) -> Result<Option<MonotonicityViolation>, StopReason> {
        self.boundaries.clear();
        for orientation in self.directions.orientations() {
            self.evaluate_largest(orientation)?;
            if let Some(violation) = self.find_violation(orientation)? {
                return Ok(Some(violation));
            }
            self.explore_boundary(orientation)?;
        }
        self.evaluate_cut_sets()?;
        self.find_any_violation()
    }

    /// Enumerates the cut sets and safe sets of an orientation, and evaluates their neighbours.
    fn explore_boundary(&mut self, orientation: Orientation) -> Result<(), StopReason> {
        let (boundary, ended) = enumerate(&mut self.evaluator(orientation));
        let neighbours = neighbours(orientation, &boundary, self.options.barrier_search);
        self.boundaries.insert(orientation.fixed, boundary);
        ended?;
        self.evaluator(orientation).evaluate_all(&neighbours)
    }

    /// Evaluates each cut set in cells of its own, even if its verdict follows from others.
    fn evaluate_cut_sets(&mut self) -> Result<(), StopReason> {
        for cell in self.cuts().into_iter().flat_map(|cut| self.directions.cells(cut)) {
            self.cache.verdict(cell, &[])?;
        }
        Ok(())
    }

    fn find_any_violation(&mut self) -> Result<Option<MonotonicityViolation>, StopReason> {
        let orientations = self.directions.orientations().into_iter();
        orientations.map(|one| self.find_violation(one)).find_map(Result::transpose).transpose()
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

    /// Computes the boundaries from the known cells, without further evaluations.
    fn settle_from_known(&mut self) {
        self.cache.close();
        for orientation in self.directions.orientations() {
            let (boundary, _) = enumerate(&mut self.evaluator(orientation));
            self.boundaries.insert(orientation.fixed, boundary);
        }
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
        absorb(merge(
            self.directions.both_ways(),
            self.directions.orientations().iter().map(of).collect(),
        ))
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
