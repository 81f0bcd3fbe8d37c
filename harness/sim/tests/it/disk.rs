//! Tests of disks: durability and disk faults.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use harness_env::Env;
use harness_env::disk::Open;
use harness_sim::{Fault, World, run};

use crate::support::*;

async fn write(
    env: &Env,
    name: &str,
    offset: u64,
    bytes: &[u8],
    sync: bool,
) -> std::io::Result<()> {
    let disk = env.disk();
    disk.create_dir_all(Path::new("")).await?;
    let file = disk.open(Path::new(name), Open::OrCreate).await?;
    file.write_at(offset, bytes).await?;
    if sync {
        file.sync().await?;
        disk.sync_dir(Path::new("")).await?;
    }
    Ok(())
}

async fn read(world: World, name: &'static str) -> std::io::Result<Vec<u8>> {
    on(world, "a", move |env| async move {
        let file = env.disk().open(Path::new(name), Open::Existing).await?;
        let len = file.len().await?;
        file.read_at(0, len as usize).await
    })
    .await
}

#[test]
fn power_loss_keeps_synced_writes_and_drops_unsynced_ones() {
    run(machines(1, &["a"]), |world| async move {
        on(world, "a", |env| async move {
            write(&env, "kept", 0, b"durable", true).await.expect("a healthy disk");
            write(&env, "kept", 7, b"+", false).await.expect("a healthy disk");
            write(&env, "lost", 0, b"page cache", false).await.expect("a healthy disk");
            let file = env.disk().open(Path::new("lost"), Open::Existing).await;
            let all = file.expect("the file").read_at(0, 99).await.expect("a read");
            assert_eq!(all, b"page cache", "the page cache has all writes before the power loss");
        })
        .await;
        world.power_off("a");
        world.power_on("a");
        let kept = read(world, "kept").await.expect("a synced file");
        // A write within a sector is atomic.
        assert!(kept == b"durable" || kept == b"durable+", "{kept:?}");
        assert_eq!(
            read(world, "lost").await.expect_err("an unsynced file").kind(),
            ErrorKind::NotFound
        );
    });
}

#[test]
fn name_freed_by_rename_is_reusable_before_the_directory_is_synced() {
    run(machines(1, &["a"]), |world| async move {
        on(world, "a", |env| async move {
            let disk = env.disk();
            let (next, whole) = (Path::new("next"), Path::new("whole"));
            disk.create_dir_all(Path::new("")).await.expect("a healthy disk");
            for text in ["the first, which is longer", "the second"] {
                let file = disk.open(next, Open::Truncate).await.expect("a healthy disk");
                file.write_at(0, text.as_bytes()).await.expect("a healthy disk");
                file.sync().await.expect("a healthy disk");
                disk.rename(next, whole).await.expect("a healthy disk");
            }
        })
        .await;
        assert_eq!(read(world, "whole").await.expect("the file"), b"the second");
    });
}

#[test]
fn removed_name_is_reusable_before_the_directory_is_synced() {
    run(machines(1, &["a"]), |world| async move {
        on(world, "a", |env| async move {
            let disk = env.disk();
            let (next, whole) = (Path::new("next"), Path::new("whole"));
            disk.create_dir_all(Path::new("")).await.expect("a healthy disk");
            drop(disk.open(next, Open::Truncate).await.expect("a healthy disk"));
            disk.remove(next).await.expect("a healthy disk");
            let file = disk.open(next, Open::Truncate).await.expect("a healthy disk");
            file.write_at(0, b"all of it").await.expect("a healthy disk");
            file.sync().await.expect("a healthy disk");
            disk.rename(next, whole).await.expect("a healthy disk");
            disk.sync_dir(Path::new("")).await.expect("a healthy disk");
        })
        .await;
        assert_eq!(read(world, "whole").await.expect("the file"), b"all of it");
    });
}

