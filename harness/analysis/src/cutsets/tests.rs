//! The search must find exactly the cut sets of synthetic systems, within the expected cost.

use proptest::prelude::*;

use super::set::minimal;
use super::synthetic::{Shape, SyntheticSystem};
use super::*;
use crate::stats::{Finding, Sprt, Verdict};

/// Evaluates cells without runs.
struct ExactEvaluator<'p>(&'p SyntheticSystem);

impl CellEvaluator for ExactEvaluator<'_> {
    fn test(&mut self, cell: Set, _: Sampling, _: &[Set]) -> Result<Finding, StopReason> {
        let fails = self.0.fails(cell);
        let verdict = if fails { Verdict::Fail } else { Verdict::Safe };
        Ok(Finding { verdict, hits: u64::from(fails), runs: 1 })
    }
}

fn options(barrier_search: BarrierSearch) -> Options {
    Options { barrier_search, budget: 10_000, ..Options::default() }
}

fn solve(system: &SyntheticSystem, options: &Options) -> CutSetSearchResult {
    search(system.factors, &mut ExactEvaluator(system), options)
}

/// Executes runs with the seeds 0 to 399.
struct Noisy<'p>(&'p SyntheticSystem);

impl Sampler for Noisy<'_> {
    fn seeds(&mut self, _: Set, count: usize) -> Result<Vec<u64>, StopReason> {
        Ok((0..400).take(count).collect())
    }

    fn run(&mut self, batch: &[(Set, u64)]) -> Result<Vec<bool>, StopReason> {
        Ok(batch.iter().map(|(cell, seed)| self.0.run(*cell, *seed)).collect())
    }
}

fn by_runs(
    system: &SyntheticSystem,
    test: Sprt,
    width: usize,
    options: &Options,
) -> CutSetSearchResult {
    search(system.factors, &mut SampledEvaluator::new(&mut Noisy(system), test, width), options)
}

fn literals(result: &CutSetSearchResult) -> Vec<Literals> {
    result.cuts.iter().map(|cut| cut.literals).collect()
}

/// Returns the maximal safe sets of a system without barriers, by brute force.
fn largest_safe(system: &SyntheticSystem) -> Vec<Set> {
    let all = Set::below(system.factors);
    let safe = all.subsets().filter(|cell| !system.fails(*cell));
    minimal(safe.map(|cell| all - cell))
}

