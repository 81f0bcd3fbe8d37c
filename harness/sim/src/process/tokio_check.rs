//! Checks the behaviour of tokio that the simulator relies on and that tokio does not promise.
//!
//! The manifest sets no upper bound on tokio, so each process runs these checks before its first run.

#![expect(clippy::disallowed_methods, reason = "the checks call tokio as the simulator does")]

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use harness_env::Lock;
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{LocalSet, coop, yield_now};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

const CHECKS: &[fn()] = &[
    count_of_parks_has_changed_whenever_the_clock_has_advanced,
    wake_in_the_hook_before_a_park_keeps_the_clock_from_advancing,
    task_of_a_local_set_does_not_call_the_hook_for_new_tasks,
    unwinding_before_a_poll_discards_only_that_task,
    task_without_budget_gets_nothing_from_timers_and_channels,
    first_poll_of_advance_moves_the_clock,
    seed_of_the_runtime_decides_the_order_of_select_and_of_watch,
];

/// # Panics
/// If this release of tokio would give wrong results.
pub(crate) fn run_once() {
    // The caller's thread may already be inside a runtime.
    static HAS_PASSED: LazyLock<bool> = LazyLock::new(|| {
        std::thread::spawn(|| CHECKS.iter().for_each(|check| check())).join().is_ok()
    });
    assert!(
        *HAS_PASSED,
        "this release of tokio does not behave as the simulator needs. Update anatomy, or select a \
         tested release with `cargo update tokio --precise 1.55.1`"
    );
}

fn paused(builder: &mut Builder) -> Runtime {
    builder.enable_time().start_paused(true).build().expect("a runtime")
}

fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

/// `state/mod.rs` sets the clocks of libraries only after a park.
fn count_of_parks_has_changed_whenever_the_clock_has_advanced() {
    let runtime = paused(&mut Builder::new_current_thread());
    runtime.block_on(async {
        for millis in [1, 63, 64, 5_000, 1 << 30] {
            let before = runtime.metrics().worker_park_count(0);
            sleep(Duration::from_millis(millis)).await;
            assert_ne!(runtime.metrics().worker_park_count(0), before, "{millis} ms");
        }
    });
}

/// `own_task.rs` polls its tasks in this hook, and they wake the director.
fn wake_in_the_hook_before_a_park_keeps_the_clock_from_advancing() {
    let (sender, receiver) = oneshot::channel();
    let sender = Lock::new(Some(sender));
    let wake = move || sender.lock().take().into_iter().for_each(|it| _ = it.send(()));
    paused(Builder::new_current_thread().on_thread_park(wake)).block_on(async {
        let start = Instant::now();
        assert_eq!(timeout(SECOND, receiver).await, Ok(Ok(())));
        assert_eq!(start.elapsed(), Duration::ZERO);
    });
}

/// `own_task.rs` starts its tasks so in a run that refuses `tokio::spawn` with this hook.
fn task_of_a_local_set_does_not_call_the_hook_for_new_tasks() {
    let runtime = paused(Builder::new_current_thread().on_task_spawn(|_| panic!("it is called")));
    let tasks = LocalSet::new();
    let result = runtime.block_on(async { tasks.run_until(tasks.spawn_local(async { 7 })).await });
    assert_eq!(result.ok(), Some(7));
}

/// `foreign_task.rs` discards the tasks of a dead process so.
fn unwinding_before_a_poll_discards_only_that_task() {
    let is_next_discarded = Arc::new(AtomicBool::new(false));
    let discards = is_next_discarded.clone();
    let runtime =
        paused(Builder::new_current_thread().event_interval(1).on_before_task_poll(move |_| {
            if discards.swap(false, Relaxed) {
                resume_unwind(Box::new(()));
            }
        }));
    let ticks = Arc::new([AtomicU32::new(0), AtomicU32::new(0)]);
    let mut main = pin!(async {
        for task in 0..2 {
            let ticks = ticks.clone();
            tokio::spawn(async move {
                loop {
                    sleep(2 * SECOND).await;
                    ticks[task].fetch_add(1, Relaxed);
                    yield_now().await;
                }
            });
        }
        sleep(3 * SECOND).await;
        is_next_discarded.store(true, Relaxed);
        sleep(6 * SECOND).await;
    });
    let mut enter = || catch_unwind(AssertUnwindSafe(|| runtime.block_on(&mut main))).is_ok();
    assert_eq!([enter(), enter()], [false, true]);
    let mut ticks = [0, 1].map(|task| ticks[task].load(Relaxed));
    ticks.sort_unstable();
    assert_eq!(ticks, [1, 4]);
    assert_eq!(runtime.metrics().num_alive_tasks(), 2, "the discarded task is not dropped");
}

/// `foreign_task.rs` holds the tasks of a paused process so.
fn task_without_budget_gets_nothing_from_timers_and_channels() {
    paused(&mut Builder::new_current_thread()).block_on(async {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        sender.send(()).expect("it is open");
        let mut timer = pin!(sleep(SECOND));
        sleep(2 * SECOND).await;
        while let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
            unit.made_progress();
        }
        assert!(poll_once(&mut timer).is_pending() && poll_once(receiver.recv()).is_pending());
        yield_now().await;
        assert!(poll_once(&mut timer).is_ready() && poll_once(receiver.recv()).is_ready());
    });
}

/// `foreign_task.rs` advances the clock so while a held task keeps the runtime busy.
fn first_poll_of_advance_moves_the_clock() {
    paused(&mut Builder::new_current_thread()).block_on(async {
        let start = Instant::now();
        let _ = poll_once(tokio::time::advance(SECOND));
        assert_eq!(start.elapsed(), SECOND);
    });
}

/// `run.rs` has no other control over these two orders.
fn seed_of_the_runtime_decides_the_order_of_select_and_of_watch() {
    let orders = |seed: u8| {
        paused(Builder::new_current_thread().rng_seed(RngSeed::from_bytes(&[seed]))).block_on(
            async {
                let mut branches = Vec::new();
                let (woken, changed) = (Arc::new(Lock::new(Vec::new())), watch::Sender::new(()));
                for task in 0..32 {
                    branches.push(tokio::select! { () = async {} => 0, () = async {} => 1 });
                    let (woken, mut changed) = (woken.clone(), changed.subscribe());
                    tokio::spawn(async move {
                        changed.changed().await.map(|()| woken.lock().push(task))
                    });
                }
                sleep(SECOND).await;
                changed.send_replace(());
                sleep(SECOND).await;
                (branches, woken.lock().clone())
            },
        )
    };
    assert_eq!(orders(1), orders(1));
    assert_ne!(orders(1).0, orders(2).0);
}

#[test]
fn this_tokio_passes() {
    run_once();
}
