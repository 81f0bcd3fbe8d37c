//! Measures the CPU time of `anatomy interactions` for all pairs of 20 candidates in a small shop.

use std::process::Command;

const SHOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/healthy-shop.toml");
const CANDIDATES: &str = "rollout,restart,scale-down,pod-deletion,surge,cordon,drain:node-1,\
    drain:node-2,node-loss:node-3,registry-outage,apiserver-restart,etcd-restart,\
    power-loss:master-1,slow-disk:etcd-1,slow-link:node-1,packet-loss:node-2";
/// The unit of the times in /proc (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the CPU time of the child processes that have ended, in seconds.
fn cpu_time() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(13).take(2);
    fields.map(|it| it.parse::<f64>().expect("a number")).sum::<f64>() / TICKS_PER_SECOND
}

fn main() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(["interactions", SHOP, "--only", CANDIDATES, "--budget", "380", "--json"]);
    let output = command.current_dir(&directory).output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let [candidates, pairs, findings] =
        ["candidates", "cells", "findings"].map(|key| result[key].as_array().expect(key).len());
    assert_eq!(candidates, 20);
    println!("| candidates | pairs | confirmed | CPU time |\n|---|---|---|---|");
    println!("| {candidates} | {pairs} | {findings} | {:.0} s |", cpu_time());
}