fn shape() -> impl Strategy<Value = Shape> {
    (8..=16usize, 1..=5usize).prop_map(|(factors, cuts)| Shape { factors, cuts, orders: 2..=7 })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn search_finds_exactly_the_cut_sets_and_maximal_safe_sets(key in any::<u64>(), shape in shape()) {
        let system = SyntheticSystem::draw(key, &shape);
        let result = solve(&system, &Options::default());
        prop_assert_eq!(literals(&result), system.cuts.clone());
        let missing: Vec<Set> = result.safe.iter().map(|safe| safe.missing.present()).collect();
        prop_assert_eq!(missing, largest_safe(&system));
        prop_assert!(result.is_complete() && result.ended == SearchEnd::Finished, "{:?}", result);
        for cut in &result.cuts {
            prop_assert_eq!(cut.support[0].cell, cut.literals.present());
        }
    }

    /// The test counts a share of 5 % as safe and of 20 % as failing.
    #[test]
    fn search_finds_all_cut_sets_despite_noise(
        key in any::<u64>(), shape in shape(), barrier: bool,
        missed in 0.0..=0.2, spurious in 0.0..=0.01,
    ) {
        let system = SyntheticSystem::draw(key, &shape).with_barrier(|_| barrier).with_noise(missed, spurious);
        let test = Sprt { alpha: 0.001, beta: 0.001, cap: 100, ..Sprt::default() };
        let result = by_runs(&system, test, 2, &Options::default());
        prop_assert_eq!(literals(&result), system.cuts);
    }

    /// Every fifth run of each cell is wrong, so the thresholds of the test must be higher.
    #[test]
    fn search_finds_all_cut_sets_with_a_fifth_of_the_runs_wrong(
        key in any::<u64>(), shape in shape(), barrier: bool,
    ) {
        let system = SyntheticSystem::draw(key, &shape).with_barrier(|_| barrier).with_noise(0.2, 0.2);
        let test = Sprt { p0: 0.35, p1: 0.65, alpha: 0.001, beta: 0.001, cap: 100 };
        let result = by_runs(&system, test, 2, &options(BarrierSearch::Minimal));
        prop_assert_eq!(literals(&result), system.cuts);
    }

    #[test]
    fn minimal_barrier_search_finds_a_barrier_against_every_cut_set(key in any::<u64>(), shape in shape()) {
        let system = SyntheticSystem::draw(key, &shape).with_barrier(|_| true);
        let result = solve(&system, &options(BarrierSearch::Minimal));
        prop_assert_eq!(literals(&result), system.cuts);
        prop_assert_eq!(result.protective, Set::one(shape.factors));
        prop_assert!(!result.violations.is_empty() && result.is_complete());
    }

    #[test]
    fn safe_set_barrier_search_finds_a_barrier_against_some_cut_sets(
        key in any::<u64>(), shape in shape(), which in 1..32usize,
    ) {
        let system = SyntheticSystem::draw(key, &shape).with_barrier(|n| which >> n & 1 == 1);
        let result = solve(&system, &options(BarrierSearch::SafeSets));
        prop_assert_eq!(literals(&result), system.cuts);
    }

    /// The search can miss cut sets, but each reported one includes its barrier.
    #[test]
    fn cut_set_barrier_search_reports_cut_sets_with_their_barriers(
        key in any::<u64>(), shape in shape(), which in 1..32usize,
    ) {
        let system = SyntheticSystem::draw(key, &shape).with_barrier(|n| which >> n & 1 == 1);
        let result = solve(&system, &options(BarrierSearch::CutSets));
        for cut in literals(&result) {
            prop_assert!(system.fails(cut.present()), "{cut:?}");
            let barrier = Set::one(shape.factors);
            let averted = !system.fails(cut.present() | barrier);
            prop_assert_eq!(averted, cut.absent() == barrier, "{:?}", cut);
        }
    }

    /// The cut sets have arbitrary literals: joint barriers, and factors that act both ways.
    #[test]
    fn exhaustive_search_finds_the_prime_implicants(
        terms in prop::collection::vec((0..1u64 << 6, 0..1u64 << 6), 1..5),
    ) {
        let set = Set::from_bits;
        let term = |(present, absent): &(u64, u64)| Literals::of(set(*present), set(absent & !present));
        let cuts = terms.iter().map(term).collect();
        let system = SyntheticSystem { factors: 6, cuts, missed: 0.0, spurious: 0.0, key: 0 };
        let result = solve(&system, &options(BarrierSearch::Exhaustive));
        let all = Set::below(6);
        let implies = |term: &Literals| all.subsets().all(|c| !term.holds(c) || system.fails(c));
        let with_all = |p: Set| (all - p).subsets().map(move |a| Literals::of(p, a));
        let prime = literal::absorb(all.subsets().flat_map(with_all).filter(implies));
        prop_assert_eq!(literals(&result), prime);
        prop_assert!(result.is_complete(), "{:?}", result);
    }

    #[test]
    fn results_are_valid_if_the_budget_is_used_up(
        key in any::<u64>(), shape in shape(), budget in 0..80usize,
    ) {
        let system = SyntheticSystem::draw(key, &shape);
        let result = solve(&system, &Options { budget, ..options(BarrierSearch::Minimal) });
        prop_assert!(result.evaluations <= budget);
        prop_assert_eq!(result.is_complete(), result.ended == SearchEnd::Finished);
        prop_assert!(result.open != Some(0) || literals(&result) == system.cuts);
        for cut in &result.cuts {
            prop_assert!(system.cuts.contains(&cut.literals));
        }
        let safe: Vec<Set> = largest_safe(&system);
        prop_assert!(result.safe.iter().all(|set| safe.contains(&set.missing.present())));
    }
}

proptest! {
    // A case consists of three searches with noise.
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    #[ignore = "slow"]
    fn result_does_not_depend_on_the_number_of_concurrent_runs(key in any::<u64>(), shape in shape()) {
        let system = SyntheticSystem::draw(key, &shape).with_noise(0.3, 0.1);
        let results = [1, 2, 5].map(|width| {
            by_runs(&system, Sprt::default(), width, &Options { budget: 400, ..Options::default() })
        });
        prop_assert_eq!(&results[0], &results[1]);
        prop_assert_eq!(&results[0], &results[2]);
    }
}

