//! `spawn_blocking`.
#![expect(clippy::disallowed_types, reason = "the seed has to control their order")]

use std::collections::HashSet;
use std::io::{Read, Write};
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Instant, SystemTime};

use anatomy_cluster::{Result, sim};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::{millis, secs};

#[test]
fn jobs_belong_to_their_host_and_repeat() {
    let runs = sim().sweep([3; 10], async |sim| {
        let (sender, receiver) = mpsc::channel();
        for name in ["a", "b", "c"] {
            sim.set_var(name, "WHO", name);
            let sender = sender.clone();
            sim.host(name, async move |_| {
                for job in 0..5 {
                    let sender = sender.clone();
                    spawn_blocking(move || {
                        std::thread::sleep(secs(job % 3));
                        tracing::info!("in {}", std::env::var("WHO").unwrap());
                        tokio::spawn(async move { tracing::info!("in {name}") });
                        let order = HashSet::from([1, 2, 3, 4, 5]);
                        sender.send(format!("{name} {job} {order:?} {:?}", SystemTime::now()))
                    });
                }
                std::future::pending().await
            });
        }
        sleep(secs(5)).await;
        let events = sim.events();
        assert_eq!(
            events.iter().filter(|it| it.message == format!("in {}", it.machine)).count(),
            30
        );
        Ok(Vec::from_iter(receiver.try_iter()))
    });
    assert!(runs.iter().all(|run| run.value.len() == 15 && run.value == runs[0].value));
}

#[test]
fn job_pauses_and_dies_with_its_host() {
    fn count_seconds(ticks: &AtomicU32) {
        loop {
            std::thread::sleep(secs(1));
            ticks.fetch_add(1, SeqCst);
        }
    }
    sim().run(async |sim| {
        let ticks = Arc::new(AtomicU32::new(0));
        let shared = ticks.clone();
        sim.host("a", async move |_| {
            let ticks = shared.clone();
            Ok(spawn_blocking(move || count_seconds(&ticks)).await?)
        });
        let count = async || {
            sleep(millis(3500)).await;
            ticks.swap(0, SeqCst)
        };
        assert_eq!(count().await, 3);
        sim.pause("a");
        assert_eq!(count().await, 0);
        sim.resume("a");
        assert_eq!(count().await, 4);
        sim.kill("a");
        assert_eq!(count().await, 0);
        Ok(())
    });
}

#[test]
fn std_sockets_wait_in_virtual_time() {
    fn echo() -> Result {
        let (stream, _) = std::net::TcpListener::bind("0.0.0.0:7")?.accept()?;
        Ok(std::io::copy(&mut &stream, &mut &stream).map(drop)?)
    }
    fn client() -> Result<u64> {
        let start = Instant::now();
        let mut stream = std::net::TcpStream::connect("echo:7")?;
        stream.set_read_timeout(Some(secs(60)))?;
        stream.write_all(b"hello")?;
        assert_eq!(stream.read(&mut [0; 8])?, 5);
        assert!(stream.read(&mut [0; 8]).is_err());
        Ok(start.elapsed().as_secs())
    }
    sim().sweep(0..5, async |sim| {
        sim.host("echo", async |_| spawn_blocking(echo).await?);
        assert_eq!(spawn_blocking(client).await??, 60);
        Ok(())
    });
}

#[test]
fn lock_of_a_thread_outside_the_run_costs_no_virtual_time() {
    static LOCK: Mutex<()> = Mutex::new(());
    let held = LOCK.lock();
    let (started, has_started) = mpsc::channel();
    let run = std::thread::spawn(move || {
        sim().run(async |sim| {
            let started = started.clone();
            spawn_blocking(move || started.send(()).map(|()| drop(LOCK.lock()))).await??;
            Ok(sim.elapsed())
        })
    });
    has_started.recv().unwrap();
    std::thread::sleep(millis(20));
    drop(held);
    assert_eq!(run.join().unwrap().value, secs(0));
}
