//! Minimal hitting sets: the smallest sets that share an element with every set of a family.
//!
//! A minimal hitting set of the cut sets is a minimal fix. Its complement is a maximal set of
//! factors that contains no cut set, which the search evaluates next (Reiter's duality, 1987).
//! Berge's algorithm (1989) adds one set of the family at a time and keeps all minimal hitting sets
//! so far. It is fast enough for a few dozen sets of twenty factors.

use super::set::{Set, minimal};

/// The minimal hitting sets of the sets added so far.
#[derive(Clone, Debug)]
pub struct HittingSets(Vec<Set>);

impl Default for HittingSets {
    /// Without sets, the empty set is the minimal hitting set.
    fn default() -> Self {
        HittingSets(vec![Set::EMPTY])
    }
}

impl HittingSets {
    /// Adds a set and drops the hitting sets that `keep` rejects. If `keep` rejects a set, it must
    /// reject all its supersets. No hitting set remains after an empty set.
    pub fn add(&mut self, set: Set, keep: impl Fn(Set) -> bool) {
        let (hit, missed): (Vec<Set>, Vec<Set>) =
            self.0.iter().partition(|hits| !hits.is_disjoint(set));
        let longer = missed.iter().flat_map(|short| set.iter().map(|element| short.with(element)));
        self.0 = minimal(hit.iter().copied().chain(longer.filter(|longer| keep(*longer))));
    }

    /// Returns the minimal hitting sets, the smallest first.
    pub fn sets(&self) -> &[Set] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the minimal hitting sets of `family`.
    fn minimal_hitting_sets(family: impl IntoIterator<Item = Set>) -> Vec<Set> {
        let mut found = HittingSets::default();
        for set in family {
            found.add(set, |_| true);
        }
        found.0
    }

    fn family(members: usize) -> impl Strategy<Value = Vec<Set>> {
        prop::collection::vec((1..1u64 << 9).prop_map(Set::from_bits), 0..members)
    }

    proptest! {
        #[test]
        fn hitting_sets_agree_with_a_search_over_all_sets(family in family(6)) {
            let hits = |set: Set| family.iter().all(|member| !member.is_disjoint(set));
            let all = (0..1 << 9).map(Set::from_bits).filter(|set| hits(*set));
            prop_assert_eq!(minimal_hitting_sets(family.iter().copied()), minimal(all));
        }

        #[test]
        fn hitting_sets_of_hitting_sets_are_the_minimal_sets(family in family(6)) {
            let twice = minimal_hitting_sets(minimal_hitting_sets(family.iter().copied()));
            prop_assert_eq!(twice, minimal(family));
        }
    }

    #[test]
    fn empty_family_has_one_hitting_set_and_empty_set_has_none() {
        assert_eq!(minimal_hitting_sets([]), [Set::EMPTY]);
        assert_eq!(minimal_hitting_sets([Set::below(3), Set::EMPTY]), []);
    }
}
