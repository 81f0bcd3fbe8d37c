//! Builds the result of a search: the evidence of each cut set and everything that is unknown.

use super::evaluator::StopReason;
use super::literal::{Literal, Literals};
use super::orientation::Orientation;
use super::result::{CellFinding, Counts, Cut, CutSetSearchResult, SafeSet, SearchEnd};
use super::search::Search;
use super::set::Set;
use crate::stats::Verdict;

impl Search<'_, '_> {
    pub(super) fn build_result(mut self, ended: Result<(), StopReason>) -> CutSetSearchResult {
        let cuts: Vec<Cut> = self.cuts().into_iter().map(|cut| self.evidence(cut)).collect();
        let (mut safe, mut pending, mut open) = (Vec::new(), Vec::new(), Some(0));
        for orientation in self.directions.orientations() {
            let Some(boundary) = self.boundaries.get(&orientation.fixed) else {
                open = None;
                continue;
            };
            safe.extend(boundary.safe.iter().map(|set| self.safe_set(orientation, *set)));
            let cells = boundary.pending.iter().map(|set| orientation.cell(*set));
            pending.extend(cells.filter_map(|cell| self.finding(cell)));
            open = open.zip(boundary.open).map(|(sum, more)| sum + more);
        }
        CutSetSearchResult {
            factors: self.all.len(),
            protective: self.directions.barriers(),
            both_ways: self.directions.both_ways(),
            cuts,
            safe,
            pending,
            open,
            violations: self.violations.iter().chain(&self.unclear).copied().collect(),
            barrier_search: self.options.barrier_search,
            evaluations: self.cache.evaluations(),
            verdicts: self.counts(),
            ended: match ended {
                Ok(()) => SearchEnd::Finished,
                Err(StopReason::OutOfBudget) => SearchEnd::OutOfBudget,
                Err(StopReason::Interrupted) => SearchEnd::Interrupted,
            },
        }
    }

    /// Whether some cell of `cut` without `literal` is safe.
    fn is_proven(&mut self, cut: Literals, literal: Literal) -> bool {
        let orientations = self.directions.orientations();
        self.directions.cells(cut.without(literal)).into_iter().any(|cell| {
            let oriented = orientations.iter().find_map(|one| Some((*one, one.set(cell)?)));
            oriented.is_some_and(|(orientation, set)| {
                self.evaluator(orientation).known(set) == Some(Verdict::Safe)
            })
        })
    }

    fn finding(&self, cell: Set) -> Option<CellFinding> {
        self.cache.finding(cell).map(|finding| CellFinding { cell, finding })
    }

    fn evidence(&mut self, literals: Literals) -> Cut {
        let cells = self.directions.cells(literals).into_iter();
        let support = cells.filter_map(|cell| self.finding(cell)).collect();
        let is_unproven = |literal: &Literal| !self.is_proven(literals, *literal);
        let unproven = literals.iter().filter(is_unproven).collect();
        Cut { literals, order: literals.order(), support, unproven }
    }

    fn safe_set(&self, orientation: Orientation, set: Set) -> SafeSet {
        let cell = orientation.cell(set);
        SafeSet {
            cell,
            missing: orientation.literals(orientation.free - set),
            given: Literals::of(orientation.fixed, self.directions.both_ways() - orientation.fixed),
            finding: self.cache.finding(cell),
        }
    }

    fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for (_, verdict) in self.cache.verdicts() {
            *match verdict {
                Verdict::Fail => &mut counts.fail,
                Verdict::Safe => &mut counts.safe,
                Verdict::Undetermined => &mut counts.undetermined,
            } += 1;
        }
        counts
    }
}
