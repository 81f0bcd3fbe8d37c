//! Restores snapshots of one server with the other, and starts mini-etcd on a directory of etcd.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::ctl::Ctl;
use crate::process::{Dir, Kind, Member, Server};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn etcd_continues_from_a_snapshot_of_mini_etcd() {
    check_restore("restore-etcd", Kind::Mini, Kind::Etcd).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn mini_etcd_continues_from_a_snapshot_of_etcd() {
    check_restore("restore-mini", Kind::Etcd, Kind::Mini).await;
}

/// Restores a snapshot of the server `from`, and compares the content of the server `to`.
async fn check_restore(test: &str, from: Kind, to: Kind) {
    if !test_support::requires("etcdctl") || !test_support::requires("etcd") {
        return;
    }
    let dir = Dir::new(test);
    let member = Member::new("m");
    let all = [member.clone()];
    let mut server = Server::start(from, &dir, &member, &all, &[]);
    let ctl = Ctl::new([member.client]);
    ctl.ready().await;
    let large = "x".repeat(9000);
    for i in 0..300 {
        let value = if i % 50 == 0 { large.clone() } else { i.to_string() };
        ctl.run("txn", &format!("\nput k{i} {value}\nput again {i}\n\n\n")).await;
    }
    ctl.run("del k7", "").await;
    ctl.run("compact 100", "").await;
    let lease = ctl.run("lease grant 5000", "").await;
    let lease = lease.split_whitespace().nth(1).unwrap();
    ctl.run(&format!("put leased 1 --lease={lease}"), "").await;
    let before = ctl.run("get \"\" --prefix", "").await;
    let hash = |json: String| json.split("\"hash\":").nth(1).map(|h| h[..6].to_owned());
    let hash_before = hash(ctl.run("endpoint hashkv -w json", "").await);

    let file = dir.path().join("file.db");
    let saved = ctl.run(&format!("snapshot save {}", file.display()), "").await;
    assert!(saved.contains("Snapshot saved at"), "{saved}");
    let status = ctl.run(&format!("snapshot status {} -w json", file.display()), "").await;
    assert!(status.contains("\"revision\":303"), "{status}");
    server.terminate().await;

    let restored = dir.path().join("restored");
    let peer = format!("http://{}", member.peer);
    let line = format!(
        "snapshot restore {} --name m --data-dir {} --initial-cluster m={peer} \
         --initial-advertise-peer-urls {peer}",
        file.display(),
        restored.display()
    );
    ctl.run(&line, "").await;
    std::fs::remove_dir_all(dir.path().join("m")).unwrap();
    std::fs::rename(&restored, dir.path().join("m")).unwrap();
    // The second start reads what the first one has written.
    for _ in 0..2 {
        let mut server = Server::start(to, &dir, &member, &all, &[]);
        ctl.ready().await;
        assert_eq!(ctl.run("get \"\" --prefix", "").await, before);
        assert_eq!(hash(ctl.run("endpoint hashkv -w json", "").await), hash_before);
        assert!(ctl.run("get k5 --rev=99", "").await.contains("compacted"));
        let left = ctl.run(&format!("lease timetolive {lease} --keys"), "").await;
        assert!(left.contains("granted with TTL(5000s)") && left.contains("leased"), "{left}");
        server.terminate().await;
    }
    let _server = Server::start(to, &dir, &member, &all, &[]);
    ctl.ready().await;
    assert_eq!(ctl.run("put new 1", "").await, "OK\n");
}

/// Returns all files below a directory.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), std::fs::read(path).unwrap());
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn data_directory_of_etcd_is_refused_unchanged() {
    if !test_support::requires("etcdctl") || !test_support::requires("etcd") {
        return;
    }
    let dir = Dir::new("foreign");
    let member = Member::new("m");
    let all = [member.clone()];
    let mut etcd = Server::start(Kind::Etcd, &dir, &member, &all, &[]);
    let ctl = Ctl::new([member.client]);
    ctl.ready().await;
    ctl.run("put kept 1", "").await;
    etcd.terminate().await;
    let data = dir.path().join("m");
    let before = files(&data);
    Server::start(Kind::Mini, &dir, &member, &all, &[]).ended().await;
    let log = std::fs::read_to_string(dir.path().join("m.log")).unwrap();
    assert!(log.contains("0000000000000000-0000000000000000.wal belongs to etcd"), "{log}");
    assert!(files(&data) == before, "a file has changed");
    let _etcd = Server::start(Kind::Etcd, &dir, &member, &all, &[]);
    ctl.ready().await;
    assert_eq!(ctl.run("get kept", "").await, "kept\n1\n");
}
