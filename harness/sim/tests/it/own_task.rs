//! Tests of the tasks of a run that refuses `tokio::spawn`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use harness_sim::{Config, Exit, run};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::support::*;

const SECOND: Duration = Duration::from_secs(1);

fn config() -> Config {
    machines(1, &["a", "b"]).refuse_tokio_spawn()
}

#[test]
fn runtime_parks_once_for_each_short_sleep() {
    const SLEEPS: u64 = 1_000;
    let report = run(config(), |world| async move {
        on(world, "a", |_| async {
            for _ in 0..SLEEPS {
                sleep(Duration::from_millis(1)).await;
            }
            Handle::current().metrics().worker_park_count(0)
        })
        .await
    });
    assert!((SLEEPS..SLEEPS + 10).contains(&report.result), "{} parks", report.result);
}

#[test]
fn task_that_yields_continues_after_all_due_tasks_at_the_same_instant() {
    // A `LocalSet` returns after 61 polls.
    const TASKS: usize = 200;
    let report = run(config(), |world| async move {
        let (sender, mut received) = mpsc::unbounded_channel();
        for task in 0..TASKS {
            let sender = sender.clone();
            world.spawn(async move {
                sleep(SECOND).await;
                sender.send(task).expect("the director receives");
                yield_now().await;
                sender.send(TASKS).expect("the director receives");
            });
        }
        let mut order = Vec::new();
        while order.len() < 2 * TASKS {
            order.extend(received.recv().await);
        }
        order
    });
    assert_eq!(report.result[TASKS..], [TASKS; TASKS]);
    assert_eq!(report.simulated, SECOND);
}

#[test]
fn tasks_run_while_the_director_yields() {
    let report = run(config(), |world| async move {
        let program = world.start("a", "program", |_| async { Ok(()) });
        yield_now().await;
        program.exit()
    });
    assert_eq!(report.result, Some(Exit::Returned(Ok(()))));
}

#[test]
fn task_that_a_joined_thread_wakes_runs_at_the_same_instant() {
    let report = run(config(), |world| async move {
        let ((wake, woken), (finish, finished)) = (oneshot::channel(), oneshot::channel());
        world.spawn(async move { finish.send(woken.await).expect("the director waits") });
        sleep(SECOND).await;
        std::thread::scope(|scope| scope.spawn(|| wake.send(())).join()).expect("no panic").ok();
        finished.await
    });
    assert_eq!((report.result, report.simulated), (Ok(Ok(())), SECOND));
}

#[test]
fn tasks_with_open_sockets_are_dropped_at_the_end_of_the_run() {
    let witness = Arc::new(());
    let held = witness.clone();
    run(config(), |world| async move {
        start_pinger(world, 10 * SECOND);
        world.spawn(async move {
            sleep(10 * SECOND).await;
            drop(held);
        });
        sleep(SECOND).await;
    });
    assert_eq!(Arc::strong_count(&witness), 1);
}

#[test]
#[should_panic(expected = "`World::spawn`")]
#[expect(clippy::disallowed_methods, reason = "the call is refused")]
fn tokio_spawn_of_the_director_panics() {
    run(config(), |_| async { drop(tokio::spawn(async {})) });
}

#[test]
fn panic_in_a_task_of_the_director_ends_the_run_with_that_panic() {
    for config in [config(), machines(1, &["a"])] {
        let ran = catch_unwind(AssertUnwindSafe(|| {
            run(config, |world| async move {
                let (sender, receiver) = oneshot::channel::<()>();
                world.spawn(async move {
                    let _sender = sender;
                    sleep(SECOND).await;
                    panic!("the task failed");
                });
                // The director would return at the instant of the panic.
                receiver.await.ok();
            })
        }));
        let panic = ran.expect_err("the run fails");
        assert_eq!(panic.downcast_ref(), Some(&"the task failed"));
    }
}

#[test]
#[should_panic(expected = "the task failed")]
fn panic_in_a_task_of_the_director_wakes_a_director_that_waits() {
    run(config(), |world| async move {
        world.spawn(async { panic!("the task failed") });
        std::future::pending::<()>().await;
    });
}
