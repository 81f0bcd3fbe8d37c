//! `ANATOMY_ARTIFACTS`, read with Wireshark's `tshark`.

use std::fs;
use std::path::Path;
use std::process::Command;

use anatomy_cluster::{Redis, sim};
use tokio::net::UdpSocket;

use crate::{REDIS, assert_contains, postgres, rerun};

fn tshark(directory: &Path, filter: &str, fields: &[&str]) -> String {
    let mut command = Command::new("tshark");
    command.arg("-r").arg(directory.join("packets.pcapng"));
    // Names come only from the capture.
    command.args(["-N", "n", "-Y", filter, "-T", "fields"]);
    command.args(["-o", "ip.check_checksum:TRUE", "-o", "tcp.check_checksum:TRUE"]);
    let output = command.args(fields.iter().flat_map(|field| ["-e", field])).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn replay_and_print_the_digest() {
    let run = sim().schedule("no faults").run(async |sim| {
        sim.program("db", postgres::server()).await;
        sim.program("cache", Redis::new()).await;
        postgres::order(Some("k")).await?;
        let client = redis::Client::open(Redis::new().url("cache"))?;
        let mut cache = client.get_multiplexed_async_connection().await?;
        redis::cmd("SET").arg("tea").arg("x".repeat(100_000)).exec_async(&mut cache).await?;
        UdpSocket::bind("0.0.0.0:0").await?.send_to(b"hello", "db:9").await?;
        tokio::time::sleep(crate::secs(1)).await;
        sim.isolate("cache");
        _ = tokio::time::timeout(crate::secs(1), redis::cmd("PING").exec_async(&mut cache)).await;
        sim.reset_connections("test", "cache");
        Ok(())
    });
    println!("digest {:?}", run.digest);
}

#[test]
#[ignore = "slow"]
fn replay_leaves_logs_files_and_packets() {
    require!(postgres::installed(), REDIS, "tshark");
    if std::env::var_os("CHILD").is_some() {
        return replay_and_print_the_digest();
    }
    let run = |artifacts: &Path| {
        let mut command = rerun("artifacts::replay_leaves_logs_files_and_packets", "1");
        let output = command.env("ANATOMY_ARTIFACTS", artifacts).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let parent = tempfile::tempdir().unwrap();
    let [taken, directory] = [1, 2].map(|number| {
        parent.path().join(format!("artifacts-replay_leaves_logs_files_and_packets.{number}"))
    });
    fs::write(&taken, "mine").unwrap();
    let [recorded, plain] = [parent.path(), Path::new("")].map(run);
    assert_contains(&recorded, &format!("artifacts: {}", directory.display()));
    assert_eq!(fs::read_to_string(taken).unwrap(), "mine");
    let digest = recorded.lines().find(|line| line.contains("digest")).unwrap();
    assert_contains(plain, digest);

    let read = |path| fs::read_to_string(directory.join(path)).unwrap();
    assert_contains(read("timeline.txt"), "COMMIT");
    assert_contains(read("logs/db.log"), "ready to accept connections");
    let files = Command::new("find").arg(directory.join("files/db")).output().unwrap();
    assert_contains(String::from_utf8_lossy(&files.stdout), "PG_VERSION");

    let queries = tshark(&directory, "pgsql.query", &["ip.dst_host", "pgsql.query"]);
    assert_contains(&queries, "db\tinsert into orders");
    assert_contains(&queries, "db\tCOMMIT");
    assert_contains(tshark(&directory, "resp", &["resp.bulk_string.length"]), "100000");
    assert_eq!(tshark(&directory, "udp.dstport == 9", &["udp.payload"]), "68656c6c6f\n");
    let comments = tshark(&directory, "frame.comment", &["tcp.flags.reset", "frame.comment"]);
    assert_contains(&comments, "0\tlost because of a fault");
    assert_contains(&comments, "1\tinjected by a fault");
    let damaged = "_ws.malformed || _ws.expert.severity == error || tcp.analysis.lost_segment";
    assert_eq!(tshark(&directory, damaged, &["frame.number", "_ws.expert.message"]), "");
}

#[test]
fn failed_search_leaves_the_artifacts_of_its_minimal_schedule() {
    if std::env::var_os("CHILD").is_some() {
        sim().search(async |sim| {
            sim.host("app", async |env| match env.identity().incarnation {
                0 => std::future::pending().await,
                _ => Err("restarted")?,
            });
            sim.chaos("app", &[anatomy_cluster::Chaos::Kill]);
            tokio::time::sleep(crate::secs(60)).await;
            Ok(())
        });
    }
    let parent = tempfile::tempdir().unwrap();
    let test = "artifacts::failed_search_leaves_the_artifacts_of_its_minimal_schedule";
    let output = rerun(test, "1").env("ANATOMY_ARTIFACTS", parent.path()).output().unwrap();
    let directories =
        Vec::from_iter(fs::read_dir(&parent).unwrap().map(|entry| entry.unwrap().path()));
    let [directory] = &directories[..] else { panic!("{directories:?}") };
    assert_contains(
        String::from_utf8_lossy(&output.stderr),
        &format!("artifacts: {}", directory.display()),
    );
    assert_contains(fs::read_to_string(directory.join("timeline.txt")).unwrap(), "kill app");
}
