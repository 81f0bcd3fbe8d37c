//! A search does not blame correct code, and claims only what it has tested.

use std::cell::Cell;
use std::fs::{self, File};
use std::future::pending;
use std::io::{BufWriter, Write};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use anatomy_cluster::{Chaos, Open, Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::advice::assert_contains;
use crate::lines::{call, echo, read_line, retry};
use crate::{is_child, millis, rerun, secs};

async fn disturb(sim: Sim, host: &str, kind: Chaos) -> Result {
    sim.chaos(host, &[kind]);
    sleep(secs(5)).await;
    sim.heal();
    sleep(secs(5)).await;
    Ok(())
}

/// `SIGKILL` never makes a write fail.
#[test]
fn killed_host_does_not_run_its_error_handler() {
    for kind in [Chaos::Kill, Chaos::PowerLoss] {
        let search = sim().budget(20).search(async |sim| {
            sim.host("db", async move |_| {
                sleep(secs(1)).await;
                if fs::write(sim.dir("db").join("log"), "x").is_err() {
                    std::process::abort();
                }
                pending().await
            });
            disturb(sim, "db", kind).await
        });
        assert_contains(search, "left out: crashes and pauses before file changes in async code");
    }
}

#[test]
fn host_that_is_stopped_at_a_socket_call_does_not_poison_a_shared_lock() {
    sim().budget(80).search(async |sim| {
        let stored = Arc::new(Mutex::new(0));
        let shared = stored.clone();
        sim.host("db", async move |_| {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                let (mut stream, _) = listener.accept().await?;
                let Ok(line) = read_line(&mut stream).await else { continue };
                {
                    let mut count = shared.lock().unwrap();
                    fs::write(sim.dir("db").join("log"), line).unwrap();
                    *count += 1;
                }
                _ = stream.write_all(b"stored\n").await;
                fs::remove_file(sim.dir("db").join("log")).unwrap();
            }
        });
        sim.chaos("db", &[Chaos::Kill, Chaos::PowerLoss, Chaos::Terminate]);
        retry("db", "put").await;
        assert!(*stored.lock().unwrap() > 0);
        Ok(())
    });
}

