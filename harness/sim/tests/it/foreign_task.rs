//! Tests of programs that know nothing of the simulator: they call `tokio::spawn` and the C library.

#![allow(unsafe_code, reason = "calls C functions")]

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use harness_sim::{Exit, Fault, Process, Report, World, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

use crate::support::*;

type Log = Arc<Mutex<Vec<(Duration, &'static str)>>>;

/// Starts a task, and a task that starts a task.
#[expect(clippy::disallowed_methods, reason = "libraries do this")]
async fn library(log: Log, names: [&'static str; 3]) {
    let start = tokio::time::Instant::now();
    let tick = move |log: Log, name, every| async move {
        loop {
            sleep(every).await;
            log.lock().expect("no panic").push((start.elapsed(), name));
        }
    };
    let [main, child, grandchild] = names;
    tokio::spawn(tick(log.clone(), child, Duration::from_millis(100)));
    let inner = tick(log.clone(), grandchild, Duration::from_millis(150));
    tokio::spawn(async { drop(tokio::spawn(inner)) });
    tick(log, main, Duration::from_millis(250)).await;
}

/// Starts a program on each machine. Returns the one on `a`.
fn start_two(world: World, log: &Log) -> Process {
    let (one, two) = (log.clone(), log.clone());
    world.start("b", "other", |_| async {
        library(two, ["b main", "b child", "b grandchild"]).await;
        Ok(())
    });
    world.start("a", "program", |_| async {
        library(one, ["a main", "a child", "a grandchild"]).await;
        Ok(())
    })
}

fn kill_one_of_two(seed: u64) -> Report<Vec<(Duration, &'static str)>> {
    run(machines(seed, &["a", "b"]), |world| async move {
        let log = Log::default();
        let victim = start_two(world, &log);
        sleep(Duration::from_millis(1010)).await;
        world.kill(&victim);
        sleep(Duration::from_millis(1000)).await;
        std::mem::take(&mut *log.lock().expect("no panic"))
    })
}

#[test]
fn killed_process_stops_tasks_that_its_libraries_spawned() {
    let log = kill_one_of_two(1).result;
    let ticks = |name: &str| log.iter().filter(|(_, other)| *other == name).count();
    assert_eq!(["a main", "a child", "a grandchild"].map(ticks), [4, 10, 6]);
    assert_eq!(["b main", "b child", "b grandchild"].map(ticks), [8, 20, 13]);
    assert_eq!(kill_one_of_two(1).result, log);
}

#[test]
fn paused_process_pauses_tasks_that_its_libraries_spawned() {
    let report = run(machines(1, &["a", "b"]), |world| async move {
        let log = Log::default();
        let paused = start_two(world, &log);
        sleep(Duration::from_millis(1010)).await;
        world.pause(&paused);
        sleep(Duration::from_secs(60)).await;
        world.resume(&paused);
        sleep(Duration::from_millis(205)).await;
        std::mem::take(&mut *log.lock().expect("no panic"))
    });
    let ticks = |name: &str| {
        let ticks = report.result.iter().filter(|(_, other)| *other == name);
        ticks.map(|(at, _)| at.as_millis() as u64).collect::<Vec<_>>()
    };
    // The timers that expired during the pause fire when it ends.
    assert_eq!(ticks("a main"), [250, 500, 750, 1000, 61010]);
    assert_eq!(ticks("a grandchild"), [150, 300, 450, 600, 750, 900, 61010, 61160]);
    assert_eq!(ticks("a child")[9..], [1000, 61010, 61110, 61210]);
    // All other timers are exact.
    assert_eq!(ticks("b child"), Vec::from_iter((1..=612).map(|n| n * 100)));
    assert_eq!(ticks("b main"), Vec::from_iter((1..=244).map(|n| n * 250)));
}

#[test]
fn spawned_task_of_a_paused_process_reads_after_resume() {
    let report = run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let log = Log::default();
        let reads = log.clone();
        #[expect(clippy::disallowed_methods, reason = "libraries do this")]
        let server = world.start("b", "server", |env| async move {
            let listener = env.listen_port(PORT).await.map_err(|e| e.to_string())?;
            let start = tokio::time::Instant::now();
            tokio::spawn(async move {
                let mut stream = listener.accept().await.expect("a client");
                while stream.read_u8().await.is_ok() {
                    reads.lock().expect("no panic").push((start.elapsed(), "read"));
                }
            });
            std::future::pending().await
        });
        let to = address(world, "b");
        world.start("a", "client", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            loop {
                sleep(Duration::from_secs(1)).await;
                stream.write_u8(1).await.map_err(|e| e.to_string())?;
            }
        });
        sleep(Duration::from_millis(1500)).await;
        world.pause(&server);
        sleep(Duration::from_secs(3)).await;
        world.resume(&server);
        sleep(Duration::from_secs(1)).await;
        std::mem::take(&mut *log.lock().expect("no panic"))
    });
    let seconds: Vec<_> = report.result.iter().map(|(at, _)| at.as_secs_f32()).collect();
    assert_eq!(seconds.len(), 5, "{seconds:?}");
    assert!(seconds[0] < 1.1 && seconds[1..4] == [4.5; 3] && seconds[4] > 5.0, "{seconds:?}");
}

