//! Tests of processes: kill, pause, crash, tasks, cores and clocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use harness_sim::{Exit, Fault, MachineSpec, run};
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

use crate::support::*;

#[test]
fn killed_process_closes_its_sockets() {
    run(machines(1, &["a", "b"]), |world| async move {
        one_millisecond(world);
        let server = world.start("b", "echo", echo);
        let to = address(world, "b");
        let probe = world.start("a", "probe", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            let mut byte = [0];
            match stream.read(&mut byte).await {
                Ok(0) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        sleep(Duration::from_secs(1)).await;
        world.kill(&server);
        assert_eq!(server.exited().await, Exit::Killed);
        assert_eq!(probe.exited().await, Exit::Returned(Ok(())));
        assert_eq!(world.now(), Duration::from_millis(1001), "EOF arrives after one latency");
        let (error, _) = connect_error(world, "a", to).await;
        assert_eq!(error, Some(std::io::ErrorKind::ConnectionRefused), "the listener is closed");
    });
}

#[test]
fn pending_read_fails_after_the_end_of_the_process() {
    run(machines(1, &["a", "b"]), |world| async move {
        world.start("b", "echo", echo);
        let to = address(world, "b");
        let (send, stream) = tokio::sync::oneshot::channel();
        let owner = world.start("a", "owner", move |env| async move {
            let _ = send.send(env.connect(to).await.map_err(|e| e.to_string())?);
            std::future::pending().await
        });
        let mut stream = stream.await.expect("the owner connects");
        let read = on(world, "a", move |_| async move {
            let second = Duration::from_secs(1);
            timeout(second, stream.read_u8()).await.expect_err("the server sends nothing");
            world.kill(&owner);
            // The read must fail before the FIN of the server wakes it.
            let read = timeout(Duration::ZERO, stream.read_u8()).await;
            read.ok().map(|read| read.map_err(|e| e.kind()))
        });
        assert_eq!(read.await, Some(Err(std::io::ErrorKind::ConnectionAborted)));
    });
}

#[test]
fn paused_process_responds_after_resume() {
    run(machines(1, &["a", "b"]), |world| async move {
        let server = world.start("b", "echo", echo);
        let to = address(world, "b");
        let probe = world.start("a", "probe", move |env| async move {
            let mut stream = env.connect(to).await.map_err(|e| e.to_string())?;
            sleep(Duration::from_secs(2)).await;
            ping(&mut stream).await.map_err(|e| e.to_string())
        });
        sleep(Duration::from_secs(1)).await;
        world.pause(&server);
        sleep(Duration::from_mins(50)).await;
        assert!(probe.is_alive(), "the connection survives a paused peer");
        world.resume(&server);
        assert_eq!(probe.exited().await, Exit::Returned(Ok(())));
    });
}

#[test]
fn panic_crashes_only_its_own_process() {
    let report = run(machines(1, &["a", "b"]), |world| async move {
        let bystander = world.start("a", "echo", echo);
        let victim = world.start("a", "victim", |env| async move {
            let tasks = env.tasks();
            tasks.spawn(async {
                sleep(Duration::from_secs(1)).await;
                let nothing = std::hint::black_box(None::<u32>);
                nothing.expect("there is something");
            });
            std::future::pending().await
        });
        let Exit::Crashed(message) = victim.exited().await else {
            panic!("the process did not crash")
        };
        assert!(message.contains("there is something"), "{message}");
        assert!(message.contains("process.rs"), "{message}");
        assert!(bystander.is_alive());
        let (error, _) = connect_error(world, "b", address(world, "a")).await;
        assert_eq!(error, None);
    });
    assert!(report.events.iter().any(|event| event.kind == "process.crashed"));
}

#[test]
fn dropped_component_stops_all_its_tasks() {
    run(machines(1, &["a"]), |world| async move {
        let count = Arc::new(AtomicU32::new(0));
        let counter = count.clone();
        world
            .start("a", "parent", move |env| async move {
                let component = async {
                    let tasks = env.tasks();
                    for _ in 0..3 {
                        let counter = counter.clone();
                        tasks.spawn(async move {
                            loop {
                                sleep(Duration::from_millis(100)).await;
                                counter.fetch_add(1, Ordering::Relaxed);
                            }
                        });
                    }
                    std::future::pending::<()>().await;
                };
                let _ = tokio::time::timeout(Duration::from_millis(250), component).await;
                sleep(Duration::from_secs(10)).await;
                Ok(())
            })
            .exited()
            .await;
        assert_eq!(count.load(Ordering::Relaxed), 6, "two ticks of three tasks");
    });
}

#[test]
fn work_waits_for_a_free_core() {
    let config = machines(1, &[]).machine(MachineSpec::new("a").cores(2));
    run(config, |world| async move {
        let start = world.now();
        let workers: Vec<_> = (0..6)
            .map(|n| {
                world.start("a", &format!("worker-{n}"), |env| async move {
                    env.use_cpu(Duration::from_secs(1)).await;
                    Ok(())
                })
            })
            .collect();
        for worker in &workers {
            worker.exited().await;
        }
        assert_eq!(world.now() - start, Duration::from_secs(3), "six seconds of work on two cores");
        world.begin(Fault::SlowCores { machine: "a".into(), factor: 4.0 });
        let start = world.now();
        on(world, "a", |env| async move { env.use_cpu(Duration::from_secs(1)).await }).await;
        assert_eq!(world.now() - start, Duration::from_secs(4));
    });
}

#[test]
fn short_work_adds_up_on_a_core() {
    run(machines(1, &[]).machine(MachineSpec::new("a").cores(1)), |world| async move {
        on(world, "a", |env| async move {
            for _ in 0..10_000 {
                env.use_cpu(Duration::from_micros(100)).await;
            }
        })
        .await;
        let took = world.now();
        assert!((990..=1000).contains(&took.as_millis()), "{took:?}");
    });
}

#[test]
fn clock_skew_affects_only_its_machine() {
    run(machines(1, &["a", "b"]), |world| async move {
        world.begin(Fault::Skew { machine: "a".into(), nanos: -5_000_000_000 });
        let a = on(world, "a", |env| async move { env.wall() }).await;
        let b = on(world, "b", |env| async move { env.wall() }).await;
        assert_eq!((b.0 - a.0) / 1_000_000_000, 5);
        world.jump_wall(harness_env::WallTime::from_unix(2_000_000_000));
        let b = on(world, "b", |env| async move { env.wall() }).await;
        assert_eq!(b.unix(), 2_000_000_000);
    });
}

#[test]
fn process_started_aside_changes_no_random_number_of_the_next_one() {
    let draws = |has_aside: bool| {
        let report = run(machines(1, &["a"]), move |world| async move {
            let draw = |env: harness_env::Env| async move {
                Err(format!(
                    "{:?}",
                    env.rng("test").duration(Duration::ZERO..Duration::from_secs(1000))
                ))
            };
            let aside = if has_aside {
                Some(world.start_aside("a", "actor", draw).exited().await)
            } else {
                None
            };
            (aside, world.start("a", "actor", draw).exited().await)
        });
        report.result
    };
    let (aside, next) = draws(true);
    assert_eq!(next, draws(false).1);
    assert_ne!(aside, Some(next));
}

#[test]
fn process_is_paused_until_it_resumes() {
    run(machines(1, &["a"]), |world| async move {
        let process = world.start("a", "echo", echo);
        world.pause(&process);
        assert!(world.is_paused(&process));
        world.resume(&process);
        assert!(!world.is_paused(&process));
    });
}
