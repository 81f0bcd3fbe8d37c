//! The Hasse diagram of all combinations of the relevant factors.
//!
//! Each combination is a node, and a line adds one condition. All other factors are at their
//! harmful level. Factors outside of all cut sets have no effect, so a node represents all cells
//! that differ only in such factors. Diagrams of more than six factors are unreadable;
//! [`super::cutsets`] replaces them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::axis::round;
use harness_analysis::cutsets::result::CellFinding;
use harness_analysis::cutsets::{Cut, CutSetSearchResult, Literal, Literals, SafeSet, Set};
use harness_analysis::stats::{Finding, Verdict};
use harness_explore::scenario_cutsets::condition::{self, Condition};
use harness_explore::scenario_cutsets::factors::FactorLevels;

/// The largest number of factors in a diagram.
pub const FACTORS_MAX: usize = 6;

const LEFT: f64 = 60.0;
const WIDTH: f64 = 760.0;
const TOP: f64 = 20.0;
const LAYER: f64 = 58.0;

/// The diagram. The node with all conditions is at the top.
#[derive(Serialize)]
pub struct Hasse {
    pub width: f64,
    pub height: f64,
    pub layers: Vec<Layer>,
    pub nodes: Vec<Node>,
    /// Lines from a node (x, y) to a node with one more condition.
    pub lines: Vec<(f64, f64, f64, f64)>,
}

/// The combinations of one size.
#[derive(Serialize)]
pub struct Layer {
    pub y: f64,
    pub text: String,
}

/// A combination of conditions.
#[derive(Serialize)]
pub struct Node {
    pub x: f64,
    pub y: f64,
    /// `fails`, `safe` or `open`.
    pub class: &'static str,
    /// Whether runs evaluated the node; otherwise its class is inferred.
    pub judged: bool,
    /// The name of a minimal cut set or maximal safe set.
    pub label: Option<String>,
    pub text: String,
}

/// Returns the factors in cut sets.
pub fn relevant_factors(result: &CutSetSearchResult) -> Set {
    let of = |cut: &Cut| cut.literals.present() | cut.literals.absent();
    result.cuts.iter().map(of).fold(Set::EMPTY, |all, one| all | one)
}

/// Returns the diagram of a search with one to six relevant factors.
pub fn hasse(letter: char, factors: &[FactorLevels], result: &CutSetSearchResult) -> Option<Hasse> {
    let relevant = relevant_factors(result);
    let count = relevant.len();
    if !(1..=FACTORS_MAX).contains(&count) {
        return None;
    }
    let quotient = Quotient { letter, factors, result, relevant };
    let (mut layers, mut nodes, mut places) = (Vec::new(), Vec::new(), BTreeMap::new());
    for size in 0..=count {
        let y = TOP + LAYER * (count - size) as f64;
        layers.push(Layer { y, text: format!("{size} of {count}") });
        let sets: Vec<Set> = relevant.subsets().filter(|set| set.len() == size).collect();
        let width = (WIDTH - LEFT) / sets.len() as f64;
        for (n, set) in sets.into_iter().enumerate() {
            let x = round(LEFT + width * (n as f64 + 0.5));
            places.insert(set, (x, y));
            nodes.push(quotient.node(set, x, y));
        }
    }
    let mut lines = Vec::new();
    for (set, from) in &places {
        for factor in (relevant - *set).iter() {
            let to = places[&set.with(factor)];
            lines.push((from.0, from.1, to.0, to.1));
        }
    }
    let height = TOP + LAYER * count as f64 + 28.0;
    Some(Hasse { width: WIDTH, height, layers, nodes, lines })
}

/// The lattice of the relevant factors. Its sets contain the factors at their harmful level:
/// present conditions and absent barriers.
struct Quotient<'a> {
    letter: char,
    factors: &'a [FactorLevels],
    result: &'a CutSetSearchResult,
    relevant: Set,
}

