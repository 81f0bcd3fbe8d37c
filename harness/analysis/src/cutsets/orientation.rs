//! Orients the lattice of cells so that more elements are more harmful.
//!
//! The search for cut sets needs a function that never becomes safe when an element is added. So
//! the element of a barrier stands for its absence. A factor that is harmful in some cells and a
//! barrier in others is not an element: it is fixed at one level, and each combination of such
//! levels has an orientation of its own.

use super::evaluator::{CachedEvaluator, StopReason};
use super::literal::Literals;
use super::set::Set;
use crate::stats::Verdict;

/// Maps sets of elements to cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Orientation {
    /// The factors that are elements.
    pub free: Set,
    /// The factors among them whose element stands for their absence.
    pub inverted: Set,
    /// The factors that are not elements and are present.
    pub fixed: Set,
}

impl Orientation {
    /// Returns the cell in which exactly the elements of `set` are harmful.
    pub fn cell(&self, set: Set) -> Set {
        (set ^ self.inverted) | self.fixed
    }

    /// Returns the harmful elements of `cell`, or `None` if the cell has other fixed factors.
    pub fn set(&self, cell: Set) -> Option<Set> {
        (cell - self.free == self.fixed).then_some((cell & self.free) ^ self.inverted)
    }

    /// Returns the literals of the elements of `set`.
    pub fn literals(&self, set: Set) -> Literals {
        Literals::of(set - self.inverted, set & self.inverted)
    }
}

/// Evaluates the sets of one orientation. Results that follow from others need no evaluation.
pub struct OrientedEvaluator<'a, 'm> {
    /// The orientation.
    pub orientation: Orientation,
    /// The results so far.
    pub cache: &'a mut CachedEvaluator<'m>,
}

impl OrientedEvaluator<'_, '_> {
    /// Returns the verdict on `set` if it is known or follows from another: subsets of a safe set
    /// are safe, supersets of a failing set fail.
    pub fn known(&self, set: Set) -> Option<Verdict> {
        if let Some(finding) = self.cache.finding(self.orientation.cell(set)) {
            return Some(finding.verdict);
        }
        self.evaluated().find_map(|(other, verdict)| match verdict {
            Verdict::Fail if other.is_subset(set) => Some(Verdict::Fail),
            Verdict::Safe if set.is_subset(other) => Some(Verdict::Safe),
            _ => None,
        })
    }

    /// Returns the verdict on `set` and evaluates it only if the verdict is unknown.
    ///
    /// # Errors
    /// See [`StopReason`].
    pub fn verdict(&mut self, set: Set, likely_next: &[Set]) -> Result<Verdict, StopReason> {
        match self.known(set) {
            Some(verdict) => Ok(verdict),
            None => self.evaluate(set, likely_next),
        }
    }

    /// Returns the verdict on `set` itself, even if one follows from other sets.
    ///
    /// # Errors
    /// See [`StopReason`].
    pub fn evaluate(&mut self, set: Set, likely_next: &[Set]) -> Result<Verdict, StopReason> {
        let next: Vec<Set> = likely_next.iter().map(|set| self.orientation.cell(*set)).collect();
        self.cache.verdict(self.orientation.cell(set), &next)
    }

    /// Evaluates each of `sets`, with the later ones as likely next.
    ///
    /// # Errors
    /// See [`StopReason`].
    pub(crate) fn evaluate_all(&mut self, sets: &[Set]) -> Result<(), StopReason> {
        (0..sets.len()).try_for_each(|n| self.evaluate(sets[n], &sets[n + 1..]).map(drop))
    }

    /// Returns the evaluated sets of this orientation.
    pub fn evaluated(&self) -> impl Iterator<Item = (Set, Verdict)> {
        self.cache
            .verdicts()
            .filter_map(|(cell, verdict)| self.orientation.set(cell).map(|set| (set, verdict)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn element_of_a_barrier_stands_for_its_absence() {
        let free = Set::from_bits(0b0111);
        let orientation = Orientation { free, inverted: Set::one(2), fixed: Set::one(3) };
        let worst = orientation.cell(free);
        assert_eq!(worst, Set::from_bits(0b1011), "the barrier 2 is gone, 3 is fixed");
        for bits in 0..8 {
            let set = Set::from_bits(bits);
            assert_eq!(orientation.set(orientation.cell(set)), Some(set));
        }
        assert_eq!(orientation.set(Set::from_bits(0b0011)), None, "3 is not there");
        let cut = Literals::of(Set::one(0), Set::one(2));
        assert_eq!(orientation.literals(Set::from_bits(0b0101)), cut);
    }
}
