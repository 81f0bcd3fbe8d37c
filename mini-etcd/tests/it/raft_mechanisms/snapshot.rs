//! Tests snapshots for members that lag behind the compacted log.

use anatomy_proto::raftpb::MessageType;
use mini_etcd::raft::{ProgressState, Storage};

use super::*;

/// Returns a cluster in which member 3 was down while the others wrote and compacted their logs.
fn lagging_member() -> Members {
    let mut cluster = led_by_one(3);
    cluster.crash(3);
    for _ in 0..10 {
        propose(&mut cluster, 1, "x");
        cluster.deliver_all();
    }
    cluster.with(1, |n| n.compact(0));
    cluster.start(3);
    cluster
}

fn has_caught_up(cluster: &mut Members) -> bool {
    let state = cluster.node(3).machine.hash;
    state == cluster.node(1).machine.hash
}

/// Runs rounds in which snapshots are lost without a report from the transport.
fn silent_rounds(cluster: &mut Members, n: u32) {
    for _ in 0..n {
        for id in cluster.alive() {
            cluster.with(id, Node::tick);
        }
        while let Some(link) =
            cluster.links.iter().find(|(_, q)| !q.is_empty()).map(|(&link, _)| link)
        {
            let message = cluster.links.get_mut(&link).unwrap().pop_front().unwrap();
            if message.r#type() != MessageType::MsgSnap {
                cluster.arrive(link.0, link.1, message);
            }
        }
    }
}

#[test]
fn member_behind_the_compacted_log_gets_a_snapshot() {
    let mut cluster = lagging_member();
    rounds(&mut cluster, 3);
    assert!(has_caught_up(&mut cluster));
    assert_eq!(status(&mut cluster, 1).progress[&3].state, ProgressState::Replicate);
    propose(&mut cluster, 1, "y");
    cluster.deliver_all();
    assert!(has_caught_up(&mut cluster));
}

#[test]
fn restored_log_starts_after_the_snapshot() {
    let mut cluster = lagging_member();
    rounds(&mut cluster, 3);
    let storage = cluster.node(3).storage.clone();
    assert_eq!((storage.first_index(), storage.last_index()), (12, 11));
    cluster.crash(3);
    cluster.start(3);
    assert!(has_caught_up(&mut cluster));
}

#[test]
fn leader_sends_nothing_during_a_snapshot_transfer() {
    let mut cluster = lagging_member();
    silent_rounds(&mut cluster, 3);
    assert_eq!(status(&mut cluster, 1).progress[&3].state, ProgressState::Snapshot);
    propose(&mut cluster, 1, "y");
    assert!(sent(&cluster, 1, 3).is_empty());
}

#[test]
fn failed_snapshot_is_sent_again_after_the_next_heartbeat() {
    let mut cluster = lagging_member();
    silent_rounds(&mut cluster, 3);
    cluster.with(1, |n| n.snapshot_report(3, false));
    assert!(sent(&cluster, 1, 3).is_empty());
    rounds(&mut cluster, 3);
    assert!(has_caught_up(&mut cluster));
}

#[test]
fn member_with_all_entries_ignores_a_snapshot() {
    let mut cluster = led_by_one(3);
    propose(&mut cluster, 1, "x");
    cluster.deliver_all();
    let term = status(&mut cluster, 1).term;
    let leader = cluster.node(1);
    leader.compact(0);
    let snapshot = Some(leader.storage.snapshot().unwrap());
    let offer = from(1, term, MessageType::MsgSnap);
    cluster.with(2, |n| n.step(Message { snapshot: snapshot.map(Box::new), ..offer }));
    assert_eq!(cluster.node(2).storage.first_index(), 1);
    assert_eq!(sent(&cluster, 2, 1)[0].index, 2);
}