#[test]
fn killed_process_loses_no_writes() {
    run(machines(1, &["a"]), |world| async move {
        on(world, "a", |env| async move {
            write(&env, "file", 0, b"page cache", false).await.expect("a healthy disk");
        })
        .await;
        assert_eq!(read(world, "file").await.expect("the file"), b"page cache");
    });
}

#[test]
fn replaced_disk_is_empty_and_durable() {
    let kept = run(machines(1, &["a"]), |world| async move {
        let store = |name: &'static str| async move {
            on(world, "a", move |env| async move { write(&env, name, 0, b"x", true).await }).await
        };
        store("old").await.expect("a healthy disk");
        world.power_off("a");
        world.replace_disk("a");
        world.power_on("a");
        store("new").await.expect("a healthy disk");
        world.power_off("a");
        world.power_on("a");
        (read(world, "old").await.is_ok(), read(world, "new").await.is_ok())
    });
    assert_eq!(kept.result, (false, true));
}

#[test]
fn power_loss_can_tear_a_write_at_a_sector_boundary() {
    let kept: Vec<usize> = (0..12)
        .map(|seed| {
            run(machines(seed, &["a"]), |world| async move {
                on(world, "a", |env| async move {
                    write(&env, "file", 0, &[1; 4096], true).await.expect("a healthy disk");
                    write(&env, "file", 0, &[2; 4096], false).await.expect("a healthy disk");
                })
                .await;
                world.power_off("a");
                world.power_on("a");
                let bytes = read(world, "file").await.expect("a synced file");
                let new = bytes.iter().take_while(|byte| **byte == 2).count();
                assert!(bytes[new..].iter().all(|byte| *byte == 1));
                new
            })
            .result
        })
        .collect();
    assert!(kept.iter().all(|n| n % 512 == 0), "{kept:?}");
    assert!(kept.iter().any(|n| *n > 0 && *n < 4096), "{kept:?}");
}

#[test]
fn full_failing_and_slow_disks_affect_every_write() {
    run(machines(1, &["a"]), |world| async move {
        let attempt_at = |offset| {
            on(world, "a", move |env| async move {
                write(&env, "file", offset, b"x", true).await.err().map(|e| e.kind())
            })
        };
        let attempt = || attempt_at(0);
        assert_eq!(attempt().await, None);
        let full = world.begin(Fault::FullDisk { machine: "a".into() });
        assert_eq!(attempt_at(1).await, Some(ErrorKind::StorageFull));
        assert_eq!(attempt().await, None, "an overwrite needs no space");
        world.end(full);
        let failing = world.begin(Fault::FailingDisk { machine: "a".into() });
        assert!(attempt().await.is_some());
        world.end(failing);
        let by = Duration::from_secs(2);
        let slow = world.begin(Fault::SlowDisk { machine: "a".into(), by });
        let start = world.now();
        assert_eq!(attempt().await, None);
        assert!(world.now() - start >= by * 2, "two syncs take two seconds longer each");
        world.end(slow);
        assert!(world.faults().iter().all(|fault| fault.effects > 0));
    });
}

#[test]
fn disk_is_full_until_the_last_of_two_faults_ends() {
    run(machines(1, &["a"]), |world| async move {
        let fails =
            |end| {
                on(world, "a", move |env| async move {
                    write(&env, "file", end, b"x", true).await.is_err()
                })
            };
        for order in [[0, 1], [1, 0]] {
            let faults = [(); 2].map(|()| world.begin(Fault::FullDisk { machine: "a".into() }));
            world.end(faults[order[0]]);
            assert!(fails(order[0] as u64).await);
            world.end(faults[order[1]]);
            assert!(!fails(order[0] as u64).await);
        }
    });
}

#[test]
fn each_process_has_its_own_directory() {
    run(machines(1, &["a"]), |world| async move {
        world
            .start("a", "one", |env| async move {
                write(&env, "file", 0, b"one", true).await.map_err(|e| e.to_string())
            })
            .exited()
            .await;
        assert_eq!(
            read(world, "file").await.expect_err("a file of another process").kind(),
            ErrorKind::NotFound
        );
    });
}
