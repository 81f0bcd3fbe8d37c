//! Tests `etcdctl` against three members.

use std::fmt::Write;
use std::time::Duration;

use serde_json::Value;

use super::ctl::{Ctl, beside_etcd, is_known};
use super::normalize::normalize;
use crate::process::{Dir, Kind, Member, Server};

struct Cluster {
    dir: Dir,
    kind: Kind,
    members: Vec<Member>,
    servers: Vec<Server>,
}

impl Cluster {
    async fn new(kind: Kind, test: &str) -> Cluster {
        let dir = Dir::new(&format!("{test}-{kind:?}"));
        let members: Vec<Member> = (1..=3).map(|i| Member::new(&format!("m{i}"))).collect();
        let start = |member| Server::start(kind, &dir, member, &members, &[]);
        let servers = members.iter().map(start).collect();
        let cluster = Cluster { kind, members, servers, dir };
        cluster.ctl().ready().await;
        cluster
    }

    fn ctl(&self) -> Ctl {
        Ctl::new(self.members.iter().map(|member| member.client))
    }

    /// Returns the status of each member.
    async fn status(&self) -> Vec<Value> {
        let all = self.ctl().run("endpoint status -w json", "").await;
        let all: Value = serde_json::from_str(&all).unwrap();
        all.as_array().unwrap().iter().map(|one| one["Status"].clone()).collect()
    }

    /// Returns the index of the leader.
    async fn leader(&self) -> usize {
        let status = self.status().await;
        let leads = |one: &Value| one["leader"] == one["header"]["member_id"];
        status.iter().position(leads).expect("there is a leader")
    }

    async fn id(&self, i: usize) -> String {
        format!("{:x}", self.status().await[i]["header"]["member_id"].as_u64().unwrap())
    }
}