impl Quotient<'_> {
    /// Converts the present factors of a cell into the harmful ones, and back.
    fn toggle_barriers(&self, set: Set) -> Set {
        (set ^ self.result.protective) & self.relevant
    }

    /// Returns the node of a cut set.
    fn of(&self, cut: Literals) -> Set {
        let protective = self.result.protective;
        (cut.present() - protective) | (cut.absent() & protective)
    }

    /// Returns whether `set` is part of a safe set.
    fn is_within(&self, set: Set, safe: &SafeSet) -> bool {
        let (lacks, given) = (safe.missing.present() | safe.missing.absent(), safe.given);
        lacks.is_subset(self.relevant - set)
            && (given.present() & self.relevant).is_subset(set)
            && (given.absent() & self.relevant).is_disjoint(set)
    }

    fn verdict(&self, set: Set) -> Verdict {
        let cell = self.toggle_barriers(set);
        if self.result.cuts.iter().any(|cut| cut.literals.holds(cell)) {
            return Verdict::Fail;
        }
        let is_safe = self.result.safe.iter().any(|safe| self.is_within(set, safe));
        if is_safe { Verdict::Safe } else { Verdict::Undetermined }
    }

    /// Returns the runs that determined the verdict on a set, if it is not inferred.
    fn finding(&self, set: Set, verdict: Verdict) -> Option<Finding> {
        let is_here = |judged: &&CellFinding| {
            self.toggle_barriers(judged.cell) == set && judged.finding.verdict == verdict
        };
        let judged = |all: &[CellFinding]| all.iter().find(is_here).map(|judged| judged.finding);
        match verdict {
            Verdict::Fail => self.result.cuts.iter().find_map(|cut| judged(&cut.support)),
            Verdict::Safe => self.safe_set(set)?.1.finding,
            Verdict::Undetermined => judged(&self.result.pending),
        }
    }

    /// Returns the maximal safe set that equals `set`, with its number.
    fn safe_set(&self, set: Set) -> Option<(usize, &SafeSet)> {
        let is_same =
            |safe: &SafeSet| self.toggle_barriers(safe.cell) == set && self.is_within(set, safe);
        self.result.safe.iter().enumerate().find(|(_, safe)| is_same(safe))
    }

    fn label(&self, set: Set) -> Option<String> {
        let letter = self.letter;
        let cut = self.result.cuts.iter().position(|cut| self.of(cut.literals) == set);
        let cut = cut.map(|n| format!("{letter}{}", n + 1));
        cut.or_else(|| self.safe_set(set).map(|(n, _)| format!("{letter}s{}", n + 1)))
    }

    fn node(&self, set: Set, x: f64, y: f64) -> Node {
        let verdict = self.verdict(set);
        let finding = self.finding(set, verdict);
        let (class, what) = match verdict {
            Verdict::Fail => ("fails", "fails"),
            Verdict::Safe => ("safe", "safe"),
            Verdict::Undetermined => ("open", "unknown"),
        };
        let how = match (finding, verdict) {
            (Some(finding), _) => format!(", {}", finding.share()),
            (None, Verdict::Undetermined) => String::new(),
            (None, _) => ", inferred".to_owned(),
        };
        let label = self.label(set);
        let name = label.as_ref().map_or_default(|label| format!("{label}: "));
        let text = format!("{name}{}: {what}{how}", self.describe(set));
        Node { x, y, class, judged: finding.is_some(), label, text }
    }

    fn describe(&self, set: Set) -> String {
        let protective = self.result.protective;
        let literals = Literals::of(set - protective, set & protective);
        let one = |literal: Literal| {
            let factor = self.factors.get(literal.factor())?;
            let present = matches!(literal, Literal::Present(_));
            Some(Condition { factor: factor.name.clone(), present })
        };
        let conditions: Vec<Condition> = literals.iter().filter_map(one).collect();
        match conditions.as_slice() {
            [] => "no condition".to_owned(),
            conditions => condition::all_of(self.factors, conditions),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_analysis::cutsets::synthetic::SyntheticSystem;
    use harness_analysis::cutsets::{
        BarrierSearch, CellEvaluator, Options, Sampling, StopReason, search,
    };
    use harness_scenario::Kind;

    /// Evaluates cells without runs.
    struct ExactEvaluator(SyntheticSystem);

    impl CellEvaluator for ExactEvaluator {
        fn test(&mut self, cell: Set, _: Sampling, _: &[Set]) -> Result<Finding, StopReason> {
            let fails = self.0.fails(cell);
            let verdict = if fails { Verdict::Fail } else { Verdict::Safe };
            Ok(Finding { verdict, hits: u64::from(fails), runs: 1 })
        }
    }

    /// The result of a search with these cut sets.
    fn found(factors: usize, cuts: &[Literals]) -> CutSetSearchResult {
        let cuts = cuts.to_vec();
        let system = SyntheticSystem { factors, cuts, missed: 0.0, spurious: 0.0, key: 0 };
        let options = Options { barrier_search: BarrierSearch::Exhaustive, ..Options::default() };
        search(factors, &mut ExactEvaluator(system), &options)
    }

    /// The diagram. The factors are `a`, `b` and so on.
    fn drawn(result: &CutSetSearchResult) -> Option<Hasse> {
        let factor = |letter: char| FactorLevels {
            name: letter.to_string(),
            what: String::new(),
            kind: Kind::Environment,
            present: "on".to_owned(),
            absent: "off".to_owned(),
        };
        let factors: Vec<FactorLevels> = ('a'..='z').take(result.factors).map(factor).collect();
        hasse('A', &factors, result)
    }

    fn present(bits: u64) -> Literals {
        Literals::of(Set::from_bits(bits), Set::EMPTY)
    }

    fn count(drawn: &Hasse, class: &str) -> usize {
        drawn.nodes.iter().filter(|node| node.class == class).count()
    }

    /// The texts of the nodes with a label, from the smallest set to the largest.
    fn outlined(drawn: &Hasse) -> Vec<&str> {
        let outlined = drawn.nodes.iter().filter(|node| node.label.is_some());
        outlined.map(|node| node.text.split_once(", ").map_or("", |(text, _)| text)).collect()
    }

    #[test]
    fn diagram_has_one_node_per_set_in_layers_by_size() {
        for count in 1..=FACTORS_MAX {
            let result = found(count + 1, &[present((1 << count) - 1)]);
            let drawn = drawn(&result).expect("a drawing");
            assert_eq!((drawn.nodes.len(), drawn.layers.len()), (1 << count, count + 1));
            assert_eq!(drawn.lines.len(), count << (count - 1));
            assert!(drawn.lines.iter().all(|(_, from, _, to)| from - to == LAYER));
            for (n, node) in drawn.nodes.iter().enumerate() {
                assert!(node.x > LEFT && node.x < drawn.width && node.y < drawn.height);
                let mut others = drawn.nodes[..n].iter().filter(|other| other.y == node.y);
                assert!(others.all(|other| node.x - other.x > 20.0), "{}", node.text);
            }
        }
    }

    #[test]
    fn cut_sets_and_maximal_safe_sets_have_labels() {
        let drawn = drawn(&found(5, &[present(0b00011), present(0b00110)])).expect("a drawing");
        assert_eq!(drawn.nodes.len(), 8);
        assert_eq!((count(&drawn, "fails"), count(&drawn, "safe")), (3, 5));
        let mut outlined = outlined(&drawn);
        outlined.sort_unstable();
        let [one, two, safe, other] = &outlined[..] else { panic!("{outlined:?}") };
        assert_eq!((*one, *two), ("A1: a + b: fails", "A2: b + c: fails"));
        let mut sets = [safe, other].map(|text| text.split_once(": ").expect("a label").1);
        sets.sort_unstable();
        assert_eq!(sets, ["a + c: safe", "b: safe"]);
        let judged = drawn.nodes.iter().filter(|node| node.judged).count();
        assert_eq!(judged, 4, "the nodes with labels");
        let inferred = drawn.nodes.iter().filter(|node| node.text.contains("inferred"));
        assert_eq!(inferred.count(), 4);
    }

    #[test]
    fn absent_barrier_is_a_condition() {
        let cut = Literals::of(Set::one(0), Set::one(1));
        let drawn = drawn(&found(3, &[cut])).expect("a drawing");
        let mut outlined = outlined(&drawn);
        outlined.sort_unstable();
        assert_eq!(outlined.len(), 3, "{outlined:?}");
        assert_eq!(outlined[0], "A1: a + no b: fails");
        assert!(outlined.iter().any(|text| text.ends_with(": no b: safe")));
        let none = drawn.nodes.iter().find(|node| node.text.starts_with("no condition"));
        assert_eq!(none.map(|node| node.class), Some("safe"), "the barrier is present");
    }

    #[test]
    fn cells_without_a_verdict_are_unknown() {
        let mut result = found(3, &[present(0b011)]);
        result.safe.clear();
        let drawn = drawn(&result).expect("a drawing");
        assert_eq!((count(&drawn, "fails"), count(&drawn, "open")), (1, 3));
        assert!(drawn.nodes.iter().any(|node| node.text == "b: unknown"));
    }

    #[test]
    fn diagram_needs_one_to_six_relevant_factors() {
        let seven = found(7, &[present(0b111_1111)]);
        assert_eq!((relevant_factors(&seven).len(), drawn(&seven).is_none()), (7, true));
        let none = found(3, &[]);
        assert_eq!((relevant_factors(&none).len(), drawn(&none).is_none()), (0, true));
    }
}