/// Returns the mean number of evaluations over 100 systems.
fn mean_evaluations(factors: usize, cuts: usize, orders: std::ops::RangeInclusive<usize>) -> f64 {
    let shape = Shape { factors, cuts, orders };
    let spent = |key| {
        let system = SyntheticSystem::draw(key, &shape);
        let result = solve(&system, &options(BarrierSearch::Minimal));
        assert_eq!(literals(&result), system.cuts);
        result.evaluations
    };
    (0..100).map(spent).sum::<usize>() as f64 / 100.0
}

/// Measured for orders 2 to 7: 15, 37 and 55 evaluations for 10 factors, and 17, 54 and 88 for 14.
/// A prototype took 15, 33, 58 and 19, 57, 88. Each set on the boundary costs at least one
/// evaluation; the others are spent on shrinking.
#[test]
fn search_takes_about_as_many_evaluations_as_the_prototype() {
    for (factors, cuts, bound) in
        [(10, 1, 15.0), (10, 3, 38.0), (10, 5, 58.0), (14, 1, 19.0), (14, 3, 57.0), (14, 5, 89.0)]
    {
        let mean = mean_evaluations(factors, cuts, 2..=7);
        assert!(mean <= bound, "{factors} factors, {cuts} cut sets: {mean}");
    }
    let mean = mean_evaluations(20, 3, 2..=4);
    assert!(mean <= 75.0, "20 factors, 3 cut sets: {mean}");
}

/// With 14 factors, shrinking removes pairs. If most factors are necessary, it changes to single
/// factors, which saves four of 21 evaluations.
#[test]
fn shrinking_removes_single_factors_if_most_are_necessary() {
    let needed = Set::from_bits(0b101_1111_1111);
    let system = SyntheticSystem {
        factors: 14,
        cuts: vec![Literals::of(needed, Set::EMPTY)],
        missed: 0.0,
        spurious: 0.0,
        key: 0,
    };
    let result = solve(&system, &options(BarrierSearch::Minimal));
    assert_eq!(literals(&result), system.cuts);
    assert_eq!((result.evaluations, result.safe.len()), (17, 10));
}

/// The cut sets of the outage of 2017: G is the bug of the client, R the resize, D the deployment,
/// N null lists, L the parser of the proxy, E the empty service, H the restart of the mesh, and A
/// the earlier restart of the apiservers, an undeclared barrier.
#[test]
fn search_finds_the_causes_of_the_outage_in_60_evaluations() {
    let set = |letters: &str| letters.chars().map(|l| "GRDNLEHA".find(l).unwrap()).collect();
    let cut = |present: &str, absent: &str| Literals::of(set(present), set(absent));
    let reactive = vec![cut("GRDNLEH", "A")];
    let forced = vec![cut("NLEH", "")];
    let any_impact = vec![cut("GRD", ""), cut("NLEH", "")];
    for cuts in [reactive, forced, any_impact] {
        let system = SyntheticSystem { factors: 8, cuts, missed: 0.0, spurious: 0.0, key: 0 };
        let result = solve(&system, &options(BarrierSearch::Minimal));
        assert_eq!(literals(&result), system.cuts);
        assert!(result.is_complete() && result.evaluations <= 60, "{result:?}");
    }
}

/// Overrides the verdicts of some cells.
struct WithExceptions<'p>(ExactEvaluator<'p>, fn(Set) -> Option<Result<Verdict, StopReason>>);

impl CellEvaluator for WithExceptions<'_> {
    fn test(&mut self, cell: Set, sampling: Sampling, next: &[Set]) -> Result<Finding, StopReason> {
        let finding = self.0.test(cell, sampling, next)?;
        match self.1(cell) {
            Some(verdict) => Ok(Finding { verdict: verdict?, ..finding }),
            None => Ok(finding),
        }
    }
}

fn pair() -> SyntheticSystem {
    let cuts = vec![Literals::of(Set::below(2), Set::EMPTY)];
    SyntheticSystem { factors: 5, cuts, missed: 0.0, spurious: 0.0, key: 0 }
}

