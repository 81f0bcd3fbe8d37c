//! What `search` finds, and how it reports it.

use std::cell::Cell;
use std::future::pending;
use std::io::Write;
use std::rc::Rc;
use std::sync::Arc;

use anatomy_cluster::{Chaos, Result, Sim, connect, listen, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

use crate::lines::{call, echo, retry, serve};
use crate::{millis, secs};

/// Sends a debit and a credit once, among heartbeats.
pub async fn bank(sim: Sim) -> Result {
    let sum = Rc::new(Cell::new(0));
    let shared = sum.clone();
    sim.host("ledger", async move |_| {
        let sum = shared.clone();
        serve(async move |amount| sum.replace(sum.get() + amount.parse().unwrap_or(0)).to_string())
            .await
    });
    sim.host("bank", async |_| {
        for _ in 0..30 {
            call("ledger", "hi").await?;
        }
        println!("transferring");
        call("ledger", "-5").await?;
        call("ledger", "+5").await?;
        pending().await
    });
    sim.chaos("bank", &[Chaos::Kill]);
    sleep(secs(60)).await;
    if sum.get() == 0 { Ok(()) } else { Err("money is lost".into()) }
}

#[test]
fn kill_between_two_writes_is_found_among_heartbeats_and_can_be_pinned() {
    let failure = sim().budget(60).try_search(bank).unwrap_err();
    let schedule = failure.schedule().to_string();
    insta::assert_snapshot!(schedule, @"kill bank after its 31st write to ledger, for 500ms");
    assert!(failure.to_string().contains(&format!(".schedule({schedule:?})")), "{failure}");
    assert_eq!(sim().schedule(&schedule).try_run(bank).unwrap_err().message, failure.message);
    assert_eq!(sim().schedule(&schedule).try_search(bank).unwrap_err().message, failure.message);
    assert_eq!(
        sim().schedule("kill bank after its 1st write to ledger, for 1s").search(bank).runs,
        1
    );
}

#[test]
fn pinned_fault_that_does_not_occur_is_an_error() {
    for schedule in [
        "kill bank after its 99th write to ledger",
        "pause bank after 1s of chaos",
        "kill ledger at the start of chaos",
    ] {
        let builder = sim().schedule(schedule);
        for failure in [builder.try_run(bank).unwrap_err(), builder.try_search(bank).unwrap_err()] {
            assert!(failure.message.contains(&format!("{schedule:?} did not occur")), "{failure}");
        }
    }
}

#[test]
fn host_without_io_gets_faults_and_the_report_is_short() {
    let failure = sim().try_search(async |sim| {
        for name in ["a", "b", "c"] {
            sim.host(name, async move |_| {
                loop {
                    let start = Instant::now();
                    sleep(secs(1)).await;
                    assert!(name != "a" || start.elapsed() < secs(30));
                }
            });
        }
        sim.chaos(["a", "b", "c"], Chaos::ANY);
        sleep(secs(90)).await;
        Ok(())
    });
    let report = failure.unwrap_err().to_string();
    assert!(
        report.contains("minimal schedule (1 fault") && report.contains("  pause a "),
        "{report}"
    );
    assert!(report.lines().count() < 15, "{report}");
}

fn needs_all(replicas: &'static [&'static str]) -> impl AsyncFn(Sim) -> Result + Sync {
    async move |sim: Sim| {
        replicas.iter().for_each(|name| sim.host(name, echo));
        sim.chaos(replicas.to_vec(), &[Chaos::Kill]);
        for _ in 0..5 {
            sleep(secs(2)).await;
            futures_util::future::select_ok(replicas.iter().map(|it| Box::pin(call(it, ""))))
                .await?;
        }
        Ok(())
    }
}

#[test]
fn pair_is_reported_as_such() {
    let report = sim().budget(60).try_search(needs_all(&["a", "b"])).unwrap_err().to_string();
    assert!(
        report.contains("(2 faults") && report.contains("neither fault fails alone"),
        "{report}"
    );
}

#[test]
fn random_schedule_is_shrunk() {
    let failure = sim().try_search(needs_all(&["a", "b", "c"])).unwrap_err();
    assert_eq!(failure.schedule().fault_count(), 3, "{failure}");
    assert_eq!(failure.schedule().to_string().lines().count(), 3, "{failure}");
}

#[test]
fn lost_reply_repeats_a_request_for_either_target() {
    for target in ["client", "server"] {
        let test = async |sim: Sim| {
            sim.host("server", async |_| {
                let last = Cell::new(String::new());
                serve(async move |id| (last.replace(id.clone()) == id).to_string()).await
            });
            let client = sim.client("client", async |_| {
                for id in 0..20 {
                    assert_eq!(retry("server", &id.to_string()).await, "false", "duplicate");
                    sleep(secs(1)).await;
                }
                Ok(())
            });
            sim.chaos(target, &[Chaos::LostReply]);
            client.await
        };
        assert!(sim().budget(2).try_search(test).unwrap_err().message.contains("duplicate"));
        assert!(sim().try_run(test).unwrap_err().message.contains("duplicate"));
    }
}

