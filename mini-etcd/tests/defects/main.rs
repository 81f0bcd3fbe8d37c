//! Tests that each planted defect has its effect, and that members without it behave correctly.
//!
//! `cargo test --workspace --features mini-etcd/defects --test defects -- --include-ignored`

#[path = "../it/server/channel.rs"]
mod channel;
#[expect(dead_code, reason = "other tests use it")]
#[path = "../it/simulated/cluster.rs"]
mod cluster;
mod consensus;
#[path = "../it/simulated/lost_disk.rs"]
mod lost_disk;
mod member;
#[path = "../it/raft_support/mod.rs"]
mod raft_support;
mod state;
#[path = "../it/simulated/suspended.rs"]
mod suspended;
mod torn;

use std::process::Command;

use mini_etcd::defects::{Defect, Defects};

/// Returns the observation of a member without defects, and of one with this defect.
fn without_and_with<T>(defect: Defect, observed: impl Fn(Defects) -> T) -> [T; 2] {
    [Defects::default(), defect.into()].map(observed)
}

#[test]
fn defect_names_are_unique_and_parse_back() {
    for (i, defect) in Defect::ALL.into_iter().enumerate() {
        assert_eq!(defect.to_string().parse(), Ok(defect));
        assert_eq!(defect as usize, i, "all of them are listed, in order");
    }
}

#[test]
fn command_line_rejects_unknown_defects() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mini-etcd"));
    let output = command.args(["--defect", "stale-leader-read", "--defect", "unknown"]).output();
    let error = String::from_utf8(output.unwrap().stderr).unwrap();
    assert!(error.contains("`unknown`: expected one of vote-not-synced, "), "{error}");
}
