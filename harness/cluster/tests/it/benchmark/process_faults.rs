//! Bugs that need a graceful shutdown, a full disk, repeated crashes, a long outage or a pause.

use std::cell::Cell;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use anatomy_cluster::{Chaos, Env, Open, Result, Sim, Target};
use harness_env::disk::File;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Version::{self, Faulty, Fixed};
use super::{Shared, count, store};
use crate::lines::{call, retry, serve};
use crate::{millis, secs};

const LEASE: Duration = Duration::from_secs(10);

pub async fn minute_of_any_chaos(sim: Sim, target: impl Into<Target>) {
    sim.chaos(target, Chaos::ANY);
    sleep(secs(60)).await;
    sim.heal();
    sleep(secs(15)).await;
}

/// Waits for a workload that faults may have delayed.
pub async fn wait_until(sim: Sim, is_finished: impl Fn() -> bool) -> Result {
    sim.eventually(secs(180), async || Ok(is_finished().ok_or("the workload has not finished")?))
        .await
}

#[derive(Default)]
struct Offsets {
    fetched: Cell<Option<u32>>,
    processed: Cell<Option<u32>>,
}

async fn consume(offsets: &Offsets) {
    let mut offset: u32 = retry("broker", "commit?").await.parse().unwrap();
    loop {
        offsets.fetched.set(Some(offset));
        sleep(secs(4)).await;
        retry("broker", &format!("result {offset}")).await;
        offsets.processed.set(Some(offset));
        retry("broker", &format!("commit {offset}")).await;
        offset += 1;
        sleep(secs(1)).await;
    }
}

/// A consumer commits its offset once more when it is asked to stop. The faulty one includes the
/// message that it is still processing. After a kill, that message is delivered again.
pub async fn shutdown_commits_unfinished_work(sim: Sim, version: Version) -> Result {
    let facts = store(sim, "broker");
    sim.host("consumer", async move |env| {
        let offsets = Offsets::default();
        tokio::select! {
            () = env.terminated() => {}
            () = consume(&offsets) => {}
        }
        let last = if version == Fixed { offsets.processed.get() } else { offsets.fetched.get() };
        if let Some(offset) = last {
            _ = call("broker", &format!("commit {offset}")).await;
        }
        Ok(())
    });
    minute_of_any_chaos(sim, "consumer").await;
    for offset in 0..count(&facts, "commit") {
        let is_processed = facts.borrow().contains(&format!("result {offset}"));
        assert!(is_processed, "message {offset} was committed but never processed");
    }
    Ok(())
}

async fn open_table(env: &Env) -> io::Result<Arc<dyn File>> {
    env.disk().create_dir_all("data".as_ref()).await?;
    let table = env.disk().open("data/table".as_ref(), Open::OrCreate).await?;
    env.disk().sync_dir("data".as_ref()).await?;
    Ok(table)
}

/// The table has one byte per row. Returns whether the row is stored.
async fn query(table: &dyn File, request: &str, version: Version) -> bool {
    let (verb, row) = request.split_once(' ').unwrap();
    let row: u64 = row.parse().unwrap();
    if verb == "get" {
        return table.read_at(row, 1).await.is_ok_and(|bytes| bytes == b"x");
    }
    let written = table.write_at(row, b"x").await;
    (version == Faulty || written.is_ok()) && table.sync().await.is_ok()
}

/// The faulty database checks the result of `sync`, but ignores an error from the write before it.
pub async fn write_error_ignored(sim: Sim, version: Version) -> Result {
    const ROWS: u64 = 12;
    sim.host("db", async move |env| {
        let table = loop {
            match open_table(&env).await {
                Ok(table) => break table,
                Err(_) => sleep(secs(1)).await,
            }
        };
        serve(async move |request| query(&*table, &request, version).await.to_string()).await
    });
    let app = sim.client("app", async |_| {
        for row in 0..ROWS {
            while retry("db", &format!("put {row}")).await != "true" {
                sleep(secs(2)).await;
            }
            sleep(secs(4)).await;
        }
        Ok(())
    });
    minute_of_any_chaos(sim, "db").await;
    app.await?;
    for row in 0..ROWS {
        let is_stored = retry("db", &format!("get {row}")).await == "true";
        assert!(is_stored, "the acknowledged row {row} is lost");
    }
    Ok(())
}