#[test]
fn kill_between_two_synced_files_is_found() {
    fn save(directory: std::path::PathBuf) -> Result {
        assert_eq!(directory.join("index").exists(), directory.join("data").exists());
        for name in ["index", "data"] {
            let mut file = std::fs::File::create(directory.join(name))?;
            file.write_all(b"x")?;
            file.sync_all()?;
        }
        Ok(())
    }
    for is_job in [false, true] {
        let test = async |sim: Sim| {
            sim.host("db", async move |_| {
                let directory = sim.dir("db");
                if is_job {
                    tokio::task::spawn_blocking(|| save(directory)).await?
                } else {
                    save(directory)
                }
            });
            sim.chaos("db", &[Chaos::Kill]);
            sleep(secs(60)).await;
            Ok(())
        };
        if is_job {
            assert_eq!(sim().try_search(test).unwrap_err().schedule().fault_count(), 1);
        } else {
            let message = sim().budget(20).try_search(test).unwrap_err().message;
            assert!(message.contains("left out: crashes and pauses before"), "{message}");
        }
        let at_sync = sim().schedule("kill db after its 1st sync, for 500ms").try_run(test);
        // Async code stops at its next await, so it writes both files.
        assert_eq!(
            at_sync.is_err_and(|failure| failure.message.starts_with("db panicked")),
            is_job
        );
    }
}

#[test]
fn truncated_file_is_found_unless_it_is_renamed_into_place() {
    let search = |first_name: &'static str| {
        sim().budget(30).try_search(async move |sim| {
            sim.host("db", async move |_| {
                let [first, state] = [first_name, "state"].map(|it| sim.dir("db").join(it));
                assert!(!state.exists() || std::fs::read(&state)? == b"saved");
                tokio::fs::write(&first, "saved").await?;
                Ok(std::fs::rename(first, state)?)
            });
            sim.chaos("db", &[Chaos::Kill]);
            sleep(secs(60)).await;
            Ok(())
        })
    };
    let schedule = search("state").unwrap_err().schedule().to_string();
    assert_eq!(schedule, "kill db before its 2nd change of state, for 500ms");
    assert_eq!(search("state.new").unwrap().runs, 30);
}

#[test]
fn short_read_is_found() {
    let failure = sim().try_search(async |sim| {
        sim.host("server", async |env| {
            Ok(listen(&env, 80).await?.accept().await?.0.write_all(&[1; 8000]).await?)
        });
        let read = sim.client("app", async |env| {
            Ok(connect(&env, "server:80").await?.read(&mut [0; 8000]).await?)
        });
        assert_eq!(read.await?, 8000);
        Ok(())
    });
    assert_eq!(failure.unwrap_err().schedule().to_string().lines().next(), Some("split reads"));
}

#[test]
fn lost_update_between_two_locks_is_found() {
    async fn increment(counter: Arc<tokio::sync::Mutex<u32>>) {
        sleep(millis(10)).await;
        let read = *counter.lock().await;
        *counter.lock().await = read + 1;
    }
    let app = async |_| {
        let counter = Arc::<tokio::sync::Mutex<u32>>::default();
        tokio::try_join!(
            tokio::spawn(increment(counter.clone())),
            tokio::spawn(increment(counter.clone()))
        )?;
        assert_eq!(*counter.lock().await, 2);
        Ok(())
    };
    let failure = sim().try_search(async |sim| sim.client("app", app).await).unwrap_err();
    assert_eq!(failure.schedule().to_string().lines().next(), Some("yield at locks"));
}

#[test]
fn faults_stay_inside_chaos_and_a_pass_says_what_was_tried() {
    let search = sim().budget(60).search(async |sim| {
        sim.host("a", echo);
        sim.host("b", echo);
        call("a", "before").await?;
        use Chaos::*;
        let kinds = [Kill, Pause, PowerLoss, Partition, Latency, PacketLoss, ClockSkew, SlowDisk];
        let chaos = sim.chaos("a", &kinds);
        _ = call("a", "during").await;
        call("b", "another host").await?;
        chaos.end();
        Ok(call("a", "after").await?)
    });
    insta::assert_snapshot!(search, @r"
    no failure in 60 runs
      covered requests: 1 of 1
      reads, writes and syncs in the baseline: 2; distinct moments for a fault: 3
      single faults: 38 of 48; pairs: 12 of 120; triples: 0 of 0; random schedules: 2
      without faults, but with split reads and in other orders: 2; across midnight and other dates: 5 of 11
      never had an effect on a: SlowDisk
      could not read: test -> a (an unknown protocol)
    ");
}

#[test]
fn unusable_test_does_not_pass() {
    let broken = sim().try_search(async |_| -> Result { Err("broken")? }).unwrap_err();
    assert!(
        broken.message.starts_with("the baseline fails without any injected fault"),
        "{broken}"
    );
    let idle = sim().budget(9).try_search(async |_| Ok(())).unwrap_err();
    assert!(idle.message.starts_with("the search injected no fault"), "{idle}");
    let varying = sim().try_search(async |sim| {
        sim.note("process", std::process::id());
        Ok(())
    });
    assert!(varying.unwrap_err().message.contains("not deterministic"));
}

#[test]
fn faults_without_an_effect_do_not_pass() {
    for (kind, length) in [(Chaos::Kill, 0), (Chaos::SlowDisk, 5), (Chaos::Partition, 5)] {
        let result = sim().budget(9).try_search(async |sim| {
            sim.host("a", echo);
            sim.chaos("a", &[kind]);
            sleep(secs(length)).await;
            Ok(())
        });
        assert!(
            result.unwrap_err().message.starts_with("the search injected no fault"),
            "{kind:?}"
        );
    }
}

#[test]
fn write_arrives_before_the_power_loss_that_follows_it() {
    sim().schedule("power off a after its 1st write to test, for 45s").run(async |sim| {
        sim.host("a", echo);
        sim.chaos("a", &[Chaos::PowerLoss]);
        assert_eq!(call("a", "first").await?, "first");
        assert!(call("a", "second").await.is_err());
        Ok(())
    });
}
