//! Changes of luck, and the calls at instants that make them.

use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use harness_sim::fork::fork;
use harness_sim::{Config, Digest, LuckScope, run};
use tokio::time::{Instant, sleep};

use crate::support::{address, echo, machines, ping};

const SECOND: Duration = Duration::from_secs(1);
/// The names of the values of [`draws`].
const STREAMS: [&str; 5] = ["a", "b", "preemption of a", "director", "network"];

fn config() -> Config {
    machines(7, &["a", "b"]).preemption(1.0).refuse_tokio_spawn()
}

/// Returns a value of each stream at the seconds 1, 2, 3 and 4, and the digest. `scope` gets other luck at
/// second 3.
fn draws(scope: Option<LuckScope>, has_call: bool) -> ([Vec<u64>; 5], Digest) {
    let values = Arc::new(Lock::new([const { Vec::new() }; 5]));
    let all = values.clone();
    let report = run(config(), move |world| async move {
        if has_call {
            world.before(world.wall().plus(3 * SECOND), move |world| {
                scope.iter().for_each(|scope| world.change_luck(scope, 1));
            });
        }
        let link = harness_sim::Link { jitter: SECOND / 100, ..harness_sim::Link::WITHIN_ZONE };
        world.set_links(link, link);
        world.start("b", "echo", echo);
        let (to, began) = (address(world, "b"), Instant::now());
        for (n, machine) in ["a", "b", "a", "a", "a"].into_iter().enumerate() {
            let values = values.clone();
            world.start(machine, STREAMS[n], move |env| async move {
                let (mut own, mut points) = (env.rng("own"), env.preemption("some", "points"));
                let mut of_director = world.rng("director");
                sleep(SECOND / 10).await;
                let mut stream = env.connect(to).await.map_err(|error| error.to_string())?;
                for second in 1..=4 {
                    tokio::time::sleep_until(began + second * SECOND).await;
                    let mut value = if n == 3 { of_director.bits() } else { own.bits() };
                    if n == 2 || n == 4 {
                        value = 0;
                        for _ in 0..8 {
                            let before = Instant::now();
                            match n {
                                2 => points.point("look").await,
                                _ => ping(&mut stream).await.map_err(|error| error.to_string())?,
                            }
                            value = value * 100 + before.elapsed().as_millis() as u64;
                        }
                    }
                    values.lock()[n].push(value);
                }
                Ok(())
            });
        }
        sleep(5 * SECOND).await;
    });
    let values = all.lock().clone();
    (values, report.digest)
}

#[test]
fn call_at_an_instant_keeps_the_digest() {
    assert_eq!(draws(None, true), draws(None, false));
}

#[test]
fn luck_changes_the_streams_of_its_scope_from_its_instant_on() {
    let (plain, _) = draws(None, false);
    for (scope, expected) in [
        (LuckScope::All, &STREAMS[..]),
        (LuckScope::Network, &["network"]),
        (LuckScope::Preemption, &["preemption of a"]),
        (LuckScope::Director, &["director"]),
        (LuckScope::Machine("a".into()), &["a", "preemption of a"]),
        (LuckScope::Machine("b".into()), &["b"]),
    ] {
        let (values, _) = draws(Some(scope.clone()), true);
        for ((name, values), plain) in STREAMS.iter().zip(&values).zip(&plain) {
            let is_changed = expected.contains(name);
            let changes: Vec<bool> = values.iter().zip(plain).map(|(a, b)| a != b).collect();
            assert_eq!(changes, [false, false, is_changed, is_changed], "{scope:?}: {name}");
        }
    }
}

#[test]
fn jump_of_the_wall_clock_makes_the_calls_that_it_passes_in_order() {
    let report = run(config(), |world| async move {
        let calls = Arc::new(Lock::new(Vec::new()));
        for hours in [2, 9, 1] {
            let calls = calls.clone();
            world.before(world.wall().plus(hours * 3600 * SECOND), move |_| {
                calls.lock().push(hours)
            });
        }
        world.jump_wall(world.wall().plus(2 * 3600 * SECOND));
        std::mem::take(&mut *calls.lock())
    });
    assert_eq!(report.result, [1, 2]);
}

#[test]
fn fork_is_refused_beside_other_threads() {
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let refusal = std::thread::scope(|scope| {
        scope.spawn(move || stopped.recv());
        let refusal = run(config(), |_| async { fork().map(drop) }).result;
        drop(stop);
        refusal
    });
    assert!(refusal.expect_err("three threads").to_string().contains("threads"));
}
