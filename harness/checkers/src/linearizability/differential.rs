//! Compares the search with a brute-force check that tries every order of a small history.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::evidence::{Role, Shrinker};
use super::generate::{Plan, history, invoke, tamper};
use super::kv::{Compare, Reply, State, Step};
use super::{BUDGET, Operation, Outcome, Verdict, check};

/// Whether `remaining` can take effect in some order, beginning in `state`, that explains every
/// answer. An operation without an answer can take effect at any time after its call, or never.
fn has_order(state: &State, remaining: &[&Operation]) -> bool {
    let Some(first_return) = remaining.iter().filter_map(|operation| operation.returned()).min()
    else {
        return true;
    };
    remaining.iter().enumerate().any(|(n, operation)| {
        // An operation that has returned took effect before those that were called later.
        if operation.called > first_return {
            return false;
        }
        let mut next = state.clone();
        let answer = invoke(&mut next, &operation.request);
        let others = [&remaining[..n], &remaining[n + 1..]].concat();
        operation.answer().is_none_or(|given| *given == answer) && has_order(&next, &others)
    })
}

fn by_brute_force(operations: &[Operation]) -> bool {
    has_order(&State::new(), &operations.iter().collect::<Vec<_>>())
}

fn by_search(operations: &[Operation]) -> bool {
    match check(operations, BUDGET).verdict {
        Verdict::Linearizable => true,
        Verdict::NotLinearizable(_) => false,
        Verdict::Unknown => panic!("the budget covers every small history"),
    }
}

prop_compose! {
    /// A history of at most eight operations, in which up to two answers are falsified.
    fn small(unknown: f64)(
        operations in 1..9usize,
        clients in 1..5usize,
        keys in 1..4u64,
        wide in prop_oneof![Just(0.0), Just(0.5)],
        seed in any::<u64>(),
        tampered in 0..3u64,
    ) -> Vec<Operation> {
        let mut operations = history(Plan { operations, clients, keys, unknown, wide }, seed);
        for again in 0..tampered {
            tamper(&mut operations, seed ^ again);
        }
        operations
    }
}

fn config(cases: u32) -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(1993);
    ProptestConfig { cases, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config(3000))]

    #[test]
    fn search_agrees_with_brute_force_if_all_outcomes_are_known(operations in small(0.0)) {
        let text: Vec<String> = operations.iter().map(Operation::to_string).collect();
        prop_assert_eq!(by_search(&operations), by_brute_force(&operations), "{}", text.join("\n"));
    }

    #[test]
    fn search_agrees_with_brute_force_if_some_outcomes_are_unknown(operations in small(0.5)) {
        let text: Vec<String> = operations.iter().map(Operation::to_string).collect();
        prop_assert_eq!(by_search(&operations), by_brute_force(&operations), "{}", text.join("\n"));
    }
}

prop_compose! {
    /// A linearizable history. Half of them repeat their values, as Jepsen's register tests do.
    fn correct()(
        operations in 1..80usize,
        clients in 1..5usize,
        keys in 1..3u64,
        wide in prop_oneof![Just(0.0), Just(0.2)],
        repeats in any::<bool>(),
        seed in any::<u64>(),
    ) -> Vec<Operation> {
        let mut all = history(Plan { operations, clients, keys, unknown: 0.1, wide }, seed);
        if repeats {
            // A failed comparison could succeed with fewer values.
            all.retain(|it| it.answer().is_none_or(|answer| answer.succeeded));
            all.iter_mut().for_each(merge_values);
        }
        all
    }
}

fn merge_values(operation: &mut Operation) {
    let merge = |value: &mut bytes::Bytes| *value = vec![b'0' + value[value.len() - 1] % 3].into();
    for compare in &mut operation.request.compare {
        if let Compare::Value(_, value) = compare {
            merge(value);
        }
    }
    for step in &mut operation.request.success {
        if let Step::Put(_, value) = step {
            merge(value);
        }
    }
    if let Outcome::Ok(answer, _) = &mut operation.outcome
        && let [Reply::Got(pairs)] = &mut answer.replies[..]
    {
        pairs.iter_mut().for_each(|(_, value)| merge(value));
    }
}

proptest! {
    #![proptest_config(config(400))]

    #[test]
    fn evidence_is_a_small_sub_history_that_is_not_linearizable(mut all in correct(), seed in any::<u64>()) {
        (0..6).for_each(|again| tamper(&mut all, seed ^ again));
        let Verdict::NotLinearizable(found) = check(&all, BUDGET).verdict else {
            return Err(TestCaseError::reject("still linearizable"));
        };
        let evidence = Vec::from_iter(found.before.iter().chain([&found.operation]).cloned());
        prop_assert!(evidence.len() <= 16 && evidence.iter().all(|it| all.contains(it)), "{found}");
        prop_assert!(!by_brute_force(&evidence), "{found}");
    }

    #[test]
    fn omitting_operations_never_makes_evidence_of_a_correct_history(
        all in correct(),
        picks in prop::collection::vec((0..1000usize, any::<bool>()), 1..30),
    ) {
        let role = |is_checked| if is_checked { Role::Checked } else { Role::Writer };
        let chosen = Vec::from_iter(picks.iter().map(|(n, it)| (n % all.len(), role(*it))));
        prop_assert_eq!(Shrinker::new(&all, BUDGET).violation(&chosen), None);
    }
}

#[test]
fn generated_histories_include_linearizable_and_falsified_ones() {
    let sorts = (0..400u64).map(|seed| {
        let plan = Plan { operations: 8, clients: 3, keys: 2, unknown: 0.3, wide: 0.2 };
        let mut operations = history(plan, seed);
        for again in 0..seed % 2 * 3 {
            tamper(&mut operations, seed ^ again);
        }
        (seed % 2 == 1, by_search(&operations))
    });
    let sorts: Vec<(bool, bool)> = sorts.collect();
    let count =
        |tampered: bool, fine: bool| sorts.iter().filter(|s| **s == (tampered, fine)).count();
    assert_eq!(count(false, false), 0, "a correct store gives linearizable answers");
    assert!(count(true, false) > 40 && count(true, true) > 40, "{}", count(true, false));
}
