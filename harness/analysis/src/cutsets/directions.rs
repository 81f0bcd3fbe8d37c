//! What a search knows about the direction in which each factor acts.
//!
//! A factor starts as harmful, or as a barrier if the options say so. The first violation of this
//! reverses it. A second one shows that it acts both ways, and it is no longer an element of the
//! search. So each factor changes at most twice, and the search ends.

use super::literal::Literals;
use super::orientation::Orientation;
use super::set::Set;

/// The direction of each factor: harmful, a barrier, or both.
#[derive(Clone, Copy, Debug)]
pub(super) struct Directions {
    all: Set,
    barriers: Set,
    both_ways: Set,
    /// The factors that a violation has reversed.
    reversed: Set,
}

impl Directions {
    /// Starts with `barriers`; all other factors are harmful.
    pub fn new(all: Set, barriers: Set) -> Self {
        Directions { all, barriers, both_ways: Set::EMPTY, reversed: Set::EMPTY }
    }

    /// Returns the factors whose absence is harmful.
    pub fn barriers(&self) -> Set {
        self.barriers
    }

    /// Returns the factors that are harmful in some cells and barriers in others.
    pub fn both_ways(&self) -> Set {
        self.both_ways
    }

    /// Records that a factor has acted against its direction.
    pub fn record_violation(&mut self, factor: usize) {
        if self.reversed.contains(factor) {
            self.both_ways = self.both_ways.with(factor);
            self.barriers = self.barriers.without(factor);
        } else {
            self.reversed = self.reversed.with(factor);
            self.barriers = self.barriers ^ Set::one(factor);
        }
    }

    /// Returns one orientation for each combination of the factors that act both ways.
    pub fn orientations(&self) -> Vec<Orientation> {
        let free = self.all - self.both_ways;
        let inverted = self.barriers & free;
        self.both_ways.subsets().map(|fixed| Orientation { free, inverted, fixed }).collect()
    }

    /// Returns the cells in which exactly the literals of `cut` are harmful: all other barriers are
    /// present, and other factors that act both ways are at either level.
    pub fn cells(&self, cut: Literals) -> Vec<Set> {
        let barriers = self.barriers - cut.absent();
        let either = self.both_ways - cut.present() - cut.absent();
        either.subsets().map(|levels| cut.present() | barriers | levels).collect()
    }
}
