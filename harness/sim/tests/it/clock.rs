//! Tests of the clocks that libraries read.
#![expect(clippy::disallowed_methods, reason = "libraries make these calls")]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use harness_env::WallTime;
use harness_sim::run;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::support::*;

const NAP: Duration = Duration::from_secs(7);

/// Sleeps, and returns by how many milliseconds the monotonic clock and the wall clock have advanced.
async fn measure_sleep() -> [u128; 2] {
    let (monotonic, wall) = (Instant::now(), SystemTime::now());
    sleep(NAP).await;
    let wall = wall.elapsed().expect("a later time");
    [monotonic.elapsed().as_millis(), wall.as_millis()]
}

#[test]
fn clocks_of_the_director_advance_while_no_process_runs() {
    for config in [machines(1, &["a"]), machines(1, &["a"]).refuse_tokio_spawn()] {
        let report = run(config, |_| measure_sleep());
        assert_eq!((report.result, report.simulated), ([NAP.as_millis(); 2], NAP));
    }
}

#[test]
fn clocks_of_a_process_advance_in_a_run_that_refuses_tokio_spawn() {
    let report = run(machines(1, &["a"]).refuse_tokio_spawn(), |world| async move {
        on(world, "a", |_| measure_sleep()).await
    });
    assert_eq!(report.result, [NAP.as_millis(); 2]);
}

#[test]
fn clocks_advance_in_tasks_of_the_director() {
    for config in [machines(1, &["a"]), machines(1, &["a"]).refuse_tokio_spawn()] {
        let report = run(config, |world| async move {
            let (sender, result) = oneshot::channel();
            world.spawn(async { sender.send(measure_sleep().await).expect("the director waits") });
            result.await.expect("the task ends")
        });
        assert_eq!(report.result, [NAP.as_millis(); 2]);
    }
}

#[test]
fn clocks_advance_in_tasks_of_tokio_spawn() {
    let spawn = || async { tokio::spawn(measure_sleep()).await.expect("no panic") };
    let report = run(machines(1, &["a"]), move |world| async move {
        [spawn().await, on(world, "a", move |_| spawn()).await]
    });
    assert_eq!(report.result, [[NAP.as_millis(); 2]; 2]);
}

#[test]
fn wall_clock_jumps_forward_and_back_without_the_monotonic_clock() {
    let report = run(machines(1, &["a"]), |world| async move {
        let start = Instant::now();
        sleep(NAP).await;
        let walls = [2_000_000_000, 1_000].map(|seconds| {
            world.jump_wall(WallTime(seconds * 1_000_000_000));
            UNIX_EPOCH.elapsed().expect("after 1970").as_secs()
        });
        (walls, start.elapsed())
    });
    assert_eq!(report.result, ([2_000_000_000, 1_000], NAP));
}

#[test]
fn every_clock_is_past_the_deadline_after_a_sleep() {
    run(machines(1, &["a"]), |world| async move {
        let check = |_| async {
            for (reads, nanos) in [(0, 1), (5, 1_000_000_000), (3000, 999_999), (1, 1_000_001)] {
                (0..reads).for_each(|_| _ = SystemTime::now());
                let nap = Duration::from_nanos(nanos);
                let (monotonic, wall) = (Instant::now() + nap, SystemTime::now() + nap);
                sleep(nap).await;
                assert!(Instant::now() >= monotonic && SystemTime::now() > wall, "{nap:?}");
            }
        };
        on(world, "a", check).await;
    });
}
