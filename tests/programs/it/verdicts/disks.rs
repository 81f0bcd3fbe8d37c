//! Failed syncs, synchronous writes and reserved space. ext4 and XFS gave these results on a loop device.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use anatomy_cluster::{Chaos, Open, Program, Sim, sim};
use tokio::time::sleep;

use super::assert_fails;
use crate::disk_faults::{ask, serve, serve_with};
use crate::{assert_contains, secs, shell, shell_on};

const FAILED_SYNC: &str = "fail the disk of db during its 1st sync of log, for 1ms";

fn append(name: &str) -> io::Result<File> {
    File::options().create(true).append(true).open(name)
}

/// Returns what a server answers if its first sync fails.
fn after_failed_sync(main: fn()) -> String {
    let run = sim().schedule(FAILED_SYNC).run(async |sim| {
        sim.program("db", Program::function(main)).await;
        sim.chaos("db", &[Chaos::FailingDisk]);
        ask("get").await
    });
    run.value
}

#[test]
fn failed_sync_reaches_each_open_description_once_and_leaves_zeros() {
    fn get() -> io::Result<String> {
        let (mut writer, other) = (append("log")?, File::open("log")?);
        let duplicate = writer.try_clone()?;
        writer.write_all(b"lost")?;
        let first = writer.sync_all();
        let results =
            [first, writer.sync_all(), duplicate.sync_all(), other.sync_all(), other.sync_all()];
        let later = append("log")?.sync_all();
        writer.write_all(b"new")?;
        Ok(format!("{:?} {later:?} {:?}", results.map(|it| it.is_ok()), fs::read_to_string("log")?))
    }
    require!();
    let reply = after_failed_sync(|| serve_with(|_| Ok(()), || get().unwrap()));
    assert_eq!(reply, r#"[false, true, true, false, true] Ok(()) "\0\0\0\0new""#);
}

#[test]
fn failed_synchronous_write_keeps_its_position() {
    fn get() -> io::Result<String> {
        let mut log =
            File::options().create_new(true).write(true).custom_flags(libc::O_DSYNC).open("log")?;
        let results = [log.write(b"one").ok(), log.write(b"two").ok()];
        Ok(format!("{results:?} {}", fs::read_to_string("log")?))
    }
    require!();
    assert_eq!(
        after_failed_sync(|| serve_with(|_| Ok(()), || get().unwrap())),
        "[None, Some(3)] two"
    );
}

#[test]
fn power_loss_tears_a_synchronous_write_only_while_it_waits() {
    fn main() {
        serve(|value| {
            let file = File::options().write(true).custom_flags(libc::O_DSYNC).open("state")?;
            file.write_all_at(value.as_bytes(), 0)
        });
    }
    require!();
    let search = |is_whole_needed: bool| {
        sim().budget(30).try_search(async move |sim| {
            sim.program("db", Program::function(main).file("state", "o".repeat(4096))).await;
            sim.chaos("db", &[Chaos::PowerLoss]);
            let is_confirmed = ask(&"n".repeat(4096)).await.is_ok();
            sim.heal();
            let value = sim.eventually(secs(60), async || ask("get").await).await?;
            assert!(!is_confirmed || !value.contains('o'), "a confirmed write is lost");
            assert!(
                !is_whole_needed || !(value.contains('o') && value.contains('n')),
                "the record is torn"
            );
            Ok(())
        })
    };
    assert_fails(search(true), "the record is torn");
    search(false).unwrap();
}

#[test]
fn reserved_space_is_writable_on_a_full_disk() {
    require!("fallocate");
    let run = sim().run(async |sim| {
        shell_on(sim, "db", "touch log; fallocate --keep-size --length 1M log").await?;
        sim.full_disk("db");
        shell_on(
            sim,
            "db",
            "for size in 20K 2M; do head -c $size /dev/zero >>log 2>&- && echo $size; done; true",
        )
        .await
    });
    assert_eq!(run.value, "20K\n");
}

#[test]
fn report_says_where_ext4_would_have_lost_less() {
    require!();
    let test = async |sim: Sim| -> anatomy_cluster::Result {
        sim.program("db", shell("echo a >new.tmp; sync new.tmp; mv new.tmp new; sync new")).await;
        sim.power_off("db");
        Err("see the report".into())
    };
    // The seed decides what is lost.
    let reports = String::from_iter(
        (0..5).map(|seed| sim().seed(seed).try_run(test).unwrap_err().to_string()),
    );
    assert_contains(reports, "by default ext4 usually keeps a rename that a sync has followed");
}

#[test]
fn failed_sync_of_the_simulated_disk_loses_its_data() {
    let run = sim().run(async |sim| {
        let client = sim.client("db", async move |env| {
            env.disk().create_dir_all("data".as_ref()).await?;
            let disk = env.disk();
            let open = async || disk.open("data/log".as_ref(), Open::OrCreate).await;
            let (log, other) = (open().await?, open().await?);
            log.write_at(0, b"old").await?;
            log.sync().await?;
            log.write_at(2, b"new").await?;
            sleep(secs(2)).await;
            let first = log.sync().await;
            sleep(secs(2)).await;
            let results = [first, log.sync().await, other.sync().await, other.sync().await];
            Ok((results.map(|it| it.is_ok()), log.read_at(0, 9).await?))
        });
        sleep(secs(1)).await;
        let fault = sim.failing_disk("db");
        sleep(secs(2)).await;
        fault.end();
        client.await
    });
    assert_eq!(run.value, ([false, true, false, true], b"old\0\0".to_vec()));
}

/// A failed write leaves a transfer half done, and the program's own assertion notices that at the next request.
#[test]
fn exit_is_excused_only_soon_after_a_failed_call_or_on_a_broken_disk() {
    fn main() {
        let is_balanced = Cell::new(true);
        let transfer = |_: &str| {
            assert!(is_balanced.get(), "money has vanished");
            is_balanced.set(fs::write("journal", "10").is_ok());
            Ok(())
        };
        serve_with(transfer, String::new);
    }
    require!();
    let run = |(broken, paused, idle): (bool, u64, u64)| {
        sim().try_run(async move |sim: Sim| {
            sim.program("db", Program::function(main)).await;
            let fault = sim.full_disk("db");
            ask("transfer").await?;
            if !broken {
                fault.end();
            }
            sim.pause("db");
            sleep(secs(paused)).await;
            sim.resume("db");
            sleep(secs(idle)).await;
            _ = ask("transfer").await;
            Ok(())
        })
    };
    for excused in [(false, 0, 4), (true, 0, 30), (false, 30, 1)] {
        run(excused).unwrap();
    }
    assert_contains(run((false, 0, 6)).unwrap_err().message, "money has vanished");
}