#[test]
fn panic_of_a_spawned_task_is_recorded_and_its_process_continues() {
    let report = run(machines(1, &["a"]), |world| async move {
        let program = world.start("a", "program", |_| async {
            #[expect(clippy::disallowed_methods, reason = "libraries do this")]
            let task = tokio::spawn(async {
                let nothing = std::hint::black_box(None::<u32>);
                nothing.expect("there is something")
            });
            task.await.map(drop).map_err(|error| format!("panicked: {}", error.is_panic()))
        });
        program.exited().await
    });
    assert_eq!(report.result, Exit::Returned(Err("panicked: true".into())));
    let event = report.events.iter().find(|event| event.kind == "task.panicked");
    let event = event.expect("the panic is an event");
    assert_eq!((event.machine.as_str(), event.process.as_str()), ("a", "program"));
    assert!(event.message.contains("there is something"), "{}", event.message);
    assert!(event.message.contains("foreign_task.rs"), "{}", event.message);
}

/// The properties of its machine that a library can read.
#[derive(Debug, PartialEq)]
struct Seen {
    host: String,
    time: SystemTime,
    random: [u8; 8],
}

#[expect(clippy::disallowed_methods, reason = "libraries do this")]
fn look() -> Seen {
    let (mut host, mut random) = ([0u8; 64], [0u8; 8]);
    // SAFETY: both buffers are valid for their length.
    unsafe {
        libc::gethostname(host.as_mut_ptr().cast(), host.len());
        libc::getrandom(random.as_mut_ptr().cast(), random.len(), 0);
    }
    let host = host.iter().take_while(|byte| **byte != 0).map(|byte| char::from(*byte)).collect();
    Seen { host, time: SystemTime::now(), random }
}

#[test]
fn libraries_see_host_name_clock_and_entropy_of_their_machine() {
    let seen = |others: usize| {
        let report = run(machines(1, &["a", "b"]), move |world| async move {
            world.begin(Fault::Skew { machine: "a".into(), nanos: -5_000_000_000 });
            for _ in 0..others {
                on(world, "b", |_| async { look() }).await;
            }
            (
                on(world, "a", |_| async { [look(), look()] }).await,
                on(world, "b", |_| async { look() }).await,
            )
        });
        report.result
    };
    let ([first, second], other) = seen(0);
    assert_eq!((first.host.as_str(), other.host.as_str()), ("a", "b"));
    let behind = other.time.duration_since(first.time).expect("a is behind");
    assert_eq!(behind.as_secs_f64().round(), 5.0);
    assert!(first.time < second.time, "two reads at one instant differ");
    assert_ne!(first.random, second.random);
    assert_ne!(first.random, other.random);
    let ([after, _], _) = seen(3);
    assert_eq!(after.random, first.random, "other processes do not change the random numbers");
}

#[test]
fn clock_of_a_running_process_is_skewed_only_during_the_fault() {
    let report = run(machines(1, &["a", "b"]), |world| async move {
        let watch = |machine| {
            on(world, machine, |_| async {
                let start = look().time;
                let mut seconds = Vec::new();
                for _ in 0..2 {
                    sleep(Duration::from_secs(10)).await;
                    let elapsed = look().time.duration_since(start).expect("a later time");
                    seconds.push(elapsed.as_secs_f64().round());
                }
                seconds
            })
        };
        let skew = async {
            sleep(Duration::from_secs(5)).await;
            let fault = world.begin(Fault::Skew { machine: "a".into(), nanos: -3_000_000_000 });
            sleep(Duration::from_secs(10)).await;
            world.end(fault);
        };
        tokio::join!(watch("a"), watch("b"), skew)
    });
    assert_eq!(report.result, (vec![7.0, 20.0], vec![10.0, 20.0], ()));
}

/// Returns how often a task of a live process ran that yields at the same instants at which tasks of a
/// dead process are due. The live process starts before the dead one, or after it.
fn runs_beside_a_dead_process(is_first: bool) -> usize {
    #[expect(clippy::disallowed_methods, reason = "libraries do this")]
    fn spawn_yielding(log: &Log) {
        let log = log.clone();
        tokio::spawn(async move {
            loop {
                sleep(Duration::from_millis(100)).await;
                tokio::task::yield_now().await;
                log.lock().expect("no panic").push((Duration::ZERO, "run"));
            }
        });
    }
    let report = run(machines(1, &["a", "b"]), move |world| async move {
        let [live, dead] = [Log::default(), Log::default()];
        let mut processes = [("a", live.clone()), ("b", dead)];
        if !is_first {
            processes.reverse();
        }
        let started = processes.map(|(machine, log)| {
            world.start(machine, "program", |_| async move {
                spawn_yielding(&log);
                std::future::pending().await
            })
        });
        sleep(Duration::from_millis(1010)).await;
        world.kill(&started[usize::from(is_first)]);
        sleep(Duration::from_millis(1000)).await;
        live.lock().expect("no panic").len()
    });
    report.result
}

#[test]
fn task_that_yields_continues_while_tasks_of_a_dead_process_are_discarded() {
    assert_eq!([true, false].map(runs_beside_a_dead_process), [20, 20]);
}

#[test]
fn seed_of_the_allocator_changes_no_later_random_number() {
    let random_after = |flags: Option<libc::c_uint>| {
        let report = run(machines(1, &["a"]), move |_| async move {
            if let Some(flags) = flags {
                let mut seed = [0u8; 32];
                // SAFETY: the buffer is valid for its length.
                unsafe { libc::syscall(libc::SYS_getrandom, seed.as_mut_ptr(), seed.len(), flags) };
            }
            look().random
        });
        report.result
    };
    assert_eq!(random_after(Some(libc::GRND_NONBLOCK)), random_after(None));
    assert_ne!(random_after(Some(0)), random_after(None));
}