async fn transcript(kind: Kind) -> String {
    let mut cluster = Cluster::new(kind, "cluster").await;
    let all = cluster.ctl();
    let mut text = String::new();
    let mut record = |line: &str, printed: String| {
        // Members are listed in order of their ids, which are random.
        let mut lines: Vec<String> = normalize(&printed).lines().map(sorted).collect();
        lines.sort();
        write!(text, "$ {line}\n{}\n", lines.join("\n")).unwrap();
    };
    for line in
        ["endpoint health", "member list", "put a 1", "get a -w json", "defrag", "alarm list"]
    {
        record(line, all.run(line, "").await);
    }
    let one = Ctl::new([cluster.members[0].client]);
    for line in ["endpoint health --cluster", "endpoint hashkv --cluster -w json"] {
        let printed = one.run(line, "").await.replace("},{\"Endpoint", "}\n{\"Endpoint");
        record(line, printed.replace(['[', ']'], ""));
    }

    // Only the leader can transfer its leadership.
    let leader = cluster.leader().await;
    let (next, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let next_id = cluster.id(next).await;
    let follower = Ctl::new([cluster.members[other].client]);
    record(
        "move-leader asked of a follower",
        follower.run(&format!("move-leader {next_id}"), "").await,
    );
    record("move-leader", all.run(&format!("move-leader {next_id}"), "").await);
    assert_eq!(cluster.leader().await, next);

    // A learner joins, catches up and is promoted.
    let fourth = Member::new("m4");
    let url = format!("http://{}", fourth.peer);
    let line = format!("member add m4 --learner --peer-urls={url}");
    record("member add --learner", all.until(&line, "added to cluster").await);
    let id = learner(&all).await;
    record("member promote too early", all.run(&format!("member promote {id}"), "").await);
    let second = "member add m5 --learner --peer-urls=http://127.0.0.1:1";
    record("member add of a second learner", all.run(second, "").await);
    let mut members = cluster.members.clone();
    members.push(fourth.clone());
    let existing = ["--initial-cluster-state", "existing"];
    let mut server = Server::start(cluster.kind, &cluster.dir, &fourth, &members, &existing);
    let new = Ctl::new([fourth.client]);
    new.until("get a --consistency=s", "a\n").await;
    record("put through a learner", new.run("put a 2 --command-timeout=2s", "").await);
    record("member list", all.run("member list", "").await);
    let promote = format!("member promote {id}");
    record("member promote", all.until(&promote, "promoted in cluster").await);
    record("member promote again", all.run(&promote, "").await);
    record("put through it", new.run("put a 2", "").await);

    // The member gets another URL, is removed and stops.
    let line = format!("member update {id} --peer-urls={url}");
    record("member update", all.run(&line, "").await);
    record(
        "member remove",
        all.until(&format!("member remove {id}"), "removed from cluster").await,
    );
    tokio::time::timeout(Duration::from_secs(20), server.ended()).await.expect("it stops");
    record("member remove again", all.run(&format!("member remove {id}"), "").await);
    record("member list", all.run("member list", "").await);

    // Two of three members are down: only serializable reads succeed.
    cluster.servers.truncate(1);
    let alone = Ctl::new([cluster.members[0].client]);
    record("put without a quorum", alone.run("put a 3 --command-timeout=9s", "").await);
    // The client or the server may detect the timeout first.
    let refused = alone.run("get a --command-timeout=9s", "").await;
    assert!(refused.ends_with("context deadline exceeded\n"), "{refused}");
    record("get --consistency=s", alone.run("get a --consistency=s", "").await);
    record("member list", alone.run("member list", "").await);
    text
}

/// Sorts a list of members, since their order depends on random ids.
fn sorted(line: &str) -> String {
    match line.strip_prefix("ETCD_INITIAL_CLUSTER=\"").and_then(|rest| rest.strip_suffix('"')) {
        Some(members) => {
            let mut members: Vec<&str> = members.split(',').collect();
            members.sort_unstable();
            format!("ETCD_INITIAL_CLUSTER=\"{}\"", members.join(","))
        }
        None => line.to_owned(),
    }
}

/// Returns the id of the learner.
async fn learner(ctl: &Ctl) -> String {
    let list = ctl.run("member list -w json", "").await;
    let list: Value = serde_json::from_str(&list).unwrap();
    let members = list["members"].as_array().unwrap();
    let learner = members.iter().find(|member| member["isLearner"] == true).expect("a learner");
    format!("{:x}", learner["ID"].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "slow"]
async fn etcdctl_output_for_three_members_equals_that_for_etcd() {
    if !test_support::requires("etcdctl") {
        return;
    }
    let ours = beside_etcd(transcript).await;
    if is_known() {
        insta::assert_snapshot!("cluster", ours);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn terminated_member_exits_cleanly_and_restarts_with_its_data() {
    if !test_support::requires("etcdctl") {
        return;
    }
    let mut cluster = Cluster::new(Kind::Mini, "stop").await;
    let all = cluster.ctl();
    all.run("put a 1", "").await;
    let leader = cluster.leader().await;
    assert!(cluster.servers[leader].terminate().await);
    let others: Vec<_> = (0..3).filter(|i| *i != leader).collect();
    let rest = Ctl::new(others.iter().map(|i| cluster.members[*i].client));
    assert_eq!(rest.run("put a 2", "").await, "OK\n", "there is a new leader at once");
    let member = cluster.members[leader].clone();
    cluster.servers[leader] =
        Server::start(Kind::Mini, &cluster.dir, &member, &cluster.members, &[]);
    let back = Ctl::new([member.client]);
    back.ready().await;
    assert_eq!(back.run("get a --print-value-only", "").await, "2\n");
    let twice = Server::start(Kind::Mini, &cluster.dir, &member, &cluster.members, &[]);
    let mut twice = twice;
    twice.ended().await;
    assert_eq!(
        back.run("get a --print-value-only", "").await,
        "2\n",
        "a second process for the same directory is rejected"
    );
}
