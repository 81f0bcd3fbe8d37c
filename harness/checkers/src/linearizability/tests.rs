//! Histories that the checker must accept or reject, and the cost of the search.

use std::time::Duration;

use bytes::Bytes;

use super::generate::{Plan, history};
use super::kv::{Answer, Compare, Keys, Reply, Request, Step};
use super::{BUDGET, Moment, Operation, Outcome, Verdict, check};

fn moment(order: u64) -> Moment {
    Moment { order, at: Duration::from_secs(order) }
}

fn put(key: &'static str, value: &'static str) -> Request {
    Step::Put(Bytes::from(key), Bytes::from(value)).into()
}

fn get(key: &'static str) -> Request {
    Step::Get(Keys::One(Bytes::from(key))).into()
}

fn got(pairs: &[(&'static str, &'static str)]) -> Answer {
    let pair =
        |(key, value): &(&'static str, &'static str)| (Bytes::from(*key), Bytes::from(*value));
    Reply::Got(pairs.iter().map(pair).collect()).into()
}

fn swap(key: &'static str, from: &'static str, to: &'static str) -> Request {
    Request {
        compare: vec![Compare::Value(Bytes::from(key), Bytes::from(from))],
        success: vec![Step::Put(Bytes::from(key), Bytes::from(to))],
        failure: vec![],
    }
}

fn swapped(succeeded: bool) -> Answer {
    Answer { succeeded, replies: if succeeded { vec![Reply::Put] } else { vec![] } }
}

fn ok(from: u64, to: u64, request: Request, answer: Answer) -> Operation {
    let outcome = Outcome::Ok(answer, moment(to));
    Operation { client: from as u32, request, called: moment(from), outcome }
}

fn wrote(from: u64, to: u64, key: &'static str, value: &'static str) -> Operation {
    ok(from, to, put(key, value), Reply::Put.into())
}

fn read(from: u64, to: u64, key: &'static str, value: &'static str) -> Operation {
    ok(from, to, get(key), got(&[(key, value)]))
}

fn ended(from: u64, request: Request, outcome: Outcome) -> Operation {
    Operation { client: from as u32, request, called: moment(from), outcome }
}

fn verdict(operations: &[Operation]) -> String {
    match check(operations, BUDGET).verdict {
        Verdict::Linearizable => "linearizable".to_owned(),
        Verdict::Unknown => "unknown".to_owned(),
        Verdict::NotLinearizable(found) => found.to_string(),
    }
}

fn accept(operations: &[Operation]) {
    assert_eq!(verdict(operations), "linearizable");
}

fn reject(operations: &[Operation], operation: &str) {
    let text = verdict(operations);
    assert!(text.starts_with(&format!("no order explains {operation}")), "{text}");
}

#[test]
fn concurrent_writes_can_take_effect_in_either_order() {
    accept(&[wrote(1, 9, "x", "1"), wrote(2, 8, "x", "2"), read(10, 11, "x", "1")]);
    accept(&[wrote(1, 9, "x", "1"), wrote(2, 8, "x", "2"), read(10, 11, "x", "2")]);
    accept(&[]);
}

#[test]
fn stale_read_is_rejected_with_its_counterexample() {
    let history = [wrote(1, 2, "x", "1"), wrote(3, 4, "x", "2"), read(5, 6, "x", "1")];
    assert_eq!(
        verdict(&history),
        "no order explains 5.000 s client 5: get x → x=1 at 6.000 s; the 2 earlier responses are \
         linearizable; last writes: 1.000 s client 1: put x=1 → ok at 2.000 s; 3.000 s client 3: put x=2 \
         → ok at 4.000 s"
    );
}

#[test]
fn two_readers_that_see_writes_in_different_orders_are_rejected() {
    let writes = [wrote(1, 20, "x", "1"), wrote(2, 21, "x", "2")];
    let first = [read(3, 4, "x", "1"), read(5, 6, "x", "2")];
    accept(&[&writes[..], &first[..]].concat());
    let second = [read(7, 8, "x", "1"), read(9, 10, "x", "2")];
    reject(&[&writes[..], &first[..], &second[..]].concat(), "7.000 s client 7: get x → x=1");
}

#[test]
fn counterexample_is_the_shortest_prefix_without_an_order() {
    let mut history = vec![wrote(1, 2, "x", "1"), read(3, 4, "x", "7")];
    history.extend((5..50).map(|n| read(2 * n, 2 * n + 1, "x", "8")));
    reject(&history, "3.000 s client 3: get x → x=7 at 4.000 s; the 1 earlier");
}

