//! A test whose verdict depends on something that is not simulated does not pass.

use std::cell::Cell;
use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use anatomy_cluster::{Chaos, Result, Sim, sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::secs;

#[track_caller]
pub fn assert_inconclusive<T>(
    result: std::result::Result<T, anatomy_cluster::Failure>,
    part: &str,
) {
    let message = result.map(drop).unwrap_err().message;
    assert!(message.starts_with("inconclusive: ") && message.contains(part), "{message}");
}

/// Adds a host that writes the file `state` after a second.
pub fn add_writer(sim: Sim, is_async: bool) -> PathBuf {
    let path = sim.dir("db").join("state");
    let own = path.clone();
    sim.host("db", async move |_| {
        sleep(secs(1)).await;
        if is_async {
            fs::write(&own, "paid")?
        } else {
            tokio::fs::write(&own, "paid").await?
        }
        pending().await
    });
    path
}

#[test]
fn file_that_chaos_cannot_reach_may_be_written_but_not_read() {
    let reads: [fn(&Path); 4] = [
        |path| drop(fs::read(path)),
        |path| _ = path.exists(),
        |path| drop(fs::read_dir(path.parent().unwrap())),
        |path| drop(fs::File::options().read(true).write(true).open(path)),
    ];
    let search = |kinds: &[Chaos], is_async, read: fn(&Path)| {
        sim().budget(8).try_search(async |sim| {
            let path = add_writer(sim, is_async);
            sim.chaos("db", kinds);
            sleep(secs(3)).await;
            read(&path);
            Ok(())
        })
    };
    for read in reads {
        assert_inconclusive(
            search(&[Chaos::PowerLoss], false, read),
            "the test reads state, but power",
        );
    }
    assert_inconclusive(search(&[Chaos::FullDisk, Chaos::Pause], false, reads[0]), "disk faults");
    assert_inconclusive(search(&[Chaos::Kill], true, reads[0]), "a kill cannot land between");
    search(&[Chaos::Kill], false, reads[0]).unwrap();
    search(Chaos::ANY, true, |_| ()).unwrap();
}

#[test]
fn power_loss_is_inconclusive_only_for_unsynced_files() {
    let run = |seconds| {
        sim().try_run(async |sim| {
            let path = add_writer(sim, true);
            sleep(secs(seconds)).await;
            sim.power_off("db");
            Ok(fs::read(path)?)
        })
    };
    assert_inconclusive(run(2), "a power loss cannot undo the unsynced writes of db");
    assert_eq!(run(40).unwrap().value, b"paid");
}

#[test]
fn power_loss_is_inconclusive_for_new_directories_and_links() {
    let calls: [fn(&Path) -> std::io::Result<()>; 2] =
        [|path| fs::create_dir(path), |path| std::os::unix::fs::symlink("v2", path)];
    for create in calls {
        let result = sim().try_run(async |sim| {
            let path = sim.dir("db").join("current");
            let own = path.clone();
            sim.client("db", async move |_| Ok(create(&own)?)).await?;
            sim.power_off("db");
            Ok(path.read_link().is_ok() || path.is_dir())
        });
        assert_inconclusive(result, "the test reads current, but a power loss cannot undo");
    }
}

#[test]
fn host_may_check_the_length_of_the_log_that_it_writes() {
    sim().budget(8).search(async |sim| {
        let directory = sim.dir("db").join("logs");
        sim.host("db", async move |_| {
            loop {
                sleep(secs(1)).await;
                fs::create_dir_all(&directory)?;
                let path = directory.join("log");
                let mut log = fs::File::options().create(true).append(true).open(&path)?;
                std::io::Write::write_all(&mut log, b"line")?;
                assert!(path.metadata()?.len() < 1000);
            }
        });
        sim.chaos("db", &[Chaos::PowerLoss, Chaos::Kill]);
        sleep(secs(5)).await;
        Ok(())
    });
}

#[test]
fn explicit_disk_fault_does_not_let_a_real_write_succeed() {
    for begin in [Sim::full_disk, Sim::failing_disk] as [fn(Sim, &'static str) -> _; 2] {
        let result = sim().try_run(async |sim| {
            add_writer(sim, false);
            begin(sim, "db");
            sleep(secs(2)).await;
            Ok(())
        });
        assert_inconclusive(result, "db writes state during a disk fault");
    }
}

#[test]
fn host_that_exits_after_a_disk_error_starts_again() {
    sim().run(async |sim| {
        let starts = Rc::new(Cell::new(0));
        let own = starts.clone();
        sim.host("db", async move |env| {
            own.set(own.get() + 1);
            env.disk().create_dir_all(Path::new("directory")).await?;
            pending().await
        });
        let fault = sim.full_disk("db");
        sleep(secs(60)).await;
        assert_eq!(starts.get(), 4, "it waits 1, 4 and 16 seconds");
        fault.end();
        sleep(secs(2)).await;
        assert_eq!(starts.get(), 5);
        Ok(())
    });
}

#[test]
fn sweep_injects_faults_into_a_test_of_milliseconds() {
    let result = sim().try_sweep(0..100, async |sim| {
        let charges = Rc::new(Cell::new(0));
        let own = charges.clone();
        sim.host("bank", async move |_| {
            let listener = TcpListener::bind("0.0.0.0:7").await?;
            loop {
                let mut socket = listener.accept().await?.0;
                if socket.read_u8().await.is_ok() {
                    own.set(own.get() + 1);
                    _ = socket.write_u8(1).await;
                }
            }
        });
        sim.chaos("bank", Chaos::ANY);
        let charge = async || -> Result<u8> {
            let mut socket = TcpStream::connect("bank:7").await?;
            socket.write_u8(1).await?;
            Ok(socket.read_u8().await?)
        };
        sim.eventually(secs(500), async || timeout(secs(5), charge()).await?).await?;
        assert_eq!(charges.get(), 1, "charged twice");
        Ok(())
    });
    assert!(result.unwrap_err().message.contains("charged twice"));
}

#[test]
fn sweep_without_any_effective_fault_fails() {
    let sweep = |kind| {
        sim().try_sweep(0..30, async |sim| {
            sim.host("idle", async |_| pending().await);
            sim.chaos("idle", &[kind]);
            sleep(Duration::from_millis(5)).await;
            Ok(())
        })
    };
    assert_inconclusive(sweep(Chaos::SlowDisk), "no fault of `chaos` had an effect in any seed");
    assert_eq!(sweep(Chaos::Kill).unwrap().len(), 30);
}

#[test]
fn real_files_have_virtual_times() {
    sim().start_date("2020-02-02").run(async |sim| {
        let directory = sim.dir("app");
        sim.client("app", async move |_| {
            let age =
                |time: SystemTime| SystemTime::now().duration_since(time).map(|it| it.as_secs());
            let path = directory.join("cache");
            fs::write(&path, "x")?;
            sleep(secs(60)).await;
            let file = fs::File::options().append(true).open(&path)?;
            std::io::Write::write_all(&mut &file, b"y")?;
            sleep(secs(5)).await;
            assert_eq!(age(path.metadata()?.modified()?)?, 5);
            assert_eq!(age(file.metadata()?.modified()?)?, 5);
            assert_eq!(age(directory.metadata()?.modified()?)?, 65);
            assert_eq!(age(std::env::current_exe()?.metadata()?.modified()?)?, 65);
            file.set_modified(SystemTime::now() - secs(1000))?;
            assert_eq!(age(path.metadata()?.modified()?)?, 1000);
            Ok(())
        })
        .await
    });
}

#[test]
fn real_time_limit_ends_a_run() {
    let result =
        sim().real_time_limit(secs(1)).cpu_limit(secs(3600)).try_search(async |_| -> Result {
            loop {
                std::hint::spin_loop();
            }
        });
    assert_inconclusive(result, "stopped early by `real_time_limit`");
}

#[test]
fn summary_marks_a_kind_as_not_tried_for_each_target() {
    let summary = sim().budget(2).search(async |sim| {
        for name in ["a", "b"] {
            sim.host(name, async |_| pending().await);
            sim.chaos(name, &[Chaos::Kill]);
        }
        sleep(secs(2)).await;
        Ok(())
    });
    assert_eq!(summary.to_string().matches("Kill (not tried)").count(), 1, "{summary}");
}

#[test]
fn pinned_fault_that_lasts_no_time_has_no_effect() {
    for action in ["advance the clock of", "set back the clock of", "pause", "isolate"] {
        let result =
            sim().schedule(&format!("{action} app after 1s of chaos")).try_run(async |sim| {
                sim.host("app", async |_| pending().await);
                sim.chaos("app", Chaos::ANY);
                sleep(secs(5)).await;
                Ok(())
            });
        assert!(result.unwrap_err().message.contains("had no effect"), "{action}");
    }
}

#[test]
fn run_follows_the_schedule_in_the_variable() {
    let test = async |sim: Sim| {
        sim.host("app", async |_| pending().await);
        sim.chaos("app", &[Chaos::Pause]);
        Ok(())
    };
    if crate::is_child() {
        return assert!(sim().try_run(test).unwrap_err().message.contains("did not occur"));
    }
    let mut child = crate::rerun("inconclusive::run_follows_the_schedule_in_the_variable");
    let output = child.env("ANATOMY_SCHEDULE", "kill app after 1s of chaos").output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn name_that_dns_cannot_have_is_refused() {
    for name in ["db.", "a..b", &"a".repeat(64)] {
        let result = sim().try_run(async |sim| Ok(sim.dir(name)));
        assert!(result.unwrap_err().message.contains("invalid name"), "{name}");
    }
}

#[test]
fn failure_after_a_signal_that_cannot_arrive_says_so() {
    let result = sim().try_run(async |sim| -> Result {
        sim.host("app", async |_| pending().await);
        sleep(secs(1)).await;
        sim.terminate("app", secs(30)).await;
        Err("the graceful shutdown did not run")?
    });
    let message = result.unwrap_err().message;
    assert!(message.contains("app is killed at once") && message.contains("Program::function"));
}

#[test]
fn last_log_lines_have_room_for_each_host() {
    let result = sim().try_run(async |sim| -> Result {
        sim.host("app", async |_| {
            tracing::error!("the real cause");
            Ok(())
        });
        sleep(secs(1)).await;
        sim.host("db", async |_| {
            (0..100).for_each(|line| tracing::info!("banner {line}"));
            Ok(())
        });
        sleep(secs(1)).await;
        Err("it has failed")?
    });
    let report = result.unwrap_err().to_string();
    assert!(report.contains("the real cause") && report.contains("banner 99"), "{report}");
}
