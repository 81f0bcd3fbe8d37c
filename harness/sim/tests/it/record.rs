//! Tests of determinism: digests, first differences and events.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_sim::{Fault, Link, Report, Side, run};
use tokio::time::sleep;

use crate::support::*;

/// Runs two pairs of machines with a client and a server each. With `degrade`, the link of the
/// first pair becomes slower after ten seconds.
fn run_two_pairs(seed: u64, degrade: bool, other: Option<&Report<()>>) -> Report<()> {
    let mut config = machines(seed, &["a", "b", "c", "d"]).keep_digest_trace();
    if let Some(other) = other {
        config = config.compare_with(other.digest_trace.as_slice().into());
    }
    run(config, move |world| async move {
        for (client, server) in [("a", "b"), ("c", "d")] {
            world.start(server, "echo", echo);
            let to = address(world, server);
            world.start(client, "pinger", move |env| async move {
                let mut gaps = env.rng("gaps");
                let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
                loop {
                    ping(&mut stream).await.map_err(|e| e.to_string())?;
                    sleep(gaps.exponential(Duration::from_millis(200))).await;
                }
            });
        }
        sleep(Duration::from_secs(10)).await;
        if degrade {
            world.begin(Fault::Degrade {
                from: Side::Machine("a".into()),
                to: Side::Machine("b".into()),
                link: Link::with_latency(Duration::from_millis(50)),
            });
        }
        sleep(Duration::from_secs(10)).await;
    })
}

#[test]
fn digest_of_a_seed_does_not_depend_on_parallel_runs() {
    let alone = run_two_pairs(7, false, None);
    let mut digests = BTreeSet::new();
    let mut machines = BTreeSet::new();
    harness_env::run_parallel(
        4,
        0..12,
        |n| (n, run_two_pairs(if n % 3 == 0 { 7 } else { n }, false, None)),
        |(n, report)| {
            if n % 3 == 0 {
                digests.insert(report.digest);
                machines.insert(report.machines);
            }
        },
    );
    assert_eq!(digests, BTreeSet::from([alone.digest]));
    assert_eq!(machines, BTreeSet::from([alone.machines]));
}

#[test]
fn different_seeds_give_different_digests() {
    let digests: BTreeSet<_> = (0..8).map(|seed| run_two_pairs(seed, false, None).digest).collect();
    assert_eq!(digests.len(), 8);
}

#[test]
fn fault_on_one_link_changes_no_packet_of_other_links() {
    let (without, with) = (run_two_pairs(3, false, None), run_two_pairs(3, true, None));
    assert_ne!(without.digest, with.digest);
    assert!(with.faults[0].effects > 0, "packets on the degraded link are counted");
    for (machine, same) in [("a", false), ("b", false), ("c", true), ("d", true)] {
        assert_eq!(without.machines[machine] == with.machines[machine], same, "{machine}");
    }
}

#[test]
fn first_difference_is_the_first_effect_of_the_fault() {
    let without = run_two_pairs(3, false, None);
    assert_eq!(run_two_pairs(3, false, Some(&without)).diverged, None);
    let with = run_two_pairs(3, true, Some(&without));
    let first = with.diverged.expect("the fault has an effect");
    let step = first.number as usize;
    assert_eq!(without.digest_trace[..step], with.digest_trace[..step]);
    assert_ne!(without.digest_trace[step], with.digest_trace[step]);
    // The fault starts at the tenth second and affects packets between a and b.
    assert!((10.0..13.0).contains(&first.at.as_secs_f64()), "{first:?}");
    assert_eq!(first.description.kind, "packet", "{first:?}");
    assert!(["a", "b"].contains(&first.description.machine.as_str()), "{first:?}");
}

#[test]
fn hash_maps_and_clocks_of_libraries_depend_only_on_the_seed() {
    #[expect(
        clippy::disallowed_types,
        clippy::disallowed_methods,
        reason = "the test observes them"
    )]
    fn observe(seed: u64) -> (Vec<u32>, std::time::SystemTime, Duration) {
        run(machines(seed, &["a"]), |world| async move {
            on(world, "a", |_| async {
                let start = std::time::Instant::now();
                sleep(Duration::from_secs(5)).await;
                let order: Vec<u32> =
                    (0..64).collect::<std::collections::HashSet<u32>>().into_iter().collect();
                (order, std::time::SystemTime::now(), start.elapsed())
            })
            .await
        })
        .result
    }
    assert_eq!(observe(1), observe(1));
    assert_ne!(observe(1).0, observe(2).0);
    let (_, wall, elapsed) = observe(1);
    assert_eq!(elapsed, Duration::from_secs(5));
    let since = wall.duration_since(std::time::SystemTime::UNIX_EPOCH).expect("after 1970");
    assert_eq!(since.as_secs(), 1_483_228_800 + 5);
}

#[test]
fn events_have_time_machine_process_and_parent() {
    let report = run(machines(1, &["a"]), |world| async move {
        world
            .start("a", "speaker", |env| async move {
                tracing::info!(target: "harness_test", kind = "first", "hello");
                sleep(Duration::from_secs(3)).await;
                tracing::info!(target: "harness_test", kind = "second", count = 2, "again");
                let tasks = env.tasks();
                tasks.spawn(async {
                    tracing::info!(target: "harness_test", kind = "third", "from a task")
                });
                sleep(Duration::from_secs(1)).await;
                tracing::debug!(target: "harness_test", "not kept");
                Ok(())
            })
            .exited()
            .await;
    });
    let events: Vec<_> = report
        .events
        .iter()
        .map(|e| {
            (e.at.as_secs(), e.machine.as_str(), e.process.as_str(), e.kind.as_str(), e.parent)
        })
        .collect();
    assert_eq!(
        events,
        [
            (0, "a", "speaker", "first", None),
            (3, "a", "speaker", "second", Some(0)),
            (3, "a", "speaker", "third", Some(1)),
        ]
    );
    assert_eq!(report.events[1].fields["count"], "2");
}

/// `tracing` stores for each event whether a subscriber wants it. If only one is known, it asks that of
/// the thread which reaches the event first.
#[test]
#[expect(clippy::disallowed_methods, reason = "the other thread belongs to no run")]
fn event_that_another_thread_reaches_first_is_recorded() {
    fn emit() {
        tracing::info!(target: "harness_test", kind = "shared.event", "an event of two threads");
    }
    let report = run(machines(1, &["a"]), |world| async move {
        std::thread::spawn(emit).join().expect("no panic");
        let process = world.start("a", "program", |_| async {
            emit();
            Ok::<(), String>(())
        });
        process.exited().await;
    });
    assert!(report.events.iter().any(|event| event.kind == "shared.event"));
}

#[test]
fn fastrand_and_ahash_repeat() {
    let draw = |seed| {
        let draw = |_| async { (fastrand::u64(..), ahash::RandomState::new().hash_one(1)) };
        run(machines(seed, &["a"]), move |world| on(world, "a", draw)).result
    };
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1).0, draw(2).0);
}

#[test]
fn meta_fields_are_recorded_but_neither_hashed_nor_printed() {
    let [with, without] = [Some("why"), None].map(|detail| {
        run(machines(1, &["a"]), move |_| async move {
            tracing::info!(target: "harness_test", kind = "first", meta.detail = detail, "text");
        })
    });
    assert_eq!(with.events[0].fields["meta.detail"], "why");
    assert_eq!(with.digest, without.digest);
    assert_eq!(with.events[0].to_string(), without.events[0].to_string());
}
