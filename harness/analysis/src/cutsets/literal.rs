//! The elements of a cut set: a factor at its harmful level, or an absent barrier.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::set::Set;

/// The maximal number of factors: two literals for each fit in one word.
pub const MAX_FACTORS: usize = 32;

/// A condition on one factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Literal {
    /// The factor is at its harmful level.
    Present(usize),
    /// The factor is a barrier and is absent.
    Absent(usize),
}

impl Literal {
    /// Returns the number of the factor.
    pub fn factor(self) -> usize {
        match self {
            Literal::Present(factor) | Literal::Absent(factor) => factor,
        }
    }

    fn element(self) -> usize {
        match self {
            Literal::Present(factor) => factor,
            Literal::Absent(factor) => factor + MAX_FACTORS,
        }
    }
}

/// A conjunction of literals. Without literals it always holds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "JsonForm", try_from = "JsonForm")]
pub struct Literals(Set);

impl Literals {
    /// Returns the conjunction of present and absent factors.
    pub fn of(present: Set, absent: Set) -> Self {
        let low = Set::below(MAX_FACTORS);
        assert!((present | absent).is_subset(low), "{present:?} and {absent:?} do not fit");
        Literals(Set::from_bits(present.bits() | absent.bits() << MAX_FACTORS))
    }

    /// Returns the literals with the numbers in `set`: the inverse of [`Literals::elements`].
    pub(crate) fn from_elements(set: Set) -> Self {
        Literals(set)
    }

    /// Returns a number below 64 for each literal: the factor itself if it is present, plus
    /// [`MAX_FACTORS`] if it is absent.
    pub fn elements(self) -> Set {
        self.0
    }

    /// Returns the factors that must be present.
    pub fn present(self) -> Set {
        self.0 & Set::below(MAX_FACTORS)
    }

    /// Returns the barriers that must be absent.
    pub fn absent(self) -> Set {
        Set::from_bits(self.0.bits() >> MAX_FACTORS)
    }

    /// Returns the number of literals.
    pub fn order(self) -> usize {
        self.0.len()
    }

    /// Whether every literal is in `other`.
    pub fn is_subset(self, other: Literals) -> bool {
        self.0.is_subset(other.0)
    }

    /// Returns the conjunction of both, or `None` if they contradict each other.
    pub fn and(self, other: Literals) -> Option<Literals> {
        let both = Literals(self.0 | other.0);
        both.present().is_disjoint(both.absent()).then_some(both)
    }

    /// Returns the conjunction with `literal` added.
    pub fn with(self, literal: Literal) -> Literals {
        Literals(self.0.with(literal.element()))
    }

    /// Returns the conjunction with `literal` removed.
    pub fn without(self, literal: Literal) -> Literals {
        Literals(self.0.without(literal.element()))
    }

    /// Whether the conjunction holds if exactly the factors of `cell` are present.
    pub fn holds(self, cell: Set) -> bool {
        self.present().is_subset(cell) && self.absent().is_disjoint(cell)
    }

    /// Returns the literals, those of present factors first.
    pub fn iter(self) -> impl Iterator<Item = Literal> {
        let absent = self.absent();
        self.present().iter().map(Literal::Present).chain(absent.iter().map(Literal::Absent))
    }
}

impl FromIterator<Literal> for Literals {
    fn from_iter<I: IntoIterator<Item = Literal>>(literals: I) -> Self {
        literals.into_iter().fold(Literals::default(), Literals::with)
    }
}

impl fmt::Debug for Literals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let absent = self.absent();
        let names = self.present().iter().map(|factor| factor.to_string());
        f.debug_set()
            .entries(names.chain(absent.iter().map(|factor| format!("not {factor}"))))
            .finish()
    }
}

/// Two lists of factors.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonForm {
    present: Set,
    absent: Set,
}

impl From<Literals> for JsonForm {
    fn from(literals: Literals) -> Self {
        JsonForm { present: literals.present(), absent: literals.absent() }
    }
}

impl TryFrom<JsonForm> for Literals {
    type Error = String;

    fn try_from(json: JsonForm) -> Result<Self, String> {
        let highest = (json.present | json.absent).iter().last();
        match highest.filter(|factor| *factor >= MAX_FACTORS) {
            Some(factor) => Err(format!("there is no factor {factor}: at most {MAX_FACTORS}")),
            None => Ok(Literals::of(json.present, json.absent)),
        }
    }
}

/// Returns the conjunctions that contain no other, without duplicates, the shortest first.
pub(crate) fn absorb(cuts: impl IntoIterator<Item = Literals>) -> Vec<Literals> {
    super::set::minimal(cuts.into_iter().map(Literals::elements))
        .into_iter()
        .map(Literals::from_elements)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conjunction_holds_if_all_its_literals_hold() {
        let cut = Literals::of(Set::from_bits(0b0011), Set::from_bits(0b1000));
        assert!(cut.holds(Set::from_bits(0b0111)));
        assert!(!cut.holds(Set::from_bits(0b1111)), "the barrier is there");
        assert!(!cut.holds(Set::from_bits(0b0001)));
        assert_eq!((cut.order(), cut.iter().collect::<Literals>()), (3, cut));
        assert_eq!(cut.without(Literal::Absent(3)), Literals::of(Set::from_bits(3), Set::EMPTY));
    }

    #[test]
    fn conjunction_of_contradicting_literals_is_none() {
        let (here, gone) =
            (Literals::of(Set::one(2), Set::EMPTY), Literals::of(Set::EMPTY, Set::one(2)));
        assert_eq!((here.and(gone), here.and(here)), (None, Some(here)));
        assert_eq!(here.and(Literals::default()), Some(here));
    }

    #[test]
    fn literals_are_serialized_as_two_lists() {
        let cut = Literals::of(Set::from_bits(0b101), Set::one(1));
        let json = serde_json::to_string(&cut).unwrap();
        assert_eq!(json, r#"{"present":[0,2],"absent":[1]}"#);
    }
}