/// A job gets three attempts, and only a crash of the worker ends one early. After that, the fixed
/// worker moves the job to a dead-letter queue, and the faulty one drops it.
pub async fn job_dropped_after_three_attempts(sim: Sim, version: Version) -> Result {
    const JOBS: usize = 5;
    const ATTEMPTS_MAX: usize = 3;
    let facts = store(sim, "queue");
    sim.host("worker", async move |env| {
        let incarnation = env.identity().incarnation;
        let first: usize = retry("queue", "done?").await.parse()?;
        for job in first..JOBS {
            let attempts: usize = retry("queue", &format!("attempt {job}?")).await.parse()?;
            if attempts < ATTEMPTS_MAX {
                retry("queue", &format!("attempt {job} {incarnation}")).await;
                sleep(secs(3)).await;
                retry("queue", &format!("result {job}")).await;
            } else if version == Fixed {
                retry("queue", &format!("dead-letter {job}")).await;
            }
            retry("queue", &format!("done {job}")).await;
            sleep(secs(5)).await;
        }
        pending().await
    });
    minute_of_any_chaos(sim, "worker").await;
    wait_until(sim, || count(&facts, "done") == JOBS).await?;
    for job in 0..JOBS {
        let results = count(&facts, &format!("result {job}"));
        let dead_letters = count(&facts, &format!("dead-letter {job}"));
        assert!(results + dead_letters > 0, "job {job} was dropped");
    }
    Ok(())
}

/// The faulty uploader discards a report after retrying for three minutes. The run needs faults
/// that last longer than that, and a time limit of at least 20 minutes.
pub async fn retries_end_during_a_long_outage(sim: Sim, version: Version) -> Result {
    const REPORTS: usize = 10;
    let facts = store(sim, "archive");
    let uploader = sim.client("uploader", async move |_| {
        for report in 0..REPORTS {
            let started = Instant::now();
            while call("archive", &format!("report {report}")).await.is_err() {
                if version == Faulty && started.elapsed() > secs(180) {
                    break;
                }
                sleep(secs(10)).await;
            }
            sleep(secs(30)).await;
        }
        Ok(())
    });
    sim.chaos("archive", Chaos::ANY);
    sleep(secs(600)).await;
    sim.heal();
    uploader.await?;
    assert_eq!(count(&facts, "report"), REPORTS, "a report was discarded");
    Ok(())
}

/// Responds with the next generation if the last lease has expired, and otherwise with `busy`.
async fn grant_leases(_: Env) -> Result {
    let generation = Cell::new(0_u32);
    let expiry = Cell::new(Instant::now());
    serve(async move |_| {
        if Instant::now() < expiry.get() {
            return "busy".to_owned();
        }
        expiry.set(Instant::now() + LEASE);
        generation.set(generation.get() + 1);
        generation.get().to_string()
    })
    .await
}

async fn write_checkpoints(volume: &Path, version: Version) -> Result {
    loop {
        // Counting from before the request makes the lease expire here first.
        let expiry = Instant::now() + LEASE;
        let response = call("locks", "acquire").await.unwrap_or_default();
        if let Ok(generation) = response.parse::<u32>() {
            let path = match version {
                Faulty => volume.join("checkpoint"),
                Fixed => volume.join(format!("checkpoint-{generation}")),
            };
            let job = spawn_blocking(move || {
                if Instant::now() < expiry {
                    // The next lease holder makes up for a failed write.
                    _ = fs::write(path, format!("{generation:04}"));
                }
            });
            _ = job.await;
        }
        sleep(secs(2)).await;
    }
}

/// Returns the highest generation on the volume. It skips a file that is still empty.
fn newest_checkpoint(volume: &Path) -> io::Result<Option<u32>> {
    let mut newest = None;
    for entry in fs::read_dir(volume)? {
        newest = newest.max(fs::read_to_string(entry?.path())?.parse::<u32>().ok());
    }
    Ok(newest)
}

/// The lease holder checks its lease and then writes a checkpoint to a shared volume. A pause in
/// between lets the faulty one overwrite its successor's file. The fixed one uses a file per lease.
pub async fn pause_between_lease_check_and_write(sim: Sim, version: Version) -> Result {
    sim.host("locks", grant_leases);
    let volume = sim.dir("volume");
    for name in ["a", "b"] {
        let volume = volume.clone();
        sim.host(name, async move |_| write_checkpoints(&volume, version).await);
    }
    let generations = Shared::<Vec<u32>>::default();
    let shared = generations.clone();
    sim.host("reader", async move |_| {
        loop {
            let newest = newest_checkpoint(&volume)?;
            shared.borrow_mut().extend(newest);
            sleep(millis(500)).await;
        }
    });
    // The checkpoints are real files, which disk faults cannot reach.
    let on_disks = [Chaos::PowerLoss, Chaos::SlowDisk, Chaos::FullDisk, Chaos::FailingDisk];
    let kinds = Vec::from_iter(Chaos::ANY.iter().copied().filter(|kind| !on_disks.contains(kind)));
    sim.chaos(["a", "b"], &kinds);
    sleep(secs(60)).await;
    sim.heal();
    sleep(secs(15)).await;
    assert!(generations.borrow().is_sorted(), "a stale checkpoint replaced a newer one");
    Ok(())
}