#[test]
fn undetermined_cells_are_pending_and_cut_sets_are_still_found() {
    let system = pair();
    let doubtful = |cell: Set| {
        let in_doubt = Set::from_bits(0b1100).is_subset(cell) && !Set::below(2).is_subset(cell);
        in_doubt.then_some(Ok(Verdict::Undetermined))
    };
    let mut evaluator = WithExceptions(ExactEvaluator(&system), doubtful);
    let result = search(5, &mut evaluator, &options(BarrierSearch::Minimal));
    assert_eq!(literals(&result), system.cuts, "the cut set is found anyway");
    assert_eq!(result.pending.len(), 6, "each without 0 or 1, or both; with 4 or not");
    assert_eq!((result.open, result.is_complete()), (Some(6), false));
    assert!(result.safe.iter().all(|safe| doubtful(safe.cell).is_none()));
}

#[test]
fn literal_without_a_safe_cell_is_marked_as_unproven() {
    let system = pair();
    let doubtful =
        |cell: Set| (cell & Set::below(2) == Set::one(0)).then_some(Ok(Verdict::Undetermined));
    let mut evaluator = WithExceptions(ExactEvaluator(&system), doubtful);
    let result = search(5, &mut evaluator, &Options::default());
    assert_eq!(literals(&result), system.cuts);
    assert_eq!(result.cuts[0].unproven, Literals::of(Set::one(1), Set::EMPTY));
    assert!(!result.is_complete());
}

#[test]
fn interrupted_search_is_marked_as_interrupted() {
    let system = pair();
    let broken = |cell: Set| (cell.len() == 3).then_some(Err(StopReason::Interrupted));
    let mut evaluator = WithExceptions(ExactEvaluator(&system), broken);
    let result = search(5, &mut evaluator, &Options::default());
    assert_eq!((result.ended, result.cuts.len()), (SearchEnd::Interrupted, 0));
    // Of 32 cells, the 24 subsets of {1, 2, 3, 4} and {0, 2, 3, 4} are safe, and two fail.
    assert_eq!(result.open, Some(6));
}

/// A wrong verdict looks like a barrier until the cell is evaluated with more seeds.
#[test]
fn single_wrong_verdict_is_not_taken_for_a_barrier() {
    struct WrongAtFirst<'p>(ExactEvaluator<'p>);
    impl CellEvaluator for WrongAtFirst<'_> {
        fn test(
            &mut self,
            cell: Set,
            sampling: Sampling,
            next: &[Set],
        ) -> Result<Finding, StopReason> {
            let finding = self.0.test(cell, sampling, next)?;
            let wrong = cell == Set::below(5) && sampling == Sampling::Standard;
            Ok(if wrong { Finding { verdict: Verdict::Safe, ..finding } } else { finding })
        }
    }
    let system = pair();
    let result = search(5, &mut WrongAtFirst(ExactEvaluator(&system)), &Options::default());
    assert_eq!((literals(&result), result.protective), (system.cuts, Set::EMPTY));
    assert!(result.violations.is_empty() && result.is_complete());
}

#[test]
fn declared_barriers_cause_no_violations() {
    let system = SyntheticSystem::draw(5, &Shape { factors: 8, cuts: 2, orders: 2..=4 })
        .with_barrier(|_| true)
        .with_barrier(|n| n == 0);
    let options = Options { protective: Set::from_bits(0b11_0000_0000), ..Options::default() };
    let result = solve(&system, &options);
    assert_eq!(literals(&result), system.cuts);
    assert!(result.violations.is_empty() && result.is_complete());
}

#[test]
fn constant_system_has_one_empty_cut_set_or_none() {
    let of = |cuts: Vec<Literals>| SyntheticSystem {
        factors: 6,
        cuts,
        missed: 0.0,
        spurious: 0.0,
        key: 0,
    };
    let always = solve(&of(vec![Literals::default()]), &Options::default());
    assert_eq!((always.cuts[0].order, always.safe.len(), always.is_complete()), (0, 0, true));
    let never = solve(&of(vec![]), &Options::default());
    assert_eq!((never.cuts.len(), never.safe[0].cell), (0, Set::below(6)));
    assert_eq!((never.is_complete(), never.evaluations), (true, 1 + 6 + 15));
}
