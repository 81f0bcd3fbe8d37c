//! Tests of `sim()`, written the way a user would.
#![expect(clippy::disallowed_methods, reason = "users call tokio::spawn and read the clock")]

mod adapters;
mod advice;
mod aim;
mod benchmark;
mod blocking;
mod c_variants;
mod chaos_kinds;
mod diffs;
mod environment;
mod etcd;
mod faults;
mod grpc;
mod inconclusive;
mod kubernetes;
mod lines;
mod linux;
mod message_faults;
mod operations;
mod pins;
mod pods;
mod processes;
mod races;
mod real_world;
mod search;
mod search_budget;
mod search_processes;
mod seeds;
mod settings;
mod sockets;
mod strictness;
mod studies;
mod tickets;
mod timers;
mod tutorial;
mod verdicts;
mod workloads;

use std::time::Duration;

use anatomy_cluster::{Env, Result, connect, listen};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns a command that runs one test of this binary, with `CHILD` set.
fn rerun(test: &str) -> std::process::Command {
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test]).env("CHILD", "1");
    command
}

fn is_child() -> bool {
    std::env::var_os("CHILD").is_some()
}

/// Tells each client how often this server has been restarted.
async fn server(env: Env) -> Result {
    let listener = listen(&env, 7).await?;
    loop {
        _ = listener.accept().await?.0.write_u64(env.identity().incarnation).await;
    }
}

async fn ping(env: &Env, host: &str) -> Result<u64> {
    Ok(timeout(secs(5), async { connect(env, format!("{host}:7")).await?.read_u64().await })
        .await??)
}