#[test]
fn evidence_has_only_the_operations_that_matter() {
    let calls = |history: &[Operation]| match check(history, BUDGET).verdict {
        Verdict::NotLinearizable(it) => Vec::from_iter(it.before.iter().map(|it| it.called.order)),
        other => panic!("{other:?}"),
    };
    let mut history = vec![wrote(1, 2, "x", "7"), ended(3, put("x", "11"), Outcome::Unknown)];
    history.extend((4..20).map(|n| ended(n, put("x", "12"), Outcome::Unknown)));
    history.extend([read(20, 21, "x", "11"), read(22, 23, "x", "11"), read(24, 25, "x", "7")]);
    assert_eq!(calls(&history), [1, 3, 22]);

    let step = |n: u64| if n % 2 == 1 { swap("x", "a", "b") } else { swap("x", "b", "a") };
    let mut chain = vec![wrote(0, 1, "x", "a")];
    chain.extend((1..=100).map(|n| ok(2 * n, 2 * n + 1, step(n), swapped(true))));
    chain.push(read(300, 301, "x", "b"));
    assert_eq!(calls(&chain), [198, 200]);
    assert_eq!(calls(&[ended(1, put("x", "1"), Outcome::Failed), read(5, 6, "x", "1")]), [1]);
}

#[test]
fn earliest_counterexample_is_reported_if_two_keys_have_one() {
    let x = [wrote(1, 2, "x", "1"), read(20, 21, "x", "9")];
    let y = [wrote(3, 4, "y", "1"), read(10, 11, "y", "9")];
    reject(&[x, y].concat(), "10.000 s client 10: get y");
}

#[test]
fn write_of_unknown_outcome_takes_effect_at_most_once_at_any_time() {
    let lost = ended(1, put("x", "1"), Outcome::Unknown);
    accept(&[lost.clone(), read(50, 51, "x", "1")]);
    accept(&[lost.clone(), ok(50, 51, get("x"), got(&[]))]);
    accept(&[lost.clone(), ok(40, 41, get("x"), got(&[])), read(50, 51, "x", "1")]);
    let again = [wrote(2, 3, "x", "2"), read(4, 5, "x", "1"), read(6, 7, "x", "2")];
    reject(&[&[lost][..], &again[..]].concat(), "6.000 s client 6: get x → x=2");
}

#[test]
fn write_of_unknown_outcome_takes_no_effect_before_its_call() {
    let history = [read(1, 2, "x", "1"), ended(3, put("x", "1"), Outcome::Unknown)];
    reject(&history, "1.000 s client 1: get x → x=1");
}

#[test]
fn failed_write_has_no_effect() {
    let failed = ended(1, put("x", "1"), Outcome::Failed);
    accept(&[failed.clone(), ok(5, 6, get("x"), got(&[]))]);
    reject(&[failed, read(5, 6, "x", "1")], "5.000 s client 5: get x → x=1");
}

#[test]
fn transaction_compares_and_writes_atomically() {
    let begin = wrote(1, 2, "x", "a");
    let won = ok(3, 10, swap("x", "a", "b"), swapped(true));
    let lost = ok(4, 9, swap("x", "a", "c"), swapped(false));
    accept(&[begin.clone(), won.clone(), lost]);
    let both = ok(4, 9, swap("x", "a", "c"), swapped(true));
    reject(&[begin, won, both], "3.000 s client 3: if x is a then put x=b");
}

#[test]
fn failed_comparison_proves_a_write_of_unknown_outcome() {
    let lost = ended(3, put("x", "z"), Outcome::Unknown);
    let failed = ok(5, 6, swap("x", "a", "b"), swapped(false));
    accept(&[wrote(1, 2, "x", "a"), lost, failed.clone()]);
    reject(&[wrote(1, 2, "x", "a"), failed], "5.000 s client 5: if x is a");
}

#[test]
fn keys_of_one_transaction_are_checked_together() {
    let both = Request {
        compare: vec![Compare::Exists(Bytes::from("x"), false)],
        success: vec![
            Step::Put(Bytes::from("x"), Bytes::from("1")),
            Step::Put(Bytes::from("y"), Bytes::from("1")),
        ],
        failure: vec![],
    };
    let answer = Answer { succeeded: true, replies: vec![Reply::Put, Reply::Put] };
    let both = ok(1, 20, both, answer);
    let seen = read(2, 3, "x", "1");
    accept(&[both.clone(), seen.clone(), read(4, 5, "y", "1")]);
    reject(&[both, seen, ok(4, 5, get("y"), got(&[]))], "4.000 s client 4: get y → nothing");
}

