//! What a power loss leaves of the files that a program has written.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_vtime::{Base, Damage, Disk, Exit, Root, Store};

use crate::driver::{finish, has_namespaces, has_python, launch};

const AIO: &str = include_str!("../programs/aio.py");

/// Runs a command on a new disk.
fn written(command: &[&str]) -> Disk {
    let store = Arc::new(Store::new().unwrap());
    let disk = Disk::new(store.clone(), "disk").unwrap();
    std::fs::write(disk.path().join("old"), "old").unwrap();
    let mut root = Root::new(store, "root", &Base::of_machine(&[]).unwrap()).unwrap();
    disk.mount(&mut root).unwrap();
    let mut launch = launch(&[&["env"], command].concat());
    launch.root(Arc::new(root), [0, 0], "/usr/bin/env".into());
    launch.directory(Disk::PATH).disk(disk.clone());
    let (lines, exit) = finish(&mut launch.spawn().unwrap(), Duration::ZERO).unwrap();
    assert_eq!(exit, Some(Exit::Status(0)), "{lines:#?}");
    disk
}

/// Returns the different contents of a disk after a script and a power loss.
fn outcomes(script: &str) -> Vec<String> {
    let outcome = |seed| {
        let disk = written(&["sh", "-c", script]);
        disk.lose_power(Damage::Random(seed)).unwrap();
        let read = |name| {
            Some(format!("{name}={}", std::fs::read_to_string(disk.path().join(name)).ok()?))
        };
        Vec::from_iter(["a/new", "new", "old"].into_iter().filter_map(read)).join(" ")
    };
    (0..30).map(outcome).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
#[ignore = "slow"]
fn power_loss_undoes_only_what_was_not_synced() {
    if !has_namespaces() {
        return;
    }
    assert_eq!(outcomes("printf 1 >> old"), ["old=old", "old=old1"]);
    assert_eq!(outcomes("printf 1 >> old; sync old"), ["old=old1"]);
    assert_eq!(outcomes("printf 1 >> old; sleep 40"), ["old=old1"]);
    assert_eq!(outcomes("printf 1 > /data/old"), ["old=", "old=1", "old=old"]);
    assert_eq!(outcomes("rm old"), ["", "old=old"]);
    assert_eq!(outcomes("mkdir a; cd a; printf 1 > ../a/new; sync new"), ["a/new=1 old=old"]);
}

#[test]
#[ignore = "slow"]
fn file_is_replaced_safely_only_with_both_syncs() {
    if !has_namespaces() {
        return;
    }
    assert_eq!(outcomes("printf 1 > new; sync new; mv new old; sync ."), ["old=1"]);
    assert_eq!(outcomes("printf 1 > new; sync new; mv new old"), ["new=1 old=old", "old=1"]);
    assert_eq!(outcomes("printf 1 > new; mv new old; sync ."), ["old=", "old=1"]);
}

/// As [`page_outcomes`], with the file mapped as `m`.
fn mapped_outcomes(statements: &str) -> Vec<String> {
    page_outcomes(&format!("m = mmap.mmap(f, 0); {statements}"))
}

/// Runs Python statements on the descriptor `f` of a two-page file. Returns each page's first byte after a power loss.
fn page_outcomes(statements: &str) -> Vec<String> {
    let script = format!(
        "{AIO}
import mmap, os, time
for seed in range(40):
    f = os.open(str(seed), os.O_RDWR | os.O_CREAT)
    os.write(f, b'o' * 8192); os.fsync(f)
    {statements}"
    );
    let disk = written(&["/usr/bin/python3", "-c", &script]);
    disk.lose_power(Damage::Random(1)).unwrap();
    let outcome = |seed: u32| {
        let bytes = std::fs::read(disk.path().join(seed.to_string())).unwrap();
        bytes.into_iter().step_by(4096).map(char::from).collect()
    };
    (0..40).map(outcome).collect::<BTreeSet<String>>().into_iter().collect()
}

#[test]
fn power_loss_undoes_unsynced_writes_through_a_mapping() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let both = "m[0] = m[4096] = ord('n')";
    assert_eq!(mapped_outcomes(both), ["nn", "no", "on", "oo"]);
    assert_eq!(mapped_outcomes(&format!("{both}; m.flush()")), ["nn"]);
    assert_eq!(mapped_outcomes(&format!("{both}; os.fdatasync(f)")), ["nn"]);
    assert_eq!(mapped_outcomes(&format!("{both}; m.flush(4096, 1)")), ["nn", "on"]);
    assert_eq!(mapped_outcomes(&format!("{both}; m.close(); time.sleep(40)")), ["nn"]);
    assert_eq!(mapped_outcomes("m[0] = ord('n'); os.pwrite(f, b'x', 1)"), ["no", "oo"]);
    assert_eq!(mapped_outcomes("os.pwritev(f, [b'n'], 0, os.RWF_DSYNC)"), ["no"]);
    assert_eq!(mapped_outcomes("m = mmap.mmap(f, 0, mmap.MAP_PRIVATE); m[0] = 1"), ["oo"]);
}

#[test]
fn power_loss_undoes_unsynced_writes_through_aio() {
    if !has_namespaces() || !has_python() {
        return;
    }
    // An unmapped file, because comparing a mapped one with its copy would find the writes too.
    let outcomes =
        |statements| page_outcomes(&format!("data = b'n' * 8192; {statements}; result()"));
    assert_eq!(outcomes("submit(PWRITE, f, data)"), ["nn", "no", "on", "oo"]);
    assert_eq!(outcomes("submit(PWRITE, f, data, flags=os.RWF_DSYNC)"), ["nn"]);
    assert_eq!(
        outcomes("submit(PWRITE, os.open(str(seed), os.O_RDWR | os.O_DSYNC), data)"),
        ["nn"]
    );
    assert_eq!(outcomes("os.pwrite(f, data, 0); submit(FSYNC, f)"), ["nn"]);
}

#[test]
fn unsynced_files_cost_no_descriptor_and_are_found_after_a_rename() {
    if !has_namespaces() {
        return;
    }
    let disk =
        written(&["sh", "-c", "mkdir a; for n in $(seq 50); do echo > a/$n; done; mv a b; sync ."]);
    let open = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let open = open.filter_map(|it| std::fs::read_link(it.path()).ok());
    assert_eq!(open.filter(|it| it.starts_with("/data/b")).count(), 0);
    let loss = disk.lose_power(Damage::Random(1)).unwrap();
    let is_empty = |path: &std::path::PathBuf| {
        std::fs::read(disk.path().join("b").join(path.file_name().unwrap())).unwrap().is_empty()
    };
    assert!(loss.lost.len() > 10 && loss.lost.iter().all(is_empty), "{loss:?}");
}

#[test]
fn disk_is_a_device_of_its_own() {
    if has_namespaces() {
        written(&[
            "sh",
            "-c",
            "for it in /dev/shm /tmp; do [ $(stat -c %d /data) != $(stat -c %d $it) ] || exit; done; [ $(stat -fc %t /data) = ef53 ]",
        ]);
    }
}
