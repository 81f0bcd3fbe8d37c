//! Histories with keys, and calls that are repeated.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anatomy_cluster::{Error, Failure, Result, Sim, sim};
use proptest::prelude::*;
use tokio::time::sleep;

use crate::{assert_contains, rerun, secs};

#[derive(Clone, Debug, PartialEq)]
enum Op {
    Put(u32),
    Get,
}

fn step(model: &mut BTreeMap<u32, u32>, (key, op): &(u32, Op)) -> u32 {
    if let Op::Put(value) = op {
        model.insert(*key, *value);
    }
    model.get(key).copied().unwrap_or(0)
}

#[test]
fn workload_whose_writes_all_fail_is_inconclusive_whatever_their_type() {
    #[derive(Debug)]
    struct Request {
        _path: String,
        is_write: bool,
    }
    fn failure<T: std::fmt::Debug>(new: fn(u32, Op) -> T, is_write: fn(&T) -> bool) -> String {
        let result = sim().try_run(async |sim| {
            let operations = (0..12).flat_map(|key| [new(key, Op::Put(key)), new(key, Op::Get)]);
            let call = async |op: &T| if is_write(op) { Err("500".into()) } else { Ok(()) };
            drop(sim.workload(2, operations, call).await);
            Ok(())
        });
        result.unwrap_err().message
    }
    assert_contains(failure(|key, op| (key, op), |it| it.1 != Op::Get), "all 12 `Put` calls");
    assert_contains(
        failure(|key, op| (format!("Key{key}"), [op]), |it| it.1 != [Op::Get]),
        "`Put`",
    );
    let request = |key, op| Request { _path: format!("/{key}"), is_write: op != Op::Get };
    assert_contains(failure(request, |it| it.is_write), "`Request true`");
}

#[test]
fn eventually_has_no_effect_only_if_no_attempt_can_have_had_one() {
    for (attempts, is_unknown) in [("rrrr", false), ("urrr", true), ("rrur", true), ("rh", true)] {
        let run = sim().run(async |sim| {
            let attempts = RefCell::new(attempts.chars());
            let attempt = async || {
                let next = attempts.borrow_mut().next();
                match next {
                    Some('u') => Err::<(), _>("lost".into()),
                    Some('h') => std::future::pending().await,
                    _ => Err(Error::no_effect("refused")),
                }
            };
            let call = async |op: &u8| {
                if *op == 0 { Ok(()) } else { sim.eventually(secs(2), &attempt).await }
            };
            Ok(format!("{:?}", sim.workload(1, [0, 1], call).await))
        });
        assert_eq!(run.value.contains("1 -> unknown"), is_unknown, "{}", run.value);
    }
}

/// Runs 400 operations on 50 keys against a store in memory. The calls in `outage` get no reply, and empty the store.
fn check_store(clients: usize, outage: Range<u32>, is_keyed: bool) -> Result<(), Failure> {
    let mix = |number: u32| number.wrapping_mul(2_654_435_761) >> 8;
    let operation = |index| {
        (mix(index) % 50, if mix(mix(index)) % 2 == 0 { Op::Put(index + 1) } else { Op::Get })
    };
    let delay = |number| sleep(Duration::from_millis((mix(number) % 5).into()));
    let test = async |sim: Sim| {
        let (store, calls) = (RefCell::new(BTreeMap::new()), Cell::new(0));
        let call = async |op: &(u32, Op)| {
            let number = calls.replace(calls.get() + 1);
            if outage.contains(&number) {
                store.borrow_mut().clear();
                return Err("no reply".into());
            }
            delay(number).await;
            let reply = step(&mut store.borrow_mut(), op);
            delay(number + 7).await;
            Ok(reply)
        };
        let history = sim.workload(clients, (0..400).map(operation), call).await;
        match is_keyed {
            true => history.check_each_key(|(key, _)| *key, BTreeMap::new(), step),
            false => history.check(BTreeMap::new(), step),
        }
    };
    sim().schedule("no faults").try_search(test).map(drop)
}

#[test]
fn correct_history_of_twenty_clients_passes() {
    for is_keyed in [true, false] {
        check_store(20, 0..0, is_keyed).unwrap();
    }
}

#[test]
fn loss_of_all_keys_is_refuted() {
    let failure = check_store(3, 200..230, true).unwrap_err();
    assert_contains(failure.message, "no order of these calls explains their replies");
}

#[test]
fn check_may_take_longer_than_the_cpu_limit() {
    sim().cpu_limit(Duration::from_millis(500)).schedule("no faults").search(async |sim| {
        let history = sim.workload(1, [()], async |()| Ok(())).await;
        history.check((), |(), ()| {
            let cpu_ticks = || {
                let status = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
                status.split(' ').next().unwrap().parse::<u64>().unwrap()
            };
            let end = cpu_ticks() + 2_500_000_000;
            while cpu_ticks() < end {}
        })
    });
}

#[test]
fn pin_of_a_dependent_input_ignores_the_variables_of_proptest() {
    let test = async |sim: Sim| {
        let pairs = (1..100_000_u32).prop_flat_map(|limit| (Just(limit), 0..limit));
        assert!(sim.input("pair", pairs).1 < 3000, "the index is too large");
        Ok(())
    };
    if let Ok(pin) = std::env::var("CHILD") {
        return assert_contains(
            sim().schedule(&pin).try_run(test).unwrap_err().message,
            "too large",
        );
    }
    let pin = sim().budget(10).try_search(test).unwrap_err().schedule().to_string();
    let output = rerun(std::thread::current().name().unwrap(), &pin)
        .env("PROPTEST_CASES", "2")
        .output()
        .unwrap();
    assert_contains(String::from_utf8_lossy(&output.stdout), "1 passed");
}