#[test]
fn range_reads_all_keys_atomically() {
    let range = || Step::Get(Keys::Range(Bytes::from("a"), Bytes::from("z"))).into();
    let begin = [wrote(1, 2, "x", "0"), wrote(3, 4, "y", "0"), wrote(5, 20, "x", "1")];
    let after = [wrote(6, 21, "y", "1")];
    let torn = |pairs| ok(7, 8, range(), got(pairs));
    let history = |ranges: &[Operation]| [&begin[..], &after[..], ranges].concat();
    accept(&history(&[torn(&[("x", "1"), ("y", "0")])]));
    accept(&history(&[torn(&[("x", "0"), ("y", "1")])]));
    let later = ok(9, 10, range(), got(&[("x", "0"), ("y", "1")]));
    reject(&history(&[torn(&[("x", "1"), ("y", "0")]), later]), "9.000 s client 9: get a..z");
    accept(&[ok(1, 2, range(), got(&[]))]);
    reject(&[ok(1, 2, range(), got(&[("q", "1")]))], "1.000 s");
}

#[test]
fn deletion_returns_the_number_of_deleted_keys() {
    let delete = || Step::Delete(Keys::One(Bytes::from("x"))).into();
    let gone = |n| Reply::Deleted(n).into();
    accept(&[wrote(1, 2, "x", "1"), ok(3, 4, delete(), gone(1)), ok(5, 6, delete(), gone(0))]);
    reject(&[wrote(1, 2, "x", "1"), ok(3, 4, delete(), gone(0))], "3.000 s client 3: delete x");
}

/// The steps of a search that takes less than a second: `cargo bench -p harness-checkers` measured
/// 95,000 steps in 0.2 s.
const STEPS_PER_SECOND: u64 = 200_000;

#[test]
#[ignore = "slow"]
fn search_of_ten_thousand_operations_takes_less_than_a_second() {
    for (clients, keys) in [(10, 20), (50, 20), (10, 1), (5, 1)] {
        let plan = Plan { operations: 10_000, clients, keys, unknown: 0.02, wide: 0.0 };
        for seed in 0..3 {
            let report = check(&history(plan, seed), BUDGET);
            assert_eq!(report.verdict, Verdict::Linearizable, "{plan:?} seed {seed}");
            assert!(
                report.searched < STEPS_PER_SECOND,
                "{plan:?} seed {seed}: {}",
                report.searched
            );
        }
    }
}

#[test]
fn search_over_ranges_and_transactions_takes_less_than_a_second() {
    let plan = Plan { operations: 1000, clients: 8, keys: 20, unknown: 0.02, wide: 0.1 };
    for seed in 0..3 {
        let report = check(&history(plan, seed), BUDGET);
        assert_eq!(report.verdict, Verdict::Linearizable, "seed {seed}");
        assert!(report.searched < STEPS_PER_SECOND, "seed {seed}: {}", report.searched);
    }
}

#[test]
#[ignore = "slow"]
fn single_stale_read_among_ten_thousand_operations_is_found() {
    for (clients, keys, unknown) in [(10, 20, 0.02), (10, 1, 0.0)] {
        let plan = Plan { operations: 10_000, clients, keys, unknown, wide: 0.0 };
        let mut operations = history(plan, 1);
        let is_read = |n: &usize| {
            let one = &operations[*n];
            let answer = one.answer().map(|answer| &answer.replies[..]);
            one.request == get("k0")
                && matches!(answer, Some([Reply::Got(pairs)]) if !pairs.is_empty())
        };
        let reads: Vec<usize> = (0..operations.len()).filter(is_read).collect();
        let (old, new) = (reads[reads.len() / 4], reads[reads.len() / 2]);
        let stale = operations[old].answer().expect("a read").clone();
        let Outcome::Ok(answer, _) = &mut operations[new].outcome else { unreachable!() };
        *answer = stale;
        let report = check(&operations, BUDGET);
        let Verdict::NotLinearizable(found) = report.verdict else { panic!("{plan:?}: not found") };
        assert_eq!(found.operation.called, operations[new].called, "{plan:?}");
        assert!(report.searched < STEPS_PER_SECOND, "{plan:?}: {}", report.searched);
    }
}

#[test]
fn search_that_exceeds_its_budget_returns_unknown() {
    // 24 concurrent writes and a read that no order explains: each subset of the writes is a
    // configuration.
    let key = |n: u64| Bytes::from(format!("k{n:02}"));
    let value = Bytes::from_static(b"1");
    let mut history: Vec<Operation> = Vec::new();
    for n in 1..=24 {
        let request = Step::Put(key(n), value.clone()).into();
        history.push(ok(n, 1000 + n, request, Reply::Put.into()));
    }
    let mut pairs: Vec<(Bytes, Bytes)> = (1..=24).map(|n| (key(n), value.clone())).collect();
    pairs.push((Bytes::from("kx"), Bytes::from("never written")));
    let everything = Step::Get(Keys::Range(Bytes::from("k"), Bytes::from("l"))).into();
    history.push(ok(100, 200, everything, Reply::Got(pairs).into()));
    let report = check(&history, 20_000);
    assert_eq!((report.verdict, report.searched), (Verdict::Unknown, 20_000));
}
