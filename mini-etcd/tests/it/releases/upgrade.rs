//! The members of a former release start one by one in their directories, and answer as it did.

use std::net::SocketAddr;

use anatomy_proto::etcdserverpb::alarm_request::AlarmAction;
use anatomy_proto::etcdserverpb::{
    AlarmRequest, HashKvRequest, LeaseTimeToLiveRequest, MemberListRequest, RangeRequest,
};
use harness_env::local::LocalNet;
use harness_env::real::Machine;
use harness_env::{Env, Task, Tasks};
use mini_etcd::Profile;
use mini_etcd::defects::Defects;
use mini_etcd::server::{Config, run};
use mini_etcd::storage::{self, Storage};
use serde_json::Value;

use super::{RELEASES, files, fixture, install};
use crate::server::world::{Client, Dir};

fn addr(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// Returns what the release answered.
fn answer(release: &str, name: &str) -> Value {
    serde_json::from_slice(&std::fs::read(fixture(release).join(name)).unwrap()).unwrap()
}

fn start(tasks: &Tasks, env: &Env, member: u16) -> Task {
    let (name, client, peer) = (format!("m{member}"), addr(23790 + member), addr(23800 + member));
    let config =
        Config { data_dir: name.clone().into(), ..Config::new(&name, client, peer, Profile::V3_4) };
    let running = run(env.clone(), config, std::future::pending());
    tasks.spawn_owned(async { running.await.unwrap() })
}

/// Checks that a member has the keys, history, lease and members that the release had.
async fn check(release: &str, client: &Client) {
    let keys = answer(release, "keys.json");
    let revision = keys["header"]["revision"].as_i64().unwrap();
    let all =
        RangeRequest { key: "\0".into(), range_end: "\0".into(), revision, ..Default::default() };
    let found = client.kv().range(all).await.unwrap().into_inner();
    assert_eq!(keys["header"]["cluster_id"], found.header.unwrap().cluster_id);
    assert_eq!(keys["count"], found.kvs.len());
    for (expected, kv) in keys["kvs"].as_array().unwrap().iter().zip(found.kvs) {
        assert!(expected["mod_revision"] == kv.mod_revision && expected["version"] == kv.version);
    }
    // The checksum covers every byte of the history.
    let hash = client.maintenance().hash_kv(HashKvRequest { revision }).await.unwrap().into_inner();
    assert_eq!(answer(release, "hash.json")[0]["HashKV"]["hash"], hash.hash);
    assert_eq!((hash.compact_revision, client.get("deep").await.unwrap()), (6, None));

    let id = answer(release, "lease.json")["id"].as_i64().unwrap();
    let request = LeaseTimeToLiveRequest { id, keys: true };
    let lease = client.lease().lease_time_to_live(request).await.unwrap().into_inner();
    assert!(lease.granted_ttl == 100_000 && lease.keys == ["leased1", "leased2"], "{lease:?}");

    let expected = answer(release, "members.json")["members"].as_array().unwrap().clone();
    let list = client.cluster().member_list(MemberListRequest::default()).await.unwrap();
    assert_eq!(list.get_ref().members.len(), expected.len());
    for (expected, member) in expected.iter().zip(list.into_inner().members) {
        assert!(expected["ID"] == member.id && expected["peerURLs"][0] == member.peer_ur_ls[0]);
        assert_eq!(expected["isLearner"] == true, member.is_learner);
    }
}

#[tokio::test(start_paused = true)]
async fn cluster_of_each_former_release_continues_whole_member_by_member() {
    for release in RELEASES {
        let net = LocalNet::default();
        let envs = [1, 2, 3].map(|_| net.env("etcd", addr(0).ip(), None));
        // Addresses that never had a listener would be looked for on the real network.
        for port in (23791..=23793).chain(23801..=23805) {
            drop(envs[0].listen(addr(port)).await.unwrap());
        }
        for (member, env) in (1..).zip(&envs) {
            install(&*env.disk(), files(release, &format!("m{member}"))).await;
        }
        let tasks = envs[0].tasks();
        let start = |member: u16| start(&tasks, &envs[usize::from(member) - 1], member);
        let connect = |member: u16| Client::connect(&envs[0], &tasks, addr(23790 + member));

        let mut running = vec![start(1), start(2)];
        let client = connect(1).await;
        check(release, &client).await;
        let alarms = client.maintenance().alarm(AlarmRequest::default()).await.unwrap();
        let [alarm] = alarms.into_inner().alarms[..] else { panic!("expected one alarm") };
        assert_eq!(answer(release, "alarms.json")["alarms"][0]["memberID"], alarm.member_id);
        let (action, member_id) = (AlarmAction::Deactivate.into(), alarm.member_id);
        let disarm = AlarmRequest { action, member_id, alarm: alarm.alarm };
        client.maintenance().alarm(disarm).await.unwrap();
        client.put("new", "1").await.unwrap();
        running.push(start(3));
        check(release, &connect(3).await).await;

        // Each member opens what it has migrated.
        running.clear();
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        running.extend([1, 2, 3].map(start));
        for member in 1..=3 {
            let client = connect(member).await;
            check(release, &client).await;
            assert_eq!(client.get("new").await.unwrap().as_deref(), Some("1"));
        }
    }
}

#[tokio::test]
async fn directory_of_a_running_member_of_761d643_is_refused() {
    let dir = Dir::new("former-lock");
    let disk = Machine::new("etcd", dir.as_ref()).env().disk();
    install(&*disk, files("761d643", "m1")).await;
    let lock = std::fs::File::create(dir.as_ref().join("m1/lock")).unwrap();
    lock.lock().unwrap();
    let open = || Storage::open(disk.clone(), "m1".as_ref(), Defects::default());
    assert!(matches!(open().await, Err(storage::Error::Locked { .. })));
    lock.unlock().unwrap();
    assert!(open().await.unwrap().is_some());
}
