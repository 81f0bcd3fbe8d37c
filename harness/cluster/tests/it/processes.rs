//! Hosts end and restart like processes.

use std::fs::{self, File};
use std::future::pending;
use std::io::{BufWriter, Write};
use std::path::PathBuf;

use anatomy_cluster::{Result, Sim, sim};
use rustix::fs::FlockOperation;
use tokio::time::sleep;

use crate::{millis, secs};

const CRASHES: [fn(Sim); 2] = [|sim| sim.kill("db"), |sim| sim.power_off("db")];

/// Keeps a value in the host's main future or in a spawned task.
async fn hold(value: impl Send + 'static, is_spawned: bool) -> Result {
    let task = async move {
        let _value = value;
        pending().await
    };
    if is_spawned { tokio::spawn(task).await? } else { task.await }
}

#[test]
fn crash_releases_file_locks() {
    let locks: [fn(&File) -> bool; 2] = [
        |file| file.try_lock().is_ok(),
        |file| rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive).is_ok(),
    ];
    for (lock, crash) in locks.into_iter().zip(CRASHES) {
        sim().sweep(0..2, async |sim| {
            let open = move || File::create(sim.dir("db").join("lock"));
            sim.host("db", async move |_| {
                let file = open()?;
                assert!(lock(&file));
                let duplicate = file.try_clone()?;
                drop(file);
                hold(duplicate, sim.seed() == 0).await
            });
            for _ in 0..3 {
                sleep(secs(1)).await;
                assert!(!lock(&open()?));
                crash(sim);
                sim.heal();
            }
            Ok(())
        });
    }
}

struct CleanShutdown(PathBuf);

impl Drop for CleanShutdown {
    fn drop(&mut self) {
        fs::write(self.0.join("clean"), "yes").unwrap();
        fs::write(self.0.join("pid"), "").unwrap();
        fs::rename(self.0.join("pid"), self.0.join("old")).unwrap();
        fs::remove_file(self.0.join("log")).unwrap();
        fs::create_dir(self.0.join("archive")).unwrap();
    }
}

#[test]
fn destructors_change_no_file_after_a_crash() {
    for (crash, is_spawned) in CRASHES.into_iter().zip([false, true]) {
        let directory = tempfile::tempdir().unwrap();
        sim().run(async |sim| {
            let path = directory.path().to_owned();
            sim.host("db", async move |_| {
                fs::write(path.join("pid"), "1")?;
                let _guards = (CleanShutdown(path.clone()), tempfile::tempdir_in(&path)?);
                let mut log = BufWriter::new(File::create(path.join("log"))?);
                log.write_all(b"never flushed")?;
                hold(log, is_spawned).await
            });
            sleep(secs(1)).await;
            crash(sim);
            Ok(())
        });
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(["log", "pid"].map(read), ["", "1"]);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }
}

#[test]
fn host_restarts_after_an_error_if_it_opts_in() {
    let run = sim().run(async |sim| {
        sim.restart_on_error("app");
        sim.host("app", async |env| Err(format!("attempt {}", env.identity().incarnation).into()));
        sleep(millis(1500)).await;
        sim.kill("app");
        sleep(secs(5)).await;
        Ok(())
    });
    insta::assert_snapshot!(run, @"
    app exited: attempt 0
    app exited: attempt 1
    kill app
    ");
}

#[test]
fn termination_waits_for_a_handler_up_to_the_grace_period() {
    for (drain_time, expected) in [(None, 1), (Some(5), 6), (Some(99), 31)] {
        sim().run(async |sim| {
            sim.host("app", async move |env| {
                tracing::info!("started");
                let Some(seconds) = drain_time else { return pending().await };
                env.terminated().await;
                sleep(secs(seconds)).await;
                Ok(())
            });
            sleep(secs(1)).await;
            sim.terminate("app", secs(30)).await;
            assert_eq!(sim.elapsed().as_secs(), expected);
            sim.heal();
            sleep(secs(1)).await;
            assert_eq!(sim.events().len(), 2);
            Ok(())
        });
    }
}

#[test]
fn termination_cancels_a_pending_restart() {
    let run = sim().run(async |sim| {
        sim.restart_on_error("db");
        sim.host("db", async |_| Err("broken".into()));
        sleep(millis(500)).await;
        sim.terminate("db", secs(1)).await;
        sleep(secs(5)).await;
        Ok(())
    });
    assert_eq!(run.to_string().matches("broken").count(), 1);
}
