//! Tests that no request and no client can end a member or take its resources.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::{
    CompactionRequest, PutRequest, RequestOp, StatusRequest, TxnRequest,
};
use harness_env::Env;
use harness_env::disk::Open;
use harness_env::local::LocalNet;
use harness_env::real::Machine;
use mini_etcd::Profile;
use mini_etcd::server::{Config, RpcError, run};
use tokio::process::Command;

use super::port;
use super::world::{Client, Dir, World};

/// Returns a put in so many levels of transactions.
fn nested(levels: usize, value: Vec<u8>) -> TxnRequest {
    let put = PutRequest { key: "deep".into(), value: value.into(), ..PutRequest::default() };
    let wrap = |request| TxnRequest {
        success: vec![RequestOp { request: Some(request) }],
        ..TxnRequest::default()
    };
    (1..levels).fold(wrap(Request::RequestPut(put)), |txn, _| wrap(Request::RequestTxn(txn)))
}

#[tokio::test]
async fn transactions_nest_49_levels_and_deeper_ones_are_refused() {
    let mut world = World::new("nested", 1, Profile::V3_4);
    let client = world.client(0).await;
    client.kv().txn(nested(49, b"49".into())).await.unwrap();
    for levels in [50, 51, 127] {
        let status = client.kv().txn(nested(levels, b"more".into())).await.unwrap_err();
        assert_eq!(RpcError::of_text(status.message()), Some(RpcError::TooDeep), "{status}");
    }
    world.stop(0).await;
    world.start(0);
    assert_eq!(world.client(0).await.get("deep").await.unwrap().as_deref(), Some("49"));
}

#[tokio::test]
async fn nested_puts_count_towards_the_quota() {
    let mut world = World::new("nested-quota", 0, Profile::V3_4);
    let config = Config::new("m", port::free(), port::free(), Profile::V3_4);
    world.add(Config { quota_bytes: Some(100_000), ..config });
    let status = world.client(0).await.kv().txn(nested(2, vec![0; 100_000])).await.unwrap_err();
    assert_eq!(RpcError::of_text(status.message()), Some(RpcError::NoSpace));
}

#[tokio::test]
async fn short_keys_count_towards_the_quota_of_revisions() {
    let mut world = World::new("revision-quota", 0, Profile::V3_4);
    let config = Config::new("m", port::free(), port::free(), Profile::V3_4);
    world.add(Config { quota_revisions: Some(3), ..config });
    let mut kv = world.client(0).await.kv();
    for key in ["a", "b", "c", "d"] {
        let put = anatomy_proto::etcdserverpb::PutRequest { key: key.into(), ..Default::default() };
        let refusal =
            kv.put(put).await.err().and_then(|status| RpcError::of_text(status.message()));
        assert_eq!(refusal, (key == "d").then_some(RpcError::NoSpace));
    }
}

#[tokio::test]
async fn second_member_in_one_directory_is_refused_until_the_first_has_stopped() {
    let dir = Dir::new("locked");
    for disk in [Some(dir.as_ref().to_owned()), None] {
        let env = LocalNet::default().env("etcd", [127, 0, 0, 1].into(), disk);
        let addr = |port| ([127, 0, 0, 1], port).into();
        let member = |port| {
            let config = Config::new("m", addr(port), addr(port + 1), Profile::V3_4);
            run(env.clone(), config, std::future::pending())
        };
        let tasks = env.tasks();
        // A member that ends within `select!` releases its directory before the next one starts.
        tokio::select! {
            biased;
            ended = member(1) => panic!("{ended:?}"),
            () = async {
                Client::connect(&env, &tasks, addr(1)).await.put("a", "1").await.unwrap();
                let error = member(3).await.unwrap_err().to_string();
                assert_eq!(error, "another process is using the data directory m.etcd");
            } => {}
        }
        tokio::select! {
            biased;
            ended = member(5) => panic!("{ended:?}"),
            client = Client::connect(&env, &tasks, addr(5)) => drop(client),
        }
    }
}

#[tokio::test]
async fn member_with_300_descriptors_writes_snapshots_beside_800_idle_connections() {
    let (dir, clients, peers) = (Dir::new("descriptors"), port::free(), port::free());
    let (client_url, peer_url) = (format!("http://{clients}"), format!("http://{peers}"));
    let _member = Command::new("sh")
        .args(["-c", "ulimit -n 300 && exec \"$@\"", "sh", env!("CARGO_BIN_EXE_mini-etcd")])
        .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
        .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
        .args(["--snapshot-count", "5"])
        .current_dir(&dir)
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let env = Machine::new("client", dir.as_ref()).env();
    let tasks = env.tasks();
    let early = Client::connect(&env, &tasks, clients).await;
    let mut idle = Vec::new();
    for addr in [clients, peers].repeat(400) {
        idle.push(env.connect(addr).await.unwrap());
    }
    for client in [Client::connect(&env, &tasks, clients).await, early] {
        for _ in 0..30 {
            client.put("a", "1").await.unwrap();
        }
    }
    assert!(bytes_in(&env, "snap").await > 0);
}

/// Returns the size of the files in a directory of the member `default`.
async fn bytes_in(env: &Env, dir: &str) -> u64 {
    let (disk, dir, mut bytes) = (env.disk(), Path::new("default.etcd/member").join(dir), 0);
    for name in disk.list(&dir).await.unwrap() {
        // The member removes files meanwhile.
        if let Ok(file) = disk.open(&dir.join(name), Open::Existing).await {
            bytes += file.len().await.unwrap();
        }
    }
    bytes
}

#[test]
fn compaction_frees_memory_disk_and_quota() {
    const MIB: u64 = 1 << 20;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // The counter sees one thread, so the disk is in memory and counts too.
    let env = LocalNet::default().env("etcd", [127, 0, 0, 1].into(), None);
    let addr = |port| ([127, 0, 0, 1], port).into();
    let config = Config::new("default", addr(1), addr(2), Profile::V3_4);
    let config = Config { quota_bytes: Some(80 * MIB), ..config };
    let (mut member, tasks) = (run(env.clone(), config, std::future::pending()), env.tasks());
    let writing = async {
        let client = Client::connect(&env, &tasks, addr(1)).await;
        for _ in 0..2 {
            let mut revision = 0;
            for _ in 0..70 {
                revision = client.put("a", &"x".repeat(MIB as usize)).await.unwrap();
            }
            client.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
        }
        let status = client.maintenance().status(StatusRequest {}).await.unwrap().into_inner();
        assert!(status.db_size_in_use < 2 * MIB as i64 && status.errors.is_empty(), "{status:?}");
        // The last file of the log has up to 16 MiB.
        while bytes_in(&env, "wal").await + bytes_in(&env, "snap").await > 20 * MIB {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let memory = allocation_counter::measure(|| {
        runtime.block_on(async {
            tokio::select! {
                biased;
                ended = &mut member => panic!("{ended:?}"),
                done = tokio::time::timeout(Duration::from_mins(2), writing) => done.unwrap(),
            }
        });
    });
    // 16 MiB of entries for slow followers, and a log file with a capacity of up to 32 MiB.
    assert!(memory.bytes_current < 64 * MIB as i64, "{memory:?}");
}