/// `persist` renames with a raw system call.
#[test]
fn killed_host_does_not_persist_an_empty_temporary_file() {
    fn replace(directory: &std::path::Path) -> std::io::Result<()> {
        let file = tempfile::NamedTempFile::new_in(directory)?;
        serde_json::to_writer(BufWriter::new(&file), &[1])?;
        file.persist(directory.join("state"))?;
        Ok(())
    }
    for is_in_job in [false, true] {
        let search = sim().budget(20).try_search(async |sim| {
            fs::write(sim.dir("db").join("state"), "[0]")?;
            sim.host("db", async move |_| {
                let directory = sim.dir("db");
                serde_json::from_slice::<Vec<u8>>(&fs::read(directory.join("state"))?)?;
                sleep(secs(1)).await;
                if is_in_job {
                    spawn_blocking(move || replace(&directory)).await??;
                } else {
                    replace(&directory)?;
                }
                pending().await
            });
            disturb(sim, "db", Chaos::Kill).await
        });
        // A run that fails would be reported in place of this.
        match search {
            Ok(_) => assert!(is_in_job),
            Err(failure) => {
                assert_contains(failure.message, "inconclusive: db reads state, but a kill")
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn run_that_waits_for_the_lock_of_a_killed_job_is_inconclusive() {
    struct Store(Arc<Mutex<File>>);
    impl Drop for Store {
        fn drop(&mut self) {
            _ = self.0.lock().map(|file| file.sync_all());
        }
    }
    let search = sim().budget(8).cpu_limit(secs(1)).try_search(async |sim| {
        sim.host("db", async move |_| {
            let store = Store(Arc::new(File::create(sim.dir("db").join("log"))?.into()));
            sleep(secs(1)).await;
            let file = store.0.clone();
            spawn_blocking(move || file.lock().unwrap().write_all(b"x")).await??;
            pending().await
        });
        disturb(sim, "db", Chaos::Kill).await
    });
    assert_contains(search.unwrap_err().message, "inconclusive: a run got stuck after a fault");
}

#[test]
fn fault_does_not_restart_a_finished_host() {
    for kind in [Chaos::Kill, Chaos::PowerLoss, Chaos::Terminate] {
        sim().budget(20).search(async |sim| {
            let completions = Rc::new(Cell::new(0));
            let shared = completions.clone();
            sim.host("job", async move |_| {
                sleep(millis(500)).await;
                shared.set(shared.get() + 1);
                Ok(())
            });
            disturb(sim, "job", kind).await?;
            sleep(secs(60)).await;
            assert_eq!(completions.get(), 1);
            Ok(())
        });
    }
}

#[test]
fn socket_of_an_earlier_run_does_not_close_another() {
    static POOL: Mutex<Option<TcpStream>> = Mutex::new(None);
    for _ in 0..2 {
        let run = sim().run(async |sim| {
            sim.host("db", async |_| {
                let listener = TcpListener::bind("0.0.0.0:80").await?;
                listener.accept().await?.0.write_u8(1).await?;
                pending().await
            });
            sleep(millis(10)).await;
            let mut stream = TcpStream::connect("db:80").await?;
            drop(POOL.lock().unwrap().take());
            let byte = timeout(secs(5), stream.read_u8()).await??;
            *POOL.lock().unwrap() = Some(stream);
            Ok(byte)
        });
        assert_eq!(run.value, 1);
    }
}

#[test]
fn power_loss_that_spares_an_unsynced_file_is_inconclusive() {
    let run = |syncs: bool| {
        sim().try_run(async |sim| {
            sim.host("db", async move |_| {
                let mut file = File::create(sim.dir("db").join("log"))?;
                file.write_all(b"x")?;
                if syncs {
                    file.sync_all()?;
                }
                pending().await
            });
            sleep(millis(10)).await;
            sim.power_off("db");
            Ok(fs::read(sim.dir("db").join("log"))?)
        })
    };
    assert_contains(run(false).unwrap_err().message, "inconclusive: the test reads log");
    assert_eq!(run(true).unwrap().value, b"x");
}

async fn unsynced_append(sim: Sim) -> Result {
    let is_acknowledged = Cell::new(false);
    sim.host("db", async move |env| {
        env.disk().create_dir_all("data".as_ref()).await?;
        let log = env.disk().open("data/log".as_ref(), Open::OrCreate).await?;
        env.disk().sync_dir("data".as_ref()).await?;
        if !is_acknowledged.get() {
            log.write_at(0, b"x").await?;
            is_acknowledged.set(true);
        }
        assert!(log.len().await? == 1, "the write is lost");
        pending().await
    });
    disturb(sim, "db", Chaos::PowerLoss).await
}

#[test]
fn single_faults_lose_an_unsynced_write_with_every_seed() {
    // The 11 single faults take turns with pairs, and end before the first random schedule.
    const LAST_SINGLE: usize = 20;
    for seed in 0..8 {
        let builder = sim().seed(seed).start_date("2027-01-01");
        let failure = builder.budget(30).try_search(unsynced_append).unwrap_err();
        assert_contains(&failure.message, "the write is lost");
        let report = failure.to_string();
        let run = report.split("found in run ").nth(1).unwrap().split(')').next().unwrap();
        assert!(run.parse::<usize>().unwrap() <= LAST_SINGLE, "{report}");
    }
}

#[test]
fn schedule_can_lose_all_unsynced_writes() {
    let failures = |option: &str| {
        let schedule = format!("power off db after 1s of chaos, for 500ms; {option}");
        let run = |seed| sim().seed(seed).schedule(&schedule).try_run(unsynced_append);
        (0..16).filter(|seed| run(*seed).is_err()).count()
    };
    assert!(failures("") < 16);
    assert_eq!(failures("lose all unsynced writes"), 16);
}

/// The second process has another `HashSet` order.
#[test]
#[expect(clippy::disallowed_types, reason = "the order has to be random")]
fn search_runs_the_case_that_it_was_given() {
    for case in std::collections::HashSet::<u32>::from_iter(0..8) {
        let search = sim().try_search(async |_| Err::<(), _>(format!("<{case}>").into()));
        assert_contains(search.unwrap_err().message, &format!("<{case}>"));
    }
}

#[test]
fn search_runs_the_case_that_only_shows_in_its_messages() {
    let case = u64::from(std::process::id());
    let search = sim().budget(20).try_search(async |sim| {
        sim.host("bank", echo);
        sleep(millis(10)).await;
        sim.chaos("bank", &[Chaos::LostReply]);
        call("bank", &format!("{case:010}")).await.map_err(|_| format!("<{case}>"))?;
        Ok(())
    });
    assert_contains(search.unwrap_err().message, &format!("<{case}>"));
}

#[test]
fn pause_before_a_file_change_delays_a_job_and_cannot_occur_in_async_code() {
    let run = |is_in_job: bool| {
        sim().schedule("pause db before its 1st file change, for 45s").try_run(async |sim| {
            sim.host("db", async move |_| {
                let path = sim.dir("db").join("log");
                if is_in_job {
                    tokio::fs::write(path, "x").await?;
                } else {
                    fs::write(path, "x")?;
                }
                pending().await
            });
            sim.chaos("db", &[Chaos::Pause]);
            sleep(secs(10)).await;
            let exists_during_pause = sim.dir("db").join("log").exists();
            sleep(secs(40)).await;
            Ok([exists_during_pause, sim.dir("db").join("log").exists()])
        })
    };
    let in_job = run(true).unwrap();
    assert_eq!(in_job.value, [false, true]);
    assert_eq!(in_job.warnings(), [""; 0]);
    assert_contains(run(false).unwrap_err().message, "did not occur");
}

#[test]
fn pause_between_a_lease_check_and_a_file_write_is_found() {
    let search = sim().budget(30).try_search(async |sim| {
        sim.host("holder", async move |_| {
            sleep(secs(2)).await;
            if sim.elapsed() < secs(3) {
                tokio::fs::write(sim.dir("holder").join("owner"), "old").await?;
            }
            pending().await
        });
        sim.chaos("holder", &[Chaos::Pause]);
        sleep(secs(4)).await;
        let path = sim.dir("holder").join("owner");
        fs::write(&path, "new")?;
        sleep(secs(60)).await;
        assert!(fs::read(path)? == b"new", "a stale holder has written");
        Ok(())
    });
    let failure = search.unwrap_err();
    assert_contains(&failure.message, "a stale holder has written");
    assert_contains(failure.schedule(), "pause holder before its");
}

/// Returns the tried and the possible single faults.
fn single_faults(summary: &str) -> [usize; 2] {
    let singles = summary.split("single faults: ").nth(1).unwrap().split(';').next().unwrap();
    let (tried, all) = singles.split_once(" of ").unwrap();
    [tried, all].map(|number| number.parse().unwrap())
}

#[test]
fn summary_counts_repeats_and_dropped_points_as_single_faults() {
    for (requests, budget) in [(100, 20), (2100, 3)] {
        let search = sim().budget(budget).search(async |sim| {
            sim.host("bank", async |_| {
                let (mut stream, _) = TcpListener::bind("0.0.0.0:80").await?.accept().await?;
                let (mut from, mut to) = stream.split();
                _ = tokio::io::copy(&mut from, &mut to).await;
                pending().await
            });
            sleep(millis(10)).await;
            let mut stream = TcpStream::connect("bank:80").await?;
            sim.chaos("bank", &[Chaos::Pause]);
            for order in 0..requests {
                stream.write_u64(order as u64).await?;
                stream.read_u64().await?;
            }
            Ok(())
        });
        let summary = search.to_string();
        let [tried, all] = single_faults(&summary);
        assert!(tried < budget && all >= 2 * requests, "{summary}");
    }
}

/// `SlowDisk` cannot affect `std::fs`. The kills must not hide that.
#[test]
fn summary_names_each_call_and_kind_that_never_had_an_effect() {
    let search = sim().budget(20).search(async |sim| {
        for name in ["db", "other"] {
            sim.host(name, async move |_| {
                sleep(secs(1)).await;
                File::create(sim.dir(name).join("log"))?.sync_all()?;
                pending().await
            });
        }
        sim.chaos("db", &[Chaos::SlowDisk]);
        sim.chaos("other", &[Chaos::Kill, Chaos::LostReply]);
        sleep(secs(5)).await;
        Ok(())
    });
    let summary = search.to_string();
    let lines = summary.lines().map(str::trim).filter(|line| line.starts_with("never"));
    assert_eq!(
        Vec::from_iter(lines),
        ["never had an effect on db: SlowDisk", "never had an effect on other: LostReply"]
    );
}

/// Waits in real time, for at most a minute.
fn wait_for<T>(what: &str, check: impl Fn() -> Option<T>) -> T {
    for _ in 0..6000 {
        if let Some(value) = check() {
            return value;
        }
        std::thread::sleep(millis(10));
    }
    panic!("timed out waiting for {what}");
}

#[test]
fn killed_search_leaves_no_directory_and_no_program() {
    if is_child() {
        sim().search(async |sim| {
            fs::write(sim.dir("db").join("log"), "x")?;
            let mut program = Command::new("sleep").arg("100").spawn()?;
            fs::write(std::env::var("PROGRAM_ID")?, format!("{}\n", program.id()))?;
            Ok(program.wait()?)
        });
        return;
    }
    let temporary = tempfile::tempdir().unwrap();
    let id_file = tempfile::NamedTempFile::new().unwrap();
    let mut test = rerun("verdicts::killed_search_leaves_no_directory_and_no_program")
        .env("TMPDIR", temporary.path())
        .env("PROGRAM_ID", id_file.path())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let id = wait_for("the program to start", || {
        Some(fs::read_to_string(&id_file).ok()?.strip_suffix('\n')?.to_owned())
    });
    assert_ne!(temporary.path().read_dir().unwrap().count(), 0);
    test.kill().unwrap();
    test.wait().unwrap();
    wait_for("an empty directory", || {
        temporary.path().read_dir().unwrap().next().is_none().then_some(())
    });
    // A zombie has no command line.
    wait_for("the program to end", || {
        fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default().is_empty().then_some(())
    });
}
