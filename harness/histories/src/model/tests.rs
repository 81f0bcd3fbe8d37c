//! Compares the check with one that tries every order of a small history.

#[path = "../../benches/model/histories.rs"]
mod histories;

use histories::{Op, Plan, falsify, history, step};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const KINDS: [fn(u64) -> Op; 5] = [Op::Set, Op::Deposit, Op::Withdraw, |_| Op::Read, |_| Op::Read];

fn has_order(balance: u64, remaining: &[&Call<Op, u64>]) -> bool {
    let Some(first_return) = remaining.iter().filter_map(|call| call.returned()).min() else {
        return true;
    };
    (0..remaining.len()).filter(|n| remaining[*n].called < first_return).any(|n| {
        let mut next = balance;
        let reply = step(&mut next, &remaining[n].operation);
        remaining[n].reply().is_none_or(|given| *given == reply)
            && has_order(next, &[&remaining[..n], &remaining[n + 1..]].concat())
    })
}

prop_compose! {
    /// At most eight calls, with up to two wrong replies.
    fn small()(
        calls in 1..9_usize,
        clients in 1..5_usize,
        amounts in 1..4_u64,
        unknown in prop_oneof![Just(0.0), Just(0.4)],
        seed: u64,
        changes in prop::collection::vec((0..8_usize, 1..4_u64), 0..3),
    ) -> Vec<Call<Op, u64>> {
        let mut all = history(Plan { calls, clients, kinds: &KINDS, amounts, unknown }, seed);
        changes.into_iter().for_each(|(from, change)| falsify(&mut all, from % calls, change));
        all
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 5000,
        rng_seed: RngSeed::Fixed(1990),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn check_agrees_with_brute_force_and_shows_calls_without_an_order(calls in small()) {
        let is_linearizable = match check(&calls, &0, &step, BUDGET) {
            Verdict::Linearizable => true,
            Verdict::NotLinearizable(found) => {
                prop_assert!(found.shown.contains(&found.culprit) && found.earlier == 0);
                let shown = Vec::from_iter(found.shown.iter().map(|index| &calls[*index]));
                prop_assert!(!has_order(0, &shown), "{found:?}");
                false
            }
            Verdict::Unknown => panic!("the budget covers every small history"),
        };
        prop_assert_eq!(is_linearizable, has_order(0, &Vec::from_iter(&calls)));
    }
}

#[test]
fn long_correct_history_passes_unless_the_budget_is_tiny() {
    let plan = Plan { calls: 1000, clients: 3, kinds: &KINDS[1..4], amounts: 100, unknown: 0.1 };
    let calls = history(plan, 0);
    std::assert_matches!(check(&calls, &0, &step, BUDGET), Verdict::Linearizable);
    std::assert_matches!(check(&calls, &0, &step, 100), Verdict::Unknown);
}

#[test]
fn counterexample_of_a_long_history_has_the_latest_writes_and_no_other_read() {
    let plan = Plan { calls: 300, clients: 1, kinds: &KINDS[1..], amounts: 9, unknown: 0.0 };
    let mut calls = history(plan, 0);
    falsify(&mut calls, 200, 1 << 40);
    let Verdict::NotLinearizable(found) = check(&calls, &0, &step, BUDGET) else { panic!() };
    assert_eq!(found.alternatives, [calls[found.culprit].reply().unwrap() ^ 1 << 40]);
    assert_eq!((found.shown.len(), found.shown.last()), (SHOWN_MAX, Some(&found.culprit)));
    assert!(found.shown[..SHOWN_MAX - 1].iter().all(|it| calls[*it].operation != Op::Read));
    assert_eq!(found.earlier, found.shown[0]);
}
